//! Tells from a series of samples whether the chain advances.
//!
//! Durations are measured by elapsed time and ages by the clock of the responding server, because
//! the local clock may be wrong.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::status::observation::{ChainProgress, OpNodeObservation};

/// The longest block time of any chain, which applies if no op-node reports one.
pub(in crate::status) const DEFAULT_BLOCK_TIME: Duration = Duration::from_secs(12);
/// The delay that is tolerated for a block, which covers gossip and the one-second resolution of
/// HTTP's `Date` header.
const TOLERANCE: Duration = Duration::from_secs(1);
/// A new head that is older than this may be history that an op-node is syncing.
const MAX_RECENT_AGE_SECONDS: i64 = 60;

/// The highest head that was seen so far, and when it appeared.
#[derive(Debug)]
pub(in crate::status) struct ProgressTracker {
    failover: Duration,
    /// The first head that each op-node has reported.
    first_heads: BTreeMap<String, u64>,
    highest_number: Option<u64>,
    /// The time since the start of the watch at which `highest_number` was first seen.
    highest_since: Duration,
    /// Whether an op-node was seen to advance to `highest_number`.
    has_advanced: bool,
    /// The time at which any op-node last reported a head.
    last_seen: Option<Duration>,
}

impl ProgressTracker {
    pub(in crate::status) fn new(failover: Duration) -> ProgressTracker {
        ProgressTracker {
            failover,
            first_heads: BTreeMap::new(),
            highest_number: None,
            highest_since: Duration::ZERO,
            has_advanced: false,
            last_seen: None,
        }
    }

    /// Records the head of the op-node `key` at the time `now`.
    pub(in crate::status) fn record(&mut self, key: &str, number: u64, now: Duration) {
        let is_first_response = !self.first_heads.contains_key(key);
        self.first_heads.entry(key.to_owned()).or_insert(number);
        self.last_seen = Some(now);
        if Some(number) > self.highest_number {
            self.highest_number = Some(number);
            self.highest_since = now;
            // An op-node that responds for the first time may just be ahead of the others.
            self.has_advanced = !is_first_response;
        }
    }

    /// Returns whether `number` is above the first head of the op-node `key`.
    pub(in crate::status) fn is_above_first_head(&self, key: &str, number: u64) -> bool {
        self.first_heads
            .get(key)
            .is_some_and(|first| number > *first)
    }

    /// Returns for how long no higher head has appeared.
    pub(in crate::status) fn unchanged_for(&self, now: Duration) -> Duration {
        now.saturating_sub(self.highest_since)
    }

    /// Returns the progress of the chain. `op_nodes` are those of the latest sample.
    pub(in crate::status) fn progress(
        &self,
        op_nodes: &[&OpNodeObservation],
        block_time: Duration,
        now: Duration,
    ) -> ChainProgress {
        let Some(highest) = op_nodes
            .iter()
            .max_by_key(|op_node| op_node.unsafe_head.number)
        else {
            // If only the leader's op-node is visible, none is during a leadership transfer.
            let may_return = self
                .last_seen
                .is_some_and(|seen| now.saturating_sub(seen) <= self.failover);
            return if may_return {
                ChainProgress::Undecided
            } else {
                ChainProgress::Unknown
            };
        };
        let age = highest.age_seconds(&highest.unsafe_head);
        if op_nodes
            .iter()
            .any(|op_node| is_fresh_sequencer(op_node, block_time))
        {
            return ChainProgress::Advancing;
        }
        if highest.unsafe_head.number == 0
            && let Some(age @ ..0) = age
        {
            return ChainProgress::BeforeGenesis {
                starts_in_seconds: age.saturating_neg(),
            };
        }

        let unchanged_for = self.unchanged_for(now);
        if self.has_advanced && unchanged_for <= block_time + TOLERANCE {
            let has_sequencer = op_nodes
                .iter()
                .any(|op_node| op_node.is_sequencing == Some(true));
            let is_old = age.is_some_and(|age| age > MAX_RECENT_AGE_SECONDS);
            return if is_old && !has_sequencer {
                ChainProgress::Syncing
            } else {
                ChainProgress::Advancing
            };
        }
        if unchanged_for > block_time + self.failover {
            ChainProgress::Stalled
        } else {
            ChainProgress::Undecided
        }
    }
}

/// Returns whether an op-node is an active sequencer whose next block is not overdue. A fresh head
/// alone proves nothing, because its sequencer may have just stopped.
fn is_fresh_sequencer(op_node: &OpNodeObservation, block_time: Duration) -> bool {
    let Some(age) = op_node.age_seconds(&op_node.unsafe_head) else {
        return false;
    };
    let max_distance = if age < 0 {
        TOLERANCE
    } else {
        block_time + TOLERANCE
    };
    op_node.is_sequencing == Some(true) && age.unsigned_abs() <= max_distance.as_secs()
}

#[cfg(test)]
mod tests {
    use ChainProgress::{Advancing, BeforeGenesis, Stalled, Syncing, Undecided};

    use super::*;
    use crate::status::observation::BlockRef;

    fn follower(number: u64, age: i64) -> OpNodeObservation {
        OpNodeObservation {
            unsafe_head: BlockRef {
                number,
                timestamp: 1000 - age,
                ..BlockRef::default()
            },
            clock: Some(1000),
            is_sequencing: Some(false),
            ..OpNodeObservation::default()
        }
    }

    fn sequencer(number: u64, age: i64) -> OpNodeObservation {
        OpNodeObservation {
            is_sequencing: Some(true),
            ..follower(number, age)
        }
    }

    /// Returns the progress after samples of the form (second, key, op-node), for a block time of
    /// 2 s and a failover of 5 s.
    fn progress_after(samples: &[(u64, &str, OpNodeObservation)]) -> ChainProgress {
        let mut tracker = ProgressTracker::new(Duration::from_secs(5));
        for (second, key, op_node) in samples {
            tracker.record(
                key,
                op_node.unsafe_head.number,
                Duration::from_secs(*second),
            );
        }
        let (second, _, op_node) = samples.last().unwrap();
        tracker.progress(
            &[op_node],
            Duration::from_secs(2),
            Duration::from_secs(*second),
        )
    }

    #[test]
    fn one_sample_suffices_only_for_a_fresh_sequencer() {
        assert_eq!(progress_after(&[(0, "a", sequencer(9, 3))]), Advancing);
        assert_eq!(progress_after(&[(0, "a", sequencer(9, 4))]), Undecided);
        assert_eq!(progress_after(&[(0, "a", sequencer(9, -100))]), Undecided);
        assert_eq!(progress_after(&[(0, "a", follower(9, 0))]), Undecided);
    }

    #[test]
    fn chain_is_stalled_only_after_a_block_time_and_a_failover() {
        assert_eq!(
            progress_after(&[(0, "a", follower(9, 900)), (7, "a", follower(9, 907))]),
            Undecided
        );
        assert_eq!(
            progress_after(&[(0, "a", follower(9, 900)), (8, "a", follower(9, 908))]),
            Stalled
        );
    }

    #[test]
    fn advance_counts_only_for_a_block_time() {
        for (second, expected) in [(4, Advancing), (5, Undecided), (9, Stalled)] {
            let samples = [
                (0, "a", follower(9, 0)),
                (1, "a", follower(10, 0)),
                (second, "a", follower(10, 5)),
            ];
            assert_eq!(progress_after(&samples), expected);
        }
    }

    #[test]
    fn higher_head_of_a_new_op_node_is_no_advance_but_restarts_the_watch() {
        assert_eq!(
            progress_after(&[(0, "a", follower(9, 20)), (8, "b", follower(10, 20))]),
            Undecided
        );
    }

    #[test]
    fn old_blocks_count_only_with_an_active_sequencer() {
        assert_eq!(
            progress_after(&[(0, "a", follower(9, 900)), (1, "a", follower(50, 800))]),
            Syncing
        );
        assert_eq!(
            progress_after(&[(0, "a", sequencer(9, 900)), (1, "a", sequencer(50, 800))]),
            Advancing
        );
    }

    #[test]
    fn op_node_that_disappears_is_awaited_for_a_failover() {
        let mut tracker = ProgressTracker::new(Duration::from_secs(5));
        assert_eq!(
            tracker.progress(&[], DEFAULT_BLOCK_TIME, Duration::ZERO),
            ChainProgress::Unknown
        );
        tracker.record("a", 9, Duration::from_secs(2));
        for (second, expected) in [(7, Undecided), (8, ChainProgress::Unknown)] {
            assert_eq!(
                tracker.progress(&[], DEFAULT_BLOCK_TIME, Duration::from_secs(second)),
                expected
            );
        }
    }

    #[test]
    fn future_genesis_is_no_stall() {
        assert_eq!(
            progress_after(&[(0, "a", sequencer(0, -600)), (9, "a", sequencer(0, -591))]),
            BeforeGenesis {
                starts_in_seconds: 591
            }
        );
    }
}
