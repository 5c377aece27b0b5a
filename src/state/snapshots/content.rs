//! Tells what the state.bin of a snapshot holds.
//!
//! A file that has the size and the checksum in meta.json is what op-conductor wrote. If it holds no
//! block that this tool can decode, it is therefore empty on purpose or has a newer format, and is never
//! corrupt. Log entries have no checksum, so [`UndecodableTail`](crate::payload::UndecodableTail)
//! has other rules for them.

use std::io::{self, Read};
use std::path::Path;

use super::{MAX_STATE_LEN, PEEK_LEN, StateFile};
use crate::durable::open_file;
use crate::payload::{Block, Fault, Head, NotAPayload, unknown_snapshot_warning};
use crate::raft::{SNAPSHOTS_DIR, STATE_FILE, SnapshotMeta};
use crate::report::{Finding, FindingId};

/// The content of a snapshot's state.bin.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Content {
    /// A block, which can have a longer layout than this tool knows. Its hash was not checked.
    Block(Head),
    /// The snapshot was taken before the first block. (op-conductor consensus/raft_fsm.go Persist)
    Empty,
    /// The file is intact, but this tool cannot decode it. It can hide a block of any height.
    UnknownFormat,
    /// The file is not the one that meta.json describes, and does not begin with a block.
    Corrupt(NotAPayload),
}

impl Content {
    /// Reads the state.bin in the directory `snapshot`, which `meta` describes.
    pub(crate) fn read(snapshot: &Path, meta: &SnapshotMeta) -> io::Result<Content> {
        let bytes = read_block(snapshot)?;
        let head = Head::peek(&bytes);
        if let Ok(head) = head
            && Block::check_offsets(&bytes).is_ok()
        {
            return Ok(Content::Block(head));
        }
        let state = StateFile::read(snapshot)?;
        let is_intact = state.len == meta.size && meta.crc == state.crc.to_be_bytes();
        Ok(match head {
            _ if is_intact && state.len == 0 => Content::Empty,
            _ if is_intact => Content::UnknownFormat,
            // The start of a damaged block is still evidence of what the server had.
            Ok(head) => Content::Block(head),
            Err(error) => Content::Corrupt(error),
        })
    }

    pub(crate) fn head(self) -> Option<Head> {
        match self {
            Content::Block(head) => Some(head),
            _ => None,
        }
    }

    /// Returns the warning for a server whose newest snapshot has this content.
    pub(in crate::state) fn warning(self) -> Option<Finding> {
        match self {
            Content::Empty => Some(empty_snapshot_warning()),
            Content::UnknownFormat => Some(unknown_snapshot_warning()),
            Content::Block(_) | Content::Corrupt(_) => None,
        }
    }
}

/// The warning names no snapshot, so that the text output merges the warnings of all servers.
fn empty_snapshot_warning() -> Finding {
    let message = format!(
        "the latest snapshot is empty, because it was taken before the first block. Releases of \
         op-conductor {} cannot start from it",
        Fault::SnapshotNeedsBlock.releases()
    );
    Finding::warning(FindingId::EmptySnapshot, message)
        .in_file(SNAPSHOTS_DIR)
        .hint("do not roll back to such a release until the server has a snapshot with a block")
}

/// Reads the state.bin in the directory `snapshot`, or only its start if that is not a block.
pub(super) fn read_block(snapshot: &Path) -> io::Result<Vec<u8>> {
    let file = open_file(&snapshot.join(STATE_FILE))?;
    let mut bytes = Vec::new();
    (&file).take(PEEK_LEN).read_to_end(&mut bytes)?;
    if Head::peek(&bytes).is_ok() {
        file.take(MAX_STATE_LEN).read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}
