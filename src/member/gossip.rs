//! Decides whether the leader's blocks reach its followers by gossip.
//!
//! A follower without gossip still gets the blocks from its watcher, so their arrival proves
//! nothing. But a watcher pauses for 5 s after each replay. It can therefore deliver one block in
//! time, but not the block that the leader produces next.

use std::time::Duration;

use super::situation::{Situation, Step};
use super::{Obstacle, Request, Risk};
use crate::status::observation::{Identity, ServerObservation};

/// The time in which a block must reach a follower.
pub(super) const MAX_GOSSIP_DELAY: Duration = Duration::from_secs(3);
/// The time in which a watcher supplies a block. It covers two replays, or one on a busy host.
pub(super) const MAX_WATCHER_DELAY: Duration = Duration::from_secs(12);
/// The number of timely blocks in a row that prove gossip, and of late blocks that disprove it.
const DECISIVE_BLOCK_COUNT: usize = 3;
/// The number of blocks with an unknown arrival after which a follower is no longer watched.
const MAX_UNKNOWN_COUNT: usize = 2;

/// The arrival of one block at one follower.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Arrival {
    Timely,
    Late,
    /// A query has failed, or the leader has produced no block.
    Unknown,
}

/// Whether the leader's blocks arrive by gossip.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Propagation {
    Confirmed,
    Failed,
    Unknown,
}

impl Propagation {
    /// Returns the result for one follower, or `None` if another block must be watched.
    pub(super) fn from_arrivals(arrivals: &[Arrival]) -> Option<Propagation> {
        if arrivals.ends_with(&[Arrival::Timely; DECISIVE_BLOCK_COUNT]) {
            Some(Propagation::Confirmed)
        } else if count_arrivals(arrivals, Arrival::Late) >= DECISIVE_BLOCK_COUNT {
            Some(Propagation::Failed)
        } else if count_arrivals(arrivals, Arrival::Unknown) >= MAX_UNKNOWN_COUNT {
            Some(Propagation::Unknown)
        } else {
            None
        }
    }

    /// Returns the result for the leader, from the id and the result of each follower. Any follower
    /// can show that the leader publishes its blocks, but only a witness can show the opposite.
    pub(super) fn from_followers(
        results: &[(&str, Propagation)],
        witness_ids: &[String],
    ) -> Propagation {
        if results
            .iter()
            .any(|(_, result)| *result == Propagation::Confirmed)
        {
            Propagation::Confirmed
        } else if witness_ids
            .iter()
            .any(|id| results.contains(&(id.as_str(), Propagation::Failed)))
        {
            Propagation::Failed
        } else {
            Propagation::Unknown
        }
    }
}

fn count_arrivals(arrivals: &[Arrival], kind: Arrival) -> usize {
    arrivals.iter().filter(|arrival| **arrival == kind).count()
}

impl<'a> Situation<'a> {
    /// Returns the followers that should receive the leader's next blocks by gossip.
    pub(super) fn gossip_receivers(&self) -> Vec<&'a ServerObservation> {
        // The blocks of a chain that catches up can be too old for gossip, which rejects them after
        // 60 s. (op-node/p2p/gossip.go BuildBlocksValidator)
        if self.produced_block().is_none() || self.view.observations.chain.is_head_old() {
            return Vec::new();
        }
        self.view
            .servers()
            .filter(|server| server.id != self.leader.id && can_show_gossip(server))
            .collect()
    }

    /// Returns the ids of the voters whose lag counts against a leader that this command has not
    /// chosen. The server that `request` names may be the one that needs a repair.
    pub(super) fn gossip_witness_ids(&self, request: &Request) -> Vec<String> {
        self.view
            .voters()
            .filter(|voter| request.id() != Some(&voter.id))
            .map(|voter| voter.id.clone())
            .collect()
    }

    /// Returns whether `request` needs a leader that publishes its blocks, even if no call remains.
    /// Otherwise, repeating a failed transfer or drain would report success.
    pub(super) fn requires_gossip(&self, request: &Request) -> bool {
        if self.is_paused() {
            return false;
        }
        match request {
            Request::Transfer(_) => true,
            Request::Drain(id) => {
                let is_down = self
                    .member(id)
                    .is_ok_and(|server| self.view.is_down(server));
                !is_down && !self.waives_gossip(request)
            }
            Request::Add(_) | Request::SetAddress(_) | Request::Remove { .. } => false,
        }
    }

    /// Returns whether the operator has accepted that the followers may lack blocks.
    pub(super) fn waives_gossip(&self, request: &Request) -> bool {
        matches!(request, Request::Drain(_)) && self.allowed.contains(&Risk::LastPeer)
    }

    /// Returns the obstacle that replaces `refusal` if the leader publishes no blocks, or `None` if
    /// the lag of a follower cannot be the reason for `refusal`.
    pub(super) fn blame_leader(&self, request: &Request, refusal: &Obstacle) -> Option<Obstacle> {
        let mut followers = self.gossip_receivers();
        match refusal {
            Obstacle::LastPeer(_) | Obstacle::NoStandby(_) => {}
            Obstacle::NotReady { id, .. } | Obstacle::LacksLeaderHead { id, .. } => {
                followers.retain(|follower| follower.id == *id);
            }
            _ => return None,
        }
        let may_lag = followers.iter().any(|follower| {
            self.misses_blocks(follower)
                || follower.missing_leader_head.is_some()
                || follower.is_healthy() == Some(false)
        });
        if !may_lag {
            return None;
        }
        let leader = self.leader.id.clone();
        Some(match request {
            Request::Drain(id) if *id != leader => Obstacle::BlocksNotPropagating(leader),
            _ => Obstacle::NoFollowerAtHead(leader),
        })
    }

    /// Returns the transfer with which the drain of a leader that publishes no blocks can begin
    /// despite `refusal`. Two watchers rarely have the head at the same moment, so one ready follower
    /// is enough. The drain checks the peers again under the new leader.
    pub(super) fn replace_silent_leader(&self, refusal: &Obstacle) -> Option<Step> {
        let is_drained = matches!(refusal, Obstacle::LastPeer(id) if *id == self.leader.id);
        if !is_drained || !self.view.voters().all(can_show_gossip) {
            return None;
        }
        self.decide(&Request::Transfer(None), None).ok()
    }
}

/// Returns whether `server` is a member whose new blocks can be seen, and come from the leader.
fn can_show_gossip(server: &ServerObservation) -> bool {
    let is_visible = match server.op_node.status() {
        Some(op_node) => !op_node.is_on_other_branch,
        None => server.response().is_some() && server.identity != Identity::Guessed,
    };
    is_visible && server.member.is_some() && !server.has_failed_backend()
}

#[cfg(test)]
mod tests {
    use super::Propagation::{Confirmed, Failed, Unknown};
    use super::*;
    use crate::member::tests::{drain, evaluate, standby_site, transfer, visible};

    #[test]
    fn gossip_may_be_late_twice_but_a_watcher_is_late_again_and_again() {
        use Arrival::{Late, Timely};

        for (arrivals, expected) in [
            (vec![Timely, Timely], None),
            (vec![Late, Late, Arrival::Unknown], None),
            (vec![Late, Late, Timely, Timely, Timely], Some(Confirmed)),
            (vec![Timely, Late, Timely, Late, Timely, Late], Some(Failed)),
            (vec![Arrival::Unknown; 2], Some(Unknown)),
        ] {
            assert_eq!(
                Propagation::from_arrivals(&arrivals),
                expected,
                "{arrivals:?}"
            );
        }
    }

    #[test]
    fn any_follower_can_confirm_gossip_but_only_a_witness_can_disprove_it() {
        for (witness, other, expected) in [
            (Failed, Confirmed, Confirmed),
            (Failed, Unknown, Failed),
            (Unknown, Failed, Unknown),
        ] {
            let results = [("b", witness), ("c", other)];
            assert_eq!(
                Propagation::from_followers(&results, &["b".to_owned()]),
                expected
            );
        }
    }

    #[test]
    fn stopped_server_and_standby_site_are_drained_without_gossip() {
        for (cluster, expected) in [
            (visible(), true),
            (visible().down("c"), false),
            (standby_site(), false),
        ] {
            assert_eq!(
                evaluate(&cluster, |situation| situation.requires_gossip(&drain("c"))),
                expected
            );
        }
    }

    #[test]
    fn leader_is_suspected_only_of_a_refusal_that_lag_explains() {
        let lagging = visible().behind("b", 9).behind("c", 9);
        let without_successor = Some(Obstacle::NoFollowerAtHead("a".to_owned()));
        for (cluster, request, expected) in [
            (lagging.clone(), drain("a"), without_successor.clone()),
            (lagging.clone(), transfer("b"), without_successor),
            (
                lagging.clone(),
                drain("b"),
                Some(Obstacle::BlocksNotPropagating("a".to_owned())),
            ),
            (lagging.down("c"), drain("a"), None),
            (visible().behind("c", 9).paused(&["b"]), transfer("b"), None),
        ] {
            evaluate(&cluster, |situation| {
                let refusal = situation.decide(&request, None).unwrap_err();
                assert_eq!(
                    situation.blame_leader(&request, &refusal),
                    expected,
                    "{refusal}"
                );
            });
        }
    }

    #[test]
    fn drain_of_a_silent_leader_begins_as_soon_as_one_follower_is_ready() {
        let one_behind = visible().behind("c", 9);
        for (cluster, id, expected) in [
            (one_behind.clone(), "a", true),
            (one_behind.clone(), "b", false),
            (one_behind.behind("b", 9), "a", false),
            (visible().down("c"), "a", false),
        ] {
            evaluate(&cluster, |situation| {
                let refusal = situation.decide(&drain(id), None).unwrap_err();
                let step = situation.replace_silent_leader(&refusal);
                assert_eq!(step.is_some(), expected, "{refusal}");
            });
        }
    }
}
