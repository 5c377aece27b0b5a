//! The process, the systemd unit and the files of an op-conductor on the local host.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::chain::BlockRef;
use crate::host::{Freeze, StartupStage, Supervisor, UnitActivity};

/// The facts about an op-conductor on the local host, which may be stopped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct LocalServer {
    pub pid: Option<u32>,
    /// If a second process waits for the same databases, this describes the one that listens.
    pub stage: StartupStage,
    /// The reason why the process cannot run, if it is frozen.
    pub freeze: Option<Freeze>,
    /// The pid of a second op-conductor that waits for the databases of this server.
    pub waiting_pid: Option<u32>,
    /// The server's state directory, as a path that this process can open.
    pub dir: Option<PathBuf>,
    /// The directory of the server's watcher, if the user has named one.
    pub saved_blocks_dir: Option<PathBuf>,
    /// Whether op-conductor is seen to have a file system or a pid namespace of its own.
    pub is_in_container: bool,
    /// Whether op-conductor is seen to have `--paused`.
    pub starts_paused: bool,
    /// Whether op-conductor is seen to have `--raft.bootstrap`.
    pub has_bootstrap_flag: bool,
    pub supervisor: Supervisor,
    /// The activity of the systemd service, which is known only if op-conductor is stopped.
    pub unit_activity: UnitActivity,
    /// Whether op-conductor is process 1 of this process's pid namespace, and so ignores SIGSTOP
    /// and SIGKILL from here.
    pub is_process_one: bool,
    /// Whether the RPC server listens only on loopback. The other servers then probably do too.
    pub is_rpc_private: bool,
    pub state: StateCondition,
    pub is_disk_full: bool,
    pub deleted_databases: Option<DeletedDatabases>,
    pub health_check: HealthCheckSettings,
    /// This is `None` if op-conductor's flags cannot be read.
    pub transfer_kind: Option<TransferKind>,
    /// The id of the initial leader, if this server is known to wait for the first election.
    pub initial_leader: Option<String>,
    /// The Raft log, if it could be read. It is not read for a stopped server.
    pub log: Option<LogObservation>,
    /// Whether `log` is missing because the log ends in entries of an unknown format.
    pub has_unknown_head: bool,
}

impl LocalServer {
    /// Returns a server about which only the stage is known.
    pub(crate) fn new(stage: StartupStage) -> LocalServer {
        LocalServer {
            pid: None,
            stage,
            freeze: None,
            waiting_pid: None,
            dir: None,
            saved_blocks_dir: None,
            is_in_container: false,
            starts_paused: false,
            has_bootstrap_flag: false,
            supervisor: Supervisor::Unknown,
            unit_activity: UnitActivity::Unknown,
            is_process_one: false,
            is_rpc_private: false,
            state: StateCondition::Unknown,
            is_disk_full: false,
            deleted_databases: None,
            health_check: HealthCheckSettings::default(),
            transfer_kind: None,
            initial_leader: None,
            log: None,
            has_unknown_head: false,
        }
    }
}

/// The condition of a server's state directory.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum StateCondition {
    /// The directory is unknown or could not be read, for example for lack of permission.
    Unknown,
    /// The databases exist and the end of the log is readable. They were not verified, because
    /// op-conductor is running on them or the log is too long to be read in time.
    Present,
    /// `verify` found no error.
    Valid,
    /// The directory is missing or empty, or its databases have no entries.
    Missing,
    /// `verify` found an error that prevents a start. `message` describes the first one.
    Corrupt { message: String },
    /// The volume has failed or hangs: a read returned an error such as EIO twice, or timed out.
    Unresponsive,
}

/// The databases that were deleted or moved while op-conductor still has them open.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DeletedDatabases {
    pub files: Vec<DeletedDatabase>,
    /// The uid and gid with which the directory must be created, if it was deleted too.
    pub missing_dir_owner: Option<(u32, u32)>,
    pub state: DeletedState,
}

/// A deleted database, which can still be read at `/proc/PID/fd/FD`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct DeletedDatabase {
    pub fd: u32,
    /// The path that the database had.
    pub path: PathBuf,
}

/// Whether op-conductor could start on a copy of its deleted databases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DeletedState {
    /// The log starts at index 1, or a snapshot still exists.
    CanStart,
    /// The log was compacted, and its snapshot was deleted.
    SnapshotLost,
    Unreadable,
}

/// How an unhealthy leader chooses its successor. Neither way considers the successor's health.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TransferKind {
    /// The first voter of the membership among those with the longest log, which is the default.
    /// (hashicorp/raft raft.go `pickServer`)
    FirstVoter,
    /// The next voter in the order of the ids, with `--raft.round-robin-leader-transfer`.
    /// (op-conductor/conductor/service.go `transferLeaderRoundRobin`)
    RoundRobin,
}

/// The limits of op-conductor's health check. (op-conductor/health/monitor.go)
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct HealthCheckSettings {
    pub interval_seconds: Option<u64>,
    pub unsafe_interval_seconds: Option<u64>,
    /// This is `None` unless `--healthcheck.safe-enabled` is set.
    pub safe_interval_seconds: Option<i64>,
    pub min_peer_count: Option<u64>,
}

/// The blocks in a local server's Raft log.
///
/// The log is read after the op-nodes were queried, and a sequencer commits a block before the
/// block becomes its head. The leader's log can therefore appear ahead of a chain that is
/// advancing, but never behind it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogObservation {
    /// The last block in the log or else in its snapshot, or `None` if Raft has no block.
    pub last_block: Option<BlockRef>,
    /// This is `None` if Raft has no block, or if no op-node reported a head.
    pub comparison: Option<LogComparison>,
}

/// How a log relates to the unsafe head of an op-node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogComparison {
    /// The head of this server's op-node or, if that was not seen, the highest head. In a diagnosis,
    /// the execution client's head takes the place of a head that it lacks, or of a missing one.
    pub head: BlockRef,
    pub relation: LogRelation,
}

/// The position of a log's last block relative to an unsafe head.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum LogRelation {
    /// The last block has a lower number than the head.
    Behind,
    /// The last block is the head.
    AtHead,
    /// The blocks above the head form a gapless chain whose first parent is the head, so they can be
    /// replayed. Some may be saved blocks, or be in a log that a recovery has replaced.
    Ahead,
    /// The log has later blocks, but they cannot be shown to continue the head without a gap.
    AheadWithGap {
        /// The highest block that no source has. This is `None` if only the log's tail was read.
        last_missing: Option<u64>,
    },
    /// Raft's head is higher, but the log ends with another block.
    AheadButRolledBack,
    /// Raft's branch has another block at the height of the head.
    OtherBranch,
}
