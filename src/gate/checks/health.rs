//! The `health`, `new-health` and `soak` checks.

use std::time::Duration;

use futures_util::future::try_join_all;
use tokio::time::{Instant, sleep};

use super::block::BlockSize;
use super::{CheckContext, CheckResult, SETTLE_TIME, ensure_running, fail, poll_until, skip};

/// The age of a head that is one block ahead of the clock, as it is while a sequencer seals the
/// block early. (optimism #10325)
const FUTURE_HEAD_AGE_SECS: i64 = -2;

/// Time in which a server must become healthy again for the future head to count as the cause.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(10);

/// Time between two blocks of the soak test.
const SOAK_INTERVAL: Duration = Duration::from_secs(1);

impl CheckContext<'_> {
    /// Waits until every server reports that its sequencer is healthy, while the stubs' heads are
    /// ahead of the clock. It then checks the other queries. Every RPC server must already be up.
    pub(super) async fn check_health(&self) -> CheckResult {
        if !self.can_be_healthy() {
            return skip("a single op-node has no peers, so it cannot be healthy");
        }
        self.cluster.set_head_age(FUTURE_HEAD_AGE_SECS).await?;
        // A server reports the result of its last health check, so every release needs time to see
        // this head. That also outlasts `Fault::HealthyBeforeFirstCheck`, which `standalone` tests.
        sleep(SETTLE_TIME).await;
        let result = self.wait_until_healthy().await;
        self.cluster.set_head_age(0).await?;
        if let Err(error) = result {
            let id = self.state.nodes.first().map_or("", String::as_str);
            let recovery: CheckResult<_> = poll_until(RECOVERY_TIMEOUT, || async {
                let is_healthy = self.cluster.is_healthy(id).await.unwrap_or(false);
                Ok(is_healthy.then_some(()))
            })
            .await;
            return Err(if matches!(recovery, Ok(Some(()))) {
                error.after("the unsafe head was one block ahead of the clock")
            } else {
                error
            });
        }
        try_join_all(
            self.state
                .nodes
                .iter()
                .map(|id| self.check_status_queries(id)),
        )
        .await?;
        Ok("all servers report healthy, and answer the queries of tools and probes".to_owned())
    }

    /// Commits blocks for the time given by `--soak`, and checks that the servers keep running and
    /// end healthy.
    pub(super) async fn check_soak(&mut self) -> CheckResult {
        let duration = self.options.soak.unwrap_or_default();
        let start = Instant::now();
        match self.soak(duration).await {
            Ok(block) => Ok(format!(
                "ran for {} s, up to block {block}",
                start.elapsed().as_secs()
            )),
            Err(error) => Err(error.after(&format!(
                "the cluster ran for {} s",
                start.elapsed().as_secs()
            ))),
        }
    }

    /// Commits blocks for `duration`, checks the servers' health, and returns the number of the
    /// last block.
    async fn soak(&mut self, duration: Duration) -> CheckResult<u64> {
        let start = Instant::now();
        let last_block = loop {
            let block = self.commit_block(BlockSize::Small).await?.number;
            if start.elapsed() >= duration {
                break block;
            }
            sleep(SOAK_INTERVAL).await;
        };
        if self.job.initial_target().has_conductor() && self.can_be_healthy() {
            self.wait_until_healthy().await?;
        }
        ensure_running(&self.cluster).await?;
        Ok(last_block)
    }

    /// Returns false for a single real op-node, which never reaches the minimum peer count of 1.
    fn can_be_healthy(&self) -> bool {
        !self.cluster.has_real_stack() || self.state.nodes.len() > 1
    }

    /// Waits until server `id` reports an unhealthy sequencer.
    pub(super) async fn wait_until_unhealthy(&self, id: &str) -> CheckResult<()> {
        self.require(&format!("{id} did not report unhealthy"), || async {
            let is_healthy = self.cluster.is_healthy(id).await.unwrap_or(true);
            Ok((!is_healthy).then_some(()))
        })
        .await
    }

    /// Waits until every server reports a healthy sequencer. Each server gets the full timeout.
    pub(super) async fn wait_until_healthy(&self) -> CheckResult<()> {
        for id in &self.state.nodes {
            let became_healthy = self
                .poll(|| async {
                    let is_healthy = self.cluster.is_healthy(id).await.unwrap_or(false);
                    Ok(is_healthy.then_some(()))
                })
                .await?
                .is_some();
            if became_healthy {
                continue;
            }

            // Polling ignores errors, so one more call shows whether the RPC server is at fault.
            if let Err(error) = self.cluster.is_healthy(id).await {
                return Err(self.call_error(error).await);
            }
            let log_line = self.cluster.most_relevant_log_line(id).await?;
            return fail(format!(
                "{id} did not report healthy within {} s; it logged: {log_line}",
                self.timeout_secs()
            ));
        }
        Ok(())
    }
}
