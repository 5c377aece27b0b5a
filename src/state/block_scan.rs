//! Finds the blocks in a corrupt log store by searching its bytes, without relying on any page.

use std::os::unix::fs::FileExt;
use std::path::Path;

use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;

use super::database::store::read_committed;
use super::node::Node;
use crate::durable::open_file;
use crate::payload::Head;
use crate::raft::LOG_FILE;
use crate::raft::codec::{ENTRY_START, data_range};
use crate::report::Severity;

/// The number of bytes that are searched after each read.
const CHUNK_LEN: usize = 256 << 10;
/// The number of further bytes that are read, for an entry that starts at the end of a chunk.
const OVERLAP_LEN: usize = 32 << 10;

/// Returns whether corruption may have hidden blocks when the log of `node` was read.
pub(crate) fn may_hide_blocks(node: &Node) -> bool {
    let has_log_error = node.findings.iter().any(|finding| {
        finding.severity == Severity::Error && finding.place.file.as_deref() == Some(LOG_FILE)
    });
    // If the newer meta page is invalid, bbolt silently uses the commit before it. (bbolt db.go
    // meta)
    let has_both_metas = read_committed(&node.path.join(LOG_FILE), |reader| {
        Ok(reader.metas().slots.iter().all(Result::is_ok))
    });
    has_log_error || !matches!(has_both_metas, Ok(true))
}

/// Returns the blocks in the readable parts of the file `path`, in no particular order.
///
/// The result includes deleted entries on free pages, and hashes are not checked. An empty result
/// does not prove that the file has no block.
pub(crate) fn scan_blocks(path: &Path) -> Vec<Head> {
    let mut blocks = Vec::new();
    let Ok(file) = open_file(path) else {
        return blocks;
    };
    let file_len = file.metadata().map_or(0, |metadata| metadata.len());
    let mut buffer = vec![0; CHUNK_LEN + OVERLAP_LEN];
    let mut offset = 0;
    while offset < file_len {
        // A sparse file can be far larger than its disk, so holes are skipped where possible.
        match seek(&file, SeekFrom::Data(offset)) {
            Ok(data_offset) => offset = data_offset,
            Err(Errno::NXIO) => break,
            Err(_) => {}
        }
        // A bad sector must not hide the rest of the file.
        let len = file.read_at(&mut buffer, offset).unwrap_or(0);
        let chunk = &buffer[..len];
        for start in 0..len.min(CHUNK_LEN) {
            if chunk[start] == ENTRY_START[0] {
                blocks.extend(peek_block(&chunk[start..]));
            }
        }
        offset += CHUNK_LEN as u64;
    }
    blocks
}

/// Returns the block of the entry with which `bytes` start. The entry may be incomplete.
fn peek_block(bytes: &[u8]) -> Option<Head> {
    let data = data_range(bytes)?;
    Head::peek(bytes.get(data.start..data.end.min(bytes.len()))?).ok()
}
