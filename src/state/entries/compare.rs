//! Compares two logs entry by entry.

use std::cmp::Ordering;
use std::ops::RangeInclusive;

use super::{Bounds, Entries, Error};
use crate::raft::Index;
use crate::report::Progress;

/// The result of comparing two logs.
#[derive(Debug, Default)]
pub(crate) struct Comparison {
    /// The first and last index at which both logs have the same entry.
    pub(crate) matching: Bounds,
    pub(crate) divergence: Option<Divergence>,
    /// The number of entries that only one log has. A log gets such a gap when its server installs
    /// a snapshot from the leader.
    pub(crate) unpaired_count: u64,
}

/// The first index at which two logs have different entries.
#[derive(Debug)]
pub(crate) struct Divergence {
    pub(crate) index: Index,
    pub(crate) encoded_a: Vec<u8>,
    pub(crate) encoded_b: Vec<u8>,
}

/// Returns the indexes that both logs cover, which is an empty range if the logs do not overlap.
///
/// If a log is empty, the range extends from index 0 to the end of the other log.
pub(crate) fn range_to_compare(a: Bounds, b: Bounds) -> RangeInclusive<Index> {
    match (a, b) {
        (Some((first_a, last_a)), Some((first_b, last_b))) => {
            first_a.max(first_b)..=last_a.min(last_b)
        }
        (Some((_, last)), None) | (None, Some((_, last))) => Index(0)..=last,
        (None, None) => Index(0)..=Index(0),
    }
}

/// Compares the encoded entries of two logs until they differ or one log ends.
pub(crate) fn compare_logs(
    mut a: Entries,
    mut b: Entries,
    progress: &dyn Progress,
) -> Result<Comparison, Error> {
    let mut comparison = Comparison::default();
    let mut entry_a = a.next_bytes()?;
    let mut entry_b = b.next_bytes()?;
    while let (Some((index_a, encoded_a)), Some((index_b, encoded_b))) = (entry_a, entry_b) {
        match index_a.cmp(&index_b) {
            Ordering::Less => {
                comparison.unpaired_count += 1;
                entry_a = a.next_bytes()?;
            }
            Ordering::Greater => {
                comparison.unpaired_count += 1;
                entry_b = b.next_bytes()?;
            }
            Ordering::Equal if encoded_a != encoded_b => {
                comparison.divergence = Some(Divergence {
                    index: index_a,
                    encoded_a: encoded_a.to_vec(),
                    encoded_b: encoded_b.to_vec(),
                });
                break;
            }
            Ordering::Equal => {
                progress.advance(1);
                let first = comparison.matching.map_or(index_a, |(first, _)| first);
                comparison.matching = Some((first, index_a));
                entry_a = a.next_bytes()?;
                entry_b = b.next_bytes()?;
            }
        }
    }
    Ok(comparison)
}
