//! Returns sequencing to the old op-node after a failure, without ever letting two sequencers
//! publish blocks, and without moving the chain backward.
//!
//! A rollback undoes only what this handover did. It restarts the old sequencer at or above the
//! last block before the switch, and stops the new one only if the old op-node has that block.
//! It abandons blocks only on the evidence of a witness, which `abandoned_blocks` judges. Without
//! that evidence, the new sequencer is neither stopped nor fenced.
//!
//! A handover that needs a rollback has failed, even if the rollback succeeds. The methods
//! therefore return the error that describes the resulting state. Their `cause` is the original
//! failure.
//!
//! If the new sequencer is already stopped when the rollback turns out to be impossible, that
//! sequencer is restarted. If the new op-node has crashed, its last block is unknown, and the chain
//! stays halted unless a witness has the same unsafe head as the old op-node.
//!
//! A new op-node that stops responding after its start is fenced, if a witness permits the
//! rollback. Leadership is transferred away from its op-conductor, and the old sequencer is
//! restarted once no more blocks arrive. A node that is not recognized as op-node is not fenced and
//! gets no trial start, because kona-node before v1.10.0 publishes blocks that op-conductor has
//! refused.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::abandoned_blocks::{NewBlocks, Rollback, RollbackObstacle};
use super::sequencer::{
    FailedStop, SequencerState, Start, StartError, StartPoint, query_sequencer_state,
};
use super::witnesses::WitnessHeads;
use super::{Handover, poll_until};
use crate::handover::initial_state::Side;
use crate::handover::nodes::{Block, Conductor, OpNode};
use crate::handover::{Cause, Error, Nodes, POLL_INTERVAL};
use crate::payload::Hash;

/// How long a witness is asked again before the handover does without its evidence.
const WITNESS_RETRY_TIME: Duration = Duration::from_secs(3);

impl Handover<'_> {
    /// Ends a handover that has not stopped the old sequencer. Queries that sequencer, because the
    /// error must say whether it is still active.
    pub(super) fn abort(&self, cause: Cause) -> Error {
        let from = &self.nodes.from;
        match self.wait_for_state(from, SequencerState::Active, Duration::ZERO) {
            SequencerState::Active => Error::aborted(from, cause),
            SequencerState::Stopped => Error::StoppedElsewhere {
                url: from.to_string(),
            },
            SequencerState::Unknown => {
                let start_point = StartPoint::AtLeast(self.initial.highest_head());
                self.unknown_state_error(Side::Old, start_point, cause)
            }
        }
    }

    /// Ends a handover whose call to stop the old sequencer has failed. `latest` is the latest
    /// block that was observed.
    pub(super) fn roll_back_failed_stop(&self, failure: FailedStop, latest: Block) -> Error {
        let Nodes { from, to, .. } = self.nodes;
        let cause = Cause::from(failure.error);
        let mut state = failure.state;
        if state == SequencerState::Active && failure.may_have_had_effect {
            // A stop that arrives after the command has ended halts the chain. Waiting for it does
            // no harm, because the sequencer still produces blocks.
            state = self.wait_for_state(from, SequencerState::Stopped, self.timeouts.takeover);
        }
        match state {
            SequencerState::Active => return self.abort(cause),
            SequencerState::Unknown => {
                return self.unknown_state_error(Side::Old, StartPoint::AtLeast(latest), cause);
            }
            SequencerState::Stopped => {}
        }

        let is_new_active = matches!(query_sequencer_state(to), Ok(SequencerState::Active));
        if !failure.may_have_had_effect || is_new_active {
            // Another process has stopped the sequencer, and may be starting another one.
            return Error::StoppedElsewhere {
                url: from.to_string(),
            };
        }
        // The call took effect, but its response, with the hash of the last block, was lost. If
        // that is a later block than `latest`, the new op-node has probably received it.
        let lowest = match to.client().unsafe_head() {
            Ok(head) if head.number > latest.number => head,
            _ => latest,
        };
        self.restart_old_sequencer(Rollback::lossless(StartPoint::AtLeast(lowest)), cause)
    }

    /// Ends a handover whose new sequencer did not start on the block `last_hash`. `latest` is the
    /// latest block that was observed.
    pub(super) fn roll_back_failed_start(
        &self,
        failure: StartError,
        last_hash: Hash,
        latest: Block,
    ) -> Error {
        match failure {
            // A halted chain may have forked before the handover began.
            StartError::NotStarted(cause) if !self.initial.from.is_active => {
                self.roll_back_or_halt(latest, NewBlocks::None, cause)
            }
            StartError::NotStarted(cause) => {
                // The number of a block that was never observed is unknown, so only it will do.
                let start_point = if last_hash == latest.hash {
                    StartPoint::AtLeast(latest)
                } else {
                    StartPoint::Block(last_hash)
                };
                self.restart_old_sequencer(Rollback::lossless(start_point), cause)
            }
            StartError::StateUnknown { parent, cause } => {
                self.roll_back_without_stopping(*parent, cause, SequencerState::Unknown)
            }
        }
    }

    /// Returns sequencing to the old op-node after the new sequencer was started on
    /// `last_old_block`.
    ///
    /// A sequencer that was active before the handover began is left active. The op-nodes do not
    /// show whether an earlier handover has started it, or whether it has always produced the
    /// chain.
    pub(super) fn roll_back(&self, last_old_block: Block, cause: Cause) -> Error {
        let Nodes { from, to, .. } = self.nodes;
        if self.initial.to.is_active {
            return self.leave_active(last_old_block, cause);
        }
        self.watcher
            .progress("checking whether the old op-node can take over again");
        let witness_heads = self.query_witnesses(last_old_block, WITNESS_RETRY_TIME);
        if let Some(obstacle) = self.find_obstacle_to_stop(last_old_block, &witness_heads, &cause) {
            let cause = obstacle.wrap_cause(from, cause);
            return match query_sequencer_state(to) {
                Ok(_) => self.left_active_error(cause),
                Err(_) => self.unknown_state_error(Side::New, obstacle.start_point(), cause),
            };
        }

        let lowest = witness_heads.highest_block();
        let cause = match cause {
            Cause::NotFollowing { .. } => Cause::Unpublished {
                url: to.to_string(),
            },
            other => other,
        };
        let last_hash = match self.stop_new_sequencer() {
            Ok(last_hash) => last_hash,
            Err(state) => return self.roll_back_without_stopping(lowest, cause, state),
        };

        // The new blocks are kept if they arrive in time. The chain is halted meanwhile, so an old
        // op-node that has received none of them so far is not waited for.
        if let Some(last_block) = last_hash.map(StartPoint::Block)
            && !matches!(cause, Cause::Unpublished { .. })
            && self.wait_for_start_point(Side::Old, last_block)
        {
            return self.restart_old_sequencer(Rollback::lossless(last_block), cause);
        }
        // op-node completes a block before it stops, so a witness may have a later one by now.
        match self.check_rollback(lowest, self.query_blocks_of_stopped_sequencer(last_hash)) {
            Ok(rollback) => self.restart_old_sequencer(rollback, cause),
            Err(obstacle) => self.restart_new_sequencer(last_hash, &obstacle, cause),
        }
    }

    /// Returns the reason why the old sequencer could not replace the new one, which is still
    /// active. Stopping the new sequencer would then only halt the chain.
    fn find_obstacle_to_stop(
        &self,
        last_old_block: Block,
        witness_heads: &WitnessHeads,
        cause: &Cause,
    ) -> Option<RollbackObstacle> {
        // The old op-node has then been waited for already.
        let is_not_following = matches!(cause, Cause::NotFollowing { .. });
        let start_point = StartPoint::AtLeast(witness_heads.highest_block());
        let witness_obstacle = witness_heads
            .highest_new_head()
            .map(|head| RollbackObstacle::WitnessIsAhead(head.clone()));
        if is_not_following && witness_obstacle.is_some() {
            return witness_obstacle;
        }
        let Some(old_head) = self.wait_for_head_at(Side::Old, start_point) else {
            if is_not_following && let Some(obstacle) = self.find_obstacle_of_lagging_old_node() {
                return Some(obstacle);
            }
            return witness_obstacle.or(Some(RollbackObstacle::OldNodeLacks(last_old_block)));
        };
        if witness_heads.has_third_node() {
            return None;
        }
        if is_not_following {
            return Some(RollbackObstacle::NoEvidence(old_head));
        }
        // If the new op-node does not report its head, the result of the stop may still show it.
        let new_head = self.nodes.to.client().unsafe_head().ok()?;
        if self.wait_for_start_point(Side::Old, StartPoint::AtLeast(new_head)) {
            return None;
        }
        Some(RollbackObstacle::NoEvidence(old_head))
    }

    /// Returns the obstacle that the witnesses show if the old op-node stays below the block on which
    /// the new sequencer was started.
    ///
    /// An earlier handover may have left unpublished blocks on the new op-node. The old op-node then
    /// never catches up, so the operator needs the way back. Only a witness at the same block tells
    /// that from an old op-node which merely lags.
    fn find_obstacle_of_lagging_old_node(&self) -> Option<RollbackObstacle> {
        let old_head = self.nodes.from.client().unsafe_head().ok()?;
        let witness_heads = self.query_witnesses(old_head, Duration::ZERO);
        if let Some(head) = witness_heads.highest_new_head() {
            return Some(RollbackObstacle::WitnessIsAhead(head.clone()));
        }
        if witness_heads.has_third_node_at(old_head) {
            return Some(RollbackObstacle::NoEvidence(old_head));
        }
        None
    }

    /// Ends a handover without stopping the new sequencer. If the old op-node does not follow that
    /// sequencer, the error says whether a witness does.
    pub(super) fn leave_active(&self, last_old_block: Block, mut cause: Cause) -> Error {
        if matches!(cause, Cause::NotFollowing { .. })
            && let Some(head) = self
                .query_witnesses(last_old_block, Duration::ZERO)
                .highest_new_head()
        {
            cause = head.wrap_cause(&self.nodes.from, cause);
        }
        self.left_active_error(cause)
    }

    /// Undoes the stop of the new sequencer, whose last block is `last_hash`, because `obstacle`
    /// prevents the rollback.
    fn restart_new_sequencer(
        &self,
        last_hash: Option<Hash>,
        obstacle: &RollbackObstacle,
        cause: Cause,
    ) -> Error {
        let Nodes { from, to, .. } = self.nodes;
        let start_point = last_hash.map_or(obstacle.start_point(), StartPoint::Block);
        match self.start_when_synced(Start::RestartNew, start_point) {
            Ok(_) => {
                to.control.trigger_event_loop();
                self.left_active_error(obstacle.wrap_cause(from, cause))
            }
            Err(StartError::NotStarted(_)) => self.halt_error(obstacle, cause),
            Err(StartError::StateUnknown { .. }) => {
                let cause = obstacle.wrap_cause(from, cause);
                self.unknown_state_error(Side::New, obstacle.start_point(), cause)
            }
        }
    }

    /// Stops the new sequencer, and returns the hash of its last block if that is known.
    ///
    /// Retries while the sequencer remains active, until the timeout. The error is the state in
    /// which the sequencer was left: active or unknown.
    fn stop_new_sequencer(&self) -> Result<Option<Hash>, SequencerState> {
        debug_assert!(
            !self.initial.to.is_active,
            "only a sequencer that this handover has started may be stopped"
        );
        let to = &self.nodes.to;
        let deadline = Instant::now() + self.timeouts.takeover;
        loop {
            let failure = match self.stop_sequencer(to) {
                Ok(last_hash) => return Ok(Some(last_hash)),
                Err(failure) => failure,
            };
            match failure.state {
                // The failed call returned no hash, so the last block must be queried.
                SequencerState::Stopped => {
                    return Ok(to.client().unsafe_head().ok().map(|head| head.hash));
                }
                SequencerState::Active if Instant::now() < deadline => sleep(POLL_INTERVAL),
                state => return Err(state),
            }
        }
    }

    /// Rolls back, to `lowest` or a later block, although the new sequencer cannot be stopped by a
    /// call. That sequencer is in `new_state`.
    ///
    /// The old sequencer is restarted only if the new one can be prevented from publishing blocks,
    /// or has exited. Otherwise the error tells the operator what to do.
    fn roll_back_without_stopping(
        &self,
        lowest: Block,
        cause: Cause,
        new_state: SequencerState,
    ) -> Error {
        let Nodes { from, to, .. } = self.nodes;
        // Fencing halts the chain, so it must be clear beforehand that the rollback can follow.
        let lowest = match self.check_before_fencing(lowest) {
            Ok(old_head) => old_head,
            Err(obstacle) if self.has_new_sequencer_failed(new_state, &cause) => {
                return self.halt_error(&obstacle, cause);
            }
            Err(obstacle) => {
                let cause = obstacle.wrap_cause(from, cause);
                if new_state == SequencerState::Unknown {
                    return self.unknown_state_error(Side::New, obstacle.start_point(), cause);
                }
                return self.left_active_error(cause);
            }
        };

        if self.fence_new_sequencer() {
            let cause = Cause::Fenced {
                cause: cause.into(),
            };
            return self.roll_back_or_halt(lowest, self.query_blocks_of_active_sequencer(), cause);
        }
        if self.has_new_op_node_exited() {
            return self.roll_back_or_halt(lowest, NewBlocks::Unknown, cause);
        }
        if new_state == SequencerState::Unknown {
            self.unknown_state_error(Side::New, StartPoint::AtLeast(lowest), cause)
        } else if self.has_new_sequencer_failed(new_state, &cause) {
            let block = hash_for_manual_start(from, StartPoint::AtLeast(lowest));
            Error::cannot_stop(to, from, block, cause)
        } else {
            Error::incomplete(to, cause)
        }
    }

    /// Checks that the old op-node keeps up with a witness or with the new sequencer, which may still
    /// produce blocks. Returns the old op-node's unsafe head, which is at least `lowest`.
    fn check_before_fencing(&self, lowest: Block) -> Result<Block, RollbackObstacle> {
        let old_head = self.nodes.from.client().unsafe_head().ok();
        let lowest = old_head
            .filter(|head| StartPoint::AtLeast(lowest).admits(*head))
            .unwrap_or(lowest);
        let witness_heads = self.query_witnesses(lowest, self.block_time());
        let start_point = StartPoint::AtLeast(witness_heads.highest_block());
        let Some(old_head) = self.wait_for_head_at(Side::Old, start_point) else {
            return Err(match witness_heads.highest_new_head() {
                Some(head) => RollbackObstacle::WitnessIsAhead(head.clone()),
                None => RollbackObstacle::OldNodeLacks(lowest),
            });
        };
        if witness_heads.has_third_node() {
            return Ok(old_head);
        }
        let NewBlocks::UpTo(new_head) = self.query_blocks_of_active_sequencer() else {
            return Err(RollbackObstacle::NoEvidence(old_head));
        };
        self.wait_for_head_at(Side::Old, StartPoint::AtLeast(new_head))
            .ok_or(RollbackObstacle::NoEvidence(old_head))
    }

    /// Returns whether the new sequencer, which is in `new_state`, certainly publishes no blocks.
    fn has_new_sequencer_failed(&self, new_state: SequencerState, cause: &Cause) -> bool {
        if new_state == SequencerState::Unknown {
            return self.has_new_op_node_exited();
        }
        matches!(cause, Cause::Unpublished { .. }) || self.is_quiet(Side::New)
    }

    /// Transfers leadership away from the new sequencer's op-conductor, and returns whether that
    /// succeeded. op-node publishes no block that its op-conductor does not accept.
    /// (op-node/rollup/sequencing/sequencer.go `onBuildSealed`)
    fn fence_new_sequencer(&self) -> bool {
        if self.initial.fencing_obstacle().is_some() {
            return false;
        }
        debug_assert!(
            self.initial
                .cluster(Side::New)
                .first()
                .is_some_and(|first| first.is_leader),
            "the preconditions check that the first op-conductor is the leader"
        );
        let conductors = self.conductors(Side::New);
        let [leader, followers @ ..] = conductors.as_slice() else {
            return false;
        };

        let has_successor = match leader.control.transfer_leadership() {
            Ok(()) => {
                self.report(leader, "conductor_transferLeader", "leadership transferred");
                // The leader responds when it has stepped down, which can be before its successor
                // has won. (hashicorp/raft raft.go leaderLoop)
                poll_until(self.timeouts.takeover, || has_leader_among(followers))
            }
            Err(error) => {
                self.report(leader, "conductor_transferLeader", &error);
                self.takes_effect(&error, || has_leader_among(followers))
            }
        };
        if !has_successor || !matches!(leader.client().is_leader(), Ok(false)) {
            return false;
        }
        // After `admin_overrideLeader`, op-node bypasses op-conductor, and only its blocks show
        // that. The second attempt allows for a block that was committed before the transfer.
        (0..2).any(|_| self.is_quiet(Side::Old))
    }

    /// Returns whether the new op-node has certainly exited.
    ///
    /// op-node closes its RPC server before it stops sequencing. It must therefore refuse
    /// connections twice, two block times apart, with no new block in between.
    fn has_new_op_node_exited(&self) -> bool {
        self.new_op_node_refuses_connections()
            && self.is_quiet(Side::Old)
            && self.new_op_node_refuses_connections()
    }

    /// Returns whether the new op-node's own host, and not a gateway, refuses a connection.
    fn new_op_node_refuses_connections(&self) -> bool {
        if !self.initial.to.is_reached_directly {
            return false;
        }
        let response = self.nodes.to.client().is_sequencer_active();
        response.is_err_and(|error| error.is_connection_refused())
    }

    /// Returns whether the unsafe head of an op-node stays the same for two block times.
    fn is_quiet(&self, side: Side) -> bool {
        let node = self.op_node(side).client();
        let Ok(head_before) = node.unsafe_head() else {
            return false;
        };
        sleep(self.block_time() * 2);
        node.unsafe_head().is_ok_and(|head| head == head_before)
    }

    /// Restarts the old sequencer at or above `lowest`, or leaves the chain halted if that could
    /// abandon published blocks. The new sequencer cannot run.
    fn roll_back_or_halt(&self, lowest: Block, new_blocks: NewBlocks, cause: Cause) -> Error {
        match self.check_rollback(lowest, new_blocks) {
            Ok(rollback) => self.restart_old_sequencer(rollback, cause),
            Err(obstacle) => self.halt_error(&obstacle, cause),
        }
    }

    /// Restarts the old sequencer, and reports the blocks that this abandons. The new sequencer must
    /// be stopped, be fenced or have exited, because two sequencers fork the chain.
    fn restart_old_sequencer(&self, rollback: Rollback, mut cause: Cause) -> Error {
        let Rollback {
            start_point,
            new_blocks,
            witnessed_head,
        } = rollback;
        let from = &self.nodes.from;
        match self.start_when_synced(Start::RestartOld, start_point) {
            // The rollback has succeeded.
            Ok(parent) => {
                from.control.trigger_event_loop();
                self.report_abandoned_blocks(parent.block, new_blocks, witnessed_head);
                let is_start_pending =
                    matches!(new_blocks, NewBlocks::None) && !self.resolve_pending_start();
                if self.may_have_forked.get() {
                    cause = Cause::MayBePublished {
                        cause: cause.into(),
                    };
                }
                if is_start_pending {
                    cause = Cause::StartPending {
                        url: self.nodes.to.to_string(),
                        cause: cause.into(),
                    };
                }
                Error::rolled_back(from, cause)
            }
            Err(StartError::NotStarted(restart_cause)) => Error::Halted {
                url: from.to_string(),
                block: hash_for_manual_start(from, start_point),
                last: restart_cause.into(),
                cause: cause.into(),
            },
            Err(StartError::StateUnknown {
                parent,
                cause: restart_cause,
            }) => {
                // The restart may have taken effect.
                self.report_abandoned_blocks(*parent, new_blocks, witnessed_head);
                self.unknown_state_error(Side::Old, StartPoint::AtLeast(*parent), restart_cause)
            }
        }
    }

    /// Waits until a failed start of the new sequencer can no longer take effect, and stops that
    /// sequencer if it does. Returns `false` if the sequencer may still be or become active.
    ///
    /// op-node rejects the call once it has a later block than the one in the call.
    fn resolve_pending_start(&self) -> bool {
        let Some(parent) = self.pending_start.get() else {
            return true;
        };
        let to = &self.nodes.to;
        poll_until(self.next_block_timeout(), || {
            // The state is read last, because the new op-node may have produced the block itself.
            let head = to.client().unsafe_head();
            match query_sequencer_state(to) {
                Ok(SequencerState::Stopped) => head.is_ok_and(|head| head.number > parent.number),
                Ok(SequencerState::Active) => {
                    if let Ok(last_hash) = self.stop_new_sequencer() {
                        let new_blocks = self.query_blocks_of_stopped_sequencer(last_hash);
                        self.report_abandoned_blocks(parent, new_blocks, None);
                    }
                    // The call may have been repeated, so another copy of it can still arrive.
                    false
                }
                Ok(SequencerState::Unknown) | Err(_) => false,
            }
        })
    }

    /// Returns the error for a chain that stays halted, because the new sequencer cannot run and
    /// `obstacle` prevents the rollback.
    fn halt_error(&self, obstacle: &RollbackObstacle, cause: Cause) -> Error {
        let from = &self.nodes.from;
        Error::HaltedWithoutRollback {
            url: from.to_string(),
            block: hash_for_manual_start(from, obstacle.start_point()),
            cause: obstacle.wrap_cause(from, cause).into(),
        }
    }

    /// Returns the error for a new sequencer that stays active. Queries the old op-node, because a
    /// manual start must name its unsafe head.
    fn left_active_error(&self, cause: Cause) -> Error {
        let Nodes { from, to, .. } = self.nodes;
        let old_head = from
            .client()
            .unsafe_head()
            .unwrap_or(self.initial.from.unsafe_head);
        Error::left_active(to, from, old_head.hash, cause)
    }

    /// Returns the error for a sequencer whose state is unknown. The operator can start the other
    /// one at `start_point`.
    fn unknown_state_error(
        &self,
        unknown_side: Side,
        start_point: StartPoint,
        cause: Cause,
    ) -> Error {
        let Nodes { from, to, .. } = self.nodes;
        let (unknown, other) = match unknown_side {
            Side::Old => (from, to),
            Side::New => (to, from),
        };
        let block = hash_for_manual_start(other, start_point);
        Error::state_unknown(unknown, other, block, cause)
    }
}

/// Returns the hash of the block on which the operator should start the sequencer of `node`.
/// op-node rejects that hash until it has reached `start_point`.
fn hash_for_manual_start(node: &OpNode, start_point: StartPoint) -> Hash {
    match node.client().unsafe_head() {
        Ok(head) if start_point.admits(head) => head.hash,
        _ => start_point.required_hash(),
    }
}

/// Queries the `conductors`, and returns whether one of them reports that it is the leader.
fn has_leader_among(conductors: &[&Conductor]) -> bool {
    conductors
        .iter()
        .any(|conductor| conductor.client().is_leader().unwrap_or(false))
}
