//! Checks what the optional parts of a standalone server's ports serve: the proxy and flashblocks.

use super::server::{FLASHBLOCKS_FLAG, NO_PROXY_FLAG, Server};
use crate::gate::checks::refusal::refusal_message;
use crate::gate::checks::{CheckResult, fail};
use crate::gate::poll_until;

/// The stub ends one stream cleanly, and the next one as in a crash.
const STREAM_COUNT: u64 = 2;

impl Server<'_> {
    /// Fails if the server, which leads, forwards a request although its proxy is disabled.
    pub(super) async fn check_disabled_proxy(&self) -> CheckResult<()> {
        if self.has_flag(NO_PROXY_FLAG) && self.call("optimism_syncStatus").await.is_ok() {
            return fail(format!(
                "{} forwards requests in spite of {NO_PROXY_FLAG}",
                self.id
            ));
        }
        Ok(())
    }

    /// Checks that the server, which leads, relays flashblocks unchanged and in order, after it has
    /// had to connect to the stub again.
    pub(super) async fn check_flashblocks_of_leader(&self) -> CheckResult<()> {
        if !self.has_flag(FLASHBLOCKS_FLAG) {
            return Ok(());
        }
        let failure = format!(
            "does not relay flashblocks: it has not read {STREAM_COUNT} streams of rollup-boost"
        );
        self.require(&failure, || async {
            Ok(self.stub()?.count_ended_streams().await? >= STREAM_COUNT)
        })
        .await?;
        self.expect_relay("").await?;
        self.expect_relay(" to a second subscriber after the first has left")
            .await
    }

    /// Fails unless a new client gets the stub's flashblocks. `circumstance` is a part of the message.
    async fn expect_relay(&self, circumstance: &str) -> CheckResult<()> {
        // A slow host can interrupt the stream, so only a lasting fault counts.
        let success = poll_until(self.timeout, || async {
            self.ensure_running().await?;
            CheckResult::Ok(self.find_relay_fault().await?.is_none().then_some(()))
        });
        if success.await?.is_none()
            && let Some(fault) = self.find_relay_fault().await?
        {
            return fail(format!(
                "{} does not relay flashblocks{circumstance}: {fault}",
                self.id
            ));
        }
        Ok(())
    }

    /// Fails if the server, which does not lead, relays flashblocks.
    pub(super) async fn check_flashblocks_of_follower(&self) -> CheckResult<()> {
        if self.has_flag(FLASHBLOCKS_FLAG) && self.find_relay_fault().await?.is_none() {
            return fail(format!(
                "{} relays flashblocks although it is not the leader",
                self.id
            ));
        }
        Ok(())
    }

    /// Returns the reason why a client does not get the stub's flashblocks, unless it does.
    async fn find_relay_fault(&self) -> CheckResult<Option<String>> {
        match self.stub()?.relays_flashblocks(&self.relay_address()).await {
            Ok(true) => Ok(None),
            Ok(false) => Ok(Some("a client received none".to_owned())),
            Err(error) => match refusal_message(&error) {
                Some(message) => Ok(Some(message.to_owned())),
                None => Err(error.into()),
            },
        }
    }
}
