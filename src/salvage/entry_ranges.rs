//! Tracks the best entry for each log index in little memory, as extents of consecutive entries.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::bolt::PageId;
use crate::raft::{Index, Term};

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
pub(super) struct Extent {
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) term: Term,
    /// The term of the entry before `first`, if the same leaf has that entry.
    pub(super) previous_term: Option<Term>,
    pub(super) origin: Origin,
    pub(super) page: PageId,
}

impl Extent {
    pub(super) fn contains(&self, index: Index, term: Term) -> bool {
        term == self.term && (self.first..=self.last).contains(&index.0)
    }

    /// Returns the part of this extent from index `first` to index `last`.
    fn slice(&self, first: u64, last: u64) -> Extent {
        let previous_term = if first == self.first {
            self.previous_term
        } else {
            Some(self.term)
        };
        Extent {
            first,
            last,
            previous_term,
            ..*self
        }
    }

    /// Returns whether this extent can directly follow `previous` in one log.
    fn can_follow(&self, previous: &Extent) -> bool {
        previous.last.checked_add(1) == Some(self.first)
            && previous.term <= self.term
            && self.previous_term.is_none_or(|term| term == previous.term)
    }
}

/// Groups the ascending `entries` of one leaf into extents. An entry whose term does not fit
/// between those of its neighbours is corrupt, and is omitted.
pub(super) fn group_into_extents(
    entries: &[(Index, Term)],
    origin: Origin,
    page: PageId,
) -> Vec<Extent> {
    let mut extents: Vec<Extent> = Vec::new();
    for (position, &(Index(index), term)) in entries.iter().enumerate() {
        let previous_term = match extents.last() {
            Some(extent) if extent.last.checked_add(1) == Some(index) => Some(extent.term),
            _ => None,
        };
        let next_term = match entries.get(position + 1) {
            Some(&(Index(next), term)) if index.checked_add(1) == Some(next) => Some(term),
            _ => None,
        };
        if is_outlier(previous_term, term, next_term) {
            continue;
        }

        match extents.last_mut() {
            Some(extent) if previous_term == Some(term) => extent.last = index,
            _ => extents.push(Extent {
                first: index,
                last: index,
                term,
                previous_term,
                origin,
                page,
            }),
        }
    }
    extents
}

/// Returns whether `term` is outside the range of two neighbouring terms that are in order.
fn is_outlier(previous: Option<Term>, term: Term, next: Option<Term>) -> bool {
    let (Some(previous), Some(next)) = (previous, next) else {
        return false;
    };
    previous <= next && !(previous..=next).contains(&term)
}

/// Non-overlapping extents that hold the best known entry for each index.
#[derive(Debug)]
pub(super) struct ExtentMap {
    by_first_index: BTreeMap<u64, Extent>,
    current_version: CurrentVersion,
}

impl ExtentMap {
    pub(super) fn new(current_version: CurrentVersion) -> ExtentMap {
        ExtentMap {
            by_first_index: BTreeMap::new(),
            current_version,
        }
    }

    /// Returns the key by which overlapping extents are compared. The higher key wins.
    fn priority(&self, extent: &Extent) -> (bool, Term, Origin) {
        let is_trusted =
            self.current_version == CurrentVersion::Trusted && extent.origin != Origin::LostPages;
        (is_trusted, extent.term, extent.origin)
    }

    /// Returns the extent that contains `index`.
    pub(super) fn get(&self, index: u64) -> Option<&Extent> {
        let (_, extent) = self.by_first_index.range(..=index).next_back()?;
        (extent.last >= index).then_some(extent)
    }

    /// Adds the parts of `new` for which no extent of equal or higher priority exists.
    pub(super) fn merge(&mut self, new: Extent) {
        // The first index of `new` that is not settled yet, or `None` if there is none.
        let mut remaining_from = Some(new.first);
        for old in self.overlapping(&new) {
            if self.priority(&old) < self.priority(&new) {
                self.remove_overlap(&old, &new);
                continue;
            }
            if let Some(first) = remaining_from
                && first < old.first
            {
                self.insert(new.slice(first, old.first - 1));
            }
            remaining_from = old.last.checked_add(1).filter(|next| *next <= new.last);
        }
        if let Some(first) = remaining_from {
            self.insert(new.slice(first, new.last));
        }
    }

    /// Returns the stored extents that overlap `new`, in ascending order.
    fn overlapping(&self, new: &Extent) -> Vec<Extent> {
        let descending = self
            .by_first_index
            .range(..=new.last)
            .rev()
            .map(|(_, old)| *old);
        let mut extents: Vec<Extent> = descending.take_while(|old| old.last >= new.first).collect();
        extents.reverse();
        extents
    }

    /// Removes from the stored extent `old` the indexes that `new` has.
    fn remove_overlap(&mut self, old: &Extent, new: &Extent) {
        self.by_first_index.remove(&old.first);
        if old.first < new.first {
            self.insert(old.slice(old.first, new.first - 1));
        }
        if old.last > new.last {
            self.insert(old.slice(new.last + 1, old.last));
        }
    }

    fn insert(&mut self, extent: Extent) {
        self.by_first_index.insert(extent.first, extent);
    }

    /// Joins the extents into segments, in ascending order.
    pub(super) fn segments(&self) -> Vec<Segment> {
        let mut segments: Vec<Segment> = Vec::new();
        let mut previous: Option<&Extent> = None;
        for extent in self.by_first_index.values() {
            let is_continuation = previous.is_some_and(|previous| extent.can_follow(previous));
            match segments.last_mut() {
                Some(segment) if is_continuation => segment.extend(extent),
                _ => segments.push(Segment::new(extent)),
            }
            previous = Some(extent);
        }
        segments
    }

    /// Returns the extents from index `first` to index `last`, clipped to that range.
    pub(super) fn range(&self, first: u64, last: u64) -> impl Iterator<Item = Extent> {
        self.by_first_index
            .range(..=last)
            .map(|(_, extent)| extent)
            .filter(move |extent| extent.last >= first)
            .map(move |extent| extent.slice(extent.first.max(first), extent.last.min(last)))
    }
}

/// A maximal sequence of extents that could be part of one log: no index is missing, and no term
/// decreases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Segment {
    pub(super) first: u64,
    pub(super) last: u64,
    pub(super) last_term: Term,
    /// The most trustworthy origin among its extents.
    pub(super) best_origin: Origin,
}

impl Segment {
    fn new(extent: &Extent) -> Segment {
        Segment {
            first: extent.first,
            last: extent.last,
            last_term: extent.term,
            best_origin: extent.origin,
        }
    }

    fn extend(&mut self, extent: &Extent) {
        self.last = extent.last;
        self.last_term = extent.term;
        self.best_origin = self.best_origin.max(extent.origin);
    }
}

#[cfg(test)]
mod tests {
    use super::Origin::{LastState, LostPages, StateBefore};
    use super::*;

    fn extent(first: u64, last: u64, term: u64, origin: Origin) -> Extent {
        Extent {
            first,
            last,
            term: Term(term),
            previous_term: None,
            origin,
            page: PageId(term),
        }
    }

    fn merge_all(extents: &[Extent]) -> ExtentMap {
        let mut map = ExtentMap::new(CurrentVersion::Trusted);
        for extent in extents {
            map.merge(*extent);
        }
        map
    }

    /// Returns the first index, last index and term of each extent that remains after merging.
    fn merged(extents: &[Extent]) -> Vec<(u64, u64, u64)> {
        merge_all(extents)
            .range(0, u64::MAX)
            .map(|extent| (extent.first, extent.last, extent.term.0))
            .collect()
    }

    /// Returns the first and last index of each segment.
    fn segments(extents: &[Extent]) -> Vec<(u64, u64)> {
        merge_all(extents)
            .segments()
            .iter()
            .map(|segment| (segment.first, segment.last))
            .collect()
    }

    #[test]
    fn higher_priority_wins_in_any_merge_order() {
        let current = extent(5, 9, 2, LastState);
        let unreachable = extent(1, 20, 3, LostPages);
        let expected = [(1, 4, 3), (5, 9, 2), (10, 20, 3)];
        assert_eq!(merged(&[current, unreachable]), expected);
        assert_eq!(merged(&[unreachable, current]), expected);

        let newer = extent(8, 12, 4, LostPages);
        assert_eq!(
            merged(&[unreachable, newer, current]),
            [(1, 4, 3), (5, 9, 2), (10, 12, 4), (13, 20, 3)]
        );

        // Consecutive versions never have different terms at one index, so the lower term must come
        // from an outdated page.
        let previous = extent(7, 8, 3, StateBefore);
        assert_eq!(
            merged(&[current, previous]),
            [(5, 6, 2), (7, 8, 3), (9, 9, 2)]
        );
    }

    #[test]
    fn segment_ends_at_a_gap_or_a_term_mismatch() {
        let start = extent(1, 4, 2, LostPages);
        assert_eq!(segments(&[start, extent(5, 9, 2, LostPages)]), [(1, 9)]);
        assert_eq!(
            segments(&[start, extent(6, 9, 2, LostPages)]),
            [(1, 4), (6, 9)]
        );
        assert_eq!(
            segments(&[start, extent(5, 9, 1, LostPages)]),
            [(1, 4), (5, 9)]
        );

        let from_another_log = Extent {
            previous_term: Some(Term(3)),
            ..extent(5, 9, 3, LostPages)
        };
        assert_eq!(segments(&[start, from_another_log]), [(1, 4), (5, 9)]);
    }

    #[test]
    fn entry_with_an_outlier_term_is_omitted() {
        let entries = [(1, 2), (2, 2), (3, 1026), (4, 2), (5, 3), (7, 3)]
            .map(|(index, term)| (Index(index), Term(term)));
        let extents: Vec<_> = group_into_extents(&entries, LostPages, PageId(9))
            .iter()
            .map(|extent| (extent.first, extent.last, extent.previous_term))
            .collect();
        assert_eq!(
            extents,
            [
                (1, 2, None),
                (4, 4, None),
                (5, 5, Some(Term(2))),
                (7, 7, None)
            ]
        );
    }
}
