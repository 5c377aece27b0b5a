//! Splits a log at its gaps, to tell its current entries from those that a snapshot has superseded.
//!
//! A server that receives a snapshot keeps its old entries, and continues after the snapshot. No
//! leader overwrites those entries, so they can hold blocks that were never committed, or that a
//! recovery has discarded. As a leader, the server even copies them to a new server.
//! (hashicorp/raft raft.go installSnapshot, replication.go replicateTo)

use crate::raft::Index;

/// The runs of consecutive entries in a log, each with a summary of type `T`.
///
/// Which runs are superseded is decided last, because the snapshot of a running server must be read
/// after its log.
#[derive(Debug, Default)]
pub(crate) struct LogSegments<T = ()> {
    segments: Vec<Segment<T>>,
}

#[derive(Debug)]
struct Segment<T> {
    last: Index,
    summary: T,
}

impl<T: Default> LogSegments<T> {
    /// Records the next entry of the log, and returns the summary of its segment.
    #[inline]
    pub(crate) fn add(&mut self, index: Index) -> &mut T {
        if self.segments.is_empty() || self.has_gap_before(index) {
            self.segments.push(Segment {
                last: index,
                summary: T::default(),
            });
        }
        let position = self.segments.len() - 1;
        let segment = &mut self.segments[position];
        segment.last = index;
        &mut segment.summary
    }

    /// Returns whether entries are missing between the last recorded entry and `index`.
    #[inline]
    pub(crate) fn has_gap_before(&self, index: Index) -> bool {
        self.segments
            .last()
            .is_some_and(|segment| segment.last.0.checked_add(1) != Some(index.0))
    }

    /// Returns the summaries of the segments that reach or follow the newest snapshot, in log order.
    pub(crate) fn current(&self, snapshot_index: Index) -> impl Iterator<Item = &T> {
        self.segments
            .iter()
            .filter(move |segment| segment.last >= snapshot_index)
            .map(|segment| &segment.summary)
    }

    /// Returns the index below which all entries are superseded, because their segments end before
    /// the newest snapshot.
    pub(crate) fn current_start(&self, snapshot_index: Index) -> Index {
        self.segments
            .iter()
            .rfind(|segment| segment.last < snapshot_index)
            .map_or(Index(0), |segment| Index(segment.last.0 + 1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn segment_is_superseded_if_it_ends_before_the_snapshot() {
        let mut segments = LogSegments::<u64>::default();
        for index in [1, 2, 3, 7, 8] {
            *segments.add(Index(index)) += 1;
        }
        for (snapshot, start, entry_count) in
            [(0, 0, 5), (3, 0, 5), (6, 4, 2), (8, 4, 2), (9, 9, 0)]
        {
            assert_eq!(segments.current_start(Index(snapshot)), Index(start));
            assert_eq!(segments.current(Index(snapshot)).sum::<u64>(), entry_count);
        }
    }
}
