//! Detects corrupt log entries by the hashes of their blocks. bolt has no page checksums, so
//! nothing else can prove that an entry is intact.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;

use crate::bolt::{self, Reader};
use crate::payload::{
    Block, BlockHasher, EnvelopeError, HashMatch, Head, NewerFormatDetector, PayloadChecker,
    UndecodableTail,
};
use crate::raft::codec::{decode_configuration, decode_log, decode_peers};
use crate::raft::{Index, LOGS_BUCKET, Log, LogId, LogType, Term};
use crate::report::{Finding, FindingId};

/// Maximum number of corrupt entries, and of commands without a block, that are kept in memory.
const MAX_RECORDED_ENTRIES: usize = 100_000;
/// The findings which show that consecutive blocks do not belong to one chain.
const CHAIN_BREAKS: [FindingId; 3] = [
    FindingId::BlockNumberDecreases,
    FindingId::ParentHashMismatch,
    FindingId::DuplicateBlockNumber,
];

/// The result of checking the blocks of a log.
#[derive(Debug)]
pub(super) struct BlockReport {
    /// The index and term of each entry whose content is corrupt. Entries beyond the limit of
    /// [`MAX_RECORDED_ENTRIES`] are omitted, so the length is a lower bound.
    pub(super) corrupt_entries: BTreeMap<Index, Term>,
    /// The last commands of the log, if they have an unknown format. Their content cannot be
    /// checked. The same limit applies.
    pub(super) unknown_entries: BTreeMap<Index, Term>,
    /// The first finding about a block that does not follow its predecessor.
    pub(super) chain_break: Option<Finding>,
    /// Whether the log ends with blocks in a newer format, whose content cannot be checked.
    pub(super) has_newer_format: bool,
}

/// Checks all entries of the log store `file`.
pub(super) fn check_blocks(file: &File) -> Result<BlockReport, bolt::Error> {
    let reader = Reader::open(file)?;
    let mut checker = BlockChecker::default();
    reader.check_and_visit(LOGS_BUCKET, &mut |_, value| checker.push(value))?;
    Ok(checker.finish())
}

/// Checks the entries of a log in order.
#[derive(Debug, Default)]
struct BlockChecker {
    has_block: bool,
    corrupt: BTreeMap<Index, Term>,
    /// Commands that do not contain a block.
    non_blocks: BTreeMap<Index, Term>,
    /// Raft's own entries among `corrupt`. Their format is always known.
    corrupt_raft_entries: BTreeSet<Index>,
    undecodable_tail: UndecodableTail,
    chain: PayloadChecker,
    /// Blocks that wait to be hashed in one batch.
    pending_hashes: BlockHasher<(LogId, Head)>,
    detector: NewerFormatDetector<LogId>,
}

impl BlockChecker {
    /// Checks the next encoded entry of the log. A block is queued and hashed later with its batch,
    /// and any other entry is checked at once.
    fn push(&mut self, value: &[u8]) {
        let Ok(log) = decode_log(value) else { return };
        let id = LogId {
            term: log.term,
            index: log.index,
        };
        if log.kind == LogType::Command {
            let data = log.data.as_deref().unwrap_or_default();
            self.chain.push(log.index.0, log.term.0, data);
            self.undecodable_tail.push(log.index.0, data);
            if let Ok(head) = Head::peek(data) {
                self.has_block = true;
                for ((id, head), result) in self.pending_hashes.push((id, head), data) {
                    self.record_block(id, head, result);
                }
                return;
            }
        }
        self.record(id, EntryIntegrity::from_log(&log));
        if log.kind != LogType::Command && self.corrupt.contains_key(&id.index) {
            self.corrupt_raft_entries.insert(id.index);
        }
    }

    fn record_block(&mut self, id: LogId, head: Head, result: Result<HashMatch, EnvelopeError>) {
        for block in self.detector.push(id, head, result) {
            self.record(block.id, EntryIntegrity::Corrupt);
        }
    }

    /// Records the result for one entry, within the limit of [`MAX_RECORDED_ENTRIES`].
    fn record(&mut self, id: LogId, integrity: EntryIntegrity) {
        match integrity {
            EntryIntegrity::Corrupt if self.corrupt.len() < MAX_RECORDED_ENTRIES => {
                self.corrupt.insert(id.index, id.term);
            }
            EntryIntegrity::NotABlock if self.non_blocks.len() < MAX_RECORDED_ENTRIES => {
                self.non_blocks.insert(id.index, id.term);
            }
            _ => {}
        }
    }

    fn finish(mut self) -> BlockReport {
        for ((id, head), result) in self.pending_hashes.finish_batch() {
            self.record_block(id, head, result);
        }
        let tail = std::mem::take(&mut self.detector).finish();
        for block in tail.invalid_blocks {
            self.record(block.id, EntryIntegrity::Corrupt);
        }

        // A log that has nothing but other commands belongs to another program. In any other log, a
        // command without a block is corrupt, unless the log ends in an unknown format.
        let is_conductor_log = self.has_block || !self.corrupt.is_empty();
        if is_conductor_log {
            self.corrupt.append(&mut self.non_blocks);
        }
        let unknown = self.undecodable_tail.entries_hiding_head(None);
        let (unknown_entries, corrupt_entries) =
            self.corrupt.into_iter().partition(|(index, _)| {
                unknown
                    .as_ref()
                    .is_some_and(|range| range.contains(&index.0))
                    && !self.corrupt_raft_entries.contains(index)
            });
        let (_, _, chain_findings) = self.chain.finish();
        let chain_break = chain_findings
            .into_iter()
            .find(|finding| finding.is_any(&CHAIN_BREAKS));
        BlockReport {
            corrupt_entries,
            unknown_entries,
            chain_break,
            has_newer_format: tail.has_newer_format,
        }
    }
}

/// The evidence that the data of an entry gives about its integrity.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum EntryIntegrity {
    /// The entry contains a block with a valid hash.
    ValidBlock,
    /// The block hash is wrong, or the data is invalid for the entry's type.
    Corrupt,
    /// The entry is a command that does not contain a block.
    NotABlock,
    /// The entry has no hash to check, because it is one of Raft's own, has a newer layout, or
    /// cannot be decoded.
    Unverifiable,
}

impl EntryIntegrity {
    /// Checks an encoded entry.
    pub(super) fn from_value(value: &[u8]) -> EntryIntegrity {
        decode_log(value).map_or(EntryIntegrity::Unverifiable, |log| {
            EntryIntegrity::from_log(&log)
        })
    }

    /// Checks that the data of `log` is valid for its type.
    fn from_log(log: &Log<'_>) -> EntryIntegrity {
        let data = log.data.as_deref().unwrap_or_default();
        let is_valid = match log.kind {
            LogType::Command => return EntryIntegrity::from_payload(data),
            LogType::Noop | LogType::Barrier => data.is_empty(),
            LogType::Configuration => decode_configuration(data).is_ok(),
            LogType::AddPeerDeprecated | LogType::RemovePeerDeprecated => {
                decode_peers(data).is_ok()
            }
            LogType::Unknown(_) => false,
        };
        if is_valid {
            EntryIntegrity::Unverifiable
        } else {
            EntryIntegrity::Corrupt
        }
    }

    /// Checks the data of a command, or the content of a snapshot's state.bin.
    pub(super) fn from_payload(data: &[u8]) -> EntryIntegrity {
        if Head::peek(data).is_err() {
            return EntryIntegrity::NotABlock;
        }
        match Block::decode(data).and_then(Block::check_hash) {
            Ok(_) => EntryIntegrity::ValidBlock,
            Err(EnvelopeError::NewerLayout { .. }) => EntryIntegrity::Unverifiable,
            Err(_) => EntryIntegrity::Corrupt,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::AppendedAt;
    use crate::raft::codec::encode_log;

    const V3: &[u8] = include_bytes!("../../tests/vectors/payload/v3.ssz");
    const V4: &[u8] = include_bytes!("../../tests/vectors/payload/v4.ssz");

    #[test]
    fn non_block_among_blocks_counts_as_corrupt() {
        let mut wrong_hash = V3.to_vec();
        // Any change to a hashed field makes the block hash wrong.
        wrong_hash[100] ^= 1;
        let mut checker = BlockChecker::default();
        // Entries 0 and 1 are corrupt. Entries 2 and 3 are valid blocks in descending order.
        for (index, command) in (0..).zip([&b"x"[..], &wrong_hash, V4, V3]) {
            let mut log = Log::new(
                Index(index),
                Term(1),
                LogType::Command,
                Some(command.into()),
            );
            log.appended_at = AppendedAt::ZERO;
            let mut value = Vec::new();
            encode_log(&log, &mut value);
            checker.push(&value);
        }

        let report = checker.finish();
        assert_eq!(
            report.corrupt_entries,
            BTreeMap::from([(Index(0), Term(1)), (Index(1), Term(1))])
        );
        assert!(report.chain_break.is_some());
    }
}
