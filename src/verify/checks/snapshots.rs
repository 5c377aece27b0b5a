//! Snapshots against logs: what a snapshot says of an entry must be what the logs say of it.

use crate::payload::{Head, StoredHead};
use crate::raft::{Index, SnapshotMeta};
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::state::dir::SNAPSHOTS_DIR;
use crate::verify::history::{History, blocks};

/// Milliseconds by which the clocks of two servers may differ.
const CLOCKS: i64 = 60_000;
/// In milliseconds since 1970: 2001, before there was raft.
const FIRST_TIME: i64 = 1_000_000_000_000;
/// Maximum number of logs that one snapshot is compared with. Each is read from its start.
const MAX_COMPARED_LOGS: usize = 5;

/// Compares the newest snapshot of each server with its own log and with those of the others.
pub(in crate::verify) fn check(nodes: &[Node], histories: &[History], findings: &mut Vec<Finding>) {
    for (at, node) in nodes.iter().enumerate() {
        let Some(meta) = node.snapshots.listed.first() else {
            continue;
        };
        let file = format!("{SNAPSHOTS_DIR}/{}", meta.directory);
        if let Some(finding) = of_earlier_log(node, meta) {
            findings.push(finding.in_node(&node.id).in_file(&file));
            continue;
        }
        let found = own_term(node, meta, &histories[at])
            .or_else(|| others_term(node, meta, nodes, histories))
            .into_iter()
            .chain(members(node, meta, &histories[at]))
            .chain(block(node, meta, nodes, histories));
        findings.extend(found.map(|finding| {
            finding
                .in_node(&node.id)
                .in_file(&file)
                .at_index(meta.index.0)
        }));
    }
}

/// A snapshot that was taken before the log beside it began, which is whole: new databases were put
/// over an old directory. raft keeps the snapshot of the highest term and throws newer ones away,
/// and cuts the log all the same. (hashicorp/raft file_snapshot.go ReapSnapshots)
fn of_earlier_log(node: &Node, meta: &SnapshotMeta) -> Option<Finding> {
    let log = node
        .known_log()
        .filter(|log| log.first.is_some_and(|(first, _)| first == Index(1)))?;
    let is_older = |(first, _): (jiff::Timestamp, _)| {
        taken_at(meta).is_some_and(|taken| taken + CLOCKS < first.as_millisecond())
    };
    let is_earlier = log.times.map_or(taken_at(meta).is_some(), is_older);
    let message = format!(
        "the snapshot (index {}, term {}) belongs to an earlier cluster, because it was taken before this log was \
         created. After Raft compacts the log, op-conductor will fail to restart with \"log not found\"",
        meta.index, meta.term
    );
    let hint = "stop the server, and move snapshots/ out of its directory. No data is lost, because the log is complete";
    is_earlier.then(|| Finding::error(FindingId::SnapshotsOfEarlierCluster, message).hint(hint))
}

/// Milliseconds since 1970 at which a server took the snapshot; none of a plan's.
pub(in crate::verify) fn taken_at(meta: &SnapshotMeta) -> Option<i64> {
    meta.id
        .rsplit('-')
        .next()?
        .parse()
        .ok()
        .filter(|time| *time > FIRST_TIME)
}

/// raft compares the term of the log's last entry, and never that of the snapshot beside it.
/// (hashicorp/raft raft.go appendEntries)
fn own_term(node: &Node, meta: &SnapshotMeta, history: &History) -> Option<Finding> {
    let term = node
        .known_log()
        .and_then(|_| history.term_at(meta.index))
        .filter(|term| *term != meta.term)?;
    let message = format!(
        "entry {} has term {} in the snapshot but term {term} in this server's log, so the snapshot does not belong \
         to this log",
        meta.index, meta.term
    );
    Some(Finding::error(
        FindingId::SnapshotTermDiffersFromLog,
        message,
    ))
}

/// A snapshot has only committed entries, and a leader of a later term has all of those.
fn others_term(
    node: &Node,
    meta: &SnapshotMeta,
    nodes: &[Node],
    histories: &[History],
) -> Option<Finding> {
    let others = nodes
        .iter()
        .zip(histories)
        .filter(|(other, _)| other.id != node.id && other.known_log().is_some());
    let mut terms =
        others.filter_map(|(other, history)| Some((&other.id, history.term_at(meta.index)?)));
    let (other, term) = terms.find(|(_, term)| *term > meta.term)?;
    let message = format!(
        "entry {} has term {} in the snapshot but term {term} in the log of server {other}, although a committed entry can \
         never change",
        meta.index, meta.term
    );
    Some(Finding::error(
        FindingId::SnapshotTermDiffersFromLog,
        message,
    ))
}

/// raft takes the snapshot's members when the log has no newer ones. (hashicorp/raft raft.go
/// restoreSnapshot)
fn members(node: &Node, meta: &SnapshotMeta, history: &History) -> Option<Finding> {
    node.known_log()?;
    let logged = history.configuration_at(meta.configuration_index)?;
    let differs = *logged.configuration != meta.configuration && logged.term <= meta.term;
    let message = format!(
        "the snapshot and the log list different members for the configuration at index {}. Raft uses the members in \
         the snapshot",
        meta.configuration_index
    );
    differs.then(|| Finding::error(FindingId::SnapshotMembersDifferFromLog, message))
}

/// Reports a snapshot whose block none of the longest logs that have its entry leads to.
///
/// One matching log is enough, because the fault is then in the other logs.
fn block(
    node: &Node,
    meta: &SnapshotMeta,
    nodes: &[Node],
    histories: &[History],
) -> Option<Finding> {
    let StoredHead { head: stored, .. } = node.head_of_snapshot()?;
    let mut logs: Vec<(Index, &Node)> = Vec::new();
    for (other, history) in nodes.iter().zip(histories) {
        if let Some((first, _)) = other.known_log().and_then(|log| log.first)
            && history.term_at(meta.index) == Some(meta.term)
        {
            logs.push((first, other));
        }
    }
    let earliest = logs.iter().map(|(first, _)| *first).min()?;
    logs.retain(|(first, _)| *first == earliest);
    logs.sort_by_key(|(_, other)| other.id != node.id);

    let mut mismatch = None;
    for (_, other) in logs.into_iter().take(MAX_COMPARED_LOGS) {
        let Some((highest, last)) = highest_and_last_block(other, meta.index) else {
            continue;
        };
        // A log that begins later lacks any higher block from before its start.
        let may_be_earlier = earliest > Index(1) && stored.number > highest.number;
        // Releases differ in which block they keep when the numbers go back.
        if may_be_earlier || stored.hash == highest.hash || stored.hash == last.hash {
            return None;
        }
        mismatch.get_or_insert((other, highest));
    }
    let (other, highest) = mismatch?;
    let whose = if other.id == node.id {
        "this server's log".to_owned()
    } else {
        format!("the log of {}", other.id)
    };
    let message = format!(
        "the snapshot contains block {} ({}), but replaying {whose} up to index {} gives block {} ({})",
        stored.number, stored.hash, meta.index, highest.number, highest.hash
    );
    Some(Finding::error(
        FindingId::SnapshotHeadDiffersFromLog,
        message,
    ))
}

/// Returns the highest and the last block of the log up to `end`, if all entries can be decoded.
fn highest_and_last_block(node: &Node, end: Index) -> Option<(Head, Head)> {
    if node
        .findings
        .iter()
        .any(|finding| finding.is(FindingId::EntryUndecodable))
    {
        return None;
    }
    let mut heads = blocks(&node.path, Index(1))
        .take_while(|(_, (index, _))| *index <= end)
        .map(|(head, _)| head);
    let mut highest = heads.next()?;
    let mut last = highest;
    for head in heads {
        if head.number >= highest.number {
            highest = head;
        }
        last = head;
    }
    Some((highest, last))
}
