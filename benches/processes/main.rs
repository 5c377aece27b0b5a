//! Times complete commands against a baseline of system tools, and optionally against another build
//! of the program.
//!
//! The sides alternate within each round, so that background load affects them equally.
#![allow(clippy::unwrap_used, reason = "a benchmark fails by panicking")]

mod cases;
#[path = "../common/mod.rs"]
mod common;
#[path = "../../examples/make-log.rs"]
#[allow(dead_code, reason = "its `main` belongs to the example")]
mod make_log;
mod workspace;

use std::path::{Path, PathBuf};

use cases::{CASES, Case, Server};
use clap::Parser;
use common::host::{describe_host, describe_revision};
use common::{RunOptions, Summary};
use workspace::{Times, Workspace};

/// Time complete commands
#[derive(Debug, Parser)]
struct Options {
    /// The program to time [default: the one that was built with this benchmark]
    #[arg(long)]
    program: Option<PathBuf>,
    /// Another build of the program to compare with
    #[arg(long)]
    beside: Option<PathBuf>,
    #[command(flatten)]
    run: RunOptions,
    /// Number of entries in the long log
    #[arg(long, default_value_t = 1_000_000)]
    entries: u64,
    /// Number of blocks of 150 KB in the full log
    #[arg(long, default_value_t = 10_000)]
    blocks: u64,
    /// Run only the cases whose name contains this text
    #[arg(default_value = "")]
    filter: String,
}

/// The shell-quoted paths of the builds that are timed.
struct Programs {
    current: String,
    other: Option<String>,
}

/// The seconds that one case took in one round.
#[derive(Clone)]
struct RoundTimes {
    current: Times,
    /// `None` without `--beside`.
    other: Option<Times>,
    baseline: Times,
}

fn main() {
    let options = Options::parse();
    let programs = Programs {
        current: quote_path(&options.program.clone().unwrap_or_else(default_program)),
        other: options.beside.as_deref().map(quote_path),
    };
    let workspace = Workspace::create(&options, &programs.current);
    let cases: Vec<&Case> = CASES
        .iter()
        .filter(|case| case.name.contains(&options.filter))
        .collect();

    options.run.require_idle_host_for_results();
    let mut times_by_case = vec![Vec::new(); cases.len()];
    for round in 0..options.run.rounds {
        for (case, times) in cases.iter().zip(&mut times_by_case) {
            times.push(time_case(case, round, &programs, &workspace));
        }
    }
    options.run.publish(
        &introduction(&options),
        &format_table(&options, &cases, &times_by_case),
    );
}

/// Returns the program of the same Cargo profile. This benchmark is in that profile's `examples/`
/// directory.
fn default_program() -> PathBuf {
    let benchmark = std::env::current_exe().unwrap();
    benchmark
        .parent()
        .unwrap()
        .with_file_name("op-conductor-init")
}

/// Returns the absolute form of `path`, in single quotes for a shell.
fn quote_path(path: &Path) -> String {
    format!("'{}'", path.canonicalize().unwrap().display())
}

/// Times a case with each program and with its baseline. The order is reversed in every other
/// round.
fn time_case(case: &Case, round: u32, programs: &Programs, workspace: &Workspace) -> RoundTimes {
    let other = programs.other.as_ref();
    if round.is_multiple_of(2) {
        let baseline = workspace.run(case.baseline);
        let other = other.map(|other| time_program(other, case, workspace));
        let current = time_program(&programs.current, case, workspace);
        RoundTimes {
            current,
            other,
            baseline,
        }
    } else {
        let current = time_program(&programs.current, case, workspace);
        let other = other.map(|other| time_program(other, case, workspace));
        let baseline = workspace.run(case.baseline);
        RoundTimes {
            current,
            other,
            baseline,
        }
    }
}

fn time_program(program: &str, case: &Case, workspace: &Workspace) -> Times {
    let command = format!("exec {program} {}", case.arguments);
    match case.server {
        Server::Stopped => workspace.run(&command),
        Server::Running => workspace.run_beside_server(&command),
    }
}

/// Formats the results as a Markdown table with one row per case.
fn format_table(options: &Options, cases: &[&Case], times_by_case: &[Vec<RoundTimes>]) -> String {
    let mut columns = vec!["", "ms", "CPU s", "ratio", "baseline"];
    if options.beside.is_some() {
        columns.extend(["of the other build", "lowest to highest"]);
    }
    let mut table = format!(
        "|{} |\n|{}\n",
        columns.join(" | "),
        "---|".repeat(columns.len())
    );

    for (case, rounds) in cases.iter().zip(times_by_case) {
        let milliseconds =
            Summary::new(rounds.iter().map(|times| 1e3 * times.current.elapsed)).median;
        let cpu_seconds = Summary::new(rounds.iter().map(|times| times.current.cpu)).median;
        let baseline_ratio = Summary::new(
            rounds
                .iter()
                .map(|times| times.current.elapsed / times.baseline.elapsed),
        )
        .median;
        let baseline = case
            .baseline
            .trim_start_matches("exec ")
            .replace('|', "\\|");
        table += &format!(
            "| {} | {milliseconds:.1} | {cpu_seconds:.2} | {baseline_ratio:.2} | `{baseline}` |",
            case.name
        );

        if options.beside.is_some() {
            let ratios = rounds
                .iter()
                .filter_map(|times| Some(times.current.elapsed / times.other?.elapsed));
            let Summary { min, median, max } = Summary::new(ratios);
            table += &format!(" {median:.3} | {min:.3} to {max:.3} |");
        }
        table += "\n";
    }
    table
        + &format!(
            "\nThe full log has {} blocks of 150 KB, and the long log {} entries of {} bytes; \
             medians of {} rounds.\n",
            options.blocks, options.entries, options.run.size, options.run.rounds
        )
}

/// Returns the text that precedes the table in PROCESSES.md.
fn introduction(options: &Options) -> String {
    format!(
        "# Complete commands compared with baselines\n\n`just bench-compare` wrote this file at \
         revision {}.\nHost: {}.\n\
         A baseline does comparable work on the same input with other programs.\nThe \
         ratio is the command's time divided by the baseline's time in the same round.",
        describe_revision(),
        describe_host(&options.run.dir)
    )
}
