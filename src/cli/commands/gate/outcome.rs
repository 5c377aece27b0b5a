//! The result of a `gate` run, from which every output format is rendered.

use std::path::Path;

use super::signals::Interrupt;
use super::state_source::TestedState;
use crate::cli::args::values::FailOn;
use crate::cli::failure::Verdict;
use crate::cli::render::json::gate::GateOutput;
use crate::cli::render::text::ResultWord;
use crate::gate::{
    Check, CheckKind, Fault, StateCopy, Status, TargetReport, Upgrade, overall_status,
};

/// The state that was tested, and the report of each target.
#[derive(Debug, Clone, Copy)]
pub(super) struct GateOutcome<'a> {
    pub(super) tested_state: &'a TestedState,
    /// The temporary copy of that state, from which the targets were started.
    pub(super) copy: &'a StateCopy,
    pub(super) reports: &'a [TargetReport],
    /// Commands that test releases which this run did not test.
    pub(super) suggested_commands: &'a [String],
    /// The signal that ended the run early.
    pub(super) interrupt: Option<Interrupt>,
    pub(super) fail_on: FailOn,
}

/// How much of a failure's cause a verdict contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CauseDetail {
    CheckName,
    Reason,
}

impl GateOutcome<'_> {
    /// Returns the result word and a short verdict. The line is not wrapped, because it is also the
    /// title of the HTML report.
    pub(super) fn headline(&self) -> String {
        let has_warnings =
            !self.copy.warnings.is_empty() || self.reports.iter().any(TargetReport::has_warnings);
        let result_word = match self.status() {
            Status::Passed if has_warnings => ResultWord::Warning,
            Status::Passed => ResultWord::Ok,
            Status::Failed => ResultWord::Failed,
            Status::Skipped | Status::Unknown => ResultWord::Incomplete,
        };
        format!(
            "{}: {}",
            result_word.as_str(),
            self.summarize(CauseDetail::CheckName)
        )
    }

    /// Returns the verdict in one sentence, with the reason for each failure.
    pub(super) fn verdict_sentence(&self) -> String {
        self.summarize(CauseDetail::Reason)
    }

    /// Returns the status of the entire run.
    pub(super) fn status(&self) -> Status {
        if self.fails_only_on_warnings() {
            Status::Failed
        } else {
            overall_status(self.reports)
        }
    }

    /// Returns whether a target keeps the run from passing.
    pub(super) fn is_rejected(&self, report: &TargetReport) -> bool {
        report.outcome != Status::Passed
            || (self.fail_on == FailOn::Warning && report.has_warnings())
    }

    /// Returns whether every target passed, and `--fail-on warning` rejects one.
    fn fails_only_on_warnings(&self) -> bool {
        overall_status(self.reports) == Status::Passed
            && self.reports.iter().any(|report| self.is_rejected(report))
    }

    /// Returns the verdict that determines the exit status.
    pub(super) fn exit_verdict(&self) -> Verdict {
        match self.status() {
            Status::Passed => Verdict::Passed,
            Status::Failed => Verdict::Failed,
            Status::Skipped | Status::Unknown => Verdict::Inconclusive,
        }
    }

    /// Describes the results of all targets in one sentence.
    fn summarize(&self, detail: CauseDetail) -> String {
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
            .map(|(report, names)| self.describe_result(report, names, detail))
            .collect();
        let mut sentence = clauses.join("; ");
        if self.fails_only_on_warnings() {
            sentence += ", but with warnings (--fail-on warning)";
        }
        sentence
    }

    /// Describes the result that the targets `names` have in common.
    fn describe_result(
        &self,
        report: &TargetReport,
        names: &[&str],
        detail: CauseDetail,
    ) -> String {
        match report.decisive_check() {
            None => self.describe_success(report, names) + &describe_coverage(report),
            Some(check) if report.fault == Some(Fault::State) => {
                self.describe_state_fault(check, names, detail)
            }
            Some(check) => {
                self.describe_failure(report, check, names) + &describe_cause(check, detail)
            }
        }
    }

    /// Describes targets that passed.
    fn describe_success(&self, report: &TargetReport, names: &[&str]) -> String {
        match &report.upgrade {
            Some(upgrade) if upgrade.rollback => format!(
                "{} passed, including the rollback",
                self.describe_upgrade(upgrade)
            ),
            Some(upgrade) => format!("{} passed", self.describe_upgrade(upgrade)),
            None => {
                let accept = if names.len() > 1 { "accept" } else { "accepts" };
                format!("{} {accept} {}", join_names(names), self.describe_state())
            }
        }
    }

    /// Describes targets whose `check` did not pass because of the state, not because of the
    /// release.
    fn describe_state_fault(&self, check: &Check, names: &[&str], detail: CauseDetail) -> String {
        let state = self.describe_state();
        let cause = describe_cause(check, detail);
        match (check.kind, detail) {
            (CheckKind::State, CauseDetail::CheckName) => {
                format!("{state} has errors, so no release was tested")
            }
            (CheckKind::State, CauseDetail::Reason) => {
                format!("{state} has errors, so no release was tested{cause}")
            }
            _ => format!(
                "{state} is inconsistent, so the test of {} was not completed{cause}",
                join_names(names)
            ),
        }
    }

    /// Describes targets whose `check` failed or was inconclusive.
    fn describe_failure(&self, report: &TargetReport, check: &Check, names: &[&str]) -> String {
        let has_failed = check.outcome == Status::Failed;
        if let Some(upgrade) = &report.upgrade {
            let result = if !has_failed {
                "could not be tested"
            } else if report.upgrade_passed() {
                "passed, but the rollback failed"
            } else {
                "failed"
            };
            return format!("{} {result}", self.describe_upgrade(upgrade));
        }

        let targets = join_names(names);
        let state = self.describe_state();
        if !has_failed {
            format!("{targets} could not be tested on {state}")
        } else if names.len() > 1 {
            format!("{targets} do not accept {state}")
        } else {
            format!("{targets} does not accept {state}")
        }
    }

    /// Returns the name of an upgrade of this state.
    fn describe_upgrade(&self, upgrade: &Upgrade) -> String {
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
        let present_count = self.copy.nodes.len();
        let member_count = self.copy.members.servers.len();
        if present_count < member_count {
            format!(
                "{} with {present_count} of {member_count} servers",
                self.tested_state
            )
        } else {
            self.tested_state.to_string()
        }
    }

    /// Returns the JSON output. `state_dir` is `None` if the state was generated for this run.
    pub(super) fn json_output<'a>(&'a self, state_dir: Option<&'a Path>) -> GateOutput<'a> {
        GateOutput {
            outcome: self.status(),
            state_dir: state_dir.map(Path::to_string_lossy),
            state: self.tested_state.to_string(),
            built_from: self.copy.backup_use.as_ref(),
            servers: &self.copy.members.servers,
            started: &self.copy.nodes,
            first_leaders: &self.copy.candidates,
            unsafe_head: self.copy.head.as_ref().map(|(head, _)| head),
            warnings: &self.copy.warnings,
            moved: &self.copy.moved,
            verdict: self.verdict_sentence(),
            next: self.suggested_commands,
            targets: self.reports,
            error: self
                .interrupt
                .and_then(|interrupt| interrupt.failure("").to_json()),
        }
    }
}

/// Returns the suffix of a clause that names the decisive check or gives its reason.
fn describe_cause(check: &Check, detail: CauseDetail) -> String {
    match detail {
        CauseDetail::CheckName => format!(" (check {})", check.name),
        CauseDetail::Reason => format!(": {}", check.detail),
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
        && first.failure_reason() == second.failure_reason()
        && first
            .untested_checks()
            .map(|check| check.kind)
            .eq(second.untested_checks().map(|check| check.kind))
}

/// Returns whether the target was not tested, because the state failed verification.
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

/// Joins names as `a, b and c`. Unlike a list of server ids, the list is never abridged.
fn join_names(names: &[&str]) -> String {
    match names {
        [others @ .., last] if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        names => names.concat(),
    }
}

/// Returns a release's name without the `op-conductor:` prefix, and any other name unchanged.
fn short_name(target: &str) -> &str {
    match target.strip_prefix("op-conductor:") {
        Some(name) if name.starts_with('v') => name,
        _ => target,
    }
}
