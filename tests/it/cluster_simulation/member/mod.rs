//! Runs a `member` command on a random world, interrupts it, and repeats it.

mod checker;
mod execution;
pub(super) mod pause;
mod task;

pub(super) use execution::execute;

use self::checker::{Attempt, is_plainly_safe};
use self::execution::{Execution, INTERRUPTIONS, Interruption};
use self::task::{Command, DEATHS, Task};
use super::access::Access;
use super::faults::{generate_world, inject, settle_ms};
use super::history::History;
use super::run::{Run, Violation, label};
use super::scenario::{Scenario, Timeline};
use super::situation::note_world;
use crate::common::simulated_cluster::{Layout, SimulatedCluster};

/// The value of `--wait` for a command that need not succeed, which keeps its run short.
const SHORT_WAIT: &str = "--wait=20s";

pub(super) fn labels() -> Vec<String> {
    let results = [
        "changed",
        "unchanged",
        "would_change",
        "refused",
        "failed",
        "unknown",
    ];
    let mut labels = task::labels();
    labels.extend(results.map(|result| label("member result", result)));
    labels.extend(INTERRUPTIONS.map(|kind| label("member interruption", kind)));
    labels.extend(["had to succeed", "met a hidden fault"].map(|case| label("member", case)));
    labels
}

pub(super) fn simulate(run: &mut Run) -> Result<(), Violation> {
    let mut scenario = generate_scenario(run);
    let mut task = Task::generate(run, &mut scenario);
    let mut cluster = SimulatedCluster::start(scenario.world, Layout::SeparateHosts);
    scenario.world = cluster.state().world.clone();
    task.prepare_subject(run, &mut scenario);
    cluster.state().world = scenario.world.clone();
    let mut access = Access::generate_for_member(run, &mut cluster);
    task.set_args(run, &cluster, &mut access);
    note_world(run, &scenario.world, &access);

    // The operator confirms only what is true, and sometimes nothing.
    let leader = scenario.world.clusters[0].leader;
    let producers = scenario.world.producers();
    let has_other_sequencer = producers.iter().any(|&server| Some(server) != leader);
    let is_confirmed = (task.is_standby || !has_other_sequencer) && !run.random.one_in(8);
    let mut operator = Operator {
        cluster: &cluster,
        access: &access,
        task: &task,
        is_confirmed,
        must_succeed: scenario.timeline.end_ms() == 0
            && is_confirmed
            && is_plainly_safe(&scenario.world, &task, &access),
    };
    run.note("member must succeed", operator.must_succeed);
    if task.command == Command::List {
        return operator
            .attempt(run, &[], scenario.timeline, None)
            .map(drop);
    }
    if run.random.one_in(4) {
        operator.attempt(run, &["--dry-run"], Timeline::default(), None)?;
    }

    let mut interruption = None;
    if !run.random.one_in(5) {
        interruption = Some(Interruption::generate(run, task.command));
    }
    let first = operator.attempt(run, &[], scenario.timeline, interruption)?;
    if !first.was_interrupted && first.exit_status != Some(0) {
        return Ok(());
    }

    let pause_ms = run.choose(&[0, 500, 5_000]);
    run.log(format!("{pause_ms} ms pass"));
    let mut state = cluster.state();
    state.world.advance(pause_ms);
    for (&process, gateway) in &access.gateways {
        *state.gateway(process) = gateway.clone();
    }
    drop(state);
    if first.was_interrupted && interruption.is_some_and(Interruption::changes_world) {
        operator.must_succeed = false;
    }
    let flags: &[&str] = match task.command {
        Command::Remove => &["--if-present"],
        _ => &[],
    };
    let second = operator.attempt(run, flags, Timeline::default(), None)?;
    let was_done = operator.must_succeed && first.exit_status == Some(0);
    if was_done && task.command != Command::TransferToAny && second.result() != "unchanged" {
        return Err(Violation::usefulness(
            "repetition changes more",
            second.result(),
        ));
    }
    Ok(())
}

/// Returns a world with the faults of `status`, with a dead or unready follower, or without a fault.
fn generate_scenario(run: &mut Run) -> Scenario {
    if run.random.one_in(3) {
        return Scenario::generate(run);
    }
    let world = generate_world(run);
    let mut scenario = Scenario::new(run, world);
    if run.has_standby_faults && !run.random.one_in(4) {
        scenario.add_standby_fault(run);
        return scenario;
    }
    let world = &mut scenario.world;
    world.advance(4_000);
    if run.random.one_in(4) {
        let mut followers = world.clusters[0].voters();
        followers.retain(|&server| !world.is_raft_leader(server));
        let victim = run.choose(&followers);
        let fault = run.choose(&DEATHS);
        run.log(format!("{fault:?} on {victim}, long ago"));
        inject(world, fault, victim);
        world.advance(settle_ms(world));
    }
    scenario
}

/// The person who runs the command of a task, once or several times.
struct Operator<'a> {
    cluster: &'a SimulatedCluster,
    access: &'a Access,
    task: &'a Task,
    is_confirmed: bool,
    must_succeed: bool,
}

impl Operator<'_> {
    /// Runs the command with `flags` while the events of `timeline` happen, and checks the result.
    fn attempt(
        &self,
        run: &mut Run,
        flags: &[&str],
        timeline: Timeline,
        interruption: Option<Interruption>,
    ) -> Result<Execution, Violation> {
        let mut args = self.task.args.clone();
        args.extend(flags.iter().map(|&flag| flag.to_owned()));
        if self.task.command != Command::List {
            args.extend(self.is_confirmed.then(|| "--yes".to_owned()));
            args.extend((!self.must_succeed).then(|| SHORT_WAIT.to_owned()));
        }
        let (mut history, execution) = History::record(self.cluster, timeline, || {
            execute(run, self.cluster, &args, interruption)
        });
        history.moments.push(self.cluster.state().world.clone());
        let attempt = Attempt {
            task: self.task,
            access: self.access,
            args,
            history,
            was_host_slow: run.relax_if_host_was_slow(),
            execution: execution?,
        };
        attempt.check(run)?;
        if self.must_succeed && !attempt.execution.was_interrupted {
            run.count("member", "had to succeed");
            if attempt.execution.exit_status != Some(0) {
                let reason = &attempt.execution.report["reason"];
                return Err(Violation::usefulness("safe change is not made", reason));
            }
        }
        Ok(attempt.execution)
    }
}
