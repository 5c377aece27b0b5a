//! The `unhealthy` check, in which a sequencer fails while its op-conductor keeps running.
//!
//! The leader's op-node crashes, stalls, and loses its peers, one fault at a time. During the
//! stall, it fails one call of `admin_stopSequencer`, and every op-node fails one call of
//! `admin_startSequencer`. op-conductor must repeat both calls. A server that is elected while its
//! op-node is down must transfer leadership. From v0.7.2 on, the same applies if its builder is
//! down.

use tokio::time::sleep;

use super::{CheckContext, CheckResult, SETTLE_TIME, repeat};
use crate::gate::cluster::sequencer_containers::{START_SEQUENCER, STOP_SEQUENCER};
use crate::gate::cluster::stub_control::{CallFailure, StubFault};
use crate::gate::interface::MetricEvent;
use crate::payload::Feature;

/// A failure that op-conductor's health check must detect.
/// (op-conductor/health/monitor.go healthCheck)
#[derive(Clone, Copy, PartialEq, Eq)]
enum Failure {
    /// The unsafe head is too old.
    Stall,
    Stub(StubFault),
}

/// The flags that enable the health check of rollup-boost.
const BUILDER_FLAGS: [&str; 2] = ["rollup-boost.enabled", "rollup-boost.next-enabled"];

/// The cluster's reaction to a fault of the leader's op-node.
#[derive(PartialEq, Eq)]
enum FaultOutcome {
    FailedOver,
    /// The transfer failed, and the same server won the next election. It then keeps sequencing,
    /// because it assumes that the whole chain is halted.
    /// (op-conductor/conductor/service.go action)
    ElectedAgain,
}

impl CheckContext<'_> {
    /// Makes the leader's sequencer fail in each way that the settings let op-conductor detect, while
    /// op-conductor keeps running.
    pub(super) async fn check_unhealthy(&mut self) -> CheckResult {
        let leader = self.wait_for_leader().await?;
        self.other_voter(&leader)?;
        let mut descriptions = Vec::new();
        for (failure, program, effect) in self.detectable_failures() {
            self.wait_until_healthy().await?;
            let leader = self.wait_for_leader().await?;
            let event = format!("the {program} of {leader} {effect}");
            let outcome = self.inject_fault(&leader, failure).await;
            let outcome = outcome.map_err(|error| error.after(&event))?;
            self.expect_recovery(&format!("{event} and recovered"))
                .await?;
            if outcome == FaultOutcome::ElectedAgain {
                return repeat(format!("{event}, but {leader} was elected again"));
            }
            descriptions.push(format!("the {program} {effect}"));
        }
        self.elect_server_without_op_node().await?;
        Ok(format!(
            "another server took over when {}",
            descriptions.join(", ")
        ))
    }

    /// Checks that a follower whose op-node has crashed transfers leadership if it is elected.
    async fn elect_server_without_op_node(&self) -> CheckResult<()> {
        let leader = self.wait_for_leader().await?;
        let id = self.other_voter(&leader)?;
        let stub = self.cluster.sequencer(&id)?;
        let event = format!("the op-node of the follower {id} crashed");
        stub.set_fault(StubFault::Crashed).await?;
        self.wait_until_unhealthy(&id)
            .await
            .map_err(|error| error.after(&event))?;
        self.expect_transfer_after_election(&id, "an op-node")
            .await
            .map_err(|error| error.after(&event))?;
        stub.set_fault(StubFault::None).await?;
        self.wait_until_healthy().await
    }

    /// Returns the failures to test, each with the program that fails and what happens to it.
    fn detectable_failures(&self) -> Vec<(Failure, &'static str, &'static str)> {
        let settings = &self.new_program.settings;
        let mut failures = vec![
            (Failure::Stub(StubFault::Crashed), "op-node", "crashed"),
            (Failure::Stall, "op-node", "stalled"),
            (
                Failure::Stub(StubFault::Isolated),
                "op-node",
                "lost its peers",
            ),
        ];
        if settings.is_enabled("healthcheck.execution-p2p-enabled") {
            failures.push((
                Failure::Stub(StubFault::ClientIsolated),
                "execution client",
                "lost its peers",
            ));
        }
        if BUILDER_FLAGS.iter().any(|flag| settings.is_enabled(flag)) {
            failures.push((
                Failure::Stub(StubFault::BuilderDown),
                "builder",
                "went down",
            ));
        }
        failures
    }

    /// Injects `failure` into the stub of `leader` until another server sequences, and waits until
    /// `leader` is healthy again.
    async fn inject_fault(&self, leader: &str, failure: Failure) -> CheckResult<FaultOutcome> {
        let stub = self.cluster.sequencer(leader)?;
        let election_count = self.cluster.won_elections().await?.len();
        match failure {
            Failure::Stall => {
                // A stalled op-node may also fail a call, which op-conductor must repeat.
                stub.fail_calls(STOP_SEQUENCER, CallFailure::Once).await?;
                self.cluster
                    .fail_calls(START_SEQUENCER, CallFailure::Once)
                    .await?;
                stub.set_head_age(self.new_program.settings.unhealthy_head_age())
                    .await?;
            }
            Failure::Stub(fault) => stub.set_fault(fault).await?,
        }
        self.wait_until_unhealthy(leader).await?;

        let successor = self
            .poll(|| async { Ok(self.working_leader().await?.filter(|id| id != leader)) })
            .await?;
        let outcome = if successor.is_some() {
            for event in [MetricEvent::HealthCheck, MetricEvent::LeadershipTransfer] {
                self.observe_event(leader, event).await?;
            }
            FaultOutcome::FailedOver
        } else if self.was_elected_since(leader, election_count).await? {
            FaultOutcome::ElectedAgain
        } else {
            return self.fail_without_transfer(&[leader.to_owned()]).await;
        };
        if failure == Failure::Stub(StubFault::BuilderDown)
            && !self.new_program.lacks(Feature::BuilderTransfer)
        {
            // The server must first have handled its loss of leadership.
            sleep(SETTLE_TIME).await;
            self.expect_transfer_after_election(leader, "a builder")
                .await?;
        }
        stub.fail_calls(STOP_SEQUENCER, CallFailure::Never).await?;
        self.cluster
            .fail_calls(START_SEQUENCER, CallFailure::Never)
            .await?;
        stub.set_fault(StubFault::None).await?;
        stub.set_head_age(0).await?;
        self.wait_until_healthy().await?;
        Ok(outcome)
    }

    /// Checks that server `id` transfers leadership if it is elected without its builder or its
    /// op-node, which is the `missing` program. With any other failure, it assumes that the whole
    /// chain is halted, and keeps sequencing.
    async fn expect_transfer_after_election(&self, id: &str, missing: &str) -> CheckResult<()> {
        self.elect(id).await?;
        self.require(
            &format!("it was elected without {missing}, and did not hand over"),
            || async { Ok(self.working_leader().await?.filter(|leader| leader != id)) },
        )
        .await?;
        Ok(())
    }
}
