//! Finds out where the `--node.rpc` and the `--execution.rpc` of the local servers lead.
//!
//! If a follower has a copy of the leader's `--node.rpc`, the only sequencer appears as a second one
//! that must be stopped. Without the URL of the leader's op-node, the copy is recognized only if it
//! leads to the leader's host and responds like the leader's op-node. An op-node on a third host is
//! reported as a second sequencer, with the step to check `--node.rpc` first.

use std::net::IpAddr;

use super::{Sampler, ServerSample};
use crate::host::is_own_address;
use crate::rpc::RpcAddress;
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{
    Backend, BackendHost, Observations, ServerObservation, SharedOpNode,
};
use crate::status::observe::roster::Contact;

/// The resolved URL of an op-node.
#[derive(Debug)]
struct NodeEndpoint<'a> {
    address: &'a RpcAddress,
    ips: Vec<IpAddr>,
    /// The network namespace in which the URL is valid, unless that is the observer's.
    netns_id: Option<u64>,
    peer_id: Option<&'a str>,
}

impl NodeEndpoint<'_> {
    /// Returns whether both URLs lead to one op-node. Equal peer ids alone do not show that,
    /// because a p2p key can be copied too.
    fn is_same(&self, other: &NodeEndpoint<'_>) -> bool {
        let has_common_ip = self.ips.iter().any(|ip| {
            let depends_on_namespace = ip.is_loopback() || ip.is_unspecified();
            other.ips.contains(ip) && (!depends_on_namespace || self.netns_id == other.netns_id)
        });
        if !has_common_ip || !self.address.has_same_port_and_path(other.address) {
            return false;
        }
        // A gateway can route two host names to different op-nodes.
        match (self.peer_id, other.peer_id) {
            (Some(own_id), Some(other_id)) => own_id == other_id,
            _ => self.address.host == other.address.host,
        }
    }
}

impl Sampler<'_> {
    /// Notes the hosts of each local server's backends, and whether another member has its op-node.
    pub(super) fn compare_backend_urls(&self, samples: &mut [ServerSample]) {
        debug_assert_eq!(samples.len(), self.contacts.len());
        for (index, contact) in self.contacts.iter().enumerate() {
            samples[index].server.op_node_host = self.backend_host(contact, "node.rpc");
            samples[index].server.client_host = self.backend_host(contact, "execution.rpc");
            samples[index].server.shared_op_node =
                self.find_shared_op_node(contact, &samples[index].server, samples);
        }
    }

    /// Returns the host of the URL in `flag`, or `None` unless a local server has that flag.
    fn backend_host(&self, contact: &Contact, flag: &str) -> Option<BackendHost> {
        let url = contact.local.as_ref()?.process.flags.get(flag)?;
        // op-conductor also accepts WebSocket URLs. Only the host matters here.
        let (_scheme, location) = url.split_once("://")?;
        let address = RpcAddress::from_url(&format!("http://{location}"))?;
        self.with_network(contact, |network| {
            let ips = network.resolve(&address.host);
            if ips.iter().any(|ip| ip.is_loopback() || is_own_address(*ip)) {
                return BackendHost::Own;
            }
            let mut host = BackendHost::Separate;
            for member in self.roster.members() {
                let endpoints = network.raft_endpoints(member);
                if !endpoints
                    .iter()
                    .any(|endpoint| ips.contains(&endpoint.ip()))
                {
                    continue;
                }
                // Behind NAT, a server's address is not one of its host's interfaces.
                if contact.id.as_ref() == Some(&member.id) {
                    return BackendHost::Own;
                }
                host = BackendHost::Member(member.id.clone());
            }
            host
        })
    }

    /// Returns the other member whose op-node URL leads where the `--node.rpc` of `server` does,
    /// unless that op-node evidently belongs to `server`.
    fn find_shared_op_node(
        &self,
        contact: &Contact,
        server: &ServerObservation,
        samples: &[ServerSample],
    ) -> Option<SharedOpNode> {
        let is_on_own_host = *server.op_node_host.as_ref()? == BackendHost::Own;
        if server.responds_as_leader() && server.is_sequencing() == Some(true) {
            return None;
        }
        let endpoint = self.node_endpoint(contact, server)?;
        for (other, sample) in self.contacts.iter().zip(samples) {
            // If a members file gives this host's op-node to a remote server, the file is wrong.
            let may_be_owner = other.local.is_some() || !is_on_own_host;
            if may_be_owner
                && other.member.is_some()
                && other.id != contact.id
                && let Some(other_endpoint) = self.node_endpoint(other, &sample.server)
                && endpoint.is_same(&other_endpoint)
            {
                return Some(SharedOpNode::SameEndpoint(sample.server.id.clone()));
            }
        }
        None
    }

    fn node_endpoint<'a>(
        &self,
        contact: &'a Contact,
        server: &'a ServerObservation,
    ) -> Option<NodeEndpoint<'a>> {
        let address = contact.op_node.as_ref()?;
        Some(NodeEndpoint {
            address,
            ips: self.with_network(contact, |network| network.resolve(&address.host))?,
            netns_id: contact.namespace().and_then(|local| local.process.netns_id),
            peer_id: server
                .op_node
                .status()
                .and_then(|op_node| op_node.peer_id.as_deref()),
        })
    }
}

/// Discards the responses of an active sequencer for each server that shares it with another one.
pub(super) fn count_each_sequencer_once(observations: &mut Observations) {
    for index in 0..observations.servers.len() {
        if let Some(shared) = find_repeated_sequencer(observations, &observations.servers[index]) {
            let server = &mut observations.servers[index];
            server.shared_op_node = Some(shared);
            server.op_node = Backend::NotVisible;
            server.op_node_rpc = None;
        }
    }
}

/// Returns the evidence that the active sequencer of `server` is counted for another server too.
fn find_repeated_sequencer(
    observations: &Observations,
    server: &ServerObservation,
) -> Option<SharedOpNode> {
    if let Some(shared) = &server.shared_op_node {
        let other = observations.server(shared.other_id())?;
        let are_both_sequencing = server.is_sequencing()? && other.is_sequencing()?;
        return are_both_sequencing.then(|| shared.clone());
    }
    let view = ClusterView::new(observations);
    let leader_id = &view.leader?.id;
    if server.op_node_host == Some(BackendHost::Member(leader_id.clone()))
        && view.may_use_leaders_op_node(server)
    {
        return Some(SharedOpNode::OnLeaderHost(leader_id.clone()));
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::cluster_status::State;
    use crate::status::tests::builder::Cluster;

    #[test]
    fn urls_lead_to_one_op_node_only_at_one_endpoint() {
        // The other URL is a:1 in another network namespace, where the peer id is "key".
        for (host, port, ips, peer_id, expected) in [
            ("a", 1, ["192.0.2.1"; 2], None, true),
            ("alias", 1, ["192.0.2.1"; 2], Some("key"), true),
            ("routed", 1, ["192.0.2.1"; 2], Some("other"), false),
            ("routed", 1, ["192.0.2.1"; 2], None, false),
            ("a", 2, ["192.0.2.1"; 2], Some("key"), false),
            ("a", 1, ["192.0.2.1", "192.0.2.2"], Some("key"), false),
            ("a", 1, ["127.0.0.1"; 2], Some("key"), false),
        ] {
            let endpoint = NodeEndpoint {
                address: &RpcAddress::new(host, port),
                ips: vec![ips[0].parse().unwrap()],
                netns_id: None,
                peer_id,
            };
            let other = NodeEndpoint {
                address: &RpcAddress::new("a", 1),
                ips: vec![ips[1].parse().unwrap()],
                netns_id: Some(7),
                peer_id: Some("key"),
            };
            assert_eq!(endpoint.is_same(&other), expected, "{endpoint:?}");
        }
    }

    #[test]
    fn op_node_on_the_leaders_host_is_a_second_sequencer_only_if_it_differs() {
        let idle = Cluster::healthy().on_host("b").server("b", |server| {
            server.op_node_host = Some(BackendHost::Member("a".to_owned()));
        });
        let active = idle.clone().sequencing("b", Some(true));
        let with_other_key = active
            .clone()
            .op_node("a", |op_node| op_node.peer_id = Some("a".to_owned()))
            .op_node("b", |op_node| op_node.peer_id = Some("b".to_owned()));
        for (mut cluster, state) in [
            (idle, State::Healthy),
            (active.clone(), State::Degraded),
            (active.forked("b"), State::SplitBrain),
            (with_other_key, State::SplitBrain),
        ] {
            count_each_sequencer_once(&mut cluster.0);
            assert_eq!(cluster.status().state, state);
        }
    }
}
