//! Tracks the best entry for each log index in little memory, as ranges of consecutive entries.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::bolt::PageId;
use crate::raft::{Index, LogId, Term};

/// The part of a database in which an entry was found, from the least to the most trustworthy.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Origin {
    /// A page that is reachable from neither meta page.
    LostPages,
    /// The previous version, from before the last transaction.
    StateBefore,
    /// The current version, from after the last transaction.
    LastState,
}

impl Origin {
    /// Returns whether the page belongs to the current version.
    pub(super) fn is_current(self) -> bool {
        self == Origin::LastState
    }

    /// Returns whether the page belongs to the current or the previous version.
    pub(super) fn is_reachable(self) -> bool {
        self != Origin::LostPages
    }
}

/// Whether the current version of a database is trusted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum CurrentVersion {
    /// Reachable entries take precedence. An unreachable entry with a higher term may have been
    /// deleted by Raft.
    Trusted,
    /// The entry with the highest term takes precedence, wherever it was found.
    Untrusted,
}

/// Consecutive entries of one term on one leaf.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct EntryRange {
    pub(super) first: Index,
    pub(super) last: Index,
    pub(super) term: Term,
    /// The term of the entry before `first`, if the same leaf has that entry.
    pub(super) previous_term: Option<Term>,
    pub(super) origin: Origin,
    pub(super) page: PageId,
}

impl EntryRange {
    pub(super) fn contains(&self, entry: LogId) -> bool {
        entry.term == self.term && (self.first..=self.last).contains(&entry.index)
    }

    pub(super) fn last_entry(&self) -> LogId {
        LogId {
            term: self.term,
            index: self.last,
        }
    }

    /// Returns the part of this range from index `first` to index `last`.
    fn slice(&self, first: Index, last: Index) -> EntryRange {
        let previous_term = if first == self.first {
            self.previous_term
        } else {
            Some(self.term)
        };
        EntryRange {
            first,
            last,
            previous_term,
            ..*self
        }
    }

    /// Returns whether this range can directly follow `previous` in one log.
    fn can_follow(&self, previous: &EntryRange) -> bool {
        // If this range's own leaf has the preceding entry, that entry must be the same one.
        let has_same_predecessor = self.previous_term.is_none_or(|term| term == previous.term);
        are_consecutive(previous.last, self.first)
            && previous.term <= self.term
            && has_same_predecessor
    }
}

/// Returns the next index. It cannot overflow, because entries with implausibly high indexes are
/// never collected.
pub(super) fn index_after(index: Index) -> Index {
    Index(index.0 + 1)
}

/// Returns the previous index. `index` must not be 0.
pub(super) fn index_before(index: Index) -> Index {
    Index(index.0 - 1)
}

fn are_consecutive(first: Index, second: Index) -> bool {
    first.0.checked_add(1) == Some(second.0)
}

/// Groups the ascending `entries` of one leaf into ranges. An entry whose term does not fit
/// between those of its neighbours is corrupt, and is omitted.
pub(super) fn group_into_ranges(
    entries: &[LogId],
    origin: Origin,
    page: PageId,
) -> Vec<EntryRange> {
    let mut ranges: Vec<EntryRange> = Vec::new();
    for (position, &LogId { term, index }) in entries.iter().enumerate() {
        let previous_term = match ranges.last() {
            Some(range) if are_consecutive(range.last, index) => Some(range.term),
            _ => None,
        };
        let next_term = match entries.get(position + 1) {
            Some(next) if are_consecutive(index, next.index) => Some(next.term),
            _ => None,
        };
        if is_outlier(previous_term, term, next_term) {
            continue;
        }

        match ranges.last_mut() {
            Some(range) if previous_term == Some(term) => range.last = index,
            _ => ranges.push(EntryRange {
                first: index,
                last: index,
                term,
                previous_term,
                origin,
                page,
            }),
        }
    }
    ranges
}

/// Returns whether `term` is not between two neighbouring terms that are in order.
fn is_outlier(previous: Option<Term>, term: Term, next: Option<Term>) -> bool {
    let (Some(previous), Some(next)) = (previous, next) else {
        return false;
    };
    previous <= next && !(previous..=next).contains(&term)
}

/// The key by which overlapping ranges are compared. The greater wins, and earlier fields take
/// precedence.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Priority {
    /// Whether the entries are reachable, and the current version is trusted.
    is_trusted: bool,
    term: Term,
    origin: Origin,
}

/// Non-overlapping ranges that hold the best known entry for each index.
#[derive(Debug)]
pub(super) struct EntryRangeMap {
    by_first_index: BTreeMap<Index, EntryRange>,
    current_version: CurrentVersion,
}

impl EntryRangeMap {
    pub(super) fn new(current_version: CurrentVersion) -> EntryRangeMap {
        EntryRangeMap {
            by_first_index: BTreeMap::new(),
            current_version,
        }
    }

    fn priority(&self, range: &EntryRange) -> Priority {
        let is_trusted =
            self.current_version == CurrentVersion::Trusted && range.origin.is_reachable();
        Priority {
            is_trusted,
            term: range.term,
            origin: range.origin,
        }
    }

    /// Returns the range that contains `index`.
    pub(super) fn get(&self, index: Index) -> Option<&EntryRange> {
        let (_, range) = self.by_first_index.range(..=index).next_back()?;
        (range.last >= index).then_some(range)
    }

    /// Adds the parts of `new` for which no range of equal or higher priority exists, and removes
    /// the parts of stored ranges that they replace.
    pub(super) fn merge(&mut self, new: EntryRange) {
        // The first index of `new` that is not settled yet, or `None` if there is none.
        let mut remaining_from = Some(new.first);
        for old in self.overlapping(&new) {
            if self.priority(&old) < self.priority(&new) {
                self.remove_overlap(&old, &new);
                continue;
            }
            // `old` stays, so `new` only fills the gap before it and resumes after it.
            if let Some(first) = remaining_from
                && first < old.first
            {
                self.insert(new.slice(first, index_before(old.first)));
            }
            remaining_from = if old.last < new.last {
                Some(index_after(old.last))
            } else {
                None
            };
        }
        if let Some(first) = remaining_from {
            self.insert(new.slice(first, new.last));
        }
    }

    /// Returns the stored ranges that overlap `new`, in ascending order.
    fn overlapping(&self, new: &EntryRange) -> Vec<EntryRange> {
        let descending = self
            .by_first_index
            .range(..=new.last)
            .rev()
            .map(|(_, old)| *old);
        let mut ranges: Vec<EntryRange> =
            descending.take_while(|old| old.last >= new.first).collect();
        ranges.reverse();
        ranges
    }

    /// Removes from the stored range `old` the indexes that `new` has.
    fn remove_overlap(&mut self, old: &EntryRange, new: &EntryRange) {
        self.by_first_index.remove(&old.first);
        if old.first < new.first {
            self.insert(old.slice(old.first, index_before(new.first)));
        }
        if old.last > new.last {
            self.insert(old.slice(index_after(new.last), old.last));
        }
    }

    fn insert(&mut self, range: EntryRange) {
        self.by_first_index.insert(range.first, range);
    }

    /// Joins the ranges into segments, in ascending order.
    pub(super) fn segments(&self) -> Vec<Segment> {
        let mut segments: Vec<Segment> = Vec::new();
        let mut previous: Option<&EntryRange> = None;
        for range in self.by_first_index.values() {
            let is_continuation = previous.is_some_and(|previous| range.can_follow(previous));
            match segments.last_mut() {
                Some(segment) if is_continuation => segment.extend(range),
                _ => segments.push(Segment::new(range)),
            }
            previous = Some(range);
        }
        segments
    }

    /// Returns the ranges from index `first` to index `last`, clipped to these bounds.
    pub(super) fn clipped_to(&self, first: Index, last: Index) -> impl Iterator<Item = EntryRange> {
        self.by_first_index
            .range(..=last)
            .map(|(_, range)| range)
            .filter(move |range| range.last >= first)
            .map(move |range| range.slice(range.first.max(first), range.last.min(last)))
    }
}

/// A maximal sequence of ranges that could be part of one log: no index is missing, and no term
/// decreases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Segment {
    pub(super) first: Index,
    pub(super) last: Index,
    pub(super) last_term: Term,
    /// The most trustworthy origin among its ranges.
    pub(super) best_origin: Origin,
}

impl Segment {
    fn new(range: &EntryRange) -> Segment {
        Segment {
            first: range.first,
            last: range.last,
            last_term: range.term,
            best_origin: range.origin,
        }
    }

    fn extend(&mut self, range: &EntryRange) {
        self.last = range.last;
        self.last_term = range.term;
        self.best_origin = self.best_origin.max(range.origin);
    }
}

#[cfg(test)]
mod tests {
    use std::ops::RangeInclusive;

    use super::Origin::{LastState, LostPages, StateBefore};
    use super::*;

    fn range(indexes: RangeInclusive<u64>, term: Term, origin: Origin) -> EntryRange {
        EntryRange {
            first: Index(*indexes.start()),
            last: Index(*indexes.end()),
            term,
            previous_term: None,
            origin,
            page: PageId(term.0),
        }
    }

    fn merge_all(ranges: &[EntryRange]) -> EntryRangeMap {
        let mut map = EntryRangeMap::new(CurrentVersion::Trusted);
        for range in ranges {
            map.merge(*range);
        }
        map
    }

    /// Returns the indexes and the term of each range that remains after merging.
    fn merged(ranges: &[EntryRange]) -> Vec<(RangeInclusive<u64>, Term)> {
        merge_all(ranges)
            .clipped_to(Index(0), Index(u64::MAX))
            .map(|range| (range.first.0..=range.last.0, range.term))
            .collect()
    }

    /// Returns the indexes of each segment.
    fn segments(ranges: &[EntryRange]) -> Vec<RangeInclusive<u64>> {
        merge_all(ranges)
            .segments()
            .iter()
            .map(|segment| segment.first.0..=segment.last.0)
            .collect()
    }

    #[test]
    fn reachable_entries_win_in_any_merge_order() {
        let current = range(5..=9, Term(2), LastState);
        let unreachable = range(1..=20, Term(3), LostPages);
        let expected = [(1..=4, Term(3)), (5..=9, Term(2)), (10..=20, Term(3))];
        assert_eq!(merged(&[current, unreachable]), expected);
        assert_eq!(merged(&[unreachable, current]), expected);
    }

    #[test]
    fn higher_term_wins_among_unreachable_entries() {
        let current = range(5..=9, Term(2), LastState);
        let unreachable = range(1..=20, Term(3), LostPages);
        let newer = range(8..=12, Term(4), LostPages);
        assert_eq!(
            merged(&[unreachable, newer, current]),
            [
                (1..=4, Term(3)),
                (5..=9, Term(2)),
                (10..=12, Term(4)),
                (13..=20, Term(3))
            ]
        );
    }

    #[test]
    fn higher_term_wins_among_reachable_entries_even_in_the_previous_version() {
        // Consecutive versions never have different terms at one index, so the lower term must come
        // from an outdated page.
        let current = range(5..=9, Term(2), LastState);
        let previous = range(7..=8, Term(3), StateBefore);
        assert_eq!(
            merged(&[current, previous]),
            [(5..=6, Term(2)), (7..=8, Term(3)), (9..=9, Term(2))]
        );
    }

    #[test]
    fn segment_ends_at_a_gap_or_a_term_mismatch() {
        let start = range(1..=4, Term(2), LostPages);
        assert_eq!(
            segments(&[start, range(5..=9, Term(2), LostPages)]),
            [1..=9]
        );
        assert_eq!(
            segments(&[start, range(6..=9, Term(2), LostPages)]),
            [1..=4, 6..=9]
        );
        assert_eq!(
            segments(&[start, range(5..=9, Term(1), LostPages)]),
            [1..=4, 5..=9]
        );

        let from_another_log = EntryRange {
            previous_term: Some(Term(3)),
            ..range(5..=9, Term(3), LostPages)
        };
        assert_eq!(segments(&[start, from_another_log]), [1..=4, 5..=9]);
    }

    #[test]
    fn entry_with_an_outlier_term_is_omitted() {
        // Entry 3 has term 2 with one flipped bit, and entry 6 is missing.
        let entries =
            [(1, 2), (2, 2), (3, 1026), (4, 2), (5, 3), (7, 3)].map(|(index, term)| LogId {
                index: Index(index),
                term: Term(term),
            });
        let ranges: Vec<_> = group_into_ranges(&entries, LostPages, PageId(9))
            .iter()
            .map(|range| (range.first.0, range.last.0, range.previous_term))
            .collect();
        assert_eq!(
            ranges,
            [
                (1, 2, None),
                (4, 4, None),
                (5, 5, Some(Term(2))),
                (7, 7, None)
            ]
        );
    }
}
