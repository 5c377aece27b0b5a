//! The conditions that a running cluster can fail, with their evidence, their stable ids, and what
//! each means for a failover and for the search for a root cause.

mod message;

use std::net::IpAddr;

pub(crate) use message::Age;

use super::observation::{AddressConflict, ServerKey, ServerObservation, SharedOpNode};
use super::versions::VersionMismatch;
use crate::cluster::LoopbackAddress;
use crate::host::Freeze;

/// A failed condition. Servers that fail it with the same evidence share one problem.
///
/// The `Display` form is a clause without a full stop, in which server ids are escaped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Problem {
    pub cause: ProblemCause,
    /// The affected servers. The list is empty if the problem concerns the cluster.
    pub servers: Vec<ServerKey>,
}

impl Problem {
    /// Returns the stable id of the problem in JSON and Prometheus output.
    pub(crate) fn id(&self) -> &'static str {
        self.cause.id()
    }

    /// Returns whether the problem names this server.
    pub(crate) fn affects(&self, server: &ServerObservation) -> bool {
        self.servers.contains(&server.key())
    }
}

/// The kind of a problem, with its evidence.
///
/// Problems are sorted in the order of the variants: first what endangers the chain or its data,
/// then causes, and last the symptoms that those causes produce.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ProblemCause {
    /// Several op-nodes are sequencing.
    MultipleSequencers,
    /// A running op-conductor's databases were deleted or moved.
    DatabasesDeleted,
    /// A URL that was given for these servers leads to a program of another server.
    WrongUrl,
    /// The op-nodes of these servers are on another branch than the others.
    ChainForked {
        last_common_block: Option<u64>,
    },
    /// The server responds as the only member of a cluster.
    OwnCluster,
    /// The server responds with other members than the cluster has.
    OtherCluster,
    /// A sequencer outside the cluster produces the blocks, and these servers are not paused.
    ExternalSequencer,
    /// `conductor_overrideLeader` is in force.
    LeaderOverride,
    /// op-node runs without `--conductor.enabled`, so its blocks bypass Raft.
    ConductorDisabled,
    /// The Raft address is invalid, is a loopback address, or is also that of another member.
    WrongRaftAddress,
    /// The server is said to have another member's Raft address. Its id, that address or the
    /// membership is wrong.
    RaftAddressConflict(AddressConflict),
    /// The server has this Raft address now, and the membership still has its old one.
    RaftAddressChanged {
        address: String,
    },
    /// The server knows no leader, and the name on which its Raft port listens resolves to loopback.
    RaftPortOnLoopback(IpAddr),
    VolumeUnresponsive,
    DiskFull,
    /// op-conductor cannot start on the server's files. `detail` describes the first error.
    CorruptState {
        detail: String,
    },
    NoState,
    NotAMember,
    /// The server's `--node.rpc` leads to the op-node of another member.
    SharedOpNode(SharedOpNode),
    /// op-conductor is waiting for the lock on its databases, which the process `holder` has.
    WaitingForLock {
        holder: Option<u32>,
    },
    /// These two unhealthy voters pass leadership back and forth, although another could sequence.
    TransferLoop,
    ExecutionClientDown,
    /// The execution client lacks the block that its op-node reports as the unsafe head.
    ExecutionClientBehind,
    OpNodeDown,
    /// op-node responds, but reports no unsafe head.
    OpNodeWithoutHead,
    /// op-conductor responds, but the requests that it forwards to its op-node and its execution
    /// client time out.
    BackendUnresponsive,
    /// op-node has no admin API, so op-conductor cannot start its sequencer.
    AdminApiMissing,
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
    /// The process of a local server cannot be inspected, which is why the server is unreachable.
    ConductorOfOtherUser,
    /// The cluster has not had its first election, which only one of these servers can win.
    WaitingForInitialLeader,
    ServerDown,
    ServerUnreachable,
    /// The RPC address of these members could not be derived from the user's URLs.
    RpcAddressUnknown,
    /// The servers name no leader, or another one than the cluster has.
    NoLeaderContact,
    /// The servers follow the leader as voters, but their own membership does not list them as
    /// voters, so they would not stand for election.
    OutdatedMembership,
    /// The server responds, but this member's host cannot connect to its Raft port.
    RaftPortUnreachable,
    /// The latest L1 block that op-node knows is old, or trails the origin of the unsafe head.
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
        log_block: u64,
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
    /// op-node follows the chain, but its execution client has yet to fetch the blocks.
    ExecutionClientSyncing,
    /// op-node follows the chain, but has neither begun to derive nor reached a follow source.
    DerivationNotStarted,
    /// op-node has no peer-to-peer API, so every health check fails.
    P2pDisabled,
    /// The head is old. Either blocks are produced faster than time passes, or no sequencer is seen
    /// and the op-nodes import old blocks.
    CatchingUp {
        age_seconds: u64,
    },
    /// The head is old, and blocks are produced more slowly than time passes.
    FallingBehind {
        age_seconds: u64,
    },
    TooFewPeers {
        connected: u64,
        required: u64,
    },
    SafeHeadStalled {
        age_seconds: u64,
    },
    /// The leader produces blocks, but no follower is seen to receive them.
    BlocksNotPropagating,
    /// A follower gets the leader's blocks only from its watcher.
    GossipMissing,
    /// An op-node lags behind the chain.
    OpNodeBehind {
        blocks: u64,
        seconds: u64,
    },
    /// The execution client lacks a recent block, and its op-node is not visible.
    RecentBlockMissing,
    /// Leadership keeps changing, and no leader produces a block.
    LeadershipRotating,
    /// The leader is unhealthy and not paused, but neither sequences nor transfers leadership.
    TransferStuck,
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
    /// These servers are not seen to report the version that the user expects.
    UnexpectedVersion(VersionMismatch),
    /// No op-node can be seen, because op-conductor does not forward requests.
    ProxyDisabled,
    /// The leader belongs to another operator, so its sequencer cannot be seen.
    UnmanagedLeader,
    /// The problem `earlier` is gone, but has kept a wait from succeeding before its deadline.
    Intermittent {
        earlier: String,
    },
    ChainHalted {
        block: u64,
        seconds: u64,
    },
    /// The server advertises a loopback address. It works and can take over, so this problem comes
    /// last, and stands in the way of no step. Its own repair needs a drain of one server at a time.
    LoopbackAdvertised(LoopbackAddress),
}

/// The effect of a problem on a failover.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FailoverImpact {
    None,
    /// The server is no standby, but does not keep another server from taking over.
    NoStandby,
    /// The server can win the election, and then cannot start its sequencer. It hands leadership on
    /// only if its op-conductor considers it unhealthy.
    CannotStart,
    /// The server can win the election, and then keeps the leadership without committing blocks.
    KeepsLeadership,
    /// No failover can be relied on, whichever server wins.
    BlocksFailover,
}

/// The extent to which a problem can explain a halt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The problem can endanger or halt the chain, whichever server has it.
    Cluster,
    /// The problem explains a halt only if the leader has it.
    Server,
    /// The problem follows from others, or has no effect on the chain.
    Symptom,
}

// The matches are exhaustive, so that a new problem does not compile until it is classified.
#[deny(clippy::wildcard_enum_match_arm)]
impl ProblemCause {
    /// Returns the stable id of this kind of problem. Ids may be added, but are never renamed.
    pub(crate) fn id(&self) -> &'static str {
        match self {
            ProblemCause::MultipleSequencers => "multiple_sequencers",
            ProblemCause::DatabasesDeleted => "databases_deleted",
            ProblemCause::WrongUrl => "wrong_url",
            ProblemCause::ChainForked { .. } => "chain_forked",
            ProblemCause::OwnCluster => "own_cluster",
            ProblemCause::OtherCluster => "other_cluster",
            ProblemCause::ExternalSequencer => "external_sequencer",
            ProblemCause::LeaderOverride => "leader_override",
            ProblemCause::ConductorDisabled => "conductor_disabled",
            ProblemCause::WrongRaftAddress => "wrong_raft_address",
            ProblemCause::RaftAddressChanged { .. } => "wrong_raft_address",
            ProblemCause::RaftAddressConflict(_) => "raft_address_conflict",
            ProblemCause::VolumeUnresponsive => "volume_unresponsive",
            ProblemCause::DiskFull => "disk_full",
            ProblemCause::CorruptState { .. } => "corrupt_state",
            ProblemCause::NoState => "no_state",
            ProblemCause::NotAMember => "not_a_member",
            ProblemCause::SharedOpNode(_) => "shared_op_node",
            ProblemCause::WaitingForLock { .. } => "waiting_for_lock",
            ProblemCause::TransferLoop => "transfer_loop",
            ProblemCause::ExecutionClientDown => "execution_client_down",
            ProblemCause::ExecutionClientBehind => "execution_client_behind",
            ProblemCause::ExecutionClientSyncing => "execution_client_syncing",
            ProblemCause::DerivationNotStarted => "derivation_not_started",
            ProblemCause::RecentBlockMissing => "recent_block_missing",
            ProblemCause::OpNodeDown => "op_node_down",
            ProblemCause::OpNodeWithoutHead => "op_node_without_head",
            ProblemCause::BackendUnresponsive => "backend_unresponsive",
            ProblemCause::AdminApiMissing => "admin_api_missing",
            ProblemCause::UnitFailing { .. } => "unit_failing",
            ProblemCause::ConductorStopped => "conductor_stopped",
            ProblemCause::ConductorStarting => "conductor_starting",
            ProblemCause::WaitingForInitialLeader => "waiting_for_initial_leader",
            ProblemCause::ServerDown => "server_down",
            ProblemCause::ConductorOfOtherUser => "server_unreachable",
            ProblemCause::ConductorFrozen(_) => "server_unreachable",
            ProblemCause::ServerUnreachable => "server_unreachable",
            ProblemCause::RpcAddressUnknown => "rpc_address_unknown",
            ProblemCause::NoLeaderContact => "no_leader_contact",
            ProblemCause::OutdatedMembership => "outdated_membership",
            ProblemCause::RaftPortUnreachable => "raft_port_unreachable",
            ProblemCause::L1Stalled { .. } => "l1_stalled",
            ProblemCause::RaftAheadOfChain { .. } => "raft_ahead_of_chain",
            ProblemCause::RaftOnOtherBranch { .. } => "raft_on_other_branch",
            ProblemCause::RaftBypassed { .. } => "raft_bypassed",
            ProblemCause::NoUnsafeHead => "no_unsafe_head",
            ProblemCause::LogBehindChain { .. } => "log_behind_chain",
            ProblemCause::ConductorPaused => "conductor_paused",
            ProblemCause::CatchingUp { .. } => "catching_up",
            ProblemCause::FallingBehind { .. } => "falling_behind",
            ProblemCause::P2pDisabled => "p2p_disabled",
            ProblemCause::TooFewPeers { .. } => "too_few_peers",
            ProblemCause::SafeHeadStalled { .. } => "safe_head_stalled",
            ProblemCause::BlocksNotPropagating => "blocks_not_propagating",
            ProblemCause::GossipMissing => "gossip_missing",
            ProblemCause::OpNodeBehind { .. } => "op_node_behind",
            ProblemCause::LeadershipRotating => "leadership_rotating",
            ProblemCause::TransferStuck => "transfer_stuck",
            ProblemCause::MultipleLeaders => "multiple_leaders",
            ProblemCause::NoLeader { .. } => "no_leader",
            ProblemCause::FollowerSequencing => "follower_sequencing",
            ProblemCause::LeaderNotSequencing => "leader_not_sequencing",
            ProblemCause::ServerUnhealthy => "server_unhealthy",
            ProblemCause::MembershipMismatch => "membership_mismatch",
            ProblemCause::UnexpectedVersion(_) => "unexpected_version",
            ProblemCause::ProxyDisabled => "proxy_disabled",
            ProblemCause::UnmanagedLeader => "unmanaged_leader",
            ProblemCause::Intermittent { .. } => "intermittent_problem",
            ProblemCause::ChainHalted { .. } => "chain_halted",
            ProblemCause::LoopbackAdvertised(_) => "loopback_advertised",
            ProblemCause::RaftPortOnLoopback(_) => "raft_port_on_loopback",
        }
    }

    pub(crate) fn failover_impact(&self) -> FailoverImpact {
        match self {
            ProblemCause::MembershipMismatch
            | ProblemCause::UnexpectedVersion(_)
            | ProblemCause::ProxyDisabled
            | ProblemCause::UnmanagedLeader
            | ProblemCause::CatchingUp { .. }
            | ProblemCause::FallingBehind { .. }
            | ProblemCause::LoopbackAdvertised(_)
            | ProblemCause::SafeHeadStalled { .. } => FailoverImpact::None,
            ProblemCause::DatabasesDeleted
            | ProblemCause::OwnCluster
            | ProblemCause::OtherCluster
            | ProblemCause::ExternalSequencer
            | ProblemCause::VolumeUnresponsive
            | ProblemCause::DiskFull
            | ProblemCause::CorruptState { .. }
            | ProblemCause::NoState
            | ProblemCause::NotAMember
            | ProblemCause::WaitingForLock { .. }
            | ProblemCause::UnitFailing { .. }
            | ProblemCause::ConductorStopped
            | ProblemCause::ConductorStarting
            | ProblemCause::ConductorFrozen(_)
            | ProblemCause::ConductorOfOtherUser
            | ProblemCause::RaftAddressChanged { .. }
            | ProblemCause::RaftPortOnLoopback(_)
            | ProblemCause::ServerDown
            | ProblemCause::ServerUnreachable
            | ProblemCause::RpcAddressUnknown
            | ProblemCause::NoLeaderContact
            | ProblemCause::OutdatedMembership
            | ProblemCause::RaftPortUnreachable
            | ProblemCause::P2pDisabled
            | ProblemCause::TooFewPeers { .. }
            | ProblemCause::GossipMissing
            | ProblemCause::LeaderNotSequencing
            | ProblemCause::TransferLoop
            | ProblemCause::TransferStuck
            | ProblemCause::ServerUnhealthy => FailoverImpact::NoStandby,
            ProblemCause::ExecutionClientDown
            | ProblemCause::ExecutionClientBehind
            | ProblemCause::OpNodeDown
            | ProblemCause::OpNodeWithoutHead
            | ProblemCause::BackendUnresponsive
            | ProblemCause::AdminApiMissing
            | ProblemCause::ExecutionClientSyncing
            | ProblemCause::DerivationNotStarted
            | ProblemCause::RecentBlockMissing
            | ProblemCause::OpNodeBehind { .. } => FailoverImpact::CannotStart,
            // Without L1 the sequencer still starts, and op-conductor then waits for it to become
            // healthy. (op-conductor/conductor/service.go action)
            ProblemCause::L1Stalled { .. }
            | ProblemCause::LeaderOverride
            | ProblemCause::ConductorDisabled
            | ProblemCause::SharedOpNode(_)
            | ProblemCause::ConductorPaused
            | ProblemCause::FollowerSequencing => FailoverImpact::KeepsLeadership,
            ProblemCause::MultipleSequencers
            | ProblemCause::WrongUrl
            | ProblemCause::ChainForked { .. }
            | ProblemCause::WrongRaftAddress
            | ProblemCause::RaftAddressConflict(_)
            | ProblemCause::RaftAheadOfChain { .. }
            | ProblemCause::RaftOnOtherBranch { .. }
            | ProblemCause::RaftBypassed { .. }
            | ProblemCause::NoUnsafeHead
            | ProblemCause::LogBehindChain { .. }
            | ProblemCause::BlocksNotPropagating
            | ProblemCause::LeadershipRotating
            | ProblemCause::MultipleLeaders
            | ProblemCause::NoLeader { .. }
            | ProblemCause::WaitingForInitialLeader
            | ProblemCause::Intermittent { .. }
            | ProblemCause::ChainHalted { .. } => FailoverImpact::BlocksFailover,
        }
    }

    /// Returns whether a server with this problem still starts its sequencer when it becomes the
    /// leader of a halted chain. It lacks peers, for example, if the other op-nodes are down.
    /// (op-conductor/conductor/service.go `action`)
    pub(crate) fn only_fails_health_check(&self) -> bool {
        matches!(
            self,
            ProblemCause::ServerUnhealthy | ProblemCause::TooFewPeers { .. }
        )
    }

    /// Returns whether the problem explains no failure, because it only endangers a later election.
    pub(crate) fn is_latent(&self) -> bool {
        matches!(self, ProblemCause::LoopbackAdvertised(_))
    }

    /// Returns whether the Raft address in the membership does not lead to the server.
    pub(crate) fn is_invalid_raft_address(&self) -> bool {
        matches!(
            self,
            ProblemCause::WrongRaftAddress | ProblemCause::RaftAddressChanged { .. }
        )
    }

    /// Returns whether this problem alone makes `member resume` refuse every server. A resume must
    /// also pass the final check, which looks for sequencers that Raft does not control.
    pub(crate) fn forbids_resume(&self) -> bool {
        match self {
            ProblemCause::LeaderOverride
            | ProblemCause::ChainForked { .. }
            | ProblemCause::RaftBypassed { .. }
            | ProblemCause::RaftOnOtherBranch { .. } => true,
            // No sequencer can start while the op-nodes lack blocks of the log. After a resume,
            // leadership would rotate, and the new entries would push those blocks out of the log.
            ProblemCause::RaftAheadOfChain { .. } => true,
            ProblemCause::MultipleSequencers
            | ProblemCause::DatabasesDeleted
            | ProblemCause::WrongUrl
            | ProblemCause::OwnCluster
            | ProblemCause::OtherCluster
            | ProblemCause::ExternalSequencer
            | ProblemCause::ConductorDisabled
            | ProblemCause::SharedOpNode(_)
            | ProblemCause::WrongRaftAddress
            | ProblemCause::RaftAddressConflict(_)
            | ProblemCause::RaftAddressChanged { .. }
            | ProblemCause::RaftPortOnLoopback(_)
            | ProblemCause::VolumeUnresponsive
            | ProblemCause::DiskFull
            | ProblemCause::CorruptState { .. }
            | ProblemCause::NoState
            | ProblemCause::NotAMember
            | ProblemCause::WaitingForLock { .. }
            | ProblemCause::TransferLoop
            | ProblemCause::ExecutionClientDown
            | ProblemCause::ExecutionClientBehind
            | ProblemCause::ExecutionClientSyncing
            | ProblemCause::DerivationNotStarted
            | ProblemCause::RecentBlockMissing
            | ProblemCause::OpNodeDown
            | ProblemCause::OpNodeWithoutHead
            | ProblemCause::BackendUnresponsive
            | ProblemCause::AdminApiMissing
            | ProblemCause::UnitFailing { .. }
            | ProblemCause::ConductorStopped
            | ProblemCause::ConductorStarting
            | ProblemCause::WaitingForInitialLeader
            | ProblemCause::ServerDown
            | ProblemCause::ConductorOfOtherUser
            | ProblemCause::ConductorFrozen(_)
            | ProblemCause::ServerUnreachable
            | ProblemCause::RpcAddressUnknown
            | ProblemCause::NoLeaderContact
            | ProblemCause::OutdatedMembership
            | ProblemCause::RaftPortUnreachable
            | ProblemCause::L1Stalled { .. }
            | ProblemCause::NoUnsafeHead
            | ProblemCause::LogBehindChain { .. }
            | ProblemCause::ConductorPaused
            | ProblemCause::CatchingUp { .. }
            | ProblemCause::FallingBehind { .. }
            | ProblemCause::P2pDisabled
            | ProblemCause::TooFewPeers { .. }
            | ProblemCause::SafeHeadStalled { .. }
            | ProblemCause::BlocksNotPropagating
            | ProblemCause::GossipMissing
            | ProblemCause::OpNodeBehind { .. }
            | ProblemCause::LeadershipRotating
            | ProblemCause::TransferStuck
            | ProblemCause::MultipleLeaders
            | ProblemCause::NoLeader { .. }
            | ProblemCause::FollowerSequencing
            | ProblemCause::LeaderNotSequencing
            | ProblemCause::ServerUnhealthy
            | ProblemCause::MembershipMismatch
            | ProblemCause::UnexpectedVersion(_)
            | ProblemCause::ProxyDisabled
            | ProblemCause::UnmanagedLeader
            | ProblemCause::Intermittent { .. }
            | ProblemCause::ChainHalted { .. }
            | ProblemCause::LoopbackAdvertised(_) => false,
        }
    }

    pub(crate) fn scope(&self) -> Scope {
        match self {
            ProblemCause::MultipleSequencers
            | ProblemCause::DatabasesDeleted
            | ProblemCause::WrongUrl
            | ProblemCause::ChainForked { .. }
            | ProblemCause::ExternalSequencer
            | ProblemCause::LeaderOverride
            | ProblemCause::RaftAheadOfChain { .. }
            | ProblemCause::RaftOnOtherBranch { .. }
            | ProblemCause::RaftBypassed { .. }
            | ProblemCause::NoUnsafeHead
            | ProblemCause::LogBehindChain { .. }
            | ProblemCause::ConductorPaused
            | ProblemCause::CatchingUp { .. }
            | ProblemCause::FallingBehind { .. }
            | ProblemCause::SafeHeadStalled { .. }
            | ProblemCause::BlocksNotPropagating
            | ProblemCause::LeadershipRotating
            | ProblemCause::MultipleLeaders
            | ProblemCause::NoLeader { .. }
            | ProblemCause::WaitingForInitialLeader
            | ProblemCause::FollowerSequencing
            | ProblemCause::TransferLoop
            | ProblemCause::TransferStuck
            | ProblemCause::LeaderNotSequencing => Scope::Cluster,
            ProblemCause::OwnCluster
            | ProblemCause::OtherCluster
            | ProblemCause::ConductorDisabled
            | ProblemCause::SharedOpNode(_)
            | ProblemCause::WrongRaftAddress
            | ProblemCause::RaftAddressConflict(_)
            | ProblemCause::VolumeUnresponsive
            | ProblemCause::DiskFull
            | ProblemCause::CorruptState { .. }
            | ProblemCause::NoState
            | ProblemCause::NotAMember
            | ProblemCause::WaitingForLock { .. }
            | ProblemCause::ExecutionClientDown
            | ProblemCause::ExecutionClientBehind
            | ProblemCause::OpNodeDown
            | ProblemCause::OpNodeWithoutHead
            | ProblemCause::BackendUnresponsive
            | ProblemCause::AdminApiMissing
            | ProblemCause::UnitFailing { .. }
            | ProblemCause::ConductorStopped
            | ProblemCause::ConductorStarting
            | ProblemCause::ConductorFrozen(_)
            | ProblemCause::ConductorOfOtherUser
            | ProblemCause::RaftAddressChanged { .. }
            | ProblemCause::RaftPortOnLoopback(_)
            | ProblemCause::ServerDown
            | ProblemCause::ServerUnreachable
            | ProblemCause::RpcAddressUnknown
            | ProblemCause::NoLeaderContact
            | ProblemCause::OutdatedMembership
            | ProblemCause::RaftPortUnreachable
            | ProblemCause::L1Stalled { .. }
            | ProblemCause::P2pDisabled
            | ProblemCause::TooFewPeers { .. }
            | ProblemCause::ExecutionClientSyncing
            | ProblemCause::DerivationNotStarted
            | ProblemCause::RecentBlockMissing
            | ProblemCause::GossipMissing
            | ProblemCause::OpNodeBehind { .. } => Scope::Server,
            ProblemCause::ServerUnhealthy
            | ProblemCause::MembershipMismatch
            | ProblemCause::UnexpectedVersion(_)
            | ProblemCause::ProxyDisabled
            | ProblemCause::UnmanagedLeader
            | ProblemCause::Intermittent { .. }
            | ProblemCause::ChainHalted { .. }
            | ProblemCause::LoopbackAdvertised(_) => Scope::Symptom,
        }
    }
}
