//! Reports for tests, with results that only containers can otherwise produce.

use super::{Check, Fault, Status, TargetReport};
use crate::gate::checks::CheckKind;
use crate::gate::interface::{Change, ChangeKind};
use crate::gate::{Job, StateCopy};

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
        report.add_check(CheckKind::Boot, Status::Passed, "all servers run");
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
        self.checks.push(Check {
            is_warning: outcome == Status::Skipped,
            ..Check::new(kind.into(), outcome, detail.to_owned(), 0.0)
        });
    }

    fn add_change(&mut self, kind: ChangeKind, subject: &str, description: &str) {
        self.changes
            .push(Change::new(kind, subject, description.to_owned()));
    }
}
