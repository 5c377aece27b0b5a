//! Fingerprints that show whether a server's state has changed, at a cost that does not grow with
//! the log.
//!
//! A fingerprint depends only on file contents, so it holds for a copy of the volume and ignores
//! file times.
//!
//! A database of up to 1 MiB is hashed completely. Of a larger one, the fingerprint covers:
//!
//! - its length and its first MiB, which contains both meta pages. Every transaction writes a meta
//!   page with a higher transaction id (bbolt tx.go `writeMeta`), and op-conductor commits one to
//!   each database whenever it starts (raft-boltdb bolt_store.go `initialize`). So any use of the
//!   database changes the fingerprint;
//! - its last log entry. This tells apart two files that were written in one pass and have equal
//!   meta pages, because logs that end in the same entry are equal (Raft's log matching property).
//!
//! A fingerprint does not detect corruption in the middle of a large database. That is the job of
//! verification.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use crate::bolt::Reader;
use crate::durable::{open_file, sha256};
use crate::raft::{LOG_FILE, LOGS_BUCKET, META_FILE, SNAPSHOTS_DIR, STABLE_FILE, STATE_FILE};
use crate::state::dir::path_kind::{PathKind, SALVAGE_FILE};

/// The entries of a server's directory that make up its state.
pub(crate) const STATE_PARTS: [&str; 4] = [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR, SALVAGE_FILE];

/// Number of bytes that are hashed at the start of a database.
const MAX_HASHED_DATABASE_LEN: u64 = 1 << 20;
/// Number of bytes that are hashed at the start of any other file. A snapshot holds one block,
/// which is smaller.
const MAX_HASHED_FILE_LEN: u64 = 32 << 20;

/// The fingerprints of the files that make up a server's state, by their paths in the server's
/// directory.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub(crate) struct StateFingerprint {
    files: BTreeMap<String, FileFingerprint>,
}

/// The fingerprint of one file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
enum FileFingerprint {
    File {
        len: u64,
        prefix_sha256: String,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        last_entry_sha256: Option<String>,
    },
    Symlink {
        target: String,
    },
    /// The file could not be read. That does not stop a replacement, which may be the repair.
    Unreadable,
}

impl StateFingerprint {
    /// Reads the fingerprint of a state. `locate` returns the path of each of the [`STATE_PARTS`],
    /// which need not exist.
    pub(crate) fn read(locate: impl Fn(&str) -> PathBuf) -> StateFingerprint {
        let mut state = StateFingerprint::default();
        for name in [LOG_FILE, STABLE_FILE] {
            state.add(name, read_database(&locate(name)));
        }
        state.add(SALVAGE_FILE, read_small_file(&locate(SALVAGE_FILE)));
        if let Err(error) = state.add_snapshots(&locate(SNAPSHOTS_DIR)) {
            state.add(SNAPSHOTS_DIR, Err(error));
        }
        state
    }

    /// Returns whether the state has a log store or a stable store.
    pub(crate) fn has_database(&self) -> bool {
        self.paths()
            .any(|path| PathKind::from_path(path).is_database())
    }

    /// Returns whether every file could be read. Only then does equality prove anything.
    pub(crate) fn is_complete(&self) -> bool {
        self.files
            .values()
            .all(|file| *file != FileFingerprint::Unreadable)
    }

    /// Returns the paths of the files, relative to the server's directory.
    fn paths(&self) -> impl Iterator<Item = &str> {
        self.files.keys().map(String::as_str)
    }

    /// Returns whether the state has a file at `path`.
    pub(crate) fn contains(&self, path: &str) -> bool {
        self.files.contains_key(path)
    }

    /// Returns the paths of the files that differ between the two states, or that only one of them
    /// has.
    pub(crate) fn differences<'a>(&'a self, other: &'a StateFingerprint) -> Vec<&'a str> {
        let changed = self
            .paths()
            .filter(|path| self.files.get(*path) != other.files.get(*path));
        let added = other.paths().filter(|path| !self.contains(path));
        changed.chain(added).collect()
    }

    /// Returns the names of the snapshots in the directory `snapshots` that this state does not
    /// have.
    pub(crate) fn later_snapshots(&self, snapshots: &Path) -> Vec<String> {
        let mut current = StateFingerprint::default();
        // A directory that cannot be read is reported by verification.
        let _ = current.add_snapshots(snapshots);
        let known: Vec<&str> = self.snapshot_names().collect();
        let mut later: Vec<String> = current
            .snapshot_names()
            .filter(|name| !known.contains(name))
            .map(str::to_owned)
            .collect();
        later.dedup();
        later
    }

    fn snapshot_names(&self) -> impl Iterator<Item = &str> {
        self.paths().filter_map(|path| path.split('/').nth(1))
    }

    /// Records the fingerprint of `path`. A missing file is omitted, and any other error marks the
    /// file as unreadable.
    fn add(&mut self, path: &str, fingerprint: io::Result<FileFingerprint>) {
        let fingerprint = match fingerprint {
            Ok(fingerprint) => fingerprint,
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
                ) =>
            {
                return;
            }
            Err(_) => FileFingerprint::Unreadable,
        };
        self.files.insert(path.to_owned(), fingerprint);
    }

    /// Adds the files that Raft reads. It skips every entry that is not a directory
    /// (file_snapshot.go `getSnapshots`).
    fn add_snapshots(&mut self, directory: &Path) -> io::Result<()> {
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            let snapshot = format!("{SNAPSHOTS_DIR}/{}", entry.file_name().display());
            if PathKind::from_path(&snapshot) != PathKind::Snapshot || !entry.file_type()?.is_dir()
            {
                continue;
            }
            for name in [META_FILE, STATE_FILE] {
                self.add(
                    &format!("{snapshot}/{name}"),
                    read_small_file(&entry.path().join(name)),
                );
            }
        }
        Ok(())
    }
}

/// Reads the fingerprint of a database, as the module documentation describes.
fn read_database(path: &Path) -> io::Result<FileFingerprint> {
    let file = open_file(path)?;
    let len = file.metadata()?.len();
    let prefix_sha256 = hash_prefix(&file, MAX_HASHED_DATABASE_LEN)?;
    let last_entry_sha256 = if len > MAX_HASHED_DATABASE_LEN {
        hash_last_entry(file)
    } else {
        None
    };
    Ok(FileFingerprint::File {
        len,
        prefix_sha256,
        last_entry_sha256,
    })
}

/// Reads the fingerprint of a file that is not a database. A symbolic link is not followed, because
/// a relative one leads elsewhere once its directory has been moved.
fn read_small_file(path: &Path) -> io::Result<FileFingerprint> {
    if path.is_symlink() {
        return Ok(FileFingerprint::Symlink {
            target: path.read_link()?.display().to_string(),
        });
    }
    let file = open_file(path)?;
    let len = file.metadata()?.len();
    let prefix_sha256 = hash_prefix(&file, MAX_HASHED_FILE_LEN)?;
    Ok(FileFingerprint::File {
        len,
        prefix_sha256,
        last_entry_sha256: None,
    })
}

/// Returns the SHA-256 hash of the first `max_len` bytes of `file`.
fn hash_prefix(file: &File, max_len: u64) -> io::Result<String> {
    let mut prefix = Vec::new();
    file.take(max_len).read_to_end(&mut prefix)?;
    Ok(sha256(prefix))
}

/// Returns the hash of the last log entry, or `None` if the database has none or is corrupt on the
/// way to it.
fn hash_last_entry(file: File) -> Option<String> {
    let reader = Reader::open(file).ok()?;
    let bucket = reader.bucket(LOGS_BUCKET).ok()??;
    let mut cursor = bucket.cursor();
    let entry = cursor.last().ok()??;
    Some(sha256(entry.value))
}
