//! Logs of raft that op-conductor doesn't write, but forks of it. Beside them is often a
//! raft-log.db from before, which nobody has written to since.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fmt;
use std::fs::{self, Metadata};
use std::io::Read;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use super::path_kind::{OTHER_STORES, Part, is_empty};
use crate::durable::open_file;
use crate::raft::{LOG_FILE, STABLE_FILE};
use crate::report::{Finding, FindingId};

/// Directories in which a store may have its files: itself, and those of etcd's server.
const PLACES: [&str; 3] = ["", "wal", "member/wal"];
/// Files whose times differ by less may have been copied one after the other.
const LONGEST_COPY: Duration = Duration::from_hours(24);
/// Names in a directory that are looked at.
const MOST_NAMES: usize = 10_000;

/// A log of raft beside op-conductor's own, or in its place.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OtherStore {
    /// The file or directory.
    pub path: PathBuf,
    /// The software that writes it.
    pub writer: StoreWriter,
}

/// Software that writes a log of raft.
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
    /// Known by its name alone.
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

impl fmt::Display for OtherStore {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({})", self.path.display(), self.writer)
    }
}

impl OtherStore {
    /// The store of a fork of op-conductor in a server's directory, if there is one. What may not
    /// be read has none, nor what is left over.
    pub(super) fn find(directory: &Path) -> Option<OtherStore> {
        OtherStore::all(directory)
            .into_iter()
            .find(|store| !store.is_left_over(directory))
    }

    fn is_left_over(&self, directory: &Path) -> bool {
        is_long_after(&directory.join(LOG_FILE), &self.path)
    }

    /// Whether op-conductor's own log is older, so that nobody uses it any more.
    pub(super) fn is_newer(&self, directory: &Path) -> bool {
        written_at(&self.path) >= written_at(&directory.join(LOG_FILE))
    }

    fn all(directory: &Path) -> Vec<OtherStore> {
        let found = names_in(directory).into_iter().filter_map(|name| {
            let path = directory.join(&name);
            match Part::of(&name) {
                Part::OtherStore if is_named_store(&path) => {
                    let writer = writer_of(&path).unwrap_or(StoreWriter::Unknown);
                    Some(OtherStore { path, writer })
                }
                Part::Foreign => writer_of(&path).map(|writer| OtherStore { path, writer }),
                _ => None,
            }
        });
        found.collect()
    }
}

/// Findings about stores that are left over, and about unknown files that may be one in use.
pub(super) fn check(directory: &Path) -> Vec<Finding> {
    let stores = OtherStore::all(directory);
    let finding = |name: OsString| {
        let path = directory.join(&name);
        let finding = match stores.iter().find(|store| store.path == path) {
            Some(store) if store.is_left_over(directory) => {
                let message = format!(
                    "this Raft log in another store ({}) is no longer in use, because raft-log.db was written much later",
                    store.writer
                );
                let hint = "move the unused store out of the server's directory, so that it is not mistaken for the current log";
                Finding::note(FindingId::AbandonedStore, message).hint(hint)
            }
            None if Part::of(&name) == Part::Foreign
                && is_long_after(&path, &directory.join(LOG_FILE))
                && !is_for_people(&path) =>
            {
                let message = "this unknown file was written at least a day after raft-log.db, so a fork of op-conductor may be storing the server's log in it";
                Finding::warning(FindingId::UnknownFileNewerThanLog, message)
                    .hint("before you rely on this state, find out which program writes the file")
            }
            _ => return None,
        };
        Some(finding.in_file(&name.to_string_lossy()))
    };
    names_in(directory)
        .into_iter()
        .filter_map(finding)
        .collect()
}

/// Whether it is a log or a note: by a word of its name, or because it is text other than JSON.
fn is_for_people(path: &Path) -> bool {
    let name = path
        .file_name()
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase();
    let is_named = name
        .split('.')
        .any(|word| ["log", "logs", "out", "notes", "peers"].contains(&word));
    let mut start = Vec::new();
    let is_read = open_file(path)
        .and_then(|file| file.take(512).read_to_end(&mut start))
        .is_ok();
    let is_text = start
        .iter()
        .all(|byte| !byte.is_ascii_control() || byte.is_ascii_whitespace() || *byte == 0x1b);
    is_named || is_read && is_text && !start.trim_ascii_start().starts_with(b"{")
}

/// Whether `path` was written after `other`, by more than copying both takes.
fn is_long_after(path: &Path, other: &Path) -> bool {
    let since = written_at(path)
        .zip(written_at(other))
        .and_then(|(it, other)| it.duration_since(other).ok());
    since.is_some_and(|since| since >= LONGEST_COPY)
}

/// Time at which a file, or one of a store's, was last written to.
fn written_at(path: &Path) -> Option<SystemTime> {
    let modified = |path: &Path| {
        path.metadata()
            .ok()
            .filter(Metadata::is_file)?
            .modified()
            .ok()
    };
    let inner = PLACES.iter().map(|place| path.join(place));
    let files = inner.flat_map(|place| {
        names_in(&place)
            .into_iter()
            .map(move |name| place.join(name))
    });
    files
        .filter_map(|file| modified(&file))
        .chain(modified(path))
        .max()
}

/// Whether the directory `path` has a store whose name says that it has a server's log.
pub(super) fn has_named_store(path: &Path) -> bool {
    OTHER_STORES
        .iter()
        .any(|name| is_named_store(&path.join(name)))
}

/// Whether `path` is such a store. An empty one beside op-conductor's own log is none; alone it may
/// be where a volume isn't mounted.
pub(super) fn is_named_store(path: &Path) -> bool {
    matches!(path.file_name().map(Part::of), Some(Part::OtherStore))
        && path.exists()
        && !is_server(path)
        && !(is_void(path) && path.with_file_name(LOG_FILE).exists())
}

/// Whether it is an empty directory or file.
fn is_void(path: &Path) -> bool {
    is_empty(path)
        || path
            .metadata()
            .is_ok_and(|metadata| metadata.is_file() && metadata.len() == 0)
}

/// Whether it is a server's directory, of one with an odd name.
fn is_server(path: &Path) -> bool {
    [LOG_FILE, STABLE_FILE]
        .iter()
        .any(|name| path.join(name).exists())
}

fn writer_of(path: &Path) -> Option<StoreWriter> {
    if path.is_dir() {
        return PLACES
            .iter()
            .find_map(|place| writer_by_names(&names_in(&path.join(place))));
    }
    if path.ends_with("raft-store.json") {
        return Some(StoreWriter::ConductorRs);
    }
    // sqlite.org/fileformat2.html, The Database Header
    const MAGIC: &[u8; 16] = b"SQLite format 3\0";
    let mut start = [0; MAGIC.len()];
    let read = open_file(path).and_then(|mut file| file.read_exact(&mut start));
    (read.is_ok() && start == *MAGIC).then_some(StoreWriter::Sqlite)
}

/// The software whose files have these names.
fn writer_by_names(names: &BTreeSet<OsString>) -> Option<StoreWriter> {
    let has =
        |is_one: &dyn Fn(&str) -> bool| names.iter().filter_map(|name| name.to_str()).any(is_one);
    // hashicorp/raft-wal metadb/metadb.go FileName, segment/filer.go segmentFileNamePattern
    if has(&|name| name == "wal-meta.db" || name.len() == 41 && name.ends_with(".wal")) {
        return Some(StoreWriter::RaftWal);
    }
    // etcd server/storage/wal/util.go walName
    if has(&|name| name.len() == 37 && name.ends_with(".wal")) {
        return Some(StoreWriter::Etcd);
    }
    // dgraph-io/badger key_registry.go, value.go
    if has(&|name| name == "KEYREGISTRY" || name.ends_with(".vlog")) {
        return Some(StoreWriter::Badger);
    }
    // google/leveldb filename.cc; Pebble names its marker otherwise: vfs/atomicfs/marker.go
    if has(&|name| name.starts_with("MANIFEST-"))
        && has(&|name| name == "CURRENT" || name.starts_with("marker."))
    {
        return Some(StoreWriter::LevelDb);
    }
    has(&|name| name == "data.mdb").then_some(StoreWriter::Lmdb)
}

fn names_in(path: &Path) -> BTreeSet<OsString> {
    let entries = fs::read_dir(path).into_iter().flatten().flatten();
    entries
        .take(MOST_NAMES)
        .map(|entry| entry.file_name())
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The other store that is found in a server's directory with raft-log.db and these files.
    fn found(files: &[(&str, &[u8])]) -> Option<(String, StoreWriter)> {
        let temp = tempfile::tempdir().unwrap();
        for (name, bytes) in files.iter().chain([&("raft-log.db", &b"log"[..])]) {
            let path = temp.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, bytes).unwrap();
        }
        let store = OtherStore::find(temp.path())?;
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

    #[test]
    fn stores_of_forks_are_known_by_their_names_or_files() {
        let said = |name: &str, writer| Some((name.to_owned(), writer));
        assert_eq!(
            found(&[("raft-wal/x", b"")]),
            said("raft-wal", StoreWriter::Unknown)
        );
        let segment = ("log/00000000000000000001-0000000000000000.wal", &b""[..]);
        assert_eq!(found(&[segment]), said("log", StoreWriter::RaftWal));
        let etcd = (
            "etcd/member/wal/0000000000000000-0000000000000000.wal",
            &b""[..],
        );
        assert_eq!(found(&[etcd]), said("etcd", StoreWriter::Etcd));
        assert_eq!(
            found(&[("p/CURRENT", b""), ("p/MANIFEST-000001", b"")]),
            said("p", StoreWriter::LevelDb)
        );
        assert_eq!(
            found(&[("b/MANIFEST", b""), ("b/000000.vlog", b"")]),
            said("b", StoreWriter::Badger)
        );
        assert_eq!(
            found(&[("mdb/data.mdb", b"")]),
            said("mdb", StoreWriter::Lmdb)
        );
        assert_eq!(
            found(&[("log.sqlite", b"SQLite format 3\0...")]),
            said("log.sqlite", StoreWriter::Sqlite)
        );
    }

    #[test]
    fn what_people_keep_there_is_no_store() {
        let files = [
            ("raft-log.db.bak", &b"log"[..]),
            ("old/raft-log.db", b"log"),
            ("jwt.hex", b"secret"),
            ("snapshots/1-2-3/state.bin", b"x"),
            // A server that somebody called so, and this is the directory of all servers.
            ("raft-wal/raft-log.db", b"log"),
        ];
        assert_eq!(found(&files), None);
    }
}
