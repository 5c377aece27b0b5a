//! Decides whether a rollback may abandon the blocks of the new sequencer, and names those blocks.
//!
//! An old op-node that lacks a block does not show that the block is unpublished, because a
//! sequencer that receives no gossip looks healthy. A block may therefore be abandoned only if a
//! third op-node has the same unsafe head as the old one, and no witness has a later block.

use super::Handover;
use super::sequencer::StartPoint;
use super::witnesses::WitnessHead;
use crate::handover::initial_state::Side;
use crate::handover::nodes::{Block, OpNode};
use crate::handover::{Cause, Step};
use crate::payload::Hash;

/// The blocks of the new sequencer that the old op-node may lack in a rollback.
#[derive(Debug, Clone, Copy)]
pub(super) enum NewBlocks {
    /// The new sequencer was not started, or the old op-node has all of its blocks.
    None,
    /// The new sequencer has published no block after this one.
    UpTo(Block),
    /// The new op-node does not report its last block.
    Unknown,
}

/// A rollback that abandons no block, or only blocks that a witness lacks.
#[derive(Debug, Clone, Copy)]
pub(super) struct Rollback {
    pub(super) start_point: StartPoint,
    pub(super) new_blocks: NewBlocks,
    /// The unsafe head that a witness shares with the old op-node, if a witness was needed.
    pub(super) witnessed_head: Option<Block>,
}

impl Rollback {
    /// Returns the rollback to an old op-node that lacks no block once it is at `start_point`.
    pub(super) fn lossless(start_point: StartPoint) -> Rollback {
        Rollback {
            start_point,
            new_blocks: NewBlocks::None,
            witnessed_head: None,
        }
    }
}

/// The reason why the old sequencer must not be started.
#[derive(Debug)]
pub(super) enum RollbackObstacle {
    /// The old op-node does not report this block, which it must continue.
    OldNodeLacks(Block),
    /// A witness has a block that the old op-node lacks.
    WitnessIsAhead(WitnessHead),
    /// The old op-node is at this block, and no witness shows that it is the last published one.
    NoEvidence(Block),
}

impl RollbackObstacle {
    /// Returns the lowest block on which any sequencer may be started.
    pub(super) fn start_point(&self) -> StartPoint {
        StartPoint::AtLeast(match self {
            RollbackObstacle::OldNodeLacks(block) | RollbackObstacle::NoEvidence(block) => *block,
            RollbackObstacle::WitnessIsAhead(head) => head.block,
        })
    }

    /// Adds to `cause` why the sequencer of the `old` op-node was not started.
    pub(super) fn wrap_cause(&self, old: &OpNode, cause: Cause) -> Cause {
        match self {
            RollbackObstacle::OldNodeLacks(block) => Cause::NoFallback {
                url: old.to_string(),
                block: *block,
                cause: cause.into(),
            },
            RollbackObstacle::WitnessIsAhead(head) => head.wrap_cause(old, cause),
            RollbackObstacle::NoEvidence(head) => Cause::Unwitnessed {
                from: old.to_string(),
                head: *head,
                cause: cause.into(),
            },
        }
    }
}

impl Handover<'_> {
    /// Checks that the old sequencer may be started at or above `lowest`. The new sequencer must no
    /// longer publish blocks.
    pub(super) fn check_rollback(
        &self,
        lowest: Block,
        new_blocks: NewBlocks,
    ) -> Result<Rollback, RollbackObstacle> {
        let mut parent = self
            .wait_for_old_head(lowest)
            .ok_or(RollbackObstacle::OldNodeLacks(lowest))?;
        let mut witnessed_head = None;
        if self.describe_abandoned_blocks(parent, new_blocks).is_some() {
            // A witness may receive the old op-node's last block a little later.
            let witness_heads = self.query_witnesses(parent, self.block_time());
            if let Some(head) = witness_heads.highest_new_head() {
                parent = self
                    .wait_for_old_head(head.block)
                    .ok_or_else(|| RollbackObstacle::WitnessIsAhead(head.clone()))?;
            }
            if witness_heads.has_third_node_at(parent) {
                witnessed_head = Some(parent);
            } else if self.describe_abandoned_blocks(parent, new_blocks).is_some() {
                return Err(RollbackObstacle::NoEvidence(parent));
            }
        }
        Ok(Rollback {
            start_point: StartPoint::AtLeast(parent),
            new_blocks,
            witnessed_head,
        })
    }

    /// Waits until the old op-node has reached `lowest`, and returns its unsafe head.
    fn wait_for_old_head(&self, lowest: Block) -> Option<Block> {
        self.wait_for_head_at(Side::Old, StartPoint::AtLeast(lowest))
    }

    /// Returns the blocks of the new sequencer, which has stopped at the block `last_hash`.
    pub(super) fn query_blocks_of_stopped_sequencer(&self, last_hash: Option<Hash>) -> NewBlocks {
        match self.nodes.to.client().unsafe_head() {
            Ok(head) if Some(head.hash) == last_hash => NewBlocks::UpTo(head),
            _ => NewBlocks::Unknown,
        }
    }

    /// Returns the blocks of the new sequencer, which has not been stopped.
    ///
    /// op-node publishes a block before its execution client imports it, so its unsafe head counts
    /// only if that client responds. A client that answers queries but hangs in an import can still
    /// hide one block. (op-node/rollup/sequencing/sequencer.go `onBuildSealed`)
    pub(super) fn query_blocks_of_active_sequencer(&self) -> NewBlocks {
        let client = self.nodes.to.client();
        match client.unsafe_head() {
            Ok(head) if client.block_at(head.number).is_ok() => NewBlocks::UpTo(head),
            _ => NewBlocks::Unknown,
        }
    }

    /// Reports the blocks that the old sequencer abandons by continuing from `parent`. Other nodes
    /// may have those blocks, unless `parent` is the `witnessed_head`.
    pub(super) fn report_abandoned_blocks(
        &self,
        parent: Block,
        new_blocks: NewBlocks,
        witnessed_head: Option<Block>,
    ) {
        let Some(blocks) = self.describe_abandoned_blocks(parent, new_blocks) else {
            return;
        };
        if witnessed_head != Some(parent) {
            self.may_have_forked.set(true);
        }
        // Since v1.19.9, op-node queues its blocks, and retries publishing them for a minute.
        // (op-node/rollup/async/asyncgossiper.go)
        let result = format!(
            "{blocks}, which the old op-node has not received. Shut down the new op-node now, \
             because it may still publish abandoned blocks"
        );
        self.report(&self.nodes.to, Step::ABANDONED, result);
    }

    /// Names the blocks of the new op-node that a start of the old sequencer on `parent` abandons.
    /// Returns `None` if there are none.
    fn describe_abandoned_blocks(&self, parent: Block, new_blocks: NewBlocks) -> Option<String> {
        let first = parent.number.saturating_add(1);
        Some(match new_blocks {
            NewBlocks::UpTo(last) if last.number == first => format!("block {first}"),
            NewBlocks::UpTo(last) if last.number > first => {
                format!("blocks {first} to {}", last.number)
            }
            NewBlocks::Unknown => format!("any blocks after block {}", parent.number),
            NewBlocks::UpTo(_) | NewBlocks::None => {
                // A halted chain may have forked before the handover began.
                let head = self.initial.to.unsafe_head;
                if self.initial.from.is_active || head == parent {
                    return None;
                }
                match self.nodes.from.client().block_at(head.number) {
                    Ok(block) if block == head => return None,
                    Ok(_) => format!("the branch that ends at block {}", head.number),
                    Err(_) => format!("any other branch up to block {}", head.number),
                }
            }
        })
    }
}
