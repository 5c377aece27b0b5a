//! The wording of problems.

use std::fmt;

use super::{Cause, Problem};
use crate::host::Freeze;
use crate::text::one_line;

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ids = one_line(&self.servers.join(", "));
        let is = if self.servers.len() == 1 { "is" } else { "are" };
        let has = if self.servers.len() == 1 {
            "has"
        } else {
            "have"
        };

        match &self.cause {
            Cause::MultipleSequencers => write!(f, "several sequencers are active: {ids}"),
            Cause::DatabasesDeleted => write!(
                f,
                "the databases of {ids} were deleted while op-conductor has them open"
            ),
            Cause::WrongUrl => write!(f, "a URL of {ids} leads to a program of another server"),
            Cause::ChainForked { last_common_block } => {
                write!(f, "the chain has forked")?;
                if let Some(number) = last_common_block {
                    write!(f, " after block {number}")?;
                }
                if !self.servers.is_empty() {
                    write!(f, ", with {ids} on another branch")?;
                }
                Ok(())
            }
            Cause::OwnCluster => write!(f, "{ids} {has} bootstrapped a separate cluster"),
            Cause::OtherCluster => write!(f, "{ids} {is} in a cluster with other members"),
            Cause::ExternalSequencer => write!(
                f,
                "a sequencer outside this cluster is active, and {ids} {is} not paused"
            ),
            Cause::LeaderOverride => write!(
                f,
                "{ids} {has} a leader override (conductor_overrideLeader)"
            ),
            Cause::ConductorDisabled => {
                write!(f, "the op-node of {ids} runs without --conductor.enabled")
            }
            Cause::WrongRaftAddress => write!(
                f,
                "the Raft address of {ids} is invalid, on loopback or shared"
            ),
            Cause::VolumeUnresponsive => write!(f, "the volume of {ids} does not respond"),
            Cause::DiskFull => write!(f, "the disk of {ids} is full"),
            Cause::CorruptState { detail } => write!(
                f,
                "op-conductor cannot use the Raft state of {ids}: {}",
                one_line(detail)
            ),
            Cause::NoState => write!(f, "{ids} {has} no Raft state"),
            Cause::NotAMember => write!(f, "{ids} {is} not in the cluster's membership"),
            Cause::WaitingForLock { holder: Some(pid) } => {
                write!(f, "the databases of {ids} are locked by process {pid}")
            }
            Cause::WaitingForLock { holder: None } => {
                write!(f, "the databases of {ids} are locked by another process")
            }
            Cause::ExecutionClientDown => {
                write!(f, "the execution client of {ids} does not respond")
            }
            Cause::OpNodeDown => write!(f, "the op-node of {ids} does not respond"),
            Cause::OpNodeWithoutHead => write!(f, "the op-node of {ids} reports no unsafe head"),
            Cause::BackendUnresponsive => write!(
                f,
                "requests to the op-node or the execution client of {ids} time out"
            ),
            Cause::AdminApiMissing => write!(f, "the op-node of {ids} has no admin API"),
            Cause::UnitFailing { unit } => {
                write!(f, "the unit {} of {ids} keeps failing", one_line(unit))
            }
            Cause::ConductorStopped => write!(
                f,
                "op-conductor on {ids} is still running, although it has stopped serving \
                 (conductor_stop)"
            ),
            Cause::ConductorStarting => {
                write!(f, "op-conductor on {ids} has not finished starting")
            }
            Cause::ConductorFrozen(Freeze::Signal) => write!(
                f,
                "op-conductor on {ids} is frozen by a signal such as SIGSTOP"
            ),
            Cause::ConductorFrozen(Freeze::Cgroup) => write!(
                f,
                "op-conductor on {ids} is frozen by docker pause or systemctl freeze"
            ),
            Cause::ServerDown => write!(f, "{ids} {is} down"),
            Cause::ServerUnreachable => write!(f, "{ids} {is} unreachable"),
            Cause::RpcAddressUnknown => write!(f, "the RPC address of {ids} is not known"),
            Cause::NoLeaderContact => write!(f, "{ids} {has} no contact with the leader"),
            Cause::RaftPortUnreachable => {
                write!(f, "this host cannot connect to the Raft port of {ids}")
            }
            Cause::L1Stalled { age_seconds } => write!(
                f,
                "L1 is stalled or unreachable: the latest L1 block on {ids} is {} old",
                Age(*age_seconds)
            ),
            Cause::RaftAheadOfChain {
                log_block,
                chain_block,
            } => write!(
                f,
                "the Raft log of {ids} has blocks up to {log_block}, but the op-nodes are at block \
                 {chain_block}"
            ),
            Cause::RaftOnOtherBranch { block, log_block } => write!(
                f,
                "block {block} in the Raft log of {ids}, which ends at block {log_block}, is not \
                 on the op-nodes' branch"
            ),
            Cause::RaftBypassed {
                log_block,
                chain_block,
            } => write!(
                f,
                "blocks bypass Raft: the leader's log ends at block {log_block}, while the chain \
                 is at block {chain_block}"
            ),
            Cause::NoUnsafeHead => write!(f, "the leader's Raft log has no unsafe head"),
            Cause::LogBehindChain {
                log_block: Some(log_block),
                chain_block,
            } => write!(
                f,
                "the Raft log of {ids} ends at block {log_block}, while the chain is at block \
                 {chain_block}"
            ),
            Cause::LogBehindChain {
                log_block: None,
                chain_block,
            } => write!(
                f,
                "the Raft log of {ids} has no block, while the chain is at block {chain_block}"
            ),
            Cause::ConductorPaused => write!(f, "{ids} {is} paused"),
            Cause::CatchingUp { age_seconds } => write!(
                f,
                "the chain is catching up, and is still {} behind",
                Age(*age_seconds)
            ),
            Cause::FallingBehind { age_seconds } => write!(
                f,
                "the chain is {} behind the clock, and the delay is growing",
                Age(*age_seconds)
            ),
            Cause::P2pDisabled => write!(
                f,
                "the op-node of {ids} has no peer-to-peer API (--p2p.disable)"
            ),
            Cause::TooFewPeers {
                connected,
                required,
            } => write!(
                f,
                "the op-node of {ids} has too few peers ({connected} of {required} required)"
            ),
            Cause::SafeHeadStalled { age_seconds } => write!(
                f,
                "the safe head does not advance (it is {} old)",
                Age(*age_seconds)
            ),
            Cause::BlocksNotPropagating => {
                write!(f, "no follower is seen to receive the blocks of {ids}")
            }
            Cause::OpNodeBehind { blocks, seconds } => {
                write!(
                    f,
                    "the op-node of {ids} is {blocks} blocks ({}) behind",
                    Age(*seconds)
                )
            }
            Cause::LeadershipRotating => {
                write!(f, "leadership keeps passing from one server to another")
            }
            Cause::MultipleLeaders => write!(f, "several servers claim to be the leader: {ids}"),
            Cause::NoLeader {
                responding: 1,
                voters,
            } => write!(f, "there is no leader, and 1 of {voters} voters responds"),
            Cause::NoLeader { responding, voters } => write!(
                f,
                "there is no leader, and {responding} of {voters} voters respond"
            ),
            Cause::FollowerSequencing => write!(
                f,
                "the sequencer is active on {ids}, which {is} not the leader"
            ),
            Cause::LeaderNotSequencing => {
                write!(f, "the sequencer is stopped on the leader, {ids}")
            }
            Cause::ServerUnhealthy => write!(f, "{ids} {is} unhealthy"),
            Cause::MembershipMismatch => {
                write!(f, "the membership differs from the expected one for {ids}")
            }
            Cause::ProxyDisabled => write!(
                f,
                "the RPC proxy of {ids} is disabled (--rpc.enable-proxy), so no op-node can be seen"
            ),
            Cause::ChainHalted { block, seconds } => write!(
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
