//! The read-only checks that have to watch the chain for a while. A dry run makes them too.

use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use super::sequencer::WaitError;
use super::{Handover, ObservedBlock};
use crate::handover::nodes::{Block, OpNode};
use crate::handover::{Cause, Error, Nodes, POLL_INTERVAL, Step};
use crate::payload::{Ancestry, Relation};
use crate::rpc::RpcError;
use crate::rpc::responses::BlockInfo;

/// The unsafe heads that one op-node has reported.
pub(super) struct Branch<'a> {
    node: &'a OpNode,
    heads: Vec<ObservedBlock>,
    ancestry: Ancestry,
}

impl<'a> Branch<'a> {
    pub(super) fn new(node: &'a OpNode) -> Branch<'a> {
        Branch {
            node,
            heads: Vec::new(),
            ancestry: Ancestry::default(),
        }
    }

    /// Queries and records the op-node's unsafe head.
    pub(super) fn query_head(&mut self) -> Result<BlockInfo, RpcError> {
        let head = self.node.client().sync_status()?.unsafe_l2;
        self.ancestry.insert(head);
        self.heads.push(ObservedBlock::now(head.into()));
        Ok(head)
    }

    /// Returns what `block` is to this branch. The recorded heads come first, because a gateway or
    /// a pruned execution client may not serve an earlier block.
    pub(super) fn relation_of(&self, block: Block) -> Relation {
        let mut relation = Relation::Unknown;
        for head in &self.heads {
            relation = self.ancestry.relation(block, head.block);
            if matches!(relation, Relation::Same | Relation::Ancestor) {
                return relation;
            }
        }
        match self.node.client().block_at(block.number) {
            Ok(own_block) => self.ancestry.relation(block, own_block),
            Err(_) => relation,
        }
    }

    /// Returns whether `block` is known to be on this branch.
    fn contains(&self, block: Block) -> bool {
        matches!(self.relation_of(block), Relation::Same | Relation::Ancestor)
    }

    /// Returns how long the op-node had been past a block when that block was observed elsewhere.
    fn lead_over(&self, other: ObservedBlock) -> Duration {
        let successor = self
            .heads
            .iter()
            .find(|head| head.block.number > other.block.number);
        successor.map_or(Duration::ZERO, |head| {
            other
                .observed_at
                .saturating_duration_since(head.observed_at)
        })
    }
}

impl Handover<'_> {
    /// Waits until the new op-node has a block that the old sequencer has just produced, so that
    /// almost an entire block time remains for the switch. Returns the old sequencer's latest
    /// block, which is above every head that was seen before.
    ///
    /// The two heads need not be equal. They never are if gossip takes longer than a block.
    pub(super) fn wait_for_fresh_block(&self) -> Result<ObservedBlock, Cause> {
        let Nodes { from, to, .. } = self.nodes;
        self.watcher
            .progress("waiting until both op-nodes have a new block");
        let deadline = Instant::now() + self.next_block_timeout();
        let mut old_branch = Branch::new(from);
        let starting_head = old_branch.query_head()?;
        let highest_number = starting_head.number.max(self.initial.highest_head().number);
        loop {
            let new_head = ObservedBlock::now(to.client().unsafe_head()?);
            let old_head = old_branch.query_head()?;
            let is_fresh = new_head.block.number.min(old_head.number) > highest_number;
            // After the stop, the chain is halted until the new op-node has caught up.
            let is_close = old_branch.lead_over(new_head) <= self.timeouts.takeover / 4;
            if is_fresh && is_close && old_branch.contains(new_head.block) {
                return Ok(ObservedBlock {
                    block: old_head.into(),
                    ..new_head
                });
            }
            if self.watcher.is_interrupted() {
                return Err(Cause::Interrupted);
            }
            if new_head.observed_at > deadline {
                let is_chain_halted = old_head == starting_head;
                if is_chain_halted {
                    return Err(Cause::NoBlock {
                        url: from.to_string(),
                    });
                }
                return Err(Cause::Behind {
                    url: to.to_string(),
                    block: old_head.hash,
                });
            }
            sleep(POLL_INTERVAL);
        }
    }

    /// Waits two block times to make sure that no third sequencer is active, and returns the last
    /// block of the chain. Fails if a start on that block would discard a block that was seen.
    pub(super) fn confirm_chain_is_halted(&self) -> Result<ObservedBlock, Error> {
        let Nodes { from, to, .. } = self.nodes;
        self.watcher
            .progress("checking that no other sequencer produces blocks");
        sleep(self.block_time() * 2);
        let mut old_branch = Branch::new(from);
        let mut new_branch = Branch::new(to);
        let old_head = old_branch.query_head()?;
        let new_head = new_branch.query_head()?;
        let (head, branch, lower_head) = if new_head.number > old_head.number {
            (new_head, new_branch, old_head)
        } else {
            (old_head, old_branch, new_head)
        };

        let earlier_head = self.initial.highest_head();
        if head.number > earlier_head.number {
            return Err(Error::OtherSequencer);
        }
        // An op-node that has lost blocks in the meantime must receive them again.
        let block = if head.number < earlier_head.number {
            earlier_head
        } else {
            head.into()
        };

        if self.is_on_another_branch(lower_head.into(), &branch) {
            return Err(Error::Diverged {
                from: from.to_string(),
                to: to.to_string(),
                heads: Box::new([old_head.into(), new_head.into()]),
            });
        }
        for conductor in &self.initial.conductors {
            if let Some(leader_head) = conductor.unsafe_head
                && self.would_discard(leader_head, block, &branch)
            {
                return Err(Error::LeaderHasOtherBlock {
                    url: conductor.url.clone(),
                    block: leader_head,
                });
            }
        }
        for witness in &self.initial.witnesses {
            if let Some(witness_head) = witness.identity.head()
                && self.would_discard(witness_head, block, &branch)
            {
                return Err(Error::WitnessHasOtherBlock {
                    url: witness.node.to_string(),
                    block: witness_head,
                });
            }
        }
        self.report(
            to,
            "no active sequencer",
            format!("the chain is halted at block {}", block.number),
        );

        // The block is dated by its timestamp, so that the reported gap includes the entire halt.
        let observed_at = instant_from_unix_time(u64::try_from(head.timestamp).unwrap_or_default());
        Ok(ObservedBlock { block, observed_at })
    }

    /// Returns whether a start on `parent`, the last block of `branch`, would discard `block`.
    fn would_discard(&self, block: Block, parent: Block, branch: &Branch<'_>) -> bool {
        block.number > parent.number || self.is_on_another_branch(block, branch)
    }

    /// Returns whether `block` is known to conflict with `branch`, and reports if that is unknown.
    fn is_on_another_branch(&self, block: Block, branch: &Branch<'_>) -> bool {
        // An op-node that is starting reports a block of zeros, and all have the same genesis.
        if block.number == 0 {
            return false;
        }
        match branch.relation_of(block) {
            Relation::Diverged => true,
            Relation::Same | Relation::Ancestor | Relation::Descendant => false,
            Relation::Unknown => {
                let question = format!(
                    "whether this op-node's chain includes block {} ({})",
                    block.number, block.hash
                );
                self.report(branch.node, Step::NOT_CHECKED, question);
                false
            }
        }
    }

    /// Waits until the unsafe head of the old op-node is any block that the new sequencer has
    /// produced after `last_old`. A higher number proves nothing, because it can be another branch.
    pub(super) fn wait_until_old_node_follows(
        &self,
        last_old: Block,
        first_new: ObservedBlock,
    ) -> Result<(), WaitError> {
        let Nodes { from, to, .. } = self.nodes;
        self.watcher
            .progress("waiting until the old op-node has a block of the new sequencer");
        let mut new_branch = Branch::new(to);
        new_branch.heads.push(first_new);
        self.wait_for_head(from, first_new.observed_at, |old_head| {
            if old_head.number <= last_old.number {
                return false;
            }
            // If this query fails, an earlier head can still confirm the block.
            _ = new_branch.query_head();
            new_branch.contains(old_head)
        })?;
        Ok(())
    }
}

/// Converts a past Unix time, in seconds, to an instant. Returns the current instant if the time is
/// in the future or cannot be represented.
fn instant_from_unix_time(seconds: u64) -> Instant {
    let unix_now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let age = unix_now.saturating_sub(Duration::from_secs(seconds));
    let now = Instant::now();
    now.checked_sub(age).unwrap_or(now)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::Hash;
    use crate::rpc::Endpoint;

    #[test]
    fn lead_is_the_time_since_a_later_block_was_first_seen() {
        let start = Instant::now();
        let seen = |number, second| ObservedBlock {
            block: Block {
                number,
                hash: Hash([0; 32]),
            },
            observed_at: start + Duration::from_secs(second),
        };
        let node = OpNode::new(
            Endpoint::new("http://op-node.invalid", []).unwrap(),
            Duration::ZERO,
        );
        let mut branch = Branch::new(&node);
        branch.heads = vec![seen(5, 0), seen(6, 2), seen(7, 4), seen(8, 6)];

        assert_eq!(branch.lead_over(seen(6, 9)), Duration::from_secs(5));
        assert_eq!(branch.lead_over(seen(8, 9)), Duration::ZERO);
    }
}
