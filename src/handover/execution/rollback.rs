//! Returns sequencing to the old op-node after a failure, without ever letting two sequencers
//! publish blocks, and without moving the chain backward.
//!
//! A rollback undoes only what this handover did. It restarts the old sequencer at or above the
//! last block before the switch, and stops the new one only if the old op-node has that block.
//! It never abandons a block that a witness has.
//!
//! A handover that needs a rollback has failed, even if the rollback succeeds. The methods
//! therefore return the error that describes the resulting state. Their `cause` is the original
//! failure.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::sequencer::{FailedStop, SequencerState, StartError, StartPoint, query_sequencer_state};
use super::witnesses::{WitnessHead, WitnessHeads};
use super::{Handover, poll_until};
use crate::handover::initial_state::Side;
use crate::handover::nodes::{Block, Conductor, OpNode};
use crate::handover::{Cause, Error, Nodes, POLL_INTERVAL, Step};
use crate::payload::Hash;

/// How long a witness is asked again before the new sequencer is stopped without its evidence.
const WITNESS_RETRY_TIME: Duration = Duration::from_secs(3);

/// The reason why the new sequencer publishes no blocks. The old one is never restarted without
/// such a reason, because two sequencers fork the chain.
///
/// The heads of the witnesses date from after the sequencer's last block.
#[derive(Debug, Clone, Copy)]
enum NewSequencer<'a> {
    /// No call to start it has taken effect.
    NotStarted,
    /// It was started, and has been stopped again.
    Stopped(NewBlocks, &'a WitnessHeads),
    /// It may be active, but its op-conductor has lost the leadership and accepts no block.
    Fenced(&'a WitnessHeads),
    /// Its op-node has exited.
    Exited(&'a WitnessHeads),
}

/// The blocks of the new sequencer that the old op-node may lack in a rollback.
#[derive(Debug, Clone, Copy)]
enum NewBlocks {
    /// The new sequencer was not started, or the old op-node has all of its blocks.
    None,
    /// The new sequencer has stopped at this block.
    UpTo(Block),
    /// The new op-node does not report its last block.
    Unknown,
}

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
        self.restart_old_sequencer(StartPoint::AtLeast(lowest), NewSequencer::NotStarted, cause)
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
            StartError::NotStarted(cause) => {
                // The number of a block that was never observed is unknown, so only it will do.
                let start_point = if last_hash == latest.hash {
                    StartPoint::AtLeast(latest)
                } else {
                    StartPoint::Block(last_hash)
                };
                self.restart_old_sequencer(start_point, NewSequencer::NotStarted, cause)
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
        // A brief outage of a witness must not lead to a rollback that forks the chain.
        let witness_heads = self.query_witnesses(last_old_block, WITNESS_RETRY_TIME);
        let start_point = witness_heads.start_point();
        if let Some(head) = witness_heads.highest_new_head() {
            // If the old op-node's delay is the only failure, the new sequencer works.
            let is_only_late = matches!(cause, Cause::NotFollowing { .. });
            if is_only_late || !self.wait_for_start_point(Side::Old, start_point) {
                let cause = head.wrap_cause(from, cause);
                return match query_sequencer_state(to) {
                    Ok(_) => Error::left_active(to, cause),
                    Err(_) => self.unknown_state_error(Side::New, start_point, cause),
                };
            }
        }
        // If the old op-node cannot take over, stopping the new sequencer would halt the chain.
        if !self.wait_for_start_point(Side::Old, start_point) {
            return Error::left_active(
                &self.nodes.to,
                Cause::NoFallback {
                    url: self.nodes.from.to_string(),
                    block: last_old_block,
                    cause: cause.into(),
                },
            );
        }

        let cause = match cause {
            Cause::NotFollowing { .. } => Cause::Unpublished {
                url: to.to_string(),
            },
            other => other,
        };
        let last_hash = match self.stop_new_sequencer() {
            Ok(last_hash) => last_hash,
            Err(state) => return self.roll_back_without_stopping(last_old_block, cause, state),
        };

        // The new blocks are kept if they arrive in time. The chain is halted meanwhile, so an old
        // op-node that has received none of them so far is not waited for.
        let are_kept = !matches!(cause, Cause::Unpublished { .. })
            && last_hash
                .is_some_and(|hash| self.wait_for_start_point(Side::Old, StartPoint::Block(hash)));
        let new_blocks = if are_kept {
            NewBlocks::None
        } else {
            self.find_new_blocks(last_hash)
        };

        // op-node completes a block before it stops, so a witness may have a later one by now.
        let witness_heads = self.query_witnesses(last_old_block, Duration::ZERO);
        let start_point = witness_heads.start_point();
        if let Some(head) = witness_heads.highest_new_head()
            && !are_kept
            && !from
                .client()
                .unsafe_head()
                .is_ok_and(|old_head| start_point.admits(old_head))
        {
            return self.restart_new_sequencer(head, cause);
        }
        let new_sequencer = NewSequencer::Stopped(new_blocks, &witness_heads);
        self.restart_old_sequencer(start_point, new_sequencer, cause)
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
        Error::left_active(&self.nodes.to, cause)
    }

    /// Undoes the stop of the new sequencer, because the old op-node lacks the `head` of a witness.
    fn restart_new_sequencer(&self, head: &WitnessHead, cause: Cause) -> Error {
        let Nodes { from, to, .. } = self.nodes;
        let start_point = StartPoint::AtLeast(head.block);
        let cause = head.wrap_cause(from, cause);
        match self.start_when_synced(Side::New, start_point) {
            Ok(_) => {
                to.control.trigger_event_loop();
                Error::left_active(to, cause)
            }
            Err(StartError::NotStarted(_)) => Error::Halted {
                url: from.to_string(),
                block: hash_for_manual_start(from, start_point),
                last: Box::new(Cause::Behind {
                    url: from.to_string(),
                    block: head.block.hash,
                }),
                cause: cause.into(),
            },
            Err(StartError::StateUnknown { .. }) => {
                self.unknown_state_error(Side::New, start_point, cause)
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

    /// Returns the blocks of the new sequencer, which has stopped at the block `last_hash`.
    fn find_new_blocks(&self, last_hash: Option<Hash>) -> NewBlocks {
        match self.nodes.to.client().unsafe_head() {
            Ok(head) if Some(head.hash) == last_hash => NewBlocks::UpTo(head),
            _ => NewBlocks::Unknown,
        }
    }

    /// Rolls back although the new sequencer, which is in `new_state`, cannot be stopped by a call.
    ///
    /// The old sequencer is restarted only if the new one can be prevented from publishing blocks,
    /// or has exited. Otherwise the error tells the operator what to do.
    fn roll_back_without_stopping(
        &self,
        last_old_block: Block,
        cause: Cause,
        new_state: SequencerState,
    ) -> Error {
        let start_point = self
            .query_witnesses(last_old_block, Duration::ZERO)
            .start_point();
        if self.wait_for_start_point(Side::Old, start_point) {
            let is_fenced = self.fence_new_sequencer();
            if is_fenced || self.has_new_op_node_exited() {
                let witness_heads = self.query_witnesses(last_old_block, Duration::ZERO);
                let new_sequencer = if is_fenced {
                    NewSequencer::Fenced(&witness_heads)
                } else {
                    NewSequencer::Exited(&witness_heads)
                };
                return self.restart_old_sequencer(
                    witness_heads.start_point(),
                    new_sequencer,
                    cause,
                );
            }
        }

        if new_state == SequencerState::Unknown {
            self.unknown_state_error(Side::New, start_point, cause)
        } else {
            Error::cannot_stop(&self.nodes.to, cause)
        }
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
        (0..2).any(|_| self.is_chain_quiet())
    }

    /// Returns whether the new op-node has certainly exited.
    ///
    /// op-node closes its RPC server before it stops sequencing. It must therefore refuse
    /// connections twice, two block times apart, with no new block in between.
    fn has_new_op_node_exited(&self) -> bool {
        self.new_op_node_refuses_connections()
            && self.is_chain_quiet()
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

    /// Returns whether the old op-node receives no block for two block times.
    fn is_chain_quiet(&self) -> bool {
        let old_node = self.nodes.from.client();
        let Ok(head_before) = old_node.unsafe_head() else {
            return false;
        };
        sleep(self.block_time() * 2);
        old_node.unsafe_head().is_ok_and(|head| head == head_before)
    }

    /// Restarts the old sequencer at `start_point`, and reports the blocks that this abandons.
    fn restart_old_sequencer(
        &self,
        start_point: StartPoint,
        new_sequencer: NewSequencer<'_>,
        mut cause: Cause,
    ) -> Error {
        let (new_blocks, witness_heads) = match new_sequencer {
            NewSequencer::NotStarted => (NewBlocks::None, None),
            NewSequencer::Stopped(new_blocks, witness_heads) => (new_blocks, Some(witness_heads)),
            NewSequencer::Fenced(witness_heads) => {
                cause = Cause::Fenced {
                    cause: cause.into(),
                };
                (NewBlocks::Unknown, Some(witness_heads))
            }
            NewSequencer::Exited(witness_heads) => (NewBlocks::Unknown, Some(witness_heads)),
        };

        let from = &self.nodes.from;
        match self.start_when_synced(Side::Old, start_point) {
            // The rollback has succeeded.
            Ok(parent) => {
                from.control.trigger_event_loop();
                self.report_abandoned_blocks(parent.block, new_blocks, witness_heads);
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
                self.report_abandoned_blocks(*parent, new_blocks, witness_heads);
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
                        self.report_abandoned_blocks(parent, self.find_new_blocks(last_hash), None);
                    }
                    // The call may have been repeated, so another copy of it can still arrive.
                    false
                }
                Ok(SequencerState::Unknown) | Err(_) => false,
            }
        })
    }

    /// Names the blocks of the new sequencer that the old one, which continues from `parent`, does
    /// not build on. Other nodes may have those blocks, unless the `witness_heads` show otherwise.
    fn report_abandoned_blocks(
        &self,
        parent: Block,
        new_blocks: NewBlocks,
        witness_heads: Option<&WitnessHeads>,
    ) {
        let first = parent.number.saturating_add(1);
        let blocks = match new_blocks {
            NewBlocks::UpTo(last) if last.number == first => format!("block {first}"),
            NewBlocks::UpTo(last) if last.number > first => {
                format!("blocks {first} to {}", last.number)
            }
            NewBlocks::Unknown => format!("any blocks after block {}", parent.number),
            NewBlocks::UpTo(_) | NewBlocks::None => {
                // A halted chain may have forked before the handover began.
                let head = self.initial.to.unsafe_head;
                if self.initial.from.is_active || head == parent {
                    return;
                }
                match self.nodes.from.client().block_at(head.number) {
                    Ok(block) if block == head => return,
                    Ok(_) => format!("the branch that ends at block {}", head.number),
                    Err(_) => format!("any other branch up to block {}", head.number),
                }
            }
        };
        if !witness_heads.is_some_and(|witness_heads| witness_heads.has_third_node_at(parent)) {
            self.may_have_forked.set(true);
        }
        // Since v1.19.9, op-node queues its blocks, and retries publishing them for a minute.
        // (op-node/rollup/async/asyncgossiper.go)
        let result = format!(
            "{blocks}, which the old op-node has not received. Shut down the new op-node now, \
             because it may still publish abandoned blocks"
        );
        self.report(&self.nodes.to, Step::ABANDONED, result);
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
