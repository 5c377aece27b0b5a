//! Tells from a series of samples whether the local Raft logs receive blocks.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::status::observation::{BlockRef, ServerKey};

/// The history of the last block in each local log.
#[derive(Debug, Default)]
pub(super) struct LogTracker {
    first_heads: BTreeMap<ServerKey, Option<BlockRef>>,
    highest_number: Option<u64>,
    /// The time at which a log was last seen to grow beyond `highest_number`.
    risen_at: Option<Duration>,
}

impl LogTracker {
    /// Records the last block of a log, and returns whether it has changed since the first sample.
    pub(super) fn record(&mut self, key: ServerKey, head: Option<BlockRef>, now: Duration) -> bool {
        let has_grown = *self.first_heads.entry(key).or_insert(head) != head;
        let number = head.map(|block| block.number);
        if number > self.highest_number {
            self.highest_number = number;
            if has_grown {
                self.risen_at = Some(now);
            }
        }
        has_grown
    }

    /// Returns whether a log has got a higher block within `window`. Another block at the same
    /// height does not count, because a sequencer that cannot import its block builds it again.
    pub(super) fn has_risen_within(&self, window: Duration, now: Duration) -> bool {
        self.risen_at
            .is_some_and(|at| now.saturating_sub(at) <= window)
    }
}
