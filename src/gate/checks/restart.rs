//! The checks that stop every server: `restart`, `crash` and `restored`.
//!
//! In `restart`, a server that still runs 10 s after SIGTERM is killed, which does not fail the
//! check. If no server of the tested release exits in the whole run, the result has the warning
//! `shutdown`.
//!
//! The servers then start with `--paused` on a halted chain, and are resumed once all report that
//! they are unhealthy. The op-node of the first leader refuses to sequence, so that leader must
//! hand over to a server that starts sequencing and continues. If the release has round-robin
//! transfers and every voter runs, they are enabled, and only the voter whose id sorts last can
//! sequence.
//!
//! If the user's settings have `--raft.bootstrap`, a restart with that flag comes first, and the
//! gate warns if op-conductor then pauses itself.

use std::path::Path;
use std::time::Duration;

use tokio::time::sleep;

use super::launch::{PAUSED_FLAG, Profile};
use super::{
    CheckContext, CheckError, CheckResult, DetailSuffix, SETTLE_TIME, ServerId, Side,
    ensure_running, fail, repeat,
};
use crate::backup::{self, BackupFormat};
use crate::durable::temp_dir;
use crate::gate::cluster::exit::Shutdown;
use crate::gate::cluster::sequencer_containers::START_SEQUENCER;
use crate::gate::cluster::stub_control::CallFailure;
use crate::gate::{Error, poll_until};
use crate::payload::Fault;
use crate::report::{FindingId, with_sources};
use crate::restore;

/// The log line that shows [`Fault::HaltsAfterFailedTransfer`].
const ROUND_ROBIN_RACE: &str = "leadership transfer already in progress";

/// Whether the op-node of the first leader on a halted chain accepts the start of its sequencer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FirstLeader {
    CanStart,
    /// The leader must transfer leadership to a server that can.
    CannotStart,
}

impl CheckContext<'_> {
    /// Stops and starts all servers. They must shut down cleanly, elect a leader and resume
    /// sequencing on the stored head.
    pub(super) async fn check_restart(&mut self) -> CheckResult {
        let bootstrap_note = self.restart_with_bootstrap_flag().await?;
        let shutdown_note = self.stop_cluster().await?;
        let detail = self
            .start_on_halted_chain("all servers restarted", FirstLeader::CannotStart)
            .await?;
        Ok(detail + &shutdown_note + bootstrap_note)
    }

    /// Kills all servers and their sequencers right after a commit, and starts them again. Every
    /// op-node then has the parent of the stored head.
    pub(super) async fn check_crash(&mut self) -> CheckResult {
        self.commit_unpublished_block().await?;
        self.cluster.kill_all().await?;
        self.start_on_halted_chain(
            "all servers were killed and started again",
            FirstLeader::CanStart,
        )
        .await
    }

    /// Starts the stopped servers after the chain has been halted for longer than the unsafe
    /// interval. No server is healthy then, and one must sequence anyway. (optimism #9248, #10707)
    async fn start_on_halted_chain(
        &mut self,
        event: &str,
        first_leader: FirstLeader,
    ) -> CheckResult {
        self.cluster.restart_stubs().await?;
        // A single voter that is elected before its first health check stops its sequencer, and
        // then waits for another voter to take over. (op-conductor/conductor/service.go action)
        let can_halt = self.expects_sequencer()
            && !self.cluster.has_real_stack()
            && self.state.present_voter_count() > 1;
        if !can_halt || !self.new_program.supports(PAUSED_FLAG) {
            self.cluster.restart_all().await?;
            let detail = self.expect_recovery(event).await?;
            if can_halt {
                self.require_flag(Side::New, PAUSED_FLAG)?;
            }
            return Ok(detail);
        }

        let mut event = format!("{event} on a halted chain");
        if first_leader == FirstLeader::CannotStart {
            event += " whose first leader could not sequence";
        }
        let head_age = self.new_program.settings.unhealthy_head_age();
        self.cluster.set_head_age(head_age).await?;
        let refusing_ids = self
            .start_unhealthy_servers(first_leader)
            .await
            .map_err(|error| error.after(&event))?;
        let result = self.wait_for_lasting_sequencer(&refusing_ids).await;
        self.cluster.set_head_age(0).await?;
        self.cluster
            .fail_calls(START_SEQUENCER, CallFailure::Never)
            .await?;
        if matches!(result, Err(CheckError::Disturbed(_))) {
            // The next attempt needs a working cluster, but the leader is stuck until it restarts.
            self.use_profile(Profile::Checks).await?;
        }
        result.map_err(|error| error.after(&event))?;
        self.expect_recovery(&event).await
    }

    /// Starts the stopped servers, and keeps them paused until all of them report unhealthy. Returns
    /// the servers whose op-node refuses to sequence.
    ///
    /// op-conductor acts as if healthy until its first health check, so an early leader would act as
    /// on a running chain. (op-conductor/conductor/service.go `NewOpConductor`)
    async fn start_unhealthy_servers(
        &mut self,
        first_leader: FirstLeader,
    ) -> CheckResult<Vec<ServerId>> {
        self.start_cluster(Profile::StartsPaused).await?;
        for id in &self.state.nodes {
            self.wait_until_unhealthy(id).await?;
        }
        // Newer releases report unhealthy even before their first health check, so wait for that check.
        let release = self.new_program.release;
        if !release.is_some_and(|release| release.has_fault(Fault::HealthyBeforeFirstCheck)) {
            sleep(SETTLE_TIME).await;
        }
        // Only a leader can show that the pause keeps it from sequencing.
        let Some(leader) = self.poll(|| self.raft_leader()).await? else {
            return self.fail_with_leadership().await;
        };
        self.expect_all_started_paused().await?;
        let refusing_ids = match first_leader {
            FirstLeader::CanStart => Vec::new(),
            FirstLeader::CannotStart => self.force_transfer(leader).await?,
        };
        for id in &self.state.nodes {
            self.call_server(id, "conductor_resume").await?;
        }
        Ok(refusing_ids)
    }

    /// Makes the op-node of the paused `leader` refuse to sequence. With round-robin transfers,
    /// leadership must then pass through all voters, because only the last one can sequence. Returns the
    /// servers whose op-node refuses.
    async fn force_transfer(&self, leader: String) -> CheckResult<Vec<ServerId>> {
        let mut refusing_ids = vec![leader];
        if self.can_use_round_robin() {
            refusing_ids = self.voters();
            refusing_ids.sort();
            refusing_ids.pop();
            if let Some(first) = refusing_ids.first() {
                self.move_leadership_to(first).await?;
            }
        }
        for id in &refusing_ids {
            let stub = self.cluster.sequencer(id)?;
            stub.fail_calls(START_SEQUENCER, CallFailure::Always)
                .await?;
        }
        Ok(refusing_ids)
    }

    /// Waits until a leader keeps its sequencer active for longer than a health check takes.
    async fn wait_for_lasting_sequencer(&self, refusing_ids: &[ServerId]) -> CheckResult<()> {
        let election_count = self.cluster.won_elections().await?.len();
        let lasting = self.poll(|| async {
            let Some(leader) = self.working_leader().await? else {
                return Ok(None);
            };
            let start_count = self.cluster.sequencer_starts().await?.len();
            sleep(SETTLE_TIME).await;
            let has_lasted = self.working_leader().await? == Some(leader)
                && self.cluster.sequencer_starts().await?.len() == start_count;
            Ok(has_lasted.then_some(()))
        });
        if lasting.await?.is_some() {
            return Ok(());
        }
        for id in &self.state.nodes {
            if self.needs_workaround(Fault::HaltsAfterFailedTransfer)
                && self.cluster.stdout(id).await?.contains(ROUND_ROBIN_RACE)
            {
                return repeat(format!("a round-robin transfer of {id} timed out"));
            }
        }
        match self
            .cluster
            .won_elections()
            .await?
            .len()
            .saturating_sub(election_count)
        {
            0 | 1 => self.fail_without_transfer(refusing_ids).await,
            count => fail(format!(
                "no server kept sequencing, and leadership moved {count} times in {} s",
                self.timeout_secs()
            )),
        }
    }

    /// Restarts the servers once with the bootstrap flag, if the user's settings have it. Returns a
    /// note on that restart, or an empty string.
    async fn restart_with_bootstrap_flag(&mut self) -> CheckResult<&'static str> {
        if !self.new_program.settings.bootstraps() || self.cluster.has_real_stack() {
            return Ok("");
        }
        self.restart_with(Profile::Bootstrap).await?;
        self.check_members()
            .await
            .map_err(|error| error.after("all servers restarted with --raft.bootstrap"))?;
        if self.expects_sequencer() {
            let warning = self.pause_warning().await?;
            self.warnings.extend(warning);
        }
        self.use_profile(Profile::Checks).await?;
        Ok("; they also start with --raft.bootstrap")
    }

    /// Returns a warning unless op-conductor reports that it is not paused.
    async fn pause_warning(&self) -> CheckResult<Option<String>> {
        let id = self.state.nodes.first().map_or("", String::as_str);
        let effect = match self.poll_is_paused(&self.cluster, id).await? {
            Some(false) => return Ok(None),
            Some(true) => "starts paused and does not sequence until it is resumed",
            None => "does not report whether it has started paused",
        };
        Ok(Some(format!(
            "with --raft.bootstrap, the release {effect}; remove the setting once the cluster exists"
        )))
    }

    /// Stops all servers with SIGTERM, and returns a note on those that had to be killed, or an
    /// empty string.
    pub(super) async fn stop_cluster(&self) -> CheckResult<DetailSuffix> {
        // Give the last block time to reach every log. If it does not, a later check reports that.
        if self.last_block() != self.last_replicated_block {
            poll_until(SETTLE_TIME, || async {
                Ok::<_, Error>(self.verify_cluster_state().await.ok())
            })
            .await?;
        }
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
    pub(super) async fn check_shutdown(&self, id: &str) -> CheckResult<DetailSuffix> {
        match self.cluster.classify_shutdown(id).await? {
            Shutdown::Clean => {
                self.observe(id, |release| release.exit_count += 1);
                Ok(String::new())
            }
            // Raft waits for connection attempts to stopped peers, so a slow shutdown does not
            // prove a fault.
            Shutdown::Killed => {
                self.observe(id, |release| release.kill_count += 1);
                Ok(format!("; {id} did not exit on SIGTERM and was killed"))
            }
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
        let stopped = temp_dir("gate")?;
        let backups = temp_dir("gate")?;
        let restored = temp_dir("gate")?;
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
    restore::prepare(&options, &())
        .and_then(restore::PreparedRestore::apply)
        .map_err(|error| format!("the restore failed: {}", with_sources(&error)))?;
    Ok(())
}
