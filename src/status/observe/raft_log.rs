//! Reads the blocks of a Raft log, and compares them with the unsafe head of an op-node.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::durable::{list_replaced_dirs, parent};
use crate::payload::Head;
use crate::raft::Index;
use crate::state::entries::{self, Entries, block_head};
use crate::state::heads_of_snapshots;
use crate::status::observation::{BlockRef, LogComparison, LogObservation, LogRelation};

/// The number of entries that are read first for [`LogExtent::Tail`].
const TAIL_LEN: u64 = 8;

/// How much of a log is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum LogExtent {
    /// The last few entries, which show whether the log keeps up with the chain.
    Tail,
    /// All entries, which show whether the blocks above a head can be replayed.
    Complete,
}

/// Reads the log in the server directory `dir`. Returns `None` if it cannot be read.
pub(super) fn observe_log(
    dir: &Path,
    head: Option<BlockRef>,
    extent: LogExtent,
) -> Option<LogObservation> {
    let blocks = read_blocks(dir, extent).ok()?;
    // The snapshot is read last, because it replaces entries that are compacted in the meantime.
    let snapshot = heads_of_snapshots(dir)
        .ok()?
        .first()
        .map(|stored| block_ref(&stored.head));
    Some(summarize(&blocks, snapshot, head))
}

/// Returns an earlier state of the server in `dir` that has the blocks which its `log` lacks. A
/// recovery keeps only the last block, and moves the old log into a `.replaced-*` directory.
pub(super) fn find_replaced_log(dir: &Path, log: LogObservation) -> Option<PathBuf> {
    let comparison = log
        .comparison
        .filter(|comparison| comparison.relation == LogRelation::AheadWithGap)?;
    let wanted = LogObservation {
        comparison: Some(LogComparison {
            relation: LogRelation::Ahead,
            ..comparison
        }),
        ..log
    };
    let id = dir.file_name()?;
    let mut names = list_replaced_dirs(parent(dir));
    names.sort();
    names
        .iter()
        .rev()
        .map(|name| parent(dir).join(name).join(id))
        .find(|old_dir| {
            observe_log(old_dir, Some(comparison.head), LogExtent::Complete) == Some(wanted)
        })
}

/// Returns the blocks in log order. A tail is extended until it has a block or is the entire log.
fn read_blocks(dir: &Path, extent: LogExtent) -> Result<Vec<BlockRef>, entries::Error> {
    let Some((Index(first), Index(last))) = Entries::open(dir, Index(0))?.bounds()? else {
        return Ok(Vec::new());
    };
    let mut len = match extent {
        LogExtent::Tail => TAIL_LEN,
        LogExtent::Complete => u64::MAX,
    };
    loop {
        let start = last.saturating_sub(len);
        let mut entries = Entries::open(dir, Index(start))?;
        let mut blocks = Vec::new();
        while let Some(entry) = entries.next_log()? {
            blocks.extend(block_head(&entry).as_ref().map(block_ref));
        }
        if !blocks.is_empty() || start <= first {
            return Ok(blocks);
        }
        len = len.saturating_mul(TAIL_LEN);
    }
}

fn block_ref(head: &Head) -> BlockRef {
    BlockRef {
        number: head.number,
        hash: head.hash,
        parent_hash: Some(head.parent_hash),
        timestamp: i64::try_from(head.timestamp).unwrap_or(i64::MAX),
    }
}

/// Finds Raft's unsafe head, and compares it with `head`. op-conductor keeps the first block that
/// has the highest number. (op-conductor/consensus/raft_fsm.go Apply)
fn summarize(
    blocks: &[BlockRef],
    snapshot: Option<BlockRef>,
    head: Option<BlockRef>,
) -> LogObservation {
    // `max_by_key` returns the last of equal blocks, which in reverse order is the first.
    let last_block = snapshot
        .iter()
        .chain(blocks)
        .rev()
        .max_by_key(|block| block.number)
        .copied();
    let comparison = last_block
        .zip(head)
        .map(|(last_block, head)| LogComparison {
            head,
            relation: relation(blocks, &last_block, &head),
        });
    LogObservation {
        last_block,
        comparison,
    }
}

fn relation(blocks: &[BlockRef], last_block: &BlockRef, head: &BlockRef) -> LogRelation {
    if last_block.number < head.number {
        return LogRelation::Behind;
    }
    if last_block.number == head.number {
        return if last_block.hash == head.hash {
            LogRelation::AtHead
        } else {
            LogRelation::OtherBranch
        };
    }

    let mut later_blocks: Vec<&BlockRef> = blocks
        .iter()
        .filter(|block| block.number > head.number)
        .collect();
    // A sequencer commits a block again if its first attempt timed out.
    later_blocks.dedup();
    // All of these blocks are above the head, so subtracting 1 cannot overflow.
    let mut children = later_blocks
        .iter()
        .copied()
        .chain([last_block])
        .filter(|block| block.number - 1 == head.number)
        .peekable();
    if children.peek().is_some() && children.all(|child| child.parent_hash != Some(head.hash)) {
        return LogRelation::OtherBranch;
    }

    let mut parent = head;
    for block in later_blocks {
        if block.number - 1 != parent.number || block.parent_hash != Some(parent.hash) {
            return LogRelation::AheadWithGap;
        }
        parent = block;
    }
    // A block that only the snapshot has cannot be replayed.
    if parent.hash == last_block.hash {
        LogRelation::Ahead
    } else {
        LogRelation::AheadWithGap
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::Hash;

    fn block(number: u8) -> BlockRef {
        BlockRef {
            number: number.into(),
            hash: Hash([number; 32]),
            parent_hash: Some(Hash([number - 1; 32])),
            timestamp: 0,
        }
    }

    /// Returns a block that replaces `block(number)`.
    fn sibling(number: u8) -> BlockRef {
        BlockRef {
            hash: Hash([0xff; 32]),
            ..block(number)
        }
    }

    fn relation_to(head: BlockRef, blocks: &[BlockRef], snapshot: Option<BlockRef>) -> LogRelation {
        summarize(blocks, snapshot, Some(head))
            .comparison
            .unwrap()
            .relation
    }

    #[test]
    fn log_is_compared_by_number_and_hash() {
        let blocks = [3, 4, 5, 6].map(block);
        for (head, expected) in [
            (block(7), LogRelation::Behind),
            (block(6), LogRelation::AtHead),
            (block(4), LogRelation::Ahead),
            (block(2), LogRelation::Ahead),
            (block(1), LogRelation::AheadWithGap),
            (sibling(6), LogRelation::OtherBranch),
            (sibling(4), LogRelation::OtherBranch),
        ] {
            assert_eq!(relation_to(head, &blocks, None), expected, "{head:?}");
        }
    }

    #[test]
    fn only_an_unbroken_range_can_be_replayed() {
        assert_eq!(
            relation_to(block(3), &[4, 4, 5].map(block), None),
            LogRelation::Ahead
        );
        assert_eq!(
            relation_to(block(3), &[4, 6].map(block), None),
            LogRelation::AheadWithGap
        );
        assert_eq!(
            relation_to(block(3), &[block(4), block(5), sibling(5)], None),
            LogRelation::AheadWithGap
        );
        assert_eq!(
            relation_to(block(3), &[block(4)], Some(block(9))),
            LogRelation::AheadWithGap
        );
    }

    #[test]
    fn first_of_the_highest_blocks_is_the_head_of_raft() {
        assert_eq!(
            summarize(&[block(5), sibling(5), block(4)], Some(block(2)), None).last_block,
            Some(block(5))
        );
        assert_eq!(
            summarize(&[], None, Some(block(1))),
            LogObservation::default()
        );
    }
}
