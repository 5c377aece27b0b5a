//! Finds the blocks that a server has stored, and reads the highest and the last one.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::Error;
use crate::durable::read_file;
use crate::payload::{BlockRef, Envelope, Hash, Head, StoredHead};
use crate::raft::{Index, STATE_FILE, Term};
use crate::state::entries::Entries;
use crate::state::{StateDir, snapshots};

/// Size limit for a snapshot's `state.bin`. The largest blocks have a few MiB.
const MAX_HEAD_LEN: u64 = 256 << 20;

/// Selects which of a server's stored blocks is its unsafe head.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum WhichHead {
    /// The block with the highest number, which op-conductor uses by default.
    Highest,
    /// The block that was stored last, which releases with reorg recovery use.
    Last,
}

impl WhichHead {
    /// Returns the selected block. `last` is `None` if the last block is also the highest.
    pub(super) fn select<T>(self, highest: Option<T>, last: Option<T>) -> Option<T> {
        match self {
            WhichHead::Highest => highest,
            WhichHead::Last => last.or(highest),
        }
    }
}

/// The identity of a stored block, and the log entry or snapshot that holds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct LoggedBlock {
    pub(super) number: u64,
    pub(super) hash: Hash,
    pub(super) parent_hash: Hash,
    pub(super) index: Index,
    pub(super) term: Term,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) in_snapshot: bool,
}

impl LoggedBlock {
    /// Returns whether Raft takes both for the same entry.
    pub(super) fn is_same_entry(&self, other: &LoggedBlock) -> bool {
        self.index == other.index && self.term == other.term
    }
}

impl From<StoredHead> for LoggedBlock {
    fn from(stored: StoredHead) -> LoggedBlock {
        LoggedBlock {
            number: stored.head.number,
            hash: stored.head.hash,
            parent_hash: stored.head.parent_hash,
            index: Index(stored.index),
            term: Term(stored.term),
            in_snapshot: stored.in_snapshot,
        }
    }
}

impl From<LoggedBlock> for BlockRef {
    fn from(block: LoggedBlock) -> BlockRef {
        BlockRef {
            number: block.number,
            hash: block.hash,
            parent_hash: Some(block.parent_hash),
        }
    }
}

/// The two blocks that can be a server's unsafe head.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct StoredHeads {
    pub(super) highest: Option<StoredHead>,
    pub(super) last: Option<StoredHead>,
}

impl StoredHeads {
    /// Returns the last block, unless it is also the highest.
    pub(super) fn last_if_different(&self) -> Option<StoredHead> {
        self.last
            .filter(|last| self.highest.is_none_or(|highest| highest.head != last.head))
    }
}

/// Tracks the blocks that op-conductor's state machine would apply from a log. (op-conductor
/// consensus/raft_fsm.go Apply)
#[derive(Debug, Clone, Copy)]
pub(super) struct HeadTracker {
    /// Commands up to this index are already part of the snapshot.
    snapshot_index: Index,
    highest: Option<StoredHead>,
    last: Option<StoredHead>,
}

impl HeadTracker {
    pub(super) fn new(snapshot_index: Index) -> HeadTracker {
        HeadTracker {
            snapshot_index,
            highest: None,
            last: None,
        }
    }

    /// Records the block in a command entry. Like op-conductor, this skips data that cannot be
    /// decoded.
    pub(super) fn apply_command(&mut self, index: Index, term: Term, data: &[u8]) {
        if index <= self.snapshot_index || Envelope::decode(data).is_err() {
            return;
        }
        let Ok(head) = Head::peek(data) else { return };

        let stored = StoredHead {
            head,
            index: index.0,
            term: term.0,
            in_snapshot: false,
        };
        if self
            .highest
            .is_none_or(|highest| head.number > highest.head.number)
        {
            self.highest = Some(stored);
        }
        self.last = Some(stored);
    }

    /// Returns the heads that result from restoring `snapshot_head` and then applying the commands.
    pub(super) fn finish(self, snapshot_head: Option<StoredHead>) -> StoredHeads {
        let highest = match (self.highest, snapshot_head) {
            (Some(in_log), Some(in_snapshot)) if in_log.head.number <= in_snapshot.head.number => {
                Some(in_snapshot)
            }
            _ => self.highest.or(snapshot_head),
        };
        StoredHeads {
            highest,
            last: self.last.or(snapshot_head),
        }
    }
}

/// Reads the encoded block at `index` from a server's directory: from the newest snapshot if that
/// reaches `index`, and otherwise from the log.
pub(super) fn read_head(directory: &Path, index: Index) -> Result<Option<Vec<u8>>, Error> {
    let snapshots_path = StateDir::new(directory).snapshots_path();
    if let Some(newest) = snapshots::list(&snapshots_path)?.listed.first()
        && newest.index >= index
    {
        let state_file = snapshots_path.join(&newest.directory).join(STATE_FILE);
        return Ok(Some(read_file(&state_file, MAX_HEAD_LEN)?));
    }

    let mut log = Entries::open(directory, index)?.with_single_entry_first_chunk();
    let data = log.next_log()?.and_then(|entry| entry.data);
    Ok(data.map(Into::into))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK: &[u8] = include_bytes!("../../tests/vectors/payload/v3.ssz");

    /// Returns a block with this number in a snapshot at index 5.
    fn snapshot_head(number: u64) -> Option<StoredHead> {
        let head = Head {
            number,
            ..Head::peek(BLOCK).unwrap()
        };
        Some(StoredHead {
            head,
            index: 5,
            term: 1,
            in_snapshot: true,
        })
    }

    #[test]
    fn command_covered_by_snapshot_is_not_applied_again() {
        let mut tracker = HeadTracker::new(Index(5));
        tracker.apply_command(Index(5), Term(1), BLOCK);

        let head = snapshot_head(1);
        assert_eq!(
            tracker.finish(head),
            StoredHeads {
                highest: head,
                last: head
            }
        );
    }

    #[test]
    fn block_in_log_must_be_higher_than_block_in_snapshot() {
        let number = Head::peek(BLOCK).unwrap().number;
        let mut tracker = HeadTracker::new(Index(5));
        tracker.apply_command(Index(6), Term(1), BLOCK);

        assert!(
            !tracker
                .finish(snapshot_head(number - 1))
                .highest
                .unwrap()
                .in_snapshot
        );
        assert!(
            tracker
                .finish(snapshot_head(number))
                .highest
                .unwrap()
                .in_snapshot
        );
    }
}
