//! What happens to a block if the chain continues from a given head. This is the final check of both
//! `restore` and `recover`, which differ only in where they see blocks and in their findings.

use std::collections::HashMap;

use jiff::Timestamp;

use super::Hash;
use super::ancestry::{Ancestry, BlockRef, Relation};

/// The outcome for a block if the chain continues from a head, from the best case to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fate {
    Kept,
    /// The block is lower than the head, and the blocks in between are missing.
    Unknown,
    /// The block is discarded, because it is higher than the head.
    Above,
    /// The block is discarded, because the head is on another branch.
    OtherBranch,
    /// The block is discarded, because the head belongs to another chain, as after a reset.
    OtherChain,
}

impl Fate {
    pub(crate) fn is_discarded(self) -> bool {
        self > Fate::Unknown
    }
}

impl Ancestry {
    /// Returns what happens to `block` if the chain continues from `head`.
    pub(crate) fn fate(&self, block: impl Into<BlockRef>, head: impl Into<BlockRef>) -> Fate {
        let block = block.into();
        let head = head.into();
        match self.relation(block, head) {
            Relation::Same | Relation::Ancestor => Fate::Kept,
            Relation::Diverged if self.are_of_different_chains(block, head) => Fate::OtherChain,
            Relation::Diverged => Fate::OtherBranch,
            Relation::Unknown if block.number < head.number => Fate::Unknown,
            Relation::Descendant | Relation::Unknown => Fate::Above,
        }
    }

    /// Names the blocks up to `tip` that `head` does not keep, as in "blocks 105 to 110 (0x...)".
    pub(crate) fn describe_discarded(&self, tip: BlockRef, head: BlockRef) -> String {
        let last = format!("{} ({})", tip.number, tip.hash);
        match self.fate(tip, head) {
            Fate::Above if head.number.saturating_add(1) < tip.number => {
                format!("blocks {} to {last}", head.number + 1)
            }
            Fate::Kept | Fate::Above => format!("block {last}"),
            Fate::Unknown => format!("the blocks up to {last}"),
            Fate::OtherBranch => match self.first_of_branch(tip, head) {
                None => format!("another branch that ends in block {last}"),
                Some(first) if first.number == tip.number => {
                    format!("block {last} of another branch")
                }
                Some(first) => format!(
                    "blocks {} ({}) to {last} of another branch",
                    first.number, first.hash
                ),
            },
            Fate::OtherChain => format!(
                "the chain that ends in block {last} of {}, for another chain whose block {} is of \
                 {}",
                describe_time(tip),
                head.number,
                describe_time(head)
            ),
        }
    }

    /// Returns the block after the last one that `tip` and `head` have in common, if that is known.
    fn first_of_branch(&self, tip: BlockRef, head: BlockRef) -> Option<BlockRef> {
        let kept: HashMap<u64, Hash> = self
            .chain(head)
            .map(|block| (block.number, block.hash))
            .collect();
        let mut first = tip;
        for block in self.chain(tip) {
            if kept.get(&block.number) == Some(&block.hash) {
                return Some(first);
            }
            first = block;
        }
        None
    }
}

fn describe_time(block: BlockRef) -> String {
    let seconds = block.timestamp.and_then(|time| i64::try_from(time).ok());
    match seconds.and_then(|seconds| Timestamp::from_second(seconds).ok()) {
        Some(time) => time.to_string(),
        None => "an unknown time".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(number: u64, timestamp: Option<u64>) -> BlockRef {
        BlockRef {
            number,
            hash: Hash([u8::try_from(number).unwrap(); 32]),
            parent_hash: None,
            timestamp,
        }
    }

    #[test]
    fn an_earlier_ancestor_of_a_later_head_shows_a_concurrent_chain() {
        let parent = block(19, Some(499));
        let head = BlockRef {
            parent_hash: Some(parent.hash),
            ..block(20, Some(501))
        };
        let mut ancestry = Ancestry::default();
        ancestry.insert(parent);
        assert_eq!(ancestry.fate(block(10, Some(500)), head), Fate::OtherChain);
    }

    #[test]
    fn only_a_strictly_earlier_timestamp_of_the_higher_block_shows_another_chain() {
        let ancestry = Ancestry::default();
        let low = block(10, Some(500));
        for (timestamp, of_low, of_high) in [
            (Some(499), Fate::OtherChain, Fate::OtherChain),
            (Some(500), Fate::Unknown, Fate::Above),
            (Some(501), Fate::Unknown, Fate::Above),
            (None, Fate::Unknown, Fate::Above),
        ] {
            let high = block(20, timestamp);
            assert_eq!(ancestry.fate(low, high), of_low, "{timestamp:?}");
            assert_eq!(ancestry.fate(high, low), of_high, "{timestamp:?}");
        }
    }
}
