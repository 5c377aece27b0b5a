//! Reasons why nothing was restored.

use std::io::ErrorKind;
use std::path::PathBuf;

use crate::cluster::NameError;
use crate::durable::IoError;
use crate::raft::ConfigurationError;
use crate::state::{self, dir};
use crate::{backup, bolt, durable};

/// Reasons why nothing was restored. All leave the state as it was, but for [`durable::Error::Unfinished`].
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the fields say what they are")]
pub enum Error {
    /// The backup can't be read.
    #[error(transparent)]
    Backup(#[from] backup::Error),
    /// The present state can't be read.
    #[error(transparent)]
    Read(#[from] state::Error),
    /// The directory can't be used.
    #[error(transparent)]
    State(#[from] dir::Error),
    /// The files can't be put in place.
    #[error(transparent)]
    Durable(#[from] durable::Error),
    /// The file system refused.
    #[error(transparent)]
    Io(#[from] IoError),
    /// A staged database can't be given other names.
    #[error("cannot rename servers in {}", path.display())]
    Bolt { path: PathBuf, source: bolt::Error },
    /// The only server to restore is not in the backup.
    #[error("the backup does not contain server {id:?} (it contains {})", known.join(", "))]
    UnknownNode { id: String, known: Vec<String> },
    /// The backup of several servers can't go to the directory of one.
    #[error("{} is the directory of a single server, but the backup contains several servers", path.display())]
    OneDirectory { path: PathBuf },
    /// The backup would be moved away by its own restore.
    #[error("the backup {} is inside a directory that the restore would replace", backup.display())]
    Inside { backup: PathBuf },
    /// With the new addresses the members don't reach each other.
    #[error("server {id} would be unreachable at the address {address:?}: {reason}")]
    Unreached {
        id: String,
        address: String,
        reason: String,
    },
    /// Other names for some of the members: the others would not know them.
    #[error("renaming requires restoring all members, but this restore does not include {}", missing.join(", "))]
    RenameAlone { missing: Vec<String> },
    /// A name that isn't there.
    #[error("no member in the backup has the {what} {name:?}")]
    UnknownName { what: &'static str, name: String },
    /// Two new names for one.
    #[error("cannot rename {name:?} to both {first:?} and {second:?}")]
    RenamedTwice {
        name: String,
        first: String,
        second: String,
    },
    /// A new id that can't be one.
    #[error("invalid server id {id:?}: {reason}")]
    BadId { id: String, reason: NameError },
    /// A new address that can't be dialled.
    #[error("invalid address {address:?}: {reason}")]
    BadAddress { address: String, reason: NameError },
    /// A new name that is another member's in another spelling.
    #[error("{name:?} and {other:?} are different spellings of the same name")]
    SameName { name: String, other: String },
    /// A volume, or a file of one, within what is replaced.
    #[error("{} is a mount point inside a directory that the restore would replace", path.display())]
    MountedInside { path: PathBuf },
    /// The backup's own directory, or a server's copy in it.
    #[error("the destination {} is inside the backup", path.display())]
    IntoBackup { path: PathBuf },
    /// Members that raft would refuse.
    #[error("the cluster configuration would be invalid after renaming")]
    BadNames(#[from] ConfigurationError),
}

impl Error {
    /// The user's next step, if one is known.
    pub fn hint(&self) -> Option<&'static str> {
        match self {
            Error::Backup(error) => error.hint(),
            Error::Durable(durable::Error::MountPoint { .. }) => Some(
                "stop all servers, then restore each one separately: pass its mount point as the state directory, with --node ID --allow GUARD-005. To rename servers, restore to a new directory instead, and copy each server's files to its volume",
            ),
            Error::Durable(durable::Error::Io(error))
                if error.source.kind() == ErrorKind::ReadOnlyFilesystem =>
            {
                Some(
                    "mount the volume read-write, or pass a writable copy of the state directory. Even with --dry-run, `restore` verifies a temporary copy of the backup in the state directory",
                )
            }
            Error::OneDirectory { .. } => Some(
                "select one server with --node ID, or pass the parent directory to restore all servers",
            ),
            Error::Durable(error) => error.hint(),
            Error::State(error) => error.hint(),
            Error::Inside { .. } => Some("move the backup out of the state directory first"),
            Error::MountedInside { .. } => Some(
                "unmount the volume and run the restore. Then replace the volume's contents with the files that were restored at its mount point, and mount the volume again",
            ),
            Error::RenameAlone { .. } => Some("restore all servers of the cluster together"),
            Error::Unreached { .. } => Some(
                "use --rename-address OLD=NEW to give each member an address that all other members can reach",
            ),
            _ => None,
        }
    }

    /// Whether the call was refused for what is there, rather than failed.
    pub fn is_refusal(&self) -> bool {
        match self {
            Error::Backup(error) => error.is_refusal(),
            Error::State(error) => error.is_refusal(),
            Error::Durable(error) => error.is_refusal(),
            Error::OneDirectory { .. }
            | Error::Inside { .. }
            | Error::IntoBackup { .. }
            | Error::MountedInside { .. }
            | Error::RenameAlone { .. }
            | Error::RenamedTwice { .. }
            | Error::BadNames { .. }
            | Error::BadId { .. }
            | Error::BadAddress { .. }
            | Error::Unreached { .. }
            | Error::SameName { .. } => true,
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn what_others_refuse_and_advise_is_passed_on() {
        let path = PathBuf::from("x");
        let parent = backup::Error::Parent {
            path: path.clone(),
            names: Vec::new(),
        };
        let parent_hint = parent.hint().unwrap();
        let above = Error::Backup(parent);
        assert_eq!(
            (above.is_refusal(), above.hint()),
            (true, Some(parent_hint))
        );
        let inside = Error::Inside {
            backup: path.clone(),
        };
        let alone = Error::RenameAlone {
            missing: Vec::new(),
        };
        assert_ne!(inside.hint().unwrap(), alone.hint().unwrap());
        let cause = durable::Error::Locked {
            path: path.clone(),
            lock_timeout: Duration::ZERO,
        };
        let lock_hint = cause.hint().unwrap();
        let locked = Error::Durable(cause);
        assert_eq!(
            (locked.is_refusal(), locked.hint()),
            (true, Some(lock_hint))
        );
        let without_locks = dir::Error::NoLocks {
            path,
            source: std::io::ErrorKind::Unsupported.into(),
        };
        let hint = without_locks.hint();
        assert!(hint.is_some() && Error::State(without_locks).hint() == hint);
    }
}
