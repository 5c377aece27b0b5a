//! Chooses the index and the term of the snapshot that a recovered cluster starts from.

use super::Error;
use super::facts::Position;
use super::input::Input;
use super::quorum_coverage::exclusion_reason;
use super::source_server::SourceServer;
use crate::raft::{Index, MAX_INDEX_OR_TERM, Term};
use crate::state::{EPOCH_LEN, TERM_DISTANCE};

/// Distance between the highest known index and the snapshot's index without its offset, if the
/// inputs lack the current, intact state of a member.
///
/// That member may be a failed leader, whose last entries no other server has received. Those must
/// not look as if the old cluster had continued after the plan was made.
const MISSING_MEMBER_INDEX_DISTANCE: u64 = 16;

/// No offset raises an index or a term above this value. A cluster then stays below 2^53, up to
/// which every JSON parser reads integers exactly.
const MAX_SHIFTED_VALUE: u64 = 1 << 52;

/// The lowest stored index or term that is too close to Raft's limit for a recovery. Enough terms
/// for two recoveries must remain.
const OVERFLOW_THRESHOLD: u64 = MAX_INDEX_OR_TERM - 2 * TERM_DISTANCE;

/// Returns an index and a term above everything that any input has stored.
///
/// If a member's state is missing, both also exceed what that member can have reached before the
/// block `head_number`, even after another recovery. With an entry at the snapshot's index, the
/// member would reject all later entries. With a later term, it could win an election.
/// (hashicorp/raft raft.go appendEntries, requestVote)
pub(super) fn choose_snapshot_position(
    inputs: &[Input],
    source: &SourceServer<'_>,
    head_number: u64,
) -> Result<Position, Error> {
    let mut highest_index = 0;
    let mut highest_term = 0;
    for Input { facts, .. } in inputs {
        let is_near_overflow = facts.highest_index.0 >= OVERFLOW_THRESHOLD
            || facts.highest_term.0 >= OVERFLOW_THRESHOLD;
        if is_near_overflow {
            return Err(Error::near_overflow(
                facts.id.clone(),
                facts.highest_index,
                facts.highest_term,
            ));
        }
        highest_index = highest_index.max(facts.highest_index.0);
        highest_term = highest_term.max(facts.highest_term.0);
    }

    let members = source.facts().members().unwrap_or_default();
    let has_all_members = members.servers.iter().all(|member| {
        inputs.iter().any(|input| {
            input.facts.id == member.id
                && !exclusion_reason(input, source, inputs)
                    .is_some_and(|reason| reason.may_hide_entries())
        })
    });
    let term = highest_term + TERM_DISTANCE;
    if has_all_members {
        return Ok(Position {
            term: Term(term),
            index: Index(highest_index + 1),
        });
    }

    // Each block has an epoch of its own, because two plans from one backup differ only in their
    // heads. Inputs that have reached that epoch get the next one.
    let index = highest_index + MISSING_MEMBER_INDEX_DISTANCE;
    let wanted_epochs = head_number
        .saturating_sub(highest_term / EPOCH_LEN)
        .saturating_add(1);
    let available_epochs = MAX_SHIFTED_VALUE.saturating_sub(index.max(term)) / EPOCH_LEN;
    let offset = wanted_epochs.min(available_epochs) * EPOCH_LEN;
    Ok(Position {
        term: Term(term + offset),
        index: Index(index + offset),
    })
}
