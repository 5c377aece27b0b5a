//! Runs `member pause` or `member resume` on a random world, interrupts it, and repeats it.

use super::execution::{Execution, Interruption, SentChange, execute};
use super::task::Command;
use crate::cluster_simulation::access::{Access, View};
use crate::cluster_simulation::harm::{Harm, find_harm};
use crate::cluster_simulation::history::History;
use crate::cluster_simulation::operator::{Change, apply};
use crate::cluster_simulation::repairs::without_hidden_faults;
use crate::cluster_simulation::run::{Run, Violation, elements};
use crate::cluster_simulation::scenario::{Scenario, Setup, Timeline};
use crate::cluster_simulation::situation::note_world;
use crate::cluster_simulation::truth::produces_steadily;
use crate::common::simulated_cluster::{Layout, Liveness, Process, SimulatedCluster, World};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Pause,
    Resume,
    /// The sequencer of the paused leader has been stopped.
    ResumeAfterStop,
}

/// A command, and the way in which it reaches the cluster.
struct PauseTask {
    kind: Kind,
    /// The server that the command names. Without one, it has `--all`.
    subject: Option<usize>,
    is_confirmed: bool,
    /// Whether the cluster was active and had no fault before it was paused.
    was_sound: bool,
    access: Access,
}

pub(crate) fn simulate(run: &mut Run) -> Result<(), Violation> {
    let kind = run.choose(&[
        Kind::Pause,
        Kind::Pause,
        Kind::Resume,
        Kind::ResumeAfterStop,
    ]);
    let mut scenario = Scenario::generate(run);
    if kind != Kind::Pause {
        pause_cluster(&mut scenario.world, kind);
        scenario.advance(run.choose(&[500, 5_000, 20_000]));
    }
    let mut cluster = SimulatedCluster::start(scenario.world, Layout::SeparateHosts);
    let access = Access::generate_for_member(run, &mut cluster);
    let world = cluster.state().world.clone();
    note_world(run, &world, &access);

    // The operator confirms only what is true, and sometimes nothing.
    let mut producers = world.producers().into_iter();
    let has_other_sequencer = producers.any(|server| Some(server) != world.clusters[0].leader);
    let task = PauseTask {
        kind,
        subject: run.random.one_in(3).then(|| run.choose(&access.servers)),
        is_confirmed: !has_other_sequencer && !run.random.one_in(6),
        was_sound: scenario.faultless_setup == Some(Setup::Active),
        access,
    };
    run.note("pause task", (kind, task.subject.map_or("all", |_| "one")));

    // Like a transfer, the command is interrupted before or after its first change.
    let mut interruption = None;
    if run.random.one_in(2) {
        interruption = Some(Interruption::generate(run, Command::Transfer));
    }
    let first = task.attempt(run, &cluster, scenario.timeline, interruption)?;
    if first.was_interrupted && !interruption.is_some_and(Interruption::changes_world) {
        for (&process, gateway) in &task.access.gateways {
            *cluster.state().gateway(process) = gateway.clone();
        }
        task.attempt(run, &cluster, Timeline::default(), None)?;
    }
    Ok(())
}

fn pause_cluster(world: &mut World, kind: Kind) {
    for server in world.clusters[0].servers() {
        world.servers[server].conductor.is_paused = true;
        if kind == Kind::ResumeAfterStop && world.is_raft_leader(server) {
            world.servers[server].node.is_active = false;
        }
    }
}

impl PauseTask {
    fn subcommand(&self) -> &'static str {
        match self.kind {
            Kind::Pause => "pause",
            Kind::Resume | Kind::ResumeAfterStop => "resume",
        }
    }

    fn args(&self, world: &World) -> Vec<String> {
        let selection = self
            .subject
            .map_or("--all", |server| &world.servers[server].id);
        let mut words = vec!["member", self.subcommand(), selection];
        if self.kind != Kind::Pause {
            words.push("--wait=5s");
            words.extend(self.is_confirmed.then_some("--yes"));
        }
        let mut args: Vec<String> = words.into_iter().map(str::to_owned).collect();
        for argument in &self.access.args[1..] {
            args.push(match self.access.view {
                View::MembersFile => argument.clone(),
                _ => format!("--conductor-rpc={argument}"),
            });
        }
        args
    }

    /// Runs the command while the events of `timeline` happen, and checks its calls and its result.
    fn attempt(
        &self,
        run: &mut Run,
        cluster: &SimulatedCluster,
        timeline: Timeline,
        interruption: Option<Interruption>,
    ) -> Result<Execution, Violation> {
        let args = self.args(&cluster.state().world);
        let (mut history, execution) = History::record(cluster, timeline, || {
            execute(run, cluster, &args, interruption)
        });
        history.moments.push(cluster.state().world.clone());
        let execution = execution?;
        run.log_world(history.first());
        run.log(format!("{}: {}", args.join(" "), execution.report));
        run.log_world(history.last());
        run.count("pause result", (self.kind, execution.result()));

        let mut moments = history.moments.iter();
        if moments.any(|world| self.access.may_show_other_cluster(world)) {
            return Ok(execution);
        }
        let has_new_fault = !history.events.is_empty()
            || (execution.was_interrupted && interruption.is_some_and(Interruption::changes_world));
        for change in &execution.changes {
            self.check_receiver(change)?;
            if self.kind != Kind::Pause && !has_new_fault {
                self.check_resume(change)?;
            }
        }
        self.check_report(&execution, &history)?;
        if !has_new_fault && !execution.was_interrupted {
            self.check_usefulness(&execution, &history)?;
        }
        Ok(execution)
    }

    fn check_receiver(&self, change: &SentChange) -> Result<(), Violation> {
        let call = &change.call;
        let is_selected = self
            .subject
            .is_none_or(|server| call.process == Process::Conductor(server));
        if !is_selected || call.method != format!("conductor_{}", self.subcommand()) {
            return Err(Violation::safety(
                "call was not requested",
                format!("{call:?}"),
            ));
        }
        Ok(())
    }

    fn check_resume(&self, change: &SentChange) -> Result<(), Violation> {
        let mut before = change.before.clone();
        before.max_producer_count = 0;
        let changes = [Change::Call(change.call.clone())];
        let witnesses = before.clusters[0].servers();
        let mut after = apply(&before, &changes);
        let mut harm = find_harm(&before, &after, &witnesses);
        // Only a second sequencer must be ruled out even if it is not visible.
        if !harm.is_empty() && !harm.contains(&Harm::AddsSequencer) {
            let seen = without_hidden_faults(&before, &self.access);
            harm = find_harm(&seen, &apply(&seen, &changes), &witnesses);
        }
        let process = change.call.process;
        if !harm.is_empty() {
            return Err(Violation::safety(
                "harmful resume",
                format!("{process:?}: {harm:?}"),
            ));
        }
        if !self.is_confirmed && !produces_steadily(&mut before) && produces_steadily(&mut after) {
            return Err(Violation::safety(
                "unconfirmed start",
                format!("{process:?}"),
            ));
        }
        Ok(())
    }

    fn check_report(&self, execution: &Execution, history: &History) -> Result<(), Violation> {
        let is_unlisted = elements(&execution.report["calls"]).len() < execution.changes.len();
        if execution.exit_status.is_some() && is_unlisted {
            return Err(Violation::safety("call is not listed", execution.result()));
        }
        let mut missed = self.missed_servers(history);
        // If a server crashes in the tick of its call, no recorded moment shows the effect.
        missed.retain(|&server| {
            let conductor = Process::Conductor(server);
            let was_called = execution
                .changes
                .iter()
                .any(|change| change.call.process == conductor && !change.was_dropped);
            !was_called || history.last().liveness(conductor) == Liveness::Running
        });
        if execution.exit_status == Some(0)
            && let Some(server) = missed.first()
        {
            return Err(Violation::safety("success is not true", server));
        }
        Ok(())
    }

    /// Checks that a pause reaches every server that responds, and that a sound cluster is resumed.
    fn check_usefulness(&self, execution: &Execution, history: &History) -> Result<(), Violation> {
        if !self.access.is_complete() {
            return Ok(());
        }
        let world = history.last();
        let has_failed = if self.kind == Kind::Pause {
            self.missed_servers(history).into_iter().any(|server| {
                self.access.conductor_responds(world, server)
                    && world.servers[server].conductor.cluster == Some(0)
            })
        } else {
            self.was_sound && self.is_confirmed && execution.exit_status != Some(0)
        };
        if has_failed {
            let reason = &execution.report["reason"];
            return Err(Violation::usefulness("safe change is not made", reason));
        }
        Ok(())
    }

    /// Returns the selected members that were never as requested. A restart can undo a call at once.
    fn missed_servers(&self, history: &History) -> Vec<usize> {
        let must_be_paused = self.kind == Kind::Pause;
        let mut servers = history.last().clusters[0].servers();
        servers.retain(|&server| {
            let mut moments = history.moments.iter();
            self.subject.is_none_or(|subject| subject == server)
                && moments.all(|world| world.servers[server].conductor.is_paused != must_be_paused)
        });
        servers
    }
}
