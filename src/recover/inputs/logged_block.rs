//! The identity of a stored block, and how it compares with the blocks of other logs.

use serde::{Deserialize, Serialize};

use crate::payload::{BlockRef, Hash, StoredHead};
use crate::raft::{Index, Term};

/// The identity of a stored block, and the log entry or snapshot that holds it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct LoggedBlock {
    pub(crate) number: u64,
    pub(crate) hash: Hash,
    pub(crate) parent_hash: Hash,
    pub(crate) index: Index,
    pub(crate) term: Term,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) in_snapshot: bool,
    /// Releases up to 0.6.0 did not record this.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) timestamp: Option<u64>,
}

impl LoggedBlock {
    /// Returns whether Raft takes both for the same entry.
    pub(super) fn is_same_entry(&self, other: &LoggedBlock) -> bool {
        self.index == other.index && self.term == other.term
    }

    /// Returns whether either can be a corrupt copy of the other. A cluster that was generated again
    /// reuses indexes and terms, but for blocks that have neither hash in common.
    pub(super) fn may_be_copy_of(&self, other: &LoggedBlock) -> bool {
        self.is_same_entry(other)
            && (self.hash == other.hash || self.parent_hash == other.parent_hash)
    }

    /// Returns whether both are the same entry, and hold the same block.
    pub(crate) fn is_same_block(&self, other: &LoggedBlock) -> bool {
        self.is_same_entry(other)
            && (self.number, self.hash, self.parent_hash)
                == (other.number, other.hash, other.parent_hash)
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
            timestamp: BlockRef::from(&stored.head).timestamp,
        }
    }
}

impl From<LoggedBlock> for BlockRef {
    fn from(block: LoggedBlock) -> BlockRef {
        BlockRef {
            number: block.number,
            hash: block.hash,
            parent_hash: Some(block.parent_hash),
            timestamp: block.timestamp,
        }
    }
}
