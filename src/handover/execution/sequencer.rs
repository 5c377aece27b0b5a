//! Stops, starts and observes one sequencer, and finds out whether a failed call had an effect.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::{Handover, ObservedBlock};
use crate::handover::initial_state::Side;
use crate::handover::nodes::OpNode;
use crate::handover::{Cause, POLL_INTERVAL, Timeouts};
use crate::payload::Hash;
use crate::rpc::{RpcError, StartRejection};

/// Whether an op-node is sequencing.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SequencerState {
    Active,
    Stopped,
    /// The op-node does not respond.
    Unknown,
}

/// The block on which a sequencer is started.
#[derive(Debug, Clone, Copy)]
pub(super) enum StartPoint {
    /// The block with this hash, for which the op-node may have to wait.
    Block(Hash),
    /// Whichever block is the op-node's unsafe head.
    OwnHead,
}

/// The reason why starting a sequencer failed.
pub(super) enum StartError {
    /// The sequencer is known not to be active.
    NotStarted(Cause),
    /// The start was requested, and the op-node does not report whether it took effect.
    StateUnknown(Cause),
}

/// The shorter timeouts, which are fractions of `takeover` so that they scale with it.
impl Timeouts {
    /// Returns how long to retry a start of the new sequencer that is unlikely ever to succeed.
    fn for_rejected_start(self) -> Duration {
        self.takeover / 8
    }

    /// Returns how long a call whose response was lost is given to take effect.
    fn for_delayed_effect(self) -> Duration {
        self.takeover / 4
    }

    /// Returns how long to wait for an op-node whose queries fail with `error`. An op-node that
    /// refuses connections is unlikely to come back soon.
    fn for_unreachable_node(self, error: &RpcError) -> Duration {
        if error.is_connection_refused() {
            self.takeover / 4
        } else {
            self.takeover / 2
        }
    }
}

impl Handover<'_> {
    /// Makes one attempt to stop a sequencer, and returns the hash of its last block.
    pub(super) fn try_stop(&self, node: &OpNode) -> Result<Hash, RpcError> {
        let result = node.control.stop_sequencer();
        match &result {
            Ok(last_hash) => self.report(
                node,
                "admin_stopSequencer",
                format!("stopped at block {last_hash}"),
            ),
            Err(error) => self.report(node, "admin_stopSequencer", error),
        }
        result
    }

    /// Starts a sequencer as soon as its op-node has reached `start_point`. Returns the block on
    /// which the sequencer was started.
    pub(super) fn start_when_synced(
        &self,
        side: Side,
        start_point: StartPoint,
    ) -> Result<ObservedBlock, StartError> {
        let node = match side {
            Side::Old => &self.nodes.from,
            Side::New => &self.nodes.to,
        };
        let first_attempt_at = Instant::now();
        loop {
            let cause = match self.start_if_synced(node, start_point) {
                Ok(parent) => return Ok(parent),
                // Only a start that is known to have failed is safe to repeat.
                Err(StartError::NotStarted(cause)) => cause,
                Err(unknown @ StartError::StateUnknown(_)) => return Err(unknown),
            };
            // Starting the old sequencer is the rollback, which must not be interrupted.
            if side == Side::New && self.watcher.is_interrupted() {
                return Err(StartError::NotStarted(Cause::Interrupted));
            }
            if first_attempt_at.elapsed() > self.start_timeout(side, &cause) {
                return Err(StartError::NotStarted(cause));
            }
            sleep_until_next_poll(first_attempt_at);
        }
    }

    /// Returns how long to keep trying to start a sequencer that fails with `cause`.
    ///
    /// A missing block may still arrive, and a gateway may recover. Other failures of the new
    /// sequencer are retried only briefly, because the old sequencer can continue instead.
    fn start_timeout(&self, side: Side, cause: &Cause) -> Duration {
        let is_likely_permanent = match cause {
            Cause::Rpc(error) => !error.is_retryable(),
            Cause::NotEnabled { .. } => true,
            _ => false,
        };
        if side == Side::New && is_likely_permanent {
            self.timeouts.for_rejected_start()
        } else {
            self.timeouts.takeover
        }
    }

    /// Makes one attempt to start a sequencer, if its op-node has reached `start_point`.
    fn start_if_synced(
        &self,
        node: &OpNode,
        start_point: StartPoint,
    ) -> Result<ObservedBlock, StartError> {
        let head = node
            .client()
            .unsafe_head()
            .map_err(|error| StartError::NotStarted(error.into()))?;
        if let StartPoint::Block(required_head) = start_point
            && head.hash != required_head
        {
            return Err(StartError::NotStarted(Cause::Behind {
                url: node.to_string(),
                block: required_head,
            }));
        }
        let observed = ObservedBlock::now(head);
        self.try_start(node, head.hash)?;
        Ok(observed)
    }

    /// Calls `admin_startSequencer` once. The result is `Ok` if the sequencer is active afterwards,
    /// even if the call fails.
    fn try_start(&self, node: &OpNode, head: Hash) -> Result<(), StartError> {
        let Err(error) = node.control.start_sequencer(head) else {
            self.report(node, "admin_startSequencer", "started");
            return Ok(());
        };
        self.report(node, "admin_startSequencer", &error);

        match StartRejection::from_error(&error) {
            Some(StartRejection::AlreadyRunning) => Ok(()),
            Some(StartRejection::NotEnabled) => Err(StartError::NotStarted(Cause::NotEnabled {
                url: node.to_string(),
            })),
            _ if error.had_no_effect() => Err(StartError::NotStarted(error.into())),
            // The response was lost, so only the op-node's state shows whether it has started.
            _ => match self.state_after_failed_call(node, &error, SequencerState::Active) {
                SequencerState::Active => Ok(()),
                SequencerState::Stopped => Err(StartError::NotStarted(error.into())),
                SequencerState::Unknown => Err(StartError::StateUnknown(error.into())),
            },
        }
    }

    /// Returns the state of a sequencer after a call, which should have led to `intended`, failed
    /// with `error`.
    ///
    /// A call whose response was lost can still take effect, so the opposite state counts only if
    /// it persists for a while.
    pub(super) fn state_after_failed_call(
        &self,
        node: &OpNode,
        error: &RpcError,
        intended: SequencerState,
    ) -> SequencerState {
        let grace_period = if error.had_no_effect() {
            Duration::ZERO
        } else {
            self.timeouts.for_delayed_effect()
        };
        self.wait_for_state(node, intended, grace_period)
    }

    /// Waits up to `grace_period` for a sequencer to be in the `expected` state, and returns the
    /// state that it reported last.
    ///
    /// Failed queries have their own timeout, after which the state is unknown.
    pub(super) fn wait_for_state(
        &self,
        node: &OpNode,
        expected: SequencerState,
        grace_period: Duration,
    ) -> SequencerState {
        let started_at = Instant::now();
        loop {
            match query_sequencer_state(node) {
                Ok(state) => {
                    if state == expected || started_at.elapsed() >= grace_period {
                        return state;
                    }
                }
                Err(error) => {
                    if started_at.elapsed() > self.timeouts.for_unreachable_node(&error) {
                        return SequencerState::Unknown;
                    }
                }
            }
            sleep(POLL_INTERVAL);
        }
    }

    /// Waits until an op-node has the block `number` or a later one, and returns its unsafe head.
    ///
    /// `expected_at` is when the block is due. It affects only how often the op-node is polled.
    pub(super) fn wait_for_block(
        &self,
        node: &OpNode,
        number: u64,
        expected_at: Instant,
    ) -> Result<ObservedBlock, Cause> {
        let started_at = Instant::now();
        loop {
            if self.watcher.is_interrupted() {
                return Err(Cause::Interrupted);
            }
            match node.client().unsafe_head() {
                Ok(head) if head.number >= number => return Ok(ObservedBlock::now(head)),
                Ok(_) => {
                    if started_at.elapsed() > self.next_block_timeout() {
                        return Err(Cause::NoBlock {
                            url: node.to_string(),
                        });
                    }
                }
                Err(error) => {
                    let timeout = self.timeouts.for_unreachable_node(&error) + self.block_time();
                    if started_at.elapsed() > timeout {
                        return Err(error.into());
                    }
                }
            }
            sleep_until_next_poll(expected_at);
        }
    }
}

/// Queries whether an op-node's sequencer is active or stopped.
fn query_sequencer_state(node: &OpNode) -> Result<SequencerState, RpcError> {
    if node.client().is_sequencer_active()? {
        Ok(SequencerState::Active)
    } else {
        Ok(SequencerState::Stopped)
    }
}

/// Sleeps between two queries for a change that is due at `expected_at`.
///
/// Polling is eight times as fast from one interval before that time until three intervals after
/// it. The change is thus noticed early, without exceeding a gateway's rate limit for long.
fn sleep_until_next_poll(expected_at: Instant) {
    let now = Instant::now();
    let is_almost_due = now + POLL_INTERVAL > expected_at;
    let is_overdue = now >= expected_at + POLL_INTERVAL * 3;
    if is_almost_due && !is_overdue {
        sleep(POLL_INTERVAL / 8);
    } else {
        sleep(POLL_INTERVAL);
    }
}
