//! The names that the user has accepted, the advice that adds one, and those that match nothing.

use super::change::{Change, ChangeName, ChangeStatus};
use crate::gate::report::{Status, TargetReport};

/// The values of `--accept`, from the command line, the environment or the configuration file.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct AcceptedNames(Vec<ChangeName>);

impl AcceptedNames {
    /// Creates the list, without duplicates. The advice of several warnings repeats names.
    pub(crate) fn new(names: &[ChangeName]) -> AcceptedNames {
        let mut accepted = AcceptedNames::default();
        for name in names {
            if !accepted.contains(name) {
                accepted.0.push(name.clone());
            }
        }
        accepted
    }

    /// Parses a value of `--accept`.
    #[cfg(test)]
    pub(in crate::gate) fn parse(list: &str) -> AcceptedNames {
        let names = list.split(',').map(|name| name.parse().unwrap());
        AcceptedNames::new(&Vec::from_iter(names))
    }

    pub(in crate::gate) fn contains(&self, name: &ChangeName) -> bool {
        self.0.iter().any(|own| own.matches(name))
    }

    /// Returns the flag that also accepts `names`. It repeats the accepted names, because a flag
    /// replaces the list of the configuration file.
    pub(in crate::gate) fn flag_with(&self, names: &[ChangeName]) -> String {
        let names = self.0.iter().chain(names).map(ToString::to_string);
        format!("--accept={}", Vec::from_iter(names).join(","))
    }

    /// Returns the names that match none of the `changes`. An addition needs no acceptance, so it
    /// does not count.
    fn unmatched(&self, changes: &[Change]) -> Vec<ChangeName> {
        let mut names = self.0.clone();
        for change in changes {
            if change.status != ChangeStatus::Added {
                names.retain(|name| !name.matches(&change.name));
            }
        }
        names
    }
}

/// Records in the `reports` of a run which accepted names match no change of any of them. If a
/// job has ended early, some of its changes are unknown, and nothing is recorded.
pub(crate) fn record_unmatched_names(reports: &mut [TargetReport]) {
    let mut changes = Vec::new();
    for report in &*reports {
        if report.outcome != Status::Passed {
            return;
        }
        changes.extend_from_slice(&report.changes);
    }
    for report in reports {
        report.unmatched_names = report.accepted.unmatched(&changes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::gate::interface::ChangeKind;

    #[test]
    fn advice_repeats_each_accepted_name_once() {
        let accepted = AcceptedNames::parse("shutdown,flag:a,Flag:--A");
        assert_eq!(
            accepted.flag_with(&[ChangeName::new(ChangeKind::Default, "--b")]),
            "--accept=shutdown,flag:a,default:b"
        );
    }

    #[test]
    fn name_is_unmatched_unless_a_change_has_it() {
        let changes = [
            Change::new(ChangeKind::Flag, "a", String::new()),
            Change::added(ChangeKind::Metric, "b"),
        ];
        assert_eq!(
            AcceptedNames::parse("flag:A,default:a,metric:b").unmatched(&changes),
            AcceptedNames::parse("default:a,metric:b").0
        );
    }
}
