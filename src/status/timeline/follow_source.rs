//! Tells an op-node that has not reached its follow source from one that is about to derive.
//!
//! Both report a safe head, and zeros in `pending_safe_l2` and `current_l1`, and no RPC method shows
//! `--l2.follow.source`. Either of two facts shows that op-node has the flag:
//!
//! - It stays in that state although it receives an L1 block, which starts the derivation of any
//!   other op-node. (op-node/rollup/driver/sync_deriver.go OnL1Unsafe, SyncStep)
//! - The leader sequences without deriving, and the standbys are taken to be deployed alike. A
//!   standby that lacks the flag all the same is misjudged between the end of its client's sync and
//!   the next L1 block.

use std::collections::BTreeMap;

use crate::status::cluster_view::ClusterView;
use crate::status::observation::{Backend, Derivation, Observations, ServerKey};

/// The op-nodes whose derivation has not started.
#[derive(Debug, Default)]
pub(super) struct FollowSourceTracker {
    /// The number of the L1 head that each had when it was first seen in that state.
    first_l1_numbers: BTreeMap<ServerKey, u64>,
}

impl FollowSourceTracker {
    /// Records a sample, and marks the op-nodes in it that are known to lack their follow source.
    pub(super) fn record(&mut self, observations: &mut Observations) {
        let is_flag_in_use = sequences_without_derivation(observations);
        for server in observations.all_servers_mut() {
            let key = server.key();
            let Backend::Responding(op_node) = &mut server.op_node else {
                continue;
            };
            if op_node.derivation != Derivation::NotStarted {
                self.first_l1_numbers.remove(&key);
                continue;
            }
            // An op-node that has just started has no L1 head until its first poll.
            let l1_number = op_node.l1_head.map_or(0, |head| head.number);
            let first_number = *self.first_l1_numbers.entry(key).or_insert(l1_number);
            if is_flag_in_use || l1_number > first_number {
                op_node.derivation = Derivation::SourceNotReached;
            }
        }
    }
}

/// Returns whether the leader's op-node is sequencing, and does not derive.
fn sequences_without_derivation(observations: &Observations) -> bool {
    let leader = ClusterView::new(observations).leader;
    let op_node = leader.and_then(|leader| leader.op_node.status());
    op_node.is_some_and(|op_node| {
        op_node.is_sequencing == Some(true)
            && matches!(
                op_node.derivation,
                Derivation::Following | Derivation::NotStarted
            )
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::tests::builder::{Cluster, block};

    /// Returns the stage of c after a sample for each pair of its reported stage and its L1 head.
    fn stage_after(leader: Derivation, samples: &[(Derivation, u64)]) -> Derivation {
        let mut tracker = FollowSourceTracker::default();
        let mut result = Derivation::Running;
        for &(derivation, l1_number) in samples {
            let mut cluster = Cluster::healthy()
                .derivation("a", leader)
                .derivation("c", derivation)
                .op_node("c", |op_node| op_node.l1_head = Some(block(l1_number)));
            tracker.record(&mut cluster.0);
            result = cluster.0.servers[2].op_node.status().unwrap().derivation;
        }
        result
    }

    #[test]
    fn standby_is_taken_to_have_the_follow_source_of_the_sequencer() {
        use Derivation::{AwaitingClientSync, Following, NotStarted, Running, SourceNotReached};
        for (leader, standby, expected) in [
            (Following, NotStarted, SourceNotReached),
            (NotStarted, NotStarted, SourceNotReached),
            (Running, NotStarted, NotStarted),
            (Following, AwaitingClientSync, AwaitingClientSync),
        ] {
            assert_eq!(stage_after(leader, &[(standby, 7)]), expected);
        }
    }

    #[test]
    fn only_an_l1_block_after_the_end_of_the_sync_shows_a_follow_source() {
        use Derivation::{AwaitingClientSync, NotStarted, Running, SourceNotReached};
        for (samples, expected) in [
            ([(NotStarted, 7), (NotStarted, 7)], NotStarted),
            ([(NotStarted, 7), (NotStarted, 8)], SourceNotReached),
            ([(AwaitingClientSync, 7), (NotStarted, 8)], NotStarted),
        ] {
            assert_eq!(stage_after(Running, &samples), expected);
        }
    }
}
