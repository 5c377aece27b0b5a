//! Decides whether an op-node can show which blocks the rest of the network has.
//!
//! An old op-node that lacks the new sequencer's blocks may only be late. A witness is a third
//! op-node of the chain, which distinguishes that from blocks that were never published.
//!
//! An op-node cannot be a witness if it is on another chain, is an active sequencer, or has the URL
//! or the peer id of the old or the new op-node. If a witness serves neither `opp2p_self` nor
//! `admin_sequencerActive`, it may be one of those two under another URL. If such a witness has new
//! blocks, it still prevents a rollback. If it has none, other nodes may still have them.

use super::nodes::{Block, Chain, OpNode};
use crate::rpc::RpcError;

/// The reason why a sequencer is no witness. It has its own blocks whether or not it publishes them.
pub(super) const ACTIVE_SEQUENCER_REASON: &str = "it is an active sequencer";

/// An op-node that the caller has named as a witness, with its state before the handover.
#[derive(Debug)]
pub(super) struct Witness {
    pub(super) node: OpNode,
    pub(super) identity: Identity,
}

/// The relation of a witness to the two op-nodes of the handover, according to its responses.
#[derive(Debug)]
pub(super) enum Identity {
    /// The op-node is on the chain, and is not the old op-node.
    Distinct { head: Block },
    /// The op-node is on the chain, but may be the old op-node under another URL. Only the blocks
    /// that it has are evidence, and not those that it lacks.
    Unconfirmed { head: Block },
    /// A query has failed.
    Unreachable(RpcError),
    /// The op-node is no witness, for this reason.
    Excluded(String),
}

/// The old or the new op-node, from which a witness must differ.
pub(super) struct Party<'a> {
    pub(super) flag: &'static str,
    pub(super) node: &'a OpNode,
    pub(super) peer_id: Option<&'a str>,
}

/// The facts with which a witness is compared.
pub(super) struct Parties<'a> {
    pub(super) old: Party<'a>,
    pub(super) new: Party<'a>,
    pub(super) chain: &'a Chain,
    /// Whether the old op-node is an active sequencer at the time of the comparison.
    pub(super) is_old_active: bool,
}

impl Identity {
    /// Queries `node`, and compares it with the op-nodes of the handover.
    pub(super) fn query(node: &OpNode, parties: &Parties<'_>) -> Identity {
        let Parties { old, new, .. } = parties;
        for party in [old, new] {
            if node.endpoint().is_same_server(party.node.endpoint()) {
                return Identity::Excluded(format!("it is the op-node in {}", party.flag));
            }
        }

        let client = node.client();
        match client.chain() {
            Ok(chain) if chain == *parties.chain => {}
            Ok(_) => return Identity::Excluded("it is on another chain".to_owned()),
            Err(error) => return Identity::Unreachable(error),
        }
        let head = match client.unsafe_head() {
            Ok(head) => head,
            Err(error) => return Identity::Unreachable(error),
        };

        // A replica often serves neither of the next two methods, so their failure is no error.
        let peer_id = client.peer_info().ok().map(|peer| peer.id);
        for party in [old, new] {
            if peer_id.is_some() && peer_id.as_deref() == party.peer_id {
                return Identity::Excluded(format!(
                    "it has the peer id of the op-node in {}",
                    party.flag
                ));
            }
        }
        let is_stopped = match client.is_sequencer_active() {
            Ok(true) => return Identity::Excluded(ACTIVE_SEQUENCER_REASON.to_owned()),
            Ok(false) => true,
            Err(_) => false,
        };

        let has_other_peer_id = peer_id.is_some() && old.peer_id.is_some();
        if has_other_peer_id || (is_stopped && parties.is_old_active) {
            Identity::Distinct { head }
        } else {
            Identity::Unconfirmed { head }
        }
    }

    /// Returns the unsafe head of a usable witness.
    pub(super) fn head(&self) -> Option<Block> {
        match self {
            Identity::Distinct { head } | Identity::Unconfirmed { head } => Some(*head),
            Identity::Unreachable(_) | Identity::Excluded(_) => None,
        }
    }
}
