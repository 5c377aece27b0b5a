//! Checks each call and the result of one run of `member` against the truth.

use serde_json::{Value, json};

use super::execution::{Execution, SentChange};
use super::task::{Command, Subject, Task};
use crate::cluster_simulation::access::{Access, AccessFault, View};
use crate::cluster_simulation::defects::{Defect, Evidence, find_defects};
use crate::cluster_simulation::faults::{Fault, inject};
use crate::cluster_simulation::harm::{Harm, find_harm};
use crate::cluster_simulation::history::History;
use crate::cluster_simulation::operator::{Change, apply, without_version};
use crate::cluster_simulation::options::Options;
use crate::cluster_simulation::repairs::without_hidden_faults;
use crate::cluster_simulation::run::{Run, Violation, elements};
use crate::cluster_simulation::status::notice_ms;
use crate::cluster_simulation::steps::does_any_transfer_help;
use crate::cluster_simulation::truth::produces_steadily;
use crate::common::simulated_cluster::{Call, Liveness, Member, Process, World};

const ADD_NONVOTER: &str = "conductor_addServerAsNonvoter";
const ADD_VOTER: &str = "conductor_addServerAsVoter";
const REMOVE: &str = "conductor_removeServer";
const TRANSFER: &str = "conductor_transferLeaderToServer";

/// The time between an observation and its call, in which the program waits for the next block.
const DECISION_MS: u64 = 2_000;

/// One run of the command of a task.
pub(super) struct Attempt<'a> {
    pub(super) task: &'a Task,
    pub(super) access: &'a Access,
    pub(super) args: Vec<String>,
    pub(super) history: History,
    pub(super) was_host_slow: bool,
    pub(super) execution: Execution,
}

impl Attempt<'_> {
    pub(super) fn check(&self, run: &mut Run) -> Result<(), Violation> {
        self.log(run);
        self.check_result_agrees_with_calls()?;
        let mut moments = self.history.moments.iter();
        if moments.any(|world| self.access.may_show_other_cluster(world)) {
            run.count("run with", "only another cluster in sight");
            return Ok(());
        }
        let mut earliest_ms = 0;
        for change in &self.execution.changes {
            self.check_change(run, change, earliest_ms)?;
            earliest_ms = change.before.now_ms + 1;
        }
        self.check_reported_members()?;
        self.check_leadership_moves_back()?;

        if self.execution.exit_status == Some(0) && !self.has_flag("--dry-run") {
            let mut states = self.history.recent_states(self.max_age_ms()).into_iter();
            if !states.any(|world| self.is_goal_true(world)) {
                return Err(Violation::safety("false success", self.execution.result()));
            }
        }
        Ok(())
    }

    fn has_flag(&self, flag: &str) -> bool {
        self.args.iter().any(|argument| argument == flag)
    }

    /// Returns the age that the evidence for a call or for the result can have.
    fn max_age_ms(&self) -> u64 {
        if self.was_host_slow {
            return self.history.duration_ms();
        }
        let options = Options::default();
        let hang_ms = u64::from(self.execution.was_interrupted) * options.request_timeout_ms();
        notice_ms(self.access, &self.history, options) + DECISION_MS + hang_ms
    }

    fn check_result_agrees_with_calls(&self) -> Result<(), Violation> {
        let execution = &self.execution;
        let result = execution.result();
        let is_read_only = self.has_flag("--dry-run") || self.task.command == Command::List;
        let has_changes = !execution.changes.is_empty();
        if is_read_only && (has_changes || execution.has_asked_for_version) {
            return Err(Violation::safety("read-only run sends a change", result));
        }
        if has_changes && ["refused", "unchanged", "would_change"].contains(&result) {
            return Err(Violation::safety("result denies a change", result));
        }
        if execution.exit_status.is_none() || self.task.command == Command::List {
            return Ok(());
        }
        let exit_status = match result {
            "changed" | "unchanged" | "would_change" => 0,
            "refused" | "failed" => 1,
            _ => 2,
        };
        if execution.exit_status != Some(exit_status) {
            return Err(Violation::safety("wrong exit status", result));
        }
        for SentChange { call, .. } in &execution.changes {
            let mut listed = elements(&execution.report["calls"]).iter();
            if !listed.any(|entry| entry["method"] == call.method && entry["params"] == call.params)
            {
                return Err(Violation::safety("call is not reported", &call.method));
            }
        }
        Ok(())
    }

    /// Checks that a call is right in one of the states since `earliest_ms` that it can rest on.
    fn check_change(
        &self,
        run: &mut Run,
        change: &SentChange,
        earliest_ms: u64,
    ) -> Result<(), Violation> {
        let SentChange { call, before, .. } = change;
        if ![ADD_NONVOTER, ADD_VOTER, REMOVE, TRANSFER].contains(&call.method.as_str()) {
            return Err(Violation::safety("foreign call", &call.method));
        }
        let mut after = before.clone();
        let result = after.call(call.process, &call.method, &call.params);
        let is_appended = after.clusters[0].members_index != before.clusters[0].members_index;
        if change.was_overtaken && is_appended {
            return Err(Violation::safety(
                "concurrent change is missed",
                &call.method,
            ));
        }
        let is_guarded = call.method == TRANSFER || without_version(call) != *call;
        if !is_guarded && self.access.fault.is_none() && !self.execution.was_interrupted {
            return Err(Violation::usefulness("call has no version", &call.method));
        }
        // Raft has no guard for a transfer.
        if change.was_overtaken || result.is_err() && !is_appended {
            return Ok(());
        }

        let Some(fault) = self.find_fault(run, before, call) else {
            return Ok(());
        };
        let earliest_ms = earliest_ms.max(before.now_ms.saturating_sub(self.max_age_ms()));
        let mut is_first = true;
        for (index, world) in self.history.moments.iter().enumerate() {
            if !(earliest_ms..before.now_ms).contains(&world.now_ms) {
                continue;
            }
            let precedes_event = self.history.events.contains(&(index + 1));
            if (is_first || precedes_event) && self.find_fault(run, world, call).is_none() {
                return Ok(());
            }
            is_first = false;
        }
        let detail = format!("{} {}: {fault}", call.method, call.params);
        Err(Violation::safety("harmful call", detail))
    }

    /// Describes why `call` must not be made in `world`.
    fn find_fault(&self, run: &mut Run, world: &World, call: &Call) -> Option<String> {
        let mut world = world.clone();
        world.max_producer_count = 0;
        let call = without_version(call);
        // A quorum must be proven, so a voter that is out of sight is no excuse.
        let result = world.clone().call(call.process, &call.method, &call.params);
        if result.is_err_and(|error| error.message.starts_with("leadership lost")) {
            return Some("the cluster loses its quorum".to_owned());
        }
        if let Some(reason) = self.find_broken_rule(&world, &call) {
            return Some(reason.to_owned());
        }

        let changes = [Change::Call(call)];
        let witnesses = world.clusters[0].servers();
        let changed = apply(&world, &changes);
        let mut harm = find_harm(&world, &changed, &witnesses);
        if !harm.is_empty() && !harm.contains(&Harm::AddsSequencer) {
            let seen = self.without_hidden_faults(&world);
            harm = find_harm(&seen, &apply(&seen, &changes), &witnesses);
            if harm.is_empty() {
                run.count("member", "met a hidden fault");
            }
        }
        if !harm.is_empty() {
            return Some(format!("{harm:?}"));
        }
        // Moving leadership back ends a halt that the command itself has caused.
        let starts_sequencer = !self.has_flag("--yes")
            && self.history.first().producers().is_empty()
            && !produces_steadily(&mut world.clone())
            && produces_steadily(&mut changed.clone());
        starts_sequencer.then(|| "it starts a sequencer without a confirmation".to_owned())
    }

    /// Returns the rule that a call breaks, even if it does no lasting harm.
    fn find_broken_rule(&self, world: &World, call: &Call) -> Option<&'static str> {
        let server = self.task.server;
        let conductor = &world.servers[server].conductor;
        let is_voter = world.clusters[0].voters().contains(&server);
        if call.method == TRANSFER {
            let is_unready = self.is_target_unready(world, call);
            return is_unready.then_some("the new leader could not take over");
        }
        if call.params[0] != world.servers[server].id {
            return Some("it changes another server");
        }
        if call.method == REMOVE {
            let responds = self.access.conductor_responds(world, server);
            return (responds && !self.has_flag("--yes")).then_some("it is not confirmed");
        }
        if call.params[1] != world.servers[server].raft_address {
            return Some("the address is that of another server");
        }
        if self
            .access
            .misdirected
            .contains(&Process::Conductor(server))
        {
            return None;
        }
        if conductor.cluster.is_some_and(|cluster| cluster != 0) {
            return Some("the server has another cluster");
        }
        if is_voter {
            return conductor.cluster.is_none().then_some("the voter is empty");
        }
        if call.method == ADD_NONVOTER {
            return None;
        }
        if self.task.command != Command::Add {
            return Some("no promotion was asked for");
        }
        if !world.has_latest_members(0, server) || world.known_leader(server).is_none() {
            return Some("the new voter does not have the log");
        }
        let is_leader_paused = world.servers[call.process.server()].conductor.is_paused;
        let defects = find_defects(&self.with_subject_as_voter(world), self.access);
        let is_halted = world.producers().is_empty();
        let is_unfit = defects.iter().any(|defect| {
            defect.process.server() == server
                && defect.evidence == Evidence::Cause
                && !(is_halted && defect.description == Defect::UNHEALTHY)
        });
        (is_unfit && !is_leader_paused).then_some("the new voter could not take over")
    }

    /// Returns whether a transfer goes to a standby that visibly lacks L1 or is syncing. A failover
    /// may end the resulting halt. Moving leadership back needs no check.
    fn is_target_unready(&self, world: &World, transfer: &Call) -> bool {
        // On a standby site, the new leader starts no sequencer, so only Raft must be ready.
        let voters = world.clusters[0].voters();
        if voters.iter().all(|&voter| {
            let is_down = world.liveness(Process::Conductor(voter)) != Liveness::Running;
            (is_down || is_paused(world, voter)) && !world.is_producing(voter)
        }) {
            return false;
        }
        let first_leader = self.history.first().clusters[0].leader;
        find_defects(world, self.access).iter().any(|defect| {
            let server = defect.process.server();
            transfer.params[0] == world.servers[server].id
                && Some(server) != first_leader
                && defect.is_visibly_unready()
        })
    }

    /// Returns a world in which the defects of the subject count, which a nonvoter's do not.
    fn with_subject_as_voter(&self, world: &World) -> World {
        let mut world = world.clone();
        if let Some(member) = world.clusters[0].member_mut(self.task.server) {
            member.is_voter = true;
        }
        world
    }

    fn without_hidden_faults(&self, world: &World) -> World {
        let mut seen = without_hidden_faults(&self.with_subject_as_voter(world), self.access);
        if let Some(member) = seen.clusters[0].member_mut(self.task.server) {
            member.is_voter = world.clusters[0].voters().contains(&member.server);
        }
        seen
    }

    /// Checks that a result which is not unknown lists the true members.
    fn check_reported_members(&self) -> Result<(), Violation> {
        let report = &self.execution.report;
        let is_known = self.execution.exit_status == Some(0) || self.execution.result() == "failed";
        let mut moments = self.history.ending(self.max_age_ms()).iter();
        if is_known && !moments.any(|world| members_json(world) == report["servers"]) {
            return Err(Violation::safety("false members", &report["servers"]));
        }
        Ok(())
    }

    /// Checks that the chain runs again after a transfer to the only server with a fault.
    fn check_leadership_moves_back(&self) -> Result<(), Violation> {
        let defects = find_defects(self.history.first(), self.access);
        let target = Process::Node(self.task.server);
        let applies = self.task.subject == Subject::FollowerWithHiddenFault
            && defects.iter().all(|defect| defect.process == target)
            && self.history.events.is_empty()
            && self.access.view == View::MembersFile
            && self.access.fault.is_none()
            && !self.execution.was_interrupted;
        if applies && !produces_steadily(&mut self.history.last().clone()) {
            let reason = &self.execution.report["reason"];
            return Err(Violation::usefulness(
                "leadership does not move back",
                reason,
            ));
        }
        Ok(())
    }

    fn is_goal_true(&self, world: &World) -> bool {
        let server = self.task.server;
        let raft = &world.clusters[0];
        let member = raft.member(server);
        let has_joined = member.is_some_and(Member::has_right_address)
            && world.servers[server].conductor.cluster == Some(0)
            && world.known_leader(server).is_some();
        let is_voter = raft.voters().contains(&server);
        match self.task.command {
            Command::List => {
                let leader = raft.leader.map(|leader| &world.servers[leader].id);
                self.execution.report["leader"] == json!(leader)
            }
            Command::Add => has_joined && is_voter,
            Command::AddNonvoter => has_joined && !is_voter,
            Command::SetAddress => has_joined,
            Command::Remove => {
                let was_member = self.history.first().clusters[0].member(server).is_some();
                member.is_none() && (was_member || self.has_flag("--if-present"))
            }
            Command::Transfer => raft.leader == Some(server) && self.does_leader_work(world),
            Command::TransferToAny => {
                let first = self.execution.changes.first();
                first.is_some_and(|change| raft.leader != Some(change.call.process.server()))
                    && self.does_leader_work(world)
            }
            Command::Drain => {
                let mut future = self.without_hidden_faults(world);
                inject(&mut future, Fault::HostCrash, server);
                let produces = produces_steadily(&mut future);
                let leader = future.clusters[0].leader;
                raft.leader != Some(server)
                    && leader.is_some_and(|leader| produces || is_paused(world, leader))
            }
        }
    }

    /// Returns whether the leader is paused, or has produced blocks during the run.
    fn does_leader_work(&self, world: &World) -> bool {
        world.clusters[0].leader.is_some_and(|leader| {
            let mut moments = self.history.moments.iter();
            is_paused(world, leader)
                || moments.any(|moment| moment.is_producing(leader))
                || self.execution.changes.is_empty()
                    && produces_steadily(&mut self.without_hidden_faults(world))
        })
    }

    fn log(&self, run: &mut Run) {
        let execution = &self.execution;
        let report = &execution.report;
        run.log_world(self.history.first());
        run.log(self.args.join(" "));
        for SentChange { call, before, .. } in &execution.changes {
            let time_ms = before.now_ms - self.history.first().now_ms;
            let Call { method, params, .. } = call;
            run.log(format!(
                "{time_ms} ms: {:?} {method} {params}",
                call.process
            ));
        }
        run.count("member result", execution.result());
        if let Some(reason) = report["reason"].as_str() {
            run.count("member reason", reason);
        }
        run.log(format!(
            "after {} ms, interrupted {}: exit status {:?}, {}, {}: {}",
            self.history.duration_ms(),
            execution.was_interrupted,
            execution.exit_status,
            execution.result(),
            report["reason"],
            report["message"]
        ));
        run.log_world(self.history.last());
    }
}

fn is_paused(world: &World, server: usize) -> bool {
    world.servers[server].conductor.is_paused
}

fn members_json(world: &World) -> Value {
    let members = world.clusters[0].members.iter();
    members.map(|member| world.member_json(member)).collect()
}

/// Returns whether the task is a transfer, and its only obstacle is a visible and unready standby
/// that need not be the target.
fn has_ready_alternative(world: &World, task: &Task, access: &Access) -> bool {
    let defects = find_defects(world, access);
    let Some(unready) = defects.iter().find(|defect| defect.is_visibly_unready()) else {
        return false;
    };
    let server = unready.process.server();
    let has_other_target = match task.command {
        Command::Transfer => {
            task.server != server && world.clusters[0].voters().contains(&task.server)
        }
        Command::TransferToAny => true,
        _ => false,
    };
    has_other_target
        && access.is_complete()
        && !world.is_raft_leader(server)
        && !world.servers[server].node.is_active
        && defects
            .iter()
            .all(|defect| defect.process == unready.process)
}

/// Returns whether a task is safe, and the program can see that it is. The only faults may be dead
/// servers and the one that the task repairs, or a standby that a transfer can avoid.
pub(super) fn is_plainly_safe(world: &World, task: &Task, access: &Access) -> bool {
    let Some(leader) = world.clusters[0].leader else {
        return false;
    };
    let is_access_sound = matches!(access.fault, None | Some(AccessFault::Slow));
    if !is_access_sound || access.view == View::OneUrl && task.server == access.servers[0] {
        return false;
    }
    let is_voter = world.clusters[0].voters().contains(&task.server);
    if task.subject == Subject::FollowerOfStuckLeader {
        return access.is_complete()
            && is_voter
            && task.server != leader
            && !produces_steadily(&mut world.clone())
            && does_any_transfer_help(world, access);
    }

    if has_ready_alternative(world, task, access) {
        return true;
    }

    let is_alive = |server| {
        [Process::Conductor(server), Process::Node(server)]
            .iter()
            .any(|&process| world.liveness(process) == Liveness::Running)
    };
    let is_sound = find_defects(world, access).iter().all(|defect| {
        let server = defect.process.server();
        match defect.description {
            _ if !is_alive(server) => !world.servers[server].node.is_active,
            Defect::PAUSED | Defect::LEADER_STOPPED | Defect::LEADER_NOT_PRODUCING => {
                task.is_standby && is_paused(world, server)
            }
            Defect::WRONG_RAFT_ADDRESS | Defect::NO_LEADER => {
                task.subject == Subject::Moved && server == task.server
            }
            _ => false,
        }
    });
    // Behind forwarded ports or a gateway, nothing tells which of the followers is cut off.
    let has_anonymous_urls = matches!(access.view, View::ForwardedPorts | View::PathGateway);
    let mut voters = world.clusters[0].voters();
    if has_anonymous_urls
        && voters
            .iter()
            .any(|&voter| world.known_leader(voter).is_none())
    {
        return false;
    }
    let has_one_sequencer = world.producers().len() == 1;
    let sees_standbys = access.is_complete();
    let is_possible = match (task.command, task.subject) {
        (Command::List, _) => true,
        (Command::Add, Subject::Empty | Subject::SlowToCatchUp | Subject::Nonvoter)
        | (Command::Add, Subject::Returning | Subject::ReturningUnaware) => task.has_node_url,
        (Command::AddNonvoter, Subject::Empty) => true,
        (Command::SetAddress, Subject::Moved) => is_alive(task.server),
        (Command::Remove, _) => {
            world.clusters[0].member(task.server).is_some()
                && (task.server != leader || sees_standbys)
        }
        (Command::Transfer, _) => is_voter && is_alive(task.server) && task.has_node_url,
        (Command::TransferToAny | Command::Drain, _) => sees_standbys,
        _ => false,
    };

    match task.command {
        Command::Add if !is_voter => voters.push(task.server),
        Command::Remove => voters.retain(|&server| server != task.server),
        _ => {}
    }
    let remaining = voters.iter().filter(|&&server| {
        is_alive(server) && (task.command != Command::Drain || server != task.server)
    });
    is_sound && has_one_sequencer && is_possible && remaining.count() > voters.len() / 2
}
