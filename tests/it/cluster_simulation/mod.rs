//! Runs `status`, `handover`, `replay` and `member` on simulated clusters with random faults, follows
//! their output, and checks the result against the truth. README.md describes the commands, the
//! checks and their exemptions.
//!
//! The checks read only the world, the exit status and the JSON output. They use nothing from the
//! library.

mod access;
mod claims;
mod defects;
mod faults;
mod halts;
mod handover;
mod harm;
mod history;
mod member;
mod operator;
mod options;
mod phrases;
mod problems;
mod repairs;
mod replay;
mod run;
mod runbooks;
mod scenario;
mod schedule;
mod second_cluster;
mod situation;
mod standbys;
mod state_dirs;
mod status;
mod steps;
mod tolerance;
mod truth;
mod visibility;

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{Write, stderr};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use run::{Run, Severity, Violation, label};
use schedule::{Schedule, SeedResult, Verdict};

use crate::common::env_number;
use crate::common::regression_seeds::RegressionSeeds;

/// The seeds from this one on run `replay`.
const FIRST_REPLAY_SEED: u64 = 10_000_000;
/// The seeds from this one on run `member`.
const FIRST_MEMBER_SEED: u64 = 20_000_000;
/// The seeds from this one on run `member pause` and `member resume`.
const FIRST_PAUSE_SEED: u64 = 30_000_000;
/// The distance from the first seed of a command to its first seed with the faults of [`standbys`].
/// They have seeds of their own so that the other regression seeds keep their worlds.
const STANDBY_SEED_OFFSET: u64 = 5_000_000;
/// The first seed of each family, beginning with those that take longest.
const FAMILIES: [u64; 7] = [
    FIRST_MEMBER_SEED,
    FIRST_MEMBER_SEED + STANDBY_SEED_OFFSET,
    FIRST_REPLAY_SEED,
    FIRST_REPLAY_SEED + STANDBY_SEED_OFFSET,
    FIRST_PAUSE_SEED,
    0,
    STANDBY_SEED_OFFSET,
];
/// The time for which a test starts repeats of discarded seeds. It suffices for about ten.
const MAX_REPEAT_TIME: Duration = Duration::from_secs(180);

fn simulate(seed: u64, run: &mut Run) -> Result<(), Violation> {
    run.has_standby_faults = seed % FIRST_REPLAY_SEED >= STANDBY_SEED_OFFSET;
    if seed >= FIRST_PAUSE_SEED {
        member::pause::simulate(run)
    } else if seed >= FIRST_MEMBER_SEED {
        member::simulate(run)
    } else if seed >= FIRST_REPLAY_SEED {
        replay::simulate(run)
    } else if seed % 3 == 2 && !run.has_standby_faults {
        handover::simulate(run)
    } else {
        status::simulate(run)
    }
}

/// Returns whether a listed fact says how a seed ends, and not what it generates.
fn is_outcome(fact: &str) -> bool {
    fact.starts_with("replay: ")
}

/// Checks that a regression seed has reached its situation, and has had its outcome.
fn check_listed_facts(
    seed: u64,
    run: &Run,
    regressions: &RegressionSeeds,
) -> Result<(), Violation> {
    let situations = regressions.select_facts(|fact| !is_outcome(fact));
    if let Some(drift) = situations.find_drift(seed, &run.situation) {
        return Err(Violation::safety("seed has left its situation", drift));
    }
    // Unlike the situation, the outcome depends on the speed of the watchers.
    let outcomes = regressions.select_facts(is_outcome);
    match outcomes.find_drift(seed, &run.labels.iter().cloned().collect()) {
        Some(drift) => Err(Violation::usefulness("seed has another outcome", drift)),
        None => Ok(()),
    }
}

/// Runs a seed once, and prints its history unless it passes.
fn attempt_seed(seed: u64, run: &mut Run, regressions: &RegressionSeeds) -> Verdict {
    let start = Instant::now();
    // A failed check can end a run before the generator has made all its choices, so only a run
    // that has passed is compared with its listed facts.
    let result = catch_unwind(AssertUnwindSafe(|| simulate(seed, run)))
        .unwrap_or_else(|_| Err(Violation::safety("panic", "see the message above")))
        .and_then(|()| check_listed_facts(seed, run, regressions));
    run.count("host was slow", run.was_host_slow());

    let history = run.history();
    let Err(Violation {
        check,
        detail,
        severity,
    }) = result
    else {
        if env_number("CLUSTER_VERBOSE", 0) > 0 {
            let seconds = start.elapsed().as_secs();
            let facts = &run.situation;
            println!("seed {seed} passes in {seconds} s, with {facts:?}\n{history}\n");
        }
        return if run.is_relaxed {
            Verdict::PassedRelaxed
        } else {
            Verdict::Passed
        };
    };
    if severity == Severity::UnlessSlow && run.was_host_slow() {
        println!("seed {seed} is discarded on a slow host: {check}: {detail}\n{history}\n");
        run.count("discarded", check);
        return Verdict::Discarded;
    }
    println!("seed {seed}: {check}: {detail}\n{history}");
    println!("  repeat with: just cluster-simulation 1 {seed}\n");
    run.count("violation", check);
    Verdict::Failed
}

/// Runs the seeds of the test `test_name`, reports the results, and asserts that no seed fails.
fn assert_no_seed_fails(test_name: &str, seeds: &[u64], regressions: &RegressionSeeds) {
    let schedule = Schedule {
        worker_count: usize::try_from(env_number("CLUSTER_WORLDS", 24)).unwrap(),
        max_repeat_time: MAX_REPEAT_TIME,
    };
    // The worlds of two tests at once would make the host slow for both.
    static TURN: Mutex<()> = Mutex::new(());
    let _turn = TURN.lock();

    let labels = Mutex::new(Vec::new());
    let results = schedule.run(seeds, |seed| {
        let mut run = Run::new(seed);
        let verdict = attempt_seed(seed, &mut run, regressions);
        labels.lock().unwrap().extend(run.labels);
        verdict
    });

    let mut labels = labels.into_inner().unwrap();
    labels.extend(
        results
            .iter()
            .map(|result| label("seeds", result.coverage())),
    );
    print_counts(labels);
    report_coverage(test_name, &results);
    let failed_seeds = seeds_with(Verdict::Failed, &results);
    assert!(failed_seeds.is_empty(), "failed seeds: {failed_seeds:?}");
}

fn seeds_with(verdict: Verdict, results: &[SeedResult]) -> Vec<u64> {
    let matching = results.iter().filter(|result| result.verdict == verdict);
    matching.map(|result| result.seed).collect()
}

/// Prints how often each fault and verdict occurred.
fn print_counts(labels: Vec<String>) {
    // A case that the generator never reaches must show up, with a count of zero.
    let expected_labels = [
        faults::labels(),
        access::labels(),
        scenario::labels(),
        standbys::labels(),
        status::labels(),
        handover::labels(),
        replay::labels(),
        member::labels(),
    ];
    let mut counts = BTreeMap::new();
    for label in expected_labels.concat() {
        counts.insert(label, 0);
    }
    for label in labels {
        *counts.entry(label).or_default() += 1;
    }
    for (label, count) in counts {
        println!("{count:6} {label}");
    }
}

/// Names the skipped seeds, and appends a line for each seed to the file in `SIMULATION_REPORT`.
fn report_coverage(test_name: &str, results: &[SeedResult]) {
    let skipped = seeds_with(Verdict::Discarded, results);
    if !skipped.is_empty() {
        // The test harness would hide the output of `eprintln!` if the test passes.
        let warning = format!("warning: {test_name} skipped seeds on a slow host: {skipped:?}\n");
        stderr().write_all(warning.as_bytes()).unwrap();
    }

    let Some(path) = std::env::var_os("SIMULATION_REPORT").filter(|path| !path.is_empty()) else {
        return;
    };
    let mut lines = String::new();
    for result in results {
        lines += &format!("{} {test_name} {}\n", result.coverage(), result.seed);
    }
    // A single write keeps the lines of concurrent tests apart.
    let mut file = File::options()
        .create(true)
        .append(true)
        .open(path)
        .unwrap();
    file.write_all(lines.as_bytes()).unwrap();
}

#[test]
#[ignore = "extended: takes a minute, and needs a host that is not busy"]
fn ordinary_seeds_are_safe_and_useful() {
    let regressions = RegressionSeeds::read("it/cluster_simulation/regression_seeds.toml");
    // The seeds of `member` and `replay` take longest, so they begin first.
    let mut seeds = regressions.seeds();
    seeds.reverse();
    assert_no_seed_fails("ordinary_seeds_are_safe_and_useful", &seeds, &regressions);
}

/// Runs a fixed sample of each family, unless the environment selects other seeds.
#[test]
#[ignore = "extended: takes a minute, and needs a host that is not busy"]
fn consecutive_seeds_are_safe_and_useful() {
    let count = env_number("CLUSTER_COUNT", 4);
    let first_seeds = match std::env::var("CLUSTER_SEED") {
        Ok(list) => list
            .split(',')
            .map(|seed| seed.trim().parse().expect("CLUSTER_SEED lists numbers"))
            .collect(),
        Err(_) => FAMILIES.to_vec(),
    };
    let seeds = Vec::from_iter(first_seeds.iter().flat_map(|&first| first..first + count));
    assert_no_seed_fails(
        "consecutive_seeds_are_safe_and_useful",
        &seeds,
        &RegressionSeeds::default(),
    );
}
