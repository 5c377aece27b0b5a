//! Finds the values of `--accept` that have had no effect.

use super::TargetReport;
use crate::gate::interface::{AcceptedNames, Change, ChangeName, ChangeStatus};

/// Records in the `reports` of a run which accepted names match no change of any of them. If a
/// job has ended early, some of its changes are unknown, and nothing is recorded.
pub(crate) fn record_unmatched_names(reports: &mut [TargetReport]) {
    let mut changes = Vec::new();
    for report in &*reports {
        if report.decisive_check().is_some() {
            return;
        }
        changes.extend_from_slice(&report.changes);
    }
    for report in reports {
        report.unmatched_names = find_unmatched(&report.accepted, &changes);
    }
}

/// Returns the `accepted` names that match none of the `changes`. An addition needs no acceptance, so
/// it does not count.
fn find_unmatched(accepted: &AcceptedNames, changes: &[Change]) -> Vec<ChangeName> {
    let mut names = accepted.names().to_vec();
    for change in changes {
        if change.status != ChangeStatus::Added {
            names.retain(|name| !name.matches(&change.name));
        }
    }
    names
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::interface::ChangeKind;

    #[test]
    fn name_is_unmatched_unless_a_change_has_it() {
        let changes = [
            Change::new(ChangeKind::Flag, "a", String::new()),
            Change::added(ChangeKind::Metric, "b"),
        ];
        assert_eq!(
            find_unmatched(&AcceptedNames::parse("flag:A,default:a,metric:b"), &changes),
            AcceptedNames::parse("default:a,metric:b").names()
        );
    }
}
