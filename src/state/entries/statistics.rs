//! Accumulates the statistics of a log, one entry at a time.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;

use super::Bounds;
use crate::payload::Head;
use crate::raft::{Log, LogType, Term};
use crate::state::{Growth, Store};

/// The maximum number of terms that are counted separately. A cluster with flapping leadership can
/// have millions.
const MAX_COUNTED_TERMS: usize = 1_000;

/// The number and size of a group of entries.
#[derive(Debug, Default, Clone, Copy, Serialize)]
pub(crate) struct EntryTotals {
    pub(crate) entries: u64,
    /// The total size of the entries' data, in bytes.
    pub(crate) data_len: u64,
    /// The size of the largest entry's data, in bytes.
    pub(crate) largest: u64,
}

impl EntryTotals {
    /// Counts an entry with `data_len` bytes of data.
    fn add(&mut self, data_len: u64) {
        self.entries += 1;
        self.data_len += data_len;
        self.largest = self.largest.max(data_len);
    }
}

/// The statistics of the entries that were added so far.
#[derive(Debug, Default)]
pub(crate) struct LogStatistics {
    pub(crate) bounds: Bounds,
    pub(crate) total: EntryTotals,
    pub(crate) by_type: BTreeMap<String, EntryTotals>,
    /// The totals of the latest [`MAX_COUNTED_TERMS`] terms.
    pub(crate) by_term: BTreeMap<Term, EntryTotals>,
    /// The number of older terms that were dropped from `by_term`.
    pub(crate) dropped_term_count: u64,
    /// The earliest and latest time at which a leader appended an entry.
    pub(crate) append_times: Option<(Timestamp, Timestamp)>,
    /// The number of entries that have an append time.
    timestamped_count: u64,
    /// The lowest and highest block number.
    pub(crate) block_numbers: Option<(u64, u64)>,
}

impl LogStatistics {
    /// Counts an entry. Entries must be added in index order.
    pub(crate) fn add(&mut self, log: &Log<'_>) {
        let data = log.data.as_deref().unwrap_or_default();
        let data_len = data.len() as u64;
        let first_index = self.bounds.map_or(log.index, |(first, _)| first);
        self.bounds = Some((first_index, log.index));

        self.total.add(data_len);
        self.by_type
            .entry(log.kind.to_string())
            .or_default()
            .add(data_len);
        self.by_term.entry(log.term).or_default().add(data_len);
        if self.by_term.len() > MAX_COUNTED_TERMS {
            self.by_term.pop_first();
            self.dropped_term_count += 1;
        }

        if let Some(time) = log.appended_at.timestamp() {
            self.timestamped_count += 1;
            self.append_times = Some(extend_range(self.append_times, time));
        }
        if log.kind == LogType::Command
            && let Ok(head) = Head::peek(data)
        {
            self.block_numbers = Some(extend_range(self.block_numbers, head.number));
        }
    }

    /// Estimates how fast the file of this log grows.
    pub(crate) fn growth(&self, store: &Store) -> Option<Growth> {
        Growth::new(
            self.total.entries,
            self.timestamped_count,
            self.append_times,
            store,
        )
    }

    /// Returns the mean append rate, or `None` if the append times do not span any time.
    pub(crate) fn entries_per_second(&self) -> Option<f64> {
        let (first, last) = self.append_times?;
        let seconds = last.duration_since(first).as_secs_f64();
        #[expect(clippy::cast_precision_loss, reason = "the rate is an estimate")]
        let interval_count = self.timestamped_count.saturating_sub(1) as f64;
        if seconds > 0.0 {
            Some(interval_count / seconds)
        } else {
            None
        }
    }
}

/// Returns the smallest inclusive range that contains both `range` and `value`.
fn extend_range<T: Ord + Copy>(range: Option<(T, T)>, value: T) -> (T, T) {
    match range {
        Some((min, max)) => (min.min(value), max.max(value)),
        None => (value, value),
    }
}
