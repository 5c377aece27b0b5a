//! Runs `status` on a random world, checks each report, and follows its steps.

use std::cell::OnceCell;

use serde_json::Value;

use super::access::{Access, AccessFault};
use super::defects::find_defects;
use super::faults::settle_ms;
use super::history::History;
use super::operator::{Change, apply, follow_instructions};
use super::options::Options;
use super::phrases::says;
use super::problems::check_problems;
use super::run::{Run, Violation, elements, label, run_program};
use super::scenario::{Scenario, Timeline};
use super::situation::note_world;
use super::truth::produces_steadily;
use crate::common::simulated_cluster::{Failure, Layout, Liveness, SimulatedCluster, World};

/// The number of steps within which a halt must end.
const MAX_STEPS: usize = 8;
/// The number of steps that are followed while the chain runs.
const MAX_STEPS_WITHOUT_HALT: usize = 2;
/// How often in a row the same step may be printed in a halt.
const MAX_REPETITIONS: usize = 3;
/// The time after which a state has lasted by any standard. It is twice a block time and a failover.
const LASTING_MS: u64 = 14_000;

pub(super) fn labels() -> Vec<String> {
    let states = [
        "healthy",
        "degraded",
        "halted",
        "split_brain",
        "standby",
        "unknown",
    ];
    let mut labels = states.map(|state| label("status", state)).to_vec();
    labels.extend([0, 1, 2].map(|count| label("fault tolerance", count)));
    labels.extend(["events", "a visible halt"].map(|content| label("run with", content)));
    labels.push(label("steps", "ended a halt"));
    labels
}

/// One run of `status`.
pub(super) struct Observation<'a> {
    pub(super) access: &'a Access,
    pub(super) options: Options,
    pub(super) history: History,
    pub(super) was_host_slow: bool,
    pub(super) exit_status: i32,
    /// The status of the cluster, which is `null` if the command printed only an error.
    pub(super) report: Value,
    /// The changes of a step with a `member` command, once that command has been run.
    pub(super) member_changes: OnceCell<Vec<Change>>,
}

pub(super) fn simulate(run: &mut Run) -> Result<(), Violation> {
    let scenario = Scenario::generate(run);
    let options = Options::generate(run, &scenario.world);
    let mut cluster = SimulatedCluster::start(scenario.world, Layout::SeparateHosts);
    let access = Access::generate(run, &mut cluster);
    note_world(run, &cluster.state().world, &access);

    let observation = observe(run, &cluster, &access, options, scenario.timeline)?;
    if let Some(setup) = scenario.faultless_setup {
        observation.check_setup(setup)?;
    }
    check_longer_timeout(run, &cluster, &observation)?;
    follow_steps(run, &cluster, observation)
}

/// Runs `status` while the events of `timeline` happen, and checks all claims of its report.
fn observe<'a>(
    run: &mut Run,
    cluster: &SimulatedCluster,
    access: &'a Access,
    options: Options,
    timeline: Timeline,
) -> Result<Observation<'a>, Violation> {
    let args = [access.args.clone(), options.to_args()].concat();
    let (history, result) = History::record(cluster, timeline, || run_program(run, cluster, &args));
    let output = result?;
    let observation = Observation {
        access,
        options,
        history,
        was_host_slow: run.relax_if_host_was_slow(),
        exit_status: output.exit_code(),
        report: output.json()["live"][0].clone(),
        member_changes: OnceCell::new(),
    };
    observation.log(run);

    let calls = cluster.state().calls.clone();
    if let Some(call) = calls
        .iter()
        .find(|call| call.is_mutating() || call.is_trial_start())
    {
        return Err(Violation::safety(
            "status changes the cluster",
            &call.method,
        ));
    }
    observation.check_exit_status()?;
    observation.check_step_is_harmless(run, cluster)?;
    let mut moments = observation.history.moments.iter();
    if moments.any(|world| access.may_show_other_cluster(world)) {
        run.count("run with", "only another cluster in sight");
        return Ok(observation);
    }
    observation.check_health()?;
    observation.check_coverage(&calls)?;
    observation.check_wait()?;
    observation.check_tolerance_is_safe()?;
    observation.check_state_is_recognized()?;
    check_problems(&observation)?;
    observation.check_state_is_true()?;
    observation.check_no_false_alarm()?;
    observation.check_attribution()?;
    observation.check_tolerance_is_useful()?;
    observation.check_step_leads_to_cause()?;
    Ok(observation)
}

/// Checks that a state which is unknown with a raised `--timeout` is unknown without it too.
fn check_longer_timeout(
    run: &mut Run,
    cluster: &SimulatedCluster,
    observation: &Observation<'_>,
) -> Result<(), Violation> {
    let Observation {
        access, history, ..
    } = observation;
    if observation.state() != "unknown" || observation.options.timeout_ms.is_none() {
        return Ok(());
    }
    let defects = find_defects(history.first(), access);
    if !history.events.is_empty()
        || history
            .moments
            .iter()
            .any(|world| find_defects(world, access) != defects)
    {
        return Ok(());
    }
    cluster.state().world = history.first().clone();
    let other = observe(
        run,
        cluster,
        access,
        Options::default(),
        Timeline::default(),
    )?;
    if other.state() != "unknown" {
        return Err(Violation::usefulness(
            "longer timeout is worse",
            other.state(),
        ));
    }
    Ok(())
}

/// Follows the steps until one has no command and the chain runs. No new fault occurs meanwhile.
fn follow_steps(
    run: &mut Run,
    cluster: &SimulatedCluster,
    mut observation: Observation<'_>,
) -> Result<(), Violation> {
    let access = observation.access;
    let mut steps: Vec<Value> = Vec::new();
    let mut has_just_transferred = false;
    loop {
        let world = observation.history.last();
        let step = &observation.report["step"];
        let must_end_halt = access.is_complete() && !produces_steadily(&mut world.clone());
        let mut changes = observation.step_changes(run, world, cluster)?;
        // If a transfer has not ended the halt, its step refers to the leader's host first.
        let is_transfer = step["action"] == "transfer_leadership";
        if is_transfer && has_just_transferred && says(&step["text"].to_string(), "`status`") {
            changes.clear();
        }
        has_just_transferred = is_transfer && !changes.is_empty();
        if changes.is_empty() && !must_end_halt {
            return Ok(());
        }
        steps.push(step.clone());

        let mut next = apply(world, &changes);
        if changes.is_empty() {
            follow_instructions(&mut next, step, access);
        }
        if must_end_halt {
            next.advance(settle_ms(&next));
            if produces_steadily(&mut next) {
                run.count("steps", "ended a halt");
                return Ok(());
            }
            let repetitions = steps
                .iter()
                .rev()
                .take_while(|earlier| *earlier == step)
                .count();
            if steps.len() == MAX_STEPS || repetitions == MAX_REPETITIONS {
                return Err(Violation::usefulness("halt does not end", &step["action"]));
            }
        } else if steps.len() >= MAX_STEPS_WITHOUT_HALT {
            return Ok(());
        } else {
            next.advance(run.choose(&[500, 5_000, settle_ms(&next)]));
        }
        cluster.state().world = next;
        observation = observe(
            run,
            cluster,
            access,
            Options::default(),
            Timeline::default(),
        )?;
    }
}

/// Returns the time within which the program must notice a change. It covers a sample, a failure
/// in transit that is ignored, and the requests that are slow or get no response.
pub(super) fn notice_ms(access: &Access, history: &History, options: Options) -> u64 {
    let gateways = access.gateways.values();
    let delay = gateways.clone().map(|gateway| gateway.delay).max().unwrap();
    let may_hang = access.fault == Some(AccessFault::Glitch)
        || gateways
            .into_iter()
            .any(|gateway| gateway.outage == Some(Failure::Hang))
        || history
            .moments
            .iter()
            .flat_map(|world| &world.servers)
            .any(|server| {
                [server.node.liveness, server.conductor.liveness].contains(&Liveness::Frozen)
            });
    let hang_ms = if may_hang {
        2 * options.request_timeout_ms()
    } else {
        0
    };
    2_000 + 4 * u64::try_from(delay.as_millis()).unwrap() + hang_ms
}

impl Observation<'_> {
    pub(super) fn state(&self) -> &str {
        self.report["state"].as_str().unwrap_or("error")
    }

    /// Returns the servers that a part of the report names.
    pub(super) fn servers_in(&self, value: &Value) -> Vec<usize> {
        let world = self.history.last();
        match value {
            Value::Array(names) => names
                .iter()
                .flat_map(|name| self.servers_in(name))
                .collect(),
            Value::String(text) => self.access.servers_named_in(world, text),
            _ => Vec::new(),
        }
    }

    pub(super) fn notice_ms(&self) -> u64 {
        notice_ms(self.access, &self.history, self.options)
    }

    /// Returns the states that the report can describe. On a slow host, it can be as old as the run.
    pub(super) fn reported_states(&self) -> Vec<&World> {
        if self.was_host_slow {
            self.history.recent_states(self.history.duration_ms())
        } else {
            self.history.recent_states(self.notice_ms())
        }
    }

    /// Returns the end of the run. What holds in all these moments must be in the report.
    pub(super) fn lasting_moments(&self) -> &[World] {
        self.history.ending(LASTING_MS + self.notice_ms())
    }

    fn log(&self, run: &mut Run) {
        let report = &self.report;
        run.log_world(self.history.first());
        run.count("status", self.state());
        let mut line = format!(
            "status {:?} after {} ms: {}, fault tolerance {}",
            self.options.to_args(),
            self.history.duration_ms(),
            self.state(),
            report["fault_tolerance"]
        );
        for (key, prefix) in [("problems", ""), ("not_checked", "not checked: ")] {
            for entry in elements(&report[key]) {
                run.count(key, entry["id"].as_str().unwrap());
                line += &format!("; {prefix}{} {}", entry["id"], entry["servers"]);
            }
        }
        run.log(line.replace('"', ""));
        if let Some(count) = report["fault_tolerance"].as_u64() {
            run.count("fault tolerance", count);
        }
        if let Some(action) = report["step"]["action"].as_str() {
            run.count("step", action);
            run.log(format!("step: {action}: {}", report["step"]["text"]));
        }
        if !self.history.events.is_empty() {
            run.count("run with", "events");
        }
        if self.is_visibly_halted() {
            run.count("run with", "a visible halt");
        }
        run.log_world(self.history.last());
    }
}
