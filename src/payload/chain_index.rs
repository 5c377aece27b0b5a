//! The known ancestors of one block, listed so that comparing another block with it needs no walk
//! along the chain.
//!
//! A recovery plan compares the last block of every backup with one head. Overlapping backups form
//! one long chain, so a walk for each of them would take quadratic time.

use super::{BlockRef, Hash};

/// A block and its known ancestors.
#[derive(Debug, Clone)]
pub(super) struct ChainIndex {
    top: BlockRef,
    /// One link for each height, from `top` downwards.
    links: Vec<Link>,
    /// The numbers and hashes of the links that are also on a client's branch, from the highest to the
    /// lowest.
    junctions: Vec<(u64, Hash)>,
}

#[derive(Debug, Clone, Copy)]
struct Link {
    hash: Hash,
    /// The lowest known timestamp of this block and those above it, or `u64::MAX` if none is known.
    earliest_timestamp: u64,
}

impl ChainIndex {
    /// Lists `chain`, which is `top` followed by its ancestors.
    pub(super) fn new(
        top: BlockRef,
        chain: impl Iterator<Item = BlockRef>,
        is_on_branch: impl Fn(BlockRef) -> bool,
    ) -> ChainIndex {
        let mut links = Vec::new();
        let mut junctions = Vec::new();
        let mut earliest_timestamp = u64::MAX;
        for block in chain {
            earliest_timestamp = earliest_timestamp.min(block.timestamp.unwrap_or(u64::MAX));
            links.push(Link {
                hash: block.hash,
                earliest_timestamp,
            });
            if is_on_branch(block) {
                junctions.push((block.number, block.hash));
            }
        }
        ChainIndex {
            top,
            links,
            junctions,
        }
    }

    /// Returns whether this is the index of `block`.
    pub(super) fn starts_at(&self, block: BlockRef) -> bool {
        // The comparison of two blocks ignores their timestamps.
        self.top == block && self.top.timestamp == block.timestamp
    }

    /// Returns the numbers and hashes of the links that can reveal the ancestor at the height `number`:
    /// the junctions above it, and then that ancestor itself if the chain reaches it.
    pub(super) fn links_towards(&self, number: u64) -> impl Iterator<Item = (u64, Hash)> {
        let ancestor = self
            .depth_of(number)
            .and_then(|depth| self.links.get(depth));
        self.junctions
            .iter()
            .copied()
            .take_while(move |(junction_number, _)| *junction_number > number)
            .chain(ancestor.map(|link| (number, link.hash)))
    }

    /// Returns whether a link that is higher than `lower` has an earlier timestamp.
    pub(super) fn has_earlier_link_above(&self, lower: BlockRef) -> bool {
        let lowest_link_above = self
            .depth_of(lower.number)
            .and_then(|depth| self.links[..depth.min(self.links.len())].last());
        lowest_link_above
            .zip(lower.timestamp)
            .is_some_and(|(link, timestamp)| link.earliest_timestamp < timestamp)
    }

    /// Returns how far the height `number` is below the top, or `None` if it is above.
    fn depth_of(&self, number: u64) -> Option<usize> {
        let depth = self.top.number.checked_sub(number)?;
        Some(usize::try_from(depth).unwrap_or(usize::MAX))
    }
}
