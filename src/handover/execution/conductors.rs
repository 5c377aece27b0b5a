//! Pauses and resumes the op-conductors during a handover, and uses them to fence the new
//! sequencer.

use std::thread::sleep;
use std::time::Instant;

use super::Handover;
use crate::handover::initial_state::Side;
use crate::handover::nodes::Conductor;
use crate::handover::{Cause, POLL_INTERVAL};
use crate::rpc::RpcError;

impl<'a> Handover<'a> {
    /// Returns the op-conductors of one side.
    fn conductors(&self, side: Side) -> Vec<&'a Conductor> {
        self.nodes
            .conductors
            .iter()
            .zip(&self.initial.conductors)
            .filter(|(_, state)| self.initial.side_of(state) == side)
            .map(|(conductor, _)| conductor)
            .collect()
    }

    /// Pauses the op-conductors of one side, so that they do not start or stop a sequencer. Those
    /// that were not paused before are added to `paused`.
    pub(super) fn pause_cluster(
        &self,
        side: Side,
        paused: &mut Vec<&'a Conductor>,
    ) -> Result<(), RpcError> {
        for conductor in self.conductors(side) {
            if !conductor.client().is_paused()? {
                // It is recorded first, because the call can take effect even if its response is
                // lost.
                paused.push(conductor);
                conductor.control.pause()?;
                self.report(conductor, "conductor_pause", "paused");
            }
        }
        Ok(())
    }

    /// Resumes the op-conductors in `paused` that belong to the old cluster. Those of the new
    /// cluster would start a second sequencer. Failures are only reported to the watcher.
    pub(super) fn resume_old_cluster(&self, paused: &[&Conductor]) {
        for conductor in self.conductors(Side::Old) {
            if !paused.iter().any(|other| other.is_same_server(conductor)) {
                continue;
            }
            match conductor.control.resume() {
                Ok(()) => self.report(conductor, "conductor_resume", "resumed"),
                Err(error) => self.report(conductor, "conductor_resume", error),
            }
        }
    }

    /// Resumes the op-conductors of the new cluster once all report a healthy sequencer. An
    /// op-conductor would stop a sequencer that it considers unhealthy.
    pub(super) fn resume_new_cluster(&self) -> Result<(), Cause> {
        let conductors = self.conductors(Side::New);
        let deadline = Instant::now() + self.timeouts.health;
        for conductor in &conductors {
            self.wait_until_healthy(conductor, deadline)?;
        }
        for conductor in conductors {
            if conductor.client().is_paused()? {
                conductor.control.resume()?;
                self.report(conductor, "conductor_resume", "resumed");
            }
        }
        Ok(())
    }

    /// Waits until an op-conductor reports its sequencer as healthy.
    fn wait_until_healthy(&self, conductor: &Conductor, deadline: Instant) -> Result<(), Cause> {
        loop {
            let cause = match conductor.client().is_sequencer_healthy() {
                Ok(true) => return Ok(()),
                Ok(false) => Cause::Unhealthy {
                    url: conductor.to_string(),
                },
                Err(error) => error.into(),
            };
            if self.watcher.is_interrupted() {
                return Err(Cause::Interrupted);
            }
            if Instant::now() > deadline {
                return Err(cause);
            }
            sleep(POLL_INTERVAL);
        }
    }

    /// Transfers leadership away from the new sequencer's op-conductor, and returns whether that
    /// succeeded. op-node publishes no block that its op-conductor does not accept.
    /// (op-node/rollup/sequencing/sequencer.go `onBuildSealed`)
    pub(super) fn fence_new_sequencer(&self) -> bool {
        // The preconditions have checked that the first op-conductor of a cluster is its leader.
        let conductors = self.conductors(Side::New);
        let [leader, followers @ ..] = conductors.as_slice() else {
            return false;
        };

        let has_successor = match leader.control.transfer_leadership() {
            Ok(()) => {
                self.report(leader, "conductor_transferLeader", "leadership transferred");
                // The leader responds when it has stepped down, which can be before its successor
                // has won. (hashicorp/raft raft.go leaderLoop)
                self.wait_for_leader_among(followers)
            }
            Err(error) => {
                self.report(leader, "conductor_transferLeader", error);
                // Leadership may have moved although the call failed.
                has_leader_among(followers)
            }
        };
        has_successor && matches!(leader.client().is_leader(), Ok(false))
    }

    /// Returns whether one of the `conductors` becomes the leader within the timeout.
    fn wait_for_leader_among(&self, conductors: &[&Conductor]) -> bool {
        let deadline = Instant::now() + self.timeouts.takeover;
        while !has_leader_among(conductors) {
            if Instant::now() >= deadline {
                return false;
            }
            sleep(POLL_INTERVAL);
        }
        true
    }
}

/// Queries the `conductors`, and returns whether one of them reports that it is the leader.
fn has_leader_among(conductors: &[&Conductor]) -> bool {
    conductors
        .iter()
        .any(|conductor| conductor.client().is_leader().unwrap_or(false))
}
