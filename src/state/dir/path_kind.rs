//! Classifies the paths in a server directory by their names.

use std::ffi::OsStr;
use std::fs::{self, DirEntry};
use std::io;
use std::path::Path;

use crate::durable::is_internal_name;
use crate::raft::{LOG_FILE, META_FILE, SNAPSHOTS_DIR, STABLE_FILE, STATE_FILE};

/// The directory that fsck creates on each volume. Only root can read it, and it is never a server
/// directory.
pub(crate) const LOST_FOUND: &str = "lost+found";
/// The name of the salvage mark, which is stored next to the databases.
pub const SALVAGE_FILE: &str = "salvage.json";
/// The name of the copy mark. It is hidden, so that earlier releases ignore it.
pub(crate) const COPY_MARK_FILE: &str = ".copy.json";
/// The names of the log stores of known op-conductor forks. Other foreign stores are recognized by
/// their content.
pub(super) const FOREIGN_STORE_NAMES: [&str; 4] =
    ["raft-wal", "etcd-raft", "raft.db", "raft-store.json"];

/// The role of a path that is relative to a server directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PathKind {
    /// The server directory itself.
    Server,
    /// The log store, a database.
    Log,
    /// The stable store, a database.
    Stable,
    /// The directory that holds the snapshots.
    Snapshots,
    /// The directory of one snapshot.
    Snapshot,
    /// A snapshot file that Raft reads.
    SnapshotFile,
    /// This tool's mark on salvaged state.
    SalvageMark,
    /// The log store of an op-conductor fork, or a path in it.
    OtherStore,
    /// `lost+found`, or a path in it.
    LostFound,
    /// Unfinished work or replaced state that this tool has left behind.
    LeftOver,
    /// A hidden file of another program, or this tool's mark on copied state.
    Hidden,
    /// Anything else.
    Foreign,
}

impl PathKind {
    /// Classifies `path`, which is relative to a server directory, without accessing the file
    /// system.
    pub(crate) fn from_path(path: impl AsRef<Path>) -> PathKind {
        let names: Vec<&OsStr> = path.as_ref().iter().collect();
        if names.iter().any(|name| *name == LOST_FOUND) {
            return PathKind::LostFound;
        }
        if names.iter().any(|name| is_internal_name(name)) {
            return PathKind::LeftOver;
        }
        let names: Vec<&str> = names
            .iter()
            .map(|name| name.to_str().unwrap_or_default())
            .collect();
        match names.as_slice() {
            [] => PathKind::Server,
            [LOG_FILE] => PathKind::Log,
            [STABLE_FILE] => PathKind::Stable,
            [SNAPSHOTS_DIR] => PathKind::Snapshots,
            [SNAPSHOTS_DIR, _] => PathKind::Snapshot,
            [SNAPSHOTS_DIR, _, META_FILE | STATE_FILE] => PathKind::SnapshotFile,
            [SALVAGE_FILE] => PathKind::SalvageMark,
            [first, ..] if FOREIGN_STORE_NAMES.contains(first) => PathKind::OtherStore,
            [first, ..] if first.starts_with('.') => PathKind::Hidden,
            _ => PathKind::Foreign,
        }
    }

    /// Returns whether this is one of the two databases.
    pub(crate) fn is_database(self) -> bool {
        matches!(self, PathKind::Log | PathKind::Stable)
    }

    /// Returns whether this is a state file: one that Raft reads, or the salvage mark.
    pub(crate) fn is_state_file(self) -> bool {
        self.is_database() || matches!(self, PathKind::SnapshotFile | PathKind::SalvageMark)
    }

    /// Returns whether this is a directory that holds state files.
    pub(crate) fn is_state_directory(self) -> bool {
        matches!(
            self,
            PathKind::Server | PathKind::Snapshots | PathKind::Snapshot
        )
    }
}

/// Returns whether `name` is a database or the snapshots directory. If such an entry is a symbolic
/// link, replacing the server directory would leave the old state at the link's target.
pub(crate) fn is_raft_storage(name: &OsStr) -> bool {
    matches!(
        PathKind::from_path(name),
        PathKind::Log | PathKind::Stable | PathKind::Snapshots
    )
}

/// Returns whether `directory` is readable and contains nothing but `lost+found`.
pub(crate) fn is_empty_dir(directory: &Path) -> bool {
    let entries = fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    entries.is_ok_and(|entries| entries.iter().all(|entry| entry.file_name() == LOST_FOUND))
}

/// Returns the entries of `directory`, and ignores all errors.
pub(crate) fn readable_entries(directory: &Path) -> impl Iterator<Item = DirEntry> + use<> {
    fs::read_dir(directory).into_iter().flatten().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::{NameError, check_id};

    #[test]
    fn paths_are_classified_by_name() {
        for (path, kind) in [
            ("", PathKind::Server),
            ("raft-log.db", PathKind::Log),
            ("raft-stable.db", PathKind::Stable),
            ("snapshots", PathKind::Snapshots),
            ("snapshots/1-2-3", PathKind::Snapshot),
            ("snapshots/1-2-3/meta.json", PathKind::SnapshotFile),
            ("snapshots/1-2-3/state.bin", PathKind::SnapshotFile),
            ("snapshots/1-2-3/notes", PathKind::Foreign),
            ("snapshots/lost+found", PathKind::LostFound),
            ("salvage.json", PathKind::SalvageMark),
            ("raft-wal/wal-meta.db", PathKind::OtherStore),
            ("etcd-raft", PathKind::OtherStore),
            (".replaced-20260131-235959/raft-log.db", PathKind::LeftOver),
            (".ssh", PathKind::Hidden),
            ("keys/raft-log.db", PathKind::Foreign),
        ] {
            assert_eq!(PathKind::from_path(path), kind, "{path}");
        }
    }

    /// A directory that contains one of these names is treated as a server directory.
    #[test]
    fn state_file_names_are_not_valid_server_ids() {
        for name in [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR, LOST_FOUND] {
            assert_eq!(check_id(name), Err(NameError::Reserved), "{name}");
        }
    }
}
