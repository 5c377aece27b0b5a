//! Checks how a standalone leader handles the errors on the way to starting its sequencer.
//! (op-conductor/conductor/service.go `Resume`, `startSequencer`, `compareUnsafeHead`)

use std::time::Duration;

use tokio::time::sleep;

use super::server::Server;
use crate::gate::checks::{CheckResult, SETTLE_TIME, fail};
use crate::gate::cluster::sequencer_containers::START_SEQUENCER;
use crate::gate::cluster::stub_control::{CallFailure, Readings};
use crate::gate::poll_until;
use crate::payload::Envelope;

const ACTIVE_METHOD: &str = "admin_sequencerActive";

/// Upper bound for the time after which op-conductor repeats a failed action.
/// (op-conductor/conductor/service.go `retryBackoff`)
const MAX_RETRY_DELAY: Duration = Duration::from_secs(2);

impl Server<'_> {
    /// Resumes the paused server, and commits the block in `payload`. The server must start its
    /// sequencer in spite of failed calls, and must then still control it.
    pub(super) async fn check_sequencer_control(&self, payload: &[u8]) -> CheckResult<()> {
        let stub = self.stub()?;
        stub.fail_calls("eth_getBlockByNumber", CallFailure::Once)
            .await?;
        stub.fail_calls(START_SEQUENCER, CallFailure::OnceAfterEffect)
            .await?;
        self.resume().await?;
        // The server now leads without an unsafe head.
        sleep(SETTLE_TIME).await;
        self.ensure_running()
            .await
            .map_err(|error| error.after("a leader was resumed before its first block"))?;

        self.commit(payload).await?;
        self.wait_for_sequencer(true, "did not start its sequencer")
            .await
            .map_err(|error| {
                error.after(
                    "the first block was committed, and one query of the execution client failed",
                )
            })?;
        // Upstream learns from its next attempt that the start took effect. A release may also use a
        // query instead.
        poll_until(self.timeout, || async {
            CheckResult::Ok((self.count_calls(START_SEQUENCER).await? > 1).then_some(()))
        })
        .await?;

        stub.set_readings(Readings {
            peers: 0,
            ..self.rules.healthy
        })
        .await?;
        self.wait_for_sequencer(false, "did not stop the sequencer")
            .await
            .map_err(|error| {
                error.after("the response to the start of a sequencer was lost, and op-node then lost its peers")
            })?;
        self.expect_sequencer_stays_stopped().await
    }

    /// Fails if the server, which is unhealthy and has stopped its sequencer, starts it again. It has
    /// no peers, so each of its attempts to transfer leadership fails.
    /// (op-conductor/conductor/service.go action)
    async fn expect_sequencer_stays_stopped(&self) -> CheckResult<()> {
        let start_count = self.count_calls(START_SEQUENCER).await?;
        sleep(MAX_RETRY_DELAY + SETTLE_TIME).await;
        self.ensure_running()
            .await
            .map_err(|error| error.after("an unhealthy leader could not hand over"))?;
        if self.count_calls(START_SEQUENCER).await? > start_count
            || self.stub()?.is_active().await?
        {
            return fail(format!(
                "{} was unhealthy and could not hand over, and started its sequencer again",
                self.id
            ));
        }
        Ok(())
    }

    /// Resumes the server. It must refuse that while it cannot learn whether its sequencer is active.
    async fn resume(&self) -> CheckResult<()> {
        let stub = self.stub()?;
        stub.fail_calls(ACTIVE_METHOD, CallFailure::Always).await?;
        if self.call("conductor_resume").await.is_ok() {
            return fail(format!(
                "{} was resumed although {ACTIVE_METHOD} failed",
                self.id
            ));
        }
        stub.fail_calls(ACTIVE_METHOD, CallFailure::Never).await?;
        self.expect_call("conductor_resume").await?;
        Ok(())
    }

    /// Commits the block in `payload` through the server, which must lead.
    pub(super) async fn commit(&self, payload: &[u8]) -> CheckResult<()> {
        let block = Envelope::decode(payload)
            .or_else(|error| fail(format!("cannot decode the unsafe head: {error}")))?;
        self.expect_response(self.cluster.commit(self.id, &block, self.timeout).await)
            .await?;
        Ok(())
    }

    pub(super) async fn wait_for_sequencer(
        &self,
        expected: bool,
        failure: &str,
    ) -> CheckResult<()> {
        let stub = self.stub()?;
        self.require(failure, || async {
            let is_active = stub.is_active().await;
            Ok(is_active.is_ok_and(|is_active| is_active == expected))
        })
        .await
    }
}
