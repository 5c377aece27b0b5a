//! The result of a `gate` run, from which every output format is rendered.

use std::path::Path;

use super::backup_age::BackupAge;
use super::signals::Interrupt;
use super::state_source::TestedState;
use crate::cli::failure::Verdict;
use crate::cli::render::json::gate::GateOutput;
use crate::cli::render::text::ResultWord;
use crate::gate::{
    Blocker, BlockerKind, CheckKind, Fault, FirstBlock, Side, StateCopy, Status, Target,
    TargetReport, Upgrade, overall_status,
};

/// The number of breaking changes that a headline names.
const MAX_NAMED_CHANGES: usize = 3;

/// The length up to which a headline has the reason why a target could not be tested. A longer
/// reason is the output of a program, such as a failed build.
const MAX_HEADLINE_REASON_LEN: usize = 240;

/// The state that was tested, and the report of each target.
#[derive(Debug, Clone, Copy)]
pub(super) struct GateOutcome<'a> {
    pub(super) tested_state: &'a TestedState,
    /// The temporary copy of that state, from which the targets were started.
    pub(super) copy: &'a StateCopy,
    pub(super) backup_age: Option<BackupAge>,
    pub(super) reports: &'a [TargetReport],
    /// Commands that test releases which this run did not test.
    pub(super) suggested_commands: &'a [String],
    /// The value of `--html`.
    pub(super) html_path: Option<&'a Path>,
    /// The signal that ended the run early.
    pub(super) interrupt: Option<Interrupt>,
}

/// How much of a failure's cause a verdict contains.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CauseDetail {
    /// The name of the check or of the changes.
    Name,
    Reason,
}

impl GateOutcome<'_> {
    /// Returns the result word and a short verdict. The line is not wrapped, because it is also the
    /// title of the HTML report. Unless all targets have passed, it omits those that have.
    pub(super) fn headline(&self) -> String {
        let has_warnings =
            !self.copy.warnings.is_empty() || self.reports.iter().any(TargetReport::has_warnings);
        let result_word = match self.status() {
            Status::Passed if has_warnings => ResultWord::Warning,
            Status::Passed => ResultWord::Ok,
            Status::Failed => ResultWord::Failed,
            Status::Skipped | Status::Unknown => ResultWord::Incomplete,
        };
        let has_passed = self.status() == Status::Passed;
        let reports = self
            .reports
            .iter()
            .filter(|report| has_passed || report.outcome != Status::Passed);
        let summary = self.summarize(reports, CauseDetail::Name);
        format!("{}: {summary}", result_word.as_str())
    }

    /// Returns the verdict in one sentence, with the reason for each failure.
    pub(super) fn verdict_sentence(&self) -> String {
        self.summarize(self.reports.iter(), CauseDetail::Reason)
    }

    /// Returns the status of the entire run.
    pub(super) fn status(&self) -> Status {
        overall_status(self.reports)
    }

    /// Returns the command that explains the first failure, if a target has failed.
    pub(super) fn help_command(&self) -> Option<String> {
        let mut blockers = self.reports.iter().flat_map(|report| &report.blockers);
        let failure = blockers.find(|blocker| blocker.kind.outcome() == Status::Failed)?;
        Some(if failure.kind == BlockerKind::FailedCheck {
            format!("op-conductor-init explain gate {}", failure.name)
        } else {
            "op-conductor-init explain guides/upgrade-testing#when-the-gate-is-red".to_owned()
        })
    }

    /// Returns the verdict that determines the exit status.
    pub(super) fn exit_verdict(&self) -> Verdict {
        match self.status() {
            Status::Passed => Verdict::Passed,
            Status::Failed => Verdict::Failed,
            Status::Skipped | Status::Unknown => Verdict::Inconclusive,
        }
    }

    /// Describes the results of the `reports` in one sentence.
    fn summarize<'r>(
        &self,
        reports: impl Iterator<Item = &'r TargetReport>,
        detail: CauseDetail,
    ) -> String {
        // Targets with the same result share one clause.
        let mut groups: Vec<(&TargetReport, Vec<&str>)> = Vec::new();
        for report in reports {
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
        clauses.join("; ")
    }

    /// Describes the result that the targets `names` have in common.
    fn describe_result(
        &self,
        report: &TargetReport,
        names: &[&str],
        detail: CauseDetail,
    ) -> String {
        let Some(first) = report.blockers.first() else {
            return self.describe_success(report, names) + &describe_coverage(report);
        };
        let blockers = report.blockers_of(first.kind);
        let subject = describe_subject(report, names);
        let (clause, short_cause) = match first.kind {
            BlockerKind::FailedCheck => self.describe_failed_check(report, first, names),
            BlockerKind::BreakingChange => {
                let has = if names.len() > 1 { "have" } else { "has" };
                let clause = match blockers.len() {
                    1 => format!("{subject} {has} a breaking change"),
                    count => format!("{subject} {has} {count} breaking changes"),
                };
                (clause, format!(": {}", name_changes(blockers)))
            }
            BlockerKind::InconclusiveCheck if detail == CauseDetail::Reason => (
                format!("{subject} could not be tested on {}", self.describe_state()),
                String::new(),
            ),
            BlockerKind::InconclusiveCheck => {
                let cause = if is_cause_in_headline(report) {
                    format!(": {}", first.description)
                } else {
                    format!(", because the check {} was inconclusive", first.name)
                };
                (format!("{subject} could not be tested"), cause)
            }
            BlockerKind::Warning => {
                let mut cause = format!(": {}", first.description);
                if blockers.len() > 1 {
                    cause += &format!(" (and {} more)", blockers.len() - 1);
                }
                let clause =
                    format!("{subject} ran the checks, but with warnings (--fail-on warning)");
                (clause, cause)
            }
        };
        match detail {
            CauseDetail::Name => clause + &short_cause,
            CauseDetail::Reason => {
                format!("{clause}: {}", report.failure_reason().unwrap_or_default())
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

    /// Returns a clause that blames the state or the release for the failed `check`, and a suffix
    /// that names the check if the clause does not.
    fn describe_failed_check(
        &self,
        report: &TargetReport,
        check: &Blocker,
        names: &[&str],
    ) -> (String, String) {
        let state = self.describe_state();
        let subject = describe_subject(report, names);
        if report.fault == Some(Fault::State) && !ended_at_state_check(report) {
            let clause =
                format!("{state} is inconsistent, so the test of {subject} was not completed");
            return (clause, format!(" (check {})", check.name));
        }
        let clause = if report.first_block == Some(FirstBlock::Missing) {
            format!(
                "{state} has no unsafe head and the settings lack --paused, so the cluster would \
                 never produce a block"
            )
        } else if has_invalid_state(report) {
            format!("{state} has errors, so no release was tested")
        } else if ended_at_state_check(report) && report.upgrade.is_some() {
            format!("{subject} has a release that cannot read the blocks of {state}")
        } else if ended_at_state_check(report) {
            format!("{subject} cannot read the blocks of {state}")
        } else if let Some(upgrade) = &report.upgrade
            && let Some(release) = report.failed_release
        {
            let [old, new] = [&upgrade.from, &upgrade.to].map(ToString::to_string);
            let [old, new] = [short_name(&old), short_name(&new)];
            let name = &check.name;
            match release {
                Side::Old => format!(
                    "the old release {old} fails the check {name}, so the upgrade to {new} was not \
                     tested"
                ),
                Side::New => format!(
                    "the new release {new} fails the check {name}, in the upgrade from {old}"
                ),
            }
        } else if let Some(upgrade) = &report.upgrade
            && report.has_reached_rollback()
        {
            let direction = describe_direction(&upgrade.to, &upgrade.from);
            format!("the rollback {direction} fails the check {}", check.name)
        } else {
            let fail = if names.len() > 1 { "fail" } else { "fails" };
            format!("{subject} {fail} the check {}", check.name)
        };
        (clause, String::new())
    }

    /// Returns the name of an upgrade of this state.
    fn describe_upgrade(&self, upgrade: &Upgrade) -> String {
        let direction = describe_direction(&upgrade.from, &upgrade.to);
        format!(
            "the rolling upgrade of {} {direction}",
            self.describe_state()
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
            program_version: env!("CARGO_PKG_VERSION"),
            outcome: self.status(),
            state_dir: state_dir.map(Path::to_string_lossy),
            state: self.tested_state.to_string(),
            network: self.copy.network.as_deref(),
            built_from: self.copy.backup_use.as_ref(),
            backup_created: self.backup_age.map(|age| age.created),
            backup_age_seconds: self.backup_age.map(|age| age.seconds),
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

/// Returns whether the headline has the entire reason why `report` is inconclusive.
pub(super) fn is_cause_in_headline(report: &TargetReport) -> bool {
    report.blockers.first().is_some_and(|blocker| {
        blocker.kind == BlockerKind::InconclusiveCheck
            && blocker.description.len() <= MAX_HEADLINE_REASON_LEN
    })
}

/// Names the upgrade of `report`, or else the targets `names`, without the state. A reader would
/// suspect the state if the failure of a release mentioned it.
fn describe_subject(report: &TargetReport, names: &[&str]) -> String {
    match &report.upgrade {
        Some(upgrade) => format!(
            "the rolling upgrade {}",
            describe_direction(&upgrade.from, &upgrade.to)
        ),
        None => join_names(names),
    }
}

fn describe_direction(from: &Target, to: &Target) -> String {
    format!(
        "from {} to {}",
        short_name(&from.to_string()),
        short_name(&to.to_string())
    )
}

/// Names the first breaking changes, and counts the others.
fn name_changes(changes: &[Blocker]) -> String {
    let named = changes.iter().take(MAX_NAMED_CHANGES);
    let mut names: Vec<&str> = named.map(|change| change.name.as_str()).collect();
    let others = format!("{} more", changes.len() - names.len());
    if changes.len() > names.len() {
        names.push(&others);
    }
    join_names(&names)
}

/// Returns whether one clause of the verdict can describe both reports.
fn have_same_result(first: &TargetReport, second: &TargetReport) -> bool {
    if has_invalid_state(first) && has_invalid_state(second) {
        return true;
    }
    first.upgrade.is_none()
        && second.upgrade.is_none()
        && first.blockers == second.blockers
        && first.first_block == second.first_block
        && describe_check_count(first) == describe_check_count(second)
        && first
            .untested_checks()
            .map(|check| check.kind)
            .eq(second.untested_checks().map(|check| check.kind))
}

/// Returns whether the target was not tested, because the state failed verification.
fn has_invalid_state(report: &TargetReport) -> bool {
    report.fault == Some(Fault::State) && ended_at_state_check(report)
}

/// Returns whether the job ended before it started a release.
fn ended_at_state_check(report: &TargetReport) -> bool {
    report
        .decisive_check()
        .is_some_and(|check| check.kind == CheckKind::State)
}

/// Describes what a passed target was tested on, and which checks did not run.
fn describe_coverage(report: &TargetReport) -> String {
    let mut text = String::new();
    if report.first_block == Some(FirstBlock::SuppliedByGate) {
        text += ", with a first block that gate supplied";
    }
    if report.chain.is_some() {
        text += ", with blocks produced on a test chain";
    }
    let untested: Vec<&str> = report
        .untested_checks()
        .map(|check| check.name.as_ref())
        .collect();
    let mut gaps = Vec::from_iter(describe_check_count(report));
    if !untested.is_empty() {
        gaps.push(format!("{} not tested", join_names(&untested)));
    }
    if !gaps.is_empty() {
        text += &format!(" ({})", gaps.join("; "));
    }
    text
}

/// Counts the checks of a target that has passed, if the options have left out some.
fn describe_check_count(report: &TargetReport) -> Option<String> {
    if report.outcome != Status::Passed || !report.is_partial() {
        return None;
    }
    let passed = report.count_checks(Status::Passed);
    Some(format!(
        "only {passed} of {} checks",
        report.full_check_count
    ))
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
