//! Checks snapshots against logs.
//!
//! A snapshot is the result of applying the committed entries up to its index. Its term, members
//! and block must therefore agree with every log that still has those entries.

use super::leftover_snapshots;
use crate::payload::{Head, may_be_block};
use crate::raft::{Index, LogType, SnapshotMeta};
use crate::report::{Finding, FindingId, Severity};
use crate::state::Node;
use crate::state::dir::SNAPSHOTS_DIR;
use crate::state::entries::{Entries, block_head};
use crate::verify::history::{ServerLog, ServerLogs};
use crate::verify::node_queries::{has_own_finding, newest_snapshot};

/// Maximum number of logs that one snapshot is compared with. Each is read from its start.
const MAX_COMPARED_LOGS: usize = 5;

/// Compares each server's newest snapshot with its own log and with the other servers' logs.
pub(crate) fn check(logs: ServerLogs<'_>) -> Vec<Finding> {
    let logs: Vec<ServerLog<'_>> = logs.iter().collect();
    let mut findings = Vec::new();
    for &log in &logs {
        let Some(snapshot) = newest_snapshot(log.node) else {
            continue;
        };
        let file = format!("{SNAPSHOTS_DIR}/{}", snapshot.directory);
        if let Some(finding) = leftover_snapshots::check(log, snapshot, &logs) {
            let is_error = finding.severity == Severity::Error;
            findings.push(finding.in_node(log.id()).in_file(&file));
            if is_error {
                continue;
            }
        }
        let mismatches = [
            check_term_in_own_log(log, snapshot)
                .or_else(|| check_term_in_other_logs(log.id(), snapshot, &logs)),
            check_members(log, snapshot),
            check_block(log.node, snapshot, &logs),
        ];
        for finding in mismatches.into_iter().flatten() {
            findings.push(
                finding
                    .in_node(log.id())
                    .in_file(&file)
                    .at_index(snapshot.index.0),
            );
        }
    }
    findings
}

/// Reports a snapshot whose last entry has another term in the server's own log.
///
/// Raft does not notice this, because it never compares a snapshot's term with the log.
/// (hashicorp/raft raft.go appendEntries)
fn check_term_in_own_log(log: ServerLog<'_>, snapshot: &SnapshotMeta) -> Option<Finding> {
    let term = log.history.term_at(snapshot.index)?;
    if !log.is_known() || term == snapshot.term {
        return None;
    }
    let message = format!(
        "entry {} has term {} in the snapshot but term {term} in this server's log, so the \
         snapshot does not belong to this log",
        snapshot.index, snapshot.term
    );
    Some(Finding::error(
        FindingId::SnapshotTermDiffersFromLog,
        message,
    ))
}

/// Reports a snapshot whose last entry has a later term in another server's log.
///
/// The entry is committed, so every later leader has it and none can have overwritten it. An
/// earlier term is harmless, because that entry was never committed.
fn check_term_in_other_logs(
    owner_id: &str,
    snapshot: &SnapshotMeta,
    logs: &[ServerLog<'_>],
) -> Option<Finding> {
    let (other_id, term) = logs
        .iter()
        .filter(|log| log.id() != owner_id && log.is_known())
        .filter_map(|log| Some((log.id(), log.history.term_at(snapshot.index)?)))
        .find(|(_, term)| *term > snapshot.term)?;
    let message = format!(
        "entry {} has term {} in the snapshot but term {term} in the log of server {other_id}, \
         although a committed entry can never change",
        snapshot.index, snapshot.term
    );
    Some(Finding::error(
        FindingId::SnapshotTermDiffersFromLog,
        message,
    ))
}

/// Reports a snapshot whose members differ from the log entry that they were taken from.
///
/// Raft uses the snapshot's members unless the log has a newer configuration. (hashicorp/raft
/// raft.go restoreSnapshot)
fn check_members(log: ServerLog<'_>, snapshot: &SnapshotMeta) -> Option<Finding> {
    let entry = log.history.configuration_at(snapshot.configuration_index)?;
    let has_same_members = entry
        .configuration
        .has_same_members(&snapshot.configuration);
    // An entry of a later term cannot be the one that the snapshot was taken from.
    let is_from_later_term = entry.term > snapshot.term;
    if !log.is_known() || has_same_members || is_from_later_term {
        return None;
    }
    let message = format!(
        "the snapshot and the log list different members for the configuration at index {}. Raft \
         uses the members in the snapshot",
        snapshot.configuration_index
    );
    Some(Finding::error(
        FindingId::SnapshotMembersDifferFromLog,
        message,
    ))
}

/// Reports a snapshot whose block is not the result of replaying any of the longest logs that have
/// its last entry.
///
/// One matching log is enough, because the fault is then in the other logs.
fn check_block(owner: &Node, snapshot: &SnapshotMeta, logs: &[ServerLog<'_>]) -> Option<Finding> {
    let stored = owner.head_of_snapshot().map(|stored| stored.head);
    if stored.is_none() && !owner.has_empty_snapshot() {
        return None;
    }
    let (first_index, mut sources) = longest_logs_with_entry(snapshot, logs)?;
    // The owner's log is tried first.
    sources.sort_by_key(|source| source.id != owner.id);

    let mut mismatch = None;
    for source in sources.into_iter().take(MAX_COMPARED_LOGS) {
        let Some(ReplayResult { highest, last }) = replay_log(source, first_index, snapshot.index)
        else {
            continue;
        };
        if let Some(stored) = stored {
            // A higher block may precede the replayed entries.
            let may_be_compacted = first_index > Index(1) && stored.number > highest.number;
            // Releases differ in which block they keep when the block numbers decrease.
            if may_be_compacted || stored.hash == highest.hash || stored.hash == last.hash {
                return None;
            }
        }
        mismatch.get_or_insert((source, highest));
    }

    let (source, replayed) = mismatch?;
    let log_name = if source.id == owner.id {
        "this server's log".to_owned()
    } else {
        format!("the log of {}", source.id)
    };
    let content = match stored {
        Some(stored) => format!("block {} ({})", stored.number, stored.hash),
        None => "no block".to_owned(),
    };
    let message = format!(
        "the snapshot contains {content}, but replaying {log_name} up to index {} gives block {} \
         ({})",
        snapshot.index, replayed.number, replayed.hash
    );
    Some(Finding::error(
        FindingId::SnapshotHeadDiffersFromLog,
        message,
    ))
}

/// Returns the lowest index from which a log reaches the snapshot's last entry without a gap, and
/// the servers that have such a log.
fn longest_logs_with_entry<'a>(
    snapshot: &SnapshotMeta,
    logs: &[ServerLog<'a>],
) -> Option<(Index, Vec<&'a Node>)> {
    let mut candidates = Vec::new();
    for log in logs {
        if let Some(first_index) = log.history.contiguous_since(snapshot.index)
            && log.is_known()
            && log.history.term_at(snapshot.index) == Some(snapshot.term)
        {
            candidates.push((first_index, log.node));
        }
    }
    let lowest = candidates
        .iter()
        .map(|(first_index, _)| *first_index)
        .min()?;
    let longest = candidates
        .into_iter()
        .filter(|(first_index, _)| *first_index == lowest)
        .map(|(_, node)| node)
        .collect();
    Some((lowest, longest))
}

/// The blocks that op-conductor can hold after it has applied a log.
struct ReplayResult {
    highest: Head,
    last: Head,
}

/// Replays the entries `start` to `end`. Returns `None` if they have no block, if their last block
/// may be in an unknown format, or if the log has an undecodable entry.
fn replay_log(node: &Node, start: Index, end: Index) -> Option<ReplayResult> {
    if has_own_finding(node, FindingId::EntryUndecodable) {
        return None;
    }
    let mut entries = Entries::open(&node.path, start).ok()?;
    let mut highest: Option<Head> = None;
    let mut last = None;
    while let Ok(Some(entry)) = entries.next_log_up_to(end) {
        if let Some(head) = block_head(&entry) {
            if highest.is_none_or(|highest| head.number >= highest.number) {
                highest = Some(head);
            }
            last = Some(head);
        } else if entry.kind == LogType::Command && entry.data.as_deref().is_some_and(may_be_block)
        {
            last = None;
        }
    }
    Some(ReplayResult {
        highest: highest?,
        last: last?,
    })
}
