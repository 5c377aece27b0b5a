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
    #[error("{}: changing names", path.display())]
    Bolt { path: PathBuf, source: bolt::Error },
    /// The only server to restore is not in the backup.
    #[error("{id:?} is not in the backup, which has {}", known.join(", "))]
    UnknownNode { id: String, known: Vec<String> },
    /// The backup of several servers can't go to the directory of one.
    #[error("{} is the directory of one server, and the backup has several", path.display())]
    OneDirectory { path: PathBuf },
    /// The backup would be moved away by its own restore.
    #[error("{} is inside a directory that would be replaced", backup.display())]
    Inside { backup: PathBuf },
    /// With the new addresses the members don't reach each other.
    #[error("{id} would have the address {address:?}: {reason}")]
    Unreached { id: String, address: String, reason: String },
    /// Other names for some of the members: the others would not know them.
    #[error("cannot rename only some members: {} would not be restored", missing.join(", "))]
    RenameAlone { missing: Vec<String> },
    /// A name that isn't there.
    #[error("no member has the {what} {name:?}")]
    UnknownName { what: &'static str, name: String },
    /// Two new names for one.
    #[error("{name:?} can't become both {first:?} and {second:?}")]
    RenamedTwice { name: String, first: String, second: String },
    /// A new id that can't be one.
    #[error("the id {id:?} {reason}")]
    BadId { id: String, reason: NameError },
    /// A new address that can't be dialled.
    #[error("the address {address:?} {reason}")]
    BadAddress { address: String, reason: NameError },
    /// A new name that is another member's in another spelling.
    #[error("{name:?} is the same as {other:?} in another spelling")]
    SameName { name: String, other: String },
    /// A volume, or a file of one, within what is replaced.
    #[error("{} is a mount point inside of what would be replaced", path.display())]
    MountedInside { path: PathBuf },
    /// The backup's own directory, or a server's copy in it.
    #[error("{} is inside the backup", path.display())]
    IntoBackup { path: PathBuf },
    /// Members that raft would refuse.
    #[error("the members with their new names")]
    BadNames(#[from] ConfigurationError),
}

impl Error {
    /// The user's next step, if one is known.
    pub fn hint(&self) -> Option<&'static str> {
        match self {
            Error::Backup(error) => error.hint(),
            Error::Durable(durable::Error::MountPoint { .. }) => Some(
                "with all servers stopped, fill each volume from within: name it as the directory, with --node ID --allow GUARD-005. With new names, restore to a new directory, and copy what is in each server's to its volume",
            ),
            Error::Durable(durable::Error::Io(error)) if error.source.kind() == ErrorKind::ReadOnlyFilesystem => Some(
                "the backup is copied there first, to be verified beside the state, also with --dry-run: mount the volume for writing, or name a copy of it",
            ),
            Error::OneDirectory { .. } => Some("--node restores one of them"),
            Error::Durable(error) => error.hint(),
            Error::State(error) => error.hint(),
            Error::Inside { .. } => Some("move the backup elsewhere first"),
            Error::MountedInside { .. } => {
                Some("unmount it, restore, empty its volume and copy to it what is there then, and mount that again")
            }
            Error::RenameAlone { .. } => Some("restore all servers of the cluster together"),
            Error::Unreached { .. } => {
                Some("give each member an address at which all others reach it: --rename-address OLD=NEW")
            }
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
        let above = Error::Backup(backup::Error::Parent { path: path.clone(), names: Vec::new() });
        assert_eq!((above.is_refusal(), above.hint()), (true, Some("pass one of the backups in it")));
        let inside = Error::Inside { backup: path.clone() };
        let alone = Error::RenameAlone { missing: Vec::new() };
        assert_eq!(inside.hint(), Some("move the backup elsewhere first"));
        assert_eq!(alone.hint(), Some("restore all servers of the cluster together"));
        let locked = Error::Durable(durable::Error::Locked { path: path.clone(), lock_timeout: Duration::ZERO });
        assert_eq!((locked.is_refusal(), locked.hint()), (true, Some("wait until it has ended")));
        let without_locks = dir::Error::NoLocks { path, source: std::io::ErrorKind::Unsupported.into() };
        let hint = without_locks.hint();
        assert!(hint.is_some() && Error::State(without_locks).hint() == hint);
    }
}
