//! Identity by which an entry is recognized after a crash, also in a copy of the volume, where its
//! inode is another.

use std::ffi::OsStr;
use std::io;

use rustix::fs::{FileType, Stat};
use serde::{Deserialize, Serialize};

use super::directory::Directory;
use super::disk::At;
use super::error::{Error, IoError};

/// Directories within directories that are counted.
const MOST_DEPTH: u32 = 64;

/// In nanoseconds.
const SECOND: i64 = 1_000_000_000;

/// A file or directory as it was when a replacement was decided.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Recorded")]
pub(crate) struct Identity {
    /// Its inode. A copy has another one.
    pub inode: u64,
    /// Number of files and directories, itself included; 0 when only the inode was recorded.
    pub file_count: u64,
    /// Bytes of all regular files.
    pub total_len: u64,
    /// Time at which the newest regular file was written, in nanoseconds since 1970. A copy of a
    /// volume keeps it.
    pub written_ns: Option<i64>,
}

/// An identity in a journal.
#[derive(Deserialize)]
#[serde(untagged)]
enum Recorded {
    /// All that 0.1.0 wrote.
    Inode(u64),
    Whole {
        inode: u64,
        file_count: u64,
        total_len: u64,
        written_ns: Option<i64>,
    },
}

impl From<Recorded> for Identity {
    fn from(recorded: Recorded) -> Identity {
        match recorded {
            Recorded::Inode(inode) => Identity {
                inode,
                file_count: 0,
                total_len: 0,
                written_ns: None,
            },
            Recorded::Whole {
                inode,
                file_count,
                total_len,
                written_ns,
            } => Identity {
                inode,
                file_count,
                total_len,
                written_ns,
            },
        }
    }
}

impl Identity {
    /// Identity of the present entry, if there is one. A symbolic link is itself.
    pub(super) fn of(at: At<'_>) -> Result<Option<Identity>, Error> {
        let Some(stat) = at.directory.look_at(at.name)? else {
            return Ok(None);
        };
        let mut identity = Identity {
            inode: stat.st_ino,
            file_count: 0,
            total_len: 0,
            written_ns: None,
        };
        identity.add(at.directory, at.name, &stat, MOST_DEPTH)?;
        Ok(Some(identity))
    }

    /// Whether it has the files of the recorded one, as far as that can be seen without reading
    /// them.
    pub(super) fn has_contents_of(&self, recorded: &Identity) -> bool {
        if recorded.file_count == 0 {
            return self.inode == recorded.inode;
        }
        // Some copies keep full seconds only, tar's among them.
        let in_seconds = recorded
            .written_ns
            .map(|written| written - written % SECOND);
        (self.file_count, self.total_len) == (recorded.file_count, recorded.total_len)
            && [recorded.written_ns, in_seconds].contains(&self.written_ns)
    }

    fn add(
        &mut self,
        directory: &Directory,
        name: &OsStr,
        stat: &Stat,
        depth: u32,
    ) -> Result<(), IoError> {
        self.file_count += 1;
        match FileType::from_raw_mode(stat.st_mode) {
            FileType::RegularFile => {
                self.total_len += u64::try_from(stat.st_size).unwrap_or_default();
                self.written_ns = self.written_ns.max(Some(written_ns(stat)));
            }
            FileType::Directory if depth > 0 => {
                let inner = match directory.child(name) {
                    // What this user may not read is not counted, now and later.
                    Err(error) if error.kind() == io::ErrorKind::PermissionDenied => return Ok(()),
                    inner => inner?,
                };
                for (name, _) in inner.entries()? {
                    if let Some(stat) = inner.look_at(&name)? {
                        self.add(&inner, &name, &stat, depth - 1)?;
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }
}

fn written_ns(stat: &Stat) -> i64 {
    stat.st_mtime
        .saturating_mul(SECOND)
        .saturating_add(i64::try_from(stat.st_mtime_nsec).unwrap_or_default())
}
