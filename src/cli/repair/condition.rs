//! Facts that the state files do not reveal, and that the operator must confirm before a step.

/// A fact that must be true for a step to be safe.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Condition {
    /// These servers are running or can be started. The list is empty if the members are unknown.
    ServersAvailable { servers: Vec<String> },
    /// These servers are lost. The list is empty if the members are unknown.
    ServersLost { servers: Vec<String> },
    /// At least one of these voters is running or can be started.
    AnyVoterAvailable { voters: Vec<String> },
    /// The last membership change recorded a wrong address, or these voters are lost.
    AddressWrongOrVotersLost { voters: Vec<String> },
    /// The disk of this server is lost.
    DiskLost { id: String },
    /// The disk of this server is lost, and the other servers are running.
    DiskLostAndOthersRunning { id: String },
    /// This server runs on another host, or its disk is lost.
    ServerRemoteOrLost { id: String },
    /// The operator is adding this server to the cluster.
    AddingServer { id: String },
    /// Of two members with the same address, this is the one that listens there.
    ServerAtAddress { id: String, address: String },
    /// The addresses of the members have changed, and the cluster has no leader.
    AddressesChanged,
    /// The hosts cannot get the addresses back that the cluster has recorded.
    OldAddressesUnavailable,
    /// The directory is a copy of a member's directory. `member` is set if the name suggests one.
    DirectoryIsCopy {
        directory: String,
        member: Option<String>,
    },
    /// The directory is the one of `member`, under another name.
    DirectoryBelongsToMember { directory: String, member: String },
    /// Newer state was replaced with older state by mistake.
    ReplacedByMistake,
    /// op-conductor runs on the checked volume, so the directories are not copies.
    RunsOnThisVolume,
    /// All checked servers belong to one chain.
    SingleChain,
    /// `recover apply` refuses the plan, because a server has run since the plan was created.
    PlanRefused,
    /// No other sequencer is producing blocks for this chain.
    NoOtherSequencer,
    /// The operator wants to roll the chain back to the execution clients' latest block.
    RollbackWanted,
    /// The execution clients are on a different fork than the unsafe head.
    ClientsOnOtherFork,
    /// `salvage` reports possible data loss.
    SalvageReportsLoss,
    /// The cluster has a leader.
    ClusterHasLeader,
    /// The cluster cannot keep a leader.
    ClusterHasNoLeader,
}
