//! Fingerprints by which recovery recognizes the old and the new version of an entry.
//!
//! An inode number alone is not enough, because it changes when the volume is copied.

use std::io;

use rustix::fs::{FileType, Stat};
use serde::{Deserialize, Serialize};

use super::disk::EntryRef;
use super::error::{Error, IoError};

/// The maximum depth of the directories that contribute to a fingerprint.
const MAX_DEPTH: u32 = 64;

const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// A summary of the metadata of a file or directory tree. It is stored in the journal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Recorded")]
pub(crate) struct EntryFingerprint {
    /// The inode number of the entry. A copy has a different one.
    pub inode: u64,
    /// The number of files and directories, including the entry itself. It is 0 if the journal
    /// recorded only the inode.
    pub file_count: u64,
    /// The total size of all regular files, in bytes.
    pub total_len: u64,
    /// The latest modification time of a regular file, in nanoseconds since the Unix epoch. A copy
    /// of the volume preserves it. It is `None` if there are no regular files.
    pub written_ns: Option<i64>,
}

/// The encodings of a fingerprint in a journal.
#[derive(Deserialize)]
#[serde(untagged)]
enum Recorded {
    /// Release 0.1.0 recorded only the inode.
    InodeOnly(u64),
    Full {
        inode: u64,
        file_count: u64,
        total_len: u64,
        written_ns: Option<i64>,
    },
}

impl From<Recorded> for EntryFingerprint {
    fn from(recorded: Recorded) -> EntryFingerprint {
        match recorded {
            Recorded::InodeOnly(inode) => EntryFingerprint::from_inode(inode),
            Recorded::Full {
                inode,
                file_count,
                total_len,
                written_ns,
            } => EntryFingerprint {
                inode,
                file_count,
                total_len,
                written_ns,
            },
        }
    }
}

impl EntryFingerprint {
    fn from_inode(inode: u64) -> EntryFingerprint {
        EntryFingerprint {
            inode,
            file_count: 0,
            total_len: 0,
            written_ns: None,
        }
    }

    /// Computes the fingerprint of `entry` if it exists. Symbolic links are not followed.
    pub(super) fn compute(entry: EntryRef<'_>) -> Result<Option<EntryFingerprint>, Error> {
        let Some(stat) = entry.directory.lstat(entry.name)? else {
            return Ok(None);
        };
        let mut fingerprint = EntryFingerprint::from_inode(stat.st_ino);
        fingerprint.add_tree(entry, &stat, MAX_DEPTH)?;
        Ok(Some(fingerprint))
    }

    /// Returns whether the entry has the same content as `recorded`, according to metadata alone.
    pub(super) fn matches_content(&self, recorded: &EntryFingerprint) -> bool {
        if recorded.file_count == 0 {
            return self.inode == recorded.inode;
        }
        // Some tools, such as tar, truncate times to seconds when they copy a file.
        let truncated_ns = recorded
            .written_ns
            .map(|nanos| nanos - nanos % NANOS_PER_SECOND);
        let has_same_time =
            self.written_ns == recorded.written_ns || self.written_ns == truncated_ns;
        has_same_time
            && self.file_count == recorded.file_count
            && self.total_len == recorded.total_len
    }

    /// Adds `entry`, whose metadata is `stat`, and everything below it to the totals.
    fn add_tree(
        &mut self,
        entry: EntryRef<'_>,
        stat: &Stat,
        remaining_depth: u32,
    ) -> Result<(), IoError> {
        self.file_count += 1;
        match FileType::from_raw_mode(stat.st_mode) {
            FileType::RegularFile => {
                self.total_len += u64::try_from(stat.st_size).unwrap_or_default();
                self.written_ns = self.written_ns.max(Some(mtime_ns(stat)));
            }
            FileType::Directory if remaining_depth > 0 => {
                let directory = match entry.directory.child(entry.name) {
                    Ok(directory) => directory,
                    // Recovery skips an unreadable directory too, so the fingerprints still match.
                    Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Ok(()),
                    Err(error) => return Err(error),
                };
                for (name, _) in directory.entries()? {
                    if let Some(stat) = directory.lstat(&name)? {
                        self.add_tree(
                            EntryRef::new(&directory, &name),
                            &stat,
                            remaining_depth - 1,
                        )?;
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}

/// Returns the modification time in nanoseconds since the Unix epoch.
fn mtime_ns(stat: &Stat) -> i64 {
    let subsecond_ns = i64::try_from(stat.st_mtime_nsec).unwrap_or_default();
    stat.st_mtime
        .saturating_mul(NANOS_PER_SECOND)
        .saturating_add(subsecond_ns)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::durable::Directory;

    /// Raft creates no deeply nested directories, and the traversal must terminate.
    #[test]
    fn fingerprint_stops_at_depth_limit() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("x/".repeat(70))).unwrap();
        let directory = Directory::open(dir.path()).unwrap();

        let fingerprint = EntryFingerprint::compute(EntryRef::new(&directory, "x"))
            .unwrap()
            .unwrap();
        assert_eq!(fingerprint.file_count, 65);
        assert_eq!(fingerprint.written_ns, None);
    }
}
