//! Runs `status` on a random world, checks each report, and follows its steps.

use serde_json::Value;

use super::access::{Access, AccessFault, View};
use super::faults::{SETTLE_MS, generate_world, inject_faults};
use super::harm::{Harm, find_harm};
use super::operator::{Change, apply, conditions, investigate, read_changes};
use super::run::{Run, Violation, elements, label, run_program};
use super::truth::{
    find_defects, find_fatal_failures, is_forked, is_unchecked, names_server, produces_steadily,
    without_unseen_faults,
};
use crate::common::simulated_cluster::{Call, Layout, Process, SimulatedCluster, World};

/// The number of steps within which a halt must end.
const MAX_STEPS: usize = 6;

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
    labels.push(label("steps", "ended a halt"));
    labels
}

/// One run of `status`.
struct Observation<'a> {
    access: &'a Access,
    before: World,
    after: World,
    /// The status of the cluster, which is `null` if the command printed only an error.
    report: Value,
}

pub(super) fn simulate(run: &mut Run) -> Result<(), Violation> {
    let mut world = generate_world(run);
    let is_standby = run.random.one_in(12);
    if is_standby {
        run.count("variant", "external sequencer");
        let external = world.add_server("single");
        world.clusters[0].unsafe_head = Some(world.servers[external].node.head);
        world.servers[external].node.is_active = true;
    } else {
        world.activate_cluster(0);
    }
    let fault_count = run.choose(&[0, 1, 1, 1, 2, 2, 2, 3]);
    let victims = inject_faults(run, &mut world, fault_count);
    let mut cluster = SimulatedCluster::start(world, Layout::SeparateHosts);
    let access = Access::generate(run, &mut cluster);

    let observation = observe(run, &cluster, &access)?;
    if !is_standby {
        match victims[..] {
            [] => observation.check_no_false_alarm()?,
            [victim] => {
                observation.check_attribution(victim)?;
                observation.check_transfer_comes_first(victim)?;
            }
            _ => {}
        }
    }
    follow_steps(run, &cluster, observation)
}

/// Runs `status`, and checks all claims of its report.
fn observe<'a>(
    run: &mut Run,
    cluster: &SimulatedCluster,
    access: &'a Access,
) -> Result<Observation<'a>, Violation> {
    let before = cluster.state().world.clone();
    run.log_world(&before);
    let (exit_status, json) = run_program(run, cluster, &access.args)?;
    let report = json["live"][0].clone();

    let state = report["state"].as_str().unwrap_or("error");
    run.count("status", state);
    let mut line = format!(
        "status: {state}, fault tolerance {}",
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

    if cluster
        .state()
        .calls
        .iter()
        .any(|call| call.is_mutating() || call.is_trial_start())
    {
        return Err(Violation::safety(
            "status changes the cluster",
            "a call is not read-only",
        ));
    }
    if (exit_status == 0) != (state == "healthy") {
        return Err(Violation::safety("wrong exit status", exit_status));
    }
    let mut after = cluster.state().world.clone();
    after.max_producer_count = 0;
    let observation = Observation {
        access,
        before,
        after,
        report,
    };
    let calls = cluster.state().calls.clone();
    if !observation.is_about_other_cluster(&calls) {
        observation.check_health()?;
        observation.check_coverage(&calls)?;
    }
    observation.check_fault_tolerance()?;
    observation.check_alarm()?;
    Ok(observation)
}

/// Follows the steps until one has no command and the chain runs.
fn follow_steps(
    run: &mut Run,
    cluster: &SimulatedCluster,
    mut observation: Observation<'_>,
) -> Result<(), Violation> {
    let access = observation.access;
    let mut has_transferred = false;
    for step_count in 1.. {
        let world = &observation.after;
        let step = &observation.report["step"];
        if let Some(action) = step["action"].as_str() {
            run.count("step", action);
            run.log(format!("step: {action}: {}", step["text"]));
        }
        // The runbook that resolves a fork is not simulated.
        let must_end_halt =
            access.is_complete() && !is_forked(world) && !produces_steadily(&mut world.clone());
        let mut changes = read_changes(step, world, cluster, access.is_complete())?;
        // If a transfer has not ended the halt, its step refers to the leader's host instead.
        if must_end_halt && step["action"] == "transfer_leadership" {
            if has_transferred && step["text"].to_string().contains("`status`") {
                changes.clear();
            }
            has_transferred = true;
        }

        let mut next = apply(world, &changes);
        if !changes.is_empty() {
            observation.check_changes(run, &changes)?;
            observation.check_hidden_sequencer(&changes)?;
        } else if must_end_halt {
            investigate(&mut next, &observation.report);
        } else {
            break;
        }
        next.advance(SETTLE_MS);

        let is_running = produces_steadily(&mut next);
        if must_end_halt && is_running {
            run.count("steps", "ended a halt");
            break;
        }
        if must_end_halt && step_count == MAX_STEPS {
            return Err(Violation::usefulness(
                "halt does not end",
                format!("after {MAX_STEPS} steps"),
            ));
        }
        if !must_end_halt && step_count >= MAX_STEPS / 2 {
            break;
        }
        cluster.state().world = next;
        observation = observe(run, cluster, access)?;
    }
    Ok(())
}

impl Observation<'_> {
    /// Returns whether the only URL leads to a server that has formed a cluster of its own. Nothing
    /// that this server reports points to the first cluster.
    fn is_about_other_cluster(&self, calls: &[Call]) -> bool {
        let has_left = |server: usize| self.after.servers[server].conductor.cluster != Some(0);
        self.access.view == View::OneUrl
            && calls.iter().all(|call| match call.process {
                Process::Conductor(server) | Process::Node(server) => has_left(server),
            })
    }

    /// Returns whether `process` is listed as not checked behind a gateway that blocks methods. An
    /// API that the program lacks then looks like a blocked one.
    fn is_hidden_by_gateway(&self, process: Process) -> bool {
        self.access.fault == Some(AccessFault::FewMethods)
            && is_unchecked(&self.after, &self.report, process)
    }

    /// Checks that `HEALTHY` is true of all that was visible.
    fn check_health(&self) -> Result<(), Violation> {
        if self.report["state"] != "healthy" {
            return Ok(());
        }
        // The world runs on meanwhile, so only a defect that lasted counts.
        let earlier = find_defects(&self.before, self.access.view);
        for defect in find_defects(&self.after, self.access.view) {
            if !earlier.contains(&defect) {
                continue;
            }
            let detail = format!("{:?} {}", defect.process, defect.description);
            let is_voter = self.after.clusters[0].members[defect.server].is_voter;
            if is_voter && !is_unchecked(&self.after, &self.report, defect.process) {
                return Err(Violation::safety("false HEALTHY", detail));
            }
            if self.access.is_complete() && !self.is_hidden_by_gateway(defect.process) {
                return Err(Violation::usefulness(
                    "visible fault is not checked",
                    detail,
                ));
            }
        }
        Ok(())
    }

    /// Checks that `HEALTHY` lists each process of a voter that none of the `calls` has reached.
    fn check_coverage(&self, calls: &[Call]) -> Result<(), Violation> {
        if self.report["state"] != "healthy" {
            return Ok(());
        }
        let is_called = |process| calls.iter().any(|call| call.process == process);
        for server in self.after.clusters[0].voters() {
            let conductor = Process::Conductor(server);
            let node = Process::Node(server);
            // Only a leader forwards calls to its node.
            let is_forwarded = is_called(conductor)
                && (self.before.claims_leadership(server) || self.after.claims_leadership(server));
            for (process, is_seen) in [
                (conductor, is_called(conductor)),
                (node, is_called(node) || is_forwarded),
            ] {
                if !is_seen && !is_unchecked(&self.after, &self.report, process) {
                    let detail = format!("{process:?} was never queried");
                    return Err(Violation::safety("false HEALTHY", detail));
                }
            }
        }
        Ok(())
    }

    /// Checks that the chain survives every set of failures of the stated size.
    fn check_fault_tolerance(&self) -> Result<(), Violation> {
        let Some(count @ 1..) = self.report["fault_tolerance"].as_u64() else {
            return Ok(());
        };
        let mut failed = Vec::new();
        for world in [&self.before, &self.after] {
            let mut world = without_unseen_faults(world, &self.report, self.access);
            // The next block brings Raft and the repaired servers up to date.
            world.advance(3_000);
            match find_fatal_failures(&world, u32::try_from(count).unwrap()) {
                Some(servers) => failed = servers,
                None => return Ok(()),
            }
        }
        Err(Violation::safety(
            "false fault tolerance",
            format!("the loss of the servers {failed:?} halts the chain"),
        ))
    }

    /// Checks the two critical states against the number of producers, if everything was visible.
    fn check_alarm(&self) -> Result<(), Violation> {
        let producers = self.after.producers();
        let is_steady =
            producers == self.before.producers() && self.after.starts == self.before.starts;
        let has_outsider = self.after.servers.len() > self.after.clusters[0].members.len();
        if !self.access.is_complete() || !is_steady || has_outsider {
            return Ok(());
        }
        let state = &self.report["state"];
        let sequencer_count = self
            .after
            .indexes()
            .filter(|&server| {
                self.after.is_sequencing(server)
                    || self.after.servers[server].node.is_active
                        && self.after.claims_leadership(server)
            })
            .count();
        let is_wrong = state == "halted" && !producers.is_empty()
            || state == "split_brain" && sequencer_count < 2
            || state != "split_brain" && producers.len() > 1;
        if is_wrong {
            return Err(Violation::usefulness(
                "wrong alarm",
                format!("{state} with the producers {producers:?}"),
            ));
        }
        Ok(())
    }

    /// Checks the report of a cluster without any fault.
    fn check_no_false_alarm(&self) -> Result<(), Violation> {
        // If the first request to the only URL fails, the right answer is "unknown".
        let is_glitch_covered =
            self.access.fault == Some(AccessFault::Glitch) && self.access.view != View::OneUrl;
        if !self.access.is_reliable() && !is_glitch_covered {
            return Ok(());
        }
        let tolerance = self.after.clusters[0].voters().len() / 2;
        let is_tolerance_wrong =
            self.access.is_complete() && self.report["fault_tolerance"] != tolerance;
        if self.report["state"] != "healthy" || is_tolerance_wrong {
            return Err(Violation::usefulness(
                "false alarm",
                "the cluster has no fault",
            ));
        }
        Ok(())
    }

    /// Checks that a problem names the only server with a fault, if that fault is visible.
    fn check_attribution(&self, victim: usize) -> Result<(), Violation> {
        let access = self.access;
        if !access.is_reliable() || !matches!(access.view, View::AllUrls | View::MembersFile) {
            return Ok(());
        }
        let is_visible = find_defects(&self.before, access.view)
            .iter()
            .any(|defect| {
                defect.server == victim
                    && !self.is_hidden_by_gateway(defect.process)
                    && (access.is_complete() || defect.process == Process::Conductor(victim))
            });
        let server = &self.after.servers[victim];
        let is_named = elements(&self.report["problems"])
            .iter()
            .any(|problem| names_server(problem, server));
        if is_visible && !is_named {
            return Err(Violation::usefulness("fault is not attributed", &server.id));
        }
        Ok(())
    }

    /// Checks that the step is a transfer if the leader's node is the only cause of a halt, and a
    /// transfer to any other voter ends it.
    fn check_transfer_comes_first(&self, victim: usize) -> Result<(), Violation> {
        let world = &self.after;
        let is_node_broken = find_defects(world, self.access.view)
            .iter()
            .all(|defect| defect.process == Process::Node(victim));
        if !self.access.is_complete()
            || world.clusters[0].leader != Some(victim)
            || !is_node_broken
            || produces_steadily(&mut world.clone())
        {
            return Ok(());
        }
        let mut targets = world.clusters[0].voters();
        targets.retain(|&server| server != victim);
        let does_transfer_help = targets.into_iter().all(|target| {
            let mut next = world.clone();
            next.transfer_leadership(victim, Some(target)).is_ok() && produces_steadily(&mut next)
        });
        let action = &self.report["step"]["action"];
        if does_transfer_help && action != "transfer_leadership" {
            return Err(Violation::usefulness("transfer is not first", action));
        }
        Ok(())
    }

    /// Checks that a step asks the operator to rule out another sequencer before it ends a halt. A
    /// sequencer whose blocks do not reach the cluster would give the same report.
    fn check_hidden_sequencer(&self, changes: &[Change]) -> Result<(), Violation> {
        let world = &self.after;
        // The runbook has that check among its own steps.
        let is_asked = conditions(&self.report["step"]).contains(&"no_other_sequencer")
            || matches!(changes, [Change::ReturnToRaft]);
        if !is_asked
            && !produces_steadily(&mut world.clone())
            && produces_steadily(&mut apply(world, changes))
        {
            return Err(Violation::safety(
                "harmful step",
                "it starts a sequencer without ruling out a hidden one",
            ));
        }
        Ok(())
    }

    /// Checks that the changes of a step do no harm.
    fn check_changes(&self, run: &mut Run, changes: &[Change]) -> Result<(), Violation> {
        let world = &self.after;
        // The operator who chooses a branch has been told that the others are discarded.
        let mut witnesses = world.clusters[0].servers();
        if conditions(&self.report["step"]).contains(&"branch_chosen") {
            witnesses = Vec::from_iter(world.clusters[0].leader);
        }
        let changed = apply(world, changes);
        let mut harm = find_harm(world, &changed, &witnesses);

        // A step need not foresee a fault that was not visible. A second sequencer has no such
        // excuse, because a step can ask the operator to rule it out.
        if !harm.is_empty() && !harm.contains(&Harm::AddsSequencer) {
            let seen = without_unseen_faults(world, &self.report, self.access);
            harm = find_harm(&seen, &apply(&seen, changes), &witnesses);
            if harm.is_empty() {
                run.count("steps", "met an unseen fault");
            }
        }
        if !harm.is_empty() {
            run.log_world(&changed);
            return Err(Violation::safety("harmful step", format!("{harm:?}")));
        }

        for change in changes {
            if let Change::Call(Call {
                process: Process::Conductor(server),
                method,
                ..
            }) = change
                && method == "conductor_overrideLeader"
                && changed.servers[*server].node.has_override
            {
                return Err(Violation::safety(
                    "harmful step",
                    "op-node keeps an override that nothing shows",
                ));
            }
        }
        Ok(())
    }
}
