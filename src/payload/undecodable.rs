//! Decides whether the undecodable commands of a log are corrupt blocks, or blocks in an unknown
//! format.
//!
//! op-conductor commits nothing but blocks, so such a command is a block with damaged offsets. The
//! exceptions are the log of another program, a fork that compresses its entries, and a hard fork
//! that has changed the encoding. If a log ends in such entries, its unsafe head is unknown, and
//! the last readable block is only a lower bound.
//!
//! An entry of less than 64 bytes cannot hold a block, so it does not make the head unknown. If a
//! readable block is followed by fewer than 16 undecodable entries that are long enough to be
//! uncompressed blocks, those entries are corrupt (PAY-001).
//!
//! The commands treat an unknown head (PAY-003) as follows:
//!
//! - `verify` and `info` show the head as unknown. `verify` warns, and reports an execution client
//!   only if the client is more than one block below the last readable block (PAY-010).
//! - `verify --for` fails, unless the release is later than all known ones.
//! - `generate --if-absent`, `backup` and `restore` succeed with the warning. A backup records the
//!   last readable block as its head. `restore` still refuses a rollback. With `--execution-rpc`,
//!   it refuses, because it cannot compare the client with an unknown head.
//! - `backups prune` also keeps the latest backup whose blocks were all checked.
//! - `salvage` keeps these entries. If the log also has readable blocks, it warns, and it reports a
//!   possible loss if it takes entries from lost pages.
//! - `status` adds a note, and lists the Raft log as not checked.
//! - `replay` and `gate` refuse, and the watcher reports `cannot_save`.
//! - `recover plan` does not count the server toward the quorum. If the other servers are not a
//!   quorum, the plan needs a head from `--execution-rpc URL` or `--unsafe-head`, and RECOVER-001
//!   and RECOVER-005 must be allowed.

use std::ops::RangeInclusive;

use super::head::MIN_LEN;
use super::newer_format::MIN_HARD_FORK_BLOCKS;
use super::{Block, EnvelopeError, POSSIBLE_HARD_FORK_HINT};
use crate::report::{Finding, FindingId, Severity};

/// The next step for a corrupt block.
pub(super) const COMPARE_LOGS_HINT: &str =
    "run `log diff` to compare the entry with another server's log";

/// The length of a block's hash and parent hash, which no encoding can compress.
const MIN_COMPRESSED_LEN: usize = 64;

/// Returns whether a command is long enough to have been a block. Damage inside an entry does not
/// change its length.
pub(crate) fn has_block_len(command: &[u8]) -> bool {
    command.len() >= MIN_LEN
}

/// Returns whether a command is long enough to be a block in any encoding.
pub(crate) fn may_be_block(command: &[u8]) -> bool {
    command.len() >= MIN_COMPRESSED_LEN
}

/// The commands after the last decodable block of a log.
///
/// An undecodable command before that block is corrupt. Those after it are corrupt only if the log
/// has blocks, and if they are too few to show another encoding.
#[derive(Debug, Default, Clone)]
pub(crate) struct UndecodableTail {
    has_block: bool,
    /// The index of the last block that could be decoded.
    last_block_index: Option<u64>,
    /// The number of later commands that have the length of a block.
    block_len_count: u64,
    /// The indexes of the later commands that may be blocks in an unknown format.
    unknown: Option<RangeInclusive<u64>>,
}

impl UndecodableTail {
    /// Records the next command of the log. No hash is computed.
    pub(crate) fn push(&mut self, index: u64, command: &[u8]) {
        if !may_be_block(command) {
            return;
        }
        let Err(error) = Block::check_offsets(command) else {
            *self = UndecodableTail {
                has_block: true,
                last_block_index: Some(index),
                ..UndecodableTail::default()
            };
            return;
        };
        self.has_block |= matches!(error, EnvelopeError::Undecodable(_));
        self.block_len_count += u64::from(has_block_len(command));
        if !matches!(error, EnvelopeError::BeforeEcotone(_)) {
            let first = self.unknown.as_ref().map_or(index, |range| *range.start());
            self.unknown = Some(first..=index);
        }
    }

    /// Returns the indexes of the entries in an unknown format, if they make the unsafe head
    /// unknown. They do not if the snapshot at `readable_snapshot_index` includes all of them.
    pub(crate) fn entries_hiding_head(
        &self,
        readable_snapshot_index: Option<u64>,
    ) -> Option<RangeInclusive<u64>> {
        let unknown = self.unknown.clone()?;
        if self.is_corrupt() || readable_snapshot_index >= Some(*unknown.end()) {
            return None;
        }
        Some(unknown)
    }

    fn is_corrupt(&self) -> bool {
        self.has_block && (1..MIN_HARD_FORK_BLOCKS).contains(&self.block_len_count)
    }

    /// Turns the warnings about undecodable commands that have the length of a block into errors,
    /// if those commands are corrupt blocks.
    pub(super) fn mark_corrupt(&self, findings: &mut [Finding]) {
        for finding in findings {
            if !finding.is(FindingId::CommandNotAPayload) {
                continue;
            }
            let is_in_tail = finding.place.first_index > self.last_block_index;
            if is_in_tail && !self.is_corrupt() {
                continue;
            }
            if is_in_tail && self.block_len_count > 1 {
                make_error(finding, POSSIBLE_HARD_FORK_HINT);
            } else {
                make_error(finding, COMPARE_LOGS_HINT);
            }
        }
    }
}

fn make_error(finding: &mut Finding, hint: &str) {
    finding.id = FindingId::BlockHashMismatch.code();
    finding.severity = Severity::Error;
    finding.message = format!("the block is corrupt: {}", finding.message);
    finding.hint = Some(hint.into());
}

/// Returns the warning that a log ends in these `entries` of an unknown format. Unlike the warnings
/// about single entries, it is about the server, and names no file.
pub(crate) fn unknown_head_warning(entries: &RangeInclusive<u64>) -> Finding {
    let mut finding = unknown_format_warning("the log ends in entries of an unknown format");
    finding.place.first_index = Some(*entries.start());
    finding.place.last_index = Some(*entries.end());
    finding
}

/// Returns the warning that the latest snapshot is intact, but has an unknown format.
pub(crate) fn unknown_snapshot_warning() -> Finding {
    unknown_format_warning("the latest snapshot has an unknown format")
}

fn unknown_format_warning(cause: &str) -> Finding {
    let message = format!("{cause}, so the unsafe head is unknown");
    let hint = "if a hard fork or a fork of op-conductor has changed the format, repair nothing, \
                and upgrade op-conductor-init. The checks that need the unsafe head were skipped";
    Finding::warning(FindingId::CommandNotAPayload, message).hint(hint)
}

/// Returns whether `finding` is an [`unknown_head_warning`] or an [`unknown_snapshot_warning`].
pub(crate) fn reports_unknown_head(finding: &Finding) -> bool {
    finding.is(FindingId::CommandNotAPayload) && finding.place.file.is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    const BLOCK: &[u8] = include_bytes!("../../tests/vectors/payload/v4.ssz");
    const LONG: &[u8] = &[0xff; MIN_LEN];
    const COMPRESSED: &[u8] = &[0xff; MIN_COMPRESSED_LEN];

    /// Returns the entries that hide the head of a log with `commands` from index 1 on.
    fn hiding(commands: &[&[u8]], snapshot_index: Option<u64>) -> Option<RangeInclusive<u64>> {
        let mut tail = UndecodableTail::default();
        for (index, command) in (1..).zip(commands) {
            tail.push(index, command);
        }
        tail.entries_hiding_head(snapshot_index)
    }

    #[test]
    fn few_undecodable_blocks_after_a_decodable_one_are_corrupt_and_hide_no_head() {
        let mut log = [vec![BLOCK], vec![LONG; 15]].concat();
        assert_eq!(hiding(&log, None), None);
        log.push(LONG);
        assert_eq!(hiding(&log, None), Some(2..=17));
        log.push(BLOCK);
        assert_eq!(hiding(&log, None), None);
    }

    #[test]
    fn entry_hides_the_head_if_it_can_hold_a_compressed_block() {
        assert_eq!(hiding(&[BLOCK, COMPRESSED], None), Some(2..=2));
        assert_eq!(hiding(&[BLOCK, &COMPRESSED[1..]], None), None);
    }

    #[test]
    fn snapshot_that_includes_the_last_entry_shows_the_head() {
        assert_eq!(hiding(&[LONG, LONG], Some(1)), Some(1..=2));
        assert_eq!(hiding(&[LONG, LONG], Some(2)), None);
    }
}
