//! What each kind of problem means for a failover, and for the search for a root cause.
//!
//! The matches are exhaustive, so that a new problem does not compile until it is classified.
#![deny(clippy::wildcard_enum_match_arm)]

use super::Cause;

/// What happens in a failover while a problem exists.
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

/// What a problem can explain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Scope {
    /// The problem can endanger or halt the chain, whichever server has it.
    Cluster,
    /// The problem explains a halt only if the leader has it.
    Server,
    /// The problem follows from others, or has no effect on the chain.
    Symptom,
}

impl Cause {
    pub(crate) fn failover_impact(&self) -> FailoverImpact {
        match self {
            Cause::MembershipMismatch
            | Cause::ProxyDisabled
            | Cause::CatchingUp { .. }
            | Cause::FallingBehind { .. }
            | Cause::SafeHeadStalled { .. } => FailoverImpact::None,
            Cause::DatabasesDeleted
            | Cause::OwnCluster
            | Cause::OtherCluster
            | Cause::ExternalSequencer
            | Cause::VolumeUnresponsive
            | Cause::DiskFull
            | Cause::CorruptState { .. }
            | Cause::NoState
            | Cause::NotAMember
            | Cause::WaitingForLock { .. }
            | Cause::UnitFailing { .. }
            | Cause::ConductorStopped
            | Cause::ConductorStarting
            | Cause::ConductorFrozen(_)
            | Cause::ServerDown
            | Cause::ServerUnreachable
            | Cause::RpcAddressUnknown
            | Cause::NoLeaderContact
            | Cause::RaftPortUnreachable
            | Cause::P2pDisabled
            | Cause::TooFewPeers { .. }
            | Cause::LeaderNotSequencing
            | Cause::ServerUnhealthy => FailoverImpact::NoStandby,
            Cause::ExecutionClientDown
            | Cause::OpNodeDown
            | Cause::OpNodeWithoutHead
            | Cause::BackendUnresponsive
            | Cause::AdminApiMissing
            | Cause::OpNodeBehind { .. } => FailoverImpact::CannotStart,
            // Without L1 the sequencer still starts, and op-conductor then waits for it to become
            // healthy. (op-conductor/conductor/service.go action)
            Cause::L1Stalled { .. }
            | Cause::LeaderOverride
            | Cause::ConductorDisabled
            | Cause::ConductorPaused
            | Cause::FollowerSequencing => FailoverImpact::KeepsLeadership,
            Cause::MultipleSequencers
            | Cause::WrongUrl
            | Cause::ChainForked { .. }
            | Cause::WrongRaftAddress
            | Cause::RaftAheadOfChain { .. }
            | Cause::RaftOnOtherBranch { .. }
            | Cause::RaftBypassed { .. }
            | Cause::NoUnsafeHead
            | Cause::LogBehindChain { .. }
            | Cause::BlocksNotPropagating
            | Cause::LeadershipRotating
            | Cause::MultipleLeaders
            | Cause::NoLeader { .. }
            | Cause::ChainHalted { .. } => FailoverImpact::BlocksFailover,
        }
    }

    pub(crate) fn scope(&self) -> Scope {
        match self {
            Cause::MultipleSequencers
            | Cause::DatabasesDeleted
            | Cause::WrongUrl
            | Cause::ChainForked { .. }
            | Cause::ExternalSequencer
            | Cause::LeaderOverride
            | Cause::RaftAheadOfChain { .. }
            | Cause::RaftOnOtherBranch { .. }
            | Cause::RaftBypassed { .. }
            | Cause::NoUnsafeHead
            | Cause::LogBehindChain { .. }
            | Cause::ConductorPaused
            | Cause::CatchingUp { .. }
            | Cause::FallingBehind { .. }
            | Cause::SafeHeadStalled { .. }
            | Cause::BlocksNotPropagating
            | Cause::LeadershipRotating
            | Cause::MultipleLeaders
            | Cause::NoLeader { .. }
            | Cause::FollowerSequencing
            | Cause::LeaderNotSequencing => Scope::Cluster,
            Cause::OwnCluster
            | Cause::OtherCluster
            | Cause::ConductorDisabled
            | Cause::WrongRaftAddress
            | Cause::VolumeUnresponsive
            | Cause::DiskFull
            | Cause::CorruptState { .. }
            | Cause::NoState
            | Cause::NotAMember
            | Cause::WaitingForLock { .. }
            | Cause::ExecutionClientDown
            | Cause::OpNodeDown
            | Cause::OpNodeWithoutHead
            | Cause::BackendUnresponsive
            | Cause::AdminApiMissing
            | Cause::UnitFailing { .. }
            | Cause::ConductorStopped
            | Cause::ConductorStarting
            | Cause::ConductorFrozen(_)
            | Cause::ServerDown
            | Cause::ServerUnreachable
            | Cause::RpcAddressUnknown
            | Cause::NoLeaderContact
            | Cause::RaftPortUnreachable
            | Cause::L1Stalled { .. }
            | Cause::P2pDisabled
            | Cause::TooFewPeers { .. }
            | Cause::OpNodeBehind { .. } => Scope::Server,
            Cause::ServerUnhealthy
            | Cause::MembershipMismatch
            | Cause::ProxyDisabled
            | Cause::ChainHalted { .. } => Scope::Symptom,
        }
    }
}
