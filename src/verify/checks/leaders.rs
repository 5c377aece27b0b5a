//! Checks that past leaders have their own entries, and that there can be only one next leader,
//! which every server can follow.

use crate::raft::Index;
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::state::dir::LOG_FILE;
use crate::verify::forecast::election::{SplitBrain, find_split_brains};
use crate::verify::history::ServerLogs;
use crate::verify::node_queries::{current_term, last_index, last_term, most_up_to_date};
use crate::verify::vote_records::{PastLeader, past_leaders};

/// Reports a leader that has no entry of its own term, although another server has one.
///
/// A leader stores an entry before it replicates it, and its log cannot be truncated until it has
/// seen a later term. (hashicorp/raft raft.go dispatchLogs)
pub(crate) fn check_leader_entries(nodes: &[Node]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for PastLeader {
        id,
        term,
        newest_holder,
    } in past_leaders(nodes)
    {
        let outdated = nodes.iter().find(|node| {
            // After it has seen a later term, the server may legitimately have lost the entries.
            node.id == id
                && node.known_log().is_some()
                && current_term(node) == Some(term)
                && last_term(node) < term
        });
        let Some(leader) = outdated else {
            continue;
        };
        let message = format!(
            "this server was the leader of term {term}, and server {} has entry {} of that term, \
             but this log ends at entry {} of term {}. A leader stores each entry before it \
             replicates it, so this log is outdated",
            newest_holder.id,
            last_index(newest_holder),
            last_index(leader),
            last_term(leader)
        );
        let hint = "if this directory is a copy, copy it again with `backup`. Otherwise, remove \
                    and re-add the server";
        findings.push(
            Finding::error(FindingId::LeaderEntryMissing, message)
                .in_node(&leader.id)
                .in_file(LOG_FILE)
                .hint(hint),
        );
    }
    findings
}

/// Reports servers that can be elected at the same time as the most up-to-date candidate.
///
/// Raft changes one member at a time, so the quorums of any two candidates overlap. If they do not,
/// the configurations were changed outside Raft.
pub(crate) fn check_split_brain(nodes: &[Node]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for SplitBrain { rival, newest } in find_split_brains(nodes) {
        let message = format!(
            "the servers form two clusters that can each elect a leader. This server can win with \
             the votes of {} (configuration at index {}), and {} can win with the votes of {} \
             (configuration at index {})",
            rival.voters.join(", "),
            rival.configuration_index,
            newest.id,
            newest.voters.join(", "),
            newest.configuration_index
        );
        findings.push(
            Finding::error(FindingId::ConfigurationsDiffer, message)
                .in_node(&rival.id)
                .at_index(rival.configuration_index.0),
        );
    }
    findings
}

/// Reports servers whose compacted log diverges from the most up-to-date log at its first entry.
///
/// A leader repairs a log from the last entry that both have. The follower looks for that entry in
/// its log and not in its snapshot, so it rejects every attempt. The leader would send a snapshot
/// only if it had compacted that entry too. (hashicorp/raft raft.go appendEntries, replication.go
/// setupAppendEntries)
pub(crate) fn check_unrepairable_logs(logs: ServerLogs<'_>) -> Vec<Finding> {
    let Some(newest) = most_up_to_date(logs.nodes()).and_then(|node| logs.find(&node.id)) else {
        return Vec::new();
    };
    let Some(newest_start) = first_index(newest.node) else {
        return Vec::new();
    };
    let mut findings = Vec::new();
    for log in logs.iter().filter(|log| log.id() != newest.id()) {
        let Some(start) = first_index(log.node) else {
            continue;
        };
        let last_shared = newest.last_shared_index(log);
        let has_compacted_shared_entry = start > Index(1) && last_shared < start;
        let leader_sends_entries = newest_start.0 <= last_shared.0.saturating_add(1);
        if has_compacted_shared_entry && leader_sends_entries {
            let message = format!(
                "the log starts at index {start} and diverges from the log of server {} at that \
                 index. Raft needs the preceding entry to repair the log, so this server cannot \
                 replicate from a leader that has the other log",
                newest.id()
            );
            findings.push(
                Finding::warning(FindingId::LogUnrepairable, message)
                    .in_node(log.id())
                    .at_index(start.0),
            );
        }
    }
    findings
}

/// Returns the index of the first entry, if the log is readable and not empty.
fn first_index(node: &Node) -> Option<Index> {
    let (index, _) = node.known_log()?.first?;
    Some(index)
}
