//! The one-sentence diagnosis that introduces the steps of a repair.

use super::RenamedFields;
use crate::raft::Server;
use crate::verify::{NewestEntry, UnreachableMember};

/// The overall state of the checked servers. Lists of strings are server ids, unless noted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Situation {
    /// The state is valid, and no server has run on it.
    ValidAndUnused,
    /// The state is valid, and the execution clients agree with its unsafe head.
    ValidAndMatchesClients { block: u64 },
    /// The state is valid up to this entry. Whether newer state exists is unknown.
    ValidUpTo(NewestEntry),
    /// The state of the only checked server is valid.
    ServerValid { id: String },
    /// The state of the only checked server is valid, but it has replaced newer state.
    ServerReplacedNewerState { id: String },
    /// The only checked server is valid, and waits for another server to win the first election.
    ServerAwaitsInitialLeader { id: String, leader: String },
    /// The first election requires a server that was not checked.
    InitialLeaderNotChecked { leader: String },
    /// There are warnings, but no errors.
    NoErrors,
    /// There are no errors, but the checked servers are fewer than a quorum.
    NoErrorsBelowQuorum,
    /// The directories beside `server` are far behind it, and may come from a cloned disk.
    PossibleLeftovers {
        server: String,
        leftovers: Vec<String>,
    },

    /// The state is intact, but permissions or the volume keep op-conductor from starting.
    CannotStart,
    /// Some files could not be read.
    UnreadableFiles,
    /// The directories of these members contain no state.
    NoState { servers: Vec<String> },
    /// The only checked directory is empty.
    EmptyDirectory,
    /// These servers keep their logs in a store that is not bolt.
    UnsupportedStore { servers: Vec<String> },
    /// The selected op-conductor release cannot decode the unsafe head.
    UnsupportedPayload,
    /// The state differs from the file given to `--expect`.
    DiffersFromExpected,
    /// The checked backup is corrupt.
    CorruptBackup,

    /// A situation that a function of `directory_steps` has already worded.
    Worded(String),

    /// No quorum has run on the state, so replacing it loses nothing.
    NeverCommitted,
    /// The `intact` servers are a quorum, so the `broken` ones can be re-added.
    QuorumIntact {
        intact: Vec<String>,
        broken: Vec<String>,
    },
    /// The state of these servers is unusable, but another server is known to be the leader.
    UnusableWithLeader { servers: Vec<String> },
    /// The state of `servers` is unusable. The `unchecked` and `intact` ones may be a quorum.
    UnusableWithUncheckedPeers {
        servers: Vec<String>,
        unchecked: Vec<String>,
        intact: Vec<String>,
    },
    /// These servers have no log entries, which is normal just after they were added.
    NoLogEntries { servers: Vec<String> },
    /// No list of members can be read from these servers.
    MembersUnknown { servers: Vec<String> },
    /// The intact servers are fewer than a quorum, but the unchecked ones may be a quorum.
    QuorumNotChecked { newest: Option<NewestLogs> },
    /// No quorum of intact servers is certain to have all committed blocks.
    QuorumLost {
        /// Whether the servers without errors are a quorum.
        has_usable_quorum: bool,
        newest: Option<NewestLogs>,
        /// Whether the servers could still elect a leader, which may lack committed entries.
        can_elect_leader: bool,
    },

    /// A recovery plan was applied to the `recovered` servers, but not to the `others`.
    PartialRecovery {
        recovered: Vec<String>,
        others: Vec<String>,
    },
    /// The servers were written by different recovery plans.
    MixedPlans,
    /// The expected recovery plan has not been applied to these servers.
    PlanNotApplied { servers: Vec<String> },
    /// The expected recovery plan does not include these servers.
    NotInPlan { servers: Vec<String> },
    /// These servers continued to run after the expected recovery plan was created.
    PlanOutdated { servers: Vec<String> },
    /// A backup was restored with renamed members on `some` servers, but not on the `others`.
    PartialRestore {
        renamed: RenamedFields,
        some: Vec<String>,
        others: Vec<String>,
    },
    /// The directories belong to several clusters, each given by the ids of its servers.
    MixedClusters {
        clusters: Vec<Vec<String>>,
        kept: KeptCluster,
    },
    /// One server has run under several ids, and began with empty state under each.
    ServerChangedId {
        address: String,
        id_count: usize,
        kept: KeptCluster,
    },

    /// The other servers cannot reach these members at their recorded addresses.
    UnreachableMembers(Vec<UnreachableMember>),
    /// The change that made `server` a voter may be uncommitted, and an election requires one of
    /// the `required` voters.
    UncommittedMembershipChange {
        server: Server,
        required: Vec<String>,
    },
    /// No unsafe head is stored, so op-conductor crashes at each snapshot.
    NoUnsafeHead,
    /// The chain has advanced from the unsafe head, or was rolled back or reset, without Raft.
    ChainMovedWithoutRaft { head: u64 },
    /// An execution client is behind the unsafe head.
    ClientBehind {
        head: u64,
        /// The first block that the client lacks, if the log has all the missing blocks.
        first_missing_block: Option<u64>,
    },
}

/// The servers that have the newest readable log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct NewestLogs {
    pub servers: Vec<String>,
    /// Whether some logs are corrupt, and may therefore hold newer entries.
    pub has_corrupt_logs: bool,
}

/// The cluster to keep when the checked directories belong to several.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum KeptCluster {
    /// The cluster has a later block than all others.
    Ahead {
        servers: Vec<String>,
        block: u64,
        others_block: u64,
    },
    /// No other cluster has a later block.
    NotBehind { servers: Vec<String>, block: u64 },
    /// No cluster has a block.
    WithoutBlocks { servers: Vec<String> },
}
