//! The identities of the newest blocks of one log, stored so that several logs can share them.
//!
//! The servers of a cluster and their backups hold mostly the same entries. The blocks are therefore
//! split into runs at fixed indexes, so that overlapping logs have equal runs wherever they start.

use std::collections::HashSet;
use std::hash::Hash;
use std::sync::Arc;

use super::logged_block::LoggedBlock;
use crate::raft::Index;

/// The number of log indexes that one run spans.
const RUN_INDEX_COUNT: u64 = 128;

/// A sequence of stored blocks. A clone shares their memory.
#[derive(Debug, Clone)]
pub(crate) struct RecentBlocks {
    /// The blocks in their order. No run is empty, and the blocks of a run have one [`run_number`].
    runs: Vec<Arc<[LoggedBlock]>>,
}

impl RecentBlocks {
    pub(crate) fn new(blocks: &[LoggedBlock]) -> RecentBlocks {
        let runs = blocks.chunk_by(|left, right| run_number(left.index) == run_number(right.index));
        RecentBlocks {
            runs: runs.map(Arc::from).collect(),
        }
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &LoggedBlock> + Clone {
        self.runs.iter().flat_map(|run| run.iter())
    }

    /// Returns the blocks at `index`. A snapshot can have the same index as an entry of the log.
    pub(crate) fn at_index(&self, index: Index) -> impl Iterator<Item = &LoggedBlock> + Clone {
        self.runs
            .iter()
            .filter(move |run| run_number(run[0].index) == run_number(index))
            .flat_map(|run| run.iter())
            .filter(move |block| block.index == index)
    }

    pub(crate) fn count(&self) -> usize {
        self.runs.iter().map(|run| run.len()).sum()
    }

    /// Shares the memory of each run that `pool` has already, and adds the other runs to `pool`.
    pub(super) fn share_with(&mut self, pool: &mut SlicePool<LoggedBlock>) {
        for run in &mut self.runs {
            pool.share(run);
        }
    }
}

fn run_number(index: Index) -> u64 {
    index.0 / RUN_INDEX_COUNT
}

/// A set of slices, with which equal slices are kept in memory only once.
#[derive(Debug)]
pub(super) struct SlicePool<T> {
    slices: HashSet<Arc<[T]>>,
}

impl<T: Eq + Hash> SlicePool<T> {
    pub(super) fn new() -> SlicePool<T> {
        SlicePool {
            slices: HashSet::new(),
        }
    }

    /// Replaces `slice` with an equal one of the pool, or adds it to the pool.
    pub(super) fn share(&mut self, slice: &mut Arc<[T]>) {
        if let Some(known) = self.slices.get(&**slice) {
            *slice = Arc::clone(known);
        } else {
            self.slices.insert(Arc::clone(slice));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload;
    use crate::raft::Term;

    fn blocks(indexes: impl IntoIterator<Item = u64>, term: u64) -> Vec<LoggedBlock> {
        let blocks = indexes.into_iter().map(|index| LoggedBlock {
            number: index,
            hash: payload::Hash::default(),
            parent_hash: payload::Hash::default(),
            index: Index(index),
            term: Term(term),
            in_snapshot: false,
            timestamp: None,
        });
        blocks.collect()
    }

    #[test]
    fn overlapping_logs_share_their_common_runs_and_keep_their_own_blocks() {
        let mut pool = SlicePool::new();
        let mut added_counts = Vec::new();
        for log in [blocks(0..1280, 1), blocks(100..1300, 1), blocks(0..256, 2)] {
            let earlier_count = pool.slices.len();
            let mut recent = RecentBlocks::new(&log);
            recent.share_with(&mut pool);
            added_counts.push(pool.slices.len() - earlier_count);

            assert!(recent.iter().eq(&log));
            assert_eq!(recent.count(), log.len());
            assert!(recent.runs.iter().all(|run| Arc::strong_count(run) == 2));
        }
        assert_eq!(added_counts, [10, 2, 2]);
    }

    #[test]
    fn blocks_are_found_by_index_in_any_order() {
        let recent = RecentBlocks::new(&blocks([300].into_iter().chain(1..400), 1));
        let counts = [0, 127, 128, 300, 400].map(|index| recent.at_index(Index(index)).count());
        assert_eq!(counts, [0, 1, 1, 2, 0]);
    }
}
