//! Executes a handover: pauses the op-conductors, switches the sequencer, and resumes them.
//!
//! [`Handover::run`] is followed by its steps, in the order in which they run. Only this file
//! decides that a handover is rolled back, and only `rollback` decides how. The other files watch
//! the chain, ask the witnesses, and control the op-conductors and one sequencer.

mod abandoned_blocks;
mod chain_checks;
mod conductors;
mod rollback;
mod sequencer;
mod witnesses;

use std::cell::{Cell, RefCell};
use std::fmt::Display;
use std::thread::sleep;
use std::time::{Duration, Instant};

use sequencer::{SequencerState, Start, StartPoint, WaitError, query_sequencer_state};

use super::initial_state::{ExecutionClientCheck, InitialState, Side};
use super::nodes::{Block, Conductor, OpNode};
use super::preconditions::RemainingWork;
use super::witness::{Identity, Witness};
use super::{Cause, Error, HandoverOutcome, Nodes, POLL_INTERVAL, Step, Timeouts, Watcher};
use crate::payload::Hash;
use crate::rpc::{NodeProgram, StartRejection};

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
    /// The witnesses that have not turned out to be a sequencer or a node of another chain.
    remaining_witnesses: RefCell<Vec<&'a Witness>>,
    /// Whether a rollback has abandoned blocks that other nodes may have.
    may_have_forked: Cell<bool>,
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
pub(super) fn execute(
    nodes: &Nodes,
    initial: &InitialState,
    timeouts: Timeouts,
    watcher: &dyn Watcher,
) -> Result<HandoverOutcome, Error> {
    let work = initial.check_preconditions()?;
    Handover::new(nodes, initial, timeouts, watcher).run(work)
}

/// Makes every read-only check of [`execute`], and returns the work that remains to be done.
pub(super) fn check_without_changes(
    nodes: &Nodes,
    initial: &InitialState,
    timeouts: Timeouts,
    watcher: &dyn Watcher,
) -> Result<RemainingWork, Error> {
    let work = initial.check_preconditions()?;
    let handover = Handover::new(nodes, initial, timeouts, watcher);
    handover.report_limits(work);
    if work != RemainingWork::Confirm {
        handover.report_missing_witness();
    }
    match work {
        RemainingWork::StopAndStart => {
            handover
                .wait_for_fresh_block()
                .map_err(|cause| handover.abort(cause))?;
        }
        RemainingWork::Start => {
            let last_block = handover.confirm_chain_is_halted()?.block;
            if !handover.wait_for_start_point(Side::New, StartPoint::Block(last_block.hash)) {
                return Err(Error::NewNodeCannotStart {
                    url: nodes.to.to_string(),
                    cause: format!("it has not received block {}", last_block.number),
                });
            }
        }
        RemainingWork::Confirm => {
            // This only observes, because a sequencer that was active already is never rolled back.
            handover.switch_sequencer(work)?;
            handover
                .wait_until_resumable()
                .map_err(|cause| Error::incomplete(&nodes.to, cause))?;
        }
    }
    Ok(work)
}

impl<'a> Handover<'a> {
    fn new(
        nodes: &'a Nodes,
        initial: &'a InitialState,
        timeouts: Timeouts,
        watcher: &'a dyn Watcher,
    ) -> Handover<'a> {
        let witnesses = initial
            .witnesses
            .iter()
            .filter(|witness| !matches!(witness.identity, Identity::Excluded(_)));
        Handover {
            nodes,
            initial,
            timeouts,
            watcher,
            started_at: Instant::now(),
            pending_start: Cell::new(None),
            remaining_witnesses: RefCell::new(witnesses.collect()),
            may_have_forked: Cell::new(false),
        }
    }

    /// Performs `work` with the op-conductors paused, and then resumes those of the new sequencer.
    fn run(&self, work: RemainingWork) -> Result<HandoverOutcome, Error> {
        self.report_limits(work);
        let mut paused = Vec::new();
        if self.initial.must_pause_conductors(work) {
            self.pause_both_clusters_or_abort(&mut paused)?;
        }

        let result = self.switch_sequencer(work).and_then(|switch| {
            // A fork must be reported before the wait for health, which can take a minute.
            self.check_sequencers(Some(Side::New))?;
            // An op-conductor that was restarted in the meantime is no longer paused.
            self.pause_cluster(Side::Old, &mut paused)
                .map_err(|error| Error::incomplete(&self.nodes.to, error.into()))?;
            self.wait_until_resumable()
                .map_err(|cause| Error::incomplete(&self.nodes.to, cause))?;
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
        // The cluster is resumed in either case, because only a resumed one can fail over.
        let is_confirmed = self.is_new_sequencer_in_charge();
        self.resume_new_cluster()
            .map_err(|cause| Error::incomplete(&self.nodes.to, cause.into()))?;
        if !is_confirmed {
            return Err(Error::Unconfirmed {
                url: self.nodes.to.to_string(),
            });
        }

        Ok(HandoverOutcome {
            block: switch.first_new_block.block,
            gap: switch.first_new_block.observed_at - switch.last_old_block.observed_at,
            is_cluster: self.initial.to.has_conductor,
            is_moved: work != RemainingWork::Confirm,
        })
    }

    /// Reports what the preconditions could not check, and whether a rollback may be impossible.
    fn report_limits(&self, work: RemainingWork) {
        for conductor in &self.initial.conductors {
            if conductor.is_leader && conductor.is_sequencer_active.is_none() {
                self.report(
                    &conductor.url,
                    Step::NOT_CHECKED,
                    "whether this leader's op-node is a third active sequencer",
                );
            }
        }
        for conductor in self.initial.cluster(Side::New) {
            if let ExecutionClientCheck::Filtered(error) = &conductor.execution_client {
                self.report(
                    &conductor.url,
                    Step::NOT_CHECKED,
                    format!("whether this op-conductor reaches its execution client ({error})"),
                );
            }
        }
        self.report_witness_limits();
        if work == RemainingWork::Confirm {
            return;
        }
        let to = &self.nodes.to;
        if self.initial.to.program != NodeProgram::OpNode {
            self.report(
                to,
                Step::NOT_CHECKED,
                "whether this node accepts a start, because a trial is safe only with op-node",
            );
        }
        if let Some(obstacle) = self.initial.fencing_obstacle() {
            let warning = format!(
                "this node cannot be fenced, because {obstacle}. If it stops responding after its \
                 start, the chain may halt until you shut it down and start the old sequencer"
            );
            self.report(to, Step::WARNING, warning);
        }
    }

    /// Pauses all op-conductors, and adds those that were not paused before to `paused`. If that
    /// fails, aborts the handover, and resumes the old cluster if its sequencer was active.
    fn pause_both_clusters_or_abort(&self, paused: &mut Vec<&'a Conductor>) -> Result<(), Error> {
        if !self.nodes.conductors.is_empty() {
            self.watcher
                .progress("making sure that all op-conductors are paused");
        }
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
                let last_hash = self
                    .stop_sequencer(&self.nodes.from)
                    .map_err(|failure| self.roll_back_failed_stop(failure, latest.block))?;
                // These queries delay the start, so they are omitted if the trial start has shown
                // that the old leader's sequencer is the one that was just stopped.
                if self.initial.from.start_rejection() != Some(StartRejection::AlreadyRunning)
                    && let Some(leader) = self.find_old_leader_with_sequencer()
                {
                    return Err(Error::WrongSequencerStopped {
                        from: self.nodes.from.to_string(),
                        leader: leader.to_string(),
                    });
                }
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
        self.confirm_leader_sequences(last_old_block.block)?;
        Ok(SwitchPoint {
            last_old_block,
            first_new_block,
        })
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
        match self.start_when_synced(Start::Switch, StartPoint::Block(last_hash)) {
            // For the same block, the earlier observation gives the more accurate gap.
            Ok(parent) if parent.block == latest.block => Ok(latest),
            Ok(parent) => Ok(parent),
            Err(failure) => Err(self.roll_back_failed_start(failure, last_hash, latest.block)),
        }
    }

    /// Waits until the new sequencer has produced a block and the old op-node has received it.
    /// Tries to roll back if there is no block, or if the old op-node does not receive it.
    fn confirm_first_block(&self, last_old: ObservedBlock) -> Result<ObservedBlock, Error> {
        let to = &self.nodes.to;
        to.control.trigger_event_loop();
        self.watcher
            .progress("waiting for the first block of the new sequencer");
        let expected_at = last_old.observed_at + self.block_time();
        let first_new = self
            .wait_for_head(to, expected_at, |head| head.number > last_old.block.number)
            .map_err(|error| self.roll_back(last_old.block, error.into_cause(to)))?;
        self.report(
            to,
            "first block",
            format!("block {}", first_new.block.number),
        );

        match self.wait_until_old_node_follows(last_old.block, first_new) {
            Ok(()) => Ok(first_new),
            Err(WaitError::TimedOut { head }) => {
                let cause = Cause::NotFollowing {
                    url: self.nodes.from.to_string(),
                    head,
                    new_head: to.client().unsafe_head().unwrap_or(first_new.block),
                };
                // Later blocks of the old op-node may or may not be the new sequencer's.
                if head.number > last_old.block.number {
                    return Err(self.leave_active(last_old.block, cause));
                }
                Err(self.roll_back(last_old.block, cause))
            }
            Err(WaitError::Interrupted) => Err(self.roll_back(last_old.block, Cause::Interrupted)),
            // A failed query is no evidence against the new sequencer.
            Err(WaitError::Rpc(error)) => Err(Error::incomplete(&self.nodes.to, error.into())),
        }
    }

    /// Confirms through the new cluster's leader that its op-node sequences, and otherwise rolls
    /// back. A resumed follower would stop the new sequencer, and the leader could not replace it
    /// if Raft lacks its blocks.
    fn confirm_leader_sequences(&self, last_old_block: Block) -> Result<(), Error> {
        let Some(&leader) = self.conductors(Side::New).first() else {
            return Ok(());
        };
        let is_confirmed = match leader.client().is_proxied_sequencer_active() {
            Ok(is_active) => is_active,
            // op-node has published a block, so a leader has committed that block.
            Err(error) if self.initial.to.program == NodeProgram::OpNode => {
                self.report(
                    leader,
                    Step::NOT_CHECKED,
                    format!("whether the leader's op-node is the new sequencer ({error})"),
                );
                return Ok(());
            }
            Err(_) if matches!(leader.client().is_leader(), Ok(false)) => false,
            Err(error) => return Err(Error::incomplete(&self.nodes.to, error.into())),
        };
        if is_confirmed {
            return Ok(());
        }
        // The leader gives the same response if another process has stopped the new sequencer.
        self.check_sequencers(Some(Side::New))?;
        Err(self.roll_back(
            last_old_block,
            Cause::LeaderNotSequencing {
                url: leader.to_string(),
            },
        ))
    }

    /// Fails if the op-nodes contradict `result`, whatever the preceding steps have concluded. A
    /// gateway can deliver a call late, and a restart can stop or start a sequencer.
    fn check_result(&self, result: &Result<SwitchPoint, Error>) -> Result<(), Error> {
        match result {
            Ok(_) => self.check_sequencers(Some(Side::New)),
            Err(error) if error.has_fenced_new_sequencer() => {
                self.check_not_stopped(Side::Old, self.query_state_or_report(Side::Old))
            }
            Err(error) => self.check_sequencers(error.active_side()),
        }
    }

    /// Fails if both sequencers are active, or if that of `active_side` is stopped.
    fn check_sequencers(&self, active_side: Option<Side>) -> Result<(), Error> {
        let old_state = self.query_state_or_report(Side::Old);
        let new_state = self.query_state_or_report(Side::New);
        if old_state == SequencerState::Active && new_state == SequencerState::Active {
            return Err(Error::Forked {
                from: self.nodes.from.to_string(),
                to: self.nodes.to.to_string(),
            });
        }
        match active_side {
            Some(Side::Old) => self.check_not_stopped(Side::Old, old_state),
            Some(Side::New) => self.check_not_stopped(Side::New, new_state),
            None => Ok(()),
        }
    }

    fn check_not_stopped(&self, side: Side, state: SequencerState) -> Result<(), Error> {
        match state {
            SequencerState::Stopped => Err(Error::StoppedUnexpectedly {
                url: self.op_node(side).to_string(),
            }),
            SequencerState::Active | SequencerState::Unknown => Ok(()),
        }
    }

    /// Returns the state of a sequencer. An unknown state is reported as not checked.
    fn query_state_or_report(&self, side: Side) -> SequencerState {
        let node = self.op_node(side);
        query_sequencer_state(node).unwrap_or_else(|error| {
            self.report(
                node,
                Step::NOT_CHECKED,
                format!("whether this op-node is sequencing now ({error})"),
            );
            SequencerState::Unknown
        })
    }

    /// Returns whether the new sequencer can still publish after the wait for health. If it does not
    /// respond, only a further block at the old op-node shows that.
    fn is_new_sequencer_in_charge(&self) -> bool {
        if self.has_new_leader_stepped_down() {
            return false;
        }
        if let Ok(state) = query_sequencer_state(&self.nodes.to) {
            return state == SequencerState::Active;
        }
        let mut first_seen = None;
        self.wait_for_head(&self.nodes.from, Instant::now(), |head| {
            head.number > *first_seen.get_or_insert(head.number)
        })
        .is_ok()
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

    /// Returns the block time. A rollup configuration cannot express less than a second.
    fn block_time(&self) -> Duration {
        Duration::from_secs(self.initial.to.chain.block_seconds.max(1))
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
