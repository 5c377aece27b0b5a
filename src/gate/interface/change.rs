//! A change of op-conductor's interface, and the decision whether it fails a release.

use serde::Serialize;

use super::accepted::AcceptedNames;
use super::name::{ChangeKind, ChangeName};
use crate::payload::{Flag, Metric};

/// Whether a change fails the release or is a warning, or why it is only a note.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(in crate::gate) enum ChangeStatus {
    /// The change can break a deployment, so it fails the release.
    Breaking,
    /// The change deserves attention, but does not show that the release breaks a deployment.
    Warning,
    /// The user has accepted the change by its name.
    Accepted,
    /// Upstream has made the same change.
    Upstream,
    /// A default has changed, but the user's settings set the flag for every server.
    Unaffected,
    /// A labelled metric did not appear, but its event may not have occurred.
    Unconfirmed,
    /// The new release has added something.
    Added,
}

/// A difference that the user can accept by its name. Most are between the old and the new release
/// of an upgrade.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Change {
    pub(in crate::gate) name: ChangeName,
    pub(in crate::gate) status: ChangeStatus,
    pub(in crate::gate) description: String,
}

impl Change {
    /// Creates a change that the user has not accepted.
    pub(in crate::gate) fn new(kind: ChangeKind, subject: &str, description: String) -> Change {
        let status = match kind {
            // A slow shutdown only delays a restart.
            ChangeKind::Shutdown => ChangeStatus::Warning,
            _ => ChangeStatus::Breaking,
        };
        Change {
            name: ChangeName::new(kind, subject),
            status,
            description,
        }
    }

    /// Creates the change for something that only the new release has.
    pub(in crate::gate) fn added(kind: ChangeKind, subject: &str) -> Change {
        let description = format!("the new release has added the {} {subject}", kind.prefix());
        Change::new(kind, subject, description).with_status(ChangeStatus::Added)
    }

    pub(in crate::gate) fn with_status(self, status: ChangeStatus) -> Change {
        Change { status, ..self }
    }

    /// Describes the change, together with the flag that accepts it.
    pub(in crate::gate) fn explain(&self, accepted: &AcceptedNames) -> String {
        let flag = accepted.flag_with(std::slice::from_ref(&self.name));
        format!("{}. If that is intended, pass {flag}", self.description)
    }

    /// Returns whether this is something that was not tested, and not a difference of the release.
    pub(in crate::gate) fn is_gap_of_test(&self) -> bool {
        [ChangeKind::Setting, ChangeKind::Untested].contains(&self.name.kind())
            || self.status == ChangeStatus::Unconfirmed
    }
}

/// Returns whether upstream has removed the flag or the metric `name`. It is matched by its name and
/// not by the tested version, because a fork can report any version.
fn is_removed_upstream(name: &ChangeName) -> bool {
    let mut flags = Flag::all().iter().filter(|flag| flag.is_removed());
    let mut metrics = Metric::ALL.iter().filter(|metric| metric.is_removed());
    flags.any(|flag| name.is(ChangeKind::Flag, flag.name))
        || metrics.any(|metric| name.is(ChangeKind::Metric, metric.name))
}

/// Turns the changes that the user has `accepted`, and upstream's removals, into notes.
pub(in crate::gate) fn review(mut changes: Vec<Change>, accepted: &AcceptedNames) -> Vec<Change> {
    for change in &mut changes {
        if ![ChangeStatus::Breaking, ChangeStatus::Warning].contains(&change.status) {
            continue;
        }
        let name = &change.name;
        if accepted.contains(name) {
            change.status = ChangeStatus::Accepted;
        } else if is_removed_upstream(name) {
            change.status = ChangeStatus::Upstream;
        }
    }
    changes
}

/// Returns the name and the status of each change, one change per line.
#[cfg(test)]
pub(super) fn summarize(changes: &[Change]) -> String {
    let lines = changes
        .iter()
        .map(|change| format!("{} {:?}\n", change.name, change.status));
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn printed_flag_accepts_its_change_and_no_other() {
        let changes = ChangeKind::ALL.map(|kind| {
            let subject = if kind.has_subject() { "a.b" } else { "" };
            Change::new(kind, subject, String::new())
        });
        for (index, change) in changes.iter().enumerate() {
            let warning = change.explain(&AcceptedNames::default());
            let (_, name) = warning.split_once("--accept=").unwrap();
            let reviewed = review(changes.to_vec(), &AcceptedNames::parse(name));
            for (position, other) in reviewed.iter().enumerate() {
                assert_eq!(other.status == ChangeStatus::Accepted, position == index);
            }
        }
    }

    #[test]
    fn every_kind_of_change_is_breaking_except_the_shutdown() {
        for kind in ChangeKind::ALL {
            let is_warning = kind == ChangeKind::Shutdown;
            let status = Change::new(kind, "a", String::new()).status;
            assert_eq!(status == ChangeStatus::Warning, is_warning, "{kind:?}");
            assert_eq!(status == ChangeStatus::Breaking, !is_warning, "{kind:?}");
        }
    }

    #[test]
    fn name_may_have_dashes_spaces_and_another_letter_case() {
        let change = Change::new(ChangeKind::Flag, "--rpc.port", String::new());
        let reviewed = review(vec![change], &AcceptedNames::parse(" Flag: --RPC.port"));
        assert_eq!(reviewed[0].status, ChangeStatus::Accepted);
        for text in [
            "",
            "rpc.port",
            "flag",
            "flag:--",
            "shutdown:a",
            "user:a",
            "all",
        ] {
            assert!(text.parse::<ChangeName>().is_err(), "{text}");
        }
    }

    #[test]
    fn metric_that_upstream_has_removed_is_a_note() {
        let changes = ["op_conductor_rpc_server_requests_total", "op_conductor_up"]
            .map(|name| Change::new(ChangeKind::Metric, name, String::new()));
        insta::assert_snapshot!(summarize(&review(changes.to_vec(), &AcceptedNames::default())), @r"
        metric:op_conductor_rpc_server_requests_total Upstream
        metric:op_conductor_up Breaking
        ");
    }

    #[test]
    fn only_the_same_change_counts_as_upstreams() {
        let changes = [ChangeKind::Flag, ChangeKind::Default]
            .map(|kind| Change::new(kind, "--supervisor.rpc", String::new()));
        insta::assert_snapshot!(summarize(&review(changes.to_vec(), &AcceptedNames::default())), @r"
        flag:supervisor.rpc Upstream
        default:supervisor.rpc Breaking
        ");
    }
}
