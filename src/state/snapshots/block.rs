//! Checks the block in a snapshot by its content and by the log that follows it.
//!
//! The checksum of the snapshot says nothing about the block, because op-conductor computes it over
//! whatever block it holds.

use std::io::{self, Read};
use std::path::Path;

use super::{MAX_STATE_LEN, PEEK_LEN};
use crate::durable::{open_file, parent};
use crate::payload::{Block, EnvelopeError, Head, InvalidBlock, has_longer_layout};
use crate::raft::{Index, STATE_FILE, SnapshotMeta};
use crate::state::entries::{Entries, block_head};

/// The most blocks of the log that a snapshot's block is compared with. One intact block decides.
const MAX_COMPARED_BLOCKS: usize = 64;

/// The reason why the block in a snapshot fails its check.
#[derive(Debug)]
pub(in crate::state) enum BlockDefect {
    NewerLayout,
    /// The layout is longer than the known ones, but is not that of a hard fork.
    CorruptLayout(EnvelopeError),
    /// The hash is wrong, although valid blocks follow.
    CorruptContent(EnvelopeError),
    /// The hash is wrong, and the log does not rule out a hard fork.
    OtherHash(EnvelopeError),
}

/// Checks the block of a snapshot in the snapshots directory `directory`. Returns `None` unless
/// the block has a longer layout or a wrong hash.
pub(in crate::state) fn find_block_defect(
    directory: &Path,
    meta: &SnapshotMeta,
) -> io::Result<Option<BlockDefect>> {
    let bytes = read_block(directory, meta)?;
    Ok(check_block(&bytes, directory, meta))
}

/// Checks the block of a snapshot like [`find_block_defect`], but only if its layout is longer than
/// the known ones. A block in a known layout is not hashed.
pub(super) fn find_layout_defect(
    directory: &Path,
    meta: &SnapshotMeta,
) -> io::Result<Option<BlockDefect>> {
    let bytes = read_block(directory, meta)?;
    if !has_longer_layout(&bytes) {
        return Ok(None);
    }
    Ok(check_block(&bytes, directory, meta))
}

/// Reads the state.bin of a snapshot, or only its start if the file does not hold a block.
fn read_block(directory: &Path, meta: &SnapshotMeta) -> io::Result<Vec<u8>> {
    let file = open_file(&directory.join(&meta.directory).join(STATE_FILE))?;
    let mut bytes = Vec::new();
    (&file).take(PEEK_LEN).read_to_end(&mut bytes)?;
    if Head::peek(&bytes).is_ok() {
        file.take(MAX_STATE_LEN).read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}

fn check_block(bytes: &[u8], directory: &Path, meta: &SnapshotMeta) -> Option<BlockDefect> {
    let head = Head::peek(bytes).ok()?;
    let error = Block::decode(bytes).and_then(Block::check_hash).err()?;
    let block = InvalidBlock {
        id: meta.index,
        head,
        error,
    };
    let may_be_newer = !is_disproved_by_log(&block, parent(directory));
    Some(match block.error {
        EnvelopeError::NewerLayout { .. } if may_be_newer => BlockDefect::NewerLayout,
        EnvelopeError::Hash { .. } if may_be_newer => BlockDefect::OtherHash(block.error),
        EnvelopeError::Hash { .. } => BlockDefect::CorruptContent(block.error),
        _ if has_longer_layout(bytes) => BlockDefect::CorruptLayout(block.into_corrupt().error),
        // op-conductor encodes the block again for a snapshot, so only later damage makes a known
        // layout undecodable, and the checksum shows that. (consensus/raft_fsm.go Persist)
        _ => return None,
    })
}

/// Returns whether the log in `server_dir`, from the index of `block` on, proves that the block does
/// not belong to a hard fork. A log that cannot be read proves nothing, and has findings of its own.
fn is_disproved_by_log(block: &InvalidBlock<Index>, server_dir: &Path) -> bool {
    let Ok(mut entries) = Entries::open(server_dir, block.id) else {
        return false;
    };
    let mut compared_count = 0;
    while compared_count < MAX_COMPARED_BLOCKS
        && let Ok(Some(entry)) = entries.next_log()
    {
        let (Some(head), Some(data)) = (block_head(&entry), &entry.data) else {
            continue;
        };
        if block.is_disproved_by(&head, &Block::decode(data).and_then(Block::check_hash)) {
            return true;
        }
        compared_count += 1;
    }
    false
}
