//! The `pause` check, and the checks of servers that start paused.

use serde_json::json;

use super::{CheckContext, CheckResult, ServerId, ensure_running, fail, repeat};
use crate::gate::cluster::conductor_cluster::ConductorCluster;
use crate::gate::cluster::stub_control::StubFault;
use crate::gate::poll_until;

impl CheckContext<'_> {
    /// Checks that a paused op-conductor leads without starting its sequencer, and starts it when
    /// it is resumed, also if the sequencer was stopped during the pause.
    pub(super) async fn check_pause(&mut self) -> CheckResult {
        let leader = self.wait_for_leader().await?;
        let id = self.other_voter(&leader)?;
        self.set_paused(&id, true).await?;
        // A server that was elected before the pause has started its sequencer rightly.
        let mut has_led = false;
        if !self.cluster.sequencer(&id)?.is_active().await? {
            has_led = self.lead_until_settled(&id).await?;
            self.expect_no_start_during_pause(&id).await?;
        }
        self.set_paused(&id, false).await?;
        let detail = self
            .expect_recovery(&format!("{id} was paused, elected and resumed"))
            .await?;
        if !has_led {
            return repeat(format!("{id} did not lead while it was paused"));
        }
        let leader = self.stop_sequencer_during_pause().await?;
        Ok(format!("{detail}; {leader} restarted a stopped sequencer"))
    }

    /// Pauses the leader, stops its sequencer and resumes it. Returns the leader once it has started
    /// the sequencer again. (optimism #9197)
    async fn stop_sequencer_during_pause(&self) -> CheckResult<ServerId> {
        let election_count = self.cluster.won_elections().await?.len();
        let leader = self.wait_for_leader().await?;
        self.call_server(&leader, "conductor_pause").await?;
        // If the server has lost leadership before the pause, it has stopped the sequencer itself.
        let stub = self.cluster.sequencer(&leader)?;
        if stub.is_active().await? {
            self.expect_no_stop_during_pause(&leader).await?;
            stub.stop_stub_sequencer().await?;
        } else if self.raft_leader().await?.as_ref() == Some(&leader)
            && self.cluster.won_elections().await?.len() == election_count
        {
            return fail(format!("{leader} stopped its sequencer when it was paused"));
        }
        self.call_server(&leader, "conductor_resume").await?;

        let event = format!("{leader} was resumed after its sequencer had been stopped");
        self.wait_for_leader()
            .await
            .map_err(|error| error.after(&event))?;
        if self.cluster.won_elections().await?.len() > election_count {
            return repeat(format!("{event}, but there was an election"));
        }
        Ok(leader)
    }

    /// Pauses or resumes server `id`, and checks that it reports its new state.
    async fn set_paused(&self, id: &str, is_paused: bool) -> CheckResult<()> {
        let (method, event) = if is_paused {
            ("conductor_pause", format!("{id} was paused"))
        } else {
            ("conductor_resume", format!("{id} was resumed"))
        };
        // op-conductor-ops calls every server, whatever its state, so a repetition must do no harm.
        for _ in 0..2 {
            self.call_server(id, method).await?;
            self.expect_pause_reported(id, is_paused)
                .await
                .map_err(|error| error.after(&event))?;
        }
        Ok(())
    }

    /// Checks that the paused server `id` notices a fault of its op-node, and keeps its active
    /// sequencer running.
    async fn expect_no_stop_during_pause(&self, id: &str) -> CheckResult<()> {
        let stub = self.cluster.sequencer(id)?;
        let event = format!("the op-node of the paused server {id} lost its peers");
        stub.set_fault(StubFault::Isolated).await?;
        self.wait_until_unhealthy(id)
            .await
            .map_err(|error| error.after(&event))?;
        stub.set_fault(StubFault::None).await?;
        self.wait_until_healthy().await?;
        if !stub.is_active().await? {
            return fail(format!("{id} stopped its sequencer while it was paused"));
        }
        Ok(())
    }

    /// Fails unless every server reports that it is paused, and no sequencer is active.
    pub(super) async fn expect_all_started_paused(&self) -> CheckResult<()> {
        for id in &self.state.nodes {
            self.expect_started_paused(&self.cluster, id).await?;
            self.expect_no_start_during_pause(id).await?;
        }
        Ok(())
    }

    /// Fails unless server `id`, which was started with `--paused`, reports that it is paused.
    pub(super) async fn expect_started_paused(
        &self,
        cluster: &ConductorCluster,
        id: &str,
    ) -> CheckResult<()> {
        match self.poll_is_paused(cluster, id).await? {
            Some(true) => Ok(()),
            Some(false) => fail(format!("{id} ignores the setting --paused")),
            None => fail(format!(
                "{id} did not respond to conductor_paused within {} s",
                self.timeout_secs()
            )),
        }
    }

    /// Returns whether server `id` is paused, or `None` if it does not respond before the timeout.
    pub(super) async fn poll_is_paused(
        &self,
        cluster: &ConductorCluster,
        id: &str,
    ) -> CheckResult<Option<bool>> {
        poll_until(self.options.timeout, || async {
            ensure_running(cluster).await?;
            let response = cluster.call(id, "conductor_paused", &json!([])).await;
            Ok(response.ok().and_then(|paused| paused.as_bool()))
        })
        .await
    }

    /// Fails if the sequencer of the paused server `id` is active.
    async fn expect_no_start_during_pause(&self, id: &str) -> CheckResult<()> {
        if self.cluster.sequencer(id)?.is_active().await? {
            return fail(format!("{id} started its sequencer while it was paused"));
        }
        Ok(())
    }
}
