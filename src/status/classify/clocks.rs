//! Finds the servers whose clocks differ from those of the others.
//!
//! A server's time is the `Date` header of its op-node's response, which a gateway may have set. A
//! difference is therefore never a problem by itself, and only explains other problems.
//!
//! A difference of more than 10 seconds is a note. Gossip rejects blocks that are more than 5
//! seconds in the future, so the next step names a clock that differs by more than that as a
//! possible cause. It does so if the chain is halted, or if that server lags or is unhealthy. If
//! that server is the leader, the step also names its clock when another server lags or is
//! unhealthy. If only two clocks are visible, either can be wrong, so both are named.

use std::fmt;

use crate::status::cluster_status::{BlockProduction, ClusterStatus, State};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{Observations, ServerKey, ServerObservation};
use crate::status::problem::{Age, ProblemCause};

/// The largest difference that cannot cause a fault. Gossip rejects a block that is more than 5 s in
/// the future. (op-node/p2p/gossip.go BuildBlocksValidator)
const MAX_HARMLESS_SKEW_SECONDS: u64 = 5;
/// The largest difference that is not reported unless it may explain a fault.
const MAX_UNREPORTED_SKEW_SECONDS: u64 = 10;

/// The difference between one server's clock and the others'. It is displayed as a clause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClockSkew {
    pub server: ServerKey,
    /// This is negative if the server's clock is behind.
    pub seconds: i64,
    /// The other server, if only two clocks are visible. Either clock can then be wrong.
    pub only_peer: Option<ServerKey>,
}

impl fmt::Display for ClockSkew {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let server = self.server.as_str();
        let size = Age(self.seconds.unsigned_abs());
        match &self.only_peer {
            Some(peer) => write!(
                f,
                "the clocks of {server} and {} seem to differ by {size}",
                peer.as_str()
            ),
            None if self.seconds < 0 => {
                write!(
                    f,
                    "the clock of {server} seems to be {size} behind the others"
                )
            }
            None => write!(
                f,
                "the clock of {server} seems to be {size} ahead of the others"
            ),
        }
    }
}

/// Returns the differences that are worth a note even in a healthy cluster.
pub(super) fn find_large_skews(observations: &Observations) -> Vec<ClockSkew> {
    find_skews(observations, MAX_UNREPORTED_SKEW_SECONDS)
}

/// Returns the largest difference that may have caused the halt or a problem in `status`.
pub(crate) fn find_suspect_clock(
    observations: &Observations,
    status: &ClusterStatus,
) -> Option<ClockSkew> {
    if status.state == State::SplitBrain {
        return None;
    }
    let leader = ClusterView::new(observations)
        .leader
        .map(ServerObservation::key);
    let mut skews = find_skews(observations, MAX_HARMLESS_SKEW_SECONDS);
    if status.production != BlockProduction::Halted {
        // The leader's clock dates the blocks, so its error shows as a fault of the other servers.
        skews.retain(|skew| {
            status.problems.iter().any(|problem| {
                can_clock_cause(&problem.cause)
                    && (skew.only_peer.is_some()
                        || problem.servers.contains(&skew.server)
                        || leader.as_ref() == Some(&skew.server))
            })
        });
    }
    skews
        .into_iter()
        .max_by_key(|skew| skew.seconds.unsigned_abs())
}

/// Returns whether `cause` can result from blocks that seem too new or too old.
fn can_clock_cause(cause: &ProblemCause) -> bool {
    matches!(
        cause,
        ProblemCause::ServerUnhealthy
            | ProblemCause::OpNodeBehind { .. }
            | ProblemCause::RecentBlockMissing
            | ProblemCause::GossipMissing
            | ProblemCause::BlocksNotPropagating
            | ProblemCause::CatchingUp { .. }
            | ProblemCause::FallingBehind { .. }
    )
}

/// Returns the clocks that differ from the median by more than `max_seconds`. Of two middle values,
/// the one that is closer to the local clock counts as the median.
fn find_skews(observations: &Observations, max_seconds: u64) -> Vec<ClockSkew> {
    let mut offsets: Vec<(i64, ServerKey)> = observations
        .all_servers()
        .filter_map(|server| Some((server.op_node.status()?.clock_offset_seconds?, server.key())))
        .collect();
    offsets.sort_by_key(|(offset, _)| *offset);
    let middle_indexes = [offsets.len().saturating_sub(1) / 2, offsets.len() / 2];
    let median = middle_indexes
        .into_iter()
        .filter_map(|index| Some(offsets.get(index)?.0))
        .min_by_key(|offset| offset.unsigned_abs());
    let Some(median) = median else {
        return Vec::new();
    };
    let only_peer = offsets
        .iter()
        .find(|(offset, _)| offsets.len() == 2 && *offset == median)
        .map(|(_, server)| server.clone());
    offsets
        .into_iter()
        .map(|(offset, server)| ClockSkew {
            server,
            seconds: offset.saturating_sub(median),
            only_peer: only_peer.clone(),
        })
        .filter(|skew| skew.seconds.unsigned_abs() > max_seconds)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::status::tests::builder::{ALL, Cluster, key};

    fn with_offsets(offsets: &[i64]) -> Cluster {
        let mut cluster = Cluster::healthy().with_members_file();
        for (id, offset) in ALL.into_iter().zip(offsets) {
            cluster = cluster.op_node(id, |node| node.clock_offset_seconds = Some(*offset));
        }
        cluster
    }

    fn suspect(cluster: &Cluster) -> Option<ServerKey> {
        Some(find_suspect_clock(&cluster.0, &cluster.status())?.server)
    }

    #[test]
    fn clocks_are_compared_with_each_other_and_not_with_the_local_one() {
        for (offsets, expected) in [
            (&[0, -50, 1][..], Some(("b", -50))),
            (&[600, 600, 611], Some(("c", 11))),
            (&[0, i64::MIN, 1], Some(("b", i64::MIN))),
            (&[0, 0, 10], None),
            (&[600, 600, 600], None),
            (&[600], None),
            (&[], None),
        ] {
            let expected = expected.map(|(id, seconds)| ClockSkew {
                server: key(id),
                seconds,
                only_peer: None,
            });
            let skews = find_large_skews(&with_offsets(offsets).0);
            assert_eq!(skews, Vec::from_iter(expected), "{offsets:?}");
        }
    }

    #[test]
    fn neither_of_two_clocks_is_blamed() {
        let skews = find_large_skews(&with_offsets(&[50, 0]).0);
        assert_eq!(
            skews.iter().map(ToString::to_string).collect::<Vec<_>>(),
            ["the clocks of a and b seem to differ by 50s"]
        );
    }

    #[test]
    fn difference_alone_changes_no_result() {
        assert_eq!(
            with_offsets(&[0, -50, 0]).status(),
            with_offsets(&[0, 0, 0]).status()
        );
    }

    #[test]
    fn clock_is_suspected_only_of_faults_that_it_can_cause() {
        let follower = with_offsets(&[0, -7, 0]);
        assert_eq!(suspect(&follower.clone().behind("b", 20)), Some(key("b")));
        assert_eq!(suspect(&follower.clone().halted()), Some(key("b")));
        assert_eq!(suspect(&follower.clone().behind("c", 20)), None);
        assert_eq!(suspect(&follower.paused(&["b"])), None);

        let leader = with_offsets(&[-50, 0, 0]);
        assert_eq!(suspect(&leader.unhealthy(&["b", "c"])), Some(key("a")));
        assert_eq!(suspect(&with_offsets(&[0, -5, 0]).halted()), None);
    }
}
