//! The blocks of a log. bolt has no checksums of pages, so their own hashes are all that can prove
//! their bytes.

use std::collections::BTreeMap;
use std::fs::File;

use crate::bolt::{self, Reader};
use crate::payload::{self, BlockHashes, Envelope, Head, PayloadChecker};
use crate::raft::codec::{decode_configuration, decode_log, decode_peers};
use crate::raft::{Index, LOGS_BUCKET, Log, LogType, Term};
use crate::report::{Finding, FindingId};

/// Entries with a wrong hash, or no block, that are kept in mind.
const MOST_KEPT: usize = 100_000;

/// Judges the entries of a log, one after the other.
#[derive(Debug, Default)]
pub(super) struct Blocks {
    right: u64,
    wrong: BTreeMap<Index, Term>,
    /// Commands that are no blocks: other programs' logs have nothing else.
    others: BTreeMap<Index, Term>,
    chain: PayloadChecker,
    /// Blocks whose hashes are computed together.
    hashes: BlockHashes<(Index, Term)>,
}

/// Evidence from the blocks of a log about its bytes.
#[derive(Debug)]
pub(super) struct Judged {
    /// Entries that were changed, and their terms.
    pub(super) wrong: BTreeMap<Index, Term>,
    /// The first place where a block doesn't follow the one before it.
    pub(super) broken_chain: Option<Finding>,
}

impl Blocks {
    /// Judges the entries of a log that was written.
    pub(super) fn judge(file: &File) -> Result<Judged, bolt::Error> {
        let log = Reader::open(file)?;
        let mut blocks = Blocks::default();
        log.check_each(LOGS_BUCKET, &mut |_, value| blocks.add(value))?;
        Ok(blocks.finish())
    }

    /// Adds the next entry of the log.
    fn add(&mut self, value: &[u8]) {
        let Ok(log) = decode_log(value) else { return };
        if log.kind == LogType::Command {
            let data = log.data.as_deref().unwrap_or_default();
            self.chain.push(log.index.0, log.term.0, data);
            if let Ok(block) = payload::Block::decode(data) {
                self.hashes.add((log.index, log.term), block);
                if self.hashes.is_full() {
                    self.check_hashes();
                }
                return;
            }
        }
        self.judged(log.index, log.term, Block::of_log(&log));
    }

    /// Checks the hashes that wait for others.
    fn check_hashes(&mut self) {
        for ((index, term), hash) in self.hashes.take() {
            self.judged(
                index,
                term,
                if hash.is_ok() {
                    Block::Right
                } else {
                    Block::Wrong
                },
            );
        }
    }

    fn judged(&mut self, index: Index, term: Term, block: Block) {
        match block {
            Block::Right => self.right += 1,
            Block::Wrong if self.wrong.len() < MOST_KEPT => _ = self.wrong.insert(index, term),
            Block::Other if self.others.len() < MOST_KEPT => _ = self.others.insert(index, term),
            Block::Wrong | Block::Other | Block::None => {}
        }
    }

    fn finish(mut self) -> Judged {
        self.check_hashes();
        if self.right > 0 || !self.wrong.is_empty() {
            self.wrong.append(&mut self.others);
        }
        let broken_chain = self.chain.finish().2.into_iter().find(|it| {
            it.is_any(&[
                FindingId::BlockNumberDecreases,
                FindingId::ParentHashMismatch,
                FindingId::DuplicateBlockNumber,
            ])
        });
        Judged {
            wrong: self.wrong,
            broken_chain,
        }
    }
}

/// The block of an entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Block {
    /// It has the hash that it claims.
    Right,
    /// It has another.
    Wrong,
    /// A command with something else.
    Other,
    /// raft's own entries have none.
    None,
}

impl Block {
    /// Judges the value of an entry.
    pub(super) fn of(value: &[u8]) -> Block {
        decode_log(value).map_or(Block::None, |log| Block::of_log(&log))
    }

    fn of_log(log: &Log<'_>) -> Block {
        let data = log.data.as_deref().unwrap_or_default();
        match log.kind {
            LogType::Command => Block::of_command(data),
            // These have no data.
            LogType::Noop | LogType::Barrier if !data.is_empty() => Block::Wrong,
            LogType::Configuration if decode_configuration(data).is_err() => Block::Wrong,
            LogType::AddPeerDeprecated | LogType::RemovePeerDeprecated
                if decode_peers(data).is_err() =>
            {
                Block::Wrong
            }
            LogType::Unknown(_) => Block::Wrong,
            _ => Block::None,
        }
    }

    /// Judges the data of a command, or the state of a snapshot.
    pub(super) fn of_command(data: &[u8]) -> Block {
        match Head::peek(data) {
            Err(_) => Block::Other,
            Ok(_)
                if Envelope::decode(data)
                    .and_then(|envelope| envelope.check_hash())
                    .is_ok() =>
            {
                Block::Right
            }
            Ok(_) => Block::Wrong,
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
    fn what_is_no_block_among_blocks_was_changed() {
        let mut changed = V3.to_vec();
        changed[100] ^= 1;
        let mut blocks = Blocks::default();
        for (index, command) in (0..).zip([&b"x"[..], &changed, V4, V3]) {
            let (index, term, data) = (Index(index), Term(1), Some(command.into()));
            let (kind, appended_at) = (LogType::Command, AppendedAt::ZERO);
            let mut value = Vec::new();
            encode_log(
                &Log {
                    appended_at,
                    ..Log::new(index, term, kind, data)
                },
                &mut value,
            );
            blocks.add(&value);
        }
        let judged = blocks.finish();
        assert_eq!(
            judged.wrong,
            BTreeMap::from([(Index(0), Term(1)), (Index(1), Term(1))])
        );
        assert!(judged.broken_chain.is_some());
    }
}
