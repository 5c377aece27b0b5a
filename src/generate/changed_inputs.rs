//! Finds the inputs of `generate --if-absent` that have changed since unused state was generated.
//!
//! Such state is never rewritten. Other servers may already have the old state, and Raft assumes
//! that entries with the same index and term are equal.

use std::collections::HashSet;

use crate::cluster::{ClusterSpec, canonical_address};
use crate::payload::Head;
use crate::raft::{Configuration, Suffrage};
use crate::state::Node;

/// An input that differs from the one that the state was generated with.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ChangedInput {
    /// The members or the initial leader differ.
    Members,
    /// The state has no unsafe head, or another one than this block.
    UnsafeHead(Head),
}

/// Returns the inputs that differ from the state of `node`. Used and recovered state has none,
/// because the inputs describe only the first start. `read_head` is not called for such state.
pub(crate) fn find_changed_inputs(
    node: &Node,
    spec: &ClusterSpec,
    read_head: impl FnOnce() -> Option<Head>,
) -> Vec<ChangedInput> {
    let mut changed = Vec::new();
    if !node.is_freshly_generated() {
        return changed;
    }
    if let Some(members) = node.members()
        && !matches_spec(spec, node, &members.configuration)
    {
        changed.push(ChangedInput::Members);
    }
    if let Some(head) = read_head()
        && node.head.is_none_or(|stored| stored.head.hash != head.hash)
    {
        changed.push(ChangedInput::UnsafeHead(head));
    }
    changed
}

/// Returns whether generated state has the members and the initial leader of `spec`. With an open
/// election, only the initial leader has a stored vote.
fn matches_spec(spec: &ClusterSpec, node: &Node, members: &Configuration) -> bool {
    let leader_address = canonical_address(&spec.leader().address);
    let has_same_leader = node
        .stable
        .vote()
        .is_none_or(|(_, candidate)| canonical_address(&candidate) == leader_address);
    has_same_leader && member_set(members) == member_set(spec.configuration())
}

/// A member in a form that is equal for all spellings of its address.
#[derive(PartialEq, Eq, Hash)]
struct CanonicalMember<'a> {
    id: &'a str,
    address: String,
    suffrage: Suffrage,
}

/// Returns the members as a set, for comparison in any order.
fn member_set(members: &Configuration) -> HashSet<CanonicalMember<'_>> {
    members
        .servers
        .iter()
        .map(|server| CanonicalMember {
            id: &server.id,
            address: canonical_address(&server.address),
            suffrage: server.suffrage,
        })
        .collect()
}
