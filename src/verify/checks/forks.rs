//! Checks for clusters that have forked, so that servers with the same members have two histories.
//!
//! Examples are a volume from before a chain was reset, a copy that ran elsewhere, and a backup
//! that was restored under new names on only some servers.

use std::collections::BTreeSet;

use super::log_matching::read_content_hash;
use crate::cluster::canonical_address;
use crate::raft::{Configuration, Index, LogType, Server, Term};
use crate::report::{Finding, FindingId};
use crate::state::entries::Entries;
use crate::state::{Node, epoch_offset};
use crate::verify::history::{ServerLog, ServerLogs};
use crate::verify::log_reread::{ConsecutiveBlocks, map_entries};
use crate::verify::node_queries::{
    current_term, is_voter, last_index, last_term, members_of, most_up_to_date, newest_snapshot,
    node_ids,
};

/// The last block of a log is searched for among this many of its last entries.
const LAST_BLOCK_SEARCH_LEN: u64 = 1000;

/// Reports servers that lack a committed entry and also have committed state of their own.
///
/// By the Leader Completeness property, every later leader has each committed entry, so no leader
/// of this cluster can have sent that state. (Raft paper, section 5.4.3) A server that was merely
/// rolled back is not reported, because all that it has is also in the newer logs.
pub(crate) fn check_forked_logs(logs: ServerLogs<'_>) -> Vec<Finding> {
    let logs: Vec<ServerLog<'_>> = logs.iter().collect();
    let Some(committed) = CommittedEntry::find_latest(&logs) else {
        return Vec::new();
    };
    let CommittedEntry { index, term, .. } = committed;
    let mut findings = Vec::new();
    for log in logs {
        if !log.node.has_been_used() {
            continue;
        }
        // A snapshot that covers the entry counts even if the log before it is gone.
        let may_have_entry = log.snapshot_covers(index, term) || !log.lacks_entry(index, term);
        if may_have_entry {
            continue;
        }
        let Some(own_state) = committed.describe_conflicting_state(log) else {
            continue;
        };
        let holder_ids: Vec<&str> = committed.holders.iter().map(|holder| holder.id()).collect();
        let message = format!(
            "this server has {own_state}, but lacks entry {index} of term {term}, which is \
             committed on {}. Either it ran in another cluster or in a copy of this one, or the \
             other servers were restored and continued without it",
            holder_ids.join(", ")
        );
        findings.push(
            Finding::error(FindingId::ConfigurationsDiffer, message)
                .in_node(log.id())
                .at_index(index.0),
        );
    }
    findings
}

/// An entry that a quorum stored during the term in which it was appended, which commits it.
struct CommittedEntry<'a> {
    index: Index,
    term: Term,
    /// The voters that have the entry.
    holders: Vec<ServerLog<'a>>,
}

impl<'a> CommittedEntry<'a> {
    /// Returns the latest entry that `logs` prove to be committed.
    ///
    /// Only servers that have seen no later term than that of their last entry count, because they
    /// must have stored the entry during its own term.
    fn find_latest(logs: &[ServerLog<'a>]) -> Option<CommittedEntry<'a>> {
        let witnesses: Vec<ServerLog<'a>> = logs
            .iter()
            .copied()
            .filter(|log| {
                log.node.has_been_used()
                    && log.is_known()
                    && current_term(log.node) == Some(last_term(log.node))
            })
            .collect();
        let terms: BTreeSet<Term> = witnesses.iter().map(|log| last_term(log.node)).collect();
        terms
            .into_iter()
            .rev()
            .find_map(|term| CommittedEntry::find_in_term(&witnesses, term))
    }

    /// Returns the last entry that all voters whose logs end in `term` have, if they are a quorum.
    fn find_in_term(witnesses: &[ServerLog<'a>], term: Term) -> Option<CommittedEntry<'a>> {
        let mut holders: Vec<ServerLog<'a>> = witnesses
            .iter()
            .copied()
            .filter(|log| last_term(log.node) == term)
            .collect();
        let members = most_up_to_date(holders.iter().map(|log| log.node))?
            .members()?
            .configuration;
        holders.retain(|log| is_voter(&members, log.id()));

        let index = holders.iter().map(|log| last_index(log.node)).min()?;
        if holders.len() < members.quorum() {
            return None;
        }
        Some(CommittedEntry {
            index,
            term,
            holders,
        })
    }

    /// Describes the state in `log` that a server without this entry cannot have: entries of a
    /// later leader, or a snapshot or committed blocks that the holders lack.
    fn describe_conflicting_state(&self, log: ServerLog<'_>) -> Option<String> {
        if let Some((_, leader_term)) = log.history.last_leader_start()
            && leader_term > self.term
        {
            return Some(format!("entries of term {leader_term}"));
        }
        if let Some(snapshot) = newest_snapshot(log.node)
            && !self
                .holders
                .iter()
                .any(|holder| holder.has_entry(snapshot.index, snapshot.term))
        {
            return Some(format!(
                "a snapshot up to entry {} of term {}",
                snapshot.index, snapshot.term
            ));
        }
        // A block is built only after its parent is committed, so consecutive blocks after the last
        // shared entry were committed elsewhere.
        let last_shared = self
            .holders
            .iter()
            .map(|holder| last_index_known_to(*holder, log))
            .max()?;
        let blocks = ConsecutiveBlocks::find(log.node, Index(last_shared.0.saturating_add(1)))?;
        Some(format!(
            "consecutive blocks {} to {}",
            blocks.first_number, blocks.last_number
        ))
    }
}

/// Returns the last index of `log` that the history of `holder` may include.
fn last_index_known_to(holder: ServerLog<'_>, log: ServerLog<'_>) -> Index {
    let last_shared = log.last_shared_index(holder);
    let Some(snapshot) = newest_snapshot(holder.node) else {
        return last_shared;
    };
    // The indexes that a recovery has skipped are no compacted entries.
    let (last_index, _) = log.node.last();
    match epoch_offset(last_index, snapshot.index) {
        0 => last_shared,
        offset => last_shared.min(Index(snapshot.index.0 - offset)),
    }
}

/// Returns the ids of the servers that were restored with other member names than the first server
/// that has a configuration.
pub(crate) fn renamed_servers(nodes: &[Node]) -> Vec<String> {
    let Some(reference) = nodes
        .iter()
        .find(|node| stored_configurations(node).next().is_some())
    else {
        return Vec::new();
    };
    node_ids(
        nodes
            .iter()
            .filter(|node| node.id != reference.id && is_renamed_copy(reference, node)),
    )
}

/// Returns whether both servers have the same blocks, but name the members differently in a
/// configuration at the same index.
fn is_renamed_copy(reference: &Node, node: &Node) -> bool {
    for (reference_index, reference_members) in stored_configurations(reference) {
        for (index, members) in stored_configurations(node) {
            if index != reference_index || !differ_only_in_names(reference_members, members) {
                continue;
            }
            // Without a block to compare, equal ids are the only sign of a common origin.
            let has_common_origin = share_last_block(reference, node)
                .unwrap_or_else(|| have_same_ids(reference_members, members));
            if has_common_origin {
                return true;
            }
        }
    }
    false
}

/// Returns the first and the last configuration of the log and those of all snapshots, each with
/// its index.
pub(crate) fn stored_configurations(node: &Node) -> impl Iterator<Item = (Index, &Configuration)> {
    let in_log = node
        .log
        .first_configuration
        .iter()
        .chain(&node.log.latest_configuration)
        .map(|entry| (entry.index, &*entry.configuration));
    let in_snapshots = node
        .snapshots
        .listed
        .iter()
        .map(|snapshot| (snapshot.configuration_index, &snapshot.configuration));
    in_log.chain(in_snapshots)
}

/// Returns whether the configurations can list the same members under different ids or addresses.
/// A restore keeps the members' order and suffrage.
fn differ_only_in_names(left: &Configuration, right: &Configuration) -> bool {
    let left_suffrages = left.servers.iter().map(|server| server.suffrage);
    let right_suffrages = right.servers.iter().map(|server| server.suffrage);
    // A cluster with one member has no second server that could have been restored differently.
    left != right && left.servers.len() > 1 && left_suffrages.eq(right_suffrages)
}

fn have_same_ids(left: &Configuration, right: &Configuration) -> bool {
    left.servers
        .iter()
        .map(|server| &server.id)
        .eq(right.servers.iter().map(|server| &server.id))
}

/// Returns whether the last block of the shorter log is also in the longer log, or `None` if no
/// block is found in the shorter log.
fn share_last_block(left: &Node, right: &Node) -> Option<bool> {
    let (shorter, longer) = if last_index(left) <= last_index(right) {
        (left, right)
    } else {
        (right, left)
    };
    let start = Index(last_index(shorter).0.saturating_sub(LAST_BLOCK_SEARCH_LEN));
    let entries = Entries::open(&shorter.path, start).ok();
    let block_entries = map_entries(entries, |entry| {
        (entry.kind == LogType::Command).then_some((entry.index, entry.term))
    });
    let (index, term) = block_entries.flatten().last()?;
    Some(read_content_hash(shorter, index, term) == read_content_hash(longer, index, term))
}

/// Reports members of another cluster that have the same address as a member of `cluster_nodes`.
///
/// Raft does not check who sends it entries, so both leaders write to the server at that address.
pub(crate) fn check_shared_addresses(nodes: &[Node], cluster_nodes: &[&Node]) -> Vec<Finding> {
    let members = members_of(cluster_nodes.iter().copied());
    let foreign_nodes = nodes
        .iter()
        .filter(|node| node.has_been_used() && cluster_nodes.iter().all(|own| own.id != node.id));

    let mut findings = Vec::new();
    for node in foreign_nodes {
        let foreign_members = members_of([node]);
        // If all addresses are shared, these are the same hosts under other names.
        let shares_all_addresses = foreign_members
            .servers
            .iter()
            .all(|foreign| member_at(&members, &foreign.address).is_some());
        if shares_all_addresses {
            continue;
        }
        for foreign in &foreign_members.servers {
            if let Some(member) = member_at(&members, &foreign.address)
                && member.id != foreign.id
            {
                findings.push(shared_address_error(member, &foreign.id));
            }
        }
    }
    findings
}

/// Returns the member that has `address`, in any spelling.
fn member_at<'a>(members: &'a Configuration, address: &str) -> Option<&'a Server> {
    let address = canonical_address(address);
    members
        .servers
        .iter()
        .map(AsRef::as_ref)
        .find(|server: &&Server| canonical_address(&server.address) == address)
}

fn shared_address_error(member: &Server, foreign_id: &str) -> Finding {
    let Server { id, address, .. } = member;
    let message = format!(
        "{id} and {foreign_id} belong to different clusters but have the same address, {address}. \
         Both leaders replicate to the server at that address, so blocks can be lost"
    );
    let hint = format!(
        "find out whether {id} or {foreign_id} listens at {address}, and remove the other one \
         from its cluster with `member remove`"
    );
    Finding::error(FindingId::AddressSharedByClusters, message).hint(hint)
}
