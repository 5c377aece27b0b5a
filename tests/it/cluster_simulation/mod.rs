//! Runs `status`, `handover`, `replay` and `member` on simulated clusters with random faults, follows
//! their output, and checks the result against the truth. docs/development/cluster-simulation.md
//! describes the checks.
//!
//! The checks read only the world, the exit status and the JSON output. They use nothing from the
//! library.

mod access;
mod claims;
mod defects;
mod faults;
mod handover;
mod harm;
mod history;
mod member;
mod operator;
mod options;
mod problems;
mod repairs;
mod replay;
mod run;
mod runbooks;
mod scenario;
mod state_dirs;
mod status;
mod steps;
mod tolerance;
mod truth;
mod visibility;

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::thread;
use std::time::{Duration, Instant};

use run::{Run, Severity, Violation};

use crate::common::env_number;

/// The seeds of `cargo test`. A change to the generators gives each seed another world, so choose
/// the seeds again after one.
#[rustfmt::skip]
const ORDINARY_SEEDS: &[u64] = &[
    // These seeds of `status` fail with release 0.6.0.
    2713, 8398, // A longer timeout hides a halt.
    28, 399, 420, // One good sample passes a server that has restarted.
    250, 822, // A stale health flag outranks an op-node that is down.
    64, 255, // Late blocks are taken for those of an external sequencer.
    357, 55, 54, // One lost response makes the state unknown.
    564, 592, // The next transfer would loop.
    352, // The step points to the dead minority.
    1338, // A migration is not left paused.
    61, // The Raft addresses have changed.
    459, // An execution client is behind its op-node.
    363, 75, // A method filter is taken for a fault.
    // These seeds of `status` reach further states and steps.
    106, 195, 180, 706, 202, 15, 162, 634, 144, 906, 883, 141, 147, 840,
    20_113, // A server bootstraps itself during the check, and is no load balancer.
    20_506, // No follower can take over from a leader that is stuck.
    30_517, // A wrong Raft address prevents an election while a voter is down.
    1_000_255, // A members file has other names, and the Raft addresses have changed.
    2_003_454, // A swapped URL makes the leader's op-node appear twice.
    2_005_509, // Only an op-node without p2p has the head.
    2_004_769, // An idle leader needs a second transfer, after a replay.
    // These are seeds of `handover`. With release 0.6.0, the first two strand other nodes.
    44, 296,
    2, 56, 122, 167, 356, 4634,
    // These are seeds of `member`.
    20_000_002, 20_000_119, // `list` and `drain` succeed.
    20_000_036, 20_000_039, 20_000_053, 20_000_100, // The program is killed, and run again.
    20_000_001, 20_000_121, // A request fails.
    20_000_019, 20_000_045, 20_000_047, // A server is wiped, bootstrapped, or at a wrong address.
    20_000_022, 20_000_116, // A dead voter or a concurrent removal leaves no spare voter.
    20_000_062, // Leadership moves back.
];
/// The seeds from this one on run `replay`.
const FIRST_REPLAY_SEED: u64 = 10_000_000;
/// The seeds from this one on run `member`.
const FIRST_MEMBER_SEED: u64 = 20_000_000;
/// How often a seed is tried on a slow host, before its failure is discarded.
const MAX_ATTEMPTS: usize = 2;
/// The pause between the starts of two workers, which spreads the load of their first commands.
const START_INTERVAL: Duration = Duration::from_millis(100);

/// The results of many seeds.
#[derive(Default)]
struct Summary {
    counts: BTreeMap<String, usize>,
    failed_seeds: Vec<u64>,
}

/// Runs one seed. A failure that a slow host explains is repeated, and in the end discarded.
fn run_seed(seed: u64) -> (Run, Result<(), Violation>) {
    let simulate = if seed >= FIRST_MEMBER_SEED {
        member::simulate
    } else if seed >= FIRST_REPLAY_SEED {
        replay::simulate
    } else if seed % 3 == 2 {
        handover::simulate
    } else {
        status::simulate
    };
    let mut attempt = 1;
    loop {
        let mut run = Run::new(seed);
        if attempt > 1 {
            run.count("slow host", "repeated");
        }
        let result = catch_unwind(AssertUnwindSafe(|| simulate(&mut run)))
            .unwrap_or_else(|_| Err(Violation::safety("panic", "see the message above")));
        let is_excused = result.as_ref().is_err_and(|violation| {
            violation.severity == Severity::UnlessSlow && run.was_host_slow()
        });
        if !is_excused {
            return (run, result);
        }
        if attempt == MAX_ATTEMPTS {
            println!("seed {seed} is discarded on a slow host: {result:?}");
            run.count("slow host", "discarded");
            return (run, Ok(()));
        }
        attempt += 1;
    }
}

impl Summary {
    fn add(&mut self, seed: u64, mut run: Run, result: Result<(), Violation>) {
        if let Err(Violation { check, detail, .. }) = result {
            println!("seed {seed}: {check}: {detail}\n{}", run.history());
            println!("  repeat with: just cluster-simulation 1 {seed}\n");
            run.count("violation", check);
            self.failed_seeds.push(seed);
        }
        run.count("seeds", "total");
        for label in run.labels {
            *self.counts.entry(label).or_default() += 1;
        }
    }
}

/// Runs the seeds concurrently, prints how often each fault and verdict occurred, and asserts that
/// all seeds pass.
fn assert_seeds_pass(seeds: &[u64]) {
    let worker_count = usize::try_from(env_number("CLUSTER_WORLDS", 24)).unwrap();
    let queue = Mutex::new(seeds.iter().copied());
    let summary = Mutex::new(Summary::default());
    thread::scope(|scope| {
        for _ in 0..worker_count.min(seeds.len()) {
            scope.spawn(|| {
                loop {
                    let Some(seed) = queue.lock().unwrap().next() else {
                        break;
                    };
                    let start = Instant::now();
                    let (run, result) = run_seed(seed);
                    if result.is_ok() && env_number("CLUSTER_VERBOSE", 0) > 0 {
                        let seconds = start.elapsed().as_secs();
                        println!("seed {seed} passes in {seconds} s\n{}\n", run.history());
                    }
                    summary.lock().unwrap().add(seed, run, result);
                }
            });
            thread::sleep(START_INTERVAL);
        }
    });

    let mut summary = summary.into_inner().unwrap();
    // A case that the generator never reaches must show up, with a count of zero.
    for label in [
        faults::labels(),
        access::labels(),
        scenario::labels(),
        status::labels(),
        handover::labels(),
        replay::labels(),
        member::labels(),
    ]
    .concat()
    {
        summary.counts.entry(label).or_default();
    }
    for (label, count) in &summary.counts {
        println!("{count:6} {label}");
    }
    summary.failed_seeds.sort_unstable();
    assert!(
        summary.failed_seeds.is_empty(),
        "failed seeds: {:?}",
        summary.failed_seeds
    );
}

#[test]
fn ordinary_seeds_are_safe_and_useful() {
    assert_seeds_pass(ORDINARY_SEEDS);
}

#[test]
#[ignore = "extended: takes more than a minute"]
fn consecutive_seeds_are_safe_and_useful() {
    let count = env_number("CLUSTER_COUNT", 120);
    let mut seeds = Vec::new();
    if let Ok(first_seeds) = std::env::var("CLUSTER_SEED") {
        for first in first_seeds.split(',') {
            let first: u64 = first.trim().parse().expect("CLUSTER_SEED lists numbers");
            seeds.extend(first..first + count);
        }
    } else {
        // The seeds of `member` take longest, so there are fewer, and they begin first.
        seeds.extend(FIRST_MEMBER_SEED..FIRST_MEMBER_SEED + count / 2);
        seeds.extend(0..count);
        seeds.extend(FIRST_REPLAY_SEED..FIRST_REPLAY_SEED + count);
    }
    assert_seeds_pass(&seeds);
}
