//! The condition to which the cluster must return after every event, and the requests that depend
//! on who leads.
//!
//! The cluster has converged when it has one leader, only that leader's sequencer is active, it
//! commits a block, and every running server has that block, the same members and the same leader.
//!
//! A busy host can cause an election at any time, so nothing here assumes that a leader stays.

use serde_json::json;
use tokio::time::{Instant, sleep};

use super::block::{BlockSize, Commit};
use super::refusal::is_leader_change;
use super::{CheckContext, CheckResult, SETTLE_TIME, ServerId, fail};
use crate::gate::{Error, POLL_INTERVAL};
use crate::report::with_sources;

/// How often in a row a server may report that it is a follower while its sequencer is active.
///
/// Responses are counted instead of seconds, so that a busy host extends the limit. op-conductor
/// stops the sequencer at once, or after a backoff of at most 2 s.
/// (op-conductor/conductor/service.go action)
const MAX_ACTIVE_FOLLOWER_RESPONSES: usize = 100;

impl CheckContext<'_> {
    /// Waits until the cluster has converged after `event`, and describes both.
    pub(super) async fn expect_recovery(&mut self, event: &str) -> CheckResult {
        let Commit { leader, number, .. } =
            self.converge().await.map_err(|error| error.after(event))?;
        let action = if self.cluster.has_real_stack() {
            "produced"
        } else {
            "committed"
        };
        Ok(format!("{event}, and {leader} {action} block {number}"))
    }

    /// Commits a block, and waits until the cluster has converged.
    pub(super) async fn converge(&mut self) -> CheckResult<Commit> {
        let commit = self.commit_block(BlockSize::Small).await?;
        self.wait_for_replication().await?;
        // This also keeps a later SIGTERM from reaching a server that is still starting, which
        // would exit with an error.
        self.check_members().await?;
        if self.job.initial_target().has_conductor() {
            self.wait_until_leader_is_known().await?;
        }
        Ok(commit)
    }

    /// Returns the leader, if there is exactly one.
    pub(super) async fn raft_leader(&self) -> CheckResult<Option<String>> {
        match self.cluster.leaders().await?.as_slice() {
            [leader] => Ok(Some((*leader).to_owned())),
            _ => Ok(None),
        }
    }

    /// Returns whether server `id` has won an election after the first `election_count` ones.
    pub(super) async fn was_elected_since(
        &self,
        id: &str,
        election_count: usize,
    ) -> CheckResult<bool> {
        let elections = self.cluster.won_elections().await?;
        Ok(elections
            .iter()
            .skip(election_count)
            .any(|election| election.node == id))
    }

    /// Returns the leader. If a sequencer is expected, the leader's must be the only active one.
    pub(super) async fn working_leader(&self) -> CheckResult<Option<String>> {
        let Some(leader) = self.raft_leader().await? else {
            return Ok(None);
        };
        if !self.expects_sequencer() {
            return Ok(Some(leader));
        }
        let active_ids = self.controlled_sequencers().await?;
        if active_ids == [leader.as_str()] {
            return Ok(Some(leader));
        }
        // A real op-node can itself delay its stop, which is not op-conductor's fault.
        if !self.cluster.has_real_stack() {
            for id in active_ids {
                self.wait_while_active_follower(id).await?;
            }
        }
        Ok(None)
    }

    /// Waits while server `id` reports that it is a follower and its sequencer is active. Fails
    /// after [`MAX_ACTIVE_FOLLOWER_RESPONSES`].
    async fn wait_while_active_follower(&self, id: &str) -> CheckResult<()> {
        let start = Instant::now();
        for _ in 0..MAX_ACTIVE_FOLLOWER_RESPONSES {
            let is_follower = matches!(self.cluster.claims_leadership(id).await, Ok(false));
            if !is_follower || !self.cluster.sequencer(id)?.is_active().await? {
                return Ok(());
            }
            sleep(POLL_INTERVAL).await;
        }
        fail(format!(
            "{id} has been a follower for {} s, and has not stopped its sequencer",
            start.elapsed().as_secs()
        ))
    }

    /// Returns the running servers whose sequencer is active. The sequencer of a stopped server
    /// cannot commit, and nothing can stop it.
    async fn controlled_sequencers(&self) -> CheckResult<Vec<&str>> {
        let started_ids = self.cluster.started_ids();
        let mut active_ids = self.cluster.active_sequencers().await?;
        active_ids.retain(|id| started_ids.contains(id));
        Ok(active_ids)
    }

    /// Waits until there is a [working leader](Self::working_leader).
    pub(super) async fn wait_for_leader(&self) -> CheckResult<ServerId> {
        match self.poll(|| self.working_leader()).await? {
            Some(leader) => Ok(leader),
            None => self.fail_with_leadership().await,
        }
    }

    /// Fails with a description of who leads and who sequences, after a wait for a leader timed
    /// out.
    pub(super) async fn fail_with_leadership<T>(&self) -> CheckResult<T> {
        let seconds = self.timeout_secs();
        let leader = match self.cluster.leaders().await?.as_slice() {
            [] => return Err(self.no_leader_error().await),
            [leader] => *leader,
            leaders => {
                let leaders = leaders.join(", ");
                return fail(format!(
                    "after {seconds} s, {leaders} all claim to be the leader"
                ));
            }
        };
        let active_ids = self.controlled_sequencers().await?;
        let (culprit, problem) = match active_ids.iter().find(|id| **id != leader) {
            Some(follower) => (
                *follower,
                "is a follower, and has not stopped its sequencer",
            ),
            None if active_ids.is_empty() && self.expects_sequencer() => {
                (leader, "leads, and has not started its sequencer")
            }
            None => (leader, "is the leader"),
        };
        let log_line = self.cluster.most_relevant_log_line(culprit).await?;
        fail(format!(
            "after {seconds} s, {culprit} {problem}; it logged: {log_line}"
        ))
    }

    /// Fails after a wait for a leadership transfer timed out. `ids` are the servers that must
    /// transfer leadership.
    pub(super) async fn fail_without_transfer<T>(&self, ids: &[ServerId]) -> CheckResult<T> {
        let Some(leader) = self.raft_leader().await?.filter(|id| ids.contains(id)) else {
            return self.fail_with_leadership().await;
        };
        let log_line = self.cluster.most_relevant_log_line(&leader).await?;
        fail(format!(
            "{leader} did not hand over within {} s; it logged: {log_line}",
            self.timeout_secs()
        ))
    }

    /// Sends a request to the working leader, and repeats it if the leader changes meanwhile.
    /// Returns the leader that served the request, and its response.
    pub(super) async fn call_leader<T, F>(
        &self,
        request: impl Fn(String) -> F,
    ) -> CheckResult<(String, T)>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut first_refusal = None;
        loop {
            let leader = self.wait_for_leader().await?;
            let error = match request(leader.clone()).await {
                Ok(response) => return Ok((leader, response)),
                Err(error) => error,
            };
            let retry_time = first_refusal.get_or_insert_with(Instant::now).elapsed();
            if !is_leader_change(&error) || retry_time > self.options.timeout {
                return Err(self.call_error(error).await);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Transfers leadership to the voter `id`, and waits until it leads.
    pub(super) async fn move_leadership_to(&self, id: &str) -> CheckResult<()> {
        self.transfer_until(Some(id), |leader| leader == id)
            .await
            .map_err(|error| error.after(&format!("a transfer to {id} was requested")))?;
        Ok(())
    }

    /// Transfers leadership to the voter `id`, and waits until it has been elected. Unlike
    /// [`Self::move_leadership_to`], it also works if the server transfers leadership at once.
    pub(super) async fn elect(&self, id: &str) -> CheckResult<()> {
        let election_count = self.cluster.won_elections().await?.len();
        self.require(&format!("{id} could not be elected"), || async {
            // The server may lead too briefly to be seen by polling.
            if self.was_elected_since(id, election_count).await? {
                return Ok(Some(()));
            }
            let Some(leader) = self.raft_leader().await? else {
                return Ok(None);
            };
            if leader == id {
                return Ok(Some(()));
            }
            // A transfer that fails is requested again.
            let target = self.state.members.server(id);
            let transfer = self.cluster.transfer_leadership(&leader, target).await;
            // Without Raft's log lines, only the response shows such a brief leadership.
            if transfer.is_ok() && !self.cluster.logs_raft_states(id).await? {
                return Ok(Some(()));
            }
            Ok(None)
        })
        .await
    }

    /// Transfers leadership to the voter `id`, and gives it time to start its sequencer. Returns
    /// whether it still leads, because a stopped sequencer proves nothing otherwise.
    pub(super) async fn lead_until_settled(&self, id: &str) -> CheckResult<bool> {
        self.move_leadership_to(id).await?;
        sleep(SETTLE_TIME).await;
        Ok(self.raft_leader().await?.as_deref() == Some(id))
    }

    /// Makes `id` transfer leadership to any other voter if it leads, and returns the new leader.
    pub(super) async fn move_leadership_from(&self, id: &str) -> CheckResult<ServerId> {
        self.transfer_until(None, |leader| leader != id)
            .await
            .map_err(|error| error.after(&format!("{id} was asked to transfer leadership")))
    }

    /// Requests transfers to `target` until there is a leader that `is_wanted`, and returns it.
    ///
    /// Raft abandons a transfer after one election timeout, which a busy host can exceed.
    async fn transfer_until(
        &self,
        target: Option<&str>,
        is_wanted: impl Fn(&str) -> bool,
    ) -> CheckResult<ServerId> {
        let target = target.and_then(|id| self.state.members.server(id));
        let deadline = Instant::now() + self.options.timeout;
        let mut last_error = None;
        loop {
            let Some(leader) = self.poll(|| self.raft_leader()).await? else {
                return self.fail_with_leadership().await;
            };
            if is_wanted(&leader) {
                return Ok(leader);
            }
            if Instant::now() > deadline {
                let cause = last_error
                    .map(|error| format!(": {error}"))
                    .unwrap_or_default();
                return fail(format!(
                    "{leader} leads after {} s{cause}",
                    self.timeout_secs()
                ));
            }
            match self.cluster.transfer_leadership(&leader, target).await {
                Ok(()) => {}
                Err(error) if error.is_failed_call() => {
                    last_error = Some(with_sources(&error));
                }
                Err(error) => return Err(error.into()),
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Makes the voter `id` the leader, and waits until the cluster has converged on a block that
    /// it committed.
    pub(super) async fn commit_through(&mut self, id: &str) -> CheckResult<Commit> {
        let deadline = Instant::now() + self.options.timeout;
        loop {
            let is_last_attempt = Instant::now() > deadline;
            self.move_leadership_to(id).await?;
            let event = format!("leadership moved to {id}");
            let commit = self.converge().await.map_err(|error| error.after(&event))?;
            if commit.leader == id {
                return Ok(commit);
            }
            if is_last_attempt {
                let log_line = self.cluster.most_relevant_log_line(id).await?;
                return fail(format!(
                    "{id} lost leadership before every commit for {} s; it logged: {log_line}",
                    self.timeout_secs()
                ));
            }
        }
    }

    /// Waits until every running server names the leader, as tools ask any server for it.
    async fn wait_until_leader_is_known(&self) -> CheckResult<()> {
        for id in self.cluster.started_ids() {
            let failure = format!("{id} did not name the leader in conductor_leaderWithID");
            self.require(&failure, || async {
                let response = self
                    .cluster
                    .call(id, "conductor_leaderWithID", &json!([]))
                    .await;
                let leader = self.raft_leader().await?;
                Ok(leader.filter(|leader| response.is_ok_and(|named| named["id"] == **leader)))
            })
            .await?;
        }
        Ok(())
    }
}
