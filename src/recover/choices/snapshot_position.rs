//! Chooses the index and the term of the snapshot that a recovered cluster starts from.

use crate::raft::{Index, LogId, MAX_INDEX_OR_TERM, Term};
use crate::recover::Error;
use crate::recover::classification::Classification;
use crate::state::{EPOCH_LEN, TERM_DISTANCE};

/// Distance between the highest known index and the snapshot's index, apart from the skipped epochs,
/// if the inputs lack the current, intact state of a member.
///
/// That member may be a failed leader, whose last entries no other server has received. Those must
/// not look as if the old cluster had continued after the plan was made.
const MISSING_MEMBER_INDEX_DISTANCE: u64 = 16;

/// From this index on, no epoch is skipped. A cluster thus stays below 2^53, up to which every JSON
/// parser reads integers exactly.
const MAX_SHIFTED_INDEX: u64 = 1 << 52;

/// The lowest stored index or term that is too close to Raft's limit for a recovery. Enough terms
/// for two recoveries must remain.
const OVERFLOW_THRESHOLD: u64 = MAX_INDEX_OR_TERM - 2 * TERM_DISTANCE;

/// Returns an index and a term above everything that any input has stored.
///
/// The index is also beyond the reach of any log that the plan has not seen, because the inputs may
/// be copies. With an entry at the snapshot's index, a member would reject all later entries.
/// (hashicorp/raft raft.go appendEntries, state.go getLastEntry)
///
/// A plan that lacks a member's log skips a second epoch, so that it is above a plan from all logs,
/// even if those were longer.
///
/// The position must not depend on the head. README.md gives the reason.
pub(crate) fn choose_snapshot_position(
    classification: &Classification<'_>,
) -> Result<LogId, Error> {
    let mut highest_index = 0;
    let mut highest_term = 0;
    for classified in &classification.inputs {
        let facts = &classified.input.facts;
        let is_near_overflow = facts.highest_index.0 >= OVERFLOW_THRESHOLD
            || facts.highest_term.0 >= OVERFLOW_THRESHOLD;
        if is_near_overflow {
            return Err(Error::NearOverflow {
                id: facts.id.clone(),
                index: facts.highest_index,
                term: facts.highest_term,
            });
        }
        highest_index = highest_index.max(facts.highest_index.0);
        highest_term = highest_term.max(facts.highest_term.0);
    }

    let (mut index_distance, epoch_count) = if classification.has_every_log() {
        (1, 1)
    } else {
        (MISSING_MEMBER_INDEX_DISTANCE, 2)
    };
    if highest_index < MAX_SHIFTED_INDEX {
        index_distance += epoch_count * EPOCH_LEN;
    }
    Ok(LogId {
        term: Term(highest_term + TERM_DISTANCE),
        index: Index(highest_index + index_distance),
    })
}
