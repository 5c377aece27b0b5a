//! Checks for clusters that have forked, so that servers with the same members have two histories.
//!
//! Examples are a volume from before a chain was reset, a copy that ran elsewhere, and a backup
//! that was restored under new names on only some servers.

use std::collections::BTreeMap;

use super::log_matching::read_content_hash;
use crate::cluster::{canonical_address, current_members};
use crate::raft::{Configuration, Index, LogId, LogType, Server, Term};
use crate::report::{Finding, FindingId};
use crate::state::entries::Entries;
use crate::state::{Node, epoch_offset, members_of};
use crate::verify::history::{ServerLog, ServerLogs};
use crate::verify::log_reread::map_entries;
use crate::verify::majority::{LogOutline, StoredEntries};
use crate::verify::node_queries::{is_voter, last_index, node_ids};

/// The last block of a log is searched for among this many of its last entries.
const LAST_BLOCK_SEARCH_LEN: u64 = 1000;

/// A server that has been a leader or a follower, reduced to the facts that both a directory and a
/// `recover collect` file provide.
pub(crate) struct UsedServer<'a> {
    pub id: &'a str,
    pub outline: &'a LogOutline,
    /// The members of the server's latest configuration, or `None` if it has none. Corrupt state
    /// has `None` too, because it may have lost the latest configuration and kept an earlier one.
    pub members: Option<Configuration>,
}

/// Runs [`check_forked_outlines`] on the used servers among `logs`.
pub(crate) fn check_forked_logs(logs: ServerLogs<'_>) -> Vec<Finding> {
    let outlines: Vec<(ServerLog<'_>, LogOutline)> = logs
        .iter()
        .filter(|log| log.node.has_been_used())
        .map(|log| (log, LogOutline::with_all_terms(log.node, log.history)))
        .collect();
    let servers: Vec<UsedServer<'_>> = outlines
        .iter()
        .map(|(log, outline)| UsedServer {
            id: log.id(),
            outline,
            members: log
                .node
                .members()
                .filter(|_| log.node.is_intact())
                .map(|at| (*at.configuration).clone()),
        })
        .collect();
    check_forked_outlines(&servers)
}

/// Reports servers that lack a committed entry and also have committed state of their own.
///
/// By the Leader Completeness property, every later leader has each committed entry, so no leader
/// of this cluster can have sent that state. (Raft paper, section 5.4.3) A server that was merely
/// rolled back is not reported, because all that it has is also in the newer logs.
pub(crate) fn check_forked_outlines(servers: &[UsedServer<'_>]) -> Vec<Finding> {
    let Some(committed) = CommittedEntry::find_latest(servers) else {
        return Vec::new();
    };
    let LogId { term, index } = committed.entry;
    let mut findings = Vec::new();
    for server in servers {
        let log = server.outline.log.as_ref();
        if !log.is_some_and(|log| log.lacks_entry(committed.entry)) {
            continue;
        }
        let Some(own_state) = committed.describe_conflicting_state(server.outline) else {
            continue;
        };
        let holder_ids: Vec<&str> = committed.holders.iter().map(|(own, _)| own.id).collect();
        let message = format!(
            "this server has {own_state}, but lacks entry {index} of term {term}, which is \
             committed on {}. Either it ran in another cluster or in a copy of this one, or the \
             other servers were restored and continued without it",
            holder_ids.join(", ")
        );
        findings.push(
            Finding::error(FindingId::ConfigurationsDiffer, message)
                .in_node(server.id)
                .at_index(index.0),
        );
    }
    findings
}

/// A server whose log is readable, and that log.
type KnownLog<'a> = (&'a UsedServer<'a>, &'a StoredEntries);

/// An entry that a quorum stored during the term in which it was appended, which commits it.
struct CommittedEntry<'a> {
    entry: LogId,
    /// The voters that have the entry.
    holders: Vec<KnownLog<'a>>,
}

impl<'a> CommittedEntry<'a> {
    /// Returns the latest entry that the logs of `servers` prove to be committed.
    ///
    /// Only servers that have seen no later term than that of their last entry count, because they
    /// must have stored the entry during its own term.
    fn find_latest(servers: &'a [UsedServer<'a>]) -> Option<CommittedEntry<'a>> {
        let mut by_last_term: BTreeMap<Term, Vec<KnownLog<'a>>> = BTreeMap::new();
        for server in servers {
            if let Some(log) = &server.outline.log
                && server.outline.seen_term == Some(log.last.term)
            {
                let logs = by_last_term.entry(log.last.term).or_default();
                logs.push((server, log));
            }
        }
        by_last_term
            .into_values()
            .rev()
            .find_map(CommittedEntry::find_in_term)
    }

    /// Returns the last entry that all voters among `holders` have, if they are a quorum. All of
    /// these logs must end in the same term.
    fn find_in_term(mut holders: Vec<KnownLog<'a>>) -> Option<CommittedEntry<'a>> {
        let logs = holders.iter();
        let members = current_members(logs.map(|&(own, log)| (log.last, own.members.as_ref())))?;
        holders.retain(|(server, _)| is_voter(members, server.id));
        if holders.len() < members.quorum() {
            return None;
        }
        let entry = holders.iter().map(|(_, log)| log.last).min()?;
        Some(CommittedEntry { entry, holders })
    }

    /// Describes the state in `outline` that a server without this entry cannot have: entries of a
    /// later leader, or a snapshot or committed blocks that the holders lack.
    fn describe_conflicting_state(&self, outline: &LogOutline) -> Option<String> {
        let own_log = outline.log.as_ref()?;
        if own_log.last.term > self.entry.term {
            return Some(format!("entries of term {}", own_log.last.term));
        }
        if let Some(snapshot @ LogId { term, index }) = own_log.snapshot
            && !self.holders.iter().any(|(_, log)| log.has_stored(snapshot))
        {
            return Some(format!("a snapshot up to entry {index} of term {term}"));
        }
        // A block is built only after its parent is committed, so a parent that no holder has was
        // committed elsewhere.
        let (parent, child) = outline.last_child()?;
        // A server that receives a snapshot keeps its earlier entries, although the snapshot has
        // superseded them. (hashicorp/raft raft.go installSnapshot)
        let is_superseded = own_log
            .snapshot
            .is_some_and(|snapshot| snapshot.index >= parent.index && self.may_be_shared(snapshot));
        if is_superseded || self.may_be_shared(parent) {
            return None;
        }
        Some(format!(
            "committed blocks below block {} that the quorum does not have",
            child.number
        ))
    }

    /// Returns whether an entry of another server may be part of the history of a holder.
    fn may_be_shared(&self, entry: LogId) -> bool {
        self.holders.iter().any(|(_, log)| may_include(log, entry))
    }
}

/// Returns whether the entry may be part of the history of `log`. If the term at its index is
/// unknown, as after a compaction, the log need only have reached that index.
fn may_include(log: &StoredEntries, LogId { term, index }: LogId) -> bool {
    // An index that a recovery has skipped is not part of the history, even if the log still has a
    // superseded entry there.
    let snapshot_index = log.snapshot.unwrap_or_default().index;
    let offset = epoch_offset(index, snapshot_index);
    if offset > 0 && index.0 > snapshot_index.0 - offset {
        return false;
    }
    match log.term_at(index) {
        Some(own_term) => own_term == term,
        None => index <= log.last.index,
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::Head;
    use crate::raft::Suffrage;
    use crate::state::EPOCH_LEN;
    use crate::verify::majority::{Claim, MajorityProof};

    const BLOCK: &[u8] = include_bytes!("../../../tests/vectors/payload/v3.ssz");

    /// Returns the outline of a log with the entries `first` to `last` of one term. The last two
    /// entries hold consecutive blocks.
    fn outline(first: u64, last: u64, term: u64, snapshot: Option<(u64, u64)>) -> LogOutline {
        let snapshot = snapshot.map(|(term, index)| LogId::from((Index(index), Term(term))));
        let last_entry = LogId::from((Index(last), Term(term))).max(snapshot.unwrap_or_default());
        let claim = Claim::Parent {
            entry: LogId::from((Index(last - 1), Term(term))),
            child: (&Head::peek(BLOCK).unwrap()).into(),
        };
        LogOutline {
            seen_term: Some(last_entry.term),
            log: Some(StoredEntries {
                last: last_entry,
                head: None,
                terms: Some(vec![(first, last, Term(term))]),
                snapshot,
                is_snapshot_received: last_entry.index > Index(last),
            }),
            proofs: vec![MajorityProof {
                claim,
                configurations: Vec::new(),
            }],
        }
    }

    /// Returns whether server c is reported, if the voters a and b both have the log `quorum`.
    fn is_forked(quorum: &LogOutline, own: &LogOutline, ids_without_members: &[&str]) -> bool {
        let voters = ["a", "b", "c"].map(|id| Server {
            suffrage: Suffrage::Voter,
            id: id.to_owned(),
            address: format!("{id}:50050"),
        });
        let members = Configuration::from_iter(voters);
        let servers = [("a", quorum), ("b", quorum), ("c", own)].map(|(id, outline)| UsedServer {
            id,
            outline,
            members: (!ids_without_members.contains(&id)).then(|| members.clone()),
        });
        !check_forked_outlines(&servers).is_empty()
    }

    #[test]
    fn fork_is_found_whichever_server_has_lost_its_configuration() {
        let quorum = outline(4, 30, 5, Some((5, 25)));
        let later_term = outline(20, 21, 9, None);
        for id in ["a", "b", "c"] {
            assert!(is_forked(&quorum, &later_term, &[id]), "{id}");
        }
    }

    #[test]
    fn blocks_that_a_recovery_has_not_seen_are_a_fork_until_its_snapshot_supersedes_them() {
        let index = EPOCH_LEN + 20;
        let recovered = outline(index + 1, index + 5, 1005, Some((1005, index)));

        assert!(!is_forked(&recovered, &outline(1, 4, 5, None), &[]));
        assert!(is_forked(&recovered, &outline(1, 32, 5, None), &[]));
        let with_own_snapshot = outline(1, 32, 5, Some((5, 32)));
        assert!(is_forked(&recovered, &with_own_snapshot, &[]));
        let with_received_snapshot = outline(1, 32, 5, Some((1005, index)));
        assert!(!is_forked(&recovered, &with_received_snapshot, &[]));
        assert!(is_forked(
            &with_received_snapshot,
            &outline(1, 32, 5, None),
            &[]
        ));
    }
}
