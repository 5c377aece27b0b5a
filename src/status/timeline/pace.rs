//! Compares the timestamps of new blocks with the time that has elapsed between them.

use std::time::Duration;

use crate::status::observation::Pace;

/// The difference that the interval between two samples can explain.
const TOLERANCE: Duration = Duration::from_secs(1);
/// The time after which a pace within [`TOLERANCE`] counts as steady. Over 2 s, even a chain at
/// half its speed would stay within the tolerance. Over 5 s, it may be off by at most a fifth.
const MIN_STEADY_DURATION: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Copy)]
struct Arrival {
    timestamp: i64,
    seen_at: Duration,
}

#[derive(Debug, Default)]
pub(super) struct PaceTracker {
    highest_timestamp: Option<i64>,
    /// The first block that was seen to arrive. The head of the first sample may be of any age.
    first: Option<Arrival>,
    pace: Pace,
    /// The most by which the timestamps have outrun the elapsed time, and when they last added to
    /// that.
    lead: Duration,
    gained_at: Option<Duration>,
}

impl PaceTracker {
    /// Records the `timestamp` of the highest head at the time `now`, and returns the pace so far.
    ///
    /// A head that is a minute old may belong to a chain that is late, or be measured by a wrong
    /// clock. The pace does not depend on that clock. If the timestamps advance by 10 s within 4 s,
    /// the chain is catching up, and if they advance by 2 s, it is falling behind.
    ///
    /// The pace is unknown until two new blocks have arrived. It is measured from the first of
    /// them, so a chain that drifts by less than [`TOLERANCE`] over the whole check passes as
    /// steady.
    pub(super) fn record(&mut self, timestamp: i64, now: Duration) -> Pace {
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
        let lead = chain_time.saturating_sub(elapsed);
        if lead.saturating_sub(self.lead) > TOLERANCE {
            self.lead = lead;
            self.gained_at = Some(now);
        }
        self.pace = if lead > TOLERANCE {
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

    /// Returns whether the chain has made up for lost time within the last `duration`.
    pub(super) fn has_gained_within(&self, duration: Duration, now: Duration) -> bool {
        self.gained_at
            .is_some_and(|gained_at| now.saturating_sub(gained_at) <= duration)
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
