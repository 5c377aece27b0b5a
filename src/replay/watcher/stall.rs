//! Follows the head of the execution client, and recognizes a stall.
//!
//! A stall begins when the client has reported no new head for three block times or four seconds,
//! whichever is longer.

use std::time::Duration;

use crate::rpc::responses::BlockInfo;

/// The block time that is assumed until op-node has reported one.
const DEFAULT_BLOCK_TIME: Duration = Duration::from_secs(2);
/// The number of block times without a new head that make a stall.
const STALL_BLOCKS: u32 = 3;
/// The shortest stall. Measured failovers take 1.9 to 4.0 s.
const MIN_STALL: Duration = Duration::from_secs(4);

/// What a poll of the client has shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Motion {
    /// The head is the same, or the client has not responded.
    None,
    /// The client has a higher head, or its first one.
    Advanced,
    /// The client has lost blocks during an outage.
    Crashed,
    /// The client has given up this head, although it has answered every poll.
    Dropped(BlockInfo),
}

#[derive(Debug, Default)]
pub(super) struct StallDetector {
    head: Option<BlockInfo>,
    /// The time of the last motion, since the start of the watcher.
    moved_at: Duration,
    has_missed_poll: bool,
    pub block_time: Option<Duration>,
}

impl StallDetector {
    /// Records the client's head at the time `now`, or that it has not responded.
    ///
    /// A head that falls from block 9 to block 7 means that the client has lost blocks in a crash,
    /// or that an operator has rolled it back. The only evidence here is whether the client missed
    /// the previous poll. A restart between two polls therefore counts as [`Motion::Dropped`], and
    /// a rollback during an outage counts as [`Motion::Crashed`].
    pub(super) fn record(&mut self, head: Option<BlockInfo>, now: Duration) -> Motion {
        let Some(head) = head else {
            self.has_missed_poll = true;
            return Motion::None;
        };
        let had_outage = std::mem::take(&mut self.has_missed_poll);
        let motion = match self.head.replace(head) {
            Some(earlier) if earlier.hash == head.hash => return Motion::None,
            Some(earlier) if earlier.number >= head.number && had_outage => Motion::Crashed,
            Some(earlier) if earlier.number >= head.number => Motion::Dropped(earlier),
            _ => Motion::Advanced,
        };
        self.moved_at = now;
        motion
    }

    /// Records a head that a replay has caused, which does not end the stall.
    pub(super) fn record_replayed(&mut self, head: BlockInfo) {
        self.head = Some(head);
    }

    /// Returns for how long the client has had no new head, if that is a stall.
    pub(super) fn stalled_for(&self, now: Duration) -> Option<Duration> {
        let threshold = self.block_time.unwrap_or(DEFAULT_BLOCK_TIME) * STALL_BLOCKS;
        Some(now.saturating_sub(self.moved_at)).filter(|time| *time >= threshold.max(MIN_STALL))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::payload::Hash;

    fn head(number: u8) -> BlockInfo {
        BlockInfo {
            number: number.into(),
            hash: Hash([number; 32]),
            ..BlockInfo::default()
        }
    }

    #[test]
    fn stall_begins_after_three_block_times_also_without_a_client() {
        let seconds = Duration::from_secs;
        let mut detector = StallDetector::default();
        detector.record(Some(head(5)), seconds(10));
        detector.record(None, seconds(12));
        assert_eq!(detector.stalled_for(seconds(15)), None);
        assert_eq!(detector.stalled_for(seconds(16)), Some(seconds(6)));

        detector.record_replayed(head(8));
        assert_eq!(detector.record(Some(head(8)), seconds(17)), Motion::None);
        detector.record(Some(head(9)), seconds(18));
        detector.block_time = Some(seconds(12));
        assert_eq!(detector.stalled_for(seconds(53)), None);
    }

    #[test]
    fn lower_head_is_a_drop_unless_the_client_was_down() {
        let mut detector = StallDetector::default();
        let mut record = |head| detector.record(head, Duration::ZERO);
        record(Some(head(9)));
        record(None);
        assert_eq!(record(Some(head(7))), Motion::Crashed);
        assert_eq!(record(Some(head(5))), Motion::Dropped(head(7)));
        assert_eq!(record(Some(head(6))), Motion::Advanced);
    }
}
