//! The `follower` check.

use super::block::BlockSize;
use super::refusal::refusal_message;
use super::{CheckContext, CheckResult, fail, skip};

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
}
