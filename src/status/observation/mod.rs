//! The facts that were gathered about a running cluster.
//!
//! These types are plain data, so that tests can build them without sockets or processes. A fact
//! that could not be observed is `None` or has a variant of its own. It never has a default value
//! that looks like success.

mod chain;
mod foreign_cluster;
mod key;
mod local;
mod server;

use std::collections::BTreeMap;

pub(crate) use chain::{BlockRef, Branches, ChainObservation, ChainProgress, Pace};
pub(crate) use foreign_cluster::{ForeignCluster, MisdirectedEntry};
pub(crate) use key::ServerKey;
pub(crate) use local::{
    DeletedDatabase, DeletedDatabases, DeletedState, HealthCheckSettings, LocalServer,
    LogComparison, LogObservation, LogRelation, StateCondition, TransferKind,
};
pub(crate) use server::{
    AddressConflict, AnnouncedAddress, Backend, BackendHost, ClientSync, ConductorObservation,
    Derivation, Identity, NoResponse, NodeApi, OpNodeObservation, PortState, ProxyState, Route,
    RpcEndpoint, ServerObservation, SharedOpNode,
};

use crate::raft::Server;

/// Everything that is known about one cluster at the end of a sample.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Observations {
    pub vantage: Vantage,
    /// The members in the order of the membership, followed by the local or named servers that are
    /// not members.
    pub servers: Vec<ServerObservation>,
    /// The op-conductors at the user's URLs that cannot be matched to a member, because only a
    /// leader's response contains its own id. The `id` of each is its redacted URL.
    pub unidentified: Vec<ServerObservation>,
    /// The cluster that has answered, if no server of the listed one has.
    pub foreign_cluster: Option<Box<ForeignCluster>>,
    pub chain: ChainObservation,
    /// How often another server became the leader since the last new block.
    pub leader_changes: usize,
    /// The description of a problem that is gone, but has ended the healthy period of a wait after
    /// its deadline.
    pub interrupting_problem: Option<String>,
    /// The membership that the user expects. The caller sets it after observing, because the
    /// observed ids can select one of the networks in a members file.
    pub expected_members: Option<Vec<Server>>,
    /// The versions that the user expects. The caller sets them after observing too.
    pub expected_versions: ExpectedVersions,
}

/// The versions that the servers must report. By default, nothing is expected.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ExpectedVersions {
    /// The version of every server that is not in `by_id`.
    pub default: Option<String>,
    /// The versions by Raft id, or by name in the members file.
    pub by_id: BTreeMap<String, String>,
}

/// The place from which a cluster was observed.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Vantage {
    /// The cluster was queried by URL. A refused connection proves nothing, because a firewall may
    /// treat this host differently from a member.
    #[default]
    Remote,
    /// The cluster was queried from the host and the network namespace of a member.
    MemberHost,
    /// Like `MemberHost`, but the user's shell is in another network namespace. Printed commands
    /// must enter the namespace of the process `pid`.
    MemberNamespace { pid: u32 },
}

impl Observations {
    /// Returns whether no program responded, and no local server was found.
    pub(crate) fn is_empty(&self) -> bool {
        self.all_servers().all(|server| {
            server.conductor.is_err() && server.op_node.status().is_none() && server.local.is_none()
        })
    }

    /// Returns the server with this id, which is never an unidentified one.
    pub(crate) fn server(&self, id: &str) -> Option<&ServerObservation> {
        self.servers.iter().find(|server| server.id == id)
    }

    /// Returns the entries of the membership, in their order.
    pub(crate) fn members(&self) -> impl Iterator<Item = &Server> {
        self.servers
            .iter()
            .filter_map(|server| server.member.as_ref())
    }

    /// Returns a process in the network namespace of `server`, if the user's shell is in another one.
    /// There, the same addresses may belong to another chain.
    pub(crate) fn netns_pid(&self, server: &ServerObservation) -> Option<u32> {
        match self.vantage {
            Vantage::MemberNamespace { pid } => server.rpc.netns_pid.or(Some(pid)),
            Vantage::Remote | Vantage::MemberHost => server.rpc.netns_pid,
        }
    }

    /// Returns the server that a problem or a step refers to.
    pub(crate) fn find(&self, key: &ServerKey) -> Option<&ServerObservation> {
        self.all_servers().find(|server| server.key() == *key)
    }

    /// Returns all servers, including the unidentified ones.
    pub(crate) fn all_servers(&self) -> impl Iterator<Item = &ServerObservation> {
        self.servers.iter().chain(&self.unidentified)
    }

    pub(crate) fn all_servers_mut(&mut self) -> impl Iterator<Item = &mut ServerObservation> {
        self.servers.iter_mut().chain(&mut self.unidentified)
    }

    /// Returns the highest unsafe head that any op-node reported, together with its op-node. Among
    /// equal heads, that of an active sequencer is preferred.
    pub(crate) fn highest_op_node(&self) -> Option<&OpNodeObservation> {
        self.all_servers()
            .filter_map(|server| server.op_node.status())
            .max_by_key(|op_node| (op_node.unsafe_head.number, op_node.is_sequencing))
    }
}
