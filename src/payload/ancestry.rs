//! How two blocks are related.
//!
//! Only hashes and parent hashes prove descent. A higher number, a later date and a higher Raft term
//! do not, because the block may be on another branch. Timestamps can only disprove it.

use std::cmp::Ordering;
use std::collections::HashMap;

use serde::{Deserialize, Serialize};

use super::chain_index::ChainIndex;
use super::{Hash, Head};

/// The identity of a block, and of its parent if that is known.
#[derive(Debug, Clone, Copy, Eq, Serialize, Deserialize)]
pub(crate) struct BlockRef {
    pub(crate) number: u64,
    pub(crate) hash: Hash,
    pub(crate) parent_hash: Option<Hash>,
    /// The time of the block in seconds since the Unix epoch, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) timestamp: Option<u64>,
}

/// The hash covers the timestamp, so it does not matter whether that is known.
impl PartialEq for BlockRef {
    fn eq(&self, other: &BlockRef) -> bool {
        (self.number, self.hash, self.parent_hash) == (other.number, other.hash, other.parent_hash)
    }
}

impl BlockRef {
    /// Returns whether the higher of the two blocks is the earlier one, as after a reset of a devnet.
    /// Equal timestamps prove nothing, because a chain can have several blocks per second.
    pub(crate) fn is_of_other_chain(self, other: BlockRef) -> bool {
        let (Some(own_time), Some(other_time)) = (self.timestamp, other.timestamp) else {
            return false;
        };
        (self.number > other.number && own_time < other_time)
            || (self.number < other.number && own_time > other_time)
    }
}

impl From<&Head> for BlockRef {
    fn from(head: &Head) -> BlockRef {
        BlockRef {
            number: head.number,
            hash: head.hash,
            parent_hash: Some(head.parent_hash),
            // A header that a client has returned has a zero in place of a missing field.
            timestamp: Some(head.timestamp).filter(|timestamp| *timestamp != 0),
        }
    }
}

/// The relation of one block to another.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Relation {
    Same,
    Ancestor,
    Descendant,
    /// The blocks are on different branches, or belong to different chains.
    Diverged,
    /// A block between the two is missing. This is normal, because logs are compacted, and it is
    /// neither a conflict nor a proof.
    Unknown,
}

/// The known links from blocks to their parents.
#[derive(Debug, Clone, Default)]
pub(crate) struct Ancestry {
    /// The number is part of the key, so forged hashes cannot form a cycle.
    parents: HashMap<(u64, Hash), Hash>,
    timestamps: HashMap<Hash, u64>,
    /// Sets of blocks that are known to be on one branch, although they need not be adjacent.
    branches: Vec<HashMap<u64, Hash>>,
    /// The chains that were indexed since the last insertion.
    indexes: Vec<ChainIndex>,
}

impl Ancestry {
    /// Records the parent of `block`, if the block names one.
    pub(crate) fn insert(&mut self, block: impl Into<BlockRef>) {
        let block = block.into();
        self.indexes.clear();
        if let Some(parent_hash) = block.parent_hash {
            self.parents.insert((block.number, block.hash), parent_hash);
        }
        if let Some(timestamp) = block.timestamp {
            self.timestamps.insert(block.hash, timestamp);
        }
    }

    /// Records that all `blocks` are on one branch, as those are that one client serves.
    pub(crate) fn insert_branch(&mut self, blocks: impl IntoIterator<Item = BlockRef>) {
        let mut branch = HashMap::new();
        for block in blocks {
            self.insert(block);
            branch.insert(block.number, block.hash);
        }
        self.branches.push(branch);
    }

    /// Makes comparisons of lower blocks with `top` fast until the next insertion. This changes no
    /// result.
    pub(crate) fn index_chain(&mut self, top: BlockRef) {
        if self.index_of(top).is_some() {
            return;
        }
        let index = ChainIndex::new(top, self.chain(top), |block| {
            let mut branches = self.branches.iter();
            branches.any(|branch| branch.get(&block.number) == Some(&block.hash))
        });
        self.indexes.push(index);
    }

    fn index_of(&self, top: BlockRef) -> Option<&ChainIndex> {
        self.indexes.iter().find(|index| index.starts_at(top))
    }

    /// Returns what `block` is to `other`. Neither needs to have been inserted.
    pub(crate) fn relation(
        &self,
        block: impl Into<BlockRef>,
        other: impl Into<BlockRef>,
    ) -> Relation {
        let block = block.into();
        let other = other.into();
        let (lower, higher, relation) = match block.number.cmp(&other.number) {
            Ordering::Less => (block, other, Relation::Ancestor),
            Ordering::Equal => (block, other, Relation::Same),
            Ordering::Greater => (other, block, Relation::Descendant),
        };
        match self.ancestor_at(higher, lower.number) {
            Some(hash) if hash == lower.hash => relation,
            Some(_) => Relation::Diverged,
            None if self.are_of_different_chains(block, other) => Relation::Diverged,
            None => Relation::Unknown,
        }
    }

    /// Like [`Self::relation`], but if the known links do not tell and `block` is the lower one, asks
    /// `hash_at` for the hash at its height on the branch of `other`.
    pub(crate) fn relation_with_lookup(
        &self,
        block: impl Into<BlockRef>,
        other: impl Into<BlockRef>,
        hash_at: impl FnOnce(u64) -> Option<Hash>,
    ) -> Relation {
        let block = block.into();
        let other = other.into();
        let relation = self.relation(block, other);
        if relation != Relation::Unknown || block.number >= other.number {
            return relation;
        }
        match hash_at(block.number) {
            Some(hash) if hash == block.hash => Relation::Ancestor,
            Some(_) => Relation::Diverged,
            None => Relation::Unknown,
        }
    }

    /// Returns whether the higher block, or one of its ancestors above the lower block, is earlier
    /// than the lower block.
    pub(super) fn are_of_different_chains(&self, block: BlockRef, other: BlockRef) -> bool {
        let (lower, higher) = if block.number < other.number {
            (block, other)
        } else {
            (other, block)
        };
        if let Some(index) = self.index_of(higher) {
            return index.has_earlier_link_above(lower);
        }
        self.chain(higher)
            .take_while(|link| link.number > lower.number)
            .any(|link| link.is_of_other_chain(lower))
    }

    /// Returns `block` and its known ancestors, from the highest to the lowest.
    pub(crate) fn chain(&self, block: BlockRef) -> impl Iterator<Item = BlockRef> {
        std::iter::successors(Some(block), |child| self.parent(child))
    }

    /// Returns the hash at the height `number`, which must not be above `block`, on its branch.
    fn ancestor_at(&self, block: BlockRef, number: u64) -> Option<Hash> {
        match self.index_of(block) {
            Some(index) => self.find_hash_at(number, index.links_towards(number)),
            None => self.find_hash_at(
                number,
                self.chain(block).map(|link| (link.number, link.hash)),
            ),
        }
    }

    /// Returns the hash at the height `number` from the first of `links` that is at that height, or is
    /// on a branch that has it. Each link is a number and a hash.
    fn find_hash_at(&self, number: u64, links: impl Iterator<Item = (u64, Hash)>) -> Option<Hash> {
        for (link_number, link_hash) in links {
            if link_number == number {
                return Some(link_hash);
            }
            for branch in &self.branches {
                if branch.get(&link_number) == Some(&link_hash)
                    && let Some(hash) = branch.get(&number)
                {
                    return Some(*hash);
                }
            }
        }
        None
    }

    fn parent(&self, child: &BlockRef) -> Option<BlockRef> {
        let recorded = self.parents.get(&(child.number, child.hash)).copied();
        let hash = child.parent_hash.or(recorded)?;
        Some(BlockRef {
            number: child.number.checked_sub(1)?,
            hash,
            parent_hash: None,
            timestamp: self.timestamps.get(&hash).copied(),
        })
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn block(number: u64, hash: u8, parent_hash: u8) -> BlockRef {
        BlockRef {
            number,
            hash: Hash([hash; 32]),
            parent_hash: Some(Hash([parent_hash; 32])),
            timestamp: None,
        }
    }

    #[test]
    fn adjacent_blocks_are_related_by_their_own_hashes() {
        let ancestry = Ancestry::default();
        for (other, expected) in [
            (block(5, 5, 4), Relation::Same),
            (block(6, 6, 5), Relation::Ancestor),
            (block(4, 4, 3), Relation::Descendant),
            (block(5, 55, 4), Relation::Diverged),
            (block(6, 66, 55), Relation::Diverged),
            (block(7, 7, 6), Relation::Unknown),
        ] {
            assert_eq!(ancestry.relation(block(5, 5, 4), other), expected);
        }
    }

    #[test]
    fn blocks_in_between_relate_distant_blocks() {
        let mut ancestry = Ancestry::default();
        ancestry.insert(block(6, 6, 5));
        let tip = block(7, 7, 6);
        assert_eq!(ancestry.relation(block(5, 5, 4), tip), Relation::Ancestor);
        assert_eq!(ancestry.relation(block(5, 55, 4), tip), Relation::Diverged);
    }

    /// Returns blocks with so few heights and hashes that they form chains, forks and contradictions.
    fn any_block() -> impl Strategy<Value = BlockRef> {
        let timestamp = proptest::option::of(0..8_u64);
        (0..6_u8, 0..2_u8, 0..2_u8, timestamp).prop_map(|(number, fork, parent_fork, timestamp)| {
            BlockRef {
                timestamp,
                ..block(
                    number.into(),
                    2 * number + 2 + fork,
                    2 * number + parent_fork,
                )
            }
        })
    }

    proptest! {
        #[test]
        fn index_changes_no_result(
            stored in vec(any_block(), 0..12),
            branches in vec(vec(any_block(), 0..4), 0..3),
            top in any_block(),
            inserted_later in vec(any_block(), 0..2),
            others in vec(any_block(), 20),
        ) {
            let mut plain = Ancestry::default();
            for block in stored {
                plain.insert(block);
            }
            for branch in branches {
                plain.insert_branch(branch);
            }
            let mut indexed = plain.clone();
            indexed.index_chain(top);
            for block in inserted_later {
                plain.insert(block);
                indexed.insert(block);
            }

            for head in [top, BlockRef { timestamp: None, ..top }] {
                for &other in &others {
                    prop_assert_eq!(indexed.relation(head, other), plain.relation(head, other));
                    prop_assert_eq!(indexed.fate(other, head), plain.fate(other, head));
                }
            }
        }
    }

    #[test]
    fn block_that_is_its_own_parent_ends_the_search() {
        let forged = block(u64::MAX, 1, 1);
        let mut ancestry = Ancestry::default();
        ancestry.insert(forged);
        assert_eq!(ancestry.relation(block(0, 1, 1), forged), Relation::Unknown);
    }
}
