//! Stops, starts and observes one sequencer, and finds out whether a failed call had an effect.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::{Handover, ObservedBlock, poll_until};
use crate::handover::initial_state::Side;
use crate::handover::nodes::{Block, OpNode};
use crate::handover::{Cause, POLL_INTERVAL, Timeouts};
use crate::payload::Hash;
use crate::rpc::{RpcError, StartRejection};

/// How often a stop or a start is repeated before the sequencer's state is queried again.
const MAX_REPEAT_COUNT: usize = 3;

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
    /// The op-node's own unsafe head, once that is this block or a higher one.
    AtLeast(Block),
}

impl StartPoint {
    /// Returns whether a sequencer may be started on `head`.
    pub(super) fn admits(self, head: Block) -> bool {
        match self {
            StartPoint::Block(hash) => head.hash == hash,
            StartPoint::AtLeast(lowest) => head == lowest || head.number > lowest.number,
        }
    }

    /// Returns the hash of the block that the op-node must have.
    pub(super) fn required_hash(self) -> Hash {
        match self {
            StartPoint::Block(hash) => hash,
            StartPoint::AtLeast(lowest) => lowest.hash,
        }
    }
}

/// The occasion on which a sequencer is started.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    /// The new sequencer takes over. If that fails, the old one can continue.
    Switch,
    /// The old sequencer continues in a rollback.
    RestartOld,
    /// The new sequencer continues, because the rollback for which it was stopped cannot follow.
    RestartNew,
}

impl Start {
    fn side(self) -> Side {
        match self {
            Start::Switch | Start::RestartNew => Side::New,
            Start::RestartOld => Side::Old,
        }
    }
}

/// The reason why starting a sequencer failed.
pub(super) enum StartError {
    /// The sequencer is known not to be active.
    NotStarted(Cause),
    /// A start on `parent` was requested, and the op-node does not report whether it took effect.
    StateUnknown { parent: Box<Block>, cause: Cause },
}

/// The reason why an op-node did not report an expected block.
pub(super) enum WaitError {
    Interrupted,
    /// The op-node responds, and `head` is its unsafe head.
    TimedOut {
        head: Block,
    },
    Rpc(RpcError),
}

impl WaitError {
    /// Returns the cause to report if `node` should have produced the block.
    pub(super) fn into_cause(self, node: &OpNode) -> Cause {
        match self {
            WaitError::Interrupted => Cause::Interrupted,
            WaitError::TimedOut { .. } => Cause::NoBlock {
                url: node.to_string(),
            },
            WaitError::Rpc(error) => error.into(),
        }
    }
}

/// The result of a stop for which op-node returned no hash.
pub(super) struct FailedStop {
    /// The error of the last call.
    pub(super) error: RpcError,
    /// Whether any of the calls can have stopped the sequencer.
    pub(super) may_have_had_effect: bool,
    /// The state of the sequencer afterwards.
    pub(super) state: SequencerState,
}

/// The shorter timeouts, which are fractions of `takeover` so that they scale with it.
impl Timeouts {
    /// Returns how long to retry a start of the new sequencer that is unlikely ever to succeed.
    fn for_rejected_start(self) -> Duration {
        self.takeover / 8
    }

    /// Returns how long a call whose response was lost is given to take effect.
    pub(super) fn for_delayed_effect(self) -> Duration {
        self.takeover / 4
    }

    /// Returns how long to wait for an op-node whose queries fail with `error`. An op-node that
    /// refuses connections is unlikely to come back soon.
    fn for_unreachable_node(self, error: &RpcError) -> Duration {
        if error.is_connection_refused() {
            self.takeover / 4
        } else {
            // This is longer than the timeout of one query, so that a second one follows.
            self.takeover * 2 / 3
        }
    }
}

impl Handover<'_> {
    /// Stops a sequencer, and returns the hash of its last block. The call is repeated while an
    /// overloaded gateway rejects it and the sequencer stays active.
    pub(super) fn stop_sequencer(&self, node: &OpNode) -> Result<Hash, FailedStop> {
        let deadline = Instant::now() + self.timeouts.takeover;
        let mut may_have_had_effect = false;
        let error = loop {
            let error = match repeat_while_overloaded(|| self.try_stop(node)) {
                Ok(last_hash) => return Ok(last_hash),
                Err(error) => error,
            };
            may_have_had_effect |= !error.had_no_effect();
            let should_retry = error.is_retryable()
                && Instant::now() < deadline
                && matches!(query_sequencer_state(node), Ok(SequencerState::Active));
            if !should_retry {
                break error;
            }
            sleep(POLL_INTERVAL);
        };

        // A call whose response was lost can still take effect, so the sequencer counts as active
        // only if it stays active for a while.
        let grace_period = if may_have_had_effect {
            self.timeouts.for_delayed_effect()
        } else {
            Duration::ZERO
        };
        Err(FailedStop {
            error,
            may_have_had_effect,
            state: self.wait_for_state(node, SequencerState::Stopped, grace_period),
        })
    }

    /// Calls `admin_stopSequencer` once.
    fn try_stop(&self, node: &OpNode) -> Result<Hash, RpcError> {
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
        start: Start,
        start_point: StartPoint,
    ) -> Result<ObservedBlock, StartError> {
        let node = self.op_node(start.side());
        let first_attempt_at = Instant::now();
        // The block of the last call that failed, but may still take effect.
        let mut pending_parent = None;
        let cause = loop {
            let cause = match head_at_start_point(node, start_point) {
                Ok(parent) => {
                    let result =
                        repeat_while_overloaded(|| self.try_start(node, parent.block.hash));
                    let Err(error) = result else {
                        return Ok(parent);
                    };
                    if !error.had_no_effect() {
                        pending_parent = Some(parent);
                    }
                    start_failure_cause(node, error)
                }
                Err(cause) => cause,
            };
            // A restart ends a halt, so it must not be interrupted.
            if start == Start::Switch && self.watcher.is_interrupted() {
                break Cause::Interrupted;
            }
            let is_overdue = first_attempt_at.elapsed() > self.start_timeout(start, &cause);
            // Repeating the call is safe, but pointless unless the sequencer is still stopped.
            let may_be_active = pending_parent.is_some()
                && !matches!(query_sequencer_state(node), Ok(SequencerState::Stopped));
            if is_overdue || may_be_active {
                break cause;
            }
            sleep_until_next_poll(first_attempt_at);
        };

        // Whatever the last attempt reported, an earlier one may have started the sequencer.
        let Some(parent) = pending_parent else {
            return Err(StartError::NotStarted(cause));
        };
        if start == Start::Switch {
            self.pending_start.set(Some(parent.block));
        }
        let grace_period = self.timeouts.for_delayed_effect();
        match self.wait_for_state(node, SequencerState::Active, grace_period) {
            SequencerState::Active => Ok(parent),
            SequencerState::Stopped => Err(StartError::NotStarted(cause)),
            SequencerState::Unknown => Err(StartError::StateUnknown {
                parent: Box::new(parent.block),
                cause,
            }),
        }
    }

    /// Returns how long to keep trying to start a sequencer that fails with `cause`.
    ///
    /// A missing block may still arrive, and a gateway may recover. Other failures of the switch
    /// are retried only briefly, because the old sequencer can continue instead.
    fn start_timeout(&self, start: Start, cause: &Cause) -> Duration {
        let is_likely_permanent = match cause {
            Cause::Rpc(error) => !error.is_retryable(),
            Cause::NotEnabled { .. } => true,
            _ => false,
        };
        if start == Start::Switch && is_likely_permanent {
            self.timeouts.for_rejected_start()
        } else {
            self.timeouts.takeover
        }
    }

    /// Calls `admin_startSequencer` once. A sequencer that is active already is no error.
    fn try_start(&self, node: &OpNode, head: Hash) -> Result<(), RpcError> {
        let Err(error) = node.control.start_sequencer(head) else {
            self.report(node, "admin_startSequencer", "started");
            return Ok(());
        };
        self.report(node, "admin_startSequencer", &error);
        match error.start_rejection() {
            Some(StartRejection::AlreadyRunning) => Ok(()),
            _ => Err(error),
        }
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

    /// Waits until an op-node has reached `start_point`, and returns whether it has.
    pub(super) fn wait_for_start_point(&self, side: Side, start_point: StartPoint) -> bool {
        self.wait_for_head_at(side, start_point).is_some()
    }

    /// Waits until an op-node has reached `start_point`, and returns its unsafe head if it has.
    pub(super) fn wait_for_head_at(&self, side: Side, start_point: StartPoint) -> Option<Block> {
        let mut reached = None;
        poll_until(self.timeouts.takeover, || {
            reached = head_at_start_point(self.op_node(side), start_point).ok();
            reached.is_some()
        });
        reached.map(|head| head.block)
    }

    /// Waits until an op-node has an unsafe head that `is_expected` accepts, and returns it.
    ///
    /// `expected_at` is when that block is due. It affects only how often the op-node is polled.
    pub(super) fn wait_for_head(
        &self,
        node: &OpNode,
        expected_at: Instant,
        mut is_expected: impl FnMut(Block) -> bool,
    ) -> Result<ObservedBlock, WaitError> {
        let started_at = Instant::now();
        let mut responded_at = started_at;
        loop {
            if self.watcher.is_interrupted() {
                return Err(WaitError::Interrupted);
            }
            match node.client().unsafe_head() {
                Ok(head) => {
                    let observed = ObservedBlock::now(head);
                    if is_expected(head) {
                        return Ok(observed);
                    }
                    responded_at = Instant::now();
                    if observed.observed_at - started_at > self.next_block_timeout() {
                        return Err(WaitError::TimedOut { head });
                    }
                }
                Err(error) => {
                    let timeout = self.timeouts.for_unreachable_node(&error) + self.block_time();
                    if responded_at.elapsed() > timeout {
                        return Err(WaitError::Rpc(error));
                    }
                }
            }
            sleep_until_next_poll(expected_at);
        }
    }
}

/// Repeats a stop or a start that an overloaded gateway rejects, with no query in between. Under a
/// rate limit, such a query would take each free slot.
///
/// The error is that of the first attempt, because the gateway may have forwarded it.
fn repeat_while_overloaded<T>(call: impl Fn() -> Result<T, RpcError>) -> Result<T, RpcError> {
    let first_error = match call() {
        Err(error) if error.is_retryable() => error,
        result => return result,
    };
    for _ in 0..MAX_REPEAT_COUNT {
        sleep(POLL_INTERVAL);
        match call() {
            Ok(result) => return Ok(result),
            Err(error) if error.is_retryable() => {}
            Err(_) => break,
        }
    }
    Err(first_error)
}

/// Returns the unsafe head of an op-node, if its sequencer may be started there.
fn head_at_start_point(node: &OpNode, start_point: StartPoint) -> Result<ObservedBlock, Cause> {
    let head = node.client().unsafe_head()?;
    if !start_point.admits(head) {
        return Err(Cause::Behind {
            url: node.to_string(),
            block: start_point.required_hash(),
        });
    }
    Ok(ObservedBlock::now(head))
}

/// Returns the cause to report for a start that failed with `error`.
fn start_failure_cause(node: &OpNode, error: RpcError) -> Cause {
    match error.start_rejection() {
        Some(StartRejection::NotEnabled) => Cause::NotEnabled {
            url: node.to_string(),
        },
        _ => error.into(),
    }
}

/// Queries whether an op-node's sequencer is active or stopped.
pub(super) fn query_sequencer_state(node: &OpNode) -> Result<SequencerState, RpcError> {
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
