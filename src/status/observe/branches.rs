//! Establishes whether the unsafe heads of several op-nodes lie on one branch.

use crate::payload::Hash;
use crate::status::observation::{BlockRef, Branches};

/// Compares all `heads` with the highest one. `ancestor_hash` returns the hash that the branch of
/// the highest head has at a block number, and is called only if the heads alone do not tell.
pub(super) fn compare_heads(
    heads: &[BlockRef],
    highest: &BlockRef,
    mut ancestor_hash: impl FnMut(u64) -> Option<Hash>,
) -> Branches {
    let mut result = Branches::Same;
    for head in heads {
        if heads
            .iter()
            .any(|other| known_hash(other, head.number).is_some_and(|hash| hash != head.hash))
        {
            return Branches::Diverged;
        }
        match known_hash(highest, head.number).or_else(|| ancestor_hash(head.number)) {
            Some(hash) if hash == head.hash => {}
            Some(_) => return Branches::Diverged,
            None => result = Branches::Unknown,
        }
    }
    result
}

/// Returns the hash at `number` on the branch of `block`, if that is the block or its parent.
fn known_hash(block: &BlockRef, number: u64) -> Option<Hash> {
    match block.number.checked_sub(number)? {
        0 => Some(block.hash),
        1 => block.parent_hash,
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(number: u64, hash: u8, parent_hash: u8) -> BlockRef {
        BlockRef {
            number,
            hash: Hash([hash; 32]),
            parent_hash: Some(Hash([parent_hash; 32])),
            timestamp: 0,
        }
    }

    #[test]
    fn heads_are_on_one_branch_only_if_their_ancestry_is_known() {
        let highest = block(9, 9, 8);
        for (other, ancestor, expected) in [
            (block(9, 9, 8), None, Branches::Same),
            (block(8, 8, 7), None, Branches::Same),
            (block(9, 99, 8), None, Branches::Diverged),
            (block(8, 88, 7), None, Branches::Diverged),
            (block(5, 5, 4), None, Branches::Unknown),
            (block(5, 5, 4), Some(Hash([5; 32])), Branches::Same),
            (block(5, 55, 4), Some(Hash([5; 32])), Branches::Diverged),
        ] {
            assert_eq!(
                compare_heads(&[other, highest], &highest, |_| ancestor),
                expected,
                "{other:?}"
            );
        }
    }
}
