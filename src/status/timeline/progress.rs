//! Tells from a series of samples whether the chain advances.
//!
//! On a standby site, the active sequencer is outside the cluster and cannot be queried. It counts
//! as active only if a block is seen that was built during the check. Just after its start, op-node
//! can produce blocks while it still reports its old head, so the chain can look halted.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::status::observation::{ChainProgress, OpNodeObservation, ServerKey};

/// The longest block time of any chain, which applies if no op-node reports one.
pub(crate) const DEFAULT_BLOCK_TIME: Duration = Duration::from_secs(12);
/// The delay that is tolerated for a block, which covers gossip and the one-second resolution of
/// HTTP's `Date` header.
const TOLERANCE: Duration = Duration::from_secs(1);

/// The highest head that was seen so far, and when it appeared.
#[derive(Debug)]
pub(super) struct ProgressTracker {
    failover: Duration,
    /// The first head that each op-node has reported.
    first_heads: BTreeMap<ServerKey, u64>,
    highest_number: Option<u64>,
    /// The time since the start of the watch at which `highest_number` was first seen.
    highest_since: Duration,
    /// Whether an op-node was seen to advance to `highest_number`.
    has_advanced: bool,
    /// The time at which any op-node last reported a head.
    last_seen: Option<Duration>,
    /// The time at which a sequencer was last seen to be active, or else the start of the watch.
    sequencer_seen_at: Duration,
}

impl ProgressTracker {
    pub(super) fn new(failover: Duration) -> ProgressTracker {
        ProgressTracker {
            failover,
            first_heads: BTreeMap::new(),
            highest_number: None,
            highest_since: Duration::ZERO,
            has_advanced: false,
            last_seen: None,
            sequencer_seen_at: Duration::ZERO,
        }
    }

    /// Records the response of a server's op-node, and returns whether its head is above the first
    /// one that it has reported.
    pub(super) fn record(
        &mut self,
        key: ServerKey,
        op_node: &OpNodeObservation,
        now: Duration,
    ) -> bool {
        let number = op_node.unsafe_head.number;
        let is_first_response = !self.first_heads.contains_key(&key);
        self.last_seen = Some(now);
        if op_node.is_sequencing == Some(true) {
            self.sequencer_seen_at = now;
        }
        if Some(number) > self.highest_number {
            self.highest_number = Some(number);
            self.highest_since = now;
            // An op-node that responds for the first time may just be ahead of the others.
            self.has_advanced = !is_first_response;
        }
        number > *self.first_heads.entry(key).or_insert(number)
    }

    /// Returns whether the sample of the time `now` has brought a higher block.
    pub(super) fn has_just_advanced(&self, now: Duration) -> bool {
        self.has_advanced && self.highest_since == now
    }

    /// Returns the age of the `highest` head, which is at least the time for which it was watched.
    pub(super) fn head_age_seconds(&self, highest: &OpNodeObservation, now: Duration) -> i64 {
        let age = highest.age_seconds(&highest.unsafe_head).unwrap_or(0);
        age.max(whole_seconds(self.unchanged_for(now)))
    }

    /// Returns for how long no higher head has appeared.
    fn unchanged_for(&self, now: Duration) -> Duration {
        now.saturating_sub(self.highest_since)
    }

    /// Returns the progress of the chain. `op_nodes` are those of the latest sample.
    ///
    /// With a block time of 2 s and a failover of 5 s, a new block shows for 3 s that the chain
    /// advances. The chain is stalled once no higher head has appeared for more than 7 s, because
    /// the leader may fail just before its next block is due. In between, the progress is
    /// undecided.
    ///
    /// These times count from when the head was first seen, because a wrong clock would make its
    /// timestamp look old. Even a halt of an hour therefore takes 7 s to confirm. Op-nodes that are
    /// cut off from a working sequencer look stalled too, so a stall alone does not prove a halt.
    pub(super) fn progress(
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
            // After a leader has crashed, followers that lag keep importing its blocks. Only a
            // block from after the last sight of a sequencer proves that another one is active.
            let max_age = now.saturating_sub(self.sequencer_seen_at) + TOLERANCE;
            let is_old = age.is_some_and(|age| age > whole_seconds(max_age));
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

fn whole_seconds(duration: Duration) -> i64 {
    i64::try_from(duration.as_secs()).unwrap_or(i64::MAX)
}

/// Returns whether an op-node is an active sequencer whose next block is not overdue. This lets a
/// healthy cluster pass with one sample.
///
/// With a block time of 2 s, the head may be up to 3 s old, or 1 s in the future. A fresh head
/// alone proves nothing, because its sequencer may have just stopped. A sequencer that has hung
/// within those 3 s still passes. If the server's clock is missing or further off, the check waits
/// for a new block.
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
                ServerKey::Id((*key).to_owned()),
                op_node,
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
                (second, "a", follower(10, 3)),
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
    fn late_block_counts_only_if_no_known_sequencer_can_have_built_it() {
        for (second, expected) in [(2, Syncing), (9, Advancing)] {
            let samples = [(0, "a", follower(9, 8)), (second, "a", follower(10, 8))];
            assert_eq!(progress_after(&samples), expected);
        }
        let after_a_crash = [
            (0, "a", follower(9, 8)),
            (5, "b", sequencer(9, 8)),
            (9, "a", follower(10, 8)),
        ];
        assert_eq!(progress_after(&after_a_crash), Syncing);
    }

    #[test]
    fn op_node_that_disappears_is_awaited_for_a_failover() {
        let mut tracker = ProgressTracker::new(Duration::from_secs(5));
        assert_eq!(
            tracker.progress(&[], DEFAULT_BLOCK_TIME, Duration::ZERO),
            ChainProgress::Unknown
        );
        tracker.record(
            ServerKey::Id("a".to_owned()),
            &follower(9, 0),
            Duration::from_secs(2),
        );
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
