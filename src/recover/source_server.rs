//! The server whose log is used, and an index and a term above everything that is stored.

use std::cmp::Reverse;

use super::Error;
use super::facts::{Facts, History};
use super::input::{Input, Origin};
use crate::raft::{ConfigurationAt, Index, LAST_NUMBER, Suffrage, Term};
use crate::state::{TERM_DISTANCE, is_beyond};

/// The input with the highest last entry, by raft's own rule: first by term, then by index.
#[derive(Debug, Clone, Copy)]
pub struct Base<'a> {
    /// The input.
    pub input: &'a Input,
    /// Term of its last entry.
    pub term: Term,
    /// Index of its last entry.
    pub index: Index,
}

impl<'a> Base<'a> {
    /// Finds the base. State that was only generated is one only when none of the servers has run.
    ///
    /// # Errors
    /// Fails if nothing is stored in any input.
    pub fn find(inputs: &'a [Input]) -> Result<Base<'a>, Error> {
        let any_has_run = inputs.iter().any(|input| has_run(&input.facts));
        let is_candidate = |input: &Input| !any_has_run || has_run(&input.facts);
        Base::highest(inputs, is_candidate).ok_or(Error::NoEntries)
    }

    /// The highest of the servers that are sound and have run; none when the base itself is one. It
    /// takes the base's place when these servers are a quorum: then what a damaged log has
    /// beyond them was never committed, and what was recovered for a server was not put in
    /// place everywhere, so that they went on without it.
    pub(super) fn sound(&self, inputs: &'a [Input]) -> Option<Base<'a>> {
        let is_sound = |input: &Input| {
            let Facts {
                damage,
                history,
                set_back,
                ..
            } = &input.facts;
            damage.is_empty() && set_back.is_none() && *history == History::Ran
        };
        if is_sound(self.input) {
            None
        } else {
            Base::highest(inputs, is_sound)
        }
    }

    /// Whether `other` went on after this was recovered.
    pub(super) fn was_left_behind(&self, other: &Base<'_>) -> bool {
        let planned = self
            .input
            .facts
            .snapshot
            .filter(|_| self.input.facts.history == History::Recovered);
        planned.is_some_and(|planned| {
            is_beyond((other.index, other.term), (planned.index, planned.term))
        })
    }

    fn highest(inputs: &'a [Input], is_candidate: impl Fn(&Input) -> bool) -> Option<Base<'a>> {
        let candidates = inputs
            .iter()
            .filter(|input| is_candidate(input))
            .filter_map(|input| {
                let last = input.facts.last?;
                Some(Base {
                    input,
                    term: last.term,
                    index: last.index,
                })
            });
        candidates.max_by_key(Base::rank)
    }

    /// The configuration that its server acts by.
    pub fn configuration(&self) -> Option<&'a ConfigurationAt> {
        self.input.facts.configuration.as_ref()
    }

    /// Between equal ones: sound before damaged, a directory before a backup, a voter before a
    /// nonvoter, then the first id.
    fn rank(&self) -> (Term, Index, bool, bool, bool, Reverse<&'a str>) {
        let Input { origin, facts, .. } = self.input;
        let known = self
            .configuration()
            .and_then(|at| at.configuration.server(&facts.id));
        let votes = known.is_some_and(|server| server.suffrage == Suffrage::Voter);
        (
            self.term,
            self.index,
            facts.damage.is_empty(),
            *origin != Origin::Backup,
            votes,
            Reverse(&facts.id),
        )
    }
}

fn has_run(facts: &Facts) -> bool {
    matches!(facts.history, History::Ran | History::Recovered)
}

/// Distance of a recovery's index from the highest of all others, when a member is not here: it can
/// have entries that nobody else got, such as the last ones of a leader that died. With one of the
/// snapshot's index it would compare that with the snapshot, and refuse what follows for ever.
/// (hashicorp/raft raft.go appendEntries, state.go getLastEntry)
const INDEX_DISTANCE: u64 = 16;

/// The index and the term of the recovered cluster's snapshot: above everything that any input has
/// stored.
pub(super) fn above_everything(inputs: &[Input], base: &Base<'_>) -> Result<(Index, Term), Error> {
    let facts = || inputs.iter().map(|input| &input.facts);
    let too_high = |number: u64| number >= LAST_NUMBER - 2 * TERM_DISTANCE;
    if let Some(high) =
        facts().find(|it| too_high(it.highest_index.0) || too_high(it.highest_term.0))
    {
        let (index, term) = (high.highest_index, high.highest_term);
        return Err(Error::NoRoom {
            id: high.id.clone(),
            index,
            term,
        });
    }
    let members = base.input.facts.members().unwrap_or_default();
    let are_all_here = members
        .servers
        .iter()
        .all(|server| facts().any(|it| it.id == server.id));
    let distance = if are_all_here { 1 } else { INDEX_DISTANCE };
    let index = facts()
        .map(|it| it.highest_index.0)
        .max()
        .unwrap_or_default()
        + distance;
    let term = facts()
        .map(|it| it.highest_term.0)
        .max()
        .unwrap_or_default()
        + TERM_DISTANCE;
    Ok((Index(index), Term(term)))
}

/// Sorts inputs by their last entry, highest first, and drops those that were passed twice.
pub(super) fn ranked(mut inputs: Vec<Input>) -> Vec<Input> {
    inputs.sort_by_cached_key(|input| {
        let rank = Reverse(input.facts.rank());
        (
            rank,
            input.facts.id.clone(),
            input.origin as u8,
            input.is_origin_unknown,
            input.path.clone(),
        )
    });
    inputs.dedup_by(|a, b| a.origin == b.origin && a.facts.describes_same_state(&b.facts));
    inputs
}
