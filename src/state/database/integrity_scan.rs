//! The structural part of a verification: the pages of one database, and the gaps in its log.
//!
//! Commands that copy or print entries need no more than this. They do not interpret the content
//! of an entry, so findings about content never stop them.

use std::ops::RangeInclusive;
use std::path::Path;

use super::store::read_between_commits;
use crate::bolt::{self, Check, LeafContent, Problem, ReadAt, Reader};
use crate::durable::IoError;
use crate::raft::{Index, LOGS_BUCKET};
use crate::report::FindingId;
use crate::state::corruption::describe_corruption;
use crate::state::dir::StateDir;
use crate::state::{Error, dir, snapshots};

/// Every possible index.
pub(crate) const ALL_INDEXES: RangeInclusive<Index> = Index(0)..=Index(u64::MAX);

/// The result of checking every page and every log key of a database.
#[derive(Debug)]
pub(crate) struct IntegrityScan {
    /// Problems of error severity.
    problems: Vec<Problem>,
    /// The last run of missing indexes within the range of interest. A snapshot that covers this
    /// gap also covers all earlier ones.
    last_gap: Option<RangeInclusive<Index>>,
    has_invalid_key: bool,
    /// The first and the last index of the entries after the range of interest, if there are any.
    pub(crate) entries_after_range: Option<(Index, Index)>,
}

/// A reason why reading a log does not return all of its entries.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogDefect {
    #[error("the file is corrupt, so entries may be missing: {}", describe_corruption(.0))]
    CorruptPage(Box<Problem>),
    #[error("an entry cannot be read, because its key is not an index")]
    InvalidKey,
    #[error("entries {} to {} are missing, and no snapshot covers them", .0.start(), .0.end())]
    Gap(RangeInclusive<Index>),
}

/// Whether reading a range of a log returns every entry in that range.
#[derive(Debug)]
pub(crate) enum Completeness {
    Complete,
    Incomplete(LogDefect),
    /// A running server commits faster than the file can be checked.
    Unchecked,
}

impl IntegrityScan {
    /// Checks all pages of a database, and looks for gaps within `range`.
    pub(crate) fn new<R: ReadAt>(
        reader: &Reader<R>,
        range: &RangeInclusive<Index>,
    ) -> Result<IntegrityScan, bolt::Error> {
        let mut previous: Option<Index> = None;
        let mut last_gap = None;
        let mut has_invalid_key = false;
        let mut entries_after_range = None;
        let mut check = Check::default();
        reader.check_into(&mut check, LeafContent::Keys, LOGS_BUCKET, &mut |key, _| {
            let Ok(index) = Index::from_key(key) else {
                has_invalid_key = true;
                return;
            };
            if let Some(gap) = previous.and_then(|previous| gap_between(previous, index, range)) {
                last_gap = Some(gap);
            }
            if index > *range.end() {
                let first = entries_after_range.map_or(index, |(first, _)| first);
                entries_after_range = Some((first, index));
            }
            previous = Some(index);
        })?;
        let mut problems = check.problems;
        problems.retain(|problem| !problem.kind.is_harmless());
        Ok(IntegrityScan {
            problems,
            last_gap,
            has_invalid_key,
            entries_after_range,
        })
    }

    /// Fails if rewriting the database at `path` could destroy entries that `salvage` can still
    /// save.
    ///
    /// A rewrite copies only what the tree leads to, so an entry that corruption has hidden would
    /// be lost permanently.
    pub(crate) fn ensure_rewritable(
        &self,
        path: &Path,
        snapshots_dir: &Path,
    ) -> Result<(), dir::Error> {
        if let Some(problem) = self.problems.first() {
            return Err(dir::Error::Damaged {
                path: path.to_owned(),
                problem: Box::new(problem.clone()),
            });
        }
        if let Some(gap) = self.uncovered_gap(snapshots_dir)? {
            return Err(dir::Error::MissingEntries {
                path: path.to_owned(),
                first: *gap.start(),
                last: *gap.end(),
            });
        }
        Ok(())
    }

    /// Returns the reason why a reader would miss entries. Corruption of the freelist alone hides
    /// none.
    fn read_defect(&self, snapshots_dir: &Path) -> Result<Option<LogDefect>, IoError> {
        if let Some(problem) = self
            .problems
            .iter()
            .find(|problem| problem.kind.finding_id().may_hide_entries())
        {
            return Ok(Some(LogDefect::CorruptPage(Box::new(problem.clone()))));
        }
        if self.has_invalid_key {
            return Ok(Some(LogDefect::InvalidKey));
        }
        Ok(self.uncovered_gap(snapshots_dir)?.map(LogDefect::Gap))
    }

    /// Returns the last gap, unless a snapshot that Raft can load covers it.
    ///
    /// A covered gap is normal: a follower that receives a snapshot keeps the end of its old log.
    /// (hashicorp/raft raft.go installSnapshot)
    fn uncovered_gap(
        &self,
        snapshots_dir: &Path,
    ) -> Result<Option<RangeInclusive<Index>>, IoError> {
        let Some(gap) = &self.last_gap else {
            return Ok(None);
        };
        if loadable_snapshot_index(snapshots_dir)?.is_some_and(|index| index >= *gap.end()) {
            return Ok(None);
        }
        Ok(Some(gap.clone()))
    }
}

/// Checks whether reading `range` from the log of a server returns every entry. The server may be
/// running.
pub(crate) fn check_completeness(
    dir: &StateDir,
    range: &RangeInclusive<Index>,
) -> Result<Completeness, Error> {
    let path = dir.log_path();
    let scan = read_between_commits(&path, |reader| IntegrityScan::new(reader, range))
        .map_err(|error| Error::from_live_read(&path, error))?;
    let Some(scan) = scan else {
        return Ok(Completeness::Unchecked);
    };
    Ok(scan
        .read_defect(&dir.snapshots_path())?
        .map_or(Completeness::Complete, Completeness::Incomplete))
}

/// Returns the indexes of `range` that lie strictly between two neighbouring keys.
fn gap_between(
    previous: Index,
    next: Index,
    range: &RangeInclusive<Index>,
) -> Option<RangeInclusive<Index>> {
    let first = Index(previous.0.checked_add(1)?).max(*range.start());
    let last = Index(next.0.checked_sub(1)?).min(*range.end());
    (first <= last).then_some(first..=last)
}

/// Returns the index of the newest snapshot, if Raft can load it.
fn loadable_snapshot_index(snapshots_dir: &Path) -> Result<Option<Index>, IoError> {
    let (_, index) = snapshots::read_consistently(snapshots_dir, |snapshots| {
        let newest = snapshots.listed.first()?;
        let prevents_start = snapshots::check(snapshots_dir, newest, true)
            .iter()
            .any(|finding| finding.is_error_that(FindingId::prevents_start));
        (!prevents_start).then_some(newest.index)
    })?;
    Ok(index)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gap_is_clipped_to_the_range() {
        let cases = [
            (10, 11, 0..=99, None),
            (10, 12, 0..=99, Some(11..=11)),
            (10, 31, 15..=20, Some(15..=20)),
            (10, 31, 0..=10, None),
            (10, 31, 31..=99, None),
            (u64::MAX, 0, 0..=u64::MAX, None),
        ];
        for (previous, next, range, expected) in cases {
            let gap = gap_between(
                Index(previous),
                Index(next),
                &(Index(*range.start())..=Index(*range.end())),
            );
            assert_eq!(
                gap.map(|gap| gap.start().0..=gap.end().0),
                expected,
                "{previous}, {next}, {range:?}"
            );
        }
    }
}
