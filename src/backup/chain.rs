//! Tells apart the chains in backups of servers that have the same ids and addresses.
//!
//! Such backups come from two deployments of the same manifests, or from before and after the reset
//! of a devnet. Logs are compacted, so hashes rarely connect two backups. But the timestamp of a
//! block is that of its parent plus the block time, even after a halt, a reorg or a recovery.
//! (op-node rollup/types.go TimestampForBlock) Two heads can therefore be on one chain only if a
//! block time leads from one to the other.
//!
//! A chain whose block time has changed looks like two chains, so one more backup is kept. Two
//! chains with the same genesis time and the same block time look like one.

use crate::payload::BlockRef;

/// A block time below one second is assumed to be a multiple of this.
const BLOCK_TIME_STEP_MS: usize = 50;
/// The shortest block time that is assumed to exist.
const MIN_BLOCK_TIME_MS: u128 = 100;
const SECOND_MS: u128 = 1000;

/// The number and the Unix time of an unsafe head.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ChainPosition {
    pub(super) number: u64,
    pub(super) timestamp: u64,
}

impl ChainPosition {
    /// Returns `None` if the time of the block is unknown.
    pub(super) fn from_block(block: BlockRef) -> Option<ChainPosition> {
        Some(ChainPosition {
            number: block.number,
            timestamp: block.timestamp?,
        })
    }

    /// Returns whether a chain with a constant block time can have both blocks.
    pub(super) fn may_share_chain_with(self, other: ChainPosition) -> bool {
        let lower = self.min(other);
        let higher = self.max(other);
        let block_count = higher.number - lower.number;
        let Some(elapsed_secs) = higher.timestamp.checked_sub(lower.timestamp) else {
            return false;
        };
        if elapsed_secs >= block_count {
            return elapsed_secs.is_multiple_of(block_count);
        }
        // A timestamp has whole seconds, so it can be up to a second before the time of its block.
        let elapsed_ms = u128::from(elapsed_secs) * SECOND_MS;
        (MIN_BLOCK_TIME_MS..SECOND_MS)
            .step_by(BLOCK_TIME_STEP_MS)
            .any(|block_ms| elapsed_ms.abs_diff(block_ms * u128::from(block_count)) < SECOND_MS)
    }
}

/// Groups backups by the chain of their head, and keeps their order. A backup without a known head
/// joins the first group.
pub(super) fn group_by_chain<T>(backups: Vec<(T, Option<ChainPosition>)>) -> Vec<Vec<T>> {
    // A head is compared with the previous one of each chain, so that a change of the block time
    // splits a chain only once.
    let mut previous_heads: Vec<ChainPosition> = Vec::new();
    let mut groups: Vec<Vec<T>> = Vec::new();
    for (backup, head) in backups {
        let mut chain = 0;
        if let Some(head) = head {
            chain = previous_heads
                .iter()
                .position(|previous| previous.may_share_chain_with(head))
                .unwrap_or(previous_heads.len());
            match previous_heads.get_mut(chain) {
                Some(previous) => *previous = head,
                None => previous_heads.push(head),
            }
        }
        match groups.get_mut(chain) {
            Some(group) => group.push(backup),
            None => groups.push(vec![backup]),
        }
    }
    groups
}
