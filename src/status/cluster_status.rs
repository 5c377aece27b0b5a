//! The status of a running cluster, which is the result of classifying the observations.

use super::observation::ServerKey;
use super::problem::{Problem, ProblemCause};
use crate::payload::Hash;

/// The overall state of a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum State {
    /// The chain advances, there is one leader, every managed voter is up, and no other condition fails.
    Healthy,
    /// Blocks are produced, but a condition fails.
    Degraded,
    /// No block was produced for longer than a block time and a failover.
    Halted,
    /// More than one sequencer is active.
    SplitBrain,
    /// Every op-conductor is paused, and a sequencer outside this cluster produces the blocks.
    Standby,
    /// Too little can be seen from here to tell.
    Unknown,
}

impl State {
    /// Every state, in the order in which monitoring output lists them.
    pub(crate) const ALL: [State; 6] = [
        State::Healthy,
        State::Degraded,
        State::Halted,
        State::SplitBrain,
        State::Standby,
        State::Unknown,
    ];

    /// Returns the stable name of the state in JSON and Prometheus output.
    pub(crate) fn id(self) -> &'static str {
        match self {
            State::Healthy => "healthy",
            State::Degraded => "degraded",
            State::Halted => "halted",
            State::SplitBrain => "split_brain",
            State::Standby => "standby",
            State::Unknown => "unknown",
        }
    }
}

/// The status of one cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClusterStatus {
    pub state: State,
    pub production: BlockProduction,
    /// The id of the leader, or `None` if there is none, there are several, or it is not known.
    pub leader: Option<String>,
    /// The highest unsafe head of all op-nodes that were seen.
    pub head: Option<HighestHead>,
    /// The members in the order of the membership, followed by local servers that are not members.
    pub servers: Vec<ClassifiedServer>,
    /// The count of the voters, or `None` if the membership is not known.
    pub quorum: Option<Quorum>,
    /// The failed conditions. The most likely root cause is first, and symptoms are last.
    pub problems: Vec<Problem>,
    /// The conditions that cannot be seen from here.
    pub not_checked: Vec<NotChecked>,
}

impl ClusterStatus {
    /// Returns the most relevant problem. A halt is a symptom, so any problem that can explain it
    /// precedes it.
    pub(crate) fn main_problem(&self) -> Option<&Problem> {
        self.problems.iter().min_by_key(|problem| {
            problem.cause.is_latent() || matches!(problem.cause, ProblemCause::ChainHalted { .. })
        })
    }

    /// Returns whether the chain is producing blocks, and every problem concerns only these servers.
    pub(crate) fn is_degraded_only_by(&self, ids: &[&str]) -> bool {
        self.state == State::Degraded
            && self.production == BlockProduction::Producing
            && self.problems.iter().all(|problem| {
                !problem.servers.is_empty()
                    && problem
                        .servers
                        .iter()
                        .all(|server| ids.contains(&server.as_str()))
            })
    }

    /// Returns how many voters can fail without halting the chain, or `None` if that is unknown.
    pub(crate) fn fault_tolerance(&self) -> Option<usize> {
        self.quorum?.fault_tolerance
    }

    /// Returns whether leadership keeps changing without new blocks. Each change adds an entry to
    /// the Raft log, which keeps only a limited number.
    pub(crate) fn is_log_being_displaced(&self) -> bool {
        self.problems.iter().any(|problem| {
            matches!(
                problem.cause,
                ProblemCause::LeadershipRotating | ProblemCause::TransferLoop
            )
        })
    }

    pub(crate) fn server(&self, key: &ServerKey) -> Option<&ClassifiedServer> {
        self.servers.iter().find(|server| server.key == *key)
    }
}

/// Whether the chain advances, and who produces its blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BlockProduction {
    /// The chain advances, and nothing shows that its sequencer is outside this cluster.
    Producing,
    /// The chain advances, but its sequencer is outside this cluster.
    External,
    /// The chain has not begun, because its genesis is in the future.
    BeforeGenesis {
        seconds_left: u64,
    },
    /// No block was produced for longer than a block time and a failover.
    Halted,
    Unknown,
}

impl BlockProduction {
    /// Returns whether the chain advances, or `None` if that is unknown or it has not begun.
    pub(crate) fn is_advancing(self) -> Option<bool> {
        match self {
            BlockProduction::Producing | BlockProduction::External => Some(true),
            BlockProduction::Halted => Some(false),
            BlockProduction::BeforeGenesis { .. } | BlockProduction::Unknown => None,
        }
    }
}

/// The latest block of the chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct HighestHead {
    pub number: u64,
    pub hash: Hash,
    /// The age of the block's timestamp, by the clock of the server that reported it.
    pub age_seconds: i64,
}

/// How many voters are ready, and how many are required.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Quorum {
    pub voters: usize,
    /// The number of voters that respond and fail no condition.
    pub ready: usize,
    /// The number of votes that a leader needs.
    pub required: usize,
    /// How many voters can fail, whichever they are, while the chain continues without an operator,
    /// or `None` if too little can be seen to tell.
    pub fault_tolerance: Option<usize>,
}

/// The status of one server. A field is `None` if its value cannot be seen from here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClassifiedServer {
    pub key: ServerKey,
    pub id: String,
    /// The Raft address, or `None` for a server that is not a member.
    pub address: Option<String>,
    /// Whether the server is on this host.
    pub is_local: bool,
    pub is_unmanaged: bool,
    pub membership: MemberKind,
    pub role: RaftRole,
    pub conductor: ConductorState,
    pub version: Option<String>,
    pub is_paused: Option<bool>,
    pub is_healthy: Option<bool>,
    pub is_sequencing: Option<bool>,
    /// Whether the server responds and fails no condition.
    pub is_ready: bool,
}

/// The place of a server in the membership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MemberKind {
    Voter,
    Nonvoter,
    NotAMember,
    /// Neither a response nor the local files listed the members.
    Unknown,
}

/// The Raft role of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RaftRole {
    Leader,
    /// The server names a leader other than itself.
    Follower,
    /// The server responds, but names no leader.
    NoLeader,
    /// The server reports itself as the leader because of `conductor_overrideLeader`.
    Overridden,
    Unknown,
}

impl RaftRole {
    /// Returns the stable name of the role in JSON output, or `None` if the role is unknown.
    pub(crate) fn id(self) -> Option<&'static str> {
        match self {
            RaftRole::Leader => Some("leader"),
            RaftRole::Follower => Some("follower"),
            RaftRole::NoLeader => Some("no_leader"),
            RaftRole::Overridden => Some("overridden"),
            RaftRole::Unknown => None,
        }
    }
}

/// The state of a server's op-conductor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConductorState {
    /// op-conductor responds, and is neither paused nor stopped.
    Active,
    Paused,
    /// The process exists, but has shut down its services, as after `conductor_stop`.
    Stopped,
    /// The Raft port is open, but the RPC server cannot be reached from here.
    RaftPortOpen,
    /// op-conductor is proven not to serve Raft.
    Down,
    /// op-conductor responds as a member of another cluster.
    InOtherCluster,
    /// op-conductor does not respond, but may be running.
    Unreachable,
    /// op-conductor belongs to another operator, and was not queried.
    Unmanaged,
}

impl ConductorState {
    /// Returns whether op-conductor is up, or `None` if it is not seen in this cluster.
    pub(crate) fn is_up(self) -> Option<bool> {
        match self {
            ConductorState::Active | ConductorState::Paused | ConductorState::RaftPortOpen => {
                Some(true)
            }
            ConductorState::Stopped | ConductorState::Down => Some(false),
            ConductorState::InOtherCluster
            | ConductorState::Unreachable
            | ConductorState::Unmanaged => None,
        }
    }
}

/// A condition that cannot be seen from here.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NotChecked {
    pub check: OptionalCheck,
    /// The servers for which it was not checked. The list is empty if it concerns the cluster.
    pub servers: Vec<String>,
}

/// A check that needs more access than `status` may have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum OptionalCheck {
    /// Whether op-conductor is paused, unhealthy, overridden or without contact with the leader.
    ConductorState,
    /// Whether op-node is sequencing, and whether it could take over.
    Sequencing,
    /// Whether the blocks of the chain are committed to the Raft log.
    RaftLog,
    /// Whether each URL leads to a different member.
    Identity,
    /// Whether the heads of the op-nodes are on one branch.
    Branch,
    /// Whether op-node receives L1 blocks.
    L1,
    /// Everything that only the op-node's own URL shows, which was given but has failed.
    OpNodeRpc,
    /// Whether the execution client responds and has a recent block.
    ExecutionClient,
    /// Whether the followers on other hosts can write their Raft logs.
    OtherRaftLogs,
    /// Whether op-conductor has `--raft.round-robin-leader-transfer`. The default is assumed.
    TransferKind,
    /// Whether the disks sync fast enough for a commit. Only a write would show that.
    DiskSpeed,
}

impl OptionalCheck {
    /// Every check, in the order of the output.
    pub(crate) const ALL: [OptionalCheck; 11] = [
        OptionalCheck::ConductorState,
        OptionalCheck::Sequencing,
        OptionalCheck::OpNodeRpc,
        OptionalCheck::ExecutionClient,
        OptionalCheck::Identity,
        OptionalCheck::L1,
        OptionalCheck::Branch,
        OptionalCheck::RaftLog,
        OptionalCheck::OtherRaftLogs,
        OptionalCheck::TransferKind,
        OptionalCheck::DiskSpeed,
    ];

    /// Returns the stable name of the check in JSON output.
    pub(crate) fn id(self) -> &'static str {
        match self {
            OptionalCheck::ConductorState => "conductor_state",
            OptionalCheck::Sequencing => "sequencing",
            OptionalCheck::RaftLog => "raft_log",
            OptionalCheck::Identity => "identity",
            OptionalCheck::Branch => "branch",
            OptionalCheck::L1 => "l1",
            OptionalCheck::OpNodeRpc => "op_node_rpc",
            OptionalCheck::ExecutionClient => "execution_client",
            OptionalCheck::OtherRaftLogs => "other_raft_logs",
            OptionalCheck::TransferKind => "transfer_kind",
            OptionalCheck::DiskSpeed => "disk_speed",
        }
    }
}
