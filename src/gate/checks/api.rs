//! The checks of op-conductor's API that op-node, op-batcher and operators rely on: `follower`,
//! `proxy` and `pause`.

use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::block::BlockSize;
use super::refusal::refusal_message;
use super::{CheckContext, CheckResult, Direction, SETTLE_TIME, fail, repeat, skip};
use crate::report::with_sources;

const PROXY_FLAG: &str = "rpc.enable-proxy";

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

    /// Checks that only the leader forwards the requests of op-batcher and op-proposer, which find
    /// the active sequencer in this way.
    pub(super) async fn check_proxy(&mut self) -> CheckResult {
        self.require_flag(Direction::Upgrade, &format!("--{PROXY_FLAG}"))?;
        if is_switched_off(&self.new_program.user_arguments, PROXY_FLAG) {
            return skip(format!("--{PROXY_FLAG} is false"));
        }
        // An election between two requests looks like a fault, so only a lasting one counts.
        let deadline = Instant::now() + self.options.timeout;
        loop {
            let leader = self.wait_for_leader().await?;
            match self.find_proxy_fault(&leader).await {
                None => return Ok("only the leader forwards requests".to_owned()),
                Some(fault) if Instant::now() > deadline => return fail(fault),
                Some(_) => sleep(SETTLE_TIME).await,
            }
        }
    }

    /// Describes the first server that handles a proxied request wrongly, if there is one.
    async fn find_proxy_fault(&self, leader: &str) -> Option<String> {
        let last_hash = json!(self.last_block()?.hash.to_string());
        let requests = [
            ("optimism_syncStatus", json!([]), "/unsafe_l2/hash"),
            ("eth_getBlockByNumber", json!(["latest", false]), "/hash"),
        ];
        for id in &self.state.nodes {
            for (method, params, hash_pointer) in &requests {
                let response = self.cluster.call(id, method, params).await;
                let fault = match response {
                    Ok(_) if id != leader => format!("the follower {id} served {method}"),
                    Ok(result) if result.pointer(hash_pointer) != Some(&last_hash) => {
                        format!("the leader {id} did not return the last block for {method}")
                    }
                    Ok(_) => continue,
                    Err(error) if id != leader && refusal_message(&error).is_some() => continue,
                    Err(error) => with_sources(&error),
                };
                return Some(fault);
            }
        }
        None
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

/// Returns whether the last occurrence of the boolean `flag` in `arguments` sets it to false.
/// (Go strconv.ParseBool)
fn is_switched_off(arguments: &[String], flag: &str) -> bool {
    arguments
        .iter()
        .rev()
        .find_map(|argument| argument.trim_start_matches('-').strip_prefix(flag))
        .is_some_and(|value| ["=0", "=f", "=false"].contains(&value.to_lowercase().as_str()))
}
