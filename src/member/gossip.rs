//! Decides when the leader's blocks must arrive by gossip, and which followers can show that.
//! [`arrivals`](super::arrivals) decides it for one follower.
//!
//! To move leadership away from a leader that publishes no blocks, `transfer` and `drain` wait for
//! a moment at which a watcher has brought one follower up to date. After the transfer, `drain`
//! checks the other followers under the new leader. A dry run cannot make that check.

use std::time::Duration;

use super::situation::{Situation, Step};
use super::{Obstacle, Request, Risk};
use crate::status::observation::{Identity, ServerObservation};

/// The time in which a watcher supplies a block. It covers two replays, or one on a busy host.
pub(super) const MAX_WATCHER_DELAY: Duration = Duration::from_secs(12);

/// Whether the leader's blocks arrive by gossip.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Propagation {
    Confirmed,
    Failed,
    /// Too many queries were rejected, lost or slow. Another attempt may reach a result.
    Incomplete,
    /// The cluster has no new blocks, or no follower whose blocks can be seen.
    Unknown,
}

impl Propagation {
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
        } else if results
            .iter()
            .any(|(_, result)| *result == Propagation::Incomplete)
        {
            Propagation::Incomplete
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

impl<'a> Situation<'a> {
    /// Returns the followers that should be seen to receive the leader's next blocks by gossip.
    pub(super) fn gossip_receivers(&self) -> Vec<&'a ServerObservation> {
        let mut followers = self.followers_of_current_chain();
        followers.retain(|follower| can_show_gossip(follower));
        followers
    }

    /// Returns whether a rejected or timed-out query hides a follower from the gossip check.
    pub(super) fn has_lost_gossip_receiver(&self) -> bool {
        let mut followers = self.followers_of_current_chain().into_iter();
        followers.any(|follower| !can_show_gossip(follower) && follower.has_lost_query())
    }

    /// Returns the other members, if the leader produces blocks that gossip accepts.
    fn followers_of_current_chain(&self) -> Vec<&'a ServerObservation> {
        // The blocks of a chain that catches up can be too old for gossip, which rejects them after
        // 60 s. (op-node/p2p/gossip.go BuildBlocksValidator)
        if self.produced_block().is_none() || self.view.observations.chain.is_head_old() {
            return Vec::new();
        }
        self.view
            .servers()
            .filter(|server| server.id != self.leader.id && server.member.is_some())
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
    use super::Propagation::{Confirmed, Failed, Incomplete, Unknown};
    use super::*;
    use crate::member::tests::{drain, evaluate, standby_site, transfer, visible};
    use crate::status::observation::{Backend, NoResponse};

    #[test]
    fn any_follower_can_confirm_gossip_but_only_a_witness_can_disprove_it() {
        for (witness, other, expected) in [
            (Failed, Confirmed, Confirmed),
            (Failed, Unknown, Failed),
            (Unknown, Failed, Unknown),
            (Failed, Incomplete, Incomplete),
            (Incomplete, Confirmed, Confirmed),
        ] {
            let results = [("b", witness), ("c", other)];
            assert_eq!(
                Propagation::from_followers(&results, &["b".to_owned()]),
                expected
            );
        }
    }

    #[test]
    fn follower_behind_a_failing_gateway_is_lost_unlike_one_with_a_private_port() {
        for (reason, is_derived, expected) in [
            (NoResponse::HttpStatus(429), true, true),
            (NoResponse::ConnectionFailed, false, true),
            (NoResponse::Timeout, false, true),
            (NoResponse::Timeout, true, false),
            (NoResponse::Refused, false, false),
        ] {
            let cluster = visible().server("b", |server| {
                server.rpc.is_derived = is_derived;
                server.conductor = Err(reason);
                server.op_node = Backend::NotVisible;
            });
            evaluate(&cluster, |situation| {
                assert_eq!(situation.has_lost_gossip_receiver(), expected);
            });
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
