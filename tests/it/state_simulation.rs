//! Runs the simulation of stored state on histories of its model of Raft.

use crate::stored_state::{World, run_seeds, seeds_from_env};

/// The seeds from this one on follow one cluster through many tasks.
const FIRST_LIFETIME_SEED: u64 = 1_000_000;

fn simulate(world: &mut World) {
    if world.seed >= FIRST_LIFETIME_SEED {
        return world.live();
    }
    world.generate_history();
    world.perform_task();
}

#[test]
fn rules_hold_for_fixed_seeds() {
    run_seeds(0..50, simulate);
}

/// These seeds reach rare situations. If the generator changes, choose them again from a run with
/// `PROGRAM_UNDER_TEST`, a few for each violated rule.
#[test]
fn rules_hold_for_seeds_that_release_0_5_0_fails() {
    let seeds = [
        55, 61, 65, 70, 75, 77, 82, 122, 140, 145, 171, 182, 203, 269, 301, 314, 321, 334, 388,
        411, 470, 484, 490, 585,
    ];
    run_seeds(seeds, simulate);
}

/// Each seed fails without the named safety rule, whose absence the other fixed seeds do not detect.
#[test]
fn rules_hold_for_seeds_that_need_one_safety_rule() {
    let seeds = [
        202, // A more advanced backup with an earlier date is reported.
        213, // A plan is compared with the execution clients of named servers.
        221, // An empty backup is skipped.
        227, // `prune` keeps the most advanced backup.
    ];
    run_seeds(seeds, simulate);
}

#[test]
fn rules_hold_through_the_life_of_a_cluster() {
    run_seeds(FIRST_LIFETIME_SEED..FIRST_LIFETIME_SEED + 8, simulate);
}

#[test]
#[ignore = "extended: takes a minute, and some faults need root and strace"]
fn rules_hold_for_many_seeds() {
    /// The number of seeds that is expected to reach every fault.
    const COVERING_SEED_COUNT: u64 = 1000;

    let seeds = seeds_from_env(100..250);
    // A lifetime takes about five times as long as a single task.
    let lifetimes = seeds
        .clone()
        .step_by(5)
        .map(|seed| FIRST_LIFETIME_SEED + seed);
    let mut counts = if seeds.start < FIRST_LIFETIME_SEED {
        run_seeds(seeds.clone().chain(lifetimes), simulate)
    } else {
        run_seeds(seeds.clone(), simulate)
    };
    if seeds.end - seeds.start >= COVERING_SEED_COUNT {
        counts.retain(|_, count| *count == 0);
        assert!(counts.is_empty(), "never reached: {counts:?}");
    }
}
