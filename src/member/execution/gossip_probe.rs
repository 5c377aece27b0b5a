//! Polls the leader and its followers until their readings decide the gossip check.
//!
//! The queries are sent at a fixed rate, without waiting for earlier responses. The resolution of
//! the readings therefore does not depend on the distance, and a lost packet leaves no gap.

use std::ops::RangeInclusive;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread::{self, Builder, Scope, sleep};
use std::time::{Duration, Instant};

use super::MAX_BLOCK_WAIT;
use super::block_probe::{BlockProbe, ProbeError};
use crate::member::arrivals::{KnownBlocks, MAX_GOSSIP_DELAY, Reading, Readings, judge_follower};
use crate::member::gossip::Propagation;
use crate::member::situation::Situation;
use crate::status::observation::ServerObservation;
use crate::status::observe::Connection;

/// The time between two queries to one server. Three servers then need fewer than ten a second.
const QUERY_INTERVAL: Duration = Duration::from_millis(350);
/// A check is incomplete after this time and [`TIME_LIMIT_BLOCK_COUNT`] block times.
const TIME_LIMIT: Duration = Duration::from_secs(30);
const TIME_LIMIT_BLOCK_COUNT: u32 = 8;
/// The number of answers in a row without blocks after which a follower is no longer watched.
const MAX_INVISIBLE_COUNT: usize = 3;
/// The most blocks that one request looks up.
const MAX_LOOKUP_COUNT: u64 = 15;

/// Watches all followers until one of them is seen to receive blocks by gossip, or none can.
pub(super) fn measure_propagation(
    connection: &Connection,
    situation: &Situation<'_>,
    witness_ids: &[String],
) -> Propagation {
    let Some(block_time) = situation.view.observations.chain.block_time else {
        return Propagation::Unknown;
    };
    let followers = situation.gossip_receivers().into_iter();
    let probe = GossipProbe {
        blocks: BlockProbe::new(connection, situation),
        block_time: block_time.min(MAX_BLOCK_WAIT),
        started: Instant::now(),
        leader: Mutex::default(),
        followers: followers
            .map(|server| Follower {
                server,
                answers: Mutex::default(),
            })
            .collect(),
    };
    match probe.run(witness_ids) {
        Propagation::Unknown if situation.has_lost_gossip_receiver() => Propagation::Incomplete,
        propagation => propagation,
    }
}

struct GossipProbe<'a> {
    blocks: BlockProbe<'a>,
    block_time: Duration,
    started: Instant,
    leader: Mutex<Readings>,
    followers: Vec<Follower<'a>>,
}

struct Follower<'a> {
    server: &'a ServerObservation,
    answers: Mutex<Answers>,
}

/// A follower, and its answers so far.
#[derive(Default)]
struct Answers {
    readings: Readings,
    invisible_count: usize,
}

impl GossipProbe<'_> {
    fn run(&self, witness_ids: &[String]) -> Propagation {
        let time_limit = TIME_LIMIT + self.block_time * TIME_LIMIT_BLOCK_COUNT;
        thread::scope(|scope| {
            loop {
                let results: Vec<_> = self
                    .followers
                    .iter()
                    .map(|follower| (follower.server.id.as_str(), self.classify(follower)))
                    .collect();
                let propagation = Propagation::from_followers(&results, witness_ids);
                if propagation != Propagation::Incomplete || self.started.elapsed() > time_limit {
                    return propagation;
                }

                run_in_background(scope, || self.query_leader());
                for (follower, (_, result)) in self.followers.iter().zip(results) {
                    if result == Propagation::Incomplete {
                        run_in_background(scope, || self.query_follower(follower));
                    }
                }
                sleep(QUERY_INTERVAL);
            }
        })
    }

    fn classify(&self, follower: &Follower<'_>) -> Propagation {
        let answers = lock(&follower.answers);
        if answers.invisible_count >= MAX_INVISIBLE_COUNT {
            return Propagation::Unknown;
        }
        judge_follower(&lock(&self.leader), &answers.readings, self.block_time)
            .unwrap_or(Propagation::Incomplete)
    }

    fn query_leader(&self) {
        let sent_at = self.started.elapsed();
        if let Some(head) = self.blocks.leader_head() {
            lock(&self.leader).push(self.reading(sent_at, KnownBlocks::from_head(head)));
        }
    }

    fn query_follower(&self, follower: &Follower<'_>) {
        let result = self.read_follower(follower);
        let mut answers = lock(&follower.answers);
        match result {
            Ok(reading) => {
                answers.readings.push(reading);
                answers.invisible_count = 0;
            }
            Err(ProbeError::NotVisible) => answers.invisible_count += 1,
            Err(ProbeError::NoAnswer) => {}
        }
    }

    fn read_follower(&self, follower: &Follower<'_>) -> Result<Reading, ProbeError> {
        let known_head = lock(&follower.answers).readings.highest_head();
        if known_head.is_none() {
            self.blocks.check_visibility(follower.server)?;
        }
        // The blocks from before the check are of no interest.
        let initial_head = lock(&self.leader).lowest_head();
        let head = known_head.max(initial_head).ok_or(ProbeError::NoAnswer)?;

        let sent_at = self.started.elapsed();
        let blocks = self
            .blocks
            .follower_blocks(follower.server, self.blocks_after(head))?;
        Ok(self.reading(sent_at, blocks))
    }

    /// Returns enough of the blocks after `head` that slow lookups keep up with the chain.
    fn blocks_after(&self, head: u64) -> RangeInclusive<u64> {
        let count = MAX_GOSSIP_DELAY
            .as_millis()
            .div_ceil(self.block_time.as_millis().max(1));
        let count = u64::try_from(count)
            .unwrap_or(u64::MAX)
            .min(MAX_LOOKUP_COUNT);
        head.saturating_add(1)..=head.saturating_add(count)
    }

    /// Returns the reading for a response that has just arrived.
    fn reading(&self, sent_at: Duration, blocks: KnownBlocks) -> Reading {
        Reading {
            sent_at,
            received_at: self.started.elapsed(),
            blocks,
        }
    }
}

/// Runs `query` on another thread or, if none can be started, on this one.
fn run_in_background<'scope>(
    scope: &'scope Scope<'scope, '_>,
    query: impl Fn() + Copy + Send + 'scope,
) {
    if Builder::new().spawn_scoped(scope, query).is_err() {
        query();
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
