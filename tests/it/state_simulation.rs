//! Runs the simulation of stored state on histories of its model of Raft.

use crate::common::regression_seeds::RegressionSeeds;
use crate::stored_state::{World, run_seeds, seeds_from_env};

/// The seeds from this one on follow one cluster through many tasks.
const FIRST_LIFETIME_SEED: u64 = 1_000_000;
/// The seeds from this one on plan a recovery after a halt.
const FIRST_HALT_SEED: u64 = 2_000_000;
/// The seeds from this one on plan a recovery from plain copies.
const FIRST_COPY_SEED: u64 = 10_000_000;

fn simulate(world: &mut World) {
    if world.seed >= FIRST_COPY_SEED {
        return world.recover_from_plain_copies();
    }
    if world.seed >= FIRST_HALT_SEED {
        return world.halt_and_recover();
    }
    if world.seed >= FIRST_LIFETIME_SEED {
        return world.live();
    }
    world.generate_history();
    world.perform_task();
}

fn run_regression_seeds(regressions: &RegressionSeeds) {
    run_seeds(regressions.seeds(), |world| {
        simulate(world);
        world.check_situation(regressions);
    });
}

#[test]
#[ignore = "extended: a random search"]
fn rules_hold_for_fixed_seeds() {
    run_seeds(
        (0..50).chain(FIRST_HALT_SEED..FIRST_HALT_SEED + 20),
        simulate,
    );
}

#[test]
fn rules_hold_for_regression_seeds() {
    run_regression_seeds(&RegressionSeeds::read("stored_state/regression_seeds.toml"));
}

/// Release 0.12.0 fails this test, because it promises that no committed entry can be lost.
#[test]
fn restored_state_that_only_holds_elections_is_not_a_quorum() {
    run_regression_seeds(&RegressionSeeds::parse(
        "2000180 = [
            'attempt: RestoredWithElections',
            'check: recover: a plan without a quorum needs RECOVER-001',
            'check: recover: a quorum that may return needs RECOVER-002',
            'check: recover: clients that are all down need RECOVER-020',
        ]",
    ));
}

#[test]
fn plain_copies_get_no_false_promise() {
    let counts = run_seeds(FIRST_COPY_SEED..FIRST_COPY_SEED + 16, simulate);
    for reached in [
        "check: copies: a client that is ahead needs RECOVER-001 and RECOVER-002",
        "check: copies: a quorum that the clients confirm gets the promise",
        "clients: NotGiven",
    ] {
        assert!(counts.get(reached) > Some(&0), "never reached: {reached}");
    }
}

#[test]
#[should_panic(expected = "the seed reaches its situation")]
fn regression_seed_fails_outside_its_situation() {
    // A seed has only one task.
    run_regression_seeds(&RegressionSeeds::parse(
        "0 = ['task: Restart', 'task: Restore']",
    ));
}

#[test]
#[ignore = "extended: a random search"]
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
    let halts = seeds.clone().step_by(2).map(|seed| FIRST_HALT_SEED + seed);
    let copies = seeds.clone().step_by(5).map(|seed| FIRST_COPY_SEED + seed);
    let mut counts = if seeds.start < FIRST_LIFETIME_SEED {
        run_seeds(
            seeds.clone().chain(lifetimes).chain(halts).chain(copies),
            simulate,
        )
    } else {
        run_seeds(seeds.clone(), simulate)
    };
    if seeds.end - seeds.start >= COVERING_SEED_COUNT {
        counts.retain(|_, count| *count == 0);
        assert!(counts.is_empty(), "never reached: {counts:?}");
    }
}
