//! The `state-left` check, and the inspection of the servers' files that upgrade steps also use.

use std::path::Path;

use futures_util::future::try_join_all;

use super::{CheckContext, CheckResult, fail};
use crate::durable::{TempDir, temp_dir};
use crate::gate::Error;
use crate::gate::state_copy::describe_finding;
use crate::payload::reports_unknown_head;
use crate::report::{FindingId, Severity, with_sources};
use crate::verify::{self, Report};

impl CheckContext<'_> {
    /// Stops all servers and verifies the state that they leave.
    pub(super) async fn check_final_state(&self) -> CheckResult {
        let shutdown_note = self.stop_cluster().await?;
        Ok(self.verify_cluster_state().await? + &shutdown_note)
    }

    /// Checks that `verify` finds no error for any release of the job, and that every server has
    /// the last block. The servers may be running.
    pub(super) async fn verify_cluster_state(&self) -> CheckResult {
        self.verify_directory(self.copy_cluster_state().await?.path())
    }

    /// Like [`Self::verify_cluster_state`], but checks a copy of the servers' directories.
    pub(super) fn verify_directory(&self, directory: &Path) -> CheckResult {
        let mut detail = String::new();
        for target in self.job.targets() {
            detail = match verify::verify(directory, target.release(), &()) {
                Ok(report) => self.evaluate_report(&report)?,
                Err(error) => return fail(with_sources(&error)),
            };
        }
        Ok(detail)
    }

    /// Copies the directories of all servers into a temporary directory.
    async fn copy_cluster_state(&self) -> Result<TempDir, Error> {
        let directory = temp_dir("gate")?;
        let root = directory.path();
        try_join_all(
            self.state
                .nodes
                .iter()
                .map(|id| async move { self.cluster.copy_out(id, &root.join(id)).await }),
        )
        .await?;
        Ok(directory)
    }

    /// Fails if `verify` reports an error, or if a server lacks the last committed block.
    fn evaluate_report(&self, report: &Report) -> CheckResult {
        // The gate commits only blocks that it can check, so the release has altered any others.
        if let Some(error) = report.findings.iter().find(|finding| {
            finding.severity == Severity::Error
                || finding.is(FindingId::NewerPayloadFormat)
                || reports_unknown_head(finding)
        }) {
            return fail(format!("verify reports {}", describe_finding(error)));
        }
        let Some(expected) = self.last_block() else {
            return fail("no block was committed");
        };
        for node in &report.nodes {
            if !self.has_last_block(node) {
                return fail(format!(
                    "block {} is not the unsafe head of {}",
                    expected.number, node.id
                ));
            }
        }
        Ok(format!(
            "no errors, block {} on all servers",
            expected.number
        ))
    }
}
