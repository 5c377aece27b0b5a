//! Follows the effect of the last call, and undoes a transfer that has halted the chain.

use std::thread::sleep;
use std::time::Instant;

use super::block_probe::BlockProbe;
use super::{CallRecord, Progress, Purpose, RETRY_INTERVAL, Run};
use crate::member::effect::Baseline;
use crate::member::situation::Situation;
use crate::member::{Obstacle, Request};
use crate::rpc::{MemberCall, MemberCallError};
use crate::status::classify;
use crate::status::cluster_status::BlockProduction;
use crate::status::observe::DEADLINE_SAMPLE_INTERVAL;

/// The last call, until an observation shows that the chain has survived the call.
pub(super) struct Pending {
    pub record: CallRecord,
    pub baseline: Baseline,
    /// The first block that was seen to be produced after the call.
    pub new_block: Option<u64>,
    /// Whether the call undoes a transfer.
    pub is_return: bool,
}

impl Pending {
    pub(super) fn is_transfer_to(&self, target: &str) -> bool {
        matches!(&self.record.call, MemberCall::Transfer { id, .. } if id == target)
    }

    /// Records an observation, and returns the first new block that it or an earlier one has shown.
    fn find_new_block(&mut self, situation: &Situation<'_>) -> Option<u64> {
        self.baseline.record(situation);
        self.new_block = self.new_block.or(self.baseline.find_new_block(situation));
        self.new_block
    }
}

impl Run<'_> {
    /// Checks the effect of the last call. Returns what is still awaited, or `None` once the next call
    /// can be decided.
    pub(super) fn follow_pending(
        &mut self,
        situation: &Situation<'_>,
    ) -> Result<Option<Progress>, Obstacle> {
        let Some(pending) = &mut self.pending else {
            return Ok(None);
        };
        let leader = &situation.leader.id;
        let mut has_new_sequencer = false;
        let mut failure = None;
        if let MemberCall::Transfer { id: target, .. } = &pending.record.call {
            // To drain or remove a server, any other leader will do. But after a timeout, the quorum
            // could then depend on a target that stores no entries.
            let needs_target = pending.is_return
                || pending.record.may_have_timed_out()
                || matches!(self.request, Request::Transfer(_));
            let has_moved = *leader != pending.record.leader && (leader == target || !needs_target);
            if has_moved {
                has_new_sequencer = !situation.is_paused();
            } else if pending.record.is_repeatable() {
                return Ok(None);
            } else if pending.record.error() == Some(MemberCallError::TransferInProgress) {
                failure = Some(Obstacle::TransferInProgress(pending.record.leader.clone()));
            } else {
                failure = Some(Obstacle::TransferFailed {
                    target: target.clone(),
                    leader: leader.clone(),
                });
            }
        }

        // A failure is reported only once it is known whether the chain has survived it.
        if has_new_sequencer || pending.baseline.was_producing() {
            if self.report.is_halted {
                return Err(failure.unwrap_or(Obstacle::NotProducing));
            }
            if pending.find_new_block(situation).is_none() || situation.produced_block().is_none() {
                return Ok(Some(Progress::Wait(Obstacle::NotProducing)));
            }
        }
        if let Some(failure) = failure {
            return Err(failure);
        }
        if pending.is_return {
            return Err(Obstacle::MovedBack {
                target: pending.record.leader.clone(),
                leader: leader.clone(),
            });
        }

        if has_new_sequencer {
            let witness_ids = pending.baseline.witness_ids.clone();
            return self.check_gossip(situation, &witness_ids);
        }
        Ok(None)
    }

    /// Watches the target of a transfer until it has produced a block, and moves leadership back if
    /// the deadline comes first. These observations end at the deadline even if they are not
    /// conclusive, so the result of the command is decided from a later, complete one.
    pub(super) fn watch_takeover(&mut self) {
        let Some(deadline) = self.takeover_deadline.take() else {
            return;
        };
        while let Ok(observations) = self.connection.observe(Some(deadline)) {
            let status = classify(&observations);
            let Ok(situation) = Situation::new(&observations, &status, &self.task.allowed) else {
                return;
            };
            if !self.is_same_cluster(&observations) {
                return;
            }
            // If the former leader's clock was ahead, the target builds nothing until its own clock
            // reaches the timestamp of the head. That looks like a halt, but ends by itself.
            let is_halted =
                status.production == BlockProduction::Halted && !situation.is_waiting_for_clock();
            if Instant::now() >= deadline || is_halted {
                // A return that was rejected leaves the transfer pending, and is tried again.
                if self.move_back(&situation)
                    && self
                        .report
                        .calls
                        .last()
                        .is_some_and(CallRecord::is_repeatable)
                {
                    continue;
                }
                return;
            }
            match &mut self.pending {
                Some(pending) if pending.is_transfer_to(&situation.leader.id) => {
                    if pending.find_new_block(&situation).is_some() {
                        return;
                    }
                }
                _ => return,
            }
            sleep(DEADLINE_SAMPLE_INTERVAL.min(deadline.saturating_duration_since(Instant::now())));
        }
    }

    /// Undoes a transfer whose target still leads and has produced no block, if that is safe. Returns
    /// whether it has sent that call, which is never undone.
    pub(super) fn move_back(&mut self, situation: &Situation<'_>) -> bool {
        let Some(pending) = &self.pending else {
            return false;
        };
        if !pending.is_transfer_to(&situation.leader.id)
            || pending.is_return
            || pending.new_block.is_some()
        {
            return false;
        }
        let Some(call) = pending
            .baseline
            .plan_return(situation, &pending.record.leader)
        else {
            return false;
        };
        // The attempts of the transfer itself must not prevent the first attempt to undo it.
        let is_repetition = self
            .report
            .calls
            .last()
            .is_some_and(|last| last.call == call);
        if is_repetition {
            if self.check_attempts(&call).is_err() {
                return false;
            }
            // The observation may have used up the rate limit that rejected the last attempt.
            sleep(RETRY_INTERVAL);
        }
        // If other servers have responded slowly, the observation can be several blocks old. The
        // target may have produced a block since, so its head is read again.
        let current_head = BlockProbe::new(self.connection, situation).leader_head();
        if current_head > situation.status.head.map(|head| head.number) {
            return false;
        }
        self.send(situation, call, Purpose::Return);
        true
    }
}
