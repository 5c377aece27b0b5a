//! The conditions that a running cluster can fail, with their stable ids and their evidence.

mod message;

pub(crate) use message::Age;

use crate::host::Freeze;

/// A failed condition. Servers that fail it with the same evidence share one problem.
///
/// The `Display` form is a clause without a full stop, in which server ids are escaped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Problem {
    pub cause: Cause,
    /// The ids of the affected servers, or the address of a server whose id is not certain. The
    /// list is empty if the problem concerns the cluster.
    pub servers: Vec<String>,
}

impl Problem {
    /// Returns the stable id of the problem in JSON and Prometheus output.
    pub(crate) fn id(&self) -> &'static str {
        self.cause.id()
    }

    /// Returns whether the problem names this server.
    pub(crate) fn affects(&self, name: &str) -> bool {
        self.servers.iter().any(|server| server == name)
    }
}

/// The kind of a problem, with its evidence.
///
/// Problems are sorted in the order of the variants: first what endangers the chain or its data,
/// then causes, and last the symptoms that those causes produce.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Cause {
    /// Several op-nodes are sequencing.
    MultipleSequencers,
    /// A running op-conductor's databases were deleted.
    DatabasesDeleted,
    /// A sequencer outside the cluster produces the blocks, and these servers are not paused.
    ExternalSequencer,
    /// `conductor_overrideLeader` is in force.
    LeaderOverride,
    VolumeUnresponsive,
    DiskFull,
    /// op-conductor cannot start on the server's files. `detail` describes the first error.
    CorruptState {
        detail: String,
    },
    NoState,
    NotAMember,
    /// op-conductor is waiting for the lock on its databases, which the process `holder` has.
    WaitingForLock {
        holder: Option<u32>,
    },
    ExecutionClientDown,
    OpNodeDown,
    /// op-conductor responds, but the requests that it forwards to its op-node and its execution
    /// client time out.
    BackendUnresponsive,
    /// systemd keeps restarting the unit of op-conductor.
    UnitFailing {
        unit: String,
    },
    /// The process exists, but has shut down its services.
    ConductorStopped,
    /// The process exists, but has not opened its databases yet.
    ConductorStarting,
    /// The process of a local server is frozen, which is why the server is unreachable.
    ConductorFrozen(Freeze),
    ServerDown,
    ServerUnreachable,
    /// The servers name no leader, or another one than the cluster has.
    NoLeaderContact,
    /// The latest L1 block that op-node knows is old.
    L1Stalled {
        age_seconds: u64,
    },
    /// The server's log has blocks that no op-node has.
    RaftAheadOfChain {
        log_block: u64,
        chain_block: u64,
    },
    /// The leader's log has another block than the chain at this height.
    RaftOnOtherBranch {
        block: u64,
    },
    /// The leader's log ends before the chain does.
    RaftBypassed {
        log_block: u64,
        chain_block: u64,
    },
    /// The leader's log has no block.
    NoUnsafeHead,
    /// A follower's log does not have the chain's head. Either the follower has not caught up, or
    /// the blocks are not committed to Raft.
    LogBehindChain {
        log_block: Option<u64>,
        chain_block: u64,
    },
    ConductorPaused,
    TooFewPeers {
        connected: u64,
        required: u64,
    },
    SafeHeadStalled {
        age_seconds: u64,
    },
    /// The leader is healthy and produces blocks, but every follower is unhealthy.
    BlocksNotPropagating,
    /// The op-node of an unhealthy server lags behind the chain.
    OpNodeBehind {
        blocks: u64,
    },
    /// Leadership keeps changing, and no leader produces a block.
    LeadershipRotating,
    MultipleLeaders,
    /// No server is the leader. `responding` counts the voters that respond.
    NoLeader {
        responding: usize,
        voters: usize,
    },
    /// The op-node of a server other than the leader is sequencing.
    FollowerSequencing,
    LeaderNotSequencing,
    ServerUnhealthy,
    /// The running membership differs from the expected one in these servers.
    MembershipMismatch,
    /// No op-node can be seen, because op-conductor does not forward requests.
    ProxyDisabled,
    ChainHalted {
        block: u64,
        seconds: u64,
    },
}

impl Cause {
    /// Returns the stable id of this kind of problem. Ids may be added, but are never renamed.
    pub(crate) fn id(&self) -> &'static str {
        match self {
            Cause::MultipleSequencers => "multiple_sequencers",
            Cause::DatabasesDeleted => "databases_deleted",
            Cause::ExternalSequencer => "external_sequencer",
            Cause::LeaderOverride => "leader_override",
            Cause::VolumeUnresponsive => "volume_unresponsive",
            Cause::DiskFull => "disk_full",
            Cause::CorruptState { .. } => "corrupt_state",
            Cause::NoState => "no_state",
            Cause::NotAMember => "not_a_member",
            Cause::WaitingForLock { .. } => "waiting_for_lock",
            Cause::ExecutionClientDown => "execution_client_down",
            Cause::OpNodeDown => "op_node_down",
            Cause::BackendUnresponsive => "backend_unresponsive",
            Cause::UnitFailing { .. } => "unit_failing",
            Cause::ConductorStopped => "conductor_stopped",
            Cause::ConductorStarting => "conductor_starting",
            Cause::ServerDown => "server_down",
            Cause::ConductorFrozen(_) | Cause::ServerUnreachable => "server_unreachable",
            Cause::NoLeaderContact => "no_leader_contact",
            Cause::L1Stalled { .. } => "l1_stalled",
            Cause::RaftAheadOfChain { .. } => "raft_ahead_of_chain",
            Cause::RaftOnOtherBranch { .. } => "raft_on_other_branch",
            Cause::RaftBypassed { .. } => "raft_bypassed",
            Cause::NoUnsafeHead => "no_unsafe_head",
            Cause::LogBehindChain { .. } => "log_behind_chain",
            Cause::ConductorPaused => "conductor_paused",
            Cause::TooFewPeers { .. } => "too_few_peers",
            Cause::SafeHeadStalled { .. } => "safe_head_stalled",
            Cause::BlocksNotPropagating => "blocks_not_propagating",
            Cause::OpNodeBehind { .. } => "op_node_behind",
            Cause::LeadershipRotating => "leadership_rotating",
            Cause::MultipleLeaders => "multiple_leaders",
            Cause::NoLeader { .. } => "no_leader",
            Cause::FollowerSequencing => "follower_sequencing",
            Cause::LeaderNotSequencing => "leader_not_sequencing",
            Cause::ServerUnhealthy => "server_unhealthy",
            Cause::MembershipMismatch => "membership_mismatch",
            Cause::ProxyDisabled => "proxy_disabled",
            Cause::ChainHalted { .. } => "chain_halted",
        }
    }
}
