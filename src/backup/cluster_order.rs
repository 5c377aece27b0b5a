//! Orders the clusters in a directory of backups by their state.
//!
//! Dates alone cannot do that, because the timer of a retired host keeps backing up frozen state. The
//! later cluster has the unsafe head with the later timestamp or, if the heads are equal, the higher
//! term. A cluster that was rebuilt with `generate` therefore looks older than the retired one until
//! a backup has one of its new blocks.
//!
//! If the heads are different blocks with the same number and timestamp, the clusters are unordered,
//! and the operator must choose. The head with the lower term may be an uncommitted block of a
//! deposed leader, or the block on which the operator rebuilt the cluster. The terms cannot
//! distinguish these cases, because `generate` resets the term.

use std::cmp::Reverse;

use super::catalog_entry::CatalogEntry;
use crate::payload::BlockRef;

/// Returns whether the cluster of `backup` provably has later state than the cluster of `other`.
/// `candidates` holds the backups of both, newest first.
pub(super) fn is_of_later_cluster(
    backup: &CatalogEntry,
    other: &CatalogEntry,
    candidates: &[&CatalogEntry],
) -> bool {
    let own = cluster_progress(backup, candidates);
    let other = cluster_progress(other, candidates);
    own.zip(other)
        .is_some_and(|(own, other)| own.is_later_than(other))
}

/// Returns how far the cluster of `backup` has come, or `None` if none of its backups shows that.
///
/// Reading a head verifies the whole backup, so only two are compared. The latest backup may be that
/// of a lagging server, and the one with the highest block may precede a reset of the chain.
fn cluster_progress(backup: &CatalogEntry, candidates: &[&CatalogEntry]) -> Option<Progress> {
    let mut backups = candidates.to_vec();
    backups.retain(|entry| entry.cluster == backup.cluster);
    let latest = backups.iter().copied().find_map(Progress::read)?;

    backups.sort_by_key(|entry| Reverse(entry.advancement(None)));
    let highest = backups.iter().copied().find_map(Progress::read)?;
    if highest.is_later_than(latest) {
        Some(highest)
    } else {
        Some(latest)
    }
}

/// The unsafe head of a backup, and the term of its last entry.
#[derive(Debug, Clone, Copy)]
struct Progress {
    head: Option<BlockRef>,
    last_term: u64,
}

impl Progress {
    /// Returns `None` if an I/O error or corruption hides the backup's head.
    fn read(backup: &CatalogEntry) -> Option<Progress> {
        let condition = backup.condition().ok()?;
        if condition.head.is_none() && !condition.grade.is_intact() {
            return None;
        }
        Some(Progress {
            head: condition.head,
            last_term: backup.advancement(None).last_term,
        })
    }

    /// Compares the heads by their timestamps, and by their numbers within one second. For equal
    /// heads the terms decide, because the recovery that moves a cluster raises its term.
    fn is_later_than(self, other: Progress) -> bool {
        if self.head == other.head {
            return self.last_term > other.last_term;
        }
        self.head.map(|head| (head.timestamp, head.number))
            > other.head.map(|head| (head.timestamp, head.number))
    }
}
