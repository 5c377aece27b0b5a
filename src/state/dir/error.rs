//! The errors of commands that lock or rewrite server directories.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use crate::bolt;
use crate::durable::{self, IoError};
use crate::host::StoreUser;
use crate::raft::Index;
use crate::state::ForeignStore;
use crate::state::corruption::describe_corruption;

/// A reason why a server directory cannot be used, or its databases cannot be rewritten.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum Error {
    #[error(transparent)]
    Io(#[from] IoError),
    #[error(
        "{} is locked, probably by a running op-conductor (waited {lock_timeout:?}); stop the \
         server first",
        .path.display()
    )]
    Locked {
        path: PathBuf,
        lock_timeout: Duration,
    },
    /// The process that `by` describes has a database open for writing.
    #[error("{} {}", .path.display(), describe_use(by, *is_deleted))]
    InUse {
        path: PathBuf,
        by: String,
        is_deleted: bool,
    },
    /// The file system does not support locks, so a running server cannot be ruled out.
    #[error("cannot lock {} because its file system does not support locks", .path.display())]
    NoLocks {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// A server has created the database `path` since the locks were taken.
    #[error("{} changed while this command was running", .path.display())]
    Changed { path: PathBuf },
    /// The server keeps its log in the store of an op-conductor fork.
    #[error(
        "found a Raft log in {store}, which this tool cannot read. Nothing was changed, because \
         the bolt databases may be outdated"
    )]
    OtherStore { store: ForeignStore },
    /// The output `path` is inside the directory of an existing `server`.
    #[error(
        "cannot write to {}, because {} is the directory of an existing server",
        path.display(),
        server.display()
    )]
    Inside { path: PathBuf, server: PathBuf },
    /// The directory to be modified belongs to a backup.
    #[error("{} is a backup, and backups cannot be modified", path.display())]
    Backup { path: PathBuf },
    /// The name of a server directory is not valid UTF-8.
    #[error("the name of {} is not valid UTF-8", path.display())]
    Name { path: PathBuf },
    /// The output directory already contains an entry with the name of a server.
    #[error("{} already exists", path.display())]
    Existing { path: PathBuf },
    /// A directory cannot be locked, or files cannot be staged or moved into place.
    #[error(transparent)]
    Durable(#[from] durable::Error),
    /// A server's state cannot be read.
    #[error(transparent)]
    Read(#[from] crate::state::Error),
    /// The database at `path` cannot be read or written.
    #[error("{}", path.display())]
    Bolt { path: PathBuf, source: bolt::Error },
    /// The database is corrupt, so rewriting it could lose data.
    #[error("{} is corrupt: {}", path.display(), describe_corruption(problem))]
    Damaged {
        path: PathBuf,
        problem: Box<bolt::Problem>,
    },
    /// The database has a bucket inside `bucket`, which Raft never creates.
    #[error(
        "{} is not a Raft store, because its bucket {bucket:?} contains another bucket",
        path.display()
    )]
    Nested { path: PathBuf, bucket: String },
    /// The rewritten database failed the comparison with its original.
    #[error(
        "the rewritten copy of {} differs from the original, so nothing was replaced",
        path.display()
    )]
    Differs { path: PathBuf },
    #[error(
        "not enough disk space in {} ({needed} bytes required, {free} bytes free)",
        path.display()
    )]
    NoSpace {
        path: PathBuf,
        needed: u64,
        free: u64,
    },
    #[error(
        "{}: entries {first} to {last} are missing, and no snapshot covers them",
        path.display()
    )]
    MissingEntries {
        path: PathBuf,
        first: Index,
        last: Index,
    },
    #[error(
        "a dry run cannot predict the result, because an interrupted replacement in {} must be \
         finished first",
        path.display()
    )]
    DryRunAfterInterruption { path: PathBuf },
}

/// Returns the end of the message of [`Error::InUse`].
fn describe_use(process: &str, is_deleted: bool) -> String {
    if is_deleted {
        format!("was deleted, moved or replaced, but {process} is still writing to it")
    } else {
        format!("is in use by {process}")
    }
}

impl Error {
    /// Returns the error for a database that `writer` has open.
    pub(crate) fn from_writer(writer: StoreUser) -> Error {
        Error::InUse {
            by: writer.to_string(),
            path: writer.store.path,
            is_deleted: writer.store.is_deleted,
        }
    }

    /// Returns the next step for the user, if one is known.
    pub fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Error::Durable(error) => return error.hint(),
            Error::NoLocks { .. } => {
                "stop the server, copy the state to a local disk, change it there, and copy it back"
            }
            Error::Changed { .. } => {
                "stop the server that uses the directory, and run the command again"
            }
            Error::Inside { .. } => {
                "pass the directory that contains the server directories, or an empty directory \
                 outside them"
            }
            Error::Backup { .. } => {
                "restore the backup to another directory, and run the command on that directory. \
                 If this is a storage directory into which a backup was unpacked, remove \
                 manifest.json and SHA256SUMS from it"
            }
            Error::Existing { .. } => "pass an empty or new directory as --output-dir",
            Error::OtherStore { .. } => {
                "use the tools of the op-conductor fork that wrote that log. If the log is no \
                 longer needed, move it out of the server's directory"
            }
            Error::Io(error) => return error.hint(),
            Error::InUse {
                is_deleted: true, ..
            } => {
                "if the files were moved, move them back. Otherwise, copy the deleted files back \
                 from /proc before you stop the process, because it holds the only copy. Run \
                 `status` on this host for the command"
            }
            Error::InUse { .. } => "stop that process first",
            Error::Bolt { .. } => {
                "run `verify` to see what is wrong with the file and how to fix it"
            }
            Error::Damaged { .. } | Error::MissingEntries { .. } => {
                "run `verify` to list all problems, and `salvage` to save the readable data"
            }
            Error::DryRunAfterInterruption { .. } => {
                "run the interrupted command again to complete or roll back its changes"
            }
            Error::NoSpace { .. } => {
                "free some disk space, or pass an --output-dir on another disk"
            }
            _ => return None,
        })
    }

    /// Returns whether the message may have several lines. Such a message escapes the names in it.
    pub(crate) fn is_multiline(&self) -> bool {
        matches!(self, Error::Durable(error) if error.is_multiline())
    }

    /// Returns whether the operation was refused because of the existing state. All other errors
    /// are failures.
    pub fn is_refusal(&self) -> bool {
        match self {
            Error::Durable(error) => error.is_refusal(),
            Error::Locked { .. }
            | Error::InUse { .. }
            | Error::NoLocks { .. }
            | Error::Changed { .. }
            | Error::OtherStore { .. }
            | Error::Inside { .. }
            | Error::Backup { .. }
            | Error::Existing { .. }
            | Error::Damaged { .. }
            | Error::MissingEntries { .. }
            | Error::Nested { .. } => true,
            _ => false,
        }
    }
}
