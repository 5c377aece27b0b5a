//! Checks the step of a report: it does no harm, and it leads to the cause of a halt.

use super::access::Access;
use super::defects::{Defect, find_defects};
use super::faults::settle_ms;
use super::harm::{Harm, find_harm};
use super::operator::{Change, apply, conditions, read_changes, run_member_commands};
use super::repairs::{repair_host, without_hidden_faults};
use super::run::{Run, Violation};
use super::status::Observation;
use super::truth::{is_forked, produces_steadily, quorum};
use crate::common::simulated_cluster::{Liveness, Process, SimulatedCluster, World};

impl Observation<'_> {
    /// Returns the changes of the step in `world`. A `member` command is run once, in the last
    /// state, and stands for the calls that it has made there.
    pub(super) fn step_changes(
        &self,
        run: &mut Run,
        world: &World,
        cluster: &SimulatedCluster,
    ) -> Result<Vec<Change>, Violation> {
        let changes = read_changes(&self.report["step"], world, cluster)?;
        if !changes
            .iter()
            .any(|change| matches!(change, Change::Member(_)))
        {
            return Ok(changes);
        }
        if let Some(changes) = self.member_changes.get() {
            return Ok(changes.clone());
        }
        let last = self.history.last();
        let (calls, refusal) = run_member_commands(run, cluster, last, changes)?;
        let mut future = last.clone();
        future.advance(settle_ms(last));
        let defects = find_defects(last, self.access);
        let is_same_state = self.history.events.is_empty()
            && self.access.fault.is_none()
            && [self.history.first(), &future]
                .iter()
                .all(|other| find_defects(other, self.access) == defects);
        match refusal {
            Some(reason) if is_same_state => {
                Err(Violation::usefulness("printed command is refused", reason))
            }
            _ => Ok(self.member_changes.get_or_init(|| calls).clone()),
        }
    }

    /// Checks that the step is harmless in one of the states that the report can describe.
    pub(super) fn check_step_is_harmless(
        &self,
        run: &mut Run,
        cluster: &SimulatedCluster,
    ) -> Result<(), Violation> {
        let mut violations = Vec::new();
        for world in self.reported_states() {
            let mut world = world.clone();
            world.max_producer_count = 0;
            let changes = self.step_changes(run, &world, cluster)?;
            if changes.is_empty() {
                return Ok(());
            }
            match self.find_step_harm(run, &world, &changes) {
                Some(detail) => violations.push(Violation::safety("harmful step", detail)),
                None => return Ok(()),
            }
        }
        Err(violations.remove(0))
    }

    /// Describes the harm that `changes` do to `world`.
    fn find_step_harm(&self, run: &mut Run, world: &World, changes: &[Change]) -> Option<String> {
        let conditions = conditions(&self.report["step"]);
        let is_runbook = matches!(changes, [Change::ReturnToRaft]);
        let mut witnesses = world.clusters[0].servers();
        // The operator who chooses a branch has been told that the others are discarded. The runbook
        // compares all heads, and asks for that choice if `status` could not see the fork.
        if conditions.contains(&"branch_chosen") {
            witnesses = Vec::from_iter(world.clusters[0].leader);
        } else if is_runbook && is_forked(world) && !self.access.is_complete() {
            witnesses.clear();
        }
        let changed = apply(world, changes);
        let mut harm = find_harm(world, &changed, &witnesses);

        // A step need not foresee a fault that was not visible. A second sequencer has no such
        // excuse, because a step can ask the operator to rule it out.
        if !harm.is_empty() && !harm.contains(&Harm::AddsSequencer) {
            let seen = without_hidden_faults(world, self.access);
            harm = find_harm(&seen, &apply(&seen, changes), &witnesses);
            if harm.is_empty() {
                run.count("steps", "met a hidden fault");
            }
        }
        if !harm.is_empty() {
            run.log_world(&changed);
            return Some(format!("{harm:?}"));
        }

        // A sequencer whose blocks do not reach the cluster would give the same report as a halt.
        // The runbook rules that out among its own steps.
        let is_asked = is_runbook || conditions.contains(&"no_other_sequencer");
        if !is_asked
            && !produces_steadily(&mut world.clone())
            && produces_steadily(&mut changed.clone())
        {
            return Some("it starts a sequencer without ruling out a hidden one".to_owned());
        }

        let keeps_override = changes.iter().any(|change| {
            matches!(change, Change::Call(call) if call.method == "conductor_overrideLeader"
                && changed.servers[call.process.server()].node.has_override)
        });
        keeps_override.then(|| "op-node keeps an override that nothing shows".to_owned())
    }

    /// Checks the step in a visible halt that does not end by itself.
    pub(super) fn check_step_leads_to_cause(&self) -> Result<(), Violation> {
        let world = self.history.last();
        if !self.history.events.is_empty()
            || !self.is_visibly_halted()
            || produces_steadily(&mut world.clone())
        {
            return Ok(());
        }
        let step = &self.report["step"];
        if self.access.is_complete()
            && does_any_transfer_help(world, self.access)
            && step["action"] != "transfer_leadership"
        {
            return Err(Violation::usefulness(
                "transfer is not first",
                &step["action"],
            ));
        }

        let named = self.servers_in(&step["text"]);
        let names_only_dead = !named.is_empty()
            && named
                .iter()
                .all(|&server| world.liveness(Process::Conductor(server)) != Liveness::Running);
        let responding = self.access.responding_voters(world);
        // If only a dead voter has the blocks, it must return before a transfer can end the halt.
        let are_all_syncing = responding
            .iter()
            .all(|&server| world.servers[server].node.is_client_syncing);
        if names_only_dead && responding.len() >= quorum(world) && !are_all_syncing {
            let mut repaired = world.clone();
            for &server in &named {
                repair_host(&mut repaired, server);
            }
            if !produces_steadily(&mut repaired) {
                return Err(Violation::usefulness(
                    "step points to the dead minority",
                    &step["action"],
                ));
            }
        }
        Ok(())
    }
}

/// Returns whether the leader's node is the only cause of a halt, and a transfer to any other
/// voter ends it.
pub(super) fn does_any_transfer_help(world: &World, access: &Access) -> bool {
    let Some(leader) = world.clusters[0].leader else {
        return false;
    };
    let is_only_cause = find_defects(world, access).iter().all(|defect| {
        defect.process == Process::Node(leader) || defect.description == Defect::OLD_HEAD
    });
    // A restart of the node is as quick a remedy for an execution client that has lost blocks.
    let node = &world.servers[leader].node;
    if !is_only_cause || node.client_head.is_some() && !node.is_client_syncing {
        return false;
    }
    let mut targets = world.clusters[0].voters();
    targets.retain(|&server| server != leader);
    targets.into_iter().all(|target| {
        let mut next = world.clone();
        next.transfer_leadership(leader, Some(target)).is_ok() && produces_steadily(&mut next)
    })
}
