//! Entries that a damaged log store still has, and those of them that raft can start with.

use std::collections::BTreeSet;

use super::database::Database;
use super::extents::{Origin, Piece, Pieces, Run, split};
use super::findings;
use super::last_transaction::Step;
use crate::bolt;
use crate::raft::{Index, Term};
use crate::report::Finding;

/// Entries of one transaction that are kept in mind.
const MOST_EARLY: usize = 10_000;

/// Entries that raft can start with.
#[derive(Debug)]
pub(super) struct Chosen {
    pub(super) pieces: Vec<Piece>,
    pub(super) doubts: Vec<Finding>,
}

/// First and last index of what is taken; none when the log is empty.
type Range = Option<(u64, u64)>;

/// Finds what raft can start with after a snapshot at `snapshot`, and says what is in doubt.
///
/// The last state counts, and what continues it, if its pages are sound and raft could have written
/// it. Else all entries are equal, wherever they are, and of those of one index the highest term is
/// the newest.
pub(super) fn find(
    database: &Database<'_>,
    snapshot: Option<(Index, Term)>,
) -> Result<Chosen, bolt::Error> {
    let covered = snapshot.map_or(0, |at| at.0.0);
    let mut doubts = findings::of_damage(&database.check);
    if doubts.is_empty() {
        let found = FoundLog::read(database, true)?;
        if let Some(range) = found.last_state(covered, &mut doubts) {
            doubts.extend(found.around(range, covered, true));
            return Ok(found.take(range, doubts));
        }
    }
    let found = FoundLog::read(database, false)?;
    let range = found.best_run(covered).map(|run| (run.first, run.last));
    doubts.extend(found.around(range, covered, false));
    Ok(found.take(range, doubts))
}

/// All entries of a log store, wherever they are.
#[derive(Debug)]
struct FoundLog {
    pieces: Pieces,
    step: Step,
    /// The newest entry that the last state doesn't lead to, if it is newer than those.
    newer: Option<(Term, Index)>,
    /// Entries of pages that nothing leads to, though only the last transaction can have appended
    /// them.
    too_early: BTreeSet<(Index, Term)>,
}

impl FoundLog {
    /// Looks at every page. `is_sound`: the last state goes before all that it doesn't lead to.
    fn read(database: &Database<'_>, is_sound: bool) -> Result<FoundLog, bolt::Error> {
        let step = Step::of(database);
        let mut found = FoundLog {
            pieces: Pieces::new(is_sound),
            step,
            newer: None,
            too_early: BTreeSet::new(),
        };
        database.each_entries(&mut |_, page, origin, entries| {
            let last = step.last.flatten().map(|[_, last]| last);
            for entry in entries.iter().filter(|_| origin != Origin::LastState) {
                if last.is_none_or(|last| last.is_before(entry)) {
                    found.newer = found.newer.max(Some((entry.term, entry.index)));
                }
                let is_early = origin == Origin::LostPages && step.is_appended(entry.index);
                if is_early && found.too_early.len() < MOST_EARLY {
                    found.too_early.insert((entry.index, entry.term));
                }
            }
            let entries: Vec<_> = entries
                .iter()
                .map(|entry| (entry.index, entry.term))
                .collect();
            split(&entries, origin, page)
                .into_iter()
                .for_each(|piece| found.pieces.add(piece));
        })?;
        Ok(found)
    }

    /// The last state as far as raft needs it, and what continues it. None if that isn't what the
    /// last transaction left: `doubts` say why.
    fn last_state(&self, covered: u64, doubts: &mut Vec<Finding>) -> Option<Range> {
        let Some(range) = self.reached(covered) else {
            doubts.push(findings::not_whole());
            return None;
        };
        if let Some((term, index)) = self.newer.filter(|(_, index)| index.0 > covered) {
            let last = self
                .step
                .last
                .flatten()
                .map(|[_, last]| (last.index, last.term));
            doubts.push(findings::newer(index, term, last));
        }
        let is_taken = |(index, term): &&(Index, Term)| {
            self.pieces
                .at(index.0)
                .is_some_and(|piece| piece.origin == Origin::LastState && piece.term == *term)
        };
        let is_old = self.too_early.iter().any(|entry| is_taken(&entry));
        let wrong = self.step.wrong(covered).or(is_old
            .then_some("entries that the last transaction appended also appear on older pages"));
        doubts.extend(wrong.map(findings::step));
        wrong
            .is_none()
            .then(|| range.map(|(first, last)| self.continued(first, last, covered)))
    }

    /// The last state with what follows it, and with what comes before it if raft can't start
    /// without that.
    fn continued(&self, first: u64, last: u64, covered: u64) -> (u64, u64) {
        let run = self
            .run_of(last)
            .map_or((first, last), |run| (run.first, run.last));
        (
            if first > covered.saturating_add(1) {
                run.0
            } else {
                first
            },
            run.1,
        )
    }

    /// First and last index of the last state as far as raft needs it, if the state leads to all
    /// entries between.
    fn reached(&self, covered: u64) -> Option<Range> {
        let Some([first, last]) = self.step.last? else {
            return Some(None);
        };
        let (first, last) = (first.index.0, last.index.0);
        // Below a snapshot a log may have a hole.
        let start = self.run_of(last)?.first.max(first);
        let is_whole = self
            .pieces
            .within(start, last)
            .all(|piece| piece.origin == Origin::LastState);
        (is_whole && (start == first || start <= covered.saturating_add(1)))
            .then_some(Some((start, last)))
    }

    fn run_of(&self, index: u64) -> Option<Run> {
        self.pieces
            .runs()
            .into_iter()
            .find(|run| (run.first..=run.last).contains(&index))
    }

    /// The newest run that raft can start with; else the newest.
    fn best_run(&self, covered: u64) -> Option<Run> {
        let can_start = |run: &Run| run.first <= covered.saturating_add(1);
        let runs = self.pieces.runs().into_iter();
        runs.max_by_key(|run| {
            (
                can_start(run),
                run.best != Origin::LostPages,
                run.last_term,
                run.last,
            )
        })
    }

    /// Doubts about entries that are missing before and after those that are taken. `is_sound`: the
    /// last state is.
    fn around(&self, range: Range, covered: u64, is_sound: bool) -> Vec<Finding> {
        let Some((first, last)) = range else {
            return Vec::new();
        };
        let (mut doubts, runs) = (Vec::new(), self.pieces.runs());
        if first > covered.saturating_add(1) {
            doubts.push(findings::no_beginning(first));
            let earlier = runs.iter().filter(|run| run.last < first);
            doubts.extend(earlier.map(|run| findings::unused(run.first, run.last)));
        }
        let term = self.pieces.at(last).map(|piece| piece.term);
        let mut end = last;
        // After a sound state, a lower term is that of entries which raft removed.
        for run in runs
            .iter()
            .filter(|run| run.first > last && !(is_sound && Some(run.last_term) < term))
        {
            if run.first > end + 1 {
                doubts.push(findings::missing(end + 1, run.first - 1));
            }
            doubts.push(findings::unused(run.first, run.last));
            end = run.last;
        }
        doubts
    }

    fn take(&self, range: Range, doubts: Vec<Finding>) -> Chosen {
        let pieces = range.map_or_else(Vec::new, |(first, last)| {
            self.pieces.within(first, last).collect()
        });
        Chosen { pieces, doubts }
    }
}
