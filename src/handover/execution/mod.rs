//! Executes a handover: pauses the op-conductors, switches the sequencer, and resumes them.
//!
//! This file has the successful path. The other files add methods to [`Handover`] for controlling
//! the op-conductors, for controlling one sequencer, and for rolling back.

mod conductors;
mod rollback;
mod sequencer;

use std::cell::Cell;
use std::fmt::Display;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

use rollback::NewBlocks;
use sequencer::{SequencerState, StartError, StartPoint, query_sequencer_state};

use super::initial_state::{InitialState, Side};
use super::nodes::{Block, Conductor, OpNode};
use super::preconditions::RemainingWork;
use super::{Cause, Error, HandoverOutcome, Nodes, POLL_INTERVAL, Step, Timeouts, Watcher};
use crate::payload::Hash;

/// A handover in progress.
struct Handover<'a> {
    nodes: &'a Nodes,
    initial: &'a InitialState,
    timeouts: Timeouts,
    watcher: &'a dyn Watcher,
    started_at: Instant,
    /// The block in a call to start the new sequencer that failed, and that a gateway may still
    /// deliver.
    pending_start: Cell<Option<Block>>,
}

/// A block, and the time at which an op-node was seen to have it.
#[derive(Debug, Clone, Copy)]
struct ObservedBlock {
    block: Block,
    observed_at: Instant,
}

impl ObservedBlock {
    fn now(block: Block) -> ObservedBlock {
        ObservedBlock {
            block,
            observed_at: Instant::now(),
        }
    }
}

/// The blocks on either side of the switch.
struct SwitchPoint {
    last_old_block: ObservedBlock,
    first_new_block: ObservedBlock,
}

/// Checks the preconditions, and performs the part of the handover that remains to be done.
pub(crate) fn execute(
    nodes: &Nodes,
    initial: &InitialState,
    timeouts: Timeouts,
    watcher: &dyn Watcher,
) -> Result<HandoverOutcome, Error> {
    let handover = Handover {
        nodes,
        initial,
        timeouts,
        watcher,
        started_at: Instant::now(),
        pending_start: Cell::new(None),
    };
    handover.run(initial.check_preconditions()?)
}

impl<'a> Handover<'a> {
    /// Performs `work` with the op-conductors paused, and then resumes those of the new sequencer.
    fn run(&self, work: RemainingWork) -> Result<HandoverOutcome, Error> {
        let mut paused = Vec::new();
        if self.initial.must_pause_conductors(work) {
            self.pause_both_clusters_or_abort(&mut paused)?;
        }

        let result = self.switch_sequencer(work).and_then(|switch| {
            // A fork must be reported before the wait for health, which can take a minute.
            self.check_sequencers(Some(Side::New))?;
            self.prepare_conductors(&mut paused)
                .map_err(|cause| self.incomplete_error(cause))?;
            Ok(switch)
        });

        // This is the last moment for the check, because resumed op-conductors may fail over.
        self.check_result(&result)?;
        let switch = match result {
            Ok(switch) => switch,
            Err(error) if error.active_side() == Some(Side::Old) => {
                return Err(self.resume_old_cluster(&paused, error));
            }
            // The operator must inspect the sequencers first, so op-conductor must not start one.
            Err(error) => return Err(error.after_pausing(&paused)),
        };
        self.resume_new_cluster()
            .map_err(|cause| self.incomplete_error(cause.into()))?;

        Ok(HandoverOutcome {
            block: switch.first_new_block.block,
            gap: switch.first_new_block.observed_at - switch.last_old_block.observed_at,
            is_cluster: self.initial.to.has_conductor,
            is_moved: work != RemainingWork::Confirm,
        })
    }

    /// Fails if the op-nodes contradict `result`, whatever the preceding steps have concluded. A
    /// gateway can deliver a call late, and a restart can stop or start a sequencer.
    fn check_result(&self, result: &Result<SwitchPoint, Error>) -> Result<(), Error> {
        match result {
            Ok(_) => self.check_sequencers(Some(Side::New)),
            Err(error) if error.has_fenced_new_sequencer() => self.check_not_stopped(Side::Old),
            Err(error) => self.check_sequencers(error.active_side()),
        }
    }

    /// Fails if both sequencers are active, or if that of `active_side` is stopped.
    fn check_sequencers(&self, active_side: Option<Side>) -> Result<(), Error> {
        let Nodes { from, to, .. } = self.nodes;
        let are_both_active = [from, to]
            .into_iter()
            .all(|node| matches!(query_sequencer_state(node), Ok(SequencerState::Active)));
        if are_both_active {
            return Err(Error::Forked {
                from: from.to_string(),
                to: to.to_string(),
            });
        }
        match active_side {
            Some(side) => self.check_not_stopped(side),
            None => Ok(()),
        }
    }

    fn check_not_stopped(&self, side: Side) -> Result<(), Error> {
        let node = self.op_node(side);
        if matches!(query_sequencer_state(node), Ok(SequencerState::Stopped)) {
            return Err(Error::StoppedUnexpectedly {
                url: node.to_string(),
            });
        }
        Ok(())
    }

    /// Pauses all op-conductors, and adds those that were not paused before to `paused`. If that
    /// fails, aborts the handover, and resumes the old cluster if its sequencer was active.
    fn pause_both_clusters_or_abort(&self, paused: &mut Vec<&'a Conductor>) -> Result<(), Error> {
        // The old cluster comes first, because it would restart the old sequencer.
        for side in [Side::Old, Side::New] {
            if let Err(cause) = self.pause_cluster(side, paused) {
                if !self.initial.from.is_active {
                    return Err(Error::Conductor { cause }.after_pausing(paused));
                }
                return Err(self.resume_old_cluster(paused, self.abort(cause.into())));
            }
        }
        Ok(())
    }

    /// Makes the new op-node the active sequencer, and waits for its first block.
    fn switch_sequencer(&self, work: RemainingWork) -> Result<SwitchPoint, Error> {
        let last_old_block = match work {
            RemainingWork::StopAndStart => {
                let latest = self
                    .wait_for_fresh_block()
                    .map_err(|cause| self.abort(cause))?;
                let last_hash = self.stop_old_sequencer(latest.block)?;
                self.start_new_sequencer(last_hash, latest)?
            }
            RemainingWork::Start => {
                let latest = self.confirm_chain_is_halted()?;
                self.start_new_sequencer(latest.block.hash, latest)?
            }
            RemainingWork::Confirm => {
                self.report(
                    &self.nodes.to,
                    "already the active sequencer",
                    "no switch is needed",
                );
                ObservedBlock::now(self.initial.to.unsafe_head)
            }
        };
        let first_new_block = self.confirm_first_block(last_old_block)?;
        Ok(SwitchPoint {
            last_old_block,
            first_new_block,
        })
    }

    /// Waits until both op-nodes have a block that was just produced, so that almost an entire
    /// block time remains for the switch. That block is above every head that was seen before.
    fn wait_for_fresh_block(&self) -> Result<ObservedBlock, Cause> {
        let Nodes { from, to, .. } = self.nodes;
        let deadline = Instant::now() + self.next_block_timeout();
        let starting_head = from.client().unsafe_head()?;
        let highest_number = starting_head.number.max(self.initial.highest_head().number);
        loop {
            let new_head = ObservedBlock::now(to.client().unsafe_head()?);
            let old_head = from.client().unsafe_head()?;
            let is_fresh = new_head.block.number > highest_number;
            let is_in_sync = new_head.block == old_head;
            if is_fresh && is_in_sync {
                return Ok(new_head);
            }
            if self.watcher.is_interrupted() {
                return Err(Cause::Interrupted);
            }
            if new_head.observed_at > deadline {
                let is_chain_halted = old_head == starting_head;
                if is_chain_halted {
                    return Err(Cause::NoBlock {
                        url: from.to_string(),
                    });
                }
                return Err(Cause::Behind {
                    url: to.to_string(),
                    block: old_head.hash,
                });
            }
            sleep(POLL_INTERVAL);
        }
    }

    /// Stops the old sequencer, and returns the hash of its last block.
    ///
    /// If that fails, the handover ends, and the sequencer's state decides how. `latest` is the
    /// latest block that was observed.
    fn stop_old_sequencer(&self, latest: Block) -> Result<Hash, Error> {
        self.stop_sequencer(&self.nodes.from)
            .map_err(|failure| self.roll_back_failed_stop(failure, latest))
    }

    /// Waits two block times to make sure that no third sequencer is active, and returns the last
    /// block of the chain.
    fn confirm_chain_is_halted(&self) -> Result<ObservedBlock, Error> {
        let Nodes { from, to, .. } = self.nodes;
        sleep(self.block_time() * 2);
        let old_head = from.client().sync_status()?.unsafe_l2;
        let new_head = to.client().sync_status()?.unsafe_l2;
        let head = if new_head.number > old_head.number {
            new_head
        } else {
            old_head
        };

        let earlier_head = self.initial.highest_head();
        if head.number > earlier_head.number {
            return Err(Error::OtherSequencer);
        }
        // An op-node that has lost blocks in the meantime must receive them again.
        let block = if head.number < earlier_head.number {
            earlier_head
        } else {
            head.into()
        };
        self.report(
            to,
            "no active sequencer",
            format!("the chain is halted at block {}", block.number),
        );

        // The block is dated by its timestamp, so that the reported gap includes the entire halt.
        let observed_at = instant_from_unix_time(u64::try_from(head.timestamp).unwrap_or_default());
        Ok(ObservedBlock { block, observed_at })
    }

    /// Starts the new sequencer on the block `last_hash`, and returns that block. Rolls back if the
    /// start fails.
    ///
    /// `latest` is the latest block that was observed. The old sequencer may have produced another
    /// before it stopped.
    fn start_new_sequencer(
        &self,
        last_hash: Hash,
        latest: ObservedBlock,
    ) -> Result<ObservedBlock, Error> {
        match self.start_when_synced(Side::New, StartPoint::Block(last_hash)) {
            // For the same block, the earlier observation gives the more accurate gap.
            Ok(parent) if parent.block == latest.block => Ok(latest),
            Ok(parent) => Ok(parent),
            Err(StartError::NotStarted(cause)) => {
                // The number of a block that was never observed is unknown, so only it will do.
                let start_point = if last_hash == latest.block.hash {
                    StartPoint::AtLeast(latest.block)
                } else {
                    StartPoint::Block(last_hash)
                };
                Err(self.restart_old_sequencer(start_point, NewBlocks::None, cause))
            }
            Err(StartError::StateUnknown { parent, cause }) => {
                Err(self.roll_back_without_stopping(*parent, cause, SequencerState::Unknown))
            }
        }
    }

    /// Waits until the new sequencer has produced a block and the old op-node has received it.
    /// Rolls back if there is no block, or if it is not published.
    fn confirm_first_block(&self, last_old: ObservedBlock) -> Result<ObservedBlock, Error> {
        let to = &self.nodes.to;
        to.control.trigger_event_loop();
        let expected_at = last_old.observed_at + self.block_time();
        let first_new = self
            .wait_for_head(to, expected_at, |head| head.number > last_old.block.number)
            .map_err(|cause| self.roll_back(last_old.block, cause))?;
        self.report(
            to,
            "first block",
            format!("block {}", first_new.block.number),
        );

        match self.wait_until_old_node_follows(last_old.block, first_new) {
            Ok(()) => Ok(first_new),
            // The old op-node has later blocks, which may or may not be the new sequencer's.
            Err(cause @ Cause::NotFollowing { head, .. })
                if head.number > last_old.block.number =>
            {
                Err(self.leave_new_sequencer_active(cause))
            }
            Err(cause @ (Cause::NotFollowing { .. } | Cause::Interrupted)) => {
                Err(self.roll_back(last_old.block, cause))
            }
            // A failed query is no evidence against the new sequencer.
            Err(cause) => Err(self.incomplete_error(cause)),
        }
    }

    /// Waits until the unsafe head of the old op-node is any block that the new sequencer has
    /// produced after `last_old`. A higher number proves nothing, because it can be another branch.
    fn wait_until_old_node_follows(
        &self,
        last_old: Block,
        first_new: ObservedBlock,
    ) -> Result<(), Cause> {
        let Nodes { from, to, .. } = self.nodes;
        let mut head = self.initial.from.unsafe_head;
        let mut new_heads = vec![first_new.block];
        let result = self.wait_for_head(from, first_new.observed_at, |old_head| {
            head = old_head;
            if old_head.number <= last_old.number {
                return false;
            }
            // The current heads rarely match while the new sequencer catches up after a halt, and
            // a gateway or a pruned execution client may not serve an earlier block.
            new_heads.extend(to.client().unsafe_head());
            new_heads.contains(&old_head)
                || to
                    .client()
                    .block_at(old_head.number)
                    .is_ok_and(|block| block == old_head)
        });
        match result {
            Ok(_) => Ok(()),
            Err(Cause::NoBlock { url }) => Err(Cause::NotFollowing {
                url,
                head,
                new_head: to.client().unsafe_head().unwrap_or(first_new.block),
            }),
            Err(cause) => Err(cause),
        }
    }

    fn op_node(&self, side: Side) -> &'a OpNode {
        match side {
            Side::Old => &self.nodes.from,
            Side::New => &self.nodes.to,
        }
    }

    /// Returns how long to wait for the next block from an op-node that responds.
    fn next_block_timeout(&self) -> Duration {
        self.timeouts.takeover + self.block_time()
    }

    fn block_time(&self) -> Duration {
        Duration::from_secs(self.initial.to.chain.block_seconds)
    }

    /// Returns the error for a failure after the new sequencer has become active. Its op-conductors
    /// may still be paused.
    fn incomplete_error(&self, cause: Cause) -> Error {
        Error::Paused {
            url: self.nodes.to.to_string(),
            cause: cause.into(),
        }
    }

    /// Reports a call or an event to the watcher.
    fn report(&self, server: &dyn Display, what: &'static str, result: impl Display) {
        self.watcher.step(&Step {
            elapsed: self.started_at.elapsed(),
            url: server.to_string(),
            what,
            result: result.to_string(),
        });
    }
}

/// Returns whether `condition` becomes true within `timeout`.
fn poll_until(timeout: Duration, mut condition: impl FnMut() -> bool) -> bool {
    let deadline = Instant::now() + timeout;
    while !condition() {
        if Instant::now() >= deadline {
            return false;
        }
        sleep(POLL_INTERVAL);
    }
    true
}

/// Converts a past Unix time, in seconds, to an instant. Returns the current instant if the time is
/// in the future or cannot be represented.
fn instant_from_unix_time(seconds: u64) -> Instant {
    let unix_now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let age = unix_now.saturating_sub(Duration::from_secs(seconds));
    let now = Instant::now();
    now.checked_sub(age).unwrap_or(now)
}
