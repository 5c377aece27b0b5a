//! Recognizes a restore that discards nothing but elections, as after an upgrade that has failed
//! before its first block.
//!
//! A lost term or vote is harmful only if some server still remembers that term, and no-ops and
//! barriers carry no data. If every member goes back at once, the cluster is as if those elections
//! had never been held. That includes the nonvoters, which would otherwise keep entries that a new
//! leader of the same term writes differently. The blocks are left to the final check.
//!
//! An unused copy of a server counts as that server. If a host has the generated directories of all
//! members but runs only one, a restore there can therefore discard that server's term and vote
//! while the others run elsewhere. It still cannot discard a block.

use std::collections::BTreeSet;

use super::current_state::CurrentCluster;
use crate::lost_blocks::CurrentServer;
use crate::state::entries::has_entry;
use crate::state::{Node, members_of};

/// Returns whether the `restored` servers replace the intact state of every member, and keep its
/// members and all of its entries that carry data. The servers must be stopped.
pub(super) fn discards_only_elections(current: &CurrentCluster, restored: &[Node]) -> bool {
    let replaced: Option<Vec<&Node>> = current.servers.iter().map(intact_state).collect();
    let Some(replaced) = replaced else {
        return false;
    };
    let replaced_ids: BTreeSet<&str> = replaced.iter().map(|node| node.id.as_str()).collect();
    let has_every_member = replaced.iter().copied().chain(restored).all(|node| {
        node.members().is_some_and(|latest| {
            let mut members = latest.configuration.servers.iter();
            members.all(|member| replaced_ids.contains(member.id.as_str()))
        })
    });
    // A recovery changes the members without an entry.
    let members = members_of(replaced.iter().copied());
    let mut restored_members = restored.iter().filter_map(Node::members);
    let keeps_members = restored_members.any(|own| own.configuration.has_same_members(&members));
    has_every_member
        && keeps_members
        && restored.len() == replaced.len()
        && current
            .servers
            .iter()
            .all(|server| keeps_data_of(server, restored))
}

/// Returns the state of `server`, unless it is missing, corrupt or empty. A server that has lost its
/// state may have acknowledged anything.
fn intact_state(server: &CurrentServer) -> Option<&Node> {
    server
        .readable()
        .filter(|node| node.is_intact() && !node.is_empty())
}

/// Returns whether the last entry of `server` that carries data remains on that server, or on a
/// majority from which it will get the entry again.
fn keeps_data_of(server: &CurrentServer, restored: &[Node]) -> bool {
    let Some((index, term)) = server.last_data_entry else {
        return true;
    };
    let keeps = |node: &&Node| matches!(has_entry(node, index, term), Ok(true));
    let mut own = restored.iter().filter(|node| node.id == server.name);
    own.any(|node| keeps(&node)) || 2 * restored.iter().filter(keeps).count() > restored.len()
}
