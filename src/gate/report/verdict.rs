//! Decides whether a target passes, and if not, why.
//!
//! The library's result, the exit status and every output format read this decision, and none of
//! them judges the checks, the changes or the warnings again.

use serde::Serialize;

use super::{Check, Fault, Status, TargetReport};
use crate::gate::interface::{Change, ChangeName, ChangeStatus};

/// The kind of a [`Blocker`]. An earlier variant takes precedence, so a proven failure outweighs an
/// inconclusive check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum BlockerKind {
    FailedCheck,
    BreakingChange,
    InconclusiveCheck,
    /// A warning or a skipped check, if the user has asked to fail on them.
    Warning,
}

impl BlockerKind {
    /// Returns the outcome of a target whose first blocker has this kind.
    pub(crate) const fn outcome(self) -> Status {
        match self {
            BlockerKind::FailedCheck | BlockerKind::BreakingChange | BlockerKind::Warning => {
                Status::Failed
            }
            BlockerKind::InconclusiveCheck => Status::Unknown,
        }
    }
}

/// A reason why a target does not pass.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub(crate) struct Blocker {
    pub(crate) kind: BlockerKind,
    /// The name of the check or of the change, or else `warning`.
    pub(crate) name: String,
    pub(crate) description: String,
    /// The value of `--accept` that removes the blocker, if there is one and no check has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    accept: Option<ChangeName>,
}

impl Blocker {
    fn new(kind: BlockerKind, name: &str, description: String) -> Blocker {
        Blocker {
            kind,
            name: name.to_owned(),
            description,
            accept: None,
        }
    }

    fn from_decisive_check(check: &Check) -> Blocker {
        let kind = if check.outcome == Status::Failed {
            BlockerKind::FailedCheck
        } else {
            BlockerKind::InconclusiveCheck
        };
        Blocker::new(kind, &check.name, check.detail.clone())
    }

    fn from_change(kind: BlockerKind, change: &Change) -> Blocker {
        Blocker {
            accept: Some(change.name.clone()),
            ..Blocker::new(kind, &change.name.to_string(), change.description.clone())
        }
    }
}

impl TargetReport {
    /// Sets the blockers and the outcome, and adds the warnings about changes. The checks, the
    /// changes and the other warnings must be complete.
    pub(in crate::gate) fn with_verdict(mut self, fails_on_warnings: bool) -> TargetReport {
        let mut blockers = Vec::from_iter(self.decisive_check().map(Blocker::from_decisive_check));
        for change in &self.changes {
            if change.status == ChangeStatus::Breaking {
                blockers.push(Blocker::from_change(BlockerKind::BreakingChange, change));
                self.fault.get_or_insert(Fault::Release);
            }
        }
        // No accepted change makes a failed check pass.
        if self
            .decisive_check()
            .is_some_and(|check| check.outcome == Status::Failed)
        {
            for blocker in &mut blockers {
                blocker.accept = None;
            }
        }
        // A fault of the host can cause warnings, so they must not fail an inconclusive run.
        if fails_on_warnings && blockers.is_empty() {
            blockers = self.warnings_as_blockers();
        }
        blockers.sort_by_key(|blocker| blocker.kind);

        self.outcome = blockers
            .first()
            .map_or(Status::Passed, |blocker| blocker.kind.outcome());
        self.blockers = blockers;
        for change in &self.changes {
            if change.status == ChangeStatus::Warning {
                self.warnings.push(change.explain(&self.accepted));
            }
        }
        self
    }

    /// Returns a blocker for each warning, and for each check that could not run on this cluster.
    fn warnings_as_blockers(&self) -> Vec<Blocker> {
        let kind = BlockerKind::Warning;
        let mut blockers = Vec::new();
        for warning in &self.warnings {
            blockers.push(Blocker::new(kind, "warning", warning.clone()));
        }
        for change in &self.changes {
            if change.status == ChangeStatus::Warning {
                blockers.push(Blocker::from_change(kind, change));
            }
        }
        for check in self.checks.iter().filter(|check| check.is_warning) {
            let description = format!("the check {} was skipped ({})", check.name, check.detail);
            blockers.push(Blocker::new(kind, &check.name, description));
        }
        blockers
    }

    /// Returns the reason why the target did not pass, or `None` if it passed.
    pub fn failure_reason(&self) -> Option<String> {
        let first = self.blockers.first()?;
        Some(self.explain_blockers(self.blockers_of(first.kind)))
    }

    /// Returns the blockers of one kind.
    pub(crate) fn blockers_of(&self, kind: BlockerKind) -> &[Blocker] {
        let start = self.blockers.partition_point(|blocker| blocker.kind < kind);
        let end = self
            .blockers
            .partition_point(|blocker| blocker.kind <= kind);
        &self.blockers[start..end]
    }

    /// Describes a blocker, with the flag that accepts it.
    pub(crate) fn explain_blocker(&self, blocker: &Blocker) -> String {
        self.explain_blockers(std::slice::from_ref(blocker))
    }

    /// Describes several blockers in one sentence, with one flag for all that can be accepted.
    pub(super) fn explain_blockers(&self, blockers: &[Blocker]) -> String {
        let descriptions = blockers.iter().map(|blocker| blocker.description.as_str());
        let text = Vec::from_iter(descriptions).join("; ");
        match self.accept_flag(blockers) {
            Some(flag) => format!("{text}. If that is intended, pass {flag}"),
            None => text,
        }
    }

    /// Returns the advice that accepts all breaking changes at once, if there are several.
    pub(crate) fn advice_for_all_changes(&self) -> Option<String> {
        let changes = self.blockers_of(BlockerKind::BreakingChange);
        if changes.len() < 2 {
            return None;
        }
        let flag = self.accept_flag(changes)?;
        Some(format!("If all of these changes are intended, pass {flag}"))
    }

    /// Returns the flag that accepts those of the `blockers` that are changes, if there are any.
    fn accept_flag(&self, blockers: &[Blocker]) -> Option<String> {
        let names = Vec::from_iter(blockers.iter().filter_map(|blocker| blocker.accept.clone()));
        (!names.is_empty()).then(|| self.accepted.flag_with(&names))
    }
}
