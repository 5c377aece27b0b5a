//! Finds the URLs of a member that can be written to a config.toml for all hosts.

use std::time::Duration;

use super::network::{NetworkView, raft_host_and_port};
use super::responses::{OP_NODE_QUERIES, decode_direct};
use super::target::RpcTarget;
use crate::host::ConductorProcess;
use crate::raft::Server;
use crate::rpc::RpcAddress;
use crate::status::observation::{Identity, ServerObservation};

/// A member, and the URLs at which its programs have responded. A URL that may hold a secret is
/// left out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConfirmedUrls {
    pub member: Server,
    pub is_unmanaged: bool,
    pub conductor: Option<String>,
    pub op_node: Option<String>,
}

/// The facts from which the URLs of one member are taken.
pub(super) struct UrlSources<'a> {
    pub(super) member: &'a Server,
    pub(super) server: &'a ServerObservation,
    /// The member's entry in a members file.
    pub(super) listed: Option<&'a RpcTarget>,
    /// The member's process, if it is on this host.
    pub(super) process: Option<&'a ConductorProcess>,
    /// Whether the member was observed from a container, whose addresses can mean other servers here.
    pub(super) is_in_other_namespace: bool,
    pub(super) network: &'a NetworkView,
    pub(super) timeout: Duration,
}

impl UrlSources<'_> {
    /// Returns the URLs that respond as the member did when it was observed.
    pub(super) fn confirm(&self) -> ConfirmedUrls {
        let mut urls = ConfirmedUrls {
            member: self.member.clone(),
            is_unmanaged: self.server.is_unmanaged,
            conductor: None,
            op_node: None,
        };
        if self.server.identity == Identity::Confirmed && !self.server.has_wrong_url {
            urls.conductor = self.confirm_conductor();
            urls.op_node = self.confirm_op_node();
        }
        urls
    }

    fn confirm_conductor(&self) -> Option<String> {
        let observed = self.server.response()?;
        let address = match self.listed {
            Some(listed) => self.for_other_hosts(&listed.conductor)?,
            None => self.observed_conductor_address()?,
        };
        let response = self.network.query_conductor(&address, self.timeout).ok()?;
        if !response.members.contains(self.member) || response.is_leader != observed.is_leader {
            return None;
        }
        address.to_public_url()
    }

    /// Returns the address at which op-conductor was observed, if it is on the member's host. Any
    /// other may be a load balancer, even if it has responded as the leader.
    fn observed_conductor_address(&self) -> Option<RpcAddress> {
        if self.is_in_other_namespace {
            return None;
        }
        let address = self.for_other_hosts(&self.server.rpc.route.as_ref()?.address)?;
        let (raft_host, _) = raft_host_and_port(self.member)?;
        let is_on_members_host =
            self.process.is_some() || self.network.is_same_host(&address.host, raft_host);
        is_on_members_host.then_some(address)
    }

    /// Returns the op-node URL of the members file or of the local flags. No other is tried, because
    /// no response shows which op-conductor an op-node belongs to.
    fn confirm_op_node(&self) -> Option<String> {
        let observed = self.server.op_node.status()?;
        let address = match self.listed.and_then(|listed| listed.op_node.clone()) {
            Some(listed) => listed,
            None if self.is_in_other_namespace => return None,
            None => RpcAddress::from_url(self.process?.flags.get("node.rpc")?)?,
        };
        let address = self.for_other_hosts(&address)?;
        let response = self
            .network
            .query(&address, &OP_NODE_QUERIES, self.timeout)
            .ok()?;
        if decode_direct(&response)?.peer_id != observed.peer_id {
            return None;
        }
        address.to_public_url()
    }

    /// Returns `address` as the other members would write it. Loopback leads to another server on
    /// each host, so the host of the Raft address replaces it. A forwarded port has no such form.
    fn for_other_hosts(&self, address: &RpcAddress) -> Option<RpcAddress> {
        let (raft_host, _) = raft_host_and_port(self.member)?;
        let ips = self.network.resolve(&address.host);
        let is_loopback = ips.iter().any(|ip| ip.is_loopback() || ip.is_unspecified());
        if !is_loopback || address.host == raft_host {
            return Some(address.clone());
        }
        if !self.network.is_local_host(raft_host) {
            return None;
        }
        Some(RpcAddress::new(raft_host, address.port))
    }
}
