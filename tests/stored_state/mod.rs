//! The simulation of stored state, which README.md describes.
//!
//! A seed produces the history of a cluster, tasks of an operator, and faults. The simulation
//! writes the files, runs the built program on them, and compares the result with the truth. It uses
//! the library only to encode and decode files, and never to make a decision.

mod backup;
mod chain;
mod client;
mod copy_mark;
mod disk;
mod disk_fault;
mod halt;
mod history;
mod host;
mod lifetime;
mod plain_copies;
mod promise;
mod tasks;
mod world;

use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};

pub(crate) use world::World;

/// How often each fault, verdict and check occurred. A choice that was offered but never made has
/// the count 0.
pub(crate) type Counts = BTreeMap<String, u64>;

/// Runs `simulate` in a new world for each seed, and prints and returns the counts.
///
/// # Panics
///
/// Panics after the last seed if any seed violated a rule.
pub(crate) fn run_seeds(
    seeds: impl IntoIterator<Item = u64>,
    mut simulate: impl FnMut(&mut World),
) -> Counts {
    let mut counts = Counts::new();
    let mut failed_seeds: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    for (finished_count, seed) in (1..).zip(seeds) {
        let mut world = World::new(seed);
        if catch_unwind(AssertUnwindSafe(|| simulate(&mut world))).is_err() {
            world.violations.insert("the simulation runs to its end");
        }
        if !world.violations.is_empty() {
            println!("STATE_SEED={seed} STATE_COUNT=1");
            println!("  {}\n", world.trace.join("\n  "));
        }
        for rule in &world.violations {
            failed_seeds.entry(rule).or_default().push(seed);
        }
        for (name, count) in &world.counts {
            *counts.entry(name.clone()).or_default() += count;
        }
        if finished_count % 100 == 0 {
            println!("{finished_count} seeds have run, up to seed {seed}");
        }
    }
    for (name, count) in &counts {
        println!("{count:>7}  {name}");
    }
    for (rule, seeds) in &failed_seeds {
        println!("violated by {} seeds: {rule} {seeds:?}", seeds.len());
    }
    assert!(
        failed_seeds.is_empty(),
        "rules were violated: {failed_seeds:?}"
    );
    counts
}

/// Returns the seeds that `STATE_SEED` and `STATE_COUNT` select, which default to `default`.
pub(crate) fn seeds_from_env(default: Range<u64>) -> Range<u64> {
    let first = crate::common::env_number("STATE_SEED", default.start);
    first..first + crate::common::env_number("STATE_COUNT", default.end - default.start)
}
