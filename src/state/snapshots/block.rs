//! Checks the block in a snapshot by its content and by the log that follows it.
//!
//! The checksum of the snapshot says nothing about the block, because op-conductor computes it over
//! whatever block it holds.

use std::io;
use std::path::Path;

use super::content::read_block;
use crate::durable::parent;
use crate::payload::{Block, EnvelopeError, Head, InvalidBlock, has_longer_layout};
use crate::raft::{Index, SnapshotMeta};
use crate::state::entries::{Entries, block_head};

/// The most blocks of the log that a snapshot's block is compared with. One intact block decides.
const MAX_COMPARED_BLOCKS: usize = 64;

/// The reason why the block in a snapshot fails its check.
#[derive(Debug)]
pub(in crate::state) enum BlockDefect {
    NewerLayout,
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
    let bytes = read_block(&directory.join(&meta.directory))?;
    Ok(check_block(&bytes, directory, meta))
}

/// Returns whether the snapshot in the directory `snapshot` has a block in a longer layout than the
/// known ones. The block is not hashed.
pub(super) fn has_newer_layout(snapshot: &Path) -> io::Result<bool> {
    Ok(is_newer_layout(&read_block(snapshot)?))
}

/// No known release writes a longer layout into a snapshot, whatever its log holds, because
/// op-conductor encodes the block again. (consensus/raft_fsm.go Persist)
fn is_newer_layout(bytes: &[u8]) -> bool {
    has_longer_layout(bytes) && Block::check_offsets(bytes).is_ok()
}

fn check_block(bytes: &[u8], directory: &Path, meta: &SnapshotMeta) -> Option<BlockDefect> {
    if is_newer_layout(bytes) {
        return Some(BlockDefect::NewerLayout);
    }
    let block = InvalidBlock {
        id: meta.index,
        head: Head::peek(bytes).ok()?,
        error: Block::decode(bytes).ok()?.check_hash().err()?,
    };
    if !matches!(block.error, EnvelopeError::Hash { .. }) {
        return None;
    }
    Some(if is_disproved_by_log(&block, parent(directory)) {
        BlockDefect::CorruptContent(block.error)
    } else {
        BlockDefect::OtherHash(block.error)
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
