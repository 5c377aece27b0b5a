//! The `next-block` check, and the blocks that later checks commit.

use super::{CheckContext, CheckResult, fail};
use crate::gate::timeline::Happened;
use crate::payload::{Envelope, Head};

impl CheckContext<'_> {
    /// Commits a block on top of the unsafe head.
    pub(super) async fn check_next_block(&mut self) -> CheckResult {
        let leader = self.first_leader_id().to_owned();
        let number = self.commit_next_block(&leader).await?;
        if self.nodes.make_blocks() {
            Ok(format!(
                "{leader} produced block {number}, and all execution clients have it"
            ))
        } else {
            Ok(format!("block {number} committed"))
        }
    }

    /// Commits the next block through `leader`, and returns the block's number.
    pub(super) async fn commit_next_block(&mut self, leader: &str) -> CheckResult<u64> {
        let (head, bytes) = if self.nodes.make_blocks() {
            self.wait_for_produced_block(leader).await?
        } else {
            self.commit_empty_block(leader).await?
        };
        self.nodes
            .note(leader, Happened::Committed { block: head.number });
        self.tip = Some(bytes);
        Ok(head.number)
    }

    /// Builds a child of the last block and commits it, as op-node would.
    async fn commit_empty_block(&self, leader: &str) -> CheckResult<(Head, Vec<u8>)> {
        let parent = self.tip.as_deref().unwrap_or(self.staged.payload());
        let block = match Envelope::decode(parent).and_then(|parent| parent.child()) {
            Ok(block) => block,
            Err(error) => return fail(format!("cannot build a block on the unsafe head: {error}")),
        };
        if let Err(error) = self.nodes.commit(leader, &block).await {
            return Err(self.call_error(error).await);
        }
        Ok((block.head(), block.encode()))
    }

    /// Waits until the leader's op-node produces a block, and every running execution client has it without a reorg.
    async fn wait_for_produced_block(&self, leader: &str) -> CheckResult<(Head, Vec<u8>)> {
        let previous = self
            .last_block()
            .or(self.staged.head.as_ref().map(|(head, _)| *head));
        let previous_number = previous.map_or(0, |head| head.number);
        let producer = self.nodes.companion(leader)?;
        let block = self
            .require(
                &format!("{leader} produced no block after block {previous_number}"),
                || async {
                    Ok(Some(producer.newest_block().await?)
                        .filter(|block| block.head.number > previous_number))
                },
            )
            .await?;

        for (id, companion) in &self.nodes.companions {
            if !companion.node.is_running().await? {
                continue;
            }
            let Head { number, hash, .. } = block.head;
            let failure =
                format!("the execution client of {id} did not receive block {number} {hash}");
            self.require(&failure, || async {
                Ok(companion.has_block(&block.head).await?.then_some(()))
            })
            .await?;
            if let Some(previous) = &previous
                && !companion.has_block(previous).await?
            {
                let Head { number, hash, .. } = previous;
                return fail(format!(
                    "the execution client of {id} lost block {number} {hash} in a reorg"
                ));
            }
        }
        Ok((block.head, block.bytes))
    }
}
