//! Times the same operations in Rust and in Go, alternately on one host, and prints a comparison.
//!
//! The Go side is the oracle's `bench` command (raft 1.7.3, raft-boltdb 2.3.1, bbolt 1.3.6). Each
//! side times itself, so process startup is excluded. Both sides must process the same number of
//! bytes and, where their formats are identical, write equal files.
#![allow(clippy::unwrap_used, reason = "a benchmark fails by panicking")]

mod cases;
#[path = "../common/mod.rs"]
mod common;
mod operations;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use cases::{Baseline, CASES, Case};
use clap::Parser;
use common::data::command_entries;
use common::host::{describe_host, describe_revision};
use common::{RunOptions, Summary};
use op_conductor_init::state::dir::LOG_FILE;
use operations::{Operation, Workload};
use serde::Deserialize;

/// Compare the library's speed with the Go oracle
#[derive(Debug, Parser)]
struct Options {
    #[command(flatten)]
    run: RunOptions,
    /// Number of log entries
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u64).range(1..))]
    entries: u64,
    /// Path of the oracle program
    #[arg(long, default_value = concat!(env!("CARGO_MANIFEST_DIR"), "/oracle/bin/oracle-raft-1.7.3"))]
    oracle: PathBuf,
}

/// One run of a case on one side.
struct Measurement {
    seconds: f64,
    /// The number of bytes that were processed.
    byte_count: u64,
}

/// The seconds that one case took in one round.
#[derive(Clone)]
struct RoundTimes {
    rust: f64,
    go: f64,
    /// `None` if the case has no baseline.
    baseline: Option<f64>,
}

fn main() {
    let options = Options::parse();
    assert!(
        options.oracle.is_file(),
        "{} is missing: run oracle/build.sh 1.7.3 (needs Go)",
        options.oracle.display()
    );

    let temp_dir = tempfile::tempdir_in(&options.run.dir).unwrap();
    let go_dir = temp_dir.path().join("go");
    let workload = Workload {
        entries: command_entries(options.entries, options.run.size),
        directory: temp_dir.path().join("rust"),
    };
    fs::create_dir(&go_dir).unwrap();
    fs::create_dir(&workload.directory).unwrap();

    options.run.require_idle_host_for_results();
    let mut times_by_case = vec![Vec::new(); CASES.len()];
    for round in 0..options.run.rounds {
        for (case, times) in CASES.iter().zip(&mut times_by_case) {
            times.push(time_case(case, round, &workload, &go_dir, &options));
        }
    }
    options.run.publish(
        &introduction(&options),
        &format_table(&options, &times_by_case),
    );
}

/// Times a case on both sides, and asserts that they did the same work. Rust goes first in even
/// rounds.
fn time_case(
    case: &Case,
    round: u32,
    workload: &Workload,
    go_dir: &Path,
    options: &Options,
) -> RoundTimes {
    let rust;
    let go;
    if round.is_multiple_of(2) {
        rust = time_rust(case.operation, workload);
        go = time_go(case.operation, go_dir, options);
    } else {
        go = time_go(case.operation, go_dir, options);
        rust = time_rust(case.operation, workload);
    }

    assert_eq!(
        rust.byte_count, go.byte_count,
        "{}: the byte counts differ",
        case.name
    );
    // Only transactions reproduce Go's file exactly. The bulk writer packs its pages differently.
    if let Operation::Store { .. } = case.operation {
        let rust_file = fs::read(workload.log_path()).unwrap();
        let go_file = fs::read(go_dir.join(LOG_FILE)).unwrap();
        assert!(rust_file == go_file, "{}: the files differ", case.name);
    }

    let baseline = case
        .baseline
        .map(|baseline| time_baseline(baseline, &workload.log_path()));
    RoundTimes {
        rust: rust.seconds,
        go: go.seconds,
        baseline,
    }
}

fn time_rust(operation: Operation, workload: &Workload) -> Measurement {
    let start = Instant::now();
    let byte_count = workload.run(operation);
    Measurement {
        seconds: start.elapsed().as_secs_f64(),
        byte_count,
    }
}

/// Runs the oracle's counterpart of `operation` in `go_dir`, and returns the time that the oracle
/// measured.
fn time_go(operation: Operation, go_dir: &Path, options: &Options) -> Measurement {
    #[derive(Deserialize)]
    struct OracleOutput {
        bytes: u64,
        ns: u64,
    }

    let output = Command::new(&options.oracle)
        .args(["bench", "--dir"])
        .arg(go_dir)
        .arg(format!("--entries={}", options.entries))
        .arg(format!("--size={}", options.run.size))
        .args(operation.oracle_flags(options.entries))
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{operation:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );

    let result: OracleOutput = serde_json::from_slice(&output.stdout).unwrap();
    Measurement {
        seconds: Duration::from_nanos(result.ns).as_secs_f64(),
        byte_count: result.bytes,
    }
}

/// Returns the seconds that a system tool takes to copy the file at `path`.
fn time_baseline(baseline: Baseline, path: &Path) -> f64 {
    let copy = path.with_file_name("baseline-copy");
    let mut command = baseline.command(path, &copy);

    let start = Instant::now();
    assert!(command.status().unwrap().success());
    let seconds = start.elapsed().as_secs_f64();
    fs::remove_file(&copy).unwrap();
    seconds
}

/// Formats the results as a Markdown table with one row per case.
fn format_table(options: &Options, times_by_case: &[Vec<RoundTimes>]) -> String {
    let mut table = String::from(
        "| | Rust ms | Go ms | Rust : Go | lowest to highest | of `dd` or `cp` \
         |\n|---|---|---|---|---|---|\n",
    );
    for (case, rounds) in CASES.iter().zip(times_by_case) {
        table += &format_row(case, rounds);
    }
    table
        + &format!(
            "\n{} entries of {} bytes, medians of {} paired rounds.\n",
            options.entries, options.run.size, options.run.rounds
        )
}

fn format_row(case: &Case, rounds: &[RoundTimes]) -> String {
    let rust_ms = Summary::new(rounds.iter().map(|times| 1e3 * times.rust)).median;
    let go_ms = Summary::new(rounds.iter().map(|times| 1e3 * times.go)).median;
    let Summary { min, median, max } =
        Summary::new(rounds.iter().map(|times| times.rust / times.go));

    let mut baseline_cell = String::new();
    if let Some(baseline) = case.baseline {
        let ratios = rounds
            .iter()
            .filter_map(|times| Some(times.rust / times.baseline?));
        baseline_cell = format!("{:.2} `{}`", Summary::new(ratios).median, baseline.label());
    }
    format!(
        "| {} | {rust_ms:.2} | {go_ms:.2} | {median:.3} | {min:.3} to {max:.3} | {baseline_cell} \
         |\n",
        case.name
    )
}

/// Returns the text that precedes the table in RESULTS.md.
fn introduction(options: &Options) -> String {
    format!(
        "# Rust compared with Go and with the disk\n\n`just bench-compare` wrote this file at \
         revision {}.\nHost: {}.\n\
         The Go side uses raft 1.7.3, raft-boltdb 2.3.1 and bbolt 1.3.6.\n\"Rust : Go\" is \
         Rust's time divided by Go's in the same round, so Rust is faster below 1.\nThe last \
         column divides Rust's time by that of `cp` or `dd conv=fsync` for the same file.",
        describe_revision(),
        describe_host(&options.run.dir)
    )
}
