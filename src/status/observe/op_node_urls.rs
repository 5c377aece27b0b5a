//! Checks that each op-node URL of a members file leads to the op-node of its own server.
//!
//! With a repeated or swapped URL, the only sequencer appears as a second one that must be stopped.

use super::network::NetworkView;
use super::roster::Contact;
use crate::payload::{Ancestry, Relation};
use crate::rpc::responses::RollupConfig;
use crate::status::observation::{Backend, BlockRef, OpNodeObservation};

/// The responses of one server's op-node, by both ways of reaching it.
#[derive(Debug)]
pub(super) struct NodeResponses<'a> {
    pub(super) contact: &'a Contact,
    pub(super) direct: &'a Backend<OpNodeObservation>,
    pub(super) proxied: Option<&'a OpNodeObservation>,
    pub(super) rollup_config: RollupConfig,
    /// The number of the head in an earlier sample, preferably from the proxy.
    pub(super) earlier_number: Option<u64>,
}

/// Returns for each server whether other responses contradict its op-node URL. `cluster_config` is
/// that of the cluster's chain.
pub(super) fn find_wrong_urls(
    nodes: &[NodeResponses<'_>],
    cluster_config: RollupConfig,
    ancestry: &Ancestry,
    network: &NetworkView,
) -> Vec<bool> {
    let mut results = Vec::new();
    for (index, node) in nodes.iter().enumerate() {
        let is_repeated = nodes.iter().enumerate().any(|(other_index, other)| {
            other_index != index && is_same_op_node(node, other, network)
        });
        let may_be_leaders = nodes
            .iter()
            .any(|leader| may_be_op_node_of(node, leader, ancestry));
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
fn may_be_op_node_of(
    node: &NodeResponses<'_>,
    leader: &NodeResponses<'_>,
    ancestry: &Ancestry,
) -> bool {
    let (Some(direct), Some(proxied)) = (node.direct.status(), leader.proxied) else {
        return false;
    };
    // An op-node without an admin API does not show whether it is the leader's.
    let is_leader_unconfirmed = leader
        .direct
        .status()
        .is_none_or(|op_node| op_node.is_sequencing.is_none());
    (is_leader_unconfirmed || contradicts_proxy(leader))
        && node.proxied.is_none()
        && direct.is_sequencing == Some(true)
        && proxied.is_sequencing == Some(true)
        && do_heads_move_together(
            [direct.unsafe_head, proxied.unsafe_head],
            node.earlier_number.max(leader.earlier_number),
            ancestry,
        )
}

/// Returns whether two heads behave like those of one sequencer. Its responses within a sample can
/// be any number of blocks apart, but neither is below a head that it has reported earlier.
fn do_heads_move_together(
    [left, right]: [BlockRef; 2],
    earlier_number: Option<u64>,
    ancestry: &Ancestry,
) -> bool {
    match ancestry.relation(left, right) {
        Relation::Same => true,
        Relation::Diverged => false,
        Relation::Ancestor | Relation::Descendant | Relation::Unknown => {
            earlier_number.is_none_or(|earlier| left.number.min(right.number) >= earlier)
        }
    }
}

/// Returns whether the URL and the proxy of one server lead to different op-nodes.
fn contradicts_proxy(node: &NodeResponses<'_>) -> bool {
    let (Some(direct), Some(proxied)) = (node.direct.status(), node.proxied) else {
        return false;
    };
    // One op-node can advance between two responses. It reports a head below an earlier one only
    // after a reorg, which the proxy would show too.
    let is_behind_proxy = node.earlier_number.is_some_and(|earlier| {
        direct.unsafe_head.number < earlier && earlier <= proxied.unsafe_head.number
    });
    is_behind_proxy || are_different(direct.is_sequencing, proxied.is_sequencing)
}

fn is_same_op_node(
    left: &NodeResponses<'_>,
    right: &NodeResponses<'_>,
    network: &NetworkView,
) -> bool {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sequencer_that_stays_below_an_earlier_head_is_another_process() {
        let heads = [97, 100].map(|number| BlockRef {
            number,
            ..BlockRef::default()
        });
        for (earlier, expected) in [(None, true), (Some(97), true), (Some(98), false)] {
            assert_eq!(
                do_heads_move_together(heads, earlier, &Ancestry::default()),
                expected
            );
        }
    }
}
