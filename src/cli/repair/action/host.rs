//! Actions on a server's host: its volumes, file owners, addresses and software.

use super::ServerDir;
use crate::verify::User;

/// A repair outside the Raft state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum HostAction {
    /// Free up space on the volume, or enlarge it.
    FreeSpace,
    /// Free up space, because op-conductor cannot start otherwise.
    FreeSpaceBeforeStart,
    /// Mount a read-only volume read-write.
    MountReadWrite,
    /// Mount the volumes of these servers.
    MountVolumes { servers: Vec<String> },
    /// Remove the symbolic link to the volume of server `id`, if that volume is lost.
    RemoveSymlink { id: String },
    /// Copy the readable files off a failing disk.
    CopyReadableFiles,
    /// Make `owner` the owner of a server's files, with read and write access.
    ChangeOwner { dir: ServerDir, owner: User },
    /// Give each host the address that the cluster has recorded for it.
    RestoreAddresses,
    /// Switch to one of these op-conductor releases, before the other steps.
    SwitchRelease { releases: String },
    /// Run one of these op-conductor releases. No other change is needed.
    RunRelease { releases: String },
    /// Apply the fix that each error of the report describes.
    ApplyAllFixes,
    /// Follow the hint of one finding.
    FollowHint { hint: String },
}
