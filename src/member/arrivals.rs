//! Decides from timed queries whether one follower receives the leader's blocks by gossip.
//!
//! A follower without gossip still gets the blocks from its watcher, so their arrival proves
//! nothing. But a watcher pauses for [`WATCHER_PAUSE`] after each replay. The first block of a
//! replay therefore arrives at least that long after its parent was produced. A block that arrives
//! sooner is timely. One replay can have several timely blocks, but they cannot span more than the
//! pause.
//!
//! A response describes some moment between the sending of its query and its receipt. Each
//! comparison uses the end of that interval that is least favorable to its conclusion, so a slow or
//! lost response can leave an arrival unknown, but cannot make it timely or late.
//!
//! With a block time of more than 2 s, the allowance for gossip is longer than the pause, and a
//! watcher can pass. So can a watcher of a release up to 0.9.0, whose pause starts at zero.

use std::time::Duration;

use super::gossip::Propagation;

/// The time in which a block must reach a follower.
pub(super) const MAX_GOSSIP_DELAY: Duration = Duration::from_secs(3);
/// The pause of a watcher after a replay of current blocks.
const WATCHER_PAUSE: Duration = Duration::from_secs(5);
/// The time that the timely blocks must span.
const MIN_TIMELY_SPAN: Duration = WATCHER_PAUSE.saturating_add(Duration::from_secs(1));
/// The fewest timely blocks in a row that prove gossip, and the number of delays that disprove it.
const DECISIVE_COUNT: usize = 3;
/// The most blocks that are examined, in case a server reports an absurd head.
const MAX_BLOCK_COUNT: usize = 1_000;

/// The evidence of one response about the blocks of a server.
#[derive(Debug, Clone, Copy)]
pub(super) struct KnownBlocks {
    /// The highest block that the server is seen to have.
    pub highest: u64,
    /// The lowest block that the server is seen to lack.
    pub first_missing: Option<u64>,
}

impl KnownBlocks {
    pub(super) fn from_head(head: u64) -> KnownBlocks {
        KnownBlocks {
            highest: head,
            first_missing: head.checked_add(1),
        }
    }
}

/// The result of one query, with times since the start of the check.
#[derive(Debug, Clone, Copy)]
pub(super) struct Reading {
    pub sent_at: Duration,
    pub received_at: Duration,
    pub blocks: KnownBlocks,
}

/// The readings of one server, in any order.
#[derive(Debug, Default)]
pub(super) struct Readings(Vec<Reading>);

impl Readings {
    pub(super) fn push(&mut self, reading: Reading) {
        self.0.push(reading);
    }

    pub(super) fn lowest_head(&self) -> Option<u64> {
        self.0.iter().map(|reading| reading.blocks.highest).min()
    }

    pub(super) fn highest_head(&self) -> Option<u64> {
        self.0.iter().map(|reading| reading.blocks.highest).max()
    }

    /// Returns the earliest time at which the server certainly had the block `number`.
    fn present_at(&self, number: u64) -> Option<Duration> {
        self.0
            .iter()
            .filter(|reading| reading.blocks.highest >= number)
            .map(|reading| reading.received_at)
            .min()
    }

    /// Returns the latest time at which the server certainly lacked the block `number`.
    fn absent_at(&self, number: u64) -> Option<Duration> {
        self.0
            .iter()
            .filter(|reading| {
                reading
                    .blocks
                    .first_missing
                    .is_some_and(|missing| missing <= number)
            })
            .map(|reading| reading.sent_at)
            .max()
    }
}

/// Returns the result for one follower, or `None` if more readings are needed.
pub(super) fn judge_follower(
    leader: &Readings,
    follower: &Readings,
    block_time: Duration,
) -> Option<Propagation> {
    let allowance = WATCHER_PAUSE.max(block_time + MAX_GOSSIP_DELAY);
    // The first block that can be timed is the one whose parent was produced during the check.
    let first = leader.lowest_head()?.checked_add(2)?;
    let last = leader.highest_head()?;

    let mut timely_blocks = Vec::new();
    let mut delays = Vec::new();
    for number in (first..=last).take(MAX_BLOCK_COUNT) {
        let produced_after = leader.absent_at(number)?;
        let produced_before = leader.present_at(number)?;
        let deadline = leader.absent_at(number - 1)? + allowance;

        if follower.absent_at(number) >= Some(produced_before + MAX_GOSSIP_DELAY) {
            timely_blocks.clear();
            // With a short block time, one delay makes many blocks late.
            if delays
                .last()
                .is_none_or(|&start| produced_before >= start + MAX_GOSSIP_DELAY)
            {
                delays.push(produced_before);
            }
            if delays.len() >= DECISIVE_COUNT {
                return Some(Propagation::Failed);
            }
        } else if follower
            .present_at(number)
            .is_some_and(|time| time < deadline)
        {
            timely_blocks.push(produced_after);
            if timely_blocks.len() >= DECISIVE_COUNT
                && produced_after >= timely_blocks[0] + MIN_TIMELY_SPAN
            {
                return Some(Propagation::Confirmed);
            }
        } else {
            timely_blocks.clear();
        }
    }

    let has_leader_stalled =
        leader.absent_at(last.checked_add(1)?)? > leader.present_at(last)? + 2 * allowance;
    has_leader_stalled.then_some(Propagation::Unknown)
}

#[cfg(test)]
mod tests {
    use super::Propagation::{Confirmed, Failed, Unknown};
    use super::*;

    const BLOCK_TIMES_MS: [u64; 3] = [200, 1_000, 2_000];

    /// The milliseconds that a request and its response take.
    #[derive(Debug, Clone, Copy)]
    struct Link(u64, u64);

    const NEAR: Link = Link(0, 1);
    /// A new TLS connection with a round trip of 300 ms.
    const FAR: Link = Link(750, 150);
    const ALL_LINKS: [Link; 5] = [
        NEAR,
        FAR,
        Link(0, 2_000),
        Link(2_000, 0),
        Link(2_400, 2_400),
    ];

    /// Polls a server whose head at each millisecond is `head_at`. Every seventh query is lost.
    fn poll(Link(request_ms, response_ms): Link, head_at: impl Fn(u64) -> u64) -> Readings {
        let mut readings = Readings::default();
        for index in (30..150).filter(|index| index % 7 != 0) {
            let sent_ms = index * 350;
            readings.push(Reading {
                sent_at: Duration::from_millis(sent_ms),
                received_at: Duration::from_millis(sent_ms + request_ms + response_ms),
                blocks: KnownBlocks::from_head(head_at(sent_ms + request_ms)),
            });
        }
        readings
    }

    /// Classifies a follower that has, at each millisecond, the leader's blocks up to `supplied_until`.
    fn classify(
        block_ms: u64,
        links: [Link; 2],
        supplied_until: impl Fn(u64) -> u64,
    ) -> Option<Propagation> {
        let leader = poll(links[0], |now| now / block_ms);
        let follower = poll(links[1], |now| supplied_until(now) / block_ms);
        judge_follower(&leader, &follower, Duration::from_millis(block_ms))
    }

    #[test]
    fn no_delay_lets_a_watcher_pass_or_gossip_fail() {
        for block_ms in BLOCK_TIMES_MS {
            for links in ALL_LINKS
                .into_iter()
                .flat_map(|leader| ALL_LINKS.map(|follower| [leader, follower]))
            {
                assert_ne!(classify(block_ms, links, |now| now - 2_500), Some(Failed));
                for (period, phase) in [(5_000, 0), (5_000, 1_001), (5_300, 700), (6_000, 1)] {
                    let result = classify(block_ms, links, |now| now - (now + phase) % period);
                    assert_ne!(
                        result,
                        Some(Confirmed),
                        "{block_ms} ms, {links:?}, {period} ms"
                    );
                }
            }
        }
    }

    #[test]
    fn distant_observer_reaches_the_result_of_a_near_one() {
        for block_ms in BLOCK_TIMES_MS {
            for links in [[NEAR; 2], [FAR; 2]] {
                let gossip = classify(block_ms, links, |now| now - 500);
                let watcher = classify(block_ms, links, |now| now - now % 5_300 - 300);
                assert_eq!(
                    [gossip, watcher],
                    [Some(Confirmed), Some(Failed)],
                    "{block_ms} ms, {links:?}"
                );
            }
        }
    }

    #[test]
    fn one_interruption_of_gossip_is_tolerated() {
        for block_ms in BLOCK_TIMES_MS {
            let result = classify(block_ms, [NEAR; 2], |now| {
                if now < 20_000 { now.min(13_000) } else { now }
            });
            assert_eq!(result, Some(Confirmed), "{block_ms} ms");
        }
    }

    #[test]
    fn only_a_leader_that_is_seen_to_stall_ends_the_check_without_a_result() {
        let stalled = poll(NEAR, |_| 7);
        let producing = poll(NEAR, |now| now / 1_000);
        let silent = Readings::default();
        for (leader, expected) in [
            (&stalled, Some(Unknown)),
            (&producing, None),
            (&silent, None),
        ] {
            assert_eq!(
                judge_follower(leader, &silent, Duration::from_secs(1)),
                expected
            );
        }
    }
}
