//! Detects Raft log stores that are written by forks of op-conductor.
//!
//! Such a server often still has an outdated raft-log.db from before it switched stores.

use std::collections::BTreeSet;
use std::ffi::{OsStr, OsString};
use std::fmt;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use super::path_kind::{FOREIGN_STORE_NAMES, PathKind, is_empty_dir, readable_entries};
use crate::durable::{Presence, open_file, presence};
use crate::raft::{LOG_FILE, STABLE_FILE};
use crate::report::{Finding, FindingId};

/// The directories in which a store may keep its files: the store itself, and those that etcd uses.
const STORE_SUBDIRS: [&str; 3] = ["", "wal", "member/wal"];
/// Two files whose modification times are closer than this may have been copied one after the
/// other, so their order proves nothing.
const MAX_COPY_DURATION: Duration = Duration::from_hours(24);
/// Maximum number of names that are read from one directory.
const MAX_LISTED_NAMES: usize = 10_000;

/// The first bytes of a SQLite database. (sqlite.org/fileformat2.html, The Database Header)
const SQLITE_MAGIC: &[u8; 16] = b"SQLite format 3\0";
/// The number of bytes that are read to decide whether a file contains text.
const TEXT_SAMPLE_LEN: u64 = 512;

/// The length of the name of a raft-wal segment, `<20 digits>-<16 digits>.wal`.
const RAFT_WAL_SEGMENT_NAME_LEN: usize = 41;

/// The length of the name of an etcd segment, `<16 digits>-<16 digits>.wal`.
const ETCD_SEGMENT_NAME_LEN: usize = 37;

/// The control character that starts a terminal color code in a program's log.
const ESCAPE: u8 = 0x1b;

/// A Raft log store that exists next to raft-log.db or instead of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForeignStore {
    /// The file or directory of the store.
    pub path: PathBuf,
    /// The software that writes the store.
    pub writer: StoreWriter,
}

/// Software that can store a Raft log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum StoreWriter {
    /// hashicorp/raft-wal.
    RaftWal,
    /// etcd's write-ahead log.
    Etcd,
    /// LevelDB, or one of its successors: Pebble and RocksDB.
    LevelDb,
    /// Badger.
    Badger,
    /// LMDB, as in raft-mdb.
    Lmdb,
    /// SQLite.
    Sqlite,
    /// conductor-rs, an op-conductor in Rust.
    ConductorRs,
    /// A store that is recognized only by its name.
    Unknown,
}

impl fmt::Display for StoreWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            StoreWriter::RaftWal => "hashicorp/raft-wal",
            StoreWriter::Etcd => "etcd's write-ahead log",
            StoreWriter::LevelDb => "LevelDB, Pebble or RocksDB",
            StoreWriter::Badger => "Badger",
            StoreWriter::Lmdb => "LMDB",
            StoreWriter::Sqlite => "SQLite",
            StoreWriter::ConductorRs => "conductor-rs",
            StoreWriter::Unknown => "a store other than raft-boltdb",
        })
    }
}

impl fmt::Display for ForeignStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.path.display(), self.writer)
    }
}

impl ForeignStore {
    /// Returns the foreign store that is in use in the server directory `directory`. Unreadable and
    /// abandoned stores are ignored.
    pub(crate) fn find(directory: &Path) -> Option<ForeignStore> {
        ForeignStore::find_all(directory)
            .into_iter()
            .find(|store| !store.is_abandoned(directory))
    }

    /// Returns whether raft-log.db was written at least [`MAX_COPY_DURATION`] later than this
    /// store.
    ///
    /// A server that has returned from a fork to upstream op-conductor keeps the fork's store, but
    /// writes only raft-log.db. For the first day after that, in a copy that has lost its file
    /// times, or if a time cannot be read, the store still counts as in use.
    fn is_abandoned(&self, directory: &Path) -> bool {
        is_much_newer(&directory.join(LOG_FILE), &self.path)
    }

    /// Returns whether raft-log.db has not been written since this store was.
    pub(crate) fn is_at_least_as_new_as_log(&self, directory: &Path) -> bool {
        last_modified(&self.path) >= last_modified(&directory.join(LOG_FILE))
    }

    /// Returns all foreign stores in the server directory `directory`, including abandoned ones.
    fn find_all(directory: &Path) -> Vec<ForeignStore> {
        let mut stores = Vec::new();
        for name in list_names(directory) {
            let path = directory.join(&name);
            let writer = match PathKind::from_path(&name) {
                PathKind::OtherStore if is_named_store(&path) => {
                    Some(identify_writer(&path).unwrap_or(StoreWriter::Unknown))
                }
                PathKind::Foreign => identify_writer(&path),
                _ => None,
            };
            if let Some(writer) = writer {
                stores.push(ForeignStore { path, writer });
            }
        }
        stores
    }
}

/// Reports abandoned foreign stores, and unknown files that may be a store in use.
pub(crate) fn check(directory: &Path) -> Vec<Finding> {
    let stores = ForeignStore::find_all(directory);
    let mut findings = Vec::new();
    for name in list_names(directory) {
        let path = directory.join(&name);
        let finding = match stores.iter().find(|store| store.path == path) {
            Some(store) if store.is_abandoned(directory) => abandoned_store_finding(store),
            None if may_be_active_store(directory, &name) => unknown_file_finding(),
            _ => continue,
        };
        findings.push(finding.in_file(&name.to_string_lossy()));
    }
    findings
}

fn abandoned_store_finding(store: &ForeignStore) -> Finding {
    let message = format!(
        "this Raft log in another store ({}) is no longer in use, because raft-log.db was written \
         much later",
        store.writer
    );
    let hint = "move the unused store out of the server's directory, so that it is not mistaken \
                for the current log";
    Finding::note(FindingId::AbandonedStore, message).hint(hint)
}

fn unknown_file_finding() -> Finding {
    let message = "this unknown file was written at least a day after raft-log.db, so a fork of \
                   op-conductor may be storing the server's log in it";
    Finding::warning(FindingId::UnknownFileNewerThanLog, message)
        .hint("before you rely on this state, find out which program writes the file")
}

/// Returns whether `name` is an unknown file that is much newer than raft-log.db and is not meant
/// for human readers.
///
/// A fork with an unknown store keeps writing that file, while its old raft-log.db looks intact.
/// Any other binary file that was put there a day after the last entry matches too, so the finding
/// is only a warning. In a copy that has lost its file times, such a store goes unnoticed.
fn may_be_active_store(directory: &Path, name: &OsStr) -> bool {
    let path = directory.join(name);
    PathKind::from_path(name) == PathKind::Foreign
        && is_much_newer(&path, &directory.join(LOG_FILE))
        && !is_human_readable(&path)
}

/// Returns whether `path` is a program's log or a note: its name says so, or it starts with text
/// other than JSON.
fn is_human_readable(path: &Path) -> bool {
    let name = path
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase();
    let has_text_name = name
        .split('.')
        .any(|part| ["log", "logs", "out", "notes", "peers"].contains(&part));

    let mut prefix = Vec::new();
    let is_readable = open_file(path)
        .and_then(|file| file.take(TEXT_SAMPLE_LEN).read_to_end(&mut prefix))
        .is_ok();
    let is_text = prefix
        .iter()
        .all(|byte| !byte.is_ascii_control() || byte.is_ascii_whitespace() || *byte == ESCAPE);
    let is_json = prefix.trim_ascii_start().starts_with(b"{");
    has_text_name || (is_readable && is_text && !is_json)
}

/// Returns whether `path` was modified at least [`MAX_COPY_DURATION`] after `other`.
fn is_much_newer(path: &Path, other: &Path) -> bool {
    let (Some(time), Some(other_time)) = (last_modified(path), last_modified(other)) else {
        return false;
    };
    time.duration_since(other_time)
        .is_ok_and(|difference| difference >= MAX_COPY_DURATION)
}

/// Returns the modification time of the file `path`, or of the newest file in the store directory
/// `path`.
fn last_modified(path: &Path) -> Option<SystemTime> {
    let mut latest = None;
    for subdir in STORE_SUBDIRS {
        let directory = path.join(subdir);
        for name in list_names(&directory) {
            latest = latest.max(file_modified(&directory.join(name)));
        }
    }
    latest.max(file_modified(path))
}

/// Returns the modification time of `path` if it is a regular file.
fn file_modified(path: &Path) -> Option<SystemTime> {
    let metadata = path.metadata().ok()?;
    if metadata.is_file() {
        metadata.modified().ok()
    } else {
        None
    }
}

/// Returns whether the directory `path` contains a store with one of the [`FOREIGN_STORE_NAMES`].
pub(crate) fn has_named_store(path: &Path) -> bool {
    FOREIGN_STORE_NAMES
        .iter()
        .any(|name| is_named_store(&path.join(name)))
}

/// Returns whether `path` is a store with one of the [`FOREIGN_STORE_NAMES`].
pub(crate) fn is_named_store(path: &Path) -> bool {
    let has_store_name = path
        .file_name()
        .is_some_and(|name| PathKind::from_path(name) == PathKind::OtherStore);
    // A link to a volume that is not mounted still marks a store.
    if !has_store_name || path.symlink_metadata().is_err() {
        return false;
    }

    // This is the directory of a server whose id happens to be the name of a store.
    if has_database(path) {
        return false;
    }

    // An empty store may be the mount point of a missing volume, unless the log is next to it.
    if is_empty_file_or_dir(path) {
        return !matches!(presence(&path.with_file_name(LOG_FILE)), Ok(Presence::File));
    }
    true
}

fn is_empty_file_or_dir(path: &Path) -> bool {
    is_empty_dir(path)
        || path
            .metadata()
            .is_ok_and(|metadata| metadata.is_file() && metadata.len() == 0)
}

/// Returns whether the directory `path` contains one of op-conductor's databases.
fn has_database(path: &Path) -> bool {
    [LOG_FILE, STABLE_FILE]
        .iter()
        .any(|name| path.join(name).symlink_metadata().is_ok())
}

/// Identifies the software that wrote the file or directory `path`.
fn identify_writer(path: &Path) -> Option<StoreWriter> {
    if presence(path).ok()? == Presence::Directory {
        return STORE_SUBDIRS
            .iter()
            .find_map(|subdir| writer_from_file_names(&list_names(&path.join(subdir))));
    }
    if path.ends_with("raft-store.json") {
        return Some(StoreWriter::ConductorRs);
    }
    let mut magic = [0; SQLITE_MAGIC.len()];
    open_file(path).ok()?.read_exact(&mut magic).ok()?;
    (magic == *SQLITE_MAGIC).then_some(StoreWriter::Sqlite)
}

/// Identifies the software that creates files with these names.
fn writer_from_file_names(names: &BTreeSet<OsString>) -> Option<StoreWriter> {
    let names: Vec<&str> = names.iter().filter_map(|name| name.to_str()).collect();

    // hashicorp/raft-wal metadb/metadb.go FileName, segment/filer.go segmentFileNamePattern
    if names.contains(&"wal-meta.db")
        || names
            .iter()
            .any(|name| name.len() == RAFT_WAL_SEGMENT_NAME_LEN && name.ends_with(".wal"))
    {
        return Some(StoreWriter::RaftWal);
    }
    // etcd server/storage/wal/util.go walName
    if names
        .iter()
        .any(|name| name.len() == ETCD_SEGMENT_NAME_LEN && name.ends_with(".wal"))
    {
        return Some(StoreWriter::Etcd);
    }
    // dgraph-io/badger key_registry.go, value.go
    if names.contains(&"KEYREGISTRY") || names.iter().any(|name| name.ends_with(".vlog")) {
        return Some(StoreWriter::Badger);
    }
    // google/leveldb filename.cc. Pebble has a marker file instead of CURRENT
    // (vfs/atomicfs/marker.go).
    let has_manifest = names.iter().any(|name| name.starts_with("MANIFEST-"));
    let has_marker =
        names.contains(&"CURRENT") || names.iter().any(|name| name.starts_with("marker."));
    if has_manifest && has_marker {
        return Some(StoreWriter::LevelDb);
    }
    names.contains(&"data.mdb").then_some(StoreWriter::Lmdb)
}

/// Returns up to [`MAX_LISTED_NAMES`] names in `directory`, and ignores all errors.
fn list_names(directory: &Path) -> BTreeSet<OsString> {
    readable_entries(directory)
        .take(MAX_LISTED_NAMES)
        .map(|entry| entry.file_name())
        .collect()
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Creates a server directory with raft-log.db and `files`, and returns the name and the writer
    /// of the detected store.
    fn detect_store(files: &[(&str, &[u8])]) -> Option<(String, StoreWriter)> {
        let temp = tempfile::tempdir().unwrap();
        for (name, bytes) in files.iter().chain([&("raft-log.db", &b"log"[..])]) {
            let path = temp.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        }
        let store = ForeignStore::find(temp.path())?;
        Some((
            store
                .path
                .strip_prefix(temp.path())
                .unwrap()
                .to_str()
                .unwrap()
                .to_owned(),
            store.writer,
        ))
    }

    fn store(name: &str, writer: StoreWriter) -> Option<(String, StoreWriter)> {
        Some((name.to_owned(), writer))
    }

    #[test]
    fn foreign_stores_are_detected_by_name_or_content() {
        assert_eq!(
            detect_store(&[("raft-wal/x", b"")]),
            store("raft-wal", StoreWriter::Unknown)
        );
        let segment = ("log/00000000000000000001-0000000000000000.wal", &b""[..]);
        assert_eq!(detect_store(&[segment]), store("log", StoreWriter::RaftWal));
        let etcd = (
            "etcd/member/wal/0000000000000000-0000000000000000.wal",
            &b""[..],
        );
        assert_eq!(detect_store(&[etcd]), store("etcd", StoreWriter::Etcd));
        assert_eq!(
            detect_store(&[("p/CURRENT", b""), ("p/MANIFEST-000001", b"")]),
            store("p", StoreWriter::LevelDb)
        );
        assert_eq!(
            detect_store(&[("b/MANIFEST", b""), ("b/000000.vlog", b"")]),
            store("b", StoreWriter::Badger)
        );
        assert_eq!(
            detect_store(&[("mdb/data.mdb", b"")]),
            store("mdb", StoreWriter::Lmdb)
        );
        assert_eq!(
            detect_store(&[("log.sqlite", b"SQLite format 3\0...")]),
            store("log.sqlite", StoreWriter::Sqlite)
        );
    }

    #[test]
    fn unrelated_files_are_not_stores() {
        let files = [
            ("raft-log.db.bak", &b"log"[..]),
            ("old/raft-log.db", b"log"),
            ("jwt.hex", b"secret"),
            ("snapshots/1-2-3/state.bin", b"x"),
            // This is a server with the id "raft-wal" in a cluster directory.
            ("raft-wal/raft-log.db", b"log"),
        ];
        assert_eq!(detect_store(&files), None);
    }
}
