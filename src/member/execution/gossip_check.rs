//! Runs the gossip check once for each leader, and acts on its result.
//!
//! The check follows every transfer. `transfer` and `drain` also run it if leadership does not have
//! to move, so that repeating a failed command does not hide the fault.
//!
//! - It passes if one follower has received every block in time, for 6 seconds and at least three
//!   blocks.
//! - It fails if blocks have been more than 3 seconds late three times, at every follower that can
//!   be observed.
//! - It is undecided if rejected or slow queries have prevented a result for 30 seconds plus eight
//!   block times. Leadership then stays where it is.
//!
//! Gossip is listed as not checked after a halt, while the chain catches up, and if no follower's
//! blocks are visible. The drain of a follower skips the check if that server is down.

use std::time::Instant;

use super::gossip_probe::measure_propagation;
use super::{Event, Progress, Run, Unchecked};
use crate::member::Obstacle;
use crate::member::gossip::Propagation;
use crate::member::situation::{Situation, Step};

/// The result of watching the blocks of one leader.
pub(super) struct GossipResult {
    pub leader: String,
    pub propagation: Propagation,
}

impl Run<'_> {
    /// Fails if the leader's blocks reach no follower by gossip. The first call for a leader takes
    /// several block times, and therefore only asks for a new observation.
    pub(super) fn check_gossip(
        &mut self,
        situation: &Situation<'_>,
        witness_ids: &[String],
    ) -> Result<Option<Progress>, Obstacle> {
        match self.known_propagation(situation) {
            None => {
                self.watch_gossip(situation, witness_ids);
                return Ok(Some(Progress::Continue));
            }
            Some(Propagation::Failed) => {
                return Err(Obstacle::BlocksNotPropagating(situation.leader.id.clone()));
            }
            Some(Propagation::Incomplete) if !situation.waives_gossip(&self.request) => {
                return Err(Obstacle::GossipUndecided(situation.leader.id.clone()));
            }
            Some(Propagation::Incomplete | Propagation::Unknown) => {
                self.report.note_unchecked(Unchecked::Propagation);
            }
            Some(Propagation::Confirmed) => {}
        }
        Ok(None)
    }

    /// Fails with `refusal`, unless the followers lag because the leader publishes nothing. In that
    /// case, returns the transfer that ends the lag, or fails with that cause. Returns `None` just
    /// after watching the leader's blocks, because `situation` is then too old to choose a target.
    pub(super) fn reconsider(
        &mut self,
        situation: &Situation<'_>,
        refusal: Obstacle,
    ) -> Result<Option<Step>, Obstacle> {
        let Some(cause) = situation.blame_leader(&self.request, &refusal) else {
            return Err(refusal);
        };
        let must_watch = self.known_propagation(situation).is_none();
        if must_watch {
            self.watch_gossip(situation, &situation.gossip_witness_ids(&self.request));
        }
        match self.known_propagation(situation) {
            Some(Propagation::Failed) if must_watch => Ok(None),
            Some(Propagation::Failed) => situation
                .replace_silent_leader(&refusal)
                .map(Some)
                .ok_or(cause),
            _ => Err(refusal),
        }
    }

    pub(super) fn known_propagation(&self, situation: &Situation<'_>) -> Option<Propagation> {
        let gossip = self.gossip.as_ref()?;
        (gossip.leader == situation.leader.id).then_some(gossip.propagation)
    }

    /// Records whether the leader's blocks arrive by gossip. Nothing is watched without a witness.
    fn watch_gossip(&mut self, situation: &Situation<'_>, witness_ids: &[String]) {
        let leader = situation.leader.id.clone();
        let mut propagation = Propagation::Unknown;
        if !witness_ids.is_empty() {
            (self.on_event)(Event::WatchingGossip(&leader));
            propagation = measure_propagation(self.connection, situation, witness_ids);
            self.step_started = Instant::now();
        }
        self.gossip = Some(GossipResult {
            leader,
            propagation,
        });
    }
}
