//! Salvages the current term and the last vote from a corrupt stable store.
//!
//! Neither value ever decreases, so the highest one on any page is the newest, even if that page is
//! unreachable.

use super::database::{CorruptDatabase, DatabaseVersion};
use super::entry_ranges::Origin;
use super::findings;
use crate::bolt::{self, ElementView, FoundLeaf};
use crate::raft::{
    CONF_BUCKET, CURRENT_TERM, LAST_VOTE_CAND, LAST_VOTE_TERM, LogId, MAX_INDEX_OR_TERM,
    StableState, Term,
};
use crate::report::Finding;

/// Maximum number of pages whose keys are kept in memory. A stable store is small, and has at most
/// one set of keys on each page.
const MAX_STABLE_PAGES: usize = 10_000;

/// The term and vote that were found on one page.
#[derive(Debug, Clone)]
struct StablePage {
    origin: Origin,
    state: StableState,
}

/// The salvaged content of a stable store.
#[derive(Debug, Clone, Default)]
pub(super) struct SalvagedStable {
    pub(super) state: StableState,
    pub(super) possible_losses: Vec<Finding>,
}

/// Finds the highest term and vote in `database`, which is `None` if the file is missing.
/// `highest_term_entry` is the log entry or snapshot with the highest term.
pub(super) fn salvage_term_and_vote(
    database: Option<&CorruptDatabase<'_>>,
    highest_term_entry: Option<LogId>,
) -> Result<SalvagedStable, bolt::Error> {
    let mut salvaged = match database {
        Some(database) => salvage_database(database)?,
        None => SalvagedStable {
            state: StableState::default(),
            possible_losses: vec![findings::missing_file()],
        },
    };

    // Raft stores a term before the first entry of that term, so a lower stored term is outdated.
    let stored_term = salvaged.state.term();
    if let Some(LogId { term, index }) = highest_term_entry
        && term > stored_term
    {
        let message = format!(
            "entry {index} has term {term}, but the highest stored term is {stored_term}. The \
             current term was set to {term}, and the vote in that term is unknown"
        );
        salvaged
            .possible_losses
            .push(findings::unproven_vote(message));
        salvaged.state.current_term = Some(term);
    }
    Ok(salvaged)
}

/// Combines the keys on all pages of `database`, and reports a possible loss unless its current
/// version is intact and has exactly those values.
fn salvage_database(database: &CorruptDatabase<'_>) -> Result<SalvagedStable, bolt::Error> {
    let pages = read_stable_pages(database)?;
    let mut possible_losses = findings::losses_from_corruption(&database.check);
    possible_losses.extend(check_last_transaction(database));

    let mut state = merge_pages(&pages);
    let is_in_current_version = pages
        .iter()
        .any(|page| page.origin.is_current() && page.state == state);
    let has_newer_value_elsewhere = !pages.is_empty() && !is_in_current_version;
    // Corruption that is already reported explains the newer value.
    if has_newer_value_elsewhere && possible_losses.is_empty() {
        let message =
            "a newer term or vote was found on a page outside the current database version";
        possible_losses.push(findings::unproven_vote(message));
    }

    // Keys that Raft does not know have no order, so only those of the current version are kept.
    if let Some(current) = database.current.as_ref().and_then(read_version) {
        state.other = current.other;
    }
    Ok(SalvagedStable {
        state,
        possible_losses,
    })
}

/// Returns the term and vote of every leaf that has any.
fn read_stable_pages(database: &CorruptDatabase<'_>) -> Result<Vec<StablePage>, bolt::Error> {
    let mut pages = Vec::new();
    database.visit_pages(&mut |leaf_reader, page, origin| {
        if let Some(leaf) = leaf_reader.leaf(page)?
            && pages.len() < MAX_STABLE_PAGES
            && let Some(state) = decode_leaf(leaf_reader.run(), &leaf)
        {
            pages.push(StablePage { origin, state });
        }
        Ok(())
    })?;
    Ok(pages)
}

/// Decodes Raft's keys from `leaf` and from an inline `conf` bucket in it. `run` holds the bytes of
/// the leaf. Returns `None` if there is no valid key.
fn decode_leaf(run: &[u8], leaf: &FoundLeaf) -> Option<StableState> {
    let mut state = StableState::default();
    for element in &leaf.elements {
        if !element.is_bucket {
            insert_raft_key(&mut state, run, element);
        } else if run[element.key.clone()] == *CONF_BUCKET
            && let Some(inline_leaf) = FoundLeaf::inline(run, &element.value)
        {
            for element in &inline_leaf.elements {
                insert_raft_key(&mut state, run, element);
            }
        }
    }
    state.current_term = state.current_term.filter(is_plausible);
    state.last_vote_term = state.last_vote_term.filter(is_plausible);
    (state != StableState::default()).then_some(state)
}

/// Adds `element` to `state` if it is one of Raft's three keys.
fn insert_raft_key(state: &mut StableState, run: &[u8], element: &ElementView) {
    let key = &run[element.key.clone()];
    if [CURRENT_TERM, LAST_VOTE_TERM, LAST_VOTE_CAND]
        .map(str::as_bytes)
        .contains(&key)
    {
        // A value that cannot be decoded is skipped.
        let _ = state.insert(key, &run[element.value.clone()]);
    }
}

/// Returns whether a real cluster can have reached `term`.
fn is_plausible(term: &Term) -> bool {
    term.0 <= MAX_INDEX_OR_TERM
}

/// Returns the highest current term and the newest vote of all `pages`.
fn merge_pages(pages: &[StablePage]) -> StableState {
    let current_term = pages
        .iter()
        .filter_map(|page| page.state.current_term)
        .max();
    let last_vote_term = pages
        .iter()
        .filter_map(|page| page.state.last_vote_term)
        .max();
    StableState {
        current_term,
        last_vote_term,
        last_vote_cand: find_candidate(pages, last_vote_term),
        other: Vec::new(),
    }
}

/// Returns the candidate that received the vote in `vote_term`.
///
/// Raft writes the term of a vote before its candidate, so a page can combine the new term with the
/// previous candidate. A candidate that appears in no earlier vote is therefore preferred.
fn find_candidate(pages: &[StablePage], vote_term: Option<Term>) -> Option<Vec<u8>> {
    let best = pages
        .iter()
        .filter(|page| {
            page.state.last_vote_term == vote_term && page.state.last_vote_cand.is_some()
        })
        .max_by_key(|page| {
            let is_new_candidate = !repeats_earlier_candidate(&page.state, pages);
            (is_new_candidate, page.origin)
        })?;
    best.state.last_vote_cand.clone()
}

/// Returns whether one of the `pages` has the candidate of `state` in an earlier term.
fn repeats_earlier_candidate(state: &StableState, pages: &[StablePage]) -> bool {
    pages.iter().any(|page| {
        page.state.last_vote_term < state.last_vote_term
            && page.state.last_vote_cand == state.last_vote_cand
    })
}

/// Reports a last transaction that Raft cannot have made. Raft writes one key in each transaction,
/// and never lowers a term.
fn check_last_transaction(database: &CorruptDatabase<'_>) -> Option<Finding> {
    let current = database.current.as_ref()?;
    let previous = database.previous.as_ref()?;
    if current.root_page() == previous.root_page() {
        return None;
    }
    let after = read_version(current)?;
    let before = read_version(previous)?;

    let changed_key_count = u8::from(after.current_term != before.current_term)
        + u8::from(after.last_vote_term != before.last_vote_term)
        + u8::from(after.last_vote_cand != before.last_vote_cand);
    let lowers_term =
        after.current_term < before.current_term || after.last_vote_term < before.last_vote_term;
    if !lowers_term && changed_key_count <= 1 {
        return None;
    }
    Some(findings::implausible_transaction(
        "the last transaction lowered a term, or changed several stable store keys at once",
    ))
}

/// Reads all stable store keys of `version`. Returns `None` if any of them cannot be read.
fn read_version(version: &DatabaseVersion) -> Option<StableState> {
    let bucket = version.reader.bucket(CONF_BUCKET).ok()??;
    let mut cursor = bucket.cursor();
    let mut state = StableState::default();
    while let Some(element) = cursor.next().ok()? {
        state.insert(element.key, element.value).ok()?;
    }
    Some(state)
}
