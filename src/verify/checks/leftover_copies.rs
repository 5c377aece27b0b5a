//! Directories that were left behind when a host was cloned from another server's disk.

use crate::durable::parent;
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::verify::history::{ServerLog, ServerLogs};
use crate::verify::node_queries::{is_checked, last_index, most_up_to_date};

/// A sequencer builds a block only after its parent is committed, so a server that is this many
/// blocks behind lacks a committed one.
const MIN_BLOCKS_BEHIND: u64 = 2;

/// Reports the directories beside the newest server, if all of them look like leftovers of a clone.
///
/// The storage directory then holds one live server, and the others run on their own hosts.
pub(crate) fn check(logs: ServerLogs<'_>) -> Vec<Finding> {
    let nodes = logs.nodes();
    let Some(newest) = most_up_to_date(nodes) else {
        return Vec::new();
    };
    let Some(newest_log) = logs.find(&newest.id) else {
        return Vec::new();
    };
    let members = newest
        .members()
        .map(|entry| entry.configuration)
        .unwrap_or_default();
    let has_absent_voters = members.voters().any(|voter| !is_checked(nodes, &voter.id));
    if !has_absent_voters {
        return Vec::new();
    }

    let mut findings = Vec::new();
    for node in nodes.iter().filter(|node| node.id != newest.id) {
        let blocks_behind = blocks_behind(node, newest);
        let is_leftover = members.server(&node.id).is_some()
            && parent(&node.path) == parent(&newest.path)
            && blocks_behind >= MIN_BLOCKS_BEHIND
            && joined_after(newest_log, node);
        if !is_leftover {
            // One directory that is no leftover shows that this storage directory holds several
            // live servers.
            return Vec::new();
        }
        let message = format!(
            "this state is {blocks_behind} blocks behind server {}, and its log ends before that \
             server joined the cluster. It may be a leftover copy from a cloned disk",
            newest.id
        );
        let hint = format!(
            "if {} runs on another host, move this directory away and do not start it",
            node.id
        );
        findings.push(
            Finding::warning(FindingId::LeftoverCopy, message)
                .in_node(&node.id)
                .hint(hint),
        );
    }
    findings
}

/// Returns how far the unsafe head of `node` is below that of `newest`, or 0 if either is unknown.
fn blocks_behind(node: &Node, newest: &Node) -> u64 {
    match (node.known_head(), newest.head) {
        (Some(own), Some(newest)) if node.has_been_used() => {
            newest.head.number.saturating_sub(own.head.number)
        }
        _ => 0,
    }
}

/// Returns whether `newest` was added, or removed and re-added, after the last entry of `older`.
fn joined_after(newest: ServerLog<'_>, older: &Node) -> bool {
    let older_end = last_index(older);
    let is_unknown_to_older = older
        .members()
        .is_some_and(|entry| entry.configuration.server(newest.id()).is_none());
    let was_removed =
        newest.history.configurations().iter().any(|entry| {
            entry.index > older_end && entry.configuration.server(newest.id()).is_none()
        });
    is_unknown_to_older || was_removed
}
