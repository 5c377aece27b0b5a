//! Reports for tests, with results that only containers can otherwise produce.

use super::rollup_config::RollupConfig;
use super::{BootedImage, Check, Fault, Status, TargetReport};
use crate::gate::checks::{CheckKind, UntestedCheck};
use crate::gate::interface::conductor_help::FlagChanges;
use crate::gate::interface::{Change, ChangeKind, review};
use crate::gate::{Job, SettingsFile, StateCopy, sha256};

/// Something that a job can find.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExampleResult {
    FailedCheck,
    FailedRollback,
    InconsistentState,
    InconclusiveCheck,
    SkippedCheck,
    RemovedMetric,
    IgnoredVariable,
    IgnoredSigterm,
    /// The old release of an upgrade does not start.
    FailedOldBoot,
    /// `--checks` has left out one check.
    OmittedCheck,
    /// The differences that a run from v0.9.4 to v0.9.9 sees, with settings that name a rollup file.
    UpstreamChanges,
    Warning,
}

impl TargetReport {
    /// Returns the report of a job that has found the `results`.
    pub(crate) fn example(
        job: &Job,
        state: &StateCopy,
        results: &[ExampleResult],
        fails_on_warnings: bool,
    ) -> TargetReport {
        let mut report = TargetReport::new(job, state);
        report.add_check(CheckKind::State, Status::Passed, "no errors or warnings");
        for result in results {
            report.add_result(*result);
        }
        report.with_verdict(fails_on_warnings)
    }

    fn add_result(&mut self, result: ExampleResult) {
        match result {
            ExampleResult::FailedCheck => {
                self.add_check(CheckKind::Transfer, Status::Failed, "two sequencers run");
                self.fault = Some(Fault::Release);
            }
            ExampleResult::FailedOldBoot => {
                self.add_check(CheckKind::Boot, Status::Failed, "a has exited");
                self.fault = Some(Fault::Release);
            }
            ExampleResult::OmittedCheck => {
                self.full_check_count += 1;
                self.not_tested.push(UntestedCheck {
                    name: "vote".to_owned(),
                    reason: "omitted by --checks".to_owned(),
                });
            }
            ExampleResult::UpstreamChanges => self.add_upstream_changes(),
            ExampleResult::FailedRollback => {
                self.add_check(CheckKind::Rollback, Status::Failed, "a has exited");
                self.fault = Some(Fault::Release);
            }
            ExampleResult::InconsistentState => {
                self.add_check(CheckKind::Members, Status::Failed, "b has other members");
                self.fault = Some(Fault::State);
            }
            ExampleResult::InconclusiveCheck => {
                self.add_check(CheckKind::Crash, Status::Unknown, "Docker hangs");
            }
            ExampleResult::SkippedCheck => {
                self.add_check(CheckKind::Quorum, Status::Skipped, "too few voters");
            }
            ExampleResult::RemovedMetric => {
                self.add_change(ChangeKind::Metric, "up", "the metric up is gone");
            }
            ExampleResult::IgnoredVariable => {
                self.add_change(ChangeKind::Variable, "PORT", "PORT is not read");
            }
            ExampleResult::IgnoredSigterm => {
                self.add_change(ChangeKind::Shutdown, "", "SIGTERM has no effect");
            }
            ExampleResult::Warning => self.warnings.push("a server starts paused".to_owned()),
        }
    }

    fn add_check(&mut self, kind: CheckKind, outcome: Status, detail: &str) {
        if outcome == Status::Failed
            && let Some(side) = kind.tested_side()
        {
            self.record_failed_release(side);
        }
        self.full_check_count += 1;
        self.checks.push(Check {
            is_warning: outcome == Status::Skipped,
            ..Check::new(kind.into(), outcome, detail.to_owned(), 0.0)
        });
    }

    fn add_upstream_changes(&mut self) {
        self.images = vec![example_image("v0.9.4"), example_image("v0.9.9")];
        self.setting_names = vec!["OP_CONDUCTOR_ROLLUP_CONFIG".to_owned()];
        self.settings_files = vec![SettingsFile {
            path: "<settings>.env".to_owned(),
            is_old: false,
            sha256: sha256(b""),
        }];
        self.rollup_config = Some(RollupConfig::identify(br#"{"l2_chain_id": 901}"#));
        let mut help = FlagChanges::default();
        help.added = vec!["--raft.election-timeout".to_owned()];
        help.hidden = vec!["--network".to_owned(), "--rollup.config".to_owned()];
        self.flag_changes = Some(help);
        let removals = vec![
            Change::new(ChangeKind::Flag, "--override.interop", String::new()),
            Change::new(
                ChangeKind::Metric,
                "op_conductor_rpc_server_requests_total",
                String::new(),
            ),
        ];
        self.changes.extend(review(removals, &self.accepted));
    }

    fn add_change(&mut self, kind: ChangeKind, subject: &str, description: &str) {
        self.changes
            .push(Change::new(kind, subject, description.to_owned()));
    }
}

fn example_image(version: &str) -> BootedImage {
    BootedImage {
        name: format!("op-conductor:{version}"),
        version: Some(version.to_owned()),
        id: format!("sha256:{}", sha256(version.as_bytes())),
        digests: Vec::new(),
        registry_error: None,
        program_sha256: None,
        user: None,
        read_only: false,
        command: Vec::new(),
    }
}
