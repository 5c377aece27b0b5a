//! The jobs that the gate runs on a state: booting one target, or upgrading from one target to
//! another.

use std::fmt;
use std::str::FromStr;

use super::target::{ParseTargetError, Target};

/// The limitation of a cluster in which only some servers support pre-votes.
/// (hashicorp/raft 1.7.0 raft.go preElectSelf; 1.6.1 net_transport.go handleCommand closes the
/// connection on an unknown RPC)
const MIXED_PRE_VOTE_LIMIT: &str = "raft 1.7 asks for a pre-vote before an election, and raft 1.6 closes the connection when it \
     gets one: while both run, a server with 1.7 is not elected if it needs the vote of one with \
     1.6, except by a transfer of leadership, which asks for no pre-vote";

/// A test that the gate runs on the state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Job {
    /// Tests whether a target accepts the state.
    Boot(Target),
    /// Tests whether the cluster keeps working while its servers are replaced one at a time.
    Upgrade(Upgrade),
}

/// A rolling upgrade from one target to another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upgrade {
    /// The target that is booted on the state.
    pub from: Target,
    /// The target that replaces it.
    pub to: Target,
    /// Whether the upgrade is rolled back at the end.
    pub rollback: bool,
}

/// The error for text that does not describe an upgrade.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the error messages describe the fields")]
pub enum ParseUpgradeError {
    /// The text does not consist of two targets.
    #[error("expected FROM..TO, found {found:?}")]
    NotTwo { found: String },
    /// The separator occurs more than once, as it does if the path of a program contains it.
    #[error(
        "expected `..` only between FROM and TO, found {found:?}; name a program in a parent \
         directory by its absolute path"
    )]
    SeveralSeparators { found: String },
    /// One side is not a target.
    #[error(transparent)]
    Target(#[from] ParseTargetError),
    /// One side is op-conductor, and the other is a Raft-only node.
    #[error("cannot upgrade between op-conductor and Raft alone: {from} and {to}")]
    TwoKinds { from: String, to: String },
}

impl FromStr for Upgrade {
    type Err = ParseUpgradeError;

    /// Parses `FROM..TO`, where each side is a target. The upgrade includes a rollback.
    fn from_str(text: &str) -> Result<Upgrade, ParseUpgradeError> {
        let Some((from, to)) = text.split_once("..") else {
            return Err(ParseUpgradeError::NotTwo {
                found: text.to_owned(),
            });
        };
        if to.contains("..") {
            return Err(ParseUpgradeError::SeveralSeparators {
                found: text.to_owned(),
            });
        }
        let from = parse_target_or_image(from)?;
        let to = parse_target_or_image(to)?;
        if from.has_conductor() != to.has_conductor() {
            return Err(ParseUpgradeError::TwoKinds {
                from: from.to_string(),
                to: to.to_string(),
            });
        }
        Ok(Upgrade {
            from,
            to,
            rollback: true,
        })
    }
}

/// Parses one side of an upgrade. Text that is not a release is an image name if it has a
/// registry, a path or a tag.
fn parse_target_or_image(text: &str) -> Result<Target, ParseTargetError> {
    let could_be_image = !text.starts_with("raft:") && text.contains([':', '/']);
    match text.parse() {
        Err(ParseTargetError::Release(_)) if could_be_image => Ok(Target::Image(text.to_owned())),
        result => result,
    }
}

impl Job {
    /// Returns the target that is booted on the state first.
    pub fn initial_target(&self) -> &Target {
        match self {
            Job::Boot(target) => target,
            Job::Upgrade(upgrade) => &upgrade.from,
        }
    }

    /// Returns the job's targets in the order in which they are booted.
    pub(crate) fn targets(&self) -> Vec<&Target> {
        match self {
            Job::Boot(target) => vec![target],
            Job::Upgrade(upgrade) => vec![&upgrade.from, &upgrade.to],
        }
    }

    /// Returns the known limitation of Raft that applies while both sides of an upgrade are
    /// running, if there is one.
    pub(crate) fn known_limit(&self) -> Option<&'static str> {
        let Job::Upgrade(upgrade) = self else {
            return None;
        };
        if uses_pre_vote(&upgrade.from)? == uses_pre_vote(&upgrade.to)? {
            return None;
        }
        Some(MIXED_PRE_VOTE_LIMIT)
    }

    /// Returns whether the [known limitation](Job::known_limit) keeps a server that runs
    /// `candidate` from getting the other release's vote.
    pub(super) fn lacks_votes_for(&self, candidate: &Target) -> bool {
        self.known_limit().is_some() && uses_pre_vote(candidate) == Some(true)
    }
}

/// Returns whether a target requests pre-votes before an election, or `None` if its Raft version
/// is unknown.
fn uses_pre_vote(target: &Target) -> Option<bool> {
    match target {
        Target::Raft(version) => Some(*version != "1.6.1"),
        Target::Conductor(release) => Some(release.raft != "1.6.1"),
        Target::Image(_) | Target::Program(_) => None,
    }
}

impl fmt::Display for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Job::Boot(target) => target.fmt(f),
            Job::Upgrade(Upgrade { from, to, .. }) => write!(f, "{from}..{to}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn upgrade_job(text: &str) -> Job {
        Job::Upgrade(text.parse().unwrap())
    }

    fn parse_error(text: &str) -> String {
        text.parse::<Upgrade>().unwrap_err().to_string()
    }

    #[test]
    fn name_with_a_registry_or_digest_is_an_image_whatever_its_tag() {
        for text in [
            "registry.example:5000/fork/op-conductor:v0.9.4",
            "op-conductor:v0.9.4@sha256:00",
            "x@sha256:00",
        ] {
            assert_eq!(text.parse(), Ok(Target::Image(text.to_owned())));
            let upgrade: Upgrade = format!("{text}..{text}").parse().unwrap();
            assert_eq!(upgrade.from.to_string(), text);
            assert_eq!(upgrade.to.release(), None);
        }
    }

    #[test]
    fn upgrade_consists_of_two_targets_or_images() {
        assert_eq!(
            upgrade_job("v0.7.3..v1.19.0").to_string(),
            "op-conductor:v0.7.3..op-conductor:v0.9.4"
        );
        assert_eq!(
            upgrade_job("example.org/op-conductor:v2..v0.9.4").to_string(),
            "example.org/op-conductor:v2..op-conductor:v0.9.4"
        );
        // A Git tag of the upstream repository is a release, not an image.
        assert_eq!(
            upgrade_job("op-conductor/v0.9.6..op-conductor/v0.9.4").to_string(),
            "op-conductor:v0.9.6..op-conductor:v0.9.4"
        );
    }

    #[test]
    fn program_can_be_on_either_side_unless_its_path_has_the_separator() {
        for (from, to) in [
            ("./old", "./new"),
            ("v0.9.4", "./new"),
            ("/a/old", "v0.9.4"),
        ] {
            let upgrade: Upgrade = format!("{from}..{to}").parse().unwrap();
            assert_eq!(upgrade.from, from.parse().unwrap());
            assert_eq!(upgrade.to, to.parse().unwrap());
        }
        for text in ["../old..v0.9.4", "v0.9.4..../new", "./a/../old.../new"] {
            assert!(parse_error(text).contains("absolute path"), "{text}");
        }
    }

    #[test]
    fn invalid_upgrade_is_rejected() {
        assert_eq!(parse_error("v0.9.4"), "expected FROM..TO, found \"v0.9.4\"");
        assert_eq!(
            parse_error("raft:1.7.3..v0.9.4"),
            "cannot upgrade between op-conductor and Raft alone: raft:1.7.3 and \
             op-conductor:v0.9.4"
        );
        assert!(parse_error("v0.7.3..v2").starts_with("expected a release of op-conductor"));
    }

    #[test]
    fn only_an_upgrade_involving_raft_1_6_has_a_known_limit() {
        assert!(
            upgrade_job("raft:1.6.1..raft:1.7.3")
                .known_limit()
                .is_some()
        );
        assert!(
            upgrade_job("raft:1.8.0..raft:1.6.1")
                .known_limit()
                .is_some()
        );
        assert!(
            upgrade_job("raft:1.7.1..raft:1.8.0")
                .known_limit()
                .is_none()
        );
        assert!(upgrade_job("v0.1.0..v0.9.4").known_limit().is_none());
    }
}
