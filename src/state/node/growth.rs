//! Estimates how much disk space a log still needs, and how fast it grows.

use jiff::Timestamp;

use crate::state::Store;

/// The number of entries at which a log stops growing. By default, op-conductor takes a snapshot
/// every 8,192 entries and keeps the newest 10,240. (op-conductor flags raft.snapshot-threshold,
/// raft.trailing-logs)
const MAX_LOG_ENTRIES: u64 = 8_192 + 10_240;
const SECONDS_PER_HOUR: u128 = 3600;

/// The expected growth of a log on its volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Growth {
    /// The growth rate.
    pub bytes_per_hour: u64,
    /// The remaining growth until snapshots remove entries as fast as they are appended.
    pub bytes_to_come: u64,
    /// The size of the free pages in the file, which are reused before the file grows.
    pub free_bytes: u64,
}

impl Growth {
    /// Estimates the growth of a log that has `count` entries, of which `timestamped_count` were
    /// appended between the two `times`.
    ///
    /// Returns `None` if the log is empty, spans less than a second, or has an unreadable freelist.
    pub fn new(
        count: u64,
        timestamped_count: u64,
        times: Option<(Timestamp, Timestamp)>,
        store: &Store,
    ) -> Option<Growth> {
        let (first, last) = times?;
        let seconds = u64::try_from(last.duration_since(first).as_secs()).ok()?;
        if seconds == 0 {
            return None;
        }

        let page_size = store.page_size as u64;
        let free_bytes = store.free_pages?.saturating_mul(page_size);
        let used_bytes = store
            .page_count
            .saturating_mul(page_size)
            .saturating_sub(free_bytes);
        let bytes_per_entry = used_bytes.checked_div(count)?;

        let appended = u128::from(timestamped_count.saturating_sub(1));
        let bytes_per_hour = u128::from(bytes_per_entry)
            .saturating_mul(appended * SECONDS_PER_HOUR)
            / u128::from(seconds);
        Some(Growth {
            bytes_per_hour: u64::try_from(bytes_per_hour).unwrap_or(u64::MAX),
            bytes_to_come: bytes_per_entry.saturating_mul(MAX_LOG_ENTRIES.saturating_sub(count)),
            free_bytes,
        })
    }

    /// Returns the combined growth of two logs on the same volume.
    #[must_use]
    pub(crate) fn saturating_add(self, other: Growth) -> Growth {
        Growth {
            bytes_per_hour: self.bytes_per_hour.saturating_add(other.bytes_per_hour),
            bytes_to_come: self.bytes_to_come.saturating_add(other.bytes_to_come),
            free_bytes: self.free_bytes.saturating_add(other.free_bytes),
        }
    }

    /// Returns the hours until a volume with `free` bytes is full, assuming that no entry is ever
    /// removed.
    pub fn hours_to_fill(&self, free: u64) -> Option<u64> {
        free.saturating_add(self.free_bytes)
            .checked_div(self.bytes_per_hour)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time_span(seconds: i64) -> (Timestamp, Timestamp) {
        (Timestamp::UNIX_EPOCH, Timestamp::new(seconds, 0).unwrap())
    }

    #[test]
    fn growth_follows_from_entry_size_and_rate() {
        let store = Store {
            page_size: 4096,
            page_count: 1100,
            free_pages: Some(100),
            ..Store::default()
        };
        let growth = Growth::new(1000, 1000, Some(time_span(999)), &store).unwrap();
        let expected = Growth {
            bytes_per_hour: 3600 * 4096,
            bytes_to_come: 17_432 * 4096,
            free_bytes: 409_600,
        };
        assert_eq!(growth, expected);
        assert_eq!(growth.hours_to_fill(10 * 3600 * 4096), Some(10));

        // There is no estimate without timestamps, elapsed time or entries.
        assert_eq!(Growth::new(1000, 0, None, &store), None);
        assert_eq!(Growth::new(1000, 9, Some(time_span(0)), &store), None);
        assert_eq!(Growth::new(0, 0, Some(time_span(9)), &store), None);
    }

    #[test]
    fn extreme_values_do_not_overflow() {
        let huge = Store {
            page_size: 65_536,
            page_count: u64::MAX,
            free_pages: Some(0),
            ..Store::default()
        };
        assert!(Growth::new(1, u64::MAX, Some(time_span(1)), &huge).is_some());
    }
}
