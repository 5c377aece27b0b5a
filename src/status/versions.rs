//! The versions that the op-conductors report, and those that a rollout expects of them.
//!
//! A version is any text, and is only compared for equality.

use super::observation::{ExpectedVersions, Identity, Observations, ServerObservation};

/// The most characters that are kept of a version.
pub(crate) const MAX_VERSION_LEN: usize = 128;

/// What is known about the version of one server.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ReportedVersion {
    Known(String),
    /// The server gives no answer to `health_status`.
    Hidden,
    /// Several URLs may lead to the server, and they report different versions.
    Ambiguous,
    /// The cluster has no server with the id.
    NoSuchServer,
}

impl ReportedVersion {
    /// Returns the version of `server`, which is one of the `observations`.
    pub(crate) fn of(server: &ServerObservation, observations: &Observations) -> ReportedVersion {
        // The servers whose ids are only assumed may be swapped.
        let is_ambiguous = server.identity == Identity::Assumed
            && observations.all_servers().any(|other| {
                other.identity == Identity::Assumed && other.version != server.version
            });
        if is_ambiguous {
            return ReportedVersion::Ambiguous;
        }
        ReportedVersion::at_url_of(server)
    }

    /// Returns the version of the program that has responded for `server`, whichever id it has.
    fn at_url_of(server: &ServerObservation) -> ReportedVersion {
        let version = server.version.clone();
        version.map_or(ReportedVersion::Hidden, ReportedVersion::Known)
    }
}

/// A server that is not seen to report its expected version.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct VersionMismatch {
    pub expected: String,
    pub reported: ReportedVersion,
}

impl ExpectedVersions {
    /// Returns how `server` differs from the expectation. An unmanaged server never does.
    pub(crate) fn compare(
        &self,
        server: &ServerObservation,
        observations: &Observations,
    ) -> Option<VersionMismatch> {
        if server.is_unmanaged {
            return None;
        }
        let own = names(server).find_map(|name| self.by_id.get(name));
        let expected = own.or(self.default.as_ref())?.clone();
        // If all servers must report the same version, it does not matter which is which.
        let reported = if self.by_id.is_empty() {
            ReportedVersion::at_url_of(server)
        } else {
            ReportedVersion::of(server, observations)
        };
        if matches!(&reported, ReportedVersion::Known(version) if *version == expected) {
            return None;
        }
        Some(VersionMismatch { expected, reported })
    }

    /// Returns the ids that no server has, each with its mismatch.
    pub(crate) fn unknown_ids(&self, observations: &Observations) -> Vec<(&str, VersionMismatch)> {
        let mut unknown = Vec::new();
        for (id, expected) in &self.by_id {
            let mut known_names = observations.servers.iter().flat_map(names);
            if !known_names.any(|name| name == id) {
                let mismatch = VersionMismatch {
                    expected: expected.clone(),
                    reported: ReportedVersion::NoSuchServer,
                };
                unknown.push((id.as_str(), mismatch));
            }
        }
        unknown
    }
}

/// Returns the id of `server`, and its name in the members file if that differs.
fn names(server: &ServerObservation) -> impl Iterator<Item = &String> {
    std::iter::once(&server.id).chain(&server.listed_as)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::status::cluster_status::State;
    use crate::status::next_step::{Action, Runbook};
    use crate::status::tests::builder::Cluster;

    /// Returns a healthy cluster in which only c has been upgraded.
    fn half_upgraded() -> Cluster {
        let cluster = Cluster::healthy().version(Some("old"));
        cluster.server("c", |server| server.version = Some("new".to_owned()))
    }

    fn expecting(mut cluster: Cluster, default: Option<&str>, by_id: &[(&str, &str)]) -> Cluster {
        cluster.0.expected_versions = ExpectedVersions {
            default: default.map(str::to_owned),
            by_id: BTreeMap::from_iter(by_id.iter().map(|&(id, text)| (id.into(), text.into()))),
        };
        cluster
    }

    fn messages(cluster: &Cluster) -> Vec<String> {
        let problems = cluster.status().problems;
        problems.iter().map(ToString::to_string).collect()
    }

    #[test]
    fn other_version_degrades_without_lowering_the_tolerance() {
        let cluster = expecting(half_upgraded(), Some("new"), &[]);
        cluster
            .assert_state(State::Degraded, &["unexpected_version"])
            .assert_tolerance(Some(1))
            .assert_step(Action::FollowRunbook(Runbook::Upgrade));
        assert_eq!(messages(&cluster), ["a, b report old instead of new"]);
    }

    #[test]
    fn version_of_a_server_overrides_that_of_all() {
        expecting(half_upgraded(), None, &[("c", "new")]).assert_state(State::Healthy, &[]);
        expecting(half_upgraded(), Some("old"), &[("c", "new")]).assert_state(State::Healthy, &[]);
    }

    #[test]
    fn name_in_the_members_file_selects_a_server() {
        let cluster = half_upgraded().server("c", |server| server.listed_as = Some("z".into()));
        expecting(cluster, None, &[("z", "new")]).assert_state(State::Healthy, &[]);
    }

    #[test]
    fn unknown_id_and_hidden_version_fail() {
        let cluster = half_upgraded().server("c", |server| server.version = None);
        assert_eq!(
            messages(&expecting(cluster, None, &[("c", "new"), ("d", "new")])),
            [
                "the version of c is not visible, and new is expected",
                "d must report new, but is not a server of this cluster"
            ]
        );
    }

    #[test]
    fn assumed_id_proves_a_version_only_if_all_candidates_report_it() {
        let mut cluster = half_upgraded();
        for id in ["b", "c"] {
            cluster = cluster.server(id, |server| server.identity = Identity::Assumed);
        }
        let cluster = expecting(cluster, None, &[("c", "new")]);
        cluster.assert_state(State::Degraded, &["unexpected_version"]);
        cluster
            .server("b", |server| server.version = Some("new".to_owned()))
            .assert_state(State::Healthy, &[]);
    }

    #[test]
    fn expectation_does_not_change_the_diagnosis_of_a_fault() {
        let halted = half_upgraded().halted();
        let expecting = expecting(half_upgraded().halted(), Some("new"), &[]);
        assert_eq!(expecting.status(), halted.status());
        assert_eq!(expecting.step(), halted.step());
    }
}
