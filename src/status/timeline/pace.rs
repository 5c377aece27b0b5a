//! Compares the timestamps of new blocks with the time that has elapsed between them.

use std::time::Duration;

use crate::status::observation::Pace;

/// The difference that the interval between two samples can explain.
const TOLERANCE: Duration = Duration::from_secs(1);
/// The time after which a pace within the tolerance counts as steady.
const MIN_STEADY_DURATION: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy)]
struct Arrival {
    timestamp: i64,
    seen_at: Duration,
}

#[derive(Debug, Default)]
pub(in crate::status) struct PaceTracker {
    highest_timestamp: Option<i64>,
    /// The first block that was seen to arrive. The head of the first sample may be of any age.
    first: Option<Arrival>,
    pace: Pace,
}

impl PaceTracker {
    /// Records the `timestamp` of the highest head at the time `now`, and returns the pace so far.
    pub(in crate::status) fn record(&mut self, timestamp: i64, now: Duration) -> Pace {
        if timestamp <= *self.highest_timestamp.get_or_insert(timestamp) {
            return self.pace;
        }
        self.highest_timestamp = Some(timestamp);
        let first = self.first.get_or_insert(Arrival {
            timestamp,
            seen_at: now,
        });
        let elapsed = now.saturating_sub(first.seen_at);
        let chain_time = Duration::from_secs(timestamp.abs_diff(first.timestamp));
        self.pace = if chain_time.saturating_sub(elapsed) > TOLERANCE {
            Pace::Faster
        } else if elapsed.saturating_sub(chain_time) > TOLERANCE {
            Pace::Slower
        } else if elapsed >= MIN_STEADY_DURATION {
            Pace::Steady
        } else {
            Pace::Unknown
        };
        self.pace
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pace_is_measured_between_two_new_blocks() {
        for (timestamp, second, expected) in [
            (102, 9, Pace::Unknown),
            (104, 3, Pace::Unknown),
            (108, 7, Pace::Steady),
            (104, 5, Pace::Slower),
            (i64::MAX, 2, Pace::Faster),
        ] {
            let mut tracker = PaceTracker::default();
            tracker.record(0, Duration::ZERO);
            tracker.record(102, Duration::from_secs(1));
            assert_eq!(
                tracker.record(timestamp, Duration::from_secs(second)),
                expected
            );
        }
    }
}
