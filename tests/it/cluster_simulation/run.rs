//! The random numbers, the history and the statistics of one seed.

use std::fmt::{Debug, Display};

use serde_json::Value;

use crate::common::SplitMix;
use crate::common::program::program;
use crate::common::simulated_cluster::{Liveness, SimulatedCluster, World};

/// When a failed check fails the test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Severity {
    /// The result is wrong however slow the host is.
    Always,
    /// The result would be right after a timeout, so it counts only if the seed keeps failing.
    IfRepeated,
}

/// A failed check.
#[derive(Debug)]
pub(super) struct Violation {
    pub(super) check: &'static str,
    pub(super) detail: String,
    pub(super) severity: Severity,
}

impl Violation {
    pub(super) fn safety(check: &'static str, detail: impl Display) -> Violation {
        Violation {
            check,
            detail: detail.to_string(),
            severity: Severity::Always,
        }
    }

    pub(super) fn usefulness(check: &'static str, detail: impl Display) -> Violation {
        Violation {
            severity: Severity::IfRepeated,
            ..Violation::safety(check, detail)
        }
    }
}

/// The run of one seed.
pub(super) struct Run {
    pub(super) random: SplitMix,
    /// The faults and verdicts that have occurred.
    pub(super) labels: Vec<String>,
    history: Vec<String>,
    /// The number of this attempt at the seed, from 1.
    attempt: usize,
}

/// Returns the name under which a fault or a verdict is counted.
pub(super) fn label(group: &str, value: impl Debug) -> String {
    format!("{group}: {value:?}").replace('"', "")
}

impl Run {
    pub(super) fn new(seed: u64, attempt: usize) -> Run {
        Run {
            random: SplitMix(seed),
            labels: Vec::new(),
            history: Vec::new(),
            attempt,
        }
    }

    pub(super) fn choose<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.index(choices.len())]
    }

    pub(super) fn count(&mut self, group: &str, value: impl Debug) {
        self.labels.push(label(group, value));
    }

    pub(super) fn log(&mut self, line: impl Display) {
        self.history.push(format!("  {line}"));
    }

    pub(super) fn history(&self) -> String {
        self.history.join("\n")
    }

    /// Adds the head and the roles of each server to the history.
    pub(super) fn log_world(&mut self, world: &World) {
        let mut descriptions = Vec::new();
        for (index, server) in world.servers.iter().enumerate() {
            let mut description = format!("{} at {}", server.id, server.node.head);
            for (word, applies) in [
                (" leader", world.is_raft_leader(index)),
                (" paused", server.conductor.is_paused),
                (" down", server.node.liveness != Liveness::Running),
                (" active", server.node.is_active),
                (" producing", world.is_producing(index)),
            ] {
                if applies {
                    description += word;
                }
            }
            descriptions.push(description);
        }
        if let Some(head) = world.clusters[0].unsafe_head {
            descriptions.push(format!("Raft at {head}"));
        }
        self.log(format!("truth: {}", descriptions.join(", ")));
    }
}

/// Returns whether a subcommand has `--timeout`, which `status` lacks in older releases.
fn has_timeout_flag(subcommand: &str) -> bool {
    let help = program().args([subcommand, "--help"]).output().unwrap();
    String::from_utf8_lossy(&help.stdout).contains("--timeout")
}

/// Runs the program, and returns its exit status and its JSON output. The time of the world passes
/// only meanwhile. Each repetition of a seed has longer timeouts.
pub(super) fn run_program(
    run: &Run,
    cluster: &SimulatedCluster,
    args: &[String],
) -> Result<(i32, Value), Violation> {
    cluster.state().calls.clear();
    let mut command = program();
    command.args(args).arg("--format=json");
    if run.attempt > 1 && has_timeout_flag(&args[0]) {
        let seconds = if args[0] == "status" { 3 } else { 10 };
        command.arg(format!("--timeout={}s", seconds * run.attempt));
    }
    let output = command.output().unwrap();
    cluster.state().stop_clock();
    match (output.status.code(), serde_json::from_slice(&output.stdout)) {
        (Some(exit_status @ 0..=2), Ok(json)) => Ok((exit_status, json)),
        _ => Err(Violation::safety("no JSON result", format!("{output:?}"))),
    }
}

/// Returns the elements of a JSON array, or none for any other value.
pub(super) fn elements(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}
