//! Actions on the state directory of a server.

use std::path::PathBuf;

use super::ServerDir;
use crate::raft::Index;

/// A change to a state directory, or the decision to leave one as it is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum DirectoryAction {
    /// Move the directory to where neither op-conductor nor `verify` reads it.
    MoveAside { dir: ServerDir, reason: MoveReason },
    /// Move the empty directory of a non-member aside, unless that server is being added.
    MoveAsideUnlessJoining { id: String },
    /// Give a stopped server, which was removed from the cluster, an empty directory.
    ClearForRejoin {
        dir: ServerDir,
        /// Whether another server uses the same files, which must therefore stay in place.
        is_shared: bool,
    },
    /// Rename a copied directory to the id of its member, which is `None` if it is unknown.
    RenameCopy {
        dir: ServerDir,
        member: Option<String>,
    },
    /// Rename a directory that is in use to the id of its member, and restart op-conductor.
    RenameAndRestart {
        dir: ServerDir,
        member: String,
        /// The unused directory that has the member's name, and must be moved aside first.
        unused_dir: Option<ServerDir>,
    },
    /// Ignore a copy, because `newer_copy` is of the same member and at least as recent.
    IgnoreOlderCopy {
        directory: String,
        newer_copy: String,
    },
    /// Ignore the directories of a server's former ids.
    IgnoreFormerIds,
    /// Leave directories with an unsupported log store unchanged.
    KeepUnsupportedStore,
    /// Complete an interrupted replacement with any command that writes state. The directory is
    /// `None` if the operator must choose it.
    FinishReplacement { state_dir: Option<PathBuf> },
    /// Complete an interrupted replacement by repeating the command that began it.
    RepeatInterruptedCommand,
    /// Rebuild both databases in place, unless data may be lost.
    SalvageInPlace { dir: ServerDir },
    /// Compact both databases in place.
    Compact { dir: ServerDir },
    /// Compact the log by way of another volume, because its own volume is full.
    CompactViaOtherVolume {
        dir: ServerDir,
        used_len: u64,
        file_len: u64,
    },
    /// Swap the file names of the two databases.
    SwapDatabases { dir: ServerDir },
    /// Move state that is nested one level too deep up into the server's directory.
    MoveStateUp { dir: ServerDir },
    /// Move the snapshots of an earlier cluster aside.
    MoveSnapshotsAside { dir: ServerDir },
    /// Put back the newer state of `servers` from a `.replaced-<time>` directory.
    RestoreReplacedState {
        servers: Vec<ServerDir>,
        replaced_dir: PathBuf,
    },
    /// Remove the entry at `index`, and all later entries, from the log.
    CutLog { dir: ServerDir, index: Index },
}

/// The reason why a directory is moved aside.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MoveReason {
    /// The state in the directory cannot be used.
    Unusable,
    /// The directory belongs to no member.
    NotMember,
    /// The directory belongs to no member and is corrupt. Its server may be running.
    CorruptNonMember,
    /// The server was removed from the cluster.
    RemovedFromCluster,
    /// The recovery plan does not include the server.
    NotInPlan,
    /// op-conductor created the empty directory when it was started with a wrong server id.
    WrongServerId,
    /// The directory has no state, because the server's volume is elsewhere or lost.
    VolumeElsewhere,
    /// The server is about to join the cluster that is kept, with empty state.
    JoinsKeptCluster,
}
