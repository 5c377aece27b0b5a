//! The checks in which the leader changes or is lost: `transfer`, `failover` and `quorum`.

use futures_util::future::{join_all, try_join_all};
use tokio::time::Instant;

use super::block::BlockSize;
use super::refusal::{NOT_LEADER_ERROR, refusal_message};
use super::{CheckContext, CheckError, CheckResult, DetailSuffix, MAX_ATTEMPTS, fail};
use crate::gate::interface::MetricEvent;
use crate::gate::timeline::TimelineEventKind;
use crate::report::with_sources;

/// The role in which a server without a quorum received the block that it refused.
#[derive(PartialEq, Eq)]
enum RefusedAs {
    Leader,
    /// The lease had already expired, so the refusal shows nothing about a commit in progress.
    Follower,
}

impl CheckContext<'_> {
    /// Transfers leadership to a voter that Raft chooses, and then to each voter by name.
    pub(super) async fn check_transfer(&mut self) -> CheckResult {
        let leader = self.wait_for_leader().await?;
        self.other_voter(&leader)?;
        let transfer = self.transfer_leadership(&leader).await?;
        self.expect_recovery(&transfer).await?;
        for id in self.voters().iter().rev() {
            self.commit_through(id).await?;
        }
        Ok(format!("{transfer}, and then every voter led"))
    }

    /// Transfers leadership to another voter, and describes the transfer.
    pub(super) async fn transfer_leadership(&self, leader: &str) -> CheckResult {
        let next = self.move_leadership_from(leader).await?;
        let transfer = format!("leadership moved from {leader} to {next}");
        let successor = self
            .wait_for_leader()
            .await
            .map_err(|error| error.after(&transfer))?;
        if self.expects_sequencer() && successor != leader {
            self.observe_event(leader, MetricEvent::SequencerStop)
                .await?;
            self.observe_event(&successor, MetricEvent::SequencerStart)
                .await?;
        }
        Ok(transfer + &self.describe_sequencer_gap().await?)
    }

    /// Describes how long no sequencer was active during the last leadership transfer.
    async fn describe_sequencer_gap(&self) -> CheckResult<DetailSuffix> {
        let timeline = self.cluster.timeline().await?;
        let stopped = timeline
            .iter()
            .rfind(|event| event.kind == TimelineEventKind::SequencingStopped);
        let started = timeline
            .iter()
            .rfind(|event| event.kind == TimelineEventKind::Sequencing);
        let (Some(stopped), Some(started)) = (stopped, started) else {
            return Ok(String::new());
        };
        let seconds = started.time.duration_since(stopped.time).as_secs_f64();
        if seconds < 0.0 {
            Ok(format!(" (both sequenced for {:.2} s)", -seconds))
        } else {
            Ok(format!(" ({seconds:.2} s without a sequencer)"))
        }
    }

    /// Kills the leader right after a commit, and starts it again after the failover.
    ///
    /// A real op-node and its execution client are killed too. A stub stays active, so that the
    /// restarted op-conductor must stop it.
    pub(super) async fn check_failover(&mut self) -> CheckResult {
        self.require_spare_voter()?;
        self.commit_unpublished_block().await?;
        let leader = self.wait_for_leader().await?;
        // Docker responds long after the process has ended, so only this time gives an upper bound.
        let killed_at = Instant::now();
        self.cluster.kill(&leader).await?;
        if self.cluster.has_real_stack() {
            self.cluster.sequencer(&leader)?.kill().await?;
            self.cluster
                .record_event(&leader, TimelineEventKind::SequencingStopped);
        }
        let event = format!("{leader} was killed");
        let next = self
            .wait_for_leader()
            .await
            .map_err(|error| error.after(&event))?;
        let seconds = killed_at.elapsed().as_secs_f64();
        let detail = self
            .expect_recovery(&format!("{event}, {next} took over within {seconds:.1} s"))
            .await?;

        if self.cluster.has_real_stack() {
            self.cluster.sequencer(&leader)?.restart().await?;
        }
        self.cluster.restart(&leader).await?;
        self.expect_recovery(&format!("{leader} was restarted after the failover"))
            .await?;
        Ok(format!("{detail}; {leader} rejoined"))
    }

    /// Checks that a leader which loses its quorum during a commit refuses the block.
    pub(super) async fn check_quorum(&mut self) -> CheckResult {
        for _ in 0..MAX_ATTEMPTS {
            let leader = self.wait_for_leader().await?;
            if self.take_quorum_from(&leader).await? == RefusedAs::Leader {
                return Ok(format!(
                    "without a quorum, {leader} refused a block and stepped down"
                ));
            }
        }
        // A slow or remote daemon does this in every run, so it must not prevent a verdict.
        let reason = "the leader's lease always expired before Docker had paused the followers";
        Err(CheckError::HostLimit(reason.to_owned()))
    }

    /// Freezes every voter but the leader, which must then refuse a block and stop its sequencer.
    ///
    /// Killing the voters would take longer than the leader's lease, so the leader would already be
    /// a follower when it receives the block.
    async fn take_quorum_from(&mut self, leader: &str) -> CheckResult<RefusedAs> {
        self.other_voter(leader)?;
        let mut followers = Vec::new();
        for id in self.voters().iter().filter(|id| *id != leader) {
            followers.push(self.cluster.container(id)?);
        }

        let pauses = join_all(followers.iter().map(|follower| follower.pause())).await;
        let result = match pauses.iter().find_map(|pause| pause.as_ref().err()) {
            // Rootless Docker cannot freeze a container without cgroup v2.
            Some(error) => Err(CheckError::HostLimit(format!(
                "Docker cannot pause a container: {}",
                with_sources(error)
            ))),
            None => self.expect_step_down(leader).await,
        };
        let paused = followers
            .iter()
            .zip(&pauses)
            .filter(|(_, pause)| pause.is_ok());
        try_join_all(paused.map(|(follower, _)| follower.unpause())).await?;
        if matches!(result, Err(CheckError::HostLimit(_))) {
            // The pause also fails if the server has exited, which is the release's fault.
            self.expect_recovery("a follower could not be paused")
                .await?;
        }
        let role = result.map_err(|error| error.after(&format!("{leader} lost its quorum")))?;

        self.expect_recovery("the quorum returned").await?;
        Ok(role)
    }

    /// Checks that a leader without a quorum refuses a block, and stops its sequencer.
    async fn expect_step_down(&self, leader: &str) -> CheckResult<RefusedAs> {
        // The block may stay in the leader's log. That is harmless, because it is the next one.
        let block = self.build_next_block(BlockSize::Small)?;
        let role = match self
            .cluster
            .commit(leader, &block, self.options.timeout)
            .await
        {
            Ok(_) => return fail(format!("it acknowledged block {}", block.head().number)),
            Err(error) => match refusal_message(&error) {
                Some(message) if message.contains(NOT_LEADER_ERROR) => RefusedAs::Follower,
                Some(_) => RefusedAs::Leader,
                None => return Err(self.call_error(error).await),
            },
        };
        if self.expects_sequencer() {
            let sequencer = self.cluster.sequencer(leader)?;
            self.require("it did not stop its sequencer", || async {
                Ok((!sequencer.is_active().await?).then_some(()))
            })
            .await?;
        }
        Ok(role)
    }
}
