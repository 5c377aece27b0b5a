//! Returns sequencing to the old op-node after a failure, without ever letting two sequencers
//! publish blocks.
//!
//! A handover that needs a rollback has failed, even if the rollback succeeds. The methods
//! therefore return the error that describes the resulting state. Their `cause` is the original
//! failure.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::Handover;
use super::sequencer::{SequencerState, StartError, StartPoint};
use crate::handover::initial_state::Side;
use crate::handover::nodes::Block;
use crate::handover::{Cause, Error, Nodes, POLL_INTERVAL};
use crate::payload::Hash;
use crate::rpc::RpcError;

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
            SequencerState::Stopped => {
                self.restart_old_sequencer(StartPoint::OwnHead, error.into())
            }
            SequencerState::Unknown => {
                self.unknown_state_error(Side::Old, latest.hash, error.into())
            }
        }
    }

    /// Returns sequencing to the old op-node after the new sequencer was started.
    ///
    /// The exception is a new sequencer that was active under a resumed op-conductor before the
    /// handover began. It is left active, because op-conductor would start it again.
    pub(super) fn roll_back(&self, last_old_block: Block, cause: Cause) -> Error {
        let is_managed_by_conductor =
            self.initial.is_new_cluster_resumed() && self.initial.to.is_active;
        if is_managed_by_conductor {
            return Error::Silent {
                url: self.nodes.to.to_string(),
                cause: cause.into(),
            };
        }

        match self.stop_new_sequencer() {
            Ok(start_point) => self.restart_old_sequencer(start_point, cause),
            Err(new_state) => self.roll_back_without_stopping(last_old_block, cause, new_state),
        }
    }

    /// Stops the new sequencer, and returns the block on which the old one should continue.
    ///
    /// Retries while the sequencer remains active, until the timeout. The error is the state in
    /// which the sequencer was left: active or unknown.
    fn stop_new_sequencer(&self) -> Result<StartPoint, SequencerState> {
        let to = &self.nodes.to;
        let deadline = Instant::now() + self.timeouts.takeover;
        loop {
            let error = match self.stop_sequencer(to) {
                Ok(last_hash) => return Ok(StartPoint::Block(last_hash)),
                Err(error) => error,
            };
            match self.state_after_failed_stop(to, &error) {
                // The failed call returned no hash, so the last block must be queried.
                SequencerState::Stopped => {
                    return match to.client().unsafe_head() {
                        Ok(new_head) => Ok(StartPoint::Block(new_head.hash)),
                        Err(_) => Ok(StartPoint::OwnHead),
                    };
                }
                SequencerState::Active if Instant::now() < deadline => sleep(POLL_INTERVAL),
                state => return Err(state),
            }
        }
    }

    /// Rolls back although the new sequencer, which is in `new_state`, cannot be stopped by a call.
    ///
    /// The old sequencer is restarted only if the new one can be prevented from publishing blocks,
    /// or has exited. Otherwise the error tells the operator on which block to start it, which is
    /// `last_old_block` if the old op-node does not respond.
    pub(super) fn roll_back_without_stopping(
        &self,
        last_old_block: Block,
        cause: Cause,
        new_state: SequencerState,
    ) -> Error {
        let Nodes { from, to, .. } = self.nodes;
        if self.fence_new_sequencer() {
            return self.restart_old_sequencer(
                StartPoint::OwnHead,
                Cause::Fenced {
                    cause: cause.into(),
                },
            );
        }
        if self.has_new_op_node_exited() {
            return self.restart_old_sequencer(StartPoint::OwnHead, cause);
        }

        if new_state == SequencerState::Unknown {
            let head = from.client().unsafe_head().unwrap_or(last_old_block);
            self.unknown_state_error(Side::New, head.hash, cause)
        } else {
            Error::Stuck {
                url: to.to_string(),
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

    /// Restarts the old sequencer on `preferred_start`, or on its own unsafe head if it does not
    /// receive that block. The caller must know that the new sequencer publishes no blocks.
    pub(super) fn restart_old_sequencer(&self, preferred_start: StartPoint, cause: Cause) -> Error {
        let from = &self.nodes.from;
        // An unpublished block exists only on the new op-node, so waiting for it is pointless.
        let start_point = if matches!(cause, Cause::Unpublished { .. }) {
            StartPoint::OwnHead
        } else {
            preferred_start
        };

        let mut result = self.start_when_synced(Side::Old, start_point);
        let is_block_missing = matches!(result, Err(StartError::NotStarted(Cause::Behind { .. })));
        if is_block_missing {
            result = self.start_when_synced(Side::Old, StartPoint::OwnHead);
        }

        match result {
            // The rollback has succeeded.
            Ok(_) => {
                from.control.trigger_event_loop();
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

    /// Returns the hash of the block on which the operator should start a sequencer, after the old
    /// one could not be restarted on `start_point`.
    fn hash_for_manual_start(&self, start_point: StartPoint) -> Hash {
        match start_point {
            StartPoint::Block(hash) => hash,
            StartPoint::OwnHead => {
                let head = self.nodes.from.client().unsafe_head();
                head.unwrap_or(self.initial.from.unsafe_head).hash
            }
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
