//! Differential test of `verify` against Go. Valid server directories are mutated in many ways, and
//! `verify` must report an error for every directory that makes Go fail.
//!
//! The Go side is the oracle's `judge` subcommand. It reads the stores with raft-boltdb, starts
//! Raft, writes a few entries and runs the check of bbolt 1.4.3, each on a copy and in a child
//! process. That check runs last, because it also reports harmless problems that a commit repairs.
//!
//! The environment variables `DIFFERENTIAL_COUNT` and `DIFFERENTIAL_SEED` set the number of cases
//! and the seed. `DIFFERENTIAL_ONLY=N` runs only case N and keeps its directory.
//! A disagreement about swapped pages may not reproduce, because bbolt panics on them
//! nondeterministically.

mod directory;
mod fixtures;
mod mutations;
mod results;
pub(crate) mod validators;

use std::fs;
use std::path::Path;

use self::directory::ServerDirectory;
use self::mutations::MUTATIONS;
use self::results::ResultTable;
use self::validators::{GoValidator, verify_error_ids};
use crate::common::{SplitMix, env_number};

const WORKER_COUNT: usize = 2;

/// Returns the name of the mutation for case number `case`, and a copy of a random fixture with
/// that mutation applied.
fn mutate_fixture(
    fixtures: &[ServerDirectory],
    case: u64,
    seed: u64,
) -> (&'static str, ServerDirectory) {
    let mut random = SplitMix(seed.wrapping_mul(0x1_0000_0001).wrapping_add(case * 7919));
    let (mutation, mutate) = MUTATIONS[usize::try_from(case).unwrap() % MUTATIONS.len()];
    let mut directory = fixtures[random.index(fixtures.len())].clone();
    mutate(&mut directory, &mut random);
    (mutation, directory)
}

/// Runs both validators on each of `cases`.
fn run_cases(
    fixtures: &[ServerDirectory],
    cases: impl Iterator<Item = u64>,
    seed: u64,
) -> ResultTable {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("a");
    let mut go = GoValidator::start();
    let mut results = ResultTable::default();
    for case in cases {
        let (mutation, directory) = mutate_fixture(fixtures, case, seed);
        directory.write(&path);
        let label = format!("{case} ({mutation}, {})", directory.name);
        results.record(
            mutation,
            &label,
            &verify_error_ids(&path),
            go.validate(&path),
        );
        fs::remove_dir_all(&path).unwrap();
    }
    results
}

/// Runs the cases `0..count` on several threads, and merges their results.
fn run_cases_in_parallel(fixtures: &[ServerDirectory], count: u64, seed: u64) -> ResultTable {
    std::thread::scope(|scope| {
        let mut workers = Vec::new();
        for first_case in 0..WORKER_COUNT as u64 {
            let cases = (first_case..count).step_by(WORKER_COUNT);
            workers.push(scope.spawn(move || run_cases(fixtures, cases, seed)));
        }
        let mut results = ResultTable::default();
        for worker in workers {
            results.merge(worker.join().unwrap());
        }
        results
    })
}

#[test]
fn verify_rejects_every_directory_that_makes_go_fail() {
    let count = env_number("DIFFERENTIAL_COUNT", 500);
    let seed = env_number("DIFFERENTIAL_SEED", 1);
    let fixtures = fixtures::mutation_inputs();

    // Both validators accept the unchanged fixtures.
    let dir = tempfile::tempdir().unwrap();
    let mut go = GoValidator::start();
    for fixture in fixtures
        .iter()
        .chain(&[fixtures::with_installed_snapshot()])
    {
        // The directory must be named after the server, and must have no siblings.
        let path = dir.path().join(fixture.name).join("a");
        fixture.write(&path);
        assert_eq!(
            (verify_error_ids(&path), go.validate(&path)),
            (vec![], Ok(())),
            "the fixture {:?} must be valid",
            fixture.name
        );
    }

    // For debugging, write a single case and show both results.
    if let Ok(case) = std::env::var("DIFFERENTIAL_ONLY") {
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("differential-{case}/a"));
        let (mutation, directory) = mutate_fixture(&fixtures, case.parse().unwrap(), seed);
        directory.write(&path);
        panic!(
            "{} ({mutation}, {}): {:?}, {:?}",
            path.display(),
            directory.name,
            verify_error_ids(&path),
            go.validate(&path)
        );
    }

    let results = run_cases_in_parallel(&fixtures, count, seed);
    println!("{}", results.to_markdown());
    assert!(
        results.missed_by_verify.is_empty(),
        "verify accepts directories that make Go fail:\n{}",
        results.missed_by_verify.join("\n")
    );
    let failure_count = results.total().both_fail;
    assert!(
        failure_count > count / 4,
        "Go fails on only {failure_count} of {count} cases, so the mutations are too weak"
    );
}
