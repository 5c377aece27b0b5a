//! The blocks that lead to Raft's unsafe head, and whether they continue another block.
//!
//! The chain is followed backwards from the head by parent hashes. A block that has left the log
//! may still be in the snapshot, among the saved blocks, or in a log that a recovery has replaced.
//! It may also be in an entry that a snapshot has superseded. The hashes make those sources as good
//! as the log. Memory does not grow with the length of a log.

mod reader;
mod reverse_scan;
#[cfg(test)]
pub(crate) mod tests;

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

pub(crate) use reader::{BlockReader, EncodedBlock};
use reverse_scan::{LoggedBlock, ReverseScan};

use super::dir::SNAPSHOTS_DIR;
use super::entries::log_segments::LogSegments;
use super::entries::{self, Entries, block_head};
use super::snapshots;
use super::watcher::saved_blocks::{Amount, BlockFile, SavedBlocks};
use crate::durable::{IoError, ReadError, is_volume_failure, list_replaced_dirs, parent};
use crate::payload::{BlockRef, Hash, Head, UndecodableTail};
use crate::raft::{Index, LogType, STATE_FILE};

/// A reason why blocks could not be read.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Log(#[from] entries::Error),
    #[error(transparent)]
    Io(#[from] IoError),
    #[error(transparent)]
    File(#[from] ReadError),
    #[error("block {0} left the Raft log while it was being read; run the command again")]
    Vanished(u64),
    #[error("the Raft state has blocks in an unknown format, so its unsafe head is unknown")]
    UnknownHead,
}

/// Raft's unsafe head according to one server, and the places where its ancestors may be.
#[derive(Debug, Clone)]
pub(crate) struct RaftChain {
    dir: PathBuf,
    /// The entries before this index are not read.
    start: Index,
    /// The last entry that was read.
    end: Index,
    /// The first block that has the highest number. (op-conductor/consensus/raft_fsm.go Apply)
    pub head: Head,
    /// Whether the snapshot has the head, which proves that it is committed.
    pub is_head_in_snapshot: bool,
    /// The last block of the log, if it is not the head. The chain was then rolled back or
    /// reorganized, and has not reached its former height again.
    pub superseding_block: Option<Head>,
    saved_dir: Option<PathBuf>,
    replaced_dirs: Vec<PathBuf>,
}

/// The position of a block relative to a [`RaftChain`].
#[derive(Debug, Clone)]
pub(crate) enum Position {
    /// The block has a higher number than the head.
    Above,
    AtHead,
    /// These blocks lead from the block's child to the head.
    Below(Trace),
    /// The block is lower than the head, but no source has the blocks after it up to this number.
    BelowGap {
        last_missing: u64,
    },
    OtherBranch,
}

/// The blocks of a log segment that can be the head.
#[derive(Default)]
struct SegmentBlocks {
    highest: Option<Head>,
    last: Option<Head>,
}

impl RaftChain {
    /// Finds the head in the server directory `dir`, from the entry `start` on. Returns `None` if
    /// neither those entries nor the snapshot have a block, and [`Error::UnknownHead`] if the head may
    /// be in an entry or a snapshot of an unknown format.
    pub(crate) fn read(dir: &Path, start: Index) -> Result<Option<RaftChain>, Error> {
        let mut entries = Entries::open(dir, start)?;
        let mut segments = LogSegments::<SegmentBlocks>::default();
        let mut end = Index(0);
        let mut tail = UndecodableTail::default();
        while let Some(entry) = entries.next_log()? {
            end = entry.index;
            if entry.kind == LogType::Command {
                tail.push(entry.index.0, entry.data.as_deref().unwrap_or_default());
            }
            let segment = segments.add(entry.index);
            let Some(block) = block_head(&entry) else {
                continue;
            };
            if segment
                .highest
                .is_none_or(|highest| block.number > highest.number)
            {
                segment.highest = Some(block);
            }
            segment.last = Some(block);
        }

        // The snapshot is read last, because it replaces entries that are compacted in the meantime.
        let (snapshot_index, snapshot_block) = read_snapshot(dir)?;
        let readable_index = snapshot_block.as_ref().map(|_| snapshot_index.0);
        if tail.entries_hiding_head(readable_index).is_some() || snapshots::has_unknown_format(dir)
        {
            return Err(Error::UnknownHead);
        }
        let last = segments
            .current(snapshot_index)
            .filter_map(|segment| segment.last)
            .last();
        let mut highest = segments
            .current(snapshot_index)
            .filter_map(|segment| segment.highest)
            .min_by_key(|block| Reverse(block.number));
        let mut is_head_in_snapshot = false;
        if let Some(file) = snapshot_block
            && highest.is_none_or(|highest| file.head.number >= highest.number)
        {
            highest = Some(file.head);
            is_head_in_snapshot = true;
        }

        Ok(highest.map(|head| RaftChain {
            dir: dir.to_owned(),
            start,
            end,
            head,
            is_head_in_snapshot,
            superseding_block: last.filter(|last| *last != head),
            saved_dir: None,
            replaced_dirs: Vec::new(),
        }))
    }

    /// Also looks for blocks in `saved_dir`, and in the server's earlier states. A recovery keeps
    /// only the head, and moves the old log into a `.replaced-*` directory.
    #[must_use]
    pub(crate) fn with_other_sources(mut self, saved_dir: Option<&Path>) -> RaftChain {
        self.saved_dir = saved_dir.map(Path::to_owned);
        if let Some(id) = self.dir.file_name() {
            let storage_dir = parent(&self.dir);
            // Blocks that are only in a directory that cannot be listed are reported as missing.
            self.replaced_dirs = list_replaced_dirs(storage_dir)
                .unwrap_or_default()
                .iter()
                .map(|name| storage_dir.join(name).join(id))
                .collect();
        }
        self
    }

    /// Returns the blocks that Raft can delete, which lead to the last block of the log instead of to
    /// the head.
    pub(crate) fn deletable_blocks(&self) -> RaftChain {
        RaftChain {
            head: self.superseding_block.unwrap_or(self.head),
            superseding_block: None,
            saved_dir: None,
            replaced_dirs: Vec::new(),
            ..self.clone()
        }
    }

    /// Returns whether Raft has received a higher block since the head was read.
    pub(crate) fn has_grown(&self) -> Result<bool, Error> {
        let later = RaftChain::read(&self.dir, self.end)?;
        Ok(later.is_some_and(|later| later.head.number > self.head.number))
    }

    /// Returns the position of `block`.
    pub(crate) fn locate(&self, block: impl Into<BlockRef>) -> Result<Position, Error> {
        let block = block.into();
        if block.number > self.head.number {
            return Ok(Position::Above);
        }
        if block.number == self.head.number {
            return Ok(if block.hash == self.head.hash {
                Position::AtHead
            } else {
                Position::OtherBranch
            });
        }
        let trace = self.trace(block.number + 1, Amount::UNLIMITED)?;
        Ok(if trace.parent.number > block.number {
            Position::BelowGap {
                last_missing: trace.parent.number,
            }
        } else if trace.parent.hash == block.hash {
            Position::Below(trace)
        } else {
            Position::OtherBranch
        })
    }

    /// Follows the chain from the head down to the block `lowest`, as far as the sources and
    /// `limit` allow.
    pub(crate) fn trace(&self, lowest: u64, limit: Amount) -> Result<Trace, Error> {
        let mut walk = Walk {
            trace: Trace {
                parent: BlockRef::from(&self.head),
                pieces: Vec::new(),
                amount: Amount::default(),
            },
            // No sequencer commits the genesis block, and it has no parent.
            lowest: lowest.max(1),
            limit,
        };
        walk.follow_log(&self.dir, self.start)?;
        if walk.is_complete() {
            return Ok(walk.trace);
        }

        let saved = self
            .saved_dir
            .as_deref()
            .map(SavedBlocks::read)
            .transpose()?;
        let (mut files, mut unreadable) = saved
            .map(|saved| (saved.files, saved.unreadable.map(Error::from)))
            .unwrap_or_default();
        // The snapshot comes last, because the server may soon replace it.
        let (_, snapshot_block) = read_snapshot(&self.dir)?;
        files.extend(snapshot_block);
        // Each source can fill a gap of another one.
        loop {
            let found_before = walk.trace.amount;
            walk.follow_files(&files);
            for dir in &self.replaced_dirs {
                // Such a log may have been replaced because it is corrupt. But a volume that fails
                // to return a log does not prove that the log lacks the block.
                if let Err(error) = walk.follow_log(dir, Index(0))
                    && is_volume_failure(&error)
                {
                    unreadable = Some(error);
                }
            }
            if walk.trace.amount == found_before {
                // The missing block may be in the file that could not be read.
                return match unreadable {
                    Some(error) if !walk.is_complete() => Err(error),
                    _ => Ok(walk.trace),
                };
            }
            walk.follow_log(&self.dir, self.start)?;
        }
    }
}

/// Returns the last index that the newest snapshot covers, and its block if that is readable.
fn read_snapshot(dir: &Path) -> Result<(Index, Option<BlockFile>), Error> {
    let directory = dir.join(SNAPSHOTS_DIR);
    let (snapshots, block) = snapshots::read_consistently(&directory, |snapshots| {
        let Some(meta) = snapshots.listed.first() else {
            return Ok(None);
        };
        BlockFile::read(directory.join(&meta.id).join(STATE_FILE))
    })?;
    Ok((snapshots.latest_index(), block?))
}

/// The places of consecutive blocks that end with Raft's unsafe head.
#[derive(Debug, Clone)]
pub(crate) struct Trace {
    /// The parent of the lowest block.
    parent: BlockRef,
    /// The places, from the highest to the lowest.
    pieces: Vec<Piece>,
    amount: Amount,
}

#[derive(Debug, Clone)]
enum Piece {
    /// Entries of a log, none of which holds a block of another branch.
    Entries {
        dir: PathBuf,
        first: Index,
        last: Index,
    },
    File(PathBuf),
}

/// A [`Trace`] that is being extended downwards.
struct Walk {
    trace: Trace,
    lowest: u64,
    limit: Amount,
}

impl Walk {
    fn is_complete(&self) -> bool {
        self.trace.parent.number < self.lowest
    }

    /// Adds `block` to the trace if it is the next one, and if it is within the limit.
    fn accept(&mut self, block: &Head, len: u64) -> bool {
        let wanted = self.trace.parent;
        if self.is_complete() || block.number != wanted.number || block.hash != wanted.hash {
            return false;
        }
        let amount = self.trace.amount.plus(len);
        if amount.exceeds(self.limit) {
            self.lowest = block.number.saturating_add(1);
            return false;
        }
        self.trace.amount = amount;
        self.trace.parent = BlockRef {
            number: block.number - 1,
            hash: block.parent_hash,
            parent_hash: None,
            timestamp: None,
        };
        true
    }

    fn follow_log(&mut self, dir: &Path, start: Index) -> Result<(), Error> {
        if self.is_complete() {
            return Ok(());
        }
        let mut scan = ReverseScan::new(dir, start)?;
        // The lowest block of the last piece, as long as that piece can be extended.
        let mut piece_start: Option<Hash> = None;
        while !self.is_complete()
            && let Some(LoggedBlock { index, head, len }) = scan.next_block()?
        {
            if self.accept(&head, len) {
                match self.trace.pieces.last_mut() {
                    Some(Piece::Entries { first, .. }) if piece_start.is_some() => *first = index,
                    _ => self.trace.pieces.push(Piece::Entries {
                        dir: dir.to_owned(),
                        first: index,
                        last: index,
                    }),
                }
                piece_start = Some(head.hash);
            } else if piece_start != Some(head.hash) {
                // A sequencer commits a block again if its first attempt timed out, so only another
                // block ends a piece.
                piece_start = None;
            }
        }
        Ok(())
    }

    fn follow_files(&mut self, files: &[BlockFile]) {
        while let Some(file) = files.iter().find(|file| self.accept(&file.head, file.len)) {
            self.trace.pieces.push(Piece::File(file.path.clone()));
        }
    }
}
