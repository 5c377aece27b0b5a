//! The responses of one server's op-conductor, op-node and execution client.

use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use super::chain::BlockRef;
use super::key::ServerKey;
use super::local::LocalServer;
use crate::cluster::{LoopbackAddress, LoopbackListener};
use crate::payload::{Feature, Release};
use crate::raft::{Server, Suffrage};
use crate::rpc::{NodeProgram, RpcAddress, SERVICE_UNAVAILABLE, TOO_MANY_REQUESTS};

/// The facts about one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ServerObservation {
    pub id: String,
    /// The server's entry in the cluster's membership, or `None` if it has none.
    pub member: Option<Server>,
    pub identity: Identity,
    /// Whether a members file has an entry for the server.
    pub is_listed: bool,
    /// Whether that entry has `managed = false`, so that the server is neither contacted nor changed.
    pub is_unmanaged: bool,
    /// The server's name in the members file, if that is not its id.
    pub listed_as: Option<String>,
    /// Whether a URL that was given for this server leads to a program of another server.
    pub has_wrong_url: bool,
    /// The addresses to which the member's Raft address resolves.
    pub raft_endpoints: Vec<SocketAddr>,
    /// The server's Raft address according to its flags or a members file, if the server knows no
    /// leader and the membership has another address.
    pub announced_address: Option<AnnouncedAddress>,
    pub address_conflict: Option<AddressConflict>,
    /// The loopback address that the server advertises. It is visible only for a local server, and
    /// for the leader.
    pub loopback_address: Option<LoopbackAddress>,
    /// The loopback address to which the host name in `--consensus.addr` resolves, although a member
    /// is on another host. It is visible only for a local server.
    pub loopback_listener: Option<LoopbackListener>,
    /// The address at which op-conductor was queried.
    pub rpc: RpcEndpoint,
    /// From a host that is not a member's, the Raft port is probed only if op-conductor does not
    /// respond.
    pub raft_port: PortState,
    pub conductor: Result<ConductorObservation, NoResponse>,
    /// The version that op-conductor reports, which can be any text.
    pub version: Option<String>,
    pub proxy: ProxyState,
    pub op_node: Backend<OpNodeObservation>,
    /// The op-node's own address, if a local op-conductor or a members file names it.
    pub op_node_rpc: Option<RpcEndpoint>,
    /// Why that address gave no result, even if op-conductor reaches the op-node.
    pub op_node_rpc_failure: Option<NoResponse>,
    /// The host in the `--node.rpc` of a local server.
    pub op_node_host: Option<BackendHost>,
    pub shared_op_node: Option<SharedOpNode>,
    /// The host in the `--execution.rpc` of a local server.
    pub client_host: Option<BackendHost>,
    pub execution_client: Backend<()>,
    pub client_sync: ClientSync,
    /// The number of the leader's head, if that block did not reach the execution client in time.
    /// It is queried only for a transfer.
    pub missing_leader_head: Option<u64>,
    /// The execution client's latest block. It is queried only on a local server whose op-node
    /// does not report that block.
    pub client_head: Option<BlockRef>,
    /// The server's process and files, if it is on the local host.
    pub local: Option<LocalServer>,
    /// Whether the server's address is one of the local host, where it has no open port and no known
    /// process or service.
    pub is_absent_here: bool,
    /// Whether the local Raft log has got a block since the first sample.
    pub has_log_grown: bool,
    /// Whether the server's watcher reports that op-node gets new blocks from no other source.
    pub depends_on_watcher: bool,
}

impl ServerObservation {
    /// Returns a server about which nothing is known yet.
    pub(crate) fn new(id: &str, member: Option<Server>, rpc: RpcEndpoint) -> ServerObservation {
        ServerObservation {
            id: id.to_owned(),
            member,
            identity: Identity::Confirmed,
            is_listed: false,
            is_unmanaged: false,
            listed_as: None,
            has_wrong_url: false,
            raft_endpoints: Vec::new(),
            announced_address: None,
            address_conflict: None,
            loopback_address: None,
            loopback_listener: None,
            rpc,
            raft_port: PortState::Unknown,
            conductor: Err(NoResponse::NotQueried),
            version: None,
            proxy: ProxyState::Unknown,
            op_node: Backend::NotVisible,
            op_node_rpc: None,
            op_node_rpc_failure: None,
            op_node_host: None,
            shared_op_node: None,
            client_host: None,
            execution_client: Backend::NotVisible,
            client_sync: ClientSync::Unknown,
            missing_leader_head: None,
            client_head: None,
            local: None,
            is_absent_here: false,
            has_log_grown: false,
            depends_on_watcher: false,
        }
    }

    /// Returns the key by which problems and steps refer to this server.
    pub(crate) fn key(&self) -> ServerKey {
        let is_unidentified = self.id == self.rpc.display;
        if is_unidentified || self.identity == Identity::Assumed {
            ServerKey::Url(self.rpc.display.clone())
        } else {
            ServerKey::Id(self.id.clone())
        }
    }

    /// Returns the responses of op-conductor, if there are any.
    pub(crate) fn response(&self) -> Option<&ConductorObservation> {
        self.conductor.as_ref().ok()
    }

    /// Returns whether the membership lists this server as a voter.
    pub(crate) fn is_voter(&self) -> bool {
        self.member
            .as_ref()
            .is_some_and(|member| member.suffrage == Suffrage::Voter)
    }

    /// Returns whether the responses may come from a voter, which an assumed id cannot rule out.
    pub(crate) fn may_be_voter(&self) -> bool {
        self.is_voter() || self.identity == Identity::Assumed
    }

    /// Returns whether this server has responded as a member of another cluster. At a guessed port,
    /// such a response shows only that the guess was wrong, unless it has the server's id.
    pub(crate) fn is_in_other_cluster(&self) -> bool {
        match self.conductor {
            Err(NoResponse::OwnCluster) => true,
            Err(NoResponse::OtherCluster) => !self.rpc.is_derived,
            _ => false,
        }
    }

    /// Returns whether op-conductor itself reports that it is the Raft leader.
    pub(crate) fn responds_as_leader(&self) -> bool {
        self.response().is_some_and(|response| response.is_leader)
    }

    /// Returns whether op-conductor reports a leader override.
    pub(crate) fn has_override(&self) -> bool {
        self.response()
            .is_some_and(|response| response.has_override)
    }

    /// Returns the result of `conductor_paused`.
    pub(crate) fn is_paused(&self) -> Option<bool> {
        self.response()?.is_paused
    }

    /// Returns the result of `conductor_sequencerHealthy`.
    pub(crate) fn is_healthy(&self) -> Option<bool> {
        self.response()?.is_healthy
    }

    /// Returns whether op-conductor may call itself unhealthy only because it has just started. Only
    /// the version of a known release can rule that out.
    pub(crate) fn may_await_first_health_check(&self) -> bool {
        let mut releases = Release::all().iter();
        let release = releases.find(|release| Some(release.name) == self.version.as_deref());
        self.is_healthy() == Some(false)
            && release.is_none_or(|release| release.has(Feature::UnhealthyUntilChecked))
    }

    /// Returns the result of `admin_sequencerActive`.
    pub(crate) fn is_sequencing(&self) -> Option<bool> {
        match &self.op_node {
            Backend::Failed(NoResponse::NoHead {
                is_seen_sequencing: true,
            }) => Some(true),
            op_node => op_node.status()?.is_sequencing,
        }
    }

    /// Returns whether the op-node or the execution client seems to have failed. An error of a
    /// gateway only hides them.
    pub(crate) fn has_failed_backend(&self) -> bool {
        self.op_node.seems_down() || self.execution_client.seems_down() || self.is_client_behind()
    }

    /// Returns whether op-conductor or op-node may be hidden only because a query was rejected or
    /// lost. The silence of a derived address does not count, because it may never respond.
    pub(crate) fn has_lost_query(&self) -> bool {
        match self.query_failure() {
            Some(NoResponse::HttpStatus(TOO_MANY_REQUESTS | SERVICE_UNAVAILABLE)) => true,
            Some(reason) => {
                reason.may_be_lost_request() && (self.conductor.is_ok() || !self.rpc.is_derived)
            }
            None => false,
        }
    }

    /// Returns whether a gateway's rate limit hides op-conductor or op-node.
    pub(crate) fn is_rate_limited(&self) -> bool {
        self.query_failure() == Some(&NoResponse::HttpStatus(TOO_MANY_REQUESTS))
    }

    /// Returns why op-conductor, or else op-node, has not responded.
    fn query_failure(&self) -> Option<&NoResponse> {
        match (&self.conductor, &self.op_node) {
            (Err(reason), _) | (_, Backend::Failed(reason)) => Some(reason),
            _ => None,
        }
    }

    /// Returns whether the execution client lacks a block that its op-node reports.
    pub(crate) fn is_client_behind(&self) -> bool {
        self.client_sync == ClientSync::BehindOpNode
    }

    /// Returns whether the server's own membership lets it start an election. That of a freshly
    /// generated follower does not, because the follower waits for the initial leader.
    pub(crate) fn can_stand_for_election(&self) -> bool {
        self.response().is_some_and(|response| {
            let mut members = response.members.iter();
            members.any(|member| member.id == self.id && member.suffrage == Suffrage::Voter)
        })
    }
}

/// Whether an execution client keeps up with the chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ClientSync {
    /// The client was not asked, or its answer proves nothing.
    Unknown,
    /// The client has a recent block or, if its op-node is seen to lag, that op-node's head.
    Current,
    /// The client lacks a block that its op-node reports.
    BehindOpNode,
    /// The client lacks a recent block. Its op-node is not visible, and may lack the block too.
    BehindChain,
}

/// A Raft address at which a server is said to listen.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum AnnouncedAddress {
    /// The `--consensus.advertised` of a local op-conductor.
    Advertised(String),
    /// The `raft_addr` in a members file, which may be wrong.
    Listed(String),
}

impl AnnouncedAddress {
    pub(crate) fn as_str(&self) -> &str {
        match self {
            AnnouncedAddress::Advertised(address) | AnnouncedAddress::Listed(address) => address,
        }
    }
}

/// A Raft address that is announced for one member, although the membership gives it to another.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AddressConflict {
    pub address: AnnouncedAddress,
    /// The id of the member that has the address in the membership.
    pub owner: String,
}

/// The host on which an op-conductor expects its op-node or its execution client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum BackendHost {
    /// The op-conductor's own host, which other members may share.
    Own,
    /// The host of the other member with this id.
    Member(String),
    /// A host that is not known to be a member's.
    Separate,
}

/// The evidence that the `--node.rpc` of a server leads to the op-node of the member with this id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SharedOpNode {
    /// The op-node URLs of both servers resolve to one endpoint.
    SameEndpoint(String),
    /// The flag leads to an active sequencer on the host of the leader, which is sequencing too.
    /// This is no proof, because that host could have two op-nodes.
    OnLeaderHost(String),
}

impl SharedOpNode {
    pub(crate) fn other_id(&self) -> &str {
        match self {
            SharedOpNode::SameEndpoint(id) | SharedOpNode::OnLeaderHost(id) => id,
        }
    }
}

/// How certain it is that the responses come from the server with this id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Identity {
    /// The server is local, has the member's address, is named by a members file, or responded as
    /// the leader.
    Confirmed,
    /// The user named as many URLs as there are members, and this one was left over. Two such
    /// servers may be swapped. Messages must name the URL, and no command may rely on the id.
    Assumed,
    /// The address may lead to another op-conductor. Either it is a load balancer, or its port was
    /// guessed and the response lists no members that would confirm the guess.
    Guessed,
}

/// The address of an RPC server, in forms that are safe to print.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RpcEndpoint {
    /// The address for messages, such as `sequencer-2:8547`.
    pub display: String,
    /// The address for printed commands, in which a member's host name is already resolved. It is
    /// `None` if the URL may hold a secret, or if requests need the user's headers.
    pub command_url: Option<String>,
    /// Whether the address was derived from the member's Raft address. If so, the RPC server may
    /// listen on another port, or only on loopback.
    pub is_derived: bool,
    /// A process in the network namespace in which the address is valid, if that is not the
    /// namespace from which the cluster was observed.
    pub netns_pid: Option<u32>,
    /// The complete address of a program that has responded, which must not be printed.
    pub route: Option<Route>,
}

/// An RPC address, and the IP addresses that its host had when it was observed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Route {
    pub address: RpcAddress,
    pub ips: Vec<IpAddr>,
}

/// The result of connecting to a TCP port.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum PortState {
    Open,
    /// The host refused the connection. This is reported only from a member's host, where it proves
    /// that the server is down.
    Refused,
    /// The attempt timed out, or there is no route. This is reported only from a member's host.
    Unreachable,
    /// The port was not probed, or the attempt proves nothing.
    Unknown,
}

/// The reason why a response is missing.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NoResponse {
    #[error("not queried")]
    NotQueried,
    #[error("the host name cannot be resolved")]
    UnresolvedHost,
    #[error("connection refused")]
    Refused,
    #[error("the request timed out")]
    Timeout,
    #[error("the connection failed")]
    ConnectionFailed,
    #[error("TLS error: {0}")]
    Tls(String),
    #[error("HTTP status {0}")]
    HttpStatus(u16),
    #[error("the response is not the expected JSON-RPC result")]
    InvalidResponse,
    #[error("a gateway does not pass the method on")]
    Filtered,
    /// The members differ by more than one, or the leader there has another id.
    #[error("the response comes from another server or cluster")]
    OtherCluster,
    /// The server is the only member of its cluster, as after a start with `--raft.bootstrap`.
    #[error("the server has a cluster of its own")]
    OwnCluster,
    #[error(
        "the URL may lead to another server, because this member's own address does not respond \
         or the responses contradict each other"
    )]
    Unconfirmed,
    /// op-conductor forwarded the call, and returned its backend's error.
    #[error("op-conductor gets no result from it")]
    BackendError,
    /// op-node responds, but its sync status fails or has a head of zeros.
    #[error("op-node reports no unsafe head")]
    NoHead { is_seen_sequencing: bool },
}

impl NoResponse {
    /// Returns whether the network or a gateway can cause this failure for a single request.
    pub(crate) fn may_be_lost_request(&self) -> bool {
        matches!(
            self,
            NoResponse::Timeout
                | NoResponse::ConnectionFailed
                | NoResponse::HttpStatus(_)
                | NoResponse::InvalidResponse
        )
    }
}

/// The responses of an op-conductor. A field is `None` if its method failed or does not exist.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ConductorObservation {
    /// Whether the server is the Raft leader. This is `false` under an override, which hides the
    /// server's role.
    pub is_leader: bool,
    /// The leader that the server names. This is `None` if it knows no leader, or has an override.
    pub leader_id: Option<String>,
    /// The address that the leader advertises, which can differ from that in the membership.
    pub leader_address: Option<SocketAddr>,
    /// Whether `conductor_overrideLeader` is in force.
    pub has_override: bool,
    /// The members that the server knows. An empty list means that it has no state.
    pub members: Vec<Server>,
    pub is_paused: Option<bool>,
    pub is_stopped: Option<bool>,
    pub is_healthy: Option<bool>,
}

/// Whether op-conductor forwards calls to its op-node and its execution client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ProxyState {
    /// No proxied call was sent, or none got a response.
    Unknown,
    Enabled,
    /// The methods do not exist, because of `--rpc.enable-proxy=false`.
    Disabled,
}

/// The result of querying an op-node or an execution client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Backend<T> {
    /// The backend cannot be queried from here, or there was no reason to query it.
    NotVisible,
    /// A follower's op-conductor reached the backend, but does not pass its response on.
    Reachable,
    Responding(T),
    /// A query failed. Only `Refused` and `BackendError` show that the backend is down.
    Failed(NoResponse),
}

impl<T> Backend<T> {
    /// Returns the backend's response, if there is one.
    pub(crate) fn status(&self) -> Option<&T> {
        match self {
            Backend::Responding(status) => Some(status),
            _ => None,
        }
    }

    pub(crate) fn seems_down(&self) -> bool {
        matches!(
            self,
            Backend::Failed(
                NoResponse::Refused
                    | NoResponse::Timeout
                    | NoResponse::BackendError
                    | NoResponse::NoHead { .. }
            )
        )
    }
}

/// The responses of an op-node.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct OpNodeObservation {
    pub unsafe_head: BlockRef,
    pub safe_head: Option<BlockRef>,
    /// The latest L1 block that the op-node knows.
    pub l1_head: Option<BlockRef>,
    /// The number of the L1 block that is the origin of the unsafe head.
    pub l1_origin: Option<u64>,
    pub derivation: Derivation,
    /// The responding server's time, in seconds since the Unix epoch.
    pub clock: Option<i64>,
    /// The time by which `clock` was ahead of the local clock. Unlike `clock`, this can be compared
    /// between servers that have responded at different moments.
    pub clock_offset_seconds: Option<i64>,
    pub is_sequencing: Option<bool>,
    /// The result of `admin_conductorEnabled`. Such an op-node cannot publish a block while its
    /// op-conductor is down. op-conductor does not proxy this query.
    pub is_conductor_enabled: Option<bool>,
    /// The number of connected peers. op-conductor does not proxy this query.
    pub peer_count: Option<u64>,
    /// The peer id, which tells whether two URLs lead to one op-node.
    pub peer_id: Option<String>,
    pub program: NodeProgram,
    /// The APIs that the op-node itself reports as missing.
    pub missing_apis: Vec<NodeApi>,
    /// The time just before the query was sent.
    pub requested_at: Option<Instant>,
    /// The duration of the query. The head may be that much older or newer than the other heads.
    pub response_time: Duration,
    /// Whether a second query has shown that slow responses do not explain this op-node's lag.
    pub is_lag_confirmed: bool,
    /// Whether the head has risen since the first sample.
    pub has_advanced: bool,
    /// Whether the head has diverged from the leader's or, if that was not seen, from the highest.
    pub is_on_other_branch: bool,
}

impl OpNodeObservation {
    /// Returns the age of `block` in seconds by this server's clock, which is negative for a block
    /// from the future.
    pub(crate) fn age_seconds(&self, block: &BlockRef) -> Option<i64> {
        Some(self.clock?.saturating_sub(block.timestamp))
    }
}

/// How far an op-node has come in finding its safe head since its start.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Derivation {
    /// op-node derives from L1, or its response shows nothing else.
    #[default]
    Running,
    /// op-node rewinds its derivation pipeline, and meanwhile reports its old unsafe head.
    Rewinding,
    /// op-node waits for the end of its execution client's first sync.
    AwaitingClientSync,
    /// op-node has a safe head, but neither derives nor has reached a follow source. After a sync
    /// of its client, the next L1 block begins a walk back to that head, which prevents sequencing.
    NotStarted,
    /// op-node takes its safe head from `--l2.follow.source`, and never derives.
    Following,
    /// op-node has `--l2.follow.source`, and has not reached it. It can sequence all the same.
    SourceNotReached,
}

/// An API of op-node that op-conductor depends on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NodeApi {
    Admin,
    P2p,
}
