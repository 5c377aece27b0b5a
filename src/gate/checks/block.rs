//! The `next-block` check, and the blocks that later checks commit.

use super::{CheckContext, CheckResult, fail};
use crate::gate::timeline::TimelineEventKind;
use crate::payload::{Envelope, Head};

/// A block that the cluster has committed.
struct CommittedBlock {
    head: Head,
    /// The encoded payload envelope.
    envelope: Vec<u8>,
}

impl CheckContext<'_> {
    /// Commits a block on top of the unsafe head.
    pub(super) async fn check_next_block(&mut self) -> CheckResult {
        let leader = self.first_leader_id().to_owned();
        let number = self.commit_next_block(&leader).await?;
        if self.cluster.has_real_stack() {
            Ok(format!(
                "{leader} produced block {number}, and all execution clients have it"
            ))
        } else {
            Ok(format!("block {number} committed"))
        }
    }

    /// Commits the next block through `leader`, and returns the block's number.
    pub(super) async fn commit_next_block(&mut self, leader: &str) -> CheckResult<u64> {
        let CommittedBlock { head, envelope } = if self.cluster.has_real_stack() {
            self.wait_for_produced_block(leader).await?
        } else {
            self.commit_empty_block(leader).await?
        };
        self.cluster
            .record_event(leader, TimelineEventKind::Committed { block: head.number });
        self.last_committed_envelope = Some(envelope);
        Ok(head.number)
    }

    /// Builds a child of the last block and commits it, as op-node would.
    async fn commit_empty_block(&self, leader: &str) -> CheckResult<CommittedBlock> {
        let parent = self
            .last_committed_envelope
            .as_deref()
            .unwrap_or(self.state.head_payload());
        let block = match Envelope::decode(parent).and_then(|parent| parent.child()) {
            Ok(block) => block,
            Err(error) => return fail(format!("cannot build a block on the unsafe head: {error}")),
        };
        if let Err(error) = self.cluster.commit(leader, &block).await {
            return Err(self.call_error(error).await);
        }
        Ok(CommittedBlock {
            head: block.head(),
            envelope: block.encode(),
        })
    }

    /// Waits until the leader's op-node produces a block, and every running execution client has it
    /// without a reorg.
    async fn wait_for_produced_block(&self, leader: &str) -> CheckResult<CommittedBlock> {
        let previous = self
            .last_block()
            .or(self.state.head.as_ref().map(|(head, _)| *head));
        let previous_number = previous.map_or(0, |head| head.number);
        let producer = self.cluster.sequencer(leader)?;
        let failure = format!("{leader} produced no block after block {previous_number}");
        let block = self
            .require(&failure, || async {
                let latest = producer.latest_block().await?;
                let is_new = latest.head.number > previous_number;
                Ok(is_new.then_some(latest))
            })
            .await?;

        for (id, sequencer) in &self.cluster.sequencers {
            if !sequencer.op_node.is_running().await? {
                continue;
            }
            let Head { number, hash, .. } = block.head;
            let failure =
                format!("the execution client of {id} did not receive block {number} {hash}");
            self.require(&failure, || async {
                Ok(sequencer.has_block(&block.head).await?.then_some(()))
            })
            .await?;
            if let Some(previous) = &previous
                && !sequencer.has_block(previous).await?
            {
                let Head { number, hash, .. } = previous;
                return fail(format!(
                    "the execution client of {id} lost block {number} {hash} in a reorg"
                ));
            }
        }
        Ok(CommittedBlock {
            head: block.head,
            envelope: block.bytes,
        })
    }
}
