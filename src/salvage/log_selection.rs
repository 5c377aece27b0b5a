//! Selects, from all entries in a corrupt log store, a log that Raft can start with.

use std::collections::BTreeSet;

use super::database::CorruptDatabase;
use super::entry_ranges::{
    CurrentVersion, EntryRange, EntryRangeMap, Origin, Segment, group_into_ranges, index_after,
    index_before,
};
use super::entry_scan::FoundEntry;
use super::findings;
use super::last_transaction::{LastTransaction, LogBounds};
use crate::bolt::{self, PageId};
use crate::raft::{Index, LogId, Term};
use crate::report::Finding;

/// Maximum size of [`LogScan::premature_copies`].
const MAX_PREMATURE_COPIES: usize = 10_000;

/// The entries of the salvaged log.
#[derive(Debug)]
pub(super) struct SelectedLog {
    pub(super) ranges: Vec<EntryRange>,
    pub(super) possible_losses: Vec<Finding>,
}

/// An inclusive range of log indexes.
#[derive(Debug, Clone, Copy)]
struct IndexRange {
    first: Index,
    last: Index,
}

/// The sort key of the segments that could become the log. The greatest wins, and earlier fields
/// take precedence.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SegmentPreference {
    joins_snapshot: bool,
    has_reachable_entries: bool,
    last_term: Term,
    last_index: Index,
}

/// A reason not to trust a current version whose pages are valid.
#[derive(Debug, Clone, Copy)]
enum VersionDefect {
    /// Entries that Raft needs are not on the pages of the current version.
    UnreachableEntries,
    /// Raft cannot have made the last transaction, for the given reason.
    ImplausibleTransaction(&'static str),
}

impl VersionDefect {
    fn to_finding(self) -> Finding {
        match self {
            VersionDefect::UnreachableEntries => findings::unreachable_entries(),
            VersionDefect::ImplausibleTransaction(reason) => {
                findings::implausible_transaction(reason)
            }
        }
    }
}

/// Selects the log that follows the snapshot at `snapshot_index`, which is 0 if there is no
/// snapshot.
///
/// If the current version has valid pages and Raft could have written it, the result is that
/// version with any entries that continue it. Otherwise the entries on all pages are considered,
/// and the highest term wins at each index.
pub(super) fn select_log(
    database: &CorruptDatabase<'_>,
    snapshot_index: Index,
) -> Result<SelectedLog, bolt::Error> {
    let mut losses = findings::losses_from_corruption(&database.check);
    if losses.is_empty() {
        let scan = LogScan::read(database, snapshot_index, CurrentVersion::Trusted)?;
        match scan.select_current_version(&mut losses) {
            Ok(indexes) => return Ok(scan.into_selection(indexes, losses)),
            Err(defect) => losses.push(defect.to_finding()),
        }
    }

    // Trust decides which entry wins at each index, so an earlier scan cannot be reused.
    let scan = LogScan::read(database, snapshot_index, CurrentVersion::Untrusted)?;
    let indexes = scan.select_best_segment();
    Ok(scan.into_selection(indexes, losses))
}

/// The entries on all pages of a log store, whether or not they are reachable.
#[derive(Debug)]
struct LogScan {
    ranges: EntryRangeMap,
    snapshot_index: Index,
    current_version: CurrentVersion,
    last_transaction: LastTransaction,
    /// The newest entry outside the current version, if it is newer than that version's last
    /// entry.
    newer_entry: Option<LogId>,
    /// Entries on unreachable pages that the last transaction is supposed to have appended. Such a
    /// page predates that transaction, so it should not have them.
    premature_copies: BTreeSet<LogId>,
}

impl LogScan {
    /// Scans every page of `database`.
    fn read(
        database: &CorruptDatabase<'_>,
        snapshot_index: Index,
        current_version: CurrentVersion,
    ) -> Result<LogScan, bolt::Error> {
        let mut scan = LogScan {
            ranges: EntryRangeMap::new(current_version),
            snapshot_index,
            current_version,
            last_transaction: LastTransaction::read(database),
            newer_entry: None,
            premature_copies: BTreeSet::new(),
        };
        database
            .visit_entries(&mut |page, origin, entries| scan.add_page(page, origin, entries))?;
        Ok(scan)
    }

    /// Merges the `entries` of one page into the scan.
    fn add_page(&mut self, page: PageId, origin: Origin, entries: &[FoundEntry]) {
        if !origin.is_current() {
            for entry in entries {
                self.compare_with_current_version(entry, origin);
            }
        }
        let ids: Vec<LogId> = entries.iter().map(FoundEntry::id).collect();
        for range in group_into_ranges(&ids, origin, page) {
            self.ranges.merge(range);
        }
    }

    /// Records an `entry` from outside the current version if it suggests that the disk lost a
    /// write.
    fn compare_with_current_version(&mut self, entry: &FoundEntry, origin: Origin) {
        let current_last = self.last_transaction.after.last_entry();
        if current_last.is_none_or(|last| last.is_older_than(entry)) {
            self.newer_entry = self.newer_entry.max(Some(entry.id()));
        }
        let is_premature =
            !origin.is_reachable() && self.last_transaction.has_appended(entry.index);
        if is_premature && self.premature_copies.len() < MAX_PREMATURE_COPIES {
            self.premature_copies.insert(entry.id());
        }
    }

    /// Returns whether a log that starts at index `first` leaves no gap after the snapshot.
    fn joins_snapshot(&self, first: Index) -> bool {
        first.0 <= self.snapshot_index.0.saturating_add(1)
    }

    /// Selects the current version and the entries that continue it, or `None` if its log is empty.
    /// Adds a finding to `losses` if a newer entry exists elsewhere.
    ///
    /// # Errors
    /// Fails if the current version lacks entries, or if Raft cannot have made its last
    /// transaction. The disk may then have lost a write.
    fn select_current_version(
        &self,
        losses: &mut Vec<Finding>,
    ) -> Result<Option<IndexRange>, VersionDefect> {
        let indexes = self.reachable_range()?;
        if let Some(newer) = self.newer_entry
            && newer.index > self.snapshot_index
        {
            losses.push(findings::newer_entry(newer, self.last_transaction.after));
        }

        if let Some(anomaly) = self.last_transaction.find_anomaly(self.snapshot_index) {
            return Err(VersionDefect::ImplausibleTransaction(anomaly));
        }
        let has_premature_copy = self
            .premature_copies
            .iter()
            .any(|&entry| self.is_in_current_version(entry));
        if has_premature_copy {
            return Err(VersionDefect::ImplausibleTransaction(
                "entries that the last transaction appended also appear on older pages",
            ));
        }
        Ok(indexes.map(|indexes| self.extend_range(indexes)))
    }

    fn is_in_current_version(&self, entry: LogId) -> bool {
        self.ranges
            .get(entry.index)
            .is_some_and(|range| range.origin.is_current() && range.term == entry.term)
    }

    /// Returns the range of the current version that Raft needs, or `None` if its log is empty.
    /// Fails unless every entry in that range comes from the current version.
    fn reachable_range(&self) -> Result<Option<IndexRange>, VersionDefect> {
        let current = match self.last_transaction.after {
            LogBounds::Unknown => return Err(VersionDefect::UnreachableEntries),
            LogBounds::Empty => return Ok(None),
            LogBounds::Entries { first, last } => IndexRange {
                first: first.index,
                last: last.index,
            },
        };
        let segment = self
            .segment_containing(current.last)
            .ok_or(VersionDefect::UnreachableEntries)?;
        let first = segment.first.max(current.first);

        let is_all_current = self
            .ranges
            .clipped_to(first, current.last)
            .all(|range| range.origin.is_current());
        // A log may have a gap that the snapshot covers.
        let has_needed_start = first == current.first || self.joins_snapshot(first);
        if !is_all_current || !has_needed_start {
            return Err(VersionDefect::UnreachableEntries);
        }
        Ok(Some(IndexRange {
            first,
            last: current.last,
        }))
    }

    /// Extends `indexes` to the end of its segment, and also to the start of the segment if Raft
    /// could not start otherwise.
    fn extend_range(&self, indexes: IndexRange) -> IndexRange {
        let Some(segment) = self.segment_containing(indexes.last) else {
            return indexes;
        };
        let first = if self.joins_snapshot(indexes.first) {
            indexes.first
        } else {
            segment.first
        };
        IndexRange {
            first,
            last: segment.last,
        }
    }

    fn segment_containing(&self, index: Index) -> Option<Segment> {
        self.ranges
            .segments()
            .into_iter()
            .find(|segment| (segment.first..=segment.last).contains(&index))
    }

    /// Selects the best segment. A segment that Raft can start with is preferred, then one with
    /// reachable entries, and then the newest.
    fn select_best_segment(&self) -> Option<IndexRange> {
        let best = self
            .ranges
            .segments()
            .into_iter()
            .max_by_key(|segment| SegmentPreference {
                joins_snapshot: self.joins_snapshot(segment.first),
                has_reachable_entries: segment.best_origin.is_reachable(),
                last_term: segment.last_term,
                last_index: segment.last,
            })?;
        Some(IndexRange {
            first: best.first,
            last: best.last,
        })
    }

    /// Returns the log that consists of the entries at `indexes`. Its possible losses are `losses`,
    /// followed by those about the entries that were not selected.
    fn into_selection(self, indexes: Option<IndexRange>, mut losses: Vec<Finding>) -> SelectedLog {
        let mut ranges = Vec::new();
        if let Some(indexes) = indexes {
            let segments = self.ranges.segments();
            losses.extend(self.losses_before(indexes, &segments));
            losses.extend(self.losses_after(indexes, &segments));
            ranges.extend(self.ranges.clipped_to(indexes.first, indexes.last));
        }
        SelectedLog {
            ranges,
            possible_losses: losses,
        }
    }

    /// Reports a gap between the snapshot and the `selected` range, and the unused segments before
    /// that range.
    fn losses_before(&self, selected: IndexRange, segments: &[Segment]) -> Vec<Finding> {
        if self.joins_snapshot(selected.first) {
            return Vec::new();
        }
        let mut losses = vec![findings::missing_log_start(selected.first)];
        for segment in segments {
            if segment.last < selected.first {
                losses.push(findings::unused_entries(segment.first, segment.last));
            }
        }
        losses
    }

    /// Reports the unused segments after the `selected` range, and the gaps before them.
    fn losses_after(&self, selected: IndexRange, segments: &[Segment]) -> Vec<Finding> {
        let last_term = self.ranges.get(selected.last).map(|range| range.term);
        let mut losses = Vec::new();
        let mut previous_last = selected.last;
        for segment in segments {
            // After a trusted log, entries with a lower term are those that Raft has deleted.
            let was_deleted = self.current_version == CurrentVersion::Trusted
                && last_term.is_some_and(|term| segment.last_term < term);
            if segment.first <= selected.last || was_deleted {
                continue;
            }
            let expected_first = index_after(previous_last);
            if segment.first > expected_first {
                losses.push(findings::missing_entries(
                    expected_first,
                    index_before(segment.first),
                ));
            }
            losses.push(findings::unused_entries(segment.first, segment.last));
            previous_last = segment.last;
        }
        losses
    }
}
