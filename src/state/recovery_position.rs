//! The distance between the terms and indexes of a recovered cluster and those of older state.
//!
//! Indexes are divided into epochs, which are longer than any real log. A recovery skips the length
//! of one or two epochs, so two indexes show whether a recovery lies between them.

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

/// The number of indexes in an epoch, which last 27 years at five blocks per second. Stored state
/// depends on this value.
pub(crate) const EPOCH_LEN: u64 = 1 << 32;

/// Returns the number of indexes that recoveries have skipped between `earlier` and `later`.
pub(crate) fn epoch_offset(earlier: Index, later: Index) -> u64 {
    (later.0 / EPOCH_LEN).saturating_sub(earlier.0 / EPOCH_LEN) * EPOCH_LEN
}

/// Returns whether a server whose log ends at `last` has data that a recovery plan did not see.
///
/// That is the case if the server has reached the index of the recovery's `snapshot` without its
/// offset, or a term above all those that the plan saw.
pub(crate) fn is_ahead_of_recovery(last: (Index, Term), snapshot: (Index, Term)) -> bool {
    let (last_index, last_term) = last;
    let (snapshot_index, snapshot_term) = snapshot;
    last_index.0 >= snapshot_index.0 - epoch_offset(last_index, snapshot_index)
        || last_term.0.saturating_add(TERM_DISTANCE) > snapshot_term.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offset_does_not_hide_entries_that_a_plan_has_not_seen() {
        for offset in [0, EPOCH_LEN, 1 << 50] {
            let snapshot = (Index(offset + 20), Term(5 + TERM_DISTANCE));
            assert!(!is_ahead_of_recovery((Index(19), Term(5)), snapshot));
            assert!(is_ahead_of_recovery((Index(20), Term(5)), snapshot));
            assert!(is_ahead_of_recovery((Index(19), Term(6)), snapshot));
        }
    }
}
