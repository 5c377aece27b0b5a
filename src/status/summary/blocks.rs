//! Whether every block that a watch has seen is still in the chain.
//!
//! A hash covers all ancestors, so the latest head stands for every block that was proven to be one
//! of its ancestors. Each new head therefore has to be related only to the one before it. If blocks
//! in between were missed, as in a gap of the watch, the chain is asked for its hash at the old
//! height. A block that cannot be related stays open, and is never counted as kept.

use std::collections::VecDeque;
use std::mem;
use std::time::Duration;

use crate::payload::{Ancestry, Hash, Relation};
use crate::status::observation::BlockRef;

/// The most heads that are kept in order to tell how deep a replacement goes.
const MAX_BRANCH_LEN: usize = 1024;
/// The most blocks that wait to be related to the head. Further ones stay unchecked for good.
const MAX_OPEN_BLOCKS: usize = 64;

/// The blocks that were seen, and are not in the chain. Blocks between the two may have been kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ReplacedRange {
    pub lowest: BlockRef,
    pub highest: BlockRef,
    /// The time since the start of the watch at which the first replacement was noticed.
    pub noticed_at: Duration,
}

/// The heads that a watch has seen.
#[derive(Debug, Clone, Default)]
pub(crate) struct SeenBlocks {
    first: Option<BlockRef>,
    /// The head of the latest sample, which may be behind the tip.
    last: Option<BlockRef>,
    /// The latest heads that are proven to be on one branch, in ascending order. The last is the tip.
    branch: VecDeque<BlockRef>,
    /// The blocks that are not yet related to the tip.
    open: Vec<BlockRef>,
    /// Whether a block did not fit into `open`.
    has_dropped_block: bool,
    replaced: Option<ReplacedRange>,
}

impl SeenBlocks {
    /// Records the `head` of the chain, and the `other_heads` that may be on another branch.
    /// `hash_at` returns the hash at a height on the branch of `head`, and is called only if the
    /// known hashes do not tell.
    pub(super) fn record(
        &mut self,
        head: BlockRef,
        other_heads: &[BlockRef],
        now: Duration,
        hash_at: &impl Fn(u64) -> Option<Hash>,
    ) {
        self.first.get_or_insert(head);
        self.last = Some(head);
        self.follow(head, now, hash_at);
        for &other in other_heads {
            self.add_open(other);
        }
        if self.tip().is_some_and(|tip| tip.hash == head.hash) {
            self.relate_open_blocks(head, now, hash_at);
        }
    }

    /// Makes `head` the tip, unless it is merely behind the tip.
    fn follow(&mut self, head: BlockRef, now: Duration, hash_at: &impl Fn(u64) -> Option<Hash>) {
        if let Some(tip) = self.tip() {
            let has_rival = self
                .branch
                .iter()
                .any(|block| block.number == head.number && block.hash != head.hash);
            let relation = if has_rival {
                Relation::Diverged
            } else {
                relate(tip, head, hash_at)
            };
            match relation {
                Relation::Same | Relation::Descendant => return,
                Relation::Ancestor => {}
                Relation::Diverged => self.leave_branch(tip, head, now, hash_at),
                // An op-node may lag, or the chain may have gone back. A later head tells which.
                Relation::Unknown if head.number < tip.number => return self.add_open(head),
                Relation::Unknown => {
                    self.branch.clear();
                    self.add_open(tip);
                }
            }
        }
        if self.branch.len() == MAX_BRANCH_LEN {
            self.branch.pop_front();
        }
        self.branch.push_back(head);
    }

    /// Records that `tip` is not in the chain of `head`, and finds the lowest such block.
    fn leave_branch(
        &mut self,
        tip: BlockRef,
        head: BlockRef,
        now: Duration,
        hash_at: &impl Fn(u64) -> Option<Hash>,
    ) {
        // A block that cannot be looked up is not called replaced, so the range may be too short.
        let kept_len = self.branch.partition_point(|&block| {
            block.number < head.number && relate(block, head, hash_at) != Relation::Diverged
        });
        let lowest = self.branch.get(kept_len).copied().unwrap_or(tip);
        self.add_replaced(lowest, now);
        self.add_replaced(tip, now);
        self.branch.clear();
    }

    fn add_open(&mut self, block: BlockRef) {
        let mut known = self.branch.iter().chain(&self.open);
        if known.any(|other| other.hash == block.hash) {
            return;
        }
        if self.open.len() < MAX_OPEN_BLOCKS {
            self.open.push(block);
        } else {
            self.has_dropped_block = true;
        }
    }

    /// Relates the open blocks to `tip`. After a lookup has failed, the rest waits for the next
    /// sample, so that a gateway that blocks the lookups gets few of them.
    fn relate_open_blocks(
        &mut self,
        tip: BlockRef,
        now: Duration,
        hash_at: &impl Fn(u64) -> Option<Hash>,
    ) {
        let mut has_lookup_failed = false;
        for block in mem::take(&mut self.open) {
            let relation = if has_lookup_failed {
                Relation::Unknown
            } else {
                relate(block, tip, hash_at)
            };
            match relation {
                Relation::Same | Relation::Ancestor => {}
                Relation::Diverged => self.add_replaced(block, now),
                Relation::Descendant | Relation::Unknown => {
                    has_lookup_failed |= block.number < tip.number;
                    self.open.push(block);
                }
            }
        }
    }

    fn add_replaced(&mut self, block: BlockRef, now: Duration) {
        let range = self.replaced.get_or_insert(ReplacedRange {
            lowest: block,
            highest: block,
            noticed_at: now,
        });
        if block.number < range.lowest.number {
            range.lowest = block;
        }
        if block.number > range.highest.number {
            range.highest = block;
        }
    }

    /// Returns the highest block of the branch that the chain was last seen on.
    pub(super) fn tip(&self) -> Option<BlockRef> {
        self.branch.back().copied()
    }

    pub(crate) fn first(&self) -> Option<BlockRef> {
        self.first
    }

    pub(crate) fn last(&self) -> Option<BlockRef> {
        self.last
    }

    pub(crate) fn replaced(&self) -> Option<ReplacedRange> {
        self.replaced
    }

    /// Returns whether each block that was seen is proven to be the last block or its ancestor.
    pub(crate) fn are_all_kept(&self) -> bool {
        let is_at_tip = self
            .tip()
            .zip(self.last)
            .is_some_and(|(tip, last)| tip.hash == last.hash);
        is_at_tip && self.open.is_empty() && !self.has_dropped_block && self.replaced.is_none()
    }
}

/// Returns what `block` is to `head`.
fn relate(block: BlockRef, head: BlockRef, hash_at: &impl Fn(u64) -> Option<Hash>) -> Relation {
    Ancestry::default().relation_with_lookup(block, head, hash_at)
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    /// A chain whose hashes differ from those of the main chain above the block `fork`.
    #[derive(Debug, Clone, Copy)]
    struct Chain {
        fork: u64,
    }

    const MAIN: Chain = Chain { fork: u64::MAX };

    impl Chain {
        fn hash(self, number: u64) -> Hash {
            let branch = if number > self.fork {
                self.fork
            } else {
                u64::MAX
            };
            let mut hash = [0; 32];
            hash[..8].copy_from_slice(&number.to_be_bytes());
            hash[8..16].copy_from_slice(&branch.to_be_bytes());
            Hash(hash)
        }

        fn block(self, number: u64) -> BlockRef {
            BlockRef {
                number,
                hash: self.hash(number),
                parent_hash: number.checked_sub(1).map(|parent| self.hash(parent)),
                timestamp: 0,
            }
        }

        /// Shows `seen` these heads, and answers its lookups.
        fn show(self, seen: &mut SeenBlocks, numbers: impl IntoIterator<Item = u64>) {
            for number in numbers {
                let hash_at = |height| Some(self.hash(height));
                seen.record(self.block(number), &[], Duration::ZERO, &hash_at);
            }
        }

        fn show_without_lookups(
            self,
            seen: &mut SeenBlocks,
            numbers: impl IntoIterator<Item = u64>,
        ) {
            for number in numbers {
                seen.record(self.block(number), &[], Duration::ZERO, &|_| None);
            }
        }
    }

    fn replaced_numbers(seen: &SeenBlocks) -> Option<(u64, u64)> {
        let range = seen.replaced()?;
        Some((range.lowest.number, range.highest.number))
    }

    #[test]
    fn consecutive_heads_need_no_lookup() {
        let mut seen = SeenBlocks::default();
        assert!(!seen.are_all_kept());
        MAIN.show_without_lookups(&mut seen, [5, 5, 6, 7, 8, 6, 7, 9]);
        assert!(seen.are_all_kept());
    }

    #[test]
    fn missed_blocks_are_unchecked_until_a_lookup_succeeds() {
        let mut seen = SeenBlocks::default();
        MAIN.show_without_lookups(&mut seen, [5, 9, 10]);
        assert!(!seen.are_all_kept());
        MAIN.show(&mut seen, [10]);
        assert!(seen.are_all_kept());
    }

    #[test]
    fn replacement_is_found_at_any_height_of_the_new_branch() {
        for new_head in [13, 20, 21, 500] {
            let mut seen = SeenBlocks::default();
            MAIN.show(&mut seen, 10..=20);
            Chain { fork: 12 }.show(&mut seen, [new_head]);
            assert_eq!(replaced_numbers(&seen), Some((13, 20)), "{new_head}");
        }
    }

    #[test]
    fn chain_that_has_gone_back_has_not_kept_its_blocks() {
        let mut seen = SeenBlocks::default();
        MAIN.show(&mut seen, [10, 11, 12, 13, 11]);
        assert!(!seen.are_all_kept());
        assert_eq!(seen.replaced(), None);
    }

    #[test]
    fn head_of_a_forked_follower_is_not_in_the_chain() {
        let mut seen = SeenBlocks::default();
        let follower = Chain { fork: 8 }.block(14);
        seen.record(MAIN.block(10), &[follower], Duration::ZERO, &|_| None);
        assert!(!seen.are_all_kept());
        MAIN.show(&mut seen, [20]);
        assert_eq!(replaced_numbers(&seen), Some((14, 14)));
    }

    #[test]
    fn memory_is_bounded_without_forgetting_a_doubt() {
        let mut seen = SeenBlocks::default();
        MAIN.show(&mut seen, 0..3_000);
        assert_eq!(seen.branch.len(), MAX_BRANCH_LEN);
        MAIN.show_without_lookups(&mut seen, (3_000..4_000).step_by(5));
        assert_eq!(seen.open.len(), MAX_OPEN_BLOCKS);
        MAIN.show(&mut seen, [4_000]);
        assert!(!seen.are_all_kept());
    }

    proptest! {
        #[test]
        fn result_agrees_with_a_comparison_of_all_heads(
            samples in vec((prop_oneof![4 => Just(u64::MAX), 1 => 0..12_u64], 0..12_u64, any::<bool>()), 1..8),
        ) {
            let mut seen = SeenBlocks::default();
            let mut heads = Vec::new();
            for (fork, number, has_lookups) in samples {
                let chain = Chain { fork };
                if has_lookups {
                    chain.show(&mut seen, [number]);
                } else {
                    chain.show_without_lookups(&mut seen, [number]);
                }
                heads.push((chain, number));

                let are_all_kept = heads.iter().all(|&(other, height)| {
                    height <= number && other.hash(height) == chain.hash(height)
                });
                prop_assert!(are_all_kept || !seen.are_all_kept());
                prop_assert!(!are_all_kept || seen.replaced().is_none());
            }
        }
    }
}
