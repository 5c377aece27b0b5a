//! The distance between the terms and indexes of a recovered cluster and those of older state.
//!
//! Terms are divided into epochs. A recovery that lacks a member's state starts a later epoch, and
//! adds the same offset to its term and to its index. Two terms therefore show how far the indexes
//! were shifted between them.

use crate::raft::{Index, Term};

/// The distance between the term of a recovery and the highest term that any server has seen.
///
/// Servers that continue without the recovery must never create an entry with its index and term.
/// With a distance of 1, the first entry of their next leader could be one. Raft would then treat
/// that entry as the recovery's snapshot, and leave those servers with their old unsafe head.
///
/// A generated cluster keeps the same distance from its first entries, so that a server that is
/// bootstrapped again on its own does not reach the cluster's terms.
pub(crate) const TERM_DISTANCE: u64 = 1000;

/// The number of terms in an epoch. Stored state depends on this value.
pub(crate) const EPOCH_LEN: u64 = 1 << 20;

/// Returns the offset that recoveries have added between an entry of the term `earlier` and the
/// entry `later`.
pub(crate) fn epoch_offset(earlier: Term, later: (Index, Term)) -> u64 {
    let (later_index, later_term) = later;
    let offset = (later_term.0 / EPOCH_LEN).saturating_sub(earlier.0 / EPOCH_LEN) * EPOCH_LEN;
    // A high initial term or a corrupt one reaches a later epoch too, but shifts no index.
    if offset <= later_index.0 { offset } else { 0 }
}

/// Returns whether a server whose log ends at `last` has data that a recovery plan did not see.
///
/// That is the case if the server has reached the index of the recovery's `snapshot` without its
/// offset, or a term above all those that the plan saw.
pub(crate) fn is_ahead_of_recovery(last: (Index, Term), snapshot: (Index, Term)) -> bool {
    let (last_index, last_term) = last;
    let (snapshot_index, snapshot_term) = snapshot;
    let seen_term = Term(snapshot_term.0.saturating_sub(TERM_DISTANCE));
    let offset = epoch_offset(last_term, (snapshot_index, seen_term));
    last_index.0 >= snapshot_index.0 - offset || last_term.0 > seen_term.0 - offset
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offset_does_not_hide_entries_that_a_plan_has_not_seen() {
        for offset in [0, EPOCH_LEN, 1 << 50] {
            let snapshot = (Index(offset + 20), Term(offset + 5 + TERM_DISTANCE));
            assert!(!is_ahead_of_recovery((Index(19), Term(5)), snapshot));
            assert!(is_ahead_of_recovery((Index(20), Term(5)), snapshot));
            assert!(is_ahead_of_recovery((Index(19), Term(6)), snapshot));
        }
    }

    #[test]
    fn high_term_alone_is_no_offset() {
        assert_eq!(epoch_offset(Term(5), (Index(20), Term(1 << 40))), 0);
    }
}
