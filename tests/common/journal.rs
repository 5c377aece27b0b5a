//! Helps tests to write the journal of an interrupted replacement.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use serde_json::{Value, json};

/// Returns the record by which a journal recognizes a file or directory, or `None` if it is
/// missing.
pub(crate) fn journal_identity(path: &Path) -> Option<Value> {
    let inode = fs::symlink_metadata(path).ok()?.ino();
    let mut totals = TreeTotals::default();
    totals.add(path);
    Some(json!({
        "inode": inode,
        "file_count": totals.file_count,
        "total_len": totals.total_len,
        "written_ns": totals.written_ns,
    }))
}

/// Totals over a directory tree.
#[derive(Default)]
struct TreeTotals {
    /// The number of files and directories.
    file_count: u64,
    total_len: u64,
    /// The latest modification time of a file.
    written_ns: Option<i64>,
}

impl TreeTotals {
    /// Adds `path` and everything below it.
    fn add(&mut self, path: &Path) {
        let metadata = fs::symlink_metadata(path).unwrap();
        self.file_count += 1;
        if metadata.is_dir() {
            for entry in fs::read_dir(path).unwrap() {
                self.add(&entry.unwrap().path());
            }
        } else {
            let modified_ns = metadata.mtime() * 1_000_000_000 + metadata.mtime_nsec();
            self.total_len += metadata.len();
            self.written_ns = self.written_ns.max(Some(modified_ns));
        }
    }
}
