//! The checks that interrupt the cluster: `restart`, and on the real stack `transfer`, `failover`
//! and `restored`.

use std::path::Path;
use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::Instant;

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
    pub(super) async fn check_restart(&self) -> CheckResult {
        let shutdown_note = self.stop_cluster().await?;
        // Elections are counted rather than timed, because the daemon's clock may differ from ours.
        let election_count = self.cluster.won_elections().await?.len();
        self.cluster.start_all().await?;
        let leader = self
            .wait_for_recovery(election_count)
            .await
            .map_err(|error| error.after("all servers restarted"))?;
        Ok(format!(
            "{leader} is the {}{shutdown_note}",
            self.leader_role()
        ))
    }

    /// Waits for an election after the first `election_count`, for every server's RPC, and for a
    /// working leader.
    async fn wait_for_recovery(&self, election_count: usize) -> CheckResult {
        let election = self
            .poll(|| async {
                Ok(self
                    .cluster
                    .won_elections()
                    .await?
                    .into_iter()
                    .nth(election_count))
            })
            .await?;
        let Some(election) = election else {
            return Err(self.no_leader_error().await);
        };
        // This also keeps a later SIGTERM from reaching a server that is still starting, which
        // would exit with an error.
        self.check_members().await?;
        if let Some(leader) = self.poll(|| self.working_leader()).await? {
            return Ok(leader);
        }
        let leader = election.node;
        let active = self.cluster.active_sequencers().await?;
        let active = if active.is_empty() {
            "none".to_owned()
        } else {
            active.join(", ")
        };
        fail(format!(
            "the leader {leader} was not the only active sequencer within {} s (active: \
             {active}); it logged: {}",
            self.timeout_secs(),
            self.cluster.most_relevant_log_line(&leader).await?
        ))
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

    /// Transfers leadership, and checks that the next leader produces a block.
    pub(super) async fn check_transfer(&mut self) -> CheckResult {
        if self.state.present_voter_count() < 2 {
            return Err(CheckError::Skipped("there is no other voter".to_owned()));
        }
        let leader = self.wait_for_leader().await?;
        let transfer = self.transfer_leadership(&leader).await?;
        self.expect_block_after(&transfer).await
    }

    /// Kills the leader with its op-node and execution client, and starts them again after the
    /// failover.
    pub(super) async fn check_failover(&mut self) -> CheckResult {
        if self.state.present_voter_count() <= self.state.members.quorum() {
            return Err(CheckError::Skipped(
                "the quorum requires every started voter".to_owned(),
            ));
        }
        let leader = self.wait_for_leader().await?;
        self.cluster.kill(&leader).await?;
        self.cluster.sequencer(&leader)?.kill().await?;
        let killed_at = Instant::now();
        let next = self.wait_for_next_leader(&leader, "was killed").await?;
        let failover = format!(
            "{leader} was killed, {next} took over in {:.1} s",
            killed_at.elapsed().as_secs_f64()
        );
        let detail = self.expect_block_after(&failover).await?;

        self.cluster.sequencer(&leader)?.restart().await?;
        self.cluster.restart(&leader).await?;
        self.expect_block_after(&format!("{leader} was restarted after the failover"))
            .await?;
        Ok(format!("{detail}; {leader} rejoined"))
    }

    /// Checks that the current leader produces a block without a reorg. `step` describes what
    /// preceded it.
    async fn expect_block_after(&mut self, step: &str) -> CheckResult {
        let leader = self
            .wait_for_leader()
            .await
            .map_err(|error| error.after(step))?;
        let number = self
            .commit_next_block(&leader)
            .await
            .map_err(|error| error.after(step))?;
        Ok(format!(
            "{step}, and {leader} produced block {number} without a reorg"
        ))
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
        try_join_all(self.state.nodes.iter().map(|id| self.cluster.kill(id))).await?;
        for id in &self.state.nodes {
            self.cluster
                .remove_stopped(id, &stopped.path().join(id))
                .await?;
        }
        back_up_and_restore(stopped.path(), backups.path(), restored.path())
            .map_err(CheckError::Failed)?;
        for id in &self.state.nodes {
            self.start_server(id, &restored.path().join(id), self.old_program, &[])
                .await?;
        }
        let detail = self
            .expect_block_after("all servers were restored from a backup")
            .await?;
        // The next check sends SIGTERM, so every server must have finished starting.
        self.check_members().await?;
        Ok(detail)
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
