//! The checks of op-conductor's own API that op-node and operators rely on: `follower` and `pause`.

use serde_json::{Value, json};

use super::block::BlockSize;
use super::refusal::refusal_message;
use super::{CheckContext, CheckResult, fail, repeat, skip};

impl CheckContext<'_> {
    /// Checks that every follower refuses to commit a block. This refusal keeps a deposed sequencer
    /// from publishing one.
    pub(super) async fn check_follower(&mut self) -> CheckResult {
        if self.state.nodes.len() < 2 {
            return skip("there is no follower");
        }
        let block = self.build_next_block(BlockSize::Small)?;
        let number = block.head().number;
        let election_count = self.cluster.won_elections().await?.len();
        let leader = self.wait_for_leader().await?;
        for id in self.state.nodes.iter().filter(|id| **id != leader) {
            match self.cluster.commit(id, &block, self.options.timeout).await {
                Err(error) if refusal_message(&error).is_some() => {}
                Err(error) => return Err(self.call_error(error).await),
                Ok(_) => {
                    let elections = self.cluster.won_elections().await?;
                    let mut new_elections = elections.iter().skip(election_count);
                    if !new_elections.any(|election| election.node == *id) {
                        return fail(format!("the follower {id} acknowledged block {number}"));
                    }
                }
            }
        }
        self.expect_recovery("every follower refused a block").await
    }

    /// Checks that a paused op-conductor leads without starting its sequencer, and starts it when
    /// it is resumed.
    pub(super) async fn check_pause(&mut self) -> CheckResult {
        self.require_sequencer()?;
        let leader = self.wait_for_leader().await?;
        let id = self.other_voter(&leader)?;
        self.call_server(&id, "conductor_pause").await?;
        // A server that was elected before the pause has started its sequencer rightly.
        let mut has_led = false;
        if !self.cluster.sequencer(&id)?.is_active().await? {
            has_led = self.lead_until_settled(&id).await?;
            if self.cluster.sequencer(&id)?.is_active().await? {
                return fail(format!("{id} started its sequencer while it was paused"));
            }
        }
        self.call_server(&id, "conductor_resume").await?;
        let detail = self
            .expect_recovery(&format!("{id} was paused, elected and resumed"))
            .await?;
        if !has_led {
            return repeat(format!("{id} did not lead while it was paused"));
        }
        Ok(detail)
    }

    /// Calls a method without parameters that server `id` must serve.
    async fn call_server(&self, id: &str, method: &str) -> CheckResult<Value> {
        let timeout = self.options.timeout;
        match self
            .cluster
            .call_with_timeout(id, method, &json!([]), timeout)
            .await
        {
            Ok(result) => Ok(result),
            Err(error) => Err(self.call_error(error).await),
        }
    }
}
