//! Actions that start and stop op-conductor.

use crate::raft::Server;
use crate::state::Node;

/// A start or a stop of op-conductor on some servers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ProcessAction {
    /// Stop op-conductor on all servers.
    StopAll(StopReason),
    /// Stop op-conductor on these servers, and keep their directories.
    Stop { servers: Vec<String> },
    /// Stop a server that is about to be removed from the cluster, so that it does not restart.
    StopForRejoin {
        id: String,
        /// The local systemd service of the server, if one is known.
        service: Option<String>,
    },
    /// Start op-conductor on those of these servers where it is not running.
    EnsureRunning { servers: Vec<String> },
    /// Start these servers before the others, and wait for a leader with a complete log.
    StartFirst {
        servers: Vec<String>,
        /// The servers that have all entries. One of them must become the leader.
        up_to_date: Vec<String>,
        /// Whether a server that was not checked may already be the leader.
        may_have_leader: bool,
    },
    /// Start the servers that remain after [`ProcessAction::StartFirst`].
    StartRemaining { servers: Vec<String> },
    /// Start a server with an empty directory, so that it can be added to the cluster.
    StartEmpty {
        id: String,
        /// The local systemd service of the server, if one is known.
        service: Option<String>,
    },
    /// Start all servers after a recovery.
    StartRecovered {
        servers: Vec<String>,
        initial_leader: Option<String>,
    },
    /// Start these servers after a membership change was cut from their logs.
    StartAfterCut { servers: Vec<String> },
    /// Start one of the `voters` that would complete a quorum, and check the address of the server
    /// that the last membership change added or moved.
    StartAwaitedVoter {
        voters: Vec<String>,
        changed: Server,
    },
    /// Start the initial leader, for which the only checked server waits.
    StartInitialLeader { id: String },
    /// Start the initial leader, which was not checked. If its state is lost, generate all again.
    StartUncheckedInitialLeader { id: String },
    /// Start a server on unused state only if the other members began from the same state.
    StartOnlyWithSameOrigin { id: String, origin: StateOrigin },
    /// Start a server that has run under several ids with this id.
    StartWithId { id: String },
}

impl ProcessAction {
    /// Returns the ids of the servers on which op-conductor is running after the action.
    pub(super) fn started_servers(&self) -> &[String] {
        match self {
            ProcessAction::EnsureRunning { servers }
            | ProcessAction::StartFirst { servers, .. }
            | ProcessAction::StartRemaining { servers }
            | ProcessAction::StartRecovered { servers, .. }
            | ProcessAction::StartAfterCut { servers }
            | ProcessAction::StartAwaitedVoter {
                voters: servers, ..
            } => servers,
            ProcessAction::StartEmpty { id, .. } => std::slice::from_ref(id),
            ProcessAction::StopAll(_)
            | ProcessAction::Stop { .. }
            | ProcessAction::StopForRejoin { .. } => &[],
            // These starts are left to the operator, because each needs more than a plain start.
            ProcessAction::StartInitialLeader { .. }
            | ProcessAction::StartUncheckedInitialLeader { .. }
            | ProcessAction::StartOnlyWithSameOrigin { .. }
            | ProcessAction::StartWithId { .. } => &[],
        }
    }
}

/// The reason why all servers must stop.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StopReason {
    /// The following steps replace the state of all servers.
    ReplaceState,
    /// The quorum is lost, and the directories are the input of the recovery.
    QuorumLost,
    /// The remaining state of the other servers must be copied for a recovery.
    CollectState,
    /// A recovery changes the addresses of members.
    ChangeAddresses,
    /// A recovery takes the unsafe head from an execution client.
    ChangeUnsafeHead,
}

/// The command that wrote state on which no server has run yet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StateOrigin {
    Generate,
    Recovery,
}

impl StateOrigin {
    /// Returns the origin of a server's unused state.
    pub(crate) fn from_unused_node(node: &Node) -> StateOrigin {
        if node.is_recovered() {
            StateOrigin::Recovery
        } else {
            StateOrigin::Generate
        }
    }
}
