//! `state-left`, and the same look at running servers after each step of an upgrade.

use futures_util::future::try_join_all;
use tempfile::TempDir;

use super::{SETTLE, Seen, Trial, refused};
use crate::gate::staged::told;
use crate::gate::sweep::temp_dir;
use crate::gate::{Error, wait};
use crate::payload::Head;
use crate::report::{Severity, with_sources};
use crate::verify::{self, Report};

impl Trial<'_> {
    /// Stops all and looks at what they leave.
    pub(super) async fn state_left(&self) -> Seen {
        self.stop_all().await?;
        self.look_at_state().await
    }

    /// Stops all when the last block is in all logs, or soon: when it isn't, a later look says so.
    pub(super) async fn stop_all(&self) -> Seen<()> {
        wait(SETTLE, || async { Ok::<_, Error>(self.look_at_state().await.ok()) }).await?;
        self.all_run().await?;
        Ok(self.nodes.stop_all().await?)
    }

    /// Copies the state of all servers, stopped or running, and looks whether `verify` finds no error in it for any
    /// target, and whether the last block is the highest in all logs.
    pub(super) async fn look_at_state(&self) -> Seen {
        let directory = self.copy_out().await?;
        let mut seen = String::new();
        for target in self.job.targets() {
            seen = match verify::verify(directory.path(), target.release(), &()) {
                Ok(report) => self.judge(&report)?,
                Err(error) => return refused(with_sources(&error)),
            };
        }
        Ok(seen)
    }

    /// The directories of all servers, in a temporary directory.
    pub(super) async fn copy_out(&self) -> Result<TempDir, Error> {
        let directory = temp_dir()?;
        let to = directory.path();
        try_join_all(self.staged.nodes.iter().map(|id| async move { self.nodes.copy_out(id, &to.join(id)).await }))
            .await?;
        Ok(directory)
    }

    fn judge(&self, report: &Report) -> Seen {
        if let Some(bad) = report.findings.iter().find(|finding| finding.severity == Severity::Error) {
            return refused(format!("verify: {}", told(bad)));
        }
        let Some(expected) = self.last_block() else { return refused("no block was committed") };
        // On the real stack, blocks go on being made while one is looked at.
        let goes_on = self.nodes.make_blocks();
        let has_it = |head: Head| head == expected || (goes_on && head.number > expected.number);
        let number = expected.number;
        match report.nodes.iter().find(|node| !node.head.is_some_and(|stored| has_it(stored.head))) {
            Some(node) => refused(format!("block {number} is not the highest in the log of {}", node.id)),
            None => {
                let is = if goes_on { "or a later one is the highest" } else { "is the highest" };
                let count = report.nodes.len();
                Ok(format!("verify finds no error in it, and block {number} {is} in all {count} logs"))
            }
        }
    }
}
