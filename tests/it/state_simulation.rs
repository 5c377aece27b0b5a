//! Runs the simulation of stored state on histories of its model of Raft.

use crate::stored_state::{World, run_seeds, seeds_from_env};

fn simulate(world: &mut World) {
    world.generate_history();
    world.perform_task();
}

#[test]
fn rules_hold_for_fixed_seeds() {
    run_seeds(0..60, simulate);
}

#[test]
#[ignore = "extended: takes a minute, and some faults need root and strace"]
fn rules_hold_for_many_seeds() {
    /// The number of seeds that is expected to reach every fault.
    const COVERING_SEED_COUNT: u64 = 200;

    let seeds = seeds_from_env(100..100 + COVERING_SEED_COUNT);
    let mut counts = run_seeds(seeds.clone(), simulate);
    if seeds.end - seeds.start >= COVERING_SEED_COUNT {
        counts.retain(|_, count| *count == 0);
        assert!(counts.is_empty(), "never reached: {counts:?}");
    }
}
