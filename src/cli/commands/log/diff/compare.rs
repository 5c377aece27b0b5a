//! Compares two logs entry by entry.

use std::cmp::Ordering;

use crate::raft::Index;
use crate::report::Progress;
use crate::state::entries::{Bounds, Entries, Error};

/// The result of comparing two logs.
#[derive(Debug, Default)]
pub(super) struct Comparison {
    /// The first and last index at which both logs have the same entry.
    pub(super) matching: Bounds,
    pub(super) divergence: Option<Divergence>,
    /// The number of entries that only one log has. A log gets such a gap when its server installs
    /// a snapshot from the leader.
    pub(super) unpaired_count: u64,
}

/// The first index at which two logs have different entries.
#[derive(Debug)]
pub(super) struct Divergence {
    pub(super) index: Index,
    pub(super) encoded_a: Vec<u8>,
    pub(super) encoded_b: Vec<u8>,
}

/// Compares the encoded entries of two logs until they differ or one log ends.
pub(super) fn compare_logs(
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
