//! Returns sequencing to the old op-node after a failure, without ever letting two sequencers
//! publish blocks, and without moving the chain backward.
//!
//! A rollback undoes only what this handover did. It restarts the old sequencer at or above the
//! last block before the switch, and stops the new one only if the old op-node has that block.
//!
//! A handover that needs a rollback has failed, even if the rollback succeeds. The methods
//! therefore return the error that describes the resulting state. Their `cause` is the original
//! failure.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::sequencer::{SequencerState, StartError, StartPoint};
use super::{Handover, poll_until};
use crate::handover::initial_state::Side;
use crate::handover::nodes::Block;
use crate::handover::{Cause, Error, Nodes, POLL_INTERVAL};
use crate::payload::Hash;
use crate::rpc::RpcError;

/// The blocks that the new sequencer has produced before a rollback.
#[derive(Debug, Clone, Copy)]
pub(super) enum NewBlocks {
    /// The new sequencer was not started.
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
            SequencerState::Active => Error::Kept {
                url: from.to_string(),
                cause: cause.into(),
            },
            SequencerState::Stopped => Error::StoppedElsewhere {
                url: from.to_string(),
            },
            SequencerState::Unknown => {
                self.unknown_state_error(Side::Old, self.initial.from.unsafe_head.hash, cause)
            }
        }
    }

    /// Ends a handover whose call to stop the old sequencer failed with `error`. `latest` is the
    /// latest block that was observed.
    pub(super) fn roll_back_failed_stop(&self, error: RpcError, latest: Block) -> Error {
        match self.state_after_failed_stop(&self.nodes.from, &error) {
            SequencerState::Active => self.abort(error.into()),
            // Another process has stopped the sequencer, and may be starting another one.
            SequencerState::Stopped if error.had_no_effect() || error.is_sequencer_rejection() => {
                Error::StoppedElsewhere {
                    url: self.nodes.from.to_string(),
                }
            }
            // The call took effect, but its response, with the hash of the last block, was lost.
            // If that is a later block than `latest`, the new op-node has probably received it.
            SequencerState::Stopped => {
                let lowest = match self.nodes.to.client().unsafe_head() {
                    Ok(head) if head.number > latest.number => head,
                    _ => latest,
                };
                self.restart_old_sequencer(
                    StartPoint::AtLeast(lowest),
                    NewBlocks::None,
                    error.into(),
                )
            }
            SequencerState::Unknown => {
                self.unknown_state_error(Side::Old, latest.hash, error.into())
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
        let start_point = StartPoint::AtLeast(last_old_block);
        if self.initial.to.is_active || !self.wait_for_old_node(start_point) {
            return self.leave_new_sequencer_active(cause);
        }

        let cause = match cause {
            Cause::NotFollowing { .. } => Cause::Unpublished {
                url: self.nodes.to.to_string(),
            },
            other => other,
        };
        match self.stop_new_sequencer() {
            Ok(new_blocks) => self.restart_old_sequencer(start_point, new_blocks, cause),
            Err(new_state) => self.roll_back_without_stopping(start_point, cause, new_state),
        }
    }

    /// Ends a handover whose new sequencer is neither confirmed nor stopped.
    pub(super) fn leave_new_sequencer_active(&self, cause: Cause) -> Error {
        Error::Silent {
            url: self.nodes.to.to_string(),
            cause: cause.into(),
        }
    }

    /// Waits until the old op-node has reached `start_point`, and returns whether it has.
    fn wait_for_old_node(&self, start_point: StartPoint) -> bool {
        poll_until(self.timeouts.takeover, || {
            let head = self.nodes.from.client().unsafe_head();
            head.is_ok_and(|head| start_point.admits(head))
        })
    }

    /// Stops the new sequencer, and returns how far it has got.
    ///
    /// Retries while the sequencer remains active, until the timeout. The error is the state in
    /// which the sequencer was left: active or unknown.
    fn stop_new_sequencer(&self) -> Result<NewBlocks, SequencerState> {
        let to = &self.nodes.to;
        let deadline = Instant::now() + self.timeouts.takeover;
        let last_hash = loop {
            let error = match self.stop_sequencer(to) {
                Ok(last_hash) => break Some(last_hash),
                Err(error) => error,
            };
            match self.state_after_failed_stop(to, &error) {
                SequencerState::Stopped => break None,
                SequencerState::Active if Instant::now() < deadline => sleep(POLL_INTERVAL),
                state => return Err(state),
            }
        };

        // The call returns only a hash, and op-node's sync status can lag behind it for a moment.
        let mut new_blocks = NewBlocks::Unknown;
        poll_until(self.timeouts.for_delayed_effect(), || {
            if let Ok(head) = to.client().unsafe_head()
                && last_hash.is_none_or(|hash| hash == head.hash)
            {
                new_blocks = NewBlocks::UpTo(head);
            }
            matches!(new_blocks, NewBlocks::UpTo(_))
        });
        Ok(new_blocks)
    }

    /// Rolls back although the new sequencer, which is in `new_state`, cannot be stopped by a call.
    ///
    /// The old sequencer is restarted at `start_point` only if the new one can be prevented from
    /// publishing blocks, or has exited. Otherwise the error tells the operator what to do.
    pub(super) fn roll_back_without_stopping(
        &self,
        start_point: StartPoint,
        cause: Cause,
        new_state: SequencerState,
    ) -> Error {
        if self.wait_for_old_node(start_point) {
            if self.fence_new_sequencer() {
                let cause = Cause::Fenced {
                    cause: cause.into(),
                };
                return self.restart_old_sequencer(start_point, NewBlocks::Unknown, cause);
            }
            if self.has_new_op_node_exited() {
                return self.restart_old_sequencer(start_point, NewBlocks::Unknown, cause);
            }
        }

        if new_state == SequencerState::Unknown {
            self.unknown_state_error(Side::New, self.hash_for_manual_start(start_point), cause)
        } else {
            Error::Stuck {
                url: self.nodes.to.to_string(),
                cause: cause.into(),
            }
        }
    }

    /// Returns whether the new op-node has certainly exited.
    ///
    /// op-node closes its RPC server before it stops sequencing. It must therefore refuse
    /// connections twice, two block times apart, with no new block in between.
    fn has_new_op_node_exited(&self) -> bool {
        let old_node = self.nodes.from.client();
        let Ok(head_before) = old_node.unsafe_head() else {
            return false;
        };
        if !self.new_op_node_refuses_connections() {
            return false;
        }

        sleep(self.block_time() * 2);
        let Ok(head_after) = old_node.unsafe_head() else {
            return false;
        };
        self.new_op_node_refuses_connections() && head_after == head_before
    }

    /// Returns whether the new op-node's own host, and not a gateway, refuses a connection.
    fn new_op_node_refuses_connections(&self) -> bool {
        if !self.initial.to.is_reached_directly {
            return false;
        }
        let response = self.nodes.to.client().is_sequencer_active();
        response.is_err_and(|error| error.is_connection_refused())
    }

    /// Restarts the old sequencer at `start_point`, and reports the `new_blocks` that this
    /// abandons. The caller must know that the new sequencer publishes no blocks.
    pub(super) fn restart_old_sequencer(
        &self,
        start_point: StartPoint,
        new_blocks: NewBlocks,
        cause: Cause,
    ) -> Error {
        let from = &self.nodes.from;
        // The new blocks are kept if they arrive in time. Unpublished ones never arrive.
        if let NewBlocks::UpTo(last) = new_blocks
            && !matches!(cause, Cause::Unpublished { .. })
        {
            self.wait_for_old_node(StartPoint::AtLeast(last));
        }

        match self.start_when_synced(Side::Old, start_point) {
            // The rollback has succeeded.
            Ok(parent) => {
                from.control.trigger_event_loop();
                self.report_abandoned_blocks(parent.block, new_blocks);
                Error::Returned {
                    url: from.to_string(),
                    cause: cause.into(),
                }
            }
            Err(StartError::NotStarted(restart_cause)) => Error::Halted {
                url: from.to_string(),
                block: self.hash_for_manual_start(start_point),
                last: restart_cause.into(),
                cause: cause.into(),
            },
            Err(StartError::StateUnknown(restart_cause)) => self.unknown_state_error(
                Side::Old,
                self.hash_for_manual_start(start_point),
                restart_cause,
            ),
        }
    }

    /// Names the blocks of the new sequencer that the old one, which continues from `parent`, does
    /// not build on.
    fn report_abandoned_blocks(&self, parent: Block, new_blocks: NewBlocks) {
        let first = parent.number.saturating_add(1);
        let blocks = match new_blocks {
            NewBlocks::UpTo(last) if last.number == first => format!("block {first}"),
            NewBlocks::UpTo(last) if last.number > first => {
                format!("blocks {first} to {}", last.number)
            }
            NewBlocks::Unknown => format!("any blocks after block {}", parent.number),
            NewBlocks::UpTo(_) | NewBlocks::None => return,
        };
        let result = format!("{blocks}, which the old op-node has not received");
        self.report(&self.nodes.to, "abandoned", result);
    }

    /// Returns the hash of the block on which the operator should start the old sequencer, which
    /// could not be restarted at `start_point`.
    fn hash_for_manual_start(&self, start_point: StartPoint) -> Hash {
        match self.nodes.from.client().unsafe_head() {
            Ok(head) if start_point.admits(head) => head.hash,
            _ => start_point.required_hash(),
        }
    }

    /// Returns the error for a sequencer whose state is unknown. The operator can start the other
    /// one on `block`.
    pub(super) fn unknown_state_error(
        &self,
        unknown_side: Side,
        block: Hash,
        cause: Cause,
    ) -> Error {
        let Nodes { from, to, .. } = self.nodes;
        let (unknown, other) = match unknown_side {
            Side::Old => (from, to),
            Side::New => (to, from),
        };
        Error::Unclear {
            url: unknown.to_string(),
            other: other.to_string(),
            block,
            cause: cause.into(),
        }
    }
}
