//! Runs `member`, records each call that could change the cluster, and interrupts one call.

use std::io::{Seek, read_to_string};
use std::mem::take;
use std::process::Stdio;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde_json::Value;

use super::task::{Command, remove};
use crate::cluster_simulation::access::GATEWAY_FAILURES;
use crate::cluster_simulation::run::{Run, Violation};
use crate::common::program::program;
use crate::common::simulated_cluster::{Call, Failure, Interference, SimulatedCluster, World};

/// The time after which a command counts as hung. It is three times the default of `--wait`.
const MAX_RUN_TIME: Duration = Duration::from_secs(180);

/// What happens at a call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum InterruptionKind {
    /// The program is killed.
    Kill,
    /// This request fails.
    Glitch,
    /// This request and all later ones to its process fail.
    Outage,
    /// The process that receives the call exits.
    Crash,
    /// Another operator removes a follower just before the call.
    ConcurrentChange,
}

pub(super) const INTERRUPTIONS: [InterruptionKind; 7] = [
    InterruptionKind::Kill,
    InterruptionKind::Kill,
    InterruptionKind::Glitch,
    InterruptionKind::Glitch,
    InterruptionKind::Outage,
    InterruptionKind::Crash,
    InterruptionKind::ConcurrentChange,
];

/// An interruption, and the call at which it happens.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Interruption {
    kind: InterruptionKind,
    failure: Failure,
    takes_effect: bool,
    /// The number of changes and requests for the version that pass first.
    change_count: u64,
    /// The number of calls that pass after those. If `None`, all calls up to the next change pass.
    call_count: Option<u64>,
}

impl Interruption {
    pub(super) fn generate(run: &mut Run, command: Command) -> Interruption {
        let kind = run.choose(&INTERRUPTIONS);
        let max_change_count = match command {
            Command::Add => 4,
            Command::AddNonvoter | Command::SetAddress | Command::Remove => 2,
            _ => 1,
        };
        let mut interruption = Interruption {
            kind,
            failure: match kind {
                InterruptionKind::Kill => Failure::Hang,
                InterruptionKind::Crash => Failure::Crash,
                _ => run.choose(&GATEWAY_FAILURES),
            },
            takes_effect: !run.random.one_in(3),
            change_count: run.random.below(max_change_count),
            call_count: None,
        };
        // A rate limit rejects a request before it is forwarded.
        interruption.takes_effect &= interruption.failure != Failure::RATE_LIMITED;
        if run.random.one_in(3) {
            interruption.change_count = run.random.below(max_change_count + 1);
            interruption.call_count = Some(run.random.below(60));
        }
        run.note("scheduled interruption", kind);
        run.note("changes before the interruption", interruption.change_count);
        run.log(format!("{interruption:?}"));
        interruption
    }

    /// Returns whether the interruption is a fault of the cluster, and not only of the command.
    pub(super) fn changes_world(self) -> bool {
        [InterruptionKind::Crash, InterruptionKind::ConcurrentChange].contains(&self.kind)
    }

    /// Counts `call`, and returns whether it is the one to interrupt.
    fn is_due(&mut self, call: &Call) -> bool {
        if self.change_count > 0 {
            self.change_count -= u64::from(call.is_mutating());
            return false;
        }
        match &mut self.call_count {
            None => call.is_mutating(),
            Some(0) => true,
            Some(count) => {
                *count -= 1;
                false
            }
        }
    }

    fn strike(self, world: &mut World) -> Option<Interference> {
        if self.kind == InterruptionKind::ConcurrentChange {
            let mut voters = world.clusters[0].voters().into_iter();
            if let Some(follower) = voters.rfind(|&server| !world.is_raft_leader(server)) {
                remove(world, follower);
            }
            return None;
        }
        Some(Interference::Fail {
            failure: self.failure,
            takes_effect: self.takes_effect,
            is_permanent: self.kind == InterruptionKind::Outage,
        })
    }
}

/// A call that is meant to change the cluster.
pub(crate) struct SentChange {
    pub(crate) call: Call,
    /// The world at the arrival of the call.
    pub(crate) before: World,
    /// Whether another operator changed the members while the call was on its way.
    pub(super) was_overtaken: bool,
    /// Whether the interruption kept the process from executing the call.
    pub(super) was_dropped: bool,
}

/// One run of `member`.
#[derive(Default)]
pub(crate) struct Execution {
    /// The exit status, unless the program was killed.
    pub(crate) exit_status: Option<i32>,
    pub(crate) report: Value,
    /// The changes in their order, without the requests for the version.
    pub(crate) changes: Vec<SentChange>,
    pub(super) has_asked_for_version: bool,
    pub(super) was_interrupted: bool,
}

impl Execution {
    pub(super) fn result(&self) -> &str {
        self.report["result"].as_str().unwrap_or("none")
    }

    fn record(&mut self, call: &Call, world: &World, was_overtaken: bool, was_dropped: bool) {
        // A removal with an impossible version changes nothing, and its refusal names the version.
        let is_impossible = call.params[1].as_u64() > Some(u32::MAX.into());
        if call.method == "conductor_removeServer" && is_impossible {
            self.has_asked_for_version = true;
        } else if call.is_mutating() || call.is_trial_start() {
            self.changes.push(SentChange {
                call: call.clone(),
                before: world.clone(),
                was_overtaken,
                was_dropped,
            });
        }
    }
}

/// Runs the program without a terminal. The time of the world passes only meanwhile.
pub(crate) fn execute(
    run: &mut Run,
    cluster: &SimulatedCluster,
    args: &[String],
    interruption: Option<Interruption>,
) -> Result<Execution, Violation> {
    let shared = Arc::new(Mutex::new(Execution::default()));
    let recorder = Arc::downgrade(&shared);
    let mut pending = interruption;
    cluster.state().calls.clear();
    cluster.state().intercept(move |world, call, _| {
        let recorder = recorder.upgrade()?;
        let mut execution = recorder.lock().unwrap();
        let version = world.clusters[0].members_index;
        let due = pending.take_if(|interruption| interruption.is_due(call));
        let interference = due.and_then(|interruption| interruption.strike(world));
        execution.was_interrupted |= due.is_some();
        let was_overtaken = world.clusters[0].members_index != version;
        let was_dropped = matches!(
            interference,
            Some(Interference::Fail {
                takes_effect: false,
                ..
            })
        );
        execution.record(call, world, was_overtaken, was_dropped);
        interference
    });

    let kind = interruption.map(|interruption| interruption.kind);
    let mut output = tempfile::tempfile().unwrap();
    let mut errors = tempfile::tempfile().unwrap();
    let mut child = program()
        .args(args)
        .arg("--format=json")
        .stdin(Stdio::null())
        .stdout(output.try_clone().unwrap())
        .stderr(errors.try_clone().unwrap())
        .spawn()
        .unwrap();
    let start = Instant::now();
    let mut is_killed = false;
    let status = loop {
        if let Some(status) = child.try_wait().unwrap() {
            break status;
        }
        is_killed = kind == Some(InterruptionKind::Kill) && shared.lock().unwrap().was_interrupted;
        if is_killed || start.elapsed() > MAX_RUN_TIME {
            child.kill().unwrap();
        }
        run.drive_world_once(cluster);
    };
    cluster.state().stop_clock();

    let mut execution = take(&mut *shared.lock().unwrap());
    if let Some(kind) = kind.filter(|_| execution.was_interrupted) {
        run.count("member interruption", kind);
    }
    if is_killed {
        return Ok(execution);
    }
    if start.elapsed() > MAX_RUN_TIME {
        return Err(Violation::usefulness(
            "command does not end",
            args.join(" "),
        ));
    }
    let [output, errors] = [&mut output, &mut errors].map(|file| {
        file.rewind().unwrap();
        read_to_string(file).unwrap()
    });
    execution.exit_status = status.code();
    match (status.code(), serde_json::from_str(&output)) {
        (Some(0..=2), Ok(report)) => execution.report = report,
        _ => {
            let detail = format!("{args:?}: {status}: {output}{errors}");
            return Err(Violation::safety("no JSON result", detail));
        }
    }
    Ok(execution)
}
