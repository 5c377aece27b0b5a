//! Returns sequencing to the old op-node after a failure, without ever letting two sequencers
//! publish blocks.
//!
//! Each function returns the error that describes the resulting state. Its `cause` parameter is the
//! original failure.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::Handover;
use super::sequencer::{SequencerState, StartError};
use crate::handover::initial_state::Side;
use crate::handover::nodes::Block;
use crate::handover::{Cause, Error, Nodes, POLL_INTERVAL};
use crate::payload::Hash;

impl Handover<'_> {
    /// Ends a handover that has not stopped the old sequencer, and checks that it is still active.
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

    /// Stops the new sequencer, and restarts the old one.
    pub(super) fn roll_back(&self, last_old_block: Block, cause: Cause) -> Error {
        let to = &self.nodes.to;
        if self.initial.is_new_cluster_resumed() && self.initial.to.is_active {
            // op-conductor would start the new sequencer again.
            return Error::Silent {
                url: to.to_string(),
                cause: cause.into(),
            };
        }

        let deadline = Instant::now() + self.timeouts.takeover;
        loop {
            let error = match self.try_stop(to) {
                Ok(last_hash) => return self.restart_old_sequencer(Some(last_hash), cause),
                Err(error) => error,
            };
            match self.state_after_failed_call(to, &error, SequencerState::Stopped) {
                SequencerState::Stopped => {
                    let last_hash = to.client().unsafe_head().ok().map(|head| head.hash);
                    return self.restart_old_sequencer(last_hash, cause);
                }
                SequencerState::Active if Instant::now() < deadline => sleep(POLL_INTERVAL),
                state => return self.fence_and_roll_back(last_old_block, cause, state),
            }
        }
    }

    /// Rolls back although the new sequencer, which is in `new_state`, cannot be stopped by a call.
    ///
    /// The old sequencer is restarted only if the new one can be prevented from publishing blocks,
    /// or has exited.
    pub(super) fn fence_and_roll_back(
        &self,
        last_old_block: Block,
        cause: Cause,
        new_state: SequencerState,
    ) -> Error {
        let Nodes { from, to, .. } = self.nodes;
        if self.fence_new_sequencer() {
            return self.restart_old_sequencer(
                None,
                Cause::Fenced {
                    cause: cause.into(),
                },
            );
        }
        if self.has_new_op_node_exited() {
            return self.restart_old_sequencer(None, cause);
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
        let Some(head_before) = self.old_head_if_new_node_refuses() else {
            return false;
        };
        sleep(self.block_time() * 2);
        self.old_head_if_new_node_refuses() == Some(head_before)
    }

    /// Returns the old op-node's unsafe head, if the new op-node's own host refuses connections.
    fn old_head_if_new_node_refuses(&self) -> Option<Block> {
        let Nodes { from, to, .. } = self.nodes;
        let head = from.client().unsafe_head().ok()?;
        let is_refused = self.initial.to.is_reached_directly
            && to
                .client()
                .is_sequencer_active()
                .is_err_and(|error| error.is_connection_refused());
        is_refused.then_some(head)
    }

    /// Restarts the old sequencer, preferably on the block `last_hash`, and otherwise on its own
    /// unsafe head. The caller must know that the new sequencer publishes no blocks.
    pub(super) fn restart_old_sequencer(&self, last_hash: Option<Hash>, cause: Cause) -> Error {
        let from = &self.nodes.from;
        // An unpublished block exists only on the new op-node, so waiting for it is pointless.
        let last_hash = if matches!(cause, Cause::Unpublished { .. }) {
            None
        } else {
            last_hash
        };

        let mut result = self.start_when_synced(Side::Old, last_hash);
        if matches!(result, Err(StartError::NotStarted(Cause::Behind { .. }))) {
            result = self.start_when_synced(Side::Old, None);
        }

        match result {
            Ok(_) => {
                from.control.trigger_event_loop();
                Error::Returned {
                    url: from.to_string(),
                    cause: cause.into(),
                }
            }
            Err(StartError::NotStarted(restart_cause)) => Error::Halted {
                url: from.to_string(),
                block: self.hash_for_manual_start(last_hash),
                last: restart_cause.into(),
                cause: cause.into(),
            },
            Err(StartError::StateUnknown(restart_cause)) => self.unknown_state_error(
                Side::Old,
                self.hash_for_manual_start(last_hash),
                restart_cause,
            ),
        }
    }

    /// Returns the block on which the operator should start a sequencer: `last_hash`, or else the
    /// latest known unsafe head of the old op-node.
    fn hash_for_manual_start(&self, last_hash: Option<Hash>) -> Hash {
        last_hash.unwrap_or_else(|| {
            let head = self.nodes.from.client().unsafe_head();
            head.unwrap_or(self.initial.from.unsafe_head).hash
        })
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
