//! The reasons why a cluster is not changed, or does not reach the goal, each with the way forward.

use super::Request;
use crate::rpc::{CERTIFICATE_HINT, MemberCallError};
use crate::status::next_step::{NO_OTHER_SEQUENCER, UNBLOCK_LEADER};
use crate::status::observation::NoResponse;

pub(super) const RUN_STATUS: &str = "run `status`, and follow its next step";
/// The fix for a call that a gateway has answered with HTTP status 401 or 403.
pub(super) const ALLOW_IN_GATEWAY: &str = "check the credentials and the methods that the gateway \
    allows, or use the server's own URL";
/// The hint for a request that names another operator's server.
pub(super) const UNMANAGED_HINT: &str = "leave that server to its operator. If that operator \
    agrees, give this command a members file that has the server's URLs instead of managed = false";
/// The hint for a cluster without a responding leader, which `member list` prints too.
pub(crate) const NO_LEADER_HINT: &str = "run `status`, and follow its next step. On the host of a \
                                         new server, name the cluster with --conductor-rpc or \
                                         --members";

/// A refusal that an operator can overrule with `--allow`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Risk {
    QuorumUnproven,
    OpNodeNotVisible,
    NotReady,
    LastPeer,
}

impl Risk {
    /// Each risk, with the id of its obstacle.
    pub(crate) const ALL: [(&str, Risk); 4] = [
        ("quorum_unproven", Risk::QuorumUnproven),
        ("op_node_not_visible", Risk::OpNodeNotVisible),
        ("not_ready", Risk::NotReady),
        ("last_peer", Risk::LastPeer),
    ];

    pub(crate) fn from_id(id: &str) -> Option<Risk> {
        let (_, risk) = Risk::ALL
            .into_iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(id))?;
        Some(risk)
    }
}

/// A question that an operator answers with `--yes`.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Confirmation {
    #[error("you mean to remove {0}, which is still running")]
    RemoveRunningServer(String),
    #[error("{NO_OTHER_SEQUENCER}")]
    NoOtherSequencer,
}

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Obstacle {
    // The cluster.
    #[error("no op-conductor responds")]
    NothingResponds,
    #[error("no op-conductor responds as the leader")]
    NoLeader,
    #[error("the leader is {0}, which has managed = false in the members file")]
    UnmanagedLeader(String),
    #[error("the URL of {0} may lead to another server")]
    UncertainIdentity(String),
    #[error("the URLs lead to more than one cluster")]
    SeveralClusters,
    #[error("the leader is not seen to produce blocks")]
    NotProducing,
    #[error(
        "at most {reachable} of the remaining voters would be in contact with the leader, and a \
         quorum is {required}"
    )]
    QuorumLost { reachable: usize, required: usize },
    #[error(
        "the quorum of {required} would depend on {}, which is not seen to store the \
         leader's entries",
        unseen.join(" or ")
    )]
    QuorumUnproven {
        unseen: Vec<String>,
        required: usize,
    },
    #[error(
        "the quorum of {required} would depend on a voter that cannot write its log: {problem}"
    )]
    VoterCannotWrite { problem: String, required: usize },
    #[error("without {0}, the leader would not have a healthy peer")]
    LastPeer(String),
    #[error("the change could halt or fork the chain: {0}")]
    Unsafe(String),
    #[error("no other voter is ready to take over: {0}")]
    NoStandby(String),
    #[error("you must first confirm that {0}")]
    NotConfirmed(Confirmation),

    // The server that the request names.
    #[error("{0} is not a member")]
    NotAMember(String),
    #[error("the members file has managed = false for {0}")]
    Unmanaged(String),
    #[error("{0} is not a voter")]
    NotAVoter(String),
    #[error("{0} is already a voter")]
    AlreadyAVoter(String),
    #[error("the members file has voting = false for {0}")]
    ListedAsNonvoter(String),
    #[error("{id} is already a member, with the address {address}")]
    OtherAddress { id: String, address: String },
    #[error("that Raft address leads to the member {0}")]
    AddressInUse(String),
    #[error("the Raft address of {id} would not work: {reason}")]
    UnusableAddress { id: String, reason: String },
    #[error("{0} is the leader, so nothing would show whether its new address works")]
    AddressOfLeader(String),
    #[error("the RPC URL of {0} is not known")]
    ServerRpcUnknown(String),
    #[error("cannot query op-conductor on {id}: {reason}")]
    ServerUnreachable { id: String, reason: NoResponse },
    #[error("{0} belongs to another cluster, or has bootstrapped one of its own")]
    OtherCluster(String),
    #[error("the RPC URL for {id} leads to {other}")]
    WrongServer { id: String, other: String },
    #[error("the RPC URL for {0} leads to a server that already follows the leader")]
    OtherFollower(String),
    #[error("{0} is a voter, but has no state, so it would vote without its log")]
    EmptyVoter(String),
    #[error("the op-node of {0} cannot be seen, so it may be unable to take over")]
    OpNodeNotVisible(String),
    #[error("{id} is not ready to take over: {problem}")]
    NotReady { id: String, problem: String },
    #[error("the execution client of {id} lacks the leader's block {number}")]
    LacksLeaderHead { id: String, number: u64 },

    // The calls and their effects.
    #[error("{0} does not report the new membership and the leader")]
    NotJoined(String),
    #[error("{method} has failed: {cause}")]
    CallFailed {
        method: &'static str,
        cause: MemberCallError,
    },
    #[error("{target} has not taken over, and {leader} is the leader")]
    TransferFailed { target: String, leader: String },
    #[error("{0} rejects the call, because a leadership transfer is in progress")]
    TransferInProgress(String),
    #[error("{target} produced no block, so leadership was moved back to {leader}")]
    MovedBack { target: String, leader: String },
    #[error("{0} is the leader, but its blocks reach no follower by gossip")]
    BlocksNotPropagating(String),
    #[error(
        "the blocks of the leader {0} reach no follower by gossip, so the followers are too far \
         behind to take over"
    )]
    NoFollowerAtHead(String),
    #[error(
        "{0} is the leader, but too many queries were rejected or slow to tell whether its blocks \
         arrive by gossip"
    )]
    GossipUndecided(String),
}

impl Obstacle {
    /// Returns the stable id for the JSON output and for `--allow`.
    pub(crate) fn id(&self) -> &'static str {
        match self {
            Obstacle::NoLeader => "no_leader",
            Obstacle::UncertainIdentity(_) | Obstacle::SeveralClusters => "uncertain_identity",
            Obstacle::NotProducing => "not_producing",
            Obstacle::QuorumLost { .. } => "quorum_lost",
            Obstacle::QuorumUnproven { .. } | Obstacle::VoterCannotWrite { .. } => {
                "quorum_unproven"
            }
            Obstacle::LastPeer(_) => "last_peer",
            Obstacle::Unsafe(_) => "unsafe",
            Obstacle::NoStandby(_) => "no_standby",
            Obstacle::NotConfirmed(_) => "not_confirmed",
            Obstacle::NotAMember(_) => "not_a_member",
            Obstacle::Unmanaged(_) | Obstacle::UnmanagedLeader(_) => "unmanaged",
            Obstacle::NotAVoter(_) => "not_a_voter",
            Obstacle::AlreadyAVoter(_) => "already_a_voter",
            Obstacle::ListedAsNonvoter(_) => "listed_as_nonvoter",
            Obstacle::OtherAddress { .. } => "other_address",
            Obstacle::AddressInUse(_) => "address_in_use",
            Obstacle::UnusableAddress { .. } => "unusable_address",
            Obstacle::AddressOfLeader(_) => "address_of_leader",
            Obstacle::ServerRpcUnknown(_) => "server_rpc_unknown",
            Obstacle::NothingResponds | Obstacle::ServerUnreachable { .. } => "server_unreachable",
            Obstacle::OtherCluster(_) => "other_cluster",
            Obstacle::WrongServer { .. } | Obstacle::OtherFollower(_) => "wrong_server",
            Obstacle::EmptyVoter(_) => "empty_voter",
            Obstacle::OpNodeNotVisible(_) => "op_node_not_visible",
            Obstacle::NotReady { .. } | Obstacle::LacksLeaderHead { .. } => "not_ready",
            Obstacle::NotJoined(_) => "not_joined",
            Obstacle::CallFailed { .. } => "call_failed",
            Obstacle::TransferFailed { .. } => "transfer_failed",
            Obstacle::TransferInProgress(_) => "transfer_in_progress",
            Obstacle::MovedBack { .. } => "moved_back",
            Obstacle::GossipUndecided(_) => "gossip_undecided",
            Obstacle::BlocksNotPropagating(_) | Obstacle::NoFollowerAtHead(_) => {
                "blocks_not_propagating"
            }
        }
    }

    /// Returns the value of `--allow` that overrules this obstacle, if there is one.
    pub(crate) fn risk(&self) -> Option<Risk> {
        Risk::from_id(self.id())
    }

    /// Returns what the operator can do, with the flags that the command for `request` has.
    pub(crate) fn hint(&self, request: &Request) -> String {
        let hint = match self {
            Obstacle::NothingResponds | Obstacle::NoLeader => NO_LEADER_HINT,
            Obstacle::NotProducing | Obstacle::Unsafe(_) | Obstacle::NoStandby(_) => RUN_STATUS,
            Obstacle::MovedBack { .. } => {
                "check that the --conductor.rpc of the target's op-node and the --node.rpc of its \
                 op-conductor lead to each other. Run `status` on the target's host, and check the \
                 log and the L1 endpoint of its op-node. Compare the clocks of both hosts. To \
                 choose another server, run `member transfer` with its id"
            }
            Obstacle::BlocksNotPropagating(_) => {
                "check that the leader's op-node has peers, and the right --p2p.sequencer.key or \
                 remote signer. Do not give its settings to other servers. Before you restart it, \
                 run `member transfer` with the id of a server whose settings are right. If the \
                 followers' P2P settings are wrong instead, drain one with --allow last_peer. The \
                 chain can then halt until that follower is back"
            }
            Obstacle::NoFollowerAtHead(_) => {
                "make sure that `replay --watch` runs on the followers' hosts, and repeat this \
                 command. Then check that the leader's op-node has peers, and the right \
                 --p2p.sequencer.key or remote signer"
            }
            Obstacle::GossipUndecided(_) => {
                "raise the gateway's rate limit, or use a host that is closer to the cluster. Then \
                 run `member transfer` with the leader's id, which only repeats the check"
            }
            Obstacle::ListedAsNonvoter(_) => "use `member add --nonvoter`, or correct the file",
            Obstacle::UncertainIdentity(_) => {
                "give the servers' own URLs in --members, and not those of a load balancer"
            }
            Obstacle::SeveralClusters => "give only URLs of the cluster that you mean to change",
            Obstacle::QuorumLost { .. } => {
                "first repair or remove the failed voters, or add a voter"
            }
            Obstacle::QuorumUnproven { .. } => {
                "run `status`, and repair or remove a failed voter first, or give every server's \
                 URL in --members. If the voters listen only on loopback or are unmanaged, and \
                 `status` on their hosts shows that they follow the leader, add --allow quorum_unproven"
            }
            Obstacle::VoterCannotWrite { .. } => {
                "first free some space on that voter's volume, or repair the volume. Then run \
                 `status` on its host"
            }
            Obstacle::LastPeer(_) => {
                "repair the other servers first. If the leader's op-node has further peers, add \
                 --allow last_peer"
            }
            Obstacle::NotConfirmed(_) => "if that is so, add --yes",
            Obstacle::NotAMember(_) if matches!(request, Request::Remove { .. }) => {
                "compare the id with `member list`. To accept a server that is already gone, add \
                 --if-present"
            }
            Obstacle::NotAMember(_) => "compare the id with `member list`",
            Obstacle::Unmanaged(_) => UNMANAGED_HINT,
            Obstacle::UnmanagedLeader(_) => {
                "ask the operator of that server to make the change, or to transfer leadership to \
                 one of your servers"
            }
            Obstacle::NotAVoter(_) => "promote it with `member add` first",
            Obstacle::AlreadyAVoter(_) => "to make it a nonvoter, run `member remove` first",
            Obstacle::OtherAddress { .. } => {
                "if the server has moved with its state, use `member set-address`. To replace it, \
                 run `member remove` first"
            }
            Obstacle::AddressInUse(_) => {
                "give the --consensus.advertised of the server itself, or remove that member first"
            }
            Obstacle::UnusableAddress { id, .. } if request.id() != Some(id) => {
                "first correct the address of that member with `member set-address`"
            }
            Obstacle::UnusableAddress { .. } => {
                "give an address at which all other servers reach it"
            }
            Obstacle::AddressOfLeader(_) => {
                "give the address that the server has in --consensus.advertised or --members. If \
                 there are other voters, you can instead run `member transfer` first"
            }
            Obstacle::ServerRpcUnknown(_) => &format!(
                "give it in {}, or run this command on the server's host, with its \
                 --raft.server.id as the id",
                conductor_url_flags(request)
            ),
            Obstacle::ServerUnreachable {
                reason: NoResponse::Tls(_),
                ..
            } => CERTIFICATE_HINT,
            Obstacle::ServerUnreachable { .. } => &format!(
                "start op-conductor there. If its RPC listens on loopback, forward the port and \
                 give it in {}, or run this command on that host",
                conductor_url_flags(request)
            ),
            Obstacle::OtherCluster(_) => {
                "check the URLs, and run `status` on that server's host. Only if no chain depends \
                 on its state, stop the server, and run `member remove` if it is a member here. \
                 Then move its directory away, and start it with --raft.bootstrap=false"
            }
            Obstacle::WrongServer { .. } => "correct the id or the URL",
            Obstacle::OtherFollower(_) => {
                "if the server has just been removed, repeat this command. Otherwise, correct the \
                 id or the URL"
            }
            Obstacle::EmptyVoter(_) => "run `member remove` for it, and then `member add`",
            Obstacle::OpNodeNotVisible(_) => &format!(
                "give its URL in {}, or run this command on that host. If you have checked that \
                 it follows the chain, add --allow op_node_not_visible",
                op_node_url_flags(request)
            ),
            Obstacle::NotReady { .. } | Obstacle::LacksLeaderHead { .. } => {
                "repair or resume that server, or wait until its execution client has synced. Then \
                 repeat this command. To accept the risk, add --allow not_ready"
            }
            Obstacle::NotJoined(_) if matches!(request, Request::Add(_)) => {
                "check that the Raft address is the server's --consensus.advertised, and that the \
                 leader can reach it. Then repeat this command. If it still fails, run `member \
                 remove`, and add the server again"
            }
            Obstacle::NotJoined(_)
            | Obstacle::CallFailed {
                cause: MemberCallError::AddressUnreachable,
                ..
            } => {
                "check that the Raft address is the server's --consensus.advertised, and that the \
                 leader can reach it. Then repeat this command, or undo it with `member remove` \
                 or `member set-address`"
            }
            Obstacle::CallFailed {
                cause: MemberCallError::AccessDenied { .. },
                ..
            } => ALLOW_IN_GATEWAY,
            Obstacle::CallFailed { .. } => {
                "repeat this command, which continues where it has ended"
            }
            Obstacle::TransferInProgress(_) => &format!(
                "do not repeat this command yet, because an earlier transfer may be blocked. If \
                 the chain is halted or the leader stays the same, {UNBLOCK_LEADER}"
            ),
            Obstacle::TransferFailed { .. } => {
                "run `status` on the target's host, and compare its --raft.server.id with `member \
                 list`. Check that the --conductor.rpc of its op-node and the --node.rpc of its \
                 op-conductor lead to each other"
            }
        };
        hint.to_owned()
    }
}

/// Returns the flags in which the command for `request` takes the URL of one op-conductor.
fn conductor_url_flags(request: &Request) -> &'static str {
    match request {
        Request::Add(_) | Request::SetAddress(_) => "--members or --server-rpc",
        Request::Remove { .. } | Request::Transfer(_) | Request::Drain(_) => "--members",
    }
}

/// Returns the flags in which the command for `request` takes the URL of one op-node.
fn op_node_url_flags(request: &Request) -> &'static str {
    match request {
        Request::Add(_) | Request::SetAddress(_) | Request::Transfer(Some(_)) => {
            "--members or --node-rpc"
        }
        Request::Remove { .. } | Request::Transfer(None) | Request::Drain(_) => "--members",
    }
}
