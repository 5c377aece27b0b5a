//! The checks that stop every server: `restart`, `crash` and `restored`.

use std::path::Path;
use std::time::Duration;

use super::{CheckContext, CheckError, CheckResult, SETTLE_TIME, ensure_running, fail};
use crate::backup::{self, BackupFormat};
use crate::gate::exit::Shutdown;
use crate::gate::temp_dirs::create_temp_dir;
use crate::gate::{Error, poll_until};
use crate::report::{FindingId, with_sources};
use crate::restore;

impl CheckContext<'_> {
    /// Stops and starts all servers. They must shut down cleanly, elect a leader and resume
    /// sequencing.
    pub(super) async fn check_restart(&mut self) -> CheckResult {
        let shutdown_note = self.stop_cluster().await?;
        self.cluster.start_all().await?;
        Ok(self.expect_recovery("all servers restarted").await? + &shutdown_note)
    }

    /// Kills all servers and their sequencers right after a commit, and starts them again.
    pub(super) async fn check_crash(&mut self) -> CheckResult {
        self.commit_unpublished_block().await?;
        self.cluster.kill_all().await?;
        self.cluster.restart_stubs().await?;
        self.cluster.start_all().await?;
        self.expect_recovery("all servers were killed and started again")
            .await
    }

    /// Stops all servers with SIGTERM, and returns a note on those that had to be killed, or an
    /// empty string.
    pub(super) async fn stop_cluster(&self) -> CheckResult {
        // Give the last block time to reach every log. If it does not, a later check reports that.
        poll_until(SETTLE_TIME, || async {
            Ok::<_, Error>(self.verify_cluster_state().await.ok())
        })
        .await?;
        ensure_running(&self.cluster).await?;
        self.cluster.stop_all().await?;
        let mut notes = String::new();
        for id in &self.state.nodes {
            notes += &self.check_shutdown(id).await?;
        }
        Ok(notes)
    }

    /// Fails if a stopped server crashed. Returns a note if it had to be killed, or an empty
    /// string.
    pub(super) async fn check_shutdown(&self, id: &str) -> CheckResult {
        match self.cluster.classify_shutdown(id).await? {
            Shutdown::Clean => Ok(String::new()),
            // Raft waits for connection attempts to stopped peers, so a slow shutdown does not
            // prove a fault.
            Shutdown::Killed => Ok(format!("; {id} did not exit on SIGTERM and was killed")),
            Shutdown::Crashed { code } => fail(format!(
                "{id} crashed at shutdown with exit code {code}: {}",
                self.cluster.most_relevant_log_line(id).await?
            )),
        }
    }

    /// Kills all servers, backs up their state, restores it elsewhere, and starts new servers on
    /// it.
    ///
    /// The servers are killed because a container's files cannot be backed up consistently while it
    /// runs.
    pub(super) async fn check_restored(&mut self) -> CheckResult {
        let stopped = create_temp_dir()?;
        let backups = create_temp_dir()?;
        let restored = create_temp_dir()?;
        self.cluster.kill_all().await?;
        self.cluster.remove_all_stopped(stopped.path()).await?;
        back_up_and_restore(stopped.path(), backups.path(), restored.path())
            .map_err(CheckError::Failed)?;
        let ids = self.cluster.restart_order();
        self.start_servers(&ids, restored.path()).await?;
        self.expect_recovery("all servers were restored from a backup")
            .await
    }
}

/// Backs up `state` into `backups` and restores it to `destination`. The error is the reason for
/// the failure.
fn back_up_and_restore(state: &Path, backups: &Path, destination: &Path) -> Result<(), String> {
    let backup = backup::backup(state, backups, BackupFormat::Directory, Duration::ZERO, &())
        .map_err(|error| format!("the backup failed: {}", with_sources(&error)))?;
    // The report already states that a server is missing.
    let allow = [FindingId::RestoreSingleServer.code().to_owned()];
    let options = restore::RestoreOptions {
        allow: &allow,
        ..restore::RestoreOptions::new(&backup.path, destination)
    };
    let plan = restore::prepare(&options, &())
        .and_then(|prepared| {
            let (plan, committed) = prepared.commit();
            committed.map(|_| plan)
        })
        .map_err(|error| format!("the restore failed: {}", with_sources(&error)))?;
    if plan.refused_by.is_empty() {
        Ok(())
    } else {
        Err(format!(
            "the restore was refused: {}",
            plan.refused_by.join(", ")
        ))
    }
}
