//! Term and vote. Neither ever goes back, so the highest that any page has is the newest, whichever
//! state it is of.

use super::database::{Database, State};
use super::extents::Origin;
use super::findings;
use crate::bolt::{self, ElementView, FoundLeaf};
use crate::raft::{
    CONF_BUCKET, CURRENT_TERM, Index, LAST_NUMBER, LAST_VOTE_CAND, LAST_VOTE_TERM, StableState,
    Term,
};
use crate::report::Finding;

/// Versions that are kept: each page of a small database is one.
const MOST_VERSIONS: usize = 10_000;

/// Term and vote on one page.
#[derive(Debug, Clone)]
struct Version {
    origin: Origin,
    state: StableState,
}

/// Term and vote, as far as they can be proven.
#[derive(Debug, Clone, Default)]
pub(super) struct FoundStable {
    pub(super) state: StableState,
    /// Origin of the highest term; none when only entries have it.
    pub(super) origin: Option<Origin>,
    pub(super) doubts: Vec<Finding>,
}

impl FoundStable {
    /// Finds the highest term and vote in `database`; `last` is the newest entry of log and
    /// snapshots.
    pub(super) fn read(
        database: Option<&Database<'_>>,
        last: Option<(Index, Term)>,
    ) -> Result<Self, bolt::Error> {
        let mut versions = Vec::new();
        let mut doubts = Vec::new();
        if let Some(database) = database {
            database.each_page(&mut |leaves, page, origin| {
                let leaf = leaves
                    .leaf(page)?
                    .filter(|_| versions.len() < MOST_VERSIONS);
                let state = leaf.and_then(|leaf| version(leaves.run(), &leaf));
                versions.extend(state.map(|state| Version { origin, state }));
                Ok(())
            })?;
            doubts = findings::of_damage(&database.check);
            doubts.extend(wrong_step(database));
        } else {
            doubts.push(findings::no_file());
        }
        let mut found = highest(&versions);
        found.state.other = database
            .and_then(|it| pairs(it.last.as_ref()?))
            .map(|it| it.other)
            .unwrap_or_default();
        let is_proven = found.origin == Some(Origin::LastState);
        found.doubts = doubts;
        if !is_proven && found.doubts.is_empty() && found.origin.is_some() {
            let message =
                "a newer term or vote was found on a page outside the current database version";
            found.doubts.push(findings::vote(message));
        }
        found.raise(last);
        Ok(found)
    }

    /// raft stores a term before the first entry of that term.
    fn raise(&mut self, last: Option<(Index, Term)>) {
        let Some((index, term)) = last.filter(|(_, term)| *term > self.state.term()) else {
            return;
        };
        let found = self.state.term();
        let message = format!(
            "entry {index} has term {term}, but the highest stored term is {found}. The current term was set to {term}, and the vote in that term is unknown"
        );
        self.doubts.push(findings::vote(message));
        (self.state.current_term, self.origin) = (Some(term), None);
    }
}

/// The stable keys on a leaf; none if it has none.
fn version(run: &[u8], leaf: &FoundLeaf) -> Option<StableState> {
    let mut state = StableState::default();
    let mut take = |element: &ElementView| {
        let key = &run[element.key.clone()];
        let is_known = [CURRENT_TERM, LAST_VOTE_TERM, LAST_VOTE_CAND]
            .iter()
            .any(|known| known.as_bytes() == key);
        // A key that can't be read is left out.
        let _ = is_known.then(|| state.insert(key, &run[element.value.clone()]));
    };
    for element in &leaf.elements {
        if !element.is_bucket {
            take(element);
        } else if run[element.key.clone()] == *CONF_BUCKET {
            let inline = FoundLeaf::inline(run, &element.value);
            inline
                .iter()
                .flat_map(|leaf| &leaf.elements)
                .for_each(&mut take);
        }
    }
    let is_possible = |term: &Term| term.0 <= LAST_NUMBER;
    state.current_term = state.current_term.filter(is_possible);
    state.last_vote_term = state.last_vote_term.filter(is_possible);
    (state != StableState::default()).then_some(state)
}

fn highest(versions: &[Version]) -> FoundStable {
    let newest = versions
        .iter()
        .max_by_key(|it| (it.state.last_vote_term, it.state.current_term, it.origin));
    let current_term = versions.iter().filter_map(|it| it.state.current_term).max();
    let Some(newest) = newest else {
        return FoundStable::default();
    };
    let last_vote_term = newest.state.last_vote_term;
    let last_vote_cand = candidate(versions, last_vote_term);
    let state = StableState {
        current_term,
        last_vote_term,
        last_vote_cand,
        other: Vec::new(),
    };
    let has_all = |it: &&Version| {
        let StableState {
            current_term,
            last_vote_term,
            last_vote_cand,
            ..
        } = &it.state;
        (current_term, last_vote_term, last_vote_cand)
            == (
                &state.current_term,
                &state.last_vote_term,
                &state.last_vote_cand,
            )
    };
    let origin = versions.iter().filter(has_all).map(|it| it.origin).max();
    FoundStable {
        origin: Some(origin.unwrap_or(Origin::LostPages)),
        state,
        doubts: Vec::new(),
    }
}

/// The candidate that got the vote of a term. raft writes the term first, so one page may still
/// have the candidate of the vote before.
fn candidate(versions: &[Version], term: Option<Term>) -> Option<Vec<u8>> {
    let of = |it: &&Version| it.state.last_vote_term == term && it.state.last_vote_cand.is_some();
    let is_older = |it: &&Version| {
        let same = |other: &Version| {
            other.state.last_vote_term < term
                && other.state.last_vote_cand == it.state.last_vote_cand
        };
        versions.iter().any(same)
    };
    let best = versions
        .iter()
        .filter(of)
        .max_by_key(|it| (!is_older(it), it.origin))?;
    best.state.last_vote_cand.clone()
}

/// Whether the last state can follow the one before: raft writes one key in a transaction, and
/// never a lower number.
fn wrong_step(database: &Database<'_>) -> Option<Finding> {
    let (last, before) = (database.last.as_ref()?, database.before.as_ref()?);
    if last.root() == before.root() {
        return None;
    }
    let (last, before) = (pairs(last)?, pairs(before)?);
    let changes = [
        last.current_term != before.current_term,
        last.last_vote_term != before.last_vote_term,
        last.last_vote_cand != before.last_vote_cand,
    ];
    let is_lower =
        last.current_term < before.current_term || last.last_vote_term < before.last_vote_term;
    let is_wrong = is_lower || changes.iter().filter(|changed| **changed).count() > 1;
    is_wrong.then(|| {
        findings::step(
            "the last transaction lowered a term, or changed several stable store keys at once",
        )
    })
}

fn pairs(state: &State) -> Option<StableState> {
    let bucket = state.reader.bucket(CONF_BUCKET).ok()??;
    let (mut cursor, mut found) = (bucket.cursor(), StableState::default());
    while let Some(element) = cursor.next().ok()? {
        found.insert(element.key, element.value).ok()?;
    }
    Some(found)
}
