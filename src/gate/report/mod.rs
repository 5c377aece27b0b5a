//! The gate's report, which lists the checks and their outcomes for each target.

pub(super) mod change_rows;
mod coverage;
#[cfg(test)]
pub(super) mod examples;
pub(super) mod known_bugs;
pub(super) mod overall_status;
mod report_notes;
pub(super) mod rollup_config;
pub(super) mod sequencing_periods;
pub(super) mod unmatched_names;
pub(super) mod verdict;

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use quick_junit::{NonSuccessKind, TestCase, TestCaseStatus, TestSuite};
use serde::Serialize;

use self::known_bugs::KnownBug;
use self::rollup_config::RollupConfig;
use self::verdict::{Blocker, BlockerKind};
use super::boot_or_upgrade::{Job, Upgrade};
use super::checks::{CheckKind, PlannedCheck, Side, UntestedCheck};
use super::image::Image;
use super::interface::conductor_help::FlagChanges;
use super::interface::{AcceptedNames, Change, ChangeName};
use super::settings::{IgnoredSetting, SettingsFile};
use super::state_copy::host_backups::BackupUse;
use super::state_copy::sample_block::SampleBlock;
use super::state_copy::{StateCopy, describe_finding};
use super::target::Target;
use super::timeline::{CheckStart, TimelineEvent};
use crate::payload::{Head, Release, ReleaseChanges, Version};
use crate::report::junit;
use crate::text::one_line;

/// Outcome of a check, or of a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    /// The check ran and found no problem.
    Passed,
    /// The check ran and found a problem.
    Failed,
    /// The check did not run: it does not apply to this cluster, or an earlier check did not pass.
    Skipped,
    /// The check was inconclusive, for example because Docker or an image is unavailable.
    Unknown,
}

impl Status {
    /// Returns the status as it appears in reports.
    pub const fn as_str(self) -> &'static str {
        match self {
            Status::Passed => "passed",
            Status::Failed => "failed",
            Status::Skipped => "skipped",
            Status::Unknown => "unknown",
        }
    }
}

/// One check of one target.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Check {
    /// The stable name of the check, such as `first-leader`.
    pub name: Cow<'static, str>,
    /// The outcome of the check.
    pub outcome: Status,
    /// The observation, in one sentence.
    pub detail: String,
    /// The duration of the check.
    pub seconds: f64,
    #[serde(skip)]
    pub(crate) kind: CheckKind,
    /// Whether the check was skipped for a reason that counts as a warning.
    #[serde(skip)]
    pub(super) is_warning: bool,
}

impl Check {
    pub(super) fn new(
        planned: PlannedCheck,
        outcome: Status,
        detail: String,
        seconds: f64,
    ) -> Check {
        Check {
            name: planned.to_string().into(),
            outcome,
            detail,
            seconds,
            kind: planned.kind,
            is_warning: false,
        }
    }

    /// Returns whether the check failed or was inconclusive, which ends the job.
    fn is_decisive(&self) -> bool {
        matches!(self.outcome, Status::Failed | Status::Unknown)
    }
}

/// The cause of a failed check or of a breaking change.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Fault {
    /// The release misbehaved on the state, or can break a deployment.
    Release,
    /// The state has a fault that is independent of the release.
    State,
}

/// The origin of the first block on a state without an unsafe head.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FirstBlock {
    /// The test servers start paused and get a sample block, as in a migration.
    SuppliedByGate,
    /// The user's settings do not pause op-conductor, so the deployment never produces a block.
    Missing,
}

/// An image that was booted.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct BootedImage {
    /// The image's name on the daemon.
    pub name: String,
    /// The version that op-conductor reports, such as `v0.9.4`. Other programs have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// The image's id, which is a hash of its content.
    pub id: String,
    /// The image's digests, as `REPOSITORY@DIGEST`. Some engines also list one for a local build.
    pub digests: Vec<String>,
    /// The reason why a copy from a registry could not be compared with what its tag names there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub registry_error: Option<String>,
    /// The SHA-256 of the file, if the target is a program.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub program_sha256: Option<String>,
    /// The user that the containers ran as, in Docker's notation. `None` is root.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Whether the root file system was read-only.
    pub read_only: bool,
    /// The program of the settings, or the part of the image's `CMD`, that preceded the gate's
    /// arguments. It lacks the values of flags.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
}

impl BootedImage {
    pub(super) fn new(image: &Image, version: Option<String>) -> BootedImage {
        BootedImage {
            name: image.name.clone(),
            version,
            id: image.id.clone(),
            digests: image.digests.clone(),
            registry_error: image.registry_error.clone(),
            program_sha256: image.program_sha256.clone(),
            user: Some(image.user.0.clone()).filter(|user| !user.is_empty()),
            read_only: image.is_read_only,
            command: without_flag_values(&image.command_prefix),
        }
    }

    /// Returns lines that identify the image, and that say how it was run.
    pub(crate) fn details(&self) -> Vec<String> {
        let mut details = vec![format!("id: {}", self.id)];
        for digest in &self.digests {
            details.push(format!("digest: {digest}"));
        }
        if let Some(checksum) = &self.program_sha256 {
            details.push(format!("SHA-256 of the program: {checksum}"));
        }
        details.extend(self.run_details());
        details
    }

    /// Returns the lines that say how the image was run.
    pub(crate) fn run_details(&self) -> Vec<String> {
        let mut details = Vec::new();
        if let Some(user) = &self.user {
            details.push(format!("user: {user}"));
        }
        if self.read_only {
            details.push("root file system: read-only".to_owned());
        }
        if !self.command.is_empty() {
            details.push(format!("command: {}", self.command.join(" ")));
        }
        details
    }

    /// Describes the image and its details in one line.
    pub(crate) fn describe(&self) -> String {
        format!("{self}, {}", self.details().join(", "))
    }
}

impl fmt::Display for BootedImage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        if let Some(version) = &self.version {
            write!(f, " (reports version {version})")?;
        }
        Ok(())
    }
}

/// Results for one target.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct TargetReport {
    /// The canonical name of the target or upgrade.
    pub target: String,
    /// The upgrade, if the job is one.
    #[serde(skip)]
    pub upgrade: Option<Upgrade>,
    /// The images that were booted: one per target, followed by those of the real stack.
    pub images: Vec<BootedImage>,
    /// The differences between the built binaries and the requested releases.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub built_with: Option<String>,
    /// The block of the real stack's test chain with which the state was reseeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chain: Option<Head>,
    /// The names of the user's op-conductor settings that were ignored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unused_settings: Vec<String>,
    /// A known limitation of Raft that applies while both sides of an upgrade are running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub known_limit: Option<&'static str>,
    /// The verdict. A target can fail although none of its checks has failed, for example because
    /// the new release has removed a flag. [`TargetReport::failure_reason`] gives the reason.
    pub outcome: Status,
    /// The reasons why the target does not pass, sorted by their kind.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) blockers: Vec<Blocker>,
    /// The error that kept the checks from finishing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The time at which the job began.
    pub(crate) start_time: jiff::Timestamp,
    /// The total duration of the job.
    pub seconds: f64,
    /// The checks, in a fixed order. No check after a failed one has a result.
    pub checks: Vec<Check>,
    /// The number of checks that the job has without `--checks` and `--no-rollback`.
    pub(crate) full_check_count: usize,
    /// The names of the checks that only `--stack real` or `--soak` would have added.
    #[serde(skip)]
    pub(super) opt_in_checks: Vec<String>,
    /// The events of all servers, oldest first. If several clusters ran at the same time, these are
    /// the events of the first.
    pub timeline: Vec<TimelineEvent>,
    /// The events of the second cluster that ran at the same time, if there was one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) second_timeline: Vec<TimelineEvent>,
    /// The events of the third cluster that ran at the same time, if there was one.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) third_timeline: Vec<TimelineEvent>,
    /// The beginnings of the checks on each cluster. A cluster can be ahead of the report, so a check
    /// can have begun although an earlier one has failed.
    #[serde(skip)]
    pub(crate) check_starts: Vec<CheckStart>,
    /// The output of the containers, if a check failed or was inconclusive.
    #[serde(skip)]
    pub logs: Option<String>,
    /// The name of the network, which is also the value of its label, if the containers were kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept: Option<String>,
    /// The cause of the failure, if a check failed or a change is breaking.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fault: Option<Fault>,
    /// The release that has failed a check of an upgrade, unless both releases were running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) failed_release: Option<Side>,
    /// The checks that the options left out, and those that the state or the release cannot
    /// support.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) not_tested: Vec<UntestedCheck>,
    /// The observations that deserve attention, but do not fail a check.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) warnings: Vec<String>,
    /// The differences between the flags of both releases, if the job upgrades op-conductor.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) flag_changes: Option<FlagChanges>,
    /// The changes of the interface. Those that are warnings are also in `warnings`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) changes: Vec<Change>,
    /// What the table of releases knows about the two versions of an upgrade.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) known_changes: Option<ReleaseChanges>,
    /// The bugs of the tested release that do not fail the run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) known_bugs: Vec<KnownBug>,
    /// Whether the job runs op-conductor, and not Raft alone.
    #[serde(skip)]
    pub(crate) has_conductor: bool,
    /// The flags and variables that the user's settings give the tested release.
    #[serde(skip)]
    pub(super) setting_names: Vec<String>,
    /// The differences between the old and the new settings of an upgrade.
    #[serde(skip)]
    pub(super) setting_changes: Vec<String>,
    /// The names that the user has accepted.
    #[serde(skip)]
    pub(super) accepted: AcceptedNames,
    /// The accepted names that match no change of any target of the run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) unmatched_names: Vec<ChangeName>,
    /// The parts of op-conductor's interface that the tested release lacks, and need not have.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) absent_capabilities: BTreeSet<&'static str>,
    /// The flags that a release accepts although its help does not list them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) hidden_flags: BTreeSet<String>,
    /// The settings files, with that of the old release first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) settings_files: Vec<SettingsFile>,
    /// The user's rollup configuration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) rollup_config: Option<RollupConfig>,
    /// The sentences that say which targets were tested in place of the images of the settings.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) image_notes: Vec<String>,
    /// The sentences that say which parts of the deployment were supplied or left out.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) untested_parts: Vec<String>,
    /// The user's flags that were passed to a release.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) applied_settings: Vec<String>,
    /// The flags that replaced settings of the user after the first start.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) overridden_settings: BTreeSet<String>,
    /// Whether the checks after the first start ran on a state without the old blocks.
    #[serde(rename = "compacted", skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_replaced_state: bool,
    /// The entries of `unused_settings`, each with its reason.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) ignored_settings: Vec<IgnoredSetting>,
    /// The numbers of the lines that contain no op-conductor setting, if the settings are a list.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) ignored_lines: Vec<usize>,
    /// The longest time for which a server ran the tested release without a restart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) observed_seconds: Option<u64>,
    /// The time at which the observation ended.
    #[serde(skip)]
    pub(crate) timeline_end: Option<jiff::Timestamp>,
    /// `verify`'s warnings about the state, one line each.
    #[serde(skip)]
    pub(super) state_warnings: Vec<String>,
    /// The version of the unsafe head, and of the blocks that the checks build on it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) block_version: Option<Version>,
    /// The origin of the first block, if op-conductor is tested on a state without an unsafe head.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) first_block: Option<FirstBlock>,
    /// How the state was built, if the latest backup holds no quorum.
    #[serde(skip)]
    pub(super) backup_use: Option<BackupUse>,
}

impl TargetReport {
    /// Creates the report of a job that has not run any check yet.
    pub(super) fn new(job: &Job, state: &StateCopy) -> TargetReport {
        let upgrade = if let Job::Upgrade(upgrade) = job {
            Some(upgrade.clone())
        } else {
            None
        };
        let build_differences: Vec<String> = job
            .targets()
            .into_iter()
            .filter_map(Target::describe_build_difference)
            .collect();
        let built_with = if build_differences.is_empty() {
            None
        } else {
            Some(build_differences.join("; "))
        };

        TargetReport {
            target: job.to_string(),
            upgrade,
            images: Vec::new(),
            built_with,
            chain: None,
            unused_settings: Vec::new(),
            known_limit: job.known_limit(),
            outcome: Status::Unknown,
            blockers: Vec::new(),
            reason: None,
            start_time: jiff::Timestamp::now(),
            seconds: 0.0,
            checks: Vec::new(),
            full_check_count: 0,
            opt_in_checks: Vec::new(),
            timeline: Vec::new(),
            second_timeline: Vec::new(),
            third_timeline: Vec::new(),
            check_starts: Vec::new(),
            logs: None,
            kept: None,
            fault: None,
            failed_release: None,
            not_tested: Vec::new(),
            warnings: Vec::new(),
            flag_changes: None,
            changes: Vec::new(),
            known_changes: find_known_changes(job.targets().into_iter().map(Target::release)),
            known_bugs: Vec::new(),
            has_conductor: job.initial_target().has_conductor(),
            setting_names: Vec::new(),
            setting_changes: Vec::new(),
            accepted: AcceptedNames::default(),
            unmatched_names: Vec::new(),
            absent_capabilities: BTreeSet::new(),
            hidden_flags: BTreeSet::new(),
            settings_files: Vec::new(),
            rollup_config: None,
            image_notes: Vec::new(),
            untested_parts: Vec::new(),
            applied_settings: Vec::new(),
            overridden_settings: BTreeSet::new(),
            has_replaced_state: false,
            ignored_settings: Vec::new(),
            ignored_lines: Vec::new(),
            observed_seconds: None,
            timeline_end: None,
            state_warnings: state.warnings.iter().map(describe_finding).collect(),
            block_version: state.block_version(SampleBlock::for_job(job)),
            first_block: None,
            backup_use: state.backup_use.clone(),
        }
    }

    /// Adds to [`TargetReport::built_with`] if the user's `name` for `target` is a tag that is not
    /// built itself.
    pub(crate) fn record_requested_name(&mut self, name: &str, target: &Target) {
        let Some(module) = target
            .release()
            .and_then(|release| release.substitute_for(name))
        else {
            return;
        };
        let mut differences = vec![format!(
            "{name} itself is not tested, because gate builds {module} in its place"
        )];
        differences.extend(self.built_with.take());
        self.built_with = Some(differences.join("; "));
    }

    /// Returns whether the upgrade to the new release passed, whatever the result of the rollback.
    pub fn upgrade_passed(&self) -> bool {
        let has_problem = !self.has_reached_rollback()
            && self
                .decisive_check()
                .is_some_and(|check| check.kind != CheckKind::CleanUp);
        let is_blocked = [BlockerKind::BreakingChange, BlockerKind::Warning]
            .into_iter()
            .any(|kind| !self.blockers_of(kind).is_empty());
        self.upgrade.is_some() && !has_problem && !is_blocked
    }

    /// Records which release has failed a check, if the job is an upgrade and none is recorded yet.
    pub(super) fn record_failed_release(&mut self, side: Side) {
        if self.upgrade.is_some() {
            self.failed_release.get_or_insert(side);
        }
    }

    /// Returns whether all checks before the rollback have ended without a problem.
    pub(crate) fn has_reached_rollback(&self) -> bool {
        let mut reached = self.reached_checks().iter();
        reached.any(|check| check.kind == CheckKind::Rollback)
    }

    /// Returns the check that failed or was inconclusive.
    pub(crate) fn decisive_check(&self) -> Option<&Check> {
        self.checks.iter().find(|check| check.is_decisive())
    }

    /// Returns the checks up to and including the decisive one. Any later check was skipped because
    /// of it.
    pub(crate) fn reached_checks(&self) -> &[Check] {
        let decisive = self.checks.iter().position(Check::is_decisive);
        &self.checks[..decisive.map_or(self.checks.len(), |index| index + 1)]
    }

    /// Returns the checks that were skipped because they do not apply to the cluster.
    pub(crate) fn untested_checks(&self) -> impl Iterator<Item = &Check> {
        self.reached_checks()
            .iter()
            .filter(|check| check.outcome == Status::Skipped)
    }

    /// Returns whether the job has a warning, or a check that could not run on this cluster.
    pub(crate) fn has_warnings(&self) -> bool {
        !self.warnings.is_empty() || self.checks.iter().any(|check| check.is_warning)
    }

    /// Returns the report as a JUnit test suite with one case per check. An inconclusive check is
    /// an error. Each breaking change adds a failed case, and so do warnings that fail the target.
    pub fn to_junit(&self) -> TestSuite {
        let mut suite = TestSuite::new(one_line(&self.target));
        suite.set_time(Duration::from_secs_f64(self.seconds));
        for check in &self.checks {
            let status = match check.outcome {
                Status::Passed => TestCaseStatus::success(),
                Status::Failed => TestCaseStatus::non_success(NonSuccessKind::Failure),
                Status::Skipped => TestCaseStatus::skipped(),
                Status::Unknown => TestCaseStatus::non_success(NonSuccessKind::Error),
            };
            let mut case =
                junit::test_case(&self.target, &check.name, status, &one_line(&check.detail));
            case.set_time(Duration::from_secs_f64(check.seconds));
            suite.add_test_case(case);
        }
        for change in self.blockers_of(BlockerKind::BreakingChange) {
            suite.add_test_case(self.failed_case(&change.name, &self.explain_blocker(change)));
        }
        let warnings = self.blockers_of(BlockerKind::Warning);
        if !warnings.is_empty() {
            suite.add_test_case(self.failed_case("warnings", &self.explain_blockers(warnings)));
        }

        let mut output: Vec<String> = self
            .state_warnings
            .iter()
            .chain(&self.warnings)
            .map(|warning| one_line(&format!("warning: {warning}")))
            .collect();
        for image in &self.images {
            output.push(one_line(&format!("image: {}", image.describe())));
        }
        output.extend(self.notes().iter().map(|note| one_line(note)));
        if !output.is_empty() {
            suite.system_out = Some(output.join("\n").into());
        }
        suite.system_err = self
            .logs
            .as_deref()
            .map(|logs| junit::escape_noncharacters(logs).into());
        suite
    }

    /// Returns a JUnit test case for a failure that belongs to no check.
    fn failed_case(&self, name: &str, reason: &str) -> TestCase {
        let status = TestCaseStatus::non_success(NonSuccessKind::Failure);
        junit::test_case(&self.target, name, status, &one_line(reason))
    }
}

/// Returns what the table knows about the `releases` of a job, if the job is an upgrade.
pub(super) fn find_known_changes(
    releases: impl Iterator<Item = Option<Release>>,
) -> Option<ReleaseChanges> {
    match Vec::from_iter(releases)[..] {
        [Some(from), Some(to)] => ReleaseChanges::between(from, to).ok(),
        _ => None,
    }
}

/// Returns the program and the names of the flags in a command. Values are omitted, because they
/// may be secrets.
fn without_flag_values(command: &[String]) -> Vec<String> {
    let mut shown = Vec::new();
    let mut has_seen_flag = false;
    for argument in command {
        let is_flag = argument.starts_with('-');
        has_seen_flag |= is_flag;
        if is_flag || !has_seen_flag {
            shown.push(argument.split('=').next().unwrap_or_default().to_owned());
        }
    }
    shown
}
