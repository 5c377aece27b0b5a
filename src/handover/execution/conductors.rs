//! Pauses and resumes the op-conductors during a handover, and asks them about their sequencers.
//!
//! Only the listed op-conductors are resumed. The output names each other voter, because a paused
//! voter can win an election and then halts the chain. If the URLs do not identify the followers,
//! it names every voter that may be missing.

use std::thread::sleep;
use std::time::Instant;

use super::{Handover, poll_until};
use crate::handover::initial_state::Side;
use crate::handover::nodes::Conductor;
use crate::handover::{Cause, Error, POLL_INTERVAL};
use crate::rpc::RpcError;

impl<'a> Handover<'a> {
    /// Returns the op-conductors of one side.
    pub(super) fn conductors(&self, side: Side) -> Vec<&'a Conductor> {
        debug_assert_eq!(self.nodes.conductors.len(), self.initial.conductors.len());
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
                self.pause(conductor)?;
            }
        }
        Ok(())
    }

    /// Resumes the op-conductors in `paused` that belong to the old cluster, after the handover has
    /// failed with `error`. Those of the new cluster would start a second sequencer.
    ///
    /// Returns `error`, together with the op-conductors that stay paused. One that was paused from
    /// the beginning is not resumed, because the operator may have paused it.
    pub(super) fn resume_old_cluster(&self, paused: &[&Conductor], error: Error) -> Error {
        let mut urls = Vec::new();
        for (conductor, initial) in self
            .conductors(Side::Old)
            .into_iter()
            .zip(self.initial.cluster(Side::Old))
        {
            let stays_paused = if paused.iter().any(|other| other.is_same_server(conductor)) {
                self.resume(conductor).is_err()
            } else {
                initial.is_paused
            };
            if stays_paused {
                urls.push(conductor.to_string());
            }
        }
        if urls.is_empty() {
            return error;
        }
        Error::LeftPaused {
            urls,
            error: Box::new(error),
        }
    }

    /// Returns whether the new sequencer's op-conductor says that it is no longer the leader.
    pub(super) fn has_new_leader_stepped_down(&self) -> bool {
        self.conductors(Side::New)
            .first()
            .is_some_and(|leader| matches!(leader.client().is_leader(), Ok(false)))
    }

    /// Returns the leader of the old cluster, if it reports that its op-node is sequencing.
    pub(super) fn find_old_leader_with_sequencer(&self) -> Option<&'a Conductor> {
        self.conductors(Side::Old)
            .into_iter()
            .find(|conductor| matches!(conductor.client().is_proxied_sequencer_active(), Ok(true)))
    }

    /// Waits until the new cluster can be resumed. All of its op-conductors must report a healthy
    /// sequencer, because they would stop an unhealthy one, and the old cluster must have no active
    /// sequencer.
    pub(super) fn wait_until_resumable(&self) -> Result<(), Cause> {
        if let Some(leader) = self.find_old_leader_with_sequencer() {
            return Err(Cause::OldLeaderSequencing {
                url: leader.to_string(),
            });
        }
        let deadline = Instant::now() + self.timeouts.health;
        for conductor in self.conductors(Side::New) {
            self.watcher.progress(&format!(
                "waiting until op-conductor at {conductor} reports a healthy sequencer"
            ));
            self.wait_until_healthy(conductor, deadline)?;
        }
        Ok(())
    }

    /// Resumes the op-conductors of the new sequencer, if it has any.
    pub(super) fn resume_new_cluster(&self) -> Result<(), RpcError> {
        for conductor in self.conductors(Side::New) {
            if conductor.client().is_paused()? {
                self.resume(conductor)?;
            }
        }
        Ok(())
    }

    /// Pauses an op-conductor. A failed call is no error if it has taken effect.
    fn pause(&self, conductor: &Conductor) -> Result<(), RpcError> {
        if let Err(error) = conductor.control.pause() {
            self.report(conductor, "conductor_pause", &error);
            if !self.takes_effect(&error, || {
                matches!(conductor.client().is_paused(), Ok(true))
            }) {
                return Err(error);
            }
        }
        self.report(conductor, "conductor_pause", "paused");
        Ok(())
    }

    /// Resumes an op-conductor. A failed call is no error if it has taken effect.
    fn resume(&self, conductor: &Conductor) -> Result<(), RpcError> {
        if let Err(error) = conductor.control.resume() {
            self.report(conductor, "conductor_resume", &error);
            if !self.takes_effect(&error, || {
                matches!(conductor.client().is_paused(), Ok(false))
            }) {
                return Err(error);
            }
        }
        self.report(conductor, "conductor_resume", "resumed");
        Ok(())
    }

    /// Returns whether the effect of a call that failed with `error` can be observed nevertheless.
    pub(super) fn takes_effect(&self, error: &RpcError, is_observed: impl Fn() -> bool) -> bool {
        if error.had_no_effect() {
            return is_observed();
        }
        poll_until(self.timeouts.for_delayed_effect(), is_observed)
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
}
