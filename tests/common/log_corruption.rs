//! Logs with many pages, and the single-byte corruptions that a failing disk causes in them.

use std::fs;
use std::path::Path;

use op_conductor_init::bolt::BulkWriter;
use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{AppendedAt, CONF_BUCKET, Index, LOGS_BUCKET, Log, LogType, Term};

const PAGE_SIZE: usize = 4096;
const BRANCH_FLAG: u8 = 1;
const LEAF_FLAG: u8 = 2;
/// The offsets of the flags and of the element count in a page header.
const FLAGS_OFFSET: usize = 8;
const COUNT_OFFSET: usize = 10;

/// Returns an encoded no-op entry of term 2. A few of these fill a page.
pub(crate) fn noop_entry(index: u64) -> Vec<u8> {
    let log = Log::new(
        Index(index),
        Term(2),
        LogType::Noop,
        Some(vec![7; 500].into()),
    );
    let mut value = Vec::new();
    encode_log(
        &Log {
            appended_at: AppendedAt::from_unix(1_700_000_000, 0),
            ..log
        },
        &mut value,
    );
    value
}

/// Writes a log that has these values at these indexes.
pub(crate) fn write_log(path: &Path, entries: impl IntoIterator<Item = (u64, Vec<u8>)>) {
    let mut writer = BulkWriter::new(Vec::new(), PAGE_SIZE).unwrap();
    writer.bucket(CONF_BUCKET, 0).unwrap().finish().unwrap();
    let mut logs = writer.bucket(LOGS_BUCKET, 0).unwrap();
    for (index, value) in entries {
        logs.push(&Index(index).to_key(), &value).unwrap();
    }
    logs.finish().unwrap();
    fs::write(path, writer.finish().unwrap()).unwrap();
}

/// A page of the tree of a log that [`write_log`] wrote.
#[derive(Debug, Clone, Copy)]
pub(crate) enum LogPage {
    FirstLeaf,
    LastLeaf,
    Branch,
}

/// Lowers the element count of a page by one, which hides its last element.
pub(crate) fn lower_element_count(path: &Path, target: LogPage) {
    let mut bytes = fs::read(path).unwrap();
    let flag = if matches!(target, LogPage::Branch) {
        BRANCH_FLAG
    } else {
        LEAF_FLAG
    };
    let mut pages: Vec<&mut [u8]> = Vec::new();
    for (id, page) in (0_u64..).zip(bytes.chunks_mut(PAGE_SIZE)) {
        if page[..8] == id.to_le_bytes() && page[FLAGS_OFFSET] == flag {
            pages.push(page);
        }
    }
    let position = match target {
        LogPage::FirstLeaf | LogPage::Branch => 0,
        // The very last leaf holds the buckets.
        LogPage::LastLeaf => pages.len() - 2,
    };
    pages[position][COUNT_OFFSET] -= 1;
    fs::write(path, bytes).unwrap();
}

/// Changes the state root of the block `payload` in a log, so that its hash is wrong.
pub(crate) fn corrupt_block(path: &Path, payload: &[u8]) {
    const STATE_ROOT_OFFSET: usize = 32 + 60;
    let mut bytes = fs::read(path).unwrap();
    let starts: Vec<usize> = (0..bytes.len())
        .filter(|start| bytes[*start..].starts_with(payload))
        .collect();
    assert!(!starts.is_empty(), "the block is not in {}", path.display());
    for start in starts {
        bytes[start + STATE_ROOT_OFFSET] ^= 1;
    }
    fs::write(path, bytes).unwrap();
}
