//! Detects a snapshot that an earlier cluster left in a directory, beside newer databases.
//!
//! Raft keeps the snapshot with the highest term and deletes the newer ones, but still compacts the
//! log. (hashicorp/raft file_snapshot.go ReapSnapshots)
//!
//! Such a snapshot is older than every timestamp in the log. So is the snapshot that a leader sends
//! to a server that starts late, because that server has no entry of a leader yet.

use crate::raft::{Index, LogType, SnapshotMeta, Term};
use crate::report::{Finding, FindingId};
use crate::state::TERM_DISTANCE;
use crate::state::entries::Entries;
use crate::verify::history::ServerLog;
use crate::verify::node_queries::{current_term, has_complete_log, is_voter, newest_snapshot};

/// The clocks of two servers may differ by this much.
const MAX_CLOCK_SKEW_MS: i64 = 60_000;
/// A Unix time in 2001, before Raft existed. A lower number in a snapshot id is not a time.
const MIN_SNAPSHOT_TIME_MS: i64 = 1_000_000_000_000;

/// Where a snapshot comes from that the server cannot have taken of its own log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Origin {
    Leader,
    EarlierCluster,
    Unknown,
}

/// Reports the newest `snapshot` of a server if it is older than the server's `log`, unless a
/// leader is known to have sent it. `logs` are those of all checked servers of the cluster.
pub(super) fn check(
    log: ServerLog<'_>,
    snapshot: &SnapshotMeta,
    logs: &[ServerLog<'_>],
) -> Option<Finding> {
    let summary = log.node.known_log()?;
    let (first_index, _) = summary.first?;
    let snapshot_time_ms = creation_time_ms(snapshot)?;
    let is_older = summary.times.is_none_or(|(log_start, _)| {
        snapshot_time_ms.saturating_add(MAX_CLOCK_SKEW_MS) < log_start.as_millisecond()
    });
    if first_index != Index(1) || !is_older {
        return None;
    }

    match find_origin(log, snapshot, logs) {
        Origin::Leader => None,
        Origin::EarlierCluster => Some(earlier_cluster_error(log, snapshot)),
        Origin::Unknown => Some(unknown_origin_warning(snapshot)),
    }
}

/// Returns the Unix time at which a server took the snapshot, or `None` if a plan wrote it.
pub(super) fn creation_time_ms(snapshot: &SnapshotMeta) -> Option<i64> {
    // A snapshot id has the form `term-index-milliseconds`.
    let time_ms = snapshot.id.rsplit('-').next()?.parse().ok()?;
    (time_ms > MIN_SNAPSHOT_TIME_MS).then_some(time_ms)
}

/// Returns the origin of a `snapshot` that is older than every timestamp in the server's `log`.
///
/// A server that started late and received a leader's snapshot can have the same files as one whose
/// databases were generated again beside an old `snapshots/` directory:
///
/// ```text
/// log        the initial entries, from index 1
/// snapshot   index 900
/// ```
///
/// A leader has sent the snapshot if the log continues with a block at index 901, or if another
/// server has stored entry 900 itself. An earlier cluster has left it if the server's own terms or
/// entries contradict it, or if too many voters lack entry 900 for it to be committed. Without such
/// evidence, as when this directory is checked alone, the origin is unknown, which is only a
/// warning.
fn find_origin(log: ServerLog<'_>, snapshot: &SnapshotMeta, logs: &[ServerLog<'_>]) -> Origin {
    let SnapshotMeta { index, term, .. } = *snapshot;
    // A snapshot cannot be older than an entry that it covers. Other logs do not refute this,
    // because the server may have sent them the leftover snapshot.
    if log.history.has_leader_entry_up_to(index) {
        return Origin::EarlierCluster;
    }
    // Every leader has a later term than the initial one, and a follower stores that term before it
    // installs the snapshot. (hashicorp/raft raft.go installSnapshot)
    let has_term_of_a_leader = initial_term(log).is_some_and(|initial| initial < term)
        && current_term(log.node).is_some_and(|current| current >= term);
    if !has_skipped(log, index) || !has_term_of_a_leader {
        return Origin::EarlierCluster;
    }

    // A cluster that starts on a leftover snapshot continues it with the no-op of a new leader. A
    // no-op is the first entry of its term, so it cannot follow a real entry of that term.
    match read_entry_after(log, index) {
        Some((LogType::Noop, next_term)) if next_term <= term => return Origin::EarlierCluster,
        Some((LogType::Noop, _)) | None => {}
        Some(_) => return Origin::Leader,
    }

    // A quorum has stored the last entry of a leader's snapshot.
    let members = &snapshot.configuration;
    let mut lacking_count = 0;
    for &other in logs.iter().filter(|other| other.is_known()) {
        if other.has_entry(index, term) && !has_skipped(other, index) {
            return Origin::Leader;
        }
        if is_voter(members, other.id()) && !other.node.is_empty() {
            lacking_count += 1;
        }
    }
    if lacking_count + members.quorum() > members.voters().count() {
        Origin::EarlierCluster
    } else {
        Origin::Unknown
    }
}

/// Returns the type and the term of the entry that follows `index`, if the log has that entry.
fn read_entry_after(log: ServerLog<'_>, index: Index) -> Option<(LogType, Term)> {
    let next_index = Index(index.0.checked_add(1)?);
    let mut entries = Entries::open(&log.node.path, next_index)
        .ok()?
        .with_single_entry_first_chunk();
    let entry = entries.next_log().ok()??;
    (entry.index == next_index).then_some((entry.kind, entry.term))
}

/// Returns whether the server has used a snapshot in place of the entry at `index`. Its log starts
/// at index 1, so the entry was not removed by a compaction.
fn has_skipped(log: ServerLog<'_>, index: Index) -> bool {
    log.history.term_at(Index(1)).is_some()
        && log.history.term_at(index).is_none()
        && newest_snapshot(log.node).is_some_and(|snapshot| snapshot.index >= index)
}

/// Returns the term that the server had when its log was created. The log must start at index 1.
fn initial_term(log: ServerLog<'_>) -> Option<Term> {
    let first = log.initial_configuration()?;
    let last_planned = first.term.0.saturating_add(first.voters().count() as u64);
    let generated_term = Term(last_planned.saturating_add(TERM_DISTANCE));
    if current_term(log.node)? >= generated_term {
        return Some(generated_term);
    }
    // Releases up to 0.3.0 stored the last planned term. In an open election, and after Raft's own
    // bootstrap, the initial log has only one term.
    let has_election_entry = matches!(
        log.history.spans(),
        [first, second, ..] if first.is_followed_by(second)
    );
    Some(if has_election_entry {
        Term(last_planned)
    } else {
        first.term
    })
}

fn earlier_cluster_error(log: ServerLog<'_>, snapshot: &SnapshotMeta) -> Finding {
    let message = format!(
        "the snapshot (index {}, term {}) belongs to an earlier cluster, because it was taken \
         before this log was created. After Raft compacts the log, op-conductor will fail to \
         restart with \"log not found\"",
        snapshot.index, snapshot.term
    );
    let hint = if has_complete_log(log.node) {
        "stop the server, and move snapshots/ out of its directory. No data is lost, because the \
         log is complete"
    } else {
        "keep snapshots/ in place, because the log continues the snapshot and Raft cannot start \
         without it. Stop all servers, and replace their state with `recover`"
    };
    Finding::error(FindingId::SnapshotsOfEarlierCluster, message).hint(hint)
}

fn unknown_origin_warning(snapshot: &SnapshotMeta) -> Finding {
    let message = format!(
        "the snapshot (index {}, term {}) was not taken of this log. Either a leader sent it \
         because the server started late, or an earlier cluster left it in this directory",
        snapshot.index, snapshot.term
    );
    Finding::warning(FindingId::SnapshotsOfEarlierCluster, message)
        .hint("to find out, verify this directory together with those of the other servers")
}
