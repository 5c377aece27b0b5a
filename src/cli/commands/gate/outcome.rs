//! The result of a `gate` run, from which every output format is rendered.

use std::path::Path;

use serde::Serialize;

use super::state_source::Source;
use crate::cli::failure::Verdict;
use crate::cli::render::json::object;
use crate::gate::{CheckKind, Fault, StateCopy, Status, TargetReport, Upgrade};

/// The state that was tested, and the report of each target.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Outcome<'a> {
    pub source: &'a Source,
    pub staged: &'a StateCopy,
    pub reports: &'a [TargetReport],
    /// Commands that test releases which this run did not test.
    pub next: &'a [String],
}

/// How much of a failure's cause a verdict contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Detail {
    CheckName,
    Reason,
}

impl Outcome<'_> {
    /// Returns the first line of the output for people: the result word and a short verdict.
    pub(crate) fn headline(&self) -> String {
        let has_caveat = !self.staged.warnings.is_empty()
            || self
                .reports
                .iter()
                .any(|report| report.untested_checks().next().is_some());
        let word = match self.status() {
            Status::Passed if has_caveat => "WARNING",
            Status::Passed => "OK",
            Status::Failed => "FAILED",
            Status::Skipped | Status::Unknown => "INCOMPLETE",
        };
        format!("{word}: {}", self.summarize(Detail::CheckName))
    }

    /// Returns the verdict in one sentence, with the reason for each failure.
    pub(crate) fn verdict(&self) -> String {
        self.summarize(Detail::Reason)
    }

    /// Returns the overall status. A failure outweighs an inconclusive target.
    pub(crate) fn status(&self) -> Status {
        [Status::Failed, Status::Unknown]
            .into_iter()
            .find(|status| self.reports.iter().any(|report| report.outcome == *status))
            .unwrap_or(Status::Passed)
    }

    pub(crate) fn exit_verdict(&self) -> Verdict {
        match self.status() {
            Status::Passed => Verdict::Fine,
            Status::Failed => Verdict::Bad,
            Status::Skipped | Status::Unknown => Verdict::Inconclusive,
        }
    }

    fn summarize(&self, detail: Detail) -> String {
        // Targets with the same result share one clause.
        let mut groups: Vec<(&TargetReport, Vec<&str>)> = Vec::new();
        for report in self.reports {
            let name = short_name(&report.target);
            match groups
                .iter_mut()
                .find(|(first, _)| have_same_result(first, report))
            {
                Some((_, names)) => names.push(name),
                None => groups.push((report, vec![name])),
            }
        }
        let clauses: Vec<String> = groups
            .iter()
            .map(|(report, names)| self.clause(report, names, detail))
            .collect();
        clauses.join("; ")
    }

    /// Describes the result that the targets `names` have in common.
    fn clause(&self, report: &TargetReport, names: &[&str], detail: Detail) -> String {
        let state = self.describe_state();
        let subject = join_names(names);
        let is_plural = names.len() > 1;
        let Some(check) = report.decisive_check() else {
            let success = match &report.upgrade {
                Some(upgrade) if upgrade.rollback => {
                    format!("{} passed, including the rollback", self.name(upgrade))
                }
                Some(upgrade) => format!("{} passed", self.name(upgrade)),
                None => format!(
                    "{subject} {} {state}",
                    if is_plural { "accept" } else { "accepts" }
                ),
            };
            return success + &describe_coverage(report);
        };

        let cause = match detail {
            Detail::CheckName => format!(" (check {})", check.name),
            Detail::Reason => format!(": {}", check.detail),
        };
        if report.fault == Some(Fault::State) {
            return match (check.kind, detail) {
                (CheckKind::State, Detail::CheckName) => {
                    format!("{state} has errors, so no release was tested")
                }
                (CheckKind::State, Detail::Reason) => {
                    format!("{state} has errors, so no release was tested{cause}")
                }
                _ => format!(
                    "{state} is inconsistent, so the test of {subject} was not completed{cause}"
                ),
            };
        }
        match (&report.upgrade, check.outcome) {
            (Some(upgrade), Status::Failed) if report.went_forward() => {
                format!(
                    "{} passed, but the rollback failed{cause}",
                    self.name(upgrade)
                )
            }
            (Some(upgrade), Status::Failed) => format!("{} failed{cause}", self.name(upgrade)),
            (Some(upgrade), _) => format!("{} could not be tested{cause}", self.name(upgrade)),
            (None, Status::Failed) => {
                format!(
                    "{subject} {} not accept {state}{cause}",
                    if is_plural { "do" } else { "does" }
                )
            }
            (None, _) => format!("{subject} could not be tested on {state}{cause}"),
        }
    }

    /// Returns the name of an upgrade of this state.
    fn name(&self, upgrade: &Upgrade) -> String {
        let from = upgrade.from.to_string();
        let to = upgrade.to.to_string();
        format!(
            "the rolling upgrade of {} from {} to {}",
            self.describe_state(),
            short_name(&from),
            short_name(&to)
        )
    }

    /// Names the state, and the number of its servers if some are missing.
    fn describe_state(&self) -> String {
        let present_count = self.staged.nodes.len();
        let member_count = self.staged.members.servers.len();
        if present_count < member_count {
            format!(
                "{} with {present_count} of {member_count} servers",
                self.source
            )
        } else {
            self.source.to_string()
        }
    }

    /// Returns the JSON output. `state_dir` is `None` if the state was generated for this run.
    #[allow(
        non_camel_case_types,
        reason = "each value of an `object!` has a type with the name of its key"
    )]
    pub(crate) fn json(&self, state_dir: Option<&Path>) -> impl Serialize {
        object! {
            outcome: self.status(),
            state_dir: state_dir.map(Path::to_string_lossy),
            state: self.source.to_string(),
            servers: &self.staged.members.servers,
            started: &self.staged.nodes,
            first_leaders: &self.staged.candidates,
            unsafe_head: self.staged.head.as_ref().map(|(head, _)| head),
            warnings: &self.staged.warnings,
            moved: &self.staged.moved,
            verdict: self.verdict(),
            #[serde(flatten)]
            if_any: (!self.next.is_empty()).then_some(object! { next: self.next }),
            targets: self.reports,
        }
    }
}

/// Returns whether one clause of the verdict can describe both reports.
fn have_same_result(first: &TargetReport, second: &TargetReport) -> bool {
    if has_invalid_state(first) && has_invalid_state(second) {
        return true;
    }
    first.upgrade.is_none()
        && second.upgrade.is_none()
        && first.outcome == second.outcome
        && first.why() == second.why()
        && first
            .untested_checks()
            .map(|check| check.kind)
            .eq(second.untested_checks().map(|check| check.kind))
}

fn has_invalid_state(report: &TargetReport) -> bool {
    report.fault == Some(Fault::State)
        && report
            .decisive_check()
            .is_some_and(|check| check.kind == CheckKind::State)
}

/// Describes what a passed target was tested on, and which checks did not run.
fn describe_coverage(report: &TargetReport) -> String {
    let mut text = String::new();
    if report.chain.is_some() {
        text += ", with blocks produced on a test chain";
    }
    let untested: Vec<&str> = report
        .untested_checks()
        .map(|check| check.name.as_ref())
        .collect();
    if !untested.is_empty() {
        text += &format!(" ({} not tested)", join_names(&untested));
    }
    text
}

/// Joins names as `a, b and c`.
fn join_names(names: &[&str]) -> String {
    match names {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        names => names.concat(),
    }
}

/// Returns a target's name without the `op-conductor:` prefix.
pub(crate) fn short_name(target: &str) -> &str {
    target.strip_prefix("op-conductor:").unwrap_or(target)
}
