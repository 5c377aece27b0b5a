//! Checks that each op-node URL of a members file leads to the op-node of its own server.
//!
//! With a repeated or swapped URL, the only sequencer appears as a second one that must be stopped.

use super::network::Network;
use super::roster::Contact;
use crate::payload::{Ancestry, Relation};
use crate::rpc::responses::RollupConfig;
use crate::status::observation::{Backend, OpNodeObservation};

/// The responses of one server's op-node, by both ways of reaching it.
#[derive(Debug)]
pub(super) struct NodeResponses<'a> {
    pub(super) contact: &'a Contact,
    pub(super) direct: &'a Backend<OpNodeObservation>,
    pub(super) proxied: Option<&'a OpNodeObservation>,
    pub(super) rollup_config: RollupConfig,
}

/// Returns for each server whether other responses contradict its op-node URL. `cluster_config` is
/// that of the cluster's chain.
pub(super) fn find_wrong_urls(
    nodes: &[NodeResponses<'_>],
    cluster_config: RollupConfig,
    network: &Network,
) -> Vec<bool> {
    let mut results = Vec::new();
    for (index, node) in nodes.iter().enumerate() {
        let is_repeated = nodes.iter().enumerate().any(|(other_index, other)| {
            other_index != index && is_same_op_node(node, other, network)
        });
        let may_be_leaders = nodes.iter().any(|leader| may_be_op_node_of(node, leader));
        let is_other_chain = are_different(
            node.rollup_config.genesis_hash(),
            cluster_config.genesis_hash(),
        );
        let is_from_file = node.contact.is_named_by_user() && node.contact.op_node.is_some();
        results.push(
            is_from_file
                && (is_repeated || may_be_leaders || is_other_chain || contradicts_proxy(node)),
        );
    }
    results
}

/// Returns whether the sequencer at the URL of `node` may be the one behind the proxy of `leader`,
/// because the URL of `leader` does not lead there.
fn may_be_op_node_of(node: &NodeResponses<'_>, leader: &NodeResponses<'_>) -> bool {
    let (Some(direct), Some(proxied)) = (node.direct.status(), leader.proxied) else {
        return false;
    };
    (leader.direct.status().is_none() || contradicts_proxy(leader))
        && node.proxied.is_none()
        && direct.is_sequencing == Some(true)
        && proxied.is_sequencing == Some(true)
        && Ancestry::default().relation(direct.unsafe_head, proxied.unsafe_head)
            != Relation::Diverged
}

fn contradicts_proxy(node: &NodeResponses<'_>) -> bool {
    let (Some(direct), Some(proxied)) = (node.direct.status(), node.proxied) else {
        return false;
    };
    are_different(direct.is_sequencing, proxied.is_sequencing)
}

fn is_same_op_node(left: &NodeResponses<'_>, right: &NodeResponses<'_>, network: &Network) -> bool {
    if let (Some(left_address), Some(right_address)) =
        (&left.contact.op_node, &right.contact.op_node)
        && right.contact.namespace().is_none()
        && network.is_same_program(left_address, right_address)
    {
        return true;
    }
    let (Some(left), Some(right)) = (left.direct.status(), right.direct.status()) else {
        return false;
    };
    // Two op-nodes can have a copy of one p2p key, so their other responses must agree too.
    let is_forked = left.unsafe_head.number == right.unsafe_head.number
        && left.unsafe_head.hash != right.unsafe_head.hash;
    left.peer_id.is_some()
        && left.peer_id == right.peer_id
        && left.is_sequencing == right.is_sequencing
        && !is_forked
}

/// Returns whether both values are known, and differ.
pub(super) fn are_different<T: PartialEq>(left: Option<T>, right: Option<T>) -> bool {
    left.zip(right).is_some_and(|(left, right)| left != right)
}
