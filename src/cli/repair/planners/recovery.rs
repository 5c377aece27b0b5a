//! Plans repairs that stop the cluster and give all servers new state.

use std::path::Path;

use super::cluster_file::find_cluster_file;
use super::membership::start_and_add;
use super::recovery_dry_run::{
    DryRunOutcome, PlannerResult, changed_members, dry_run_recovery, find_flags_by_dry_run,
    members_to_remove,
};
use crate::backup;
use crate::cli::repair::situation::{self, NewestLogs};
use crate::cli::repair::step::{
    self, ApplyScope, GenerateTarget, MoveReason, PlanClients, PlanFlags, RecoveryProposal,
    RepairStep, StopReason,
};
use crate::cli::repair::{RepairContext, RepairPlan};
use crate::durable::parent;
use crate::report::FindingId;
use crate::state::dir::is_backup;
use crate::state::{Node, SalvageMark};
use crate::verify::{QuorumLoss, RecoveryHead};

/// Plans the recovery of a cluster that has lost its quorum, or may have lost it.
pub(super) fn plan_quorum_recovery(loss: &QuorumLoss, context: &RepairContext<'_>) -> RepairPlan {
    let newest = newest_logs(loss, context);
    if loss.may_run_elsewhere {
        let skip = vec![step::skip_recovery()];
        let steps = context
            .branch_on_availability(&loss.unchecked, skip, || recover_or_generate(loss, context));
        return RepairPlan::new(situation::quorum_not_checked(newest.as_ref()), steps);
    }

    let situation = if context.has_any_finding(FindingId::RecoveryPlansDiffer) {
        situation::mixed_plans()
    } else {
        situation::quorum_lost(context.report, newest.as_ref())
    };
    RepairPlan::new(situation, recover_or_generate(loss, context))
}

/// Returns the newest server, together with all usable servers whose logs end at the same entry.
fn newest_logs(loss: &QuorumLoss, context: &RepairContext<'_>) -> Option<NewestLogs> {
    let newest = loss.newest.as_deref()?;
    let last_entry = context.node(newest).map(Node::last);

    let mut servers = vec![newest.to_owned()];
    for id in &loss.readable {
        let is_usable = !loss.broken.contains(id);
        let has_same_last_entry = context.node(id).map(Node::last) == last_entry;
        if id != newest && is_usable && has_same_last_entry {
            servers.push(id.clone());
        }
    }
    servers.sort_unstable();
    Some(NewestLogs {
        servers,
        has_corrupt_logs: !loss.corrupt.is_empty(),
    })
}

/// Returns the steps of a recovery or, if nothing can be recovered, those that generate new state.
///
/// Both are preceded by a search for better disks, which may have entries that would be lost.
fn recover_or_generate(loss: &QuorumLoss, context: &RepairContext<'_>) -> Vec<RepairStep> {
    let mut steps = Vec::new();
    let servers = [&loss.unchecked[..], &loss.broken, &loss.rolled_back].concat();
    if !servers.is_empty() {
        steps.push(step::find_newer_disks(&servers));
    }

    match recovery_steps(&loss.corrupt, context.recovery_head(), context) {
        Some(recovery) => {
            steps.insert(0, step::stop_all(StopReason::QuorumLost));
            steps.extend(recovery);
        }
        None => steps.extend(generate_from_client(context)),
    }
    steps
}

/// Returns the steps that recover healthy servers, in order to change their addresses or head.
///
/// A plan from the checked servers alone could lose entries of the `unchecked` ones, so it is
/// offered only for the case that those are lost.
pub(super) fn recover_healthy_servers(
    reason: StopReason,
    head_source: RecoveryHead,
    unchecked: &[String],
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    let mut recovery = vec![step::stop_all(reason)];
    recovery.extend(recovery_steps(&[], head_source, context).unwrap_or_default());
    if unchecked.is_empty() {
        return recovery;
    }

    let mut steps = vec![step::verify_all_servers_for_recovery(unchecked)];
    steps.extend(context.if_lost(unchecked, || recovery));
    steps
}

/// Returns the steps from stopped servers to a running cluster: salvage the `corrupt` servers,
/// create and apply a plan, start the servers, and re-add the members that the plan removed.
///
/// Returns `None` if the checked servers have nothing to recover.
pub(super) fn recovery_steps(
    corrupt: &[String],
    head_source: RecoveryHead,
    context: &RepairContext<'_>,
) -> Option<Vec<RepairStep>> {
    let dry_run = dry_run_recovery(head_source, context)?;

    let mut steps = Vec::new();
    for id in corrupt {
        steps.push(step::salvage_for_plan(&context.server_dir(id)));
    }
    steps.push(create_plan_step(&dry_run, head_source, corrupt, context));
    let scope = apply_scope(dry_run.result.servers(), context);
    steps.push(step::apply_new_plan(
        context.writable_state_dir().as_deref(),
        &scope,
    ));

    // Salvaged state and execution clients are unknown to the dry run, and can change the leader.
    let is_plan_known = corrupt.is_empty() && dry_run.flags.clients == PlanClients::Optional;
    let initial_leader = match &dry_run.result {
        PlannerResult::Planned { initial_leader, .. } if is_plan_known => {
            Some(initial_leader.as_str())
        }
        _ => None,
    };
    steps.push(step::start_recovered(
        dry_run.result.servers(),
        initial_leader,
    ));
    steps.extend(readd_removed_members(&dry_run.removed, context));
    Some(steps)
}

/// Returns the step that runs `recover plan`, after the `corrupt` servers have been salvaged.
fn create_plan_step(
    dry_run: &DryRunOutcome,
    head_source: RecoveryHead,
    corrupt: &[String],
    context: &RepairContext<'_>,
) -> RepairStep {
    let uses_salvaged_state = !corrupt.is_empty();
    let has_lost_members = dry_run
        .result
        .servers()
        .iter()
        .any(|id| context.report.nodes.iter().all(|node| node.id != *id));
    let dry_run_error = match &dry_run.result {
        PlannerResult::Failed { error } => Some(error.clone()),
        _ => None,
    };
    step::create_plan(&RecoveryProposal {
        inputs: context.recovery_inputs(),
        uses_salvaged_state,
        partly_salvaged: read_partly_salvaged_servers(context),
        flags: dry_run.flags.clone(),
        is_head_outdated: head_source == RecoveryHead::NewerThanSnapshot,
        removes_members: !dry_run.removed.is_empty(),
        dry_run_error,
        has_lost_members,
    })
}

/// Reads the marks that `salvage` leaves, and returns the ids of the checked servers for which it
/// reported losses.
fn read_partly_salvaged_servers(context: &RepairContext<'_>) -> Vec<String> {
    let mut ids = Vec::new();
    for node in context.nodes {
        if let Ok(Some(mark)) = SalvageMark::read(&node.path)
            && !mark.nothing_lost
        {
            ids.push(node.id.clone());
        }
    }
    ids
}

/// Returns the servers that one `recover apply` command writes. `planned` is empty if the dry run
/// failed, so that the servers of the plan are unknown.
///
/// If only one server was checked, the other servers need a command on their own hosts.
fn apply_scope(planned: &[String], context: &RepairContext<'_>) -> ApplyScope {
    let [local] = context.report.nodes.as_slice() else {
        return ApplyScope::AllServers;
    };
    let id = local.id.clone();
    if planned == [id.as_str()] {
        return ApplyScope::OnlyServer { id };
    }
    let may_be_in_plan = planned.is_empty() || planned.contains(&id);
    ApplyScope::EachHost {
        local_id: may_be_in_plan.then_some(id),
    }
}

/// Returns the steps that add the members back that a recovery has removed.
fn readd_removed_members(removed: &[String], context: &RepairContext<'_>) -> Vec<RepairStep> {
    let mut steps = Vec::new();
    for server in removed.iter().filter_map(|id| context.members.server(id)) {
        steps.extend(start_and_add(&server.id, Some(&server.address), context));
    }
    steps
}

/// Returns the step that plans a recovery from the checked servers, if the `unchecked` are lost.
pub(super) fn propose_recovery_if_lost(
    unchecked: &[String],
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    context.if_lost(unchecked, || {
        let mut flags = flags_without_quorum(context);
        let mut inputs = context.recovery_inputs();
        if let Some(backup_dir) = backup_dir_containing(unchecked, context) {
            inputs = vec![backup_dir.to_owned()];
            // With the state of every server, the plan chooses the leader.
            flags.initial_leader = None;
        }
        vec![step::create_plan_from_checked(&inputs, &flags)]
    })
}

/// Returns the parent of a checked backup, if it also has a backup of one of these servers.
fn backup_dir_containing<'a>(ids: &[String], context: &RepairContext<'a>) -> Option<&'a Path> {
    for path in context.input_dirs {
        // A backup is a directory or an archive file.
        if !is_backup(path) && !path.is_file() {
            continue;
        }
        let backup_dir = parent(path);
        let backups = backup::list(backup_dir).unwrap_or_default();
        if backups
            .iter()
            .flat_map(|backup| &backup.nodes)
            .any(|server| ids.contains(&server.id))
        {
            return Some(backup_dir);
        }
    }
    None
}

/// Returns the flags that a plan from the checked servers needs, if they are no quorum.
///
/// A dry run would find them, but reads all state again. It is skipped if one server supplies the
/// members, a leader and an unsafe head, so that only changes to the members remain to be passed.
fn flags_without_quorum(context: &RepairContext<'_>) -> PlanFlags {
    if context.nodes.iter().any(is_electable_with_head_in_log) {
        let removed = members_to_remove(context);
        let ids = context
            .members
            .servers
            .iter()
            .map(|server| server.id.clone());
        return PlanFlags {
            members: changed_members(&removed, context),
            clients: PlanClients::OfServers(ids.filter(|id| !removed.contains(id)).collect()),
            ..PlanFlags::default()
        };
    }
    find_flags_by_dry_run(context)
}

/// Returns whether a server would start an election, and has an unsafe head in its log. A head that
/// is only in a snapshot may be outdated.
fn is_electable_with_head_in_log(node: &Node) -> bool {
    node.candidacy().starts_elections() && node.head.is_some_and(|head| !head.in_snapshot)
}

/// Returns the steps for a cluster without any usable state. The execution clients have the chain.
pub(super) fn generate_from_client(context: &RepairContext<'_>) -> Vec<RepairStep> {
    let mut steps = vec![step::stop_all(StopReason::ReplaceState)];
    for node in context.nodes {
        steps.push(step::move_aside(
            &context.server_dir(&node.id),
            MoveReason::Unusable,
        ));
    }
    let members_file = find_cluster_file(context.input_dirs).map(|file| file.path);
    steps.push(step::generate_from_client(
        members_file.as_deref(),
        &generate_target(context),
    ));
    steps
}

/// Returns where `generate` must write to replace the checked servers, and no others.
pub(super) fn generate_target(context: &RepairContext<'_>) -> GenerateTarget {
    let output_dir = match context.directly_named_node() {
        Some(node) if !context.invocation.has_backup => Some(parent(&node.path).to_owned()),
        _ => context.writable_state_dir(),
    };
    let only_server = match (context.input_dirs, context.nodes) {
        ([_], [node]) => Some(node.id.clone()),
        _ => None,
    };
    GenerateTarget {
        output_dir,
        only_server,
    }
}
