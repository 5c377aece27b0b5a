//! The format of `journal.json`, which lists the entries of a committed replacement.
//!
//! The journal is written once and records no progress. Recovery finds out how far the swap got by
//! comparing the fingerprints in the journal with the files on disk.

use std::ffi::OsStr;
use std::path::{Component, Path};

use serde::{Deserialize, Serialize};

use super::error::JournalError;
use super::fingerprint::EntryFingerprint;
use crate::text::{check_stored_json_size, check_version};

/// The current format version. Version 1 had only inodes in release 0.1.0, and full fingerprints
/// in 0.2.0.
const VERSION: u32 = 2;

/// The size limit of a journal. It is enough for 10,000 servers with the longest possible names.
pub(super) const MAX_JOURNAL_LEN: u64 = 16 << 20;

/// The description of a committed replacement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Journal {
    version: u32,
    /// The name of the directory that will preserve the old entries. A suffix is added if the name
    /// is taken.
    pub replaced: String,
    /// The entries, in the order in which they are swapped.
    pub entries: Vec<JournalEntry>,
}

/// A file or directory that a replacement creates, replaces or removes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct JournalEntry {
    /// The path relative to the output directory: `name`, or `parent/name` for an entry in a
    /// subdirectory that is not replaced itself.
    pub name: String,
    /// The fingerprint of the new version, or `None` if the entry is only removed. The key is
    /// required, so that a corrupt journal is not mistaken for a removal.
    #[serde(deserialize_with = "Option::deserialize")]
    pub new: Option<EntryFingerprint>,
    /// The fingerprint of the old version, or `None` if the entry did not exist.
    pub old: Option<EntryFingerprint>,
}

impl JournalEntry {
    /// Returns whether the entry is the directory of the server `id`, or lies in that directory.
    pub(crate) fn belongs_to(&self, id: &str) -> bool {
        self.name == id || self.parent_name() == Some(id)
    }

    /// Returns whether the entry is removed without a new version taking its place.
    pub(super) fn is_removal(&self) -> bool {
        self.new.is_none()
    }

    /// Returns the subdirectory that contains the entry, or `None` for a top-level entry.
    pub(super) fn parent_name(&self) -> Option<&str> {
        self.name.split_once('/').map(|(parent, _)| parent)
    }

    /// Returns the last component of the entry's path.
    pub(super) fn file_name(&self) -> &str {
        self.name
            .split_once('/')
            .map_or(&self.name, |(_, name)| name)
    }
}

impl Journal {
    pub(super) fn new(replaced: String, entries: Vec<JournalEntry>) -> Journal {
        Journal {
            version: VERSION,
            replaced,
            entries,
        }
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        serde_json::to_vec_pretty(self).expect("a journal has only strings and numbers")
    }

    /// Decodes a journal, and rejects any name that could escape from the output directory.
    pub(super) fn decode(bytes: &[u8]) -> Result<Journal, JournalError> {
        check_version(bytes, VERSION)?;
        check_stored_json_size(bytes).map_err(JournalError::Json)?;
        let journal: Journal = serde_json::from_slice(bytes).map_err(JournalError::Json)?;

        for entry in &journal.entries {
            if !is_entry_name(&entry.name) {
                return Err(JournalError::Name {
                    name: entry.name.clone(),
                });
            }
        }
        if !is_single_component(&journal.replaced) {
            return Err(JournalError::Name {
                name: journal.replaced,
            });
        }
        Ok(journal)
    }
}

/// Returns whether `name` is a valid name of an entry, which has one or two normal components.
pub(crate) fn is_entry_name(name: &str) -> bool {
    match name.split_once('/') {
        Some((parent, file_name)) => is_single_component(parent) && is_single_component(file_name),
        None => is_single_component(name),
    }
}

/// Returns whether `name` is a plain file name: not empty, not `.` or `..`, and without a slash.
fn is_single_component(name: &str) -> bool {
    let mut components = Path::new(name).components();
    components.next() == Some(Component::Normal(OsStr::new(name))) && components.next().is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Encodes and decodes a journal that has one entry.
    fn round_trip(entry_name: &str, replaced: &str) -> Result<Journal, JournalError> {
        let new = EntryFingerprint {
            inode: 1,
            file_count: 1,
            total_len: 0,
            written_ns: None,
        };
        let entry = JournalEntry {
            name: entry_name.to_owned(),
            new: Some(new),
            old: None,
        };
        Journal::decode(&Journal::new(replaced.to_owned(), vec![entry]).encode())
    }

    #[test]
    fn names_that_escape_the_directory_are_rejected() {
        assert!(round_trip("a", ".replaced-1").is_ok());
        assert!(round_trip("a/b", ".replaced-1").is_ok());

        for invalid in [
            "", ".", "..", "../a", "a/..", "a/b/c", "a/b", "/a", "a/", "a//b",
        ] {
            let expected = JournalError::Name {
                name: invalid.to_owned(),
            }
            .to_string();
            assert_eq!(round_trip("a", invalid).unwrap_err().to_string(), expected);
            // Two components are valid for an entry.
            if invalid != "a/b" {
                assert_eq!(
                    round_trip(invalid, ".replaced-1").unwrap_err().to_string(),
                    expected
                );
            }
        }
    }

    #[test]
    fn newer_version_is_rejected() {
        let newer = br#"{"version":3,"replaced":"a","entries":{}}"#;
        assert!(matches!(
            Journal::decode(newer),
            Err(JournalError::Newer(_))
        ));
    }
}
