//! Errors of a restore.

use std::io::ErrorKind;
use std::path::PathBuf;

use crate::clients::ClientError;
use crate::cluster::NameError;
use crate::durable::IoError;
use crate::raft::{ConfigurationError, Server};
use crate::report::Finding;
use crate::state::{self, dir};
use crate::{backup, bolt, durable};

/// An error from a restore. No error changes the state, except [`durable::Error::Unfinished`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages explain the fields")]
pub enum Error {
    /// The backup cannot be read.
    #[error(transparent)]
    Backup(#[from] backup::Error),
    /// The current state cannot be read.
    #[error(transparent)]
    Read(#[from] state::Error),
    /// The state directory cannot be used.
    #[error(transparent)]
    State(#[from] dir::Error),
    /// The restored files cannot be staged or committed.
    #[error(transparent)]
    Durable(#[from] durable::Error),
    /// A file system operation failed.
    #[error(transparent)]
    Io(#[from] IoError),
    /// The servers cannot be renamed in a staged database.
    #[error("cannot rename servers in {}", path.display())]
    Bolt { path: PathBuf, source: bolt::Error },
    /// The selected server is not in the backup.
    #[error("the backup does not contain server {id:?} (it contains {})", known.join(", "))]
    UnknownNode { id: String, known: Vec<String> },
    /// The destination is one server's directory, but several servers are selected.
    #[error("{} is the directory of a single server, but the backup contains several servers", path.display())]
    OneDirectory { path: PathBuf },
    /// The backup is inside a directory that the restore would replace, so it would be moved away
    /// with the old state.
    #[error("the backup {} is inside a directory that the restore would replace", backup.display())]
    BackupWouldBeReplaced { backup: PathBuf },
    /// After the renaming, the other members could not reach the member `id` at `address`.
    #[error("server {id} would be unreachable at the address {address:?}: {reason}")]
    UnreachableMember {
        id: String,
        address: String,
        reason: String,
    },
    /// A renaming was requested, but the members in `missing` are not restored. They would keep the
    /// old names.
    #[error("renaming requires restoring all members, but this restore does not include {}", missing.join(", "))]
    PartialRename { missing: Vec<String> },
    /// An old id or address belongs to no member. `what` is `"id"` or `"address"`.
    #[error("no member in the backup has the {what} {name:?}")]
    UnknownName { what: &'static str, name: String },
    /// An old name has two different new names.
    #[error("cannot rename {name:?} to both {first:?} and {second:?}")]
    RenamedTwice {
        name: String,
        first: String,
        second: String,
    },
    /// A new id is invalid.
    #[error("invalid server id {id:?}: {reason}")]
    BadId { id: String, reason: NameError },
    /// A new address is invalid.
    #[error("invalid address {address:?}: {reason}")]
    BadAddress { address: String, reason: NameError },
    /// A new name is only another spelling of another member's name.
    #[error("{name:?} and {other:?} are different spellings of the same name")]
    SameName { name: String, other: String },
    /// A directory or a file is mounted inside a directory that would be replaced.
    #[error("{} is a mount point inside a directory that the restore would replace", path.display())]
    MountedInside { path: PathBuf },
    /// The destination is the backup's directory or is inside it, so the restore would modify the
    /// backup.
    #[error("the destination {} is inside the backup", path.display())]
    IntoBackup { path: PathBuf },
    /// Raft would reject the renamed configuration.
    #[error("the cluster configuration would be invalid after renaming")]
    BadNames(#[from] ConfigurationError),
    /// The destination is a `.replaced-<time>` directory or is inside one. `undo_points` names the
    /// directories of that kind beside it, oldest first.
    #[error("cannot restore into {}, because it holds replaced state (available to undo, oldest first: {})", path.display(), undo_points.join(", "))]
    IntoReplaced {
        path: PathBuf,
        undo_points: Vec<String>,
    },
    /// The clients cannot be compared with the backup.
    #[error(transparent)]
    Clients(#[from] ClientError),
    /// The clients that the caller has listed could not start sequencing on the restored head.
    #[error("{reason} (nothing was changed)")]
    ClientMismatch { reason: String },
    /// The safety checks refuse the restore. `refused_by` has the ids of the failed checks, and
    /// `findings` has the results of all.
    #[error("refused by {}: nothing was changed", refused_by.join(", "))]
    Refused {
        refused_by: Vec<&'static str>,
        findings: Vec<Finding>,
    },
}

impl Error {
    /// Returns [`Error::UnreachableMember`], for a new address that the other members cannot reach.
    pub(super) fn unreachable_member(member: &Server, reason: String) -> Error {
        Error::UnreachableMember {
            id: member.id.clone(),
            address: member.address.clone(),
            reason,
        }
    }

    /// Returns the next step to suggest to the user, if one is known.
    pub fn hint(&self) -> Option<&'static str> {
        match self {
            Error::Backup(error) => error.hint(),
            Error::Clients(error) => Some(error.hint()),
            Error::Durable(durable::Error::MountPoint { .. }) => Some(
                "a restore cannot replace several volumes together. Pass the current state and the \
                 backup to `recover plan` instead. If the cluster has a single server, pass the \
                 mount point as the state directory",
            ),
            Error::Durable(durable::Error::Io(error))
                if error.source.kind() == ErrorKind::ReadOnlyFilesystem =>
            {
                Some(
                    "mount the volume read-write, or pass a writable copy of the state directory. \
                     Even with --dry-run, `restore` verifies a temporary copy of the backup in \
                     the state directory",
                )
            }
            Error::OneDirectory { .. } => Some(
                "select one server with --node ID, or pass the parent directory to restore all \
                 servers",
            ),
            Error::Durable(error) => error.hint(),
            Error::State(error) => error.hint(),
            Error::BackupWouldBeReplaced { .. } => {
                Some("move the backup out of the state directory first")
            }
            Error::IntoReplaced { .. } => Some(
                "to undo a command, run `undo DIR`, which lists the undo points. To restore a \
                 backup, pass the directory that op-conductor uses",
            ),
            Error::MountedInside { .. } => Some(
                "unmount the volume and run the restore. Then replace the volume's contents with \
                 the files that were restored at its mount point, and mount the volume again",
            ),
            Error::PartialRename { .. } => Some(
                "restore all servers of the cluster together. If each host has its own backup, \
                 pass all of those to `recover plan` instead",
            ),
            Error::UnreachableMember { .. } => Some(
                "use --rename-address OLD=NEW to give each member an address that all other \
                 members can reach",
            ),
            _ => None,
        }
    }

    /// Returns whether the [hint](Error::hint) suggests `recover plan` in place of the restore.
    pub(crate) fn suggests_recovery(&self) -> bool {
        matches!(
            self,
            Error::PartialRename { .. }
                | Error::Durable(durable::Error::MountPoint { .. })
                | Error::Backup(
                    backup::Error::AllCorrupt { .. }
                        | backup::Error::NoBackup {
                            reason: backup::NoBackup::NoManifest,
                            ..
                        }
                )
        )
    }

    /// Returns whether the message may have several lines. Such a message escapes the names in it.
    pub(crate) fn is_multiline(&self) -> bool {
        match self {
            Error::Backup(error) => error.is_multiline(),
            Error::Clients(error) => error.is_multiline(),
            Error::State(error) => error.is_multiline(),
            Error::Durable(error) => error.is_multiline(),
            _ => false,
        }
    }

    /// Returns whether the restore was refused, as opposed to having failed.
    pub fn is_refusal(&self) -> bool {
        match self {
            Error::Backup(error) => error.is_refusal(),
            Error::State(error) => error.is_refusal(),
            Error::Durable(error) => error.is_refusal(),
            Error::OneDirectory { .. }
            | Error::BackupWouldBeReplaced { .. }
            | Error::IntoBackup { .. }
            | Error::IntoReplaced { .. }
            | Error::MountedInside { .. }
            | Error::PartialRename { .. }
            | Error::RenamedTwice { .. }
            | Error::BadNames { .. }
            | Error::BadId { .. }
            | Error::BadAddress { .. }
            | Error::UnreachableMember { .. }
            | Error::SameName { .. }
            | Error::ClientMismatch { .. }
            | Error::Refused { .. } => true,
            Error::Read(_)
            | Error::Io(_)
            | Error::Bolt { .. }
            | Error::UnknownNode { .. }
            | Error::UnknownName { .. }
            | Error::Clients(_) => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn wrapped_errors_keep_their_hint_and_refusal() {
        let cause = backup::Error::Parent {
            path: "x".into(),
            names: Vec::new(),
        };
        let hint = cause.hint().unwrap();
        let error = Error::Backup(cause);
        assert!(error.is_refusal());
        assert_eq!(error.hint(), Some(hint));

        let cause = durable::Error::Locked {
            path: "x".into(),
            lock_timeout: Duration::ZERO,
        };
        let hint = cause.hint().unwrap();
        let error = Error::Durable(cause);
        assert!(error.is_refusal());
        assert_eq!(error.hint(), Some(hint));

        let cause = dir::Error::NoLocks {
            path: "x".into(),
            source: ErrorKind::Unsupported.into(),
        };
        let hint = cause.hint().unwrap();
        assert_eq!(Error::State(cause).hint(), Some(hint));
    }

    #[test]
    fn nested_backup_and_partial_rename_have_different_hints() {
        let nested = Error::BackupWouldBeReplaced { backup: "x".into() };
        let partial = Error::PartialRename {
            missing: Vec::new(),
        };
        assert_ne!(nested.hint().unwrap(), partial.hint().unwrap());
    }
}
