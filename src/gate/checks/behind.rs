//! The `behind` check, in which a server whose op-node lacks blocks becomes the leader.
//!
//! The server must never sequence on anything but the committed head. Upstream knows only the last
//! block, and so waits until op-node has caught up. A release may also give op-node the missing
//! blocks, or transfer leadership to another server. (optimism #22094, #22143)
//!
//! A repeated commit of the older block, or of another block of the same height, must not change
//! the unsafe head. Then a block is committed whose parent is not in the log, as after a disaster
//! recovery, and the next leader must sequence on it.

use tokio::time::sleep;

use super::block::BlockSize;
use super::{CheckContext, CheckResult, MAX_ATTEMPTS, SETTLE_TIME, fail, repeat};
use crate::payload::Head;

/// The reaction of a new leader whose op-node lacks blocks.
#[derive(Clone, Copy)]
enum Reaction {
    Waited,
    SuppliedBlocks,
    /// The server lost leadership after every election. It may have transferred leadership, or an
    /// overloaded host may have ended each term. In both cases, it did not sequence on a wrong block.
    LostLeadership,
}

impl Reaction {
    fn description(self) -> &'static str {
        match self {
            Reaction::Waited => "waited for its op-node",
            Reaction::SuppliedBlocks => "gave its op-node the missing blocks",
            Reaction::LostLeadership => "lost leadership whenever it was elected",
        }
    }
}

impl CheckContext<'_> {
    /// Transfers leadership to a server whose op-node lacks two blocks.
    ///
    /// The first block and a sibling of the last one are also committed late. A release that takes
    /// one of them as the unsafe head does not sequence on the last block.
    pub(super) async fn check_behind(&mut self) -> CheckResult {
        let leader = self.wait_for_leader().await?;
        let id = self.other_voter(&leader)?;
        let election_count = self.cluster.won_elections().await?.len();
        let first = self.commit_block_missed_by(&id, BlockSize::Small).await?;
        let sibling = self.build_next_block(BlockSize::Empty)?;
        let last = self.commit_block_missed_by(&id, BlockSize::Small).await?;
        // Both blocks are committed, so every later start must be on the last one.
        let start_count = self.cluster.sequencer_starts().await?.len();
        // A server that has led meanwhile has produced one of the blocks, or has given it to op-node.
        if self.was_elected_since(&id, election_count).await? {
            self.cluster.gossip(&first).await?;
            self.cluster.gossip(&last).await?;
            let event = format!("{id} was elected before its op-node was behind");
            self.expect_recovery(&event).await?;
            return repeat(event);
        }
        self.commit_late(&sibling).await?;
        self.commit_late(&first).await?;

        let reaction = self
            .observe_lagging_leader(&id, last.head(), start_count)
            .await?;
        self.cluster.gossip(&first).await?;
        self.cluster.gossip(&last).await?;
        let event = format!(
            "older blocks were committed late, {id} {}",
            reaction.description()
        );
        let detail = self.expect_recovery(&event).await?;
        self.continue_after_gap().await?;
        Ok(detail + "; the next leader continued after a gap in the log")
    }

    /// Elects server `id`, whose op-node lacks `head` and its parent, and returns its reaction.
    /// `start_count` is the number of sequencer starts at the time when `head` was committed.
    async fn observe_lagging_leader(
        &self,
        id: &str,
        head: Head,
        start_count: usize,
    ) -> CheckResult<Reaction> {
        // A busy host can end one term early, so the server is elected again if it loses leadership.
        for _ in 0..MAX_ATTEMPTS {
            self.elect(id).await?;
            sleep(SETTLE_TIME).await;
            let starts = self.cluster.sequencer_starts().await?;
            let mut new_starts = starts.iter().skip(start_count);
            if let Some(start) = new_starts.find(|start| start.node == id) {
                if start.hash == head.hash.to_string() {
                    return Ok(Reaction::SuppliedBlocks);
                }
                return fail(format!(
                    "{id} sequences on block {}, although block {} {} is committed",
                    start.hash, head.number, head.hash
                ));
            }
            if self.raft_leader().await?.as_deref() == Some(id) {
                return Ok(Reaction::Waited);
            }
        }
        Ok(Reaction::LostLeadership)
    }

    /// Commits a block whose parent is not in the log, as after a disaster recovery, and checks that
    /// the next leader sequences on it.
    async fn continue_after_gap(&mut self) -> CheckResult<()> {
        let leader = self.wait_for_leader().await?;
        self.publish_uncommitted_block().await?;
        let event = "a block was submitted whose parent is not in the log";
        let commit = self.commit_block(BlockSize::Small).await;
        commit.map_err(|error| error.after(event))?;
        let transfer = self.transfer_leadership(&leader).await;
        transfer.map_err(|error| error.after(event))?;
        Ok(())
    }
}
