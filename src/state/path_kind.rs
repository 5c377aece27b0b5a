//! Meaning of each name in a server's directory. No other file has a list of these names.

use std::ffi::OsStr;
use std::io;
use std::path::Path;

use crate::durable::is_left_over;
use crate::raft::{LOG_FILE, META_FILE, SNAPSHOTS_DIR, STABLE_FILE, STATE_FILE};

/// A name that no server's directory has: fsck puts it on each volume, and only root may look into
/// it.
pub(crate) const LOST_FOUND: &str = "lost+found";
/// Name of the mark on salvaged state, beside the databases.
pub const SALVAGE_FILE: &str = "salvage.json";
/// Names of stores of raft that forks of op-conductor write. Others are known by what is in them.
pub(super) const OTHER_STORES: [&str; 4] = ["raft-wal", "etcd-raft", "raft.db", "raft-store.json"];

/// Role of an entry in a server's directory, by its path in there.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Part {
    /// The server's directory itself.
    Server,
    /// The log store, a database.
    Log,
    /// The stable store, a database.
    Stable,
    /// The directory that holds the snapshots.
    Snapshots,
    /// The directory of one snapshot.
    Snapshot,
    /// A file of a snapshot that raft reads.
    SnapshotFile,
    /// This tool's mark on salvaged state.
    SalvageMark,
    /// A log that op-conductor doesn't write, but a fork of it.
    OtherStore,
    /// `lost+found`, or something in it.
    LostFound,
    /// Left by this tool: something unfinished, or replaced state.
    LeftOver,
    /// A hidden file of somebody else.
    Hidden,
    /// Anything else.
    Foreign,
}

impl Part {
    /// The part of a server's directory that has this path. Nothing is looked at.
    pub fn of(path: impl AsRef<Path>) -> Part {
        let names: Vec<&OsStr> = path.as_ref().iter().collect();
        if names.iter().any(|name| *name == LOST_FOUND) {
            return Part::LostFound;
        }
        if names.iter().any(|name| is_left_over(name)) {
            return Part::LeftOver;
        }
        let names: Vec<&str> = names
            .iter()
            .map(|name| name.to_str().unwrap_or_default())
            .collect();
        match names.as_slice() {
            [] => Part::Server,
            [LOG_FILE] => Part::Log,
            [STABLE_FILE] => Part::Stable,
            [SNAPSHOTS_DIR] => Part::Snapshots,
            [SNAPSHOTS_DIR, _] => Part::Snapshot,
            [SNAPSHOTS_DIR, _, META_FILE | STATE_FILE] => Part::SnapshotFile,
            [SALVAGE_FILE] => Part::SalvageMark,
            [first, ..] if OTHER_STORES.contains(first) => Part::OtherStore,
            [first, ..] if first.starts_with('.') => Part::Hidden,
            _ => Part::Foreign,
        }
    }

    /// Whether it is one of the two databases.
    pub fn is_database(self) -> bool {
        matches!(self, Part::Log | Part::Stable)
    }

    /// Whether it is a file of the server's state: what raft reads, and the mark on that.
    pub fn is_file(self) -> bool {
        self.is_database() || matches!(self, Part::SnapshotFile | Part::SalvageMark)
    }

    /// Whether it is a directory that holds files of the server's state.
    pub fn is_directory(self) -> bool {
        matches!(self, Part::Server | Part::Snapshots | Part::Snapshot)
    }
}

/// Whether an entry of a server's directory, when it is a link, leads to state that would stay when
/// the directory is replaced.
pub(crate) fn is_state(name: &OsStr) -> bool {
    matches!(Part::of(name), Part::Log | Part::Stable | Part::Snapshots)
}

/// Whether a directory has nothing, or `lost+found` alone. One that can't be read may have
/// something.
pub(crate) fn is_empty(directory: &Path) -> bool {
    let entries = std::fs::read_dir(directory).and_then(Iterator::collect::<io::Result<Vec<_>>>);
    entries.is_ok_and(|entries| entries.iter().all(|entry| entry.file_name() == LOST_FOUND))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::{IdError, check_id};

    #[test]
    fn each_path_in_a_servers_directory_has_one_meaning() {
        for (path, part) in [
            ("", Part::Server),
            ("raft-log.db", Part::Log),
            ("raft-stable.db", Part::Stable),
            ("snapshots", Part::Snapshots),
            ("snapshots/1-2-3", Part::Snapshot),
            ("snapshots/1-2-3/meta.json", Part::SnapshotFile),
            ("snapshots/1-2-3/state.bin", Part::SnapshotFile),
            ("snapshots/1-2-3/notes", Part::Foreign),
            ("snapshots/lost+found", Part::LostFound),
            ("salvage.json", Part::SalvageMark),
            ("raft-wal/wal-meta.db", Part::OtherStore),
            ("etcd-raft", Part::OtherStore),
            (".replaced-20260131-235959/raft-log.db", Part::LeftOver),
            (".ssh", Part::Hidden),
            ("keys/raft-log.db", Part::Foreign),
        ] {
            assert_eq!(Part::of(path), part, "{path}");
        }
    }

    /// A directory that has one of these is taken for a server's own.
    #[test]
    fn no_server_can_have_the_name_of_a_part_of_another() {
        for name in [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR, LOST_FOUND] {
            assert_eq!(check_id(name), Err(IdError::Reserved), "{name}");
        }
    }
}
