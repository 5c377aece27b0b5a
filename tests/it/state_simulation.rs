//! Runs the simulation of stored state on histories of its model of Raft.

use crate::stored_state::{World, run_seeds, seeds_from_env};

fn simulate(world: &mut World) {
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
#[ignore = "extended: takes a minute, and some faults need root and strace"]
fn rules_hold_for_many_seeds() {
    /// The number of seeds that is expected to reach every fault.
    const COVERING_SEED_COUNT: u64 = 1000;

    let seeds = seeds_from_env(100..300);
    let mut counts = run_seeds(seeds.clone(), simulate);
    if seeds.end - seeds.start >= COVERING_SEED_COUNT {
        counts.retain(|_, count| *count == 0);
        assert!(counts.is_empty(), "never reached: {counts:?}");
    }
}
