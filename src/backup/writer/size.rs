//! Estimates the size of a backup, for the check of the free space and for progress reports.

use std::path::{Path, PathBuf};

use crate::state::{StateDir, Store};

/// Returns the number of bytes that a backup copies from a server's directory. Files that cannot be
/// inspected count as empty.
pub(crate) fn estimate_backup_len(dir: &StateDir) -> u64 {
    let mut total_len = 0;
    for database in [dir.log_path(), dir.stable_path()] {
        total_len += match Store::read(&database) {
            Ok(store) => store.copied_len(),
            Err(_) => file_len(&database),
        };
    }
    for snapshot in readable_entries(&dir.snapshots_path()) {
        for file in readable_entries(&snapshot) {
            total_len += file_len(&file);
        }
    }
    total_len
}

fn file_len(path: &Path) -> u64 {
    path.metadata().map_or(0, |metadata| metadata.len())
}

/// Returns the paths of the entries in `directory`, ignoring all errors.
fn readable_entries(directory: &Path) -> Vec<PathBuf> {
    match std::fs::read_dir(directory) {
        Ok(entries) => entries.flatten().map(|entry| entry.path()).collect(),
        Err(_) => Vec::new(),
    }
}
