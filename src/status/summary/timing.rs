//! For how long the chain had no new block, and when the watch could not see it.
//!
//! The timestamp of a block follows from its number, so only the arrival of a block shows a delay.
//! Samples tell that a block arrived between two of them. Each time without a new block therefore
//! has two bounds: it lasted at least from the first to the last sample of a head, and at most from
//! the sample before those to the one after them. The upper bound includes the gaps of the watch, in
//! which the chain may have halted and caught up again.

use std::time::Duration;

use super::latest::Latest;
use crate::status::observation::BlockRef;

/// The longest time between two samples that is not a gap. It is shorter than any halt.
pub(crate) const MAX_SAMPLE_DISTANCE: Duration = Duration::from_secs(5);
const MAX_LISTED_GAPS: usize = 10;

/// A span of time. Both ends count from the start of the watch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Interval {
    pub start: Duration,
    pub end: Duration,
}

impl Interval {
    pub(crate) fn duration(self) -> Duration {
        self.end.saturating_sub(self.start)
    }
}

/// A time in which the chain is proven to have had no new block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stall {
    /// The number of the head during that time.
    pub block: u64,
    pub interval: Interval,
}

/// The arrivals of the blocks, as far as the samples show them.
#[derive(Debug, Clone, Default)]
pub(crate) struct BlockTiming {
    /// The latest head, and the interval in which it has arrived.
    head: Option<(BlockRef, Interval)>,
    /// The time of the latest sample, or else the start of the watch.
    last_sample: Interval,
    /// The number of samples that had a head.
    pub sample_count: u64,
    /// The longest time between two of those samples.
    pub longest_sample_distance: Duration,
    pub gaps: Latest<Interval, MAX_LISTED_GAPS>,
    /// The lower bound for the longest time without a new block.
    pub longest_stall: Option<Stall>,
    /// The upper bound for that time.
    pub longest_possible_stall: Duration,
    /// The time since the latest head was first seen.
    pub head_age: Duration,
}

impl BlockTiming {
    /// Records that `head` was the latest block at some moment of the interval `sample`.
    pub(super) fn record(&mut self, head: BlockRef, sample: Interval) {
        self.advance_to(sample.end);
        if self.head.is_none_or(|(known, _)| known.hash != head.hash) {
            let arrival = Interval {
                start: self.last_sample.start,
                end: sample.end,
            };
            self.head = Some((head, arrival));
            self.head_age = Duration::ZERO;
        }
        self.last_sample = sample;
        self.sample_count += 1;
    }

    /// Records that the latest sample has seen the op-node that would have had any newer block.
    pub(super) fn confirm_stall(&mut self) {
        let Some((head, arrival)) = self.head else {
            return;
        };
        let interval = Interval {
            start: arrival.end,
            end: self.last_sample.start,
        };
        let longest = self.longest_stall.map(|stall| stall.interval.duration());
        if interval.duration() > longest.unwrap_or_default() {
            self.longest_stall = Some(Stall {
                block: head.number,
                interval,
            });
        }
    }

    /// Accounts for the time from the latest sample until `now`, in which nothing was seen.
    pub(super) fn advance_to(&mut self, now: Duration) {
        let unseen = Interval {
            start: self.last_sample.end,
            end: now,
        };
        self.longest_sample_distance = self.longest_sample_distance.max(unseen.duration());
        if unseen.duration() > MAX_SAMPLE_DISTANCE {
            self.gaps.push(unseen);
        }
        if let Some((_, arrival)) = self.head {
            self.head_age = now.saturating_sub(arrival.end);
        }
        let earliest_arrival = self.head.map(|(_, arrival)| arrival.start);
        let possible = now.saturating_sub(earliest_arrival.unwrap_or_default());
        self.longest_possible_stall = self.longest_possible_stall.max(possible);
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::status::tests::builder::block;

    proptest! {
        #[test]
        fn bounds_enclose_the_longest_time_between_two_blocks(
            block_distances in vec(1..9_000_u64, 1..30),
            samples in vec((1..7_000_u64, 0..300_u64, 0..300_u64), 1..60),
        ) {
            let mut arrivals = vec![0];
            for distance in block_distances {
                arrivals.push(arrivals[arrivals.len() - 1] + distance);
            }

            let mut timing = BlockTiming::default();
            let mut now = 0;
            for (pause, request_time, response_time) in samples {
                let start = now + pause;
                let head = arrivals.partition_point(|&arrival| arrival <= start + request_time);
                now = start + request_time + response_time;
                let [start, end] = [start, now].map(Duration::from_millis);
                timing.record(block(head as u64), Interval { start, end });
                timing.confirm_stall();
            }

            arrivals.retain(|&arrival| arrival <= now);
            arrivals.push(now);
            let longest = arrivals.windows(2).map(|pair| pair[1] - pair[0]).max();
            let longest = Duration::from_millis(longest.unwrap());
            prop_assert!(timing.longest_possible_stall >= longest);
            prop_assert!(timing.longest_stall.is_none_or(|stall| stall.interval.duration() <= longest));
        }
    }
}
