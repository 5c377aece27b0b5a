//! Tells the blocks of a hard fork that this tool does not know from corrupt blocks.
//!
//! A hard fork changes every block from its activation on, whereas corruption hits single blocks.
//! Only the blocks after the last valid one can therefore have a newer format. Corruption inside
//! those blocks, or directly before them, cannot be detected.
//!
//! A block counts as newer if no valid block follows it, except through a reorg to a block before
//! the fork, and if one of these conditions holds:
//!
//! - Its fixed-size part is longer than that of V4, and not longer than that of its child. The
//!   offsets of the other fields agree with that length, and its hash does not fit the layout of V4.
//! - At least [`MIN_HARD_FORK_BLOCKS`] blocks fail the hash check, and each is the child of the one
//!   before.
//!
//! A snapshot's block is checked against its server's log. A last block whose length and content are
//! both corrupt can pass as newer until the next block arrives.
//!
//! The number, hashes and timestamp of a newer block are still read, so the safety checks still
//! apply. A longer layout is reported as `V4`, because it begins with the fields of V4. The
//! commands treat newer blocks (PAY-012) as follows:
//!
//! - `generate --if-absent`, `verify`, `backup` and `restore` succeed with the warning.
//! - `backups prune` also keeps the latest backup whose blocks were all checked.
//! - `salvage` keeps every block. If it takes entries from lost pages, it reports a possible loss.
//! - With a longer layout, `replay` refuses, and the watcher only saves the blocks. If only the
//!   hash check fails, both attempt a replay, but the watcher reports `saves_only`.
//! - `recover plan`, `gate`, and `generate` with such a block refuse. If only the hash calculation
//!   has changed, `recover plan --allow RECOVER-005` keeps the stored block unchecked.
//! - `verify --for` fails, unless the release is later than all known ones.

use super::{EnvelopeError, HashMatch, Head};
use crate::report::{Finding, FindingId};

/// The number of invalid blocks in a row that show a new rule for the hash or the encoding.
/// Corruption of that many blocks would also destroy their links and the entries around them.
pub(crate) const MIN_HARD_FORK_BLOCKS: u64 = 16;

/// The next step for an operator whose chain has a newer format.
pub(crate) const UPGRADE_HINT: &str = "upgrade op-conductor-init to a release that supports the chain's latest hard fork. \
     op-conductor may need an upgrade too";

/// The next step if too few blocks have a wrong hash to tell a hard fork from corruption.
pub(crate) const POSSIBLE_HARD_FORK_HINT: &str = "if the chain has had a hard fork, repair \
                                                  nothing, and upgrade op-conductor-init. \
                                                  Otherwise compare the block with that of \
                                                  another server";

/// Returns the warning about blocks in a newer format. It names no block, so that the text output
/// merges the warnings of all servers.
pub(crate) fn newer_format_warning() -> Finding {
    let message = "the latest blocks have a format that is newer than this tool, so their content \
                   was not checked";
    Finding::warning(FindingId::NewerPayloadFormat, message).hint(UPGRADE_HINT)
}

/// A block that has failed its check.
#[derive(Debug)]
pub(crate) struct InvalidBlock<T> {
    pub(crate) id: T,
    pub(crate) head: Head,
    pub(crate) error: EnvelopeError,
}

impl<T> InvalidBlock<T> {
    /// Returns whether a later entry with the block `head`, whose check gave `result`, proves that
    /// this block does not belong to a hard fork.
    pub(crate) fn is_disproved_by(
        &self,
        head: &Head,
        result: &Result<HashMatch, EnvelopeError>,
    ) -> bool {
        match result {
            Ok(_) => {
                // A reorg can take the chain back to before the fork.
                let is_earlier =
                    head.number < self.head.number && head.timestamp < self.head.timestamp;
                !is_earlier
            }
            // A hard fork never shortens the layout.
            Err(error @ (EnvelopeError::Hash { .. } | EnvelopeError::NewerLayout { .. })) => {
                head.sequences_on(&self.head) && longer_len(error) < longer_len(&self.error)
            }
            Err(_) => false,
        }
    }

    /// Returns the block with an error that no longer suggests a newer format.
    pub(crate) fn into_corrupt(mut self) -> InvalidBlock<T> {
        if let EnvelopeError::NewerLayout { number, .. } = self.error {
            self.error = EnvelopeError::CorruptLayout { number };
        }
        self
    }
}

/// Returns the length of a fixed part that is longer than the known ones, and otherwise 0.
fn longer_len(error: &EnvelopeError) -> usize {
    match error {
        EnvelopeError::NewerLayout { fixed_len, .. } => *fixed_len,
        _ => 0,
    }
}

/// The decision about the blocks after the last valid block of a log.
#[derive(Debug)]
pub(crate) struct LogTail<T> {
    pub(crate) invalid_blocks: Vec<InvalidBlock<T>>,
    /// Whether any of the blocks has a newer format.
    pub(crate) has_newer_format: bool,
    /// Whether several linked blocks have a wrong hash, as the first blocks of a hard fork would.
    pub(crate) may_start_hard_fork: bool,
}

/// Receives the checked blocks of a log in order, and holds back those that may have a newer format
/// until the rest of the log decides. The caller identifies each block with a value of type `T`.
#[derive(Debug)]
pub(crate) struct NewerFormatDetector<T> {
    /// The blocks since the last valid one that have a longer layout or a wrong hash.
    undecided: Vec<InvalidBlock<T>>,
    mismatches: LinkedBlocks,
}

impl<T> Default for NewerFormatDetector<T> {
    fn default() -> NewerFormatDetector<T> {
        NewerFormatDetector {
            undecided: Vec::new(),
            mismatches: LinkedBlocks::default(),
        }
    }
}

impl<T> NewerFormatDetector<T> {
    /// Records the `result` of checking the next block. Returns the blocks that are now known to be
    /// invalid, which can be earlier ones.
    pub(crate) fn push(
        &mut self,
        id: T,
        head: Head,
        result: Result<HashMatch, EnvelopeError>,
    ) -> Vec<InvalidBlock<T>> {
        let is_last_disproved = self
            .undecided
            .last()
            .is_some_and(|last| last.is_disproved_by(&head, &result));
        let error = match result {
            Ok(_) if is_last_disproved => return self.reject_undecided(),
            Ok(_) => return Vec::new(),
            Err(error) => error,
        };
        match error {
            EnvelopeError::Hash { .. } => self.mismatches.push(head),
            EnvelopeError::NewerLayout { .. } => {}
            _ => return vec![InvalidBlock { id, head, error }],
        }

        let mut corrupt = Vec::new();
        if is_last_disproved {
            corrupt.extend(self.undecided.pop().map(InvalidBlock::into_corrupt));
        }
        self.undecided.push(InvalidBlock { id, head, error });
        corrupt
    }

    /// Decides about the blocks that are still held back at the end of the log.
    pub(crate) fn finish(self) -> LogTail<T> {
        let has_new_hash_rule = self.mismatches.longest_len >= MIN_HARD_FORK_BLOCKS;
        let mut tail = LogTail {
            invalid_blocks: Vec::new(),
            has_newer_format: false,
            may_start_hard_fork: self.mismatches.current_len > 1,
        };
        for block in self.undecided {
            if has_new_hash_rule || matches!(block.error, EnvelopeError::NewerLayout { .. }) {
                tail.has_newer_format = true;
            } else {
                tail.invalid_blocks.push(block);
            }
        }
        tail
    }

    /// Returns the blocks that were held back as corrupt, because a valid block follows them.
    fn reject_undecided(&mut self) -> Vec<InvalidBlock<T>> {
        self.mismatches = LinkedBlocks::default();
        self.undecided
            .drain(..)
            .map(InvalidBlock::into_corrupt)
            .collect()
    }
}

/// Measures the longest sequence of blocks in which each one is the child of the one before.
#[derive(Debug, Default)]
struct LinkedBlocks {
    last: Option<Head>,
    current_len: u64,
    longest_len: u64,
}

impl LinkedBlocks {
    fn push(&mut self, block: Head) {
        match self.last.replace(block) {
            // op-node repeats a commit whose response was lost.
            Some(last) if last.hash == block.hash => {}
            Some(last) if block.sequences_on(&last) => self.current_len += 1,
            _ => self.current_len = 1,
        }
        self.longest_len = self.longest_len.max(self.current_len);
    }
}
