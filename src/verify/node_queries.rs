//! Queries about checked servers that the checks, the forecast and the advice share, such as which
//! log is the most up-to-date and who the members are.

use std::collections::HashSet;

use crate::payload::Head;
use crate::raft::{Configuration, Index, SnapshotMeta, StableState, Term};
use crate::report::{Finding, FindingId, Severity};
use crate::state::dir::{LOG_FILE, STABLE_FILE};
use crate::state::{Node, Store, is_ahead_of_recovery};

/// Returns the index of the last entry, or of the snapshot if that is newer.
pub(super) fn last_index(node: &Node) -> Index {
    node.last().0
}

/// Returns the term of the last entry, or of the snapshot if that is newer.
pub(super) fn last_term(node: &Node) -> Term {
    node.last().1
}

/// Returns the stored `CurrentTerm`, if the stable store could be read.
pub(super) fn current_term(node: &Node) -> Option<Term> {
    node.known_stable().map(StableState::term)
}

pub(super) fn newest_snapshot(node: &Node) -> Option<&SnapshotMeta> {
    node.snapshots.listed.first()
}

/// Returns the server's unsafe head, unless it has none or the head is unknown.
pub(super) fn unsafe_head(node: &Node) -> Option<Head> {
    node.known_head().map(|stored| stored.head)
}

/// Returns the server's highest readable block, which is a lower bound if the head is unknown.
pub(super) fn highest_readable_block(node: &Node) -> Option<Head> {
    node.head.map(|stored| stored.head)
}

/// Returns the unsafe head with the highest block number.
pub(super) fn highest_head<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Option<Head> {
    nodes
        .into_iter()
        .filter_map(unsafe_head)
        .max_by_key(|head| head.number)
}

/// Returns the readable head with the latest timestamp. If the servers belong to two chains, that is
/// the head of the chain that ran last, unless one of the heads is unknown.
pub(crate) fn latest_head<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Option<Head> {
    nodes
        .into_iter()
        .filter_map(highest_readable_block)
        .max_by_key(|head| (head.timestamp, head.number))
}

/// Returns the server's two databases, each with its file name.
pub(super) fn databases(node: &Node) -> [(&'static str, &Store); 2] {
    [
        (LOG_FILE, &node.log_store),
        (STABLE_FILE, &node.stable_store),
    ]
}

/// Returns whether the contents of both the log and the stable store are known.
pub(super) fn has_known_stores(node: &Node) -> bool {
    node.known_log().is_some() && node.known_stable().is_some()
}

/// Returns whether the server has an entry or a snapshot that Raft wrote.
///
/// Unlike [`Node::has_been_used`], this is false for a recovered server whose log is lost.
pub(super) fn is_known_to_have_run(node: &Node) -> bool {
    node.log.dated > 0 || newest_snapshot(node).is_some_and(|meta| !meta.is_from_recovery())
}

/// Returns whether the log starts at index 1 and has no gap, so that Raft needs no snapshot.
pub(super) fn has_complete_log(node: &Node) -> bool {
    node.known_log()
        .is_some_and(|log| log.last.is_some_and(|(last, _)| last.0 == log.count))
}

/// Returns whether an error was found in the server's own files.
pub(super) fn has_errors(node: &Node) -> bool {
    node.findings
        .iter()
        .any(|finding| finding.severity == Severity::Error)
}

/// Returns whether the server's own files have a finding with this id.
pub(super) fn has_own_finding(node: &Node, id: FindingId) -> bool {
    node.findings.iter().any(|finding| finding.is(id))
}

pub(super) fn is_about_server(finding: &Finding, id: &str) -> bool {
    finding.place.node.as_deref() == Some(id)
}

pub(super) fn is_voter(members: &Configuration, id: &str) -> bool {
    members.voters().any(|voter| voter.id == id)
}

pub(super) fn find_node<'a>(nodes: &'a [Node], id: &str) -> Option<&'a Node> {
    nodes.iter().find(|node| node.id == id)
}

/// Returns whether the server `id` is among the checked `nodes`.
pub(super) fn is_checked(nodes: &[Node], id: &str) -> bool {
    find_node(nodes, id).is_some()
}

pub(super) fn node_ids<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Vec<String> {
    nodes.into_iter().map(|node| node.id.clone()).collect()
}

/// Returns the ids of the servers that `findings` assign to another cluster.
pub(super) fn foreign_ids(findings: &[Finding]) -> HashSet<&str> {
    findings
        .iter()
        .filter(|finding| finding.is(FindingId::ConfigurationsDiffer))
        .filter_map(|finding| finding.place.node.as_deref())
        .collect()
}

/// Returns `nodes` without the servers that `findings` assign to another cluster.
pub(super) fn without_foreign<'a>(nodes: &'a [Node], findings: &[Finding]) -> Vec<&'a Node> {
    let foreign = foreign_ids(findings);
    nodes
        .iter()
        .filter(|node| !foreign.contains(node.id.as_str()))
        .collect()
}

/// Returns the server with the most up-to-date log.
///
/// Among equals, one without errors is preferred, because callers then read its log.
pub(super) fn most_up_to_date<'a>(nodes: impl IntoIterator<Item = &'a Node>) -> Option<&'a Node> {
    nodes
        .into_iter()
        .max_by_key(|node| (node.last_log_id(), !has_errors(node)))
}

/// Returns the ids of the voters among `nodes` that can start and have readable, non-empty state.
pub(super) fn usable_voters<'a>(
    nodes: impl IntoIterator<Item = &'a Node>,
    members: &Configuration,
) -> Vec<&'a str> {
    let voters: HashSet<&str> = members.voters().map(|voter| voter.id.as_str()).collect();
    nodes
        .into_iter()
        .filter(|node| voters.contains(node.id.as_str()))
        .filter(|node| node.start_failure().is_none() && has_known_stores(node) && !node.is_empty())
        .map(|node| node.id.as_str())
        .collect()
}

/// Returns the servers whose logs end before the most up-to-date log, or before their own snapshot.
pub(super) fn lagging_servers<'a>(
    nodes: impl IntoIterator<Item = &'a Node> + Clone,
) -> impl Iterator<Item = &'a Node> {
    let newest_entry = most_up_to_date(nodes.clone()).map(Node::last);
    nodes
        .into_iter()
        .filter(move |node| Some(node.last()) != newest_entry || node.log_ends_below_snapshot())
}

/// Returns whether both logs start at the same index and term, with a configuration of the same
/// members.
pub(super) fn start_with_same_configuration(node: &Node, other: &Node) -> bool {
    let (Some(own), Some(others)) = (leading_configuration(node), leading_configuration(other))
    else {
        return false;
    };
    node.log.first == other.log.first && own.has_same_members(others)
}

/// Returns the members in the first entry of the log, if that entry is a configuration.
fn leading_configuration(node: &Node) -> Option<&Configuration> {
    let entry = node.log.first_configuration.as_ref()?;
    let is_first_entry = node.log.first == Some((entry.index, entry.term));
    is_first_entry.then_some(&*entry.configuration)
}

/// Returns whether `used` has entries that were appended after the recovery plan of `recovered`
/// was made.
pub(super) fn has_run_since_recovery(used: &Node, recovered: &Node) -> bool {
    used.last_log_id() > recovered.last_log_id()
        || newest_snapshot(recovered)
            .is_none_or(|planned| is_ahead_of_recovery(used.last(), (planned.index, planned.term)))
}
