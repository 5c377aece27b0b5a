//! The random numbers, the history and the statistics of one seed.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt::{Debug, Display};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::common::SplitMix;
use crate::common::output::RunOutput;
use crate::common::program::program;
use crate::common::simulated_cluster::{Health, Liveness, SimulatedCluster, World};

/// How often the world catches up with the clock while the program runs.
const DRIVE_INTERVAL: Duration = Duration::from_millis(50);
/// The delay of a thread or a request beyond which the host counts as slow. Several such delays in
/// one request would exhaust the shortest timeout of the program, which is one second.
const MAX_HOST_DELAY: Duration = Duration::from_millis(300);

/// When a failed check fails the test.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Severity {
    /// The result is wrong however slow the host is.
    Always,
    /// A slow host could explain the result, so it counts only if the host was not slow.
    UnlessSlow,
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
            severity: Severity::UnlessSlow,
            ..Violation::safety(check, detail)
        }
    }
}

/// The run of one seed.
pub(super) struct Run {
    pub(super) random: SplitMix,
    /// Whether the generators make the choices of [`super::standbys`] too.
    pub(super) has_standby_faults: bool,
    /// The faults and verdicts that have occurred.
    pub(super) labels: Vec<String>,
    /// Those labels that follow from the seed alone, whatever the program and the host do.
    pub(super) situation: BTreeSet<String>,
    /// Whether a check has applied the rule of [`Run::relax_if_host_was_slow`].
    pub(super) is_relaxed: bool,
    history: Vec<String>,
    /// The longest time for which the host has delayed a thread or a request.
    host_delay: Cell<Duration>,
}

/// Returns the name under which a fault or a verdict is counted.
pub(super) fn label(group: &str, value: impl Debug) -> String {
    format!("{group}: {value:?}").replace('"', "")
}

impl Run {
    pub(super) fn new(seed: u64) -> Run {
        Run {
            random: SplitMix(seed),
            has_standby_faults: false,
            labels: Vec::new(),
            situation: BTreeSet::new(),
            is_relaxed: false,
            history: Vec::new(),
            host_delay: Cell::default(),
        }
    }

    /// Returns whether the host was slow at any time while the program ran.
    pub(super) fn was_host_slow(&self) -> bool {
        self.host_delay.get() > MAX_HOST_DELAY
    }

    /// Returns whether a result may describe any moment of its run because the host was slow, and
    /// records that for the summary.
    pub(super) fn relax_if_host_was_slow(&mut self) -> bool {
        self.is_relaxed = self.was_host_slow();
        self.is_relaxed
    }

    /// Sleeps briefly, lets the world catch up, and notes by how much the host has delayed that.
    pub(super) fn drive_world_once(&self, cluster: &SimulatedCluster) {
        let delay = sleep_and_catch_up(cluster).max(cluster.state().max_host_delay);
        self.host_delay.set(self.host_delay.get().max(delay));
    }

    pub(super) fn choose<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.index(choices.len())]
    }

    /// Counts a fact that follows from the seed alone, and adds it to the situation.
    pub(super) fn note(&mut self, group: &str, value: impl Debug) {
        self.situation.insert(label(group, &value));
        self.count(group, value);
    }

    /// Counts something that can depend on the program or on timing.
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
            if let Some(head) = server.node.client_head {
                description += &format!(" (client at {head})");
            }
            for (word, applies) in [
                (" leader", world.is_raft_leader(index)),
                (" paused", server.conductor.is_paused),
                (" unhealthy", server.conductor.health != Health::Healthy),
                (
                    " no-conductor",
                    server.conductor.liveness != Liveness::Running,
                ),
                (" no-node", server.node.liveness != Liveness::Running),
                (" starting", world.is_starting(index)),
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

/// Runs the program with JSON output. The time of the world passes only meanwhile.
pub(super) fn run_program(
    run: &Run,
    cluster: &SimulatedCluster,
    args: &[String],
) -> Result<RunOutput, Violation> {
    cluster.state().calls.clear();
    let mut command = program();
    command.args(args).arg("--format=json");
    let has_exited = AtomicBool::new(false);
    let (output, thread_delay) = thread::scope(|scope| {
        let driver = scope.spawn(|| drive_world(cluster, &has_exited));
        let output = command.output();
        cluster.state().stop_clock();
        has_exited.store(true, Ordering::Relaxed);
        (output.unwrap(), driver.join().unwrap())
    });
    let request_delay = cluster.state().max_host_delay;
    run.host_delay
        .set(run.host_delay.get().max(thread_delay).max(request_delay));
    require_json_result(RunOutput::new(&command, output))
}

/// Returns `output` if the program exited with a documented status and printed JSON.
pub(super) fn require_json_result(output: RunOutput) -> Result<RunOutput, Violation> {
    let is_json = serde_json::from_str::<Value>(&output.stdout).is_ok();
    if is_json && matches!(output.status.code(), Some(0..=2)) {
        Ok(output)
    } else {
        Err(Violation::safety("no JSON result", output))
    }
}

/// Advances the world until the program exits, so that ports open and close on time also without a
/// request. Returns the longest time by which this thread woke up late.
fn drive_world(cluster: &SimulatedCluster, has_exited: &AtomicBool) -> Duration {
    let mut max_delay = Duration::ZERO;
    while !has_exited.load(Ordering::Relaxed) {
        max_delay = max_delay.max(sleep_and_catch_up(cluster));
    }
    max_delay
}

/// Lets the world catch up after [`DRIVE_INTERVAL`], and returns how much longer that took.
fn sleep_and_catch_up(cluster: &SimulatedCluster) -> Duration {
    let start = Instant::now();
    thread::sleep(DRIVE_INTERVAL);
    drop(cluster.state());
    start.elapsed().saturating_sub(DRIVE_INTERVAL)
}

/// Returns the elements of a JSON array, or none for any other value.
pub(super) fn elements(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}
