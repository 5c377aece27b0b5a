//! The wording of problems.

use std::fmt;

use super::{Problem, ProblemCause};
use crate::host::Freeze;
use crate::status::observation::{AnnouncedAddress, ServerKey, SharedOpNode};
use crate::status::versions::ReportedVersion;
use crate::text::one_line;

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<&str> = self.servers.iter().map(ServerKey::as_str).collect();
        let ids = one_line(&names.join(", "));
        let is = if self.servers.len() == 1 { "is" } else { "are" };
        let has = if self.servers.len() == 1 {
            "has"
        } else {
            "have"
        };

        match &self.cause {
            ProblemCause::MultipleSequencers => write!(f, "several sequencers are active: {ids}"),
            ProblemCause::DatabasesDeleted => write!(
                f,
                "the databases of {ids} were deleted or moved while op-conductor has them open"
            ),
            ProblemCause::WrongUrl => {
                write!(f, "a URL of {ids} leads to a program of another server")
            }
            ProblemCause::ChainForked { last_common_block } => {
                write!(f, "the chain has forked")?;
                if let Some(number) = last_common_block {
                    write!(f, " after block {number}")?;
                }
                if !self.servers.is_empty() {
                    write!(f, ", with {ids} on another branch")?;
                }
                Ok(())
            }
            ProblemCause::OwnCluster => write!(f, "{ids} {has} bootstrapped a separate cluster"),
            ProblemCause::OtherCluster => write!(f, "{ids} {is} in a cluster with other members"),
            ProblemCause::ExternalSequencer => write!(
                f,
                "a sequencer outside this cluster is active, and {ids} {is} not paused"
            ),
            ProblemCause::LeaderOverride => write!(
                f,
                "{ids} {has} a leader override (conductor_overrideLeader)"
            ),
            ProblemCause::ConductorDisabled => {
                write!(f, "the op-node of {ids} runs without --conductor.enabled")
            }
            ProblemCause::WrongRaftAddress => write!(
                f,
                "the Raft address of {ids} is invalid, on loopback or shared"
            ),
            ProblemCause::RaftPortOnLoopback(address) => write!(
                f,
                "the --consensus.addr of {ids} resolves to {address}, which no other host can reach"
            ),
            ProblemCause::LoopbackAdvertised(address) => {
                write!(f, "op-conductor on {ids} {address}")
            }
            ProblemCause::RaftAddressChanged { address } => write!(
                f,
                "the membership lacks the new Raft address of {ids}, {}",
                one_line(address)
            ),
            ProblemCause::RaftAddressConflict(conflict) => {
                let source = match conflict.address {
                    AnnouncedAddress::Advertised(_) => "--consensus.advertised",
                    AnnouncedAddress::Listed(_) => "raft_addr in the members file",
                };
                write!(
                    f,
                    "{ids} {has} the address {} ({source}), which the membership gives to {}",
                    one_line(conflict.address.as_str()),
                    one_line(&conflict.owner)
                )
            }
            ProblemCause::SharedOpNode(SharedOpNode::SameEndpoint(other)) => write!(
                f,
                "the --node.rpc of {ids} leads to the same op-node as the URL for {}",
                one_line(other)
            ),
            ProblemCause::SharedOpNode(SharedOpNode::OnLeaderHost(leader)) => write!(
                f,
                "the --node.rpc of {ids} leads to an active sequencer on the host of the leader, {}",
                one_line(leader)
            ),
            ProblemCause::VolumeUnresponsive => {
                write!(f, "the volume of {ids} has failed or does not respond")
            }
            ProblemCause::DiskFull => write!(f, "the disk of {ids} is full"),
            ProblemCause::CorruptState { detail } => write!(
                f,
                "op-conductor cannot use the Raft state of {ids}: {}",
                one_line(detail)
            ),
            ProblemCause::NoState => write!(f, "{ids} {has} no Raft state"),
            ProblemCause::NotAMember => write!(f, "{ids} {is} not in the cluster's membership"),
            ProblemCause::WaitingForLock { holder: Some(pid) } => {
                write!(f, "the databases of {ids} are locked by process {pid}")
            }
            ProblemCause::WaitingForLock { holder: None } => {
                write!(f, "the databases of {ids} are locked by another process")
            }
            ProblemCause::ExecutionClientDown => {
                write!(f, "the execution client of {ids} does not respond")
            }
            ProblemCause::ExecutionClientBehind => write!(
                f,
                "the execution client of {ids} lacks the block that its op-node reports as the \
                 unsafe head"
            ),
            ProblemCause::ExecutionClientSyncing => {
                write!(f, "the execution client of {ids} is still syncing")
            }
            ProblemCause::DerivationNotStarted => write!(
                f,
                "the op-node of {ids} has neither begun to derive from L1 nor reached a follow source"
            ),
            ProblemCause::RecentBlockMissing => write!(
                f,
                "the execution client of {ids} lacks recent blocks, because it is syncing or its \
                 op-node is behind"
            ),
            ProblemCause::TransferLoop => write!(
                f,
                "the unhealthy voters {ids} pass leadership back and forth"
            ),
            ProblemCause::TransferStuck => write!(
                f,
                "the leader, {ids}, is unhealthy but does not transfer leadership"
            ),
            ProblemCause::OpNodeDown => write!(f, "the op-node of {ids} does not respond"),
            ProblemCause::OpNodeWithoutHead => {
                write!(f, "the op-node of {ids} reports no unsafe head")
            }
            ProblemCause::BackendUnresponsive => write!(
                f,
                "requests to the op-node or the execution client of {ids} time out"
            ),
            ProblemCause::AdminApiMissing => write!(
                f,
                "the op-node of {ids} has no admin API (--rpc.enable-admin)"
            ),
            ProblemCause::UnitFailing { unit } => {
                write!(f, "the unit {} of {ids} keeps failing", one_line(unit))
            }
            ProblemCause::ConductorStopped => write!(
                f,
                "op-conductor on {ids} is still running, although it has stopped serving \
                 (conductor_stop)"
            ),
            ProblemCause::ConductorStarting => {
                write!(f, "op-conductor on {ids} has not finished starting")
            }
            ProblemCause::ConductorFrozen(Freeze::Signal) => write!(
                f,
                "op-conductor on {ids} is frozen by a signal such as SIGSTOP"
            ),
            ProblemCause::ConductorFrozen(Freeze::Cgroup) => write!(
                f,
                "op-conductor on {ids} is frozen by docker pause or systemctl freeze"
            ),
            ProblemCause::ConductorOfOtherUser => {
                write!(f, "op-conductor ({ids}) belongs to another user")
            }
            ProblemCause::WaitingForInitialLeader if self.servers.len() == 1 => {
                write!(f, "the cluster is waiting for its initial leader, {ids}")
            }
            ProblemCause::WaitingForInitialLeader => write!(
                f,
                "the cluster is waiting for its initial leader, which is one of {ids}"
            ),
            ProblemCause::ServerDown => write!(f, "{ids} {is} down"),
            ProblemCause::ServerUnreachable => write!(f, "{ids} {is} unreachable"),
            ProblemCause::RpcAddressUnknown => write!(f, "the RPC address of {ids} is not known"),
            ProblemCause::NoLeaderContact => write!(f, "{ids} {has} no contact with the leader"),
            ProblemCause::OutdatedMembership => write!(f, "{ids} {has} an outdated membership"),
            ProblemCause::RaftPortUnreachable => {
                write!(f, "this host cannot connect to the Raft port of {ids}")
            }
            ProblemCause::L1Stalled { age_seconds } => write!(
                f,
                "L1 is stalled or unreachable: the latest L1 block on {ids} is {} old",
                Age(*age_seconds)
            ),
            ProblemCause::RaftAheadOfChain {
                log_block,
                chain_block,
            } => write!(
                f,
                "the Raft log of {ids} has blocks up to {log_block}, but the highest op-node is \
                 at block {chain_block}"
            ),
            ProblemCause::RaftOnOtherBranch { block, log_block } => write!(
                f,
                "block {block} in the Raft log of {ids}, which ends at block {log_block}, is not \
                 on the op-nodes' branch"
            ),
            ProblemCause::RaftBypassed {
                log_block,
                chain_block,
            } => write!(
                f,
                "blocks bypass Raft: the leader's log ends at block {log_block}, while the chain \
                 is at block {chain_block}"
            ),
            ProblemCause::NoUnsafeHead => write!(f, "the leader's Raft log has no unsafe head"),
            ProblemCause::LogBehindChain {
                log_block: Some(log_block),
                chain_block,
            } => write!(
                f,
                "the Raft log of {ids} ends at block {log_block}, while the chain is at block \
                 {chain_block}"
            ),
            ProblemCause::LogBehindChain {
                log_block: None,
                chain_block,
            } => write!(
                f,
                "the Raft log of {ids} has no block, while the chain is at block {chain_block}"
            ),
            ProblemCause::ConductorPaused => write!(f, "{ids} {is} paused"),
            ProblemCause::CatchingUp { age_seconds } => write!(
                f,
                "the chain is catching up, and is still {} behind",
                Age(*age_seconds)
            ),
            ProblemCause::FallingBehind { age_seconds } => write!(
                f,
                "the chain is {} behind the clock, and the delay is growing",
                Age(*age_seconds)
            ),
            ProblemCause::P2pDisabled => write!(
                f,
                "the op-node of {ids} has no peer-to-peer API (--p2p.disable)"
            ),
            ProblemCause::TooFewPeers {
                connected,
                required,
            } => write!(
                f,
                "the op-node of {ids} has too few peers ({connected} of {required} required)"
            ),
            ProblemCause::SafeHeadStalled { age_seconds } => write!(
                f,
                "the safe head does not advance (it is {} old)",
                Age(*age_seconds)
            ),
            ProblemCause::BlocksNotPropagating => {
                write!(f, "no follower is seen to receive the blocks of {ids}")
            }
            ProblemCause::GossipMissing => {
                write!(f, "the op-node of {ids} gets blocks only from its watcher")
            }
            ProblemCause::OpNodeBehind { blocks, seconds } => {
                write!(
                    f,
                    "the op-node of {ids} is {blocks} blocks ({}) behind",
                    Age(*seconds)
                )
            }
            ProblemCause::LeadershipRotating => {
                write!(f, "leadership keeps passing from one server to another")
            }
            ProblemCause::MultipleLeaders => {
                write!(f, "several servers claim to be the leader: {ids}")
            }
            ProblemCause::NoLeader {
                responding: 1,
                voters,
            } => write!(f, "there is no leader, and 1 of {voters} voters responds"),
            ProblemCause::NoLeader { responding, voters } => write!(
                f,
                "there is no leader, and {responding} of {voters} voters respond"
            ),
            ProblemCause::FollowerSequencing => write!(
                f,
                "the sequencer is active on {ids}, which {is} not the leader"
            ),
            ProblemCause::LeaderNotSequencing => {
                write!(f, "the sequencer is stopped on the leader, {ids}")
            }
            ProblemCause::ServerUnhealthy => write!(f, "{ids} {is} unhealthy"),
            ProblemCause::MembershipMismatch => {
                write!(f, "the membership differs from the expected one for {ids}")
            }
            ProblemCause::UnexpectedVersion(mismatch) => {
                let expected = one_line(&mismatch.expected);
                match &mismatch.reported {
                    ReportedVersion::Known(version) => {
                        let reports = if self.servers.len() == 1 {
                            "reports"
                        } else {
                            "report"
                        };
                        write!(
                            f,
                            "{ids} {reports} {} instead of {expected}",
                            one_line(version)
                        )
                    }
                    ReportedVersion::Hidden => write!(
                        f,
                        "the version of {ids} is not visible, and {expected} is expected"
                    ),
                    ReportedVersion::Ambiguous => write!(
                        f,
                        "the followers report different versions, and without --members it is not \
                         known which of them must report {expected}"
                    ),
                    ReportedVersion::NoSuchServer => write!(
                        f,
                        "{ids} must report {expected}, but {is} not a server of this cluster"
                    ),
                }
            }
            ProblemCause::ProxyDisabled => write!(
                f,
                "the RPC proxy of {ids} is disabled (--rpc.enable-proxy), so no op-node can be seen"
            ),
            ProblemCause::UnmanagedLeader => write!(
                f,
                "the leader, {ids}, cannot be checked, because it has managed = false"
            ),
            ProblemCause::Intermittent { earlier } => write!(
                f,
                "the cluster did not stay healthy (the last problem was: {earlier})"
            ),
            ProblemCause::ChainHalted { block, seconds } => write!(
                f,
                "no new block has reached this cluster for {} (unsafe head {block})",
                Age(*seconds)
            ),
        }
    }
}

/// A number of seconds, which is displayed in the largest unit that keeps it precise enough.
pub(crate) struct Age(pub(crate) u64);

impl fmt::Display for Age {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            seconds @ ..120 => write!(f, "{seconds}s"),
            seconds @ 120..7200 => write!(f, "{}m", seconds / 60),
            seconds => write!(f, "{}h", seconds / 3600),
        }
    }
}
