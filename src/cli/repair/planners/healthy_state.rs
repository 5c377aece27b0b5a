//! Plans the steps for state without errors: precautions, the start order, and fixes for warnings.

use super::directories::{handle_non_member, likely_unchecked_owner};
use super::recovery::{propose_recovery_if_lost, recovery_steps};
use super::rejoin::rejoin_if_disk_lost;
use crate::cli::repair::situation::{self, Situation};
use crate::cli::repair::step::{self, MoveReason, RepairStep};
use crate::cli::repair::{RepairContext, RepairPlan, condition};
use crate::report::{Finding, FindingId, Severity};
use crate::state::Node;
use crate::verify::{
    ClusterWarnings, ElectionOutcome, NewestEntry, Sequencing, StartupForecast, UncheckedMembers,
};

/// Size up to which compacting a log frees too little space to be worth a step.
const MIN_COMPACTABLE_LEN: u64 = 1 << 20;

/// Plans the precautions for state without findings. `newest` is `None` if no server has run.
///
/// Disks that were all rolled back together have no findings either, so only an execution client
/// can show that the state is current.
pub(super) fn plan_without_findings(
    newest: Option<&NewestEntry>,
    unchecked: &UncheckedMembers,
    context: &RepairContext<'_>,
) -> RepairPlan {
    let Some(newest) = newest else {
        return plan_for_unused_state(unchecked, context);
    };

    let mut steps = rejoin_unchecked_if_lost(unchecked, &[], context);
    if context.invocation.has_clients
        && let Some(block) = newest.block
    {
        return RepairPlan::new(situation::valid_and_matches_clients(block), steps);
    }
    if steps.is_empty() {
        steps.push(step::compare_cluster_with_client().optional());
    }
    RepairPlan::new(situation::valid_up_to(newest), steps)
}

/// Plans the precautions for valid state on which no server has run.
///
/// Only a leader can re-add a server. If the initial leader is among the unchecked members, the
/// only step is therefore to start it.
fn plan_for_unused_state(unchecked: &UncheckedMembers, context: &RepairContext<'_>) -> RepairPlan {
    if let Some(leader) = unchecked_initial_leader(&context.report.forecast) {
        let start = step::start_unchecked_initial_leader(leader);
        return RepairPlan::new(situation::initial_leader_not_checked(leader), vec![start]);
    }
    let steps = rejoin_unchecked_if_lost(unchecked, &[], context);
    RepairPlan::new(situation::valid_and_unused(), steps)
}

/// Returns the initial leader, if several servers were checked and none of them can be elected.
fn unchecked_initial_leader(forecast: &StartupForecast) -> Option<&str> {
    let ElectionOutcome::UncheckedServer(unchecked_candidates) = &forecast.election else {
        return None;
    };
    if forecast.is_single_server {
        return None;
    }
    let first_candidate = unchecked_candidates.first().map(String::as_str);
    forecast
        .required_first_leader
        .as_deref()
        .or(first_candidate)
}

/// Returns the steps that replace each unchecked member if its disk is lost.
///
/// A member is skipped if one of the `non_members` may be its directory under another name.
fn rejoin_unchecked_if_lost(
    unchecked: &UncheckedMembers,
    non_members: &[String],
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    let mut steps = Vec::new();
    for member in &unchecked.servers {
        let may_be_misnamed = non_members
            .iter()
            .any(|directory| likely_unchecked_owner(directory, unchecked) == Some(member));
        if !may_be_misnamed {
            steps.extend(rejoin_if_disk_lost(member, &unchecked.intact, context));
        }
    }
    steps
}

/// Plans the steps for a cluster that has warnings but no errors.
pub(super) fn plan_for_warnings(
    warnings: &ClusterWarnings,
    context: &RepairContext<'_>,
) -> RepairPlan {
    let mut steps = Vec::new();
    for directory in &warnings.non_members {
        steps.extend(handle_non_member(directory, &warnings.unchecked, context));
    }
    for id in &warnings.removed {
        steps.push(step::move_aside(
            &context.server_dir(id),
            MoveReason::RemovedFromCluster,
        ));
    }
    let are_all_removed =
        !warnings.removed.is_empty() && warnings.removed.len() == context.nodes.len();
    if are_all_removed {
        return plan_for_removed_servers(steps, context);
    }

    for id in &warnings.copied {
        steps.push(step::rejoin_if_copied(id));
    }
    let returned: Vec<String> = context
        .findings(FindingId::RecoveryMissed)
        .filter_map(|finding| finding.place.node.clone())
        .collect();
    if !returned.is_empty() {
        steps.push(step::rejoin_one_at_a_time(&returned));
    }
    steps.extend(restore_fault_tolerance(context));
    steps.extend(free_full_volume(context));
    steps.extend(start_in_order(warnings, context));
    let lacks_unsafe_head = !context.report.nodes.is_empty()
        && context.report.forecast.sequencing == Sequencing::NoHead;
    if lacks_unsafe_head && context.report.nodes.iter().any(Node::has_been_used) {
        steps.push(step::begin_sequencing());
    } else if lacks_unsafe_head {
        steps.push(step::begin_sequencing_on_unused_state());
    }
    if steps.is_empty() {
        steps.push(step::read_warnings());
    }
    steps.extend(rejoin_unchecked_if_lost(
        &warnings.unchecked,
        &warnings.non_members,
        context,
    ));
    RepairPlan::new(situation::no_errors(), steps)
}

/// Plans the steps for the case that every checked server was removed from the cluster.
///
/// The `retire` steps are safe only if the voters are available. If the voters are lost, the logs
/// of the removed servers are all that is left to recover from.
fn plan_for_removed_servers(retire: Vec<RepairStep>, context: &RepairContext<'_>) -> RepairPlan {
    let voters: Vec<String> = context
        .members
        .voters()
        .map(|voter| voter.id.clone())
        .collect();
    let steps = context.branch_on_availability(&voters, retire, || {
        recovery_steps(&[], context.recovery_head(), context).unwrap_or_default()
    });
    RepairPlan::new(situation::no_errors(), steps)
}

/// Returns the steps that start the servers in an order that elects a leader with all entries.
fn start_in_order(warnings: &ClusterWarnings, context: &RepairContext<'_>) -> Vec<RepairStep> {
    let mut steps = Vec::new();
    if let Some(newest) = warnings.start_first.first() {
        // Logs that end with the same entry are equal.
        let last_entry = context.node(newest).map(Node::last);
        let up_to_date: Vec<String> = warnings
            .start_first
            .iter()
            .filter(|id| context.node(id).map(Node::last) == last_entry)
            .cloned()
            .collect();
        steps.push(step::start_first(
            &warnings.start_first,
            &up_to_date,
            &warnings.unchecked,
        ));
    }
    if !warnings.start_later.is_empty() {
        steps.push(step::start_remaining(&warnings.start_later));
    }
    steps
}

/// Plans the steps for a single checked server without errors. Its `peers` were not checked.
pub(super) fn plan_for_single_server(
    id: &str,
    peers: &[String],
    has_warnings: bool,
    context: &RepairContext<'_>,
) -> RepairPlan {
    let initial_leader = context.report.forecast.required_first_leader.as_deref();
    let awaited_leader = initial_leader.filter(|leader| *leader != id);

    let mut steps = Vec::new();
    if has_warnings {
        steps.push(step::read_warnings());
    }
    steps.extend(free_full_volume(context));
    steps.extend(first_start_precautions(id, awaited_leader, context));

    // A server without warnings gets one suggestion: the recovery if there is one, and otherwise
    // the comparison with its execution client. A server with warnings gets both.
    let recovery = suggest_recovery_without_peers(peers, context);
    if has_warnings || recovery.is_empty() {
        steps.push(step::compare_server_with_client(&context.invocation.command).optional());
    }
    steps.extend(recovery);

    RepairPlan::new(single_server_situation(id, awaited_leader, context), steps)
}

/// Returns the optional steps for the first start of server `id`. `awaited_leader` is another
/// server that must win the first election.
fn first_start_precautions(
    id: &str,
    awaited_leader: Option<&str>,
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    let mut steps = Vec::new();
    if let Some(leader) = awaited_leader {
        steps.push(step::start_initial_leader(leader).optional());
    }
    if let Some(unused) = node_with_unused_state(context) {
        // Raft prefers the log with the higher term, and `generate` and `recover` write high terms.
        // If the peers began from other state, this server's entries would replace theirs.
        steps.push(step::start_only_with_same_origin(id, unused).optional());
    }
    steps
}

/// Returns the optional step that recovers from the only checked server if its `peers` are lost.
/// There is no step if the server has no peers, or has never run on its state.
fn suggest_recovery_without_peers(
    peers: &[String],
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    if node_with_unused_state(context).is_some() || peers.is_empty() {
        return Vec::new();
    }
    propose_recovery_if_lost(peers, context)
        .into_iter()
        .map(RepairStep::optional)
        .collect()
}

/// Returns a checked server whose state is still as `generate` or `recover` wrote it.
fn node_with_unused_state<'a>(context: &RepairContext<'a>) -> Option<&'a Node> {
    context.nodes.iter().find(|node| node.is_planned())
}

/// Describes the only checked server, `id`. `awaited_leader` is another server that must win the
/// first election.
fn single_server_situation(
    id: &str,
    awaited_leader: Option<&str>,
    context: &RepairContext<'_>,
) -> Situation {
    if context.has_finding(id, FindingId::NewerStateReplaced) {
        situation::server_replaced_newer_state(id)
    } else if let Some(leader) = awaited_leader {
        situation::server_awaits_initial_leader(id, leader)
    } else {
        situation::server_is_valid(id)
    }
}

/// Plans to check the `unchecked` servers too, because the checked ones are fewer than a quorum.
pub(super) fn plan_check_remaining_servers(
    unchecked: &[String],
    context: &RepairContext<'_>,
) -> RepairPlan {
    let mut steps = vec![step::verify_all_servers(unchecked)];
    steps.extend(propose_recovery_if_lost(unchecked, context));
    RepairPlan::new(situation::no_errors_below_quorum(), steps)
}

/// Plans the steps for intact state that differs from the file given to `--expect`.
pub(super) fn plan_match_expected(context: &RepairContext<'_>) -> RepairPlan {
    let mut steps = vec![step::match_expected_members()];
    if context.has_any_finding(FindingId::UnexpectedAddress) {
        let recover = step::create_plan_with_expected_members(&context.recovery_inputs());
        steps.push(recover.only_if(condition::addresses_changed()));
    }
    RepairPlan::new(situation::differs_from_expected(), steps)
}

/// Returns the steps that free up a full volume.
fn free_full_volume(context: &RepairContext<'_>) -> Vec<RepairStep> {
    let mut steps = Vec::new();
    if context.has_any_finding(FindingId::VolumeFullOrReadOnly) {
        for node in context.nodes {
            steps.extend(compact_sparse_log(node, context));
        }
    }
    steps
}

/// Returns the step that compacts a server's log, if more than half of the file is free pages.
fn compact_sparse_log(node: &Node, context: &RepairContext<'_>) -> Option<RepairStep> {
    let store = &node.log_store;
    // The used size is meaningful only if the free pages could be counted.
    store.free_pages?;
    let used_len = store.used_len();
    let file_len = store.file_len?;
    let is_mostly_free = file_len > used_len.saturating_mul(2);
    if !is_mostly_free || file_len <= MIN_COMPACTABLE_LEN {
        return None;
    }
    Some(step::compact_via_other_volume(
        &context.server_dir(&node.id),
        used_len,
        file_len,
    ))
}

/// Returns the steps for servers that start, but cannot append entries or cannot sequence.
fn restore_fault_tolerance(context: &RepairContext<'_>) -> Vec<RepairStep> {
    let forecast = &context.report.forecast;
    let mut steps = Vec::new();
    for node in context.nodes {
        if forecast.capabilities.cannot_append(&node.id) {
            steps.push(step::rejoin_unable_to_append(&node.id));
        }
    }

    let mismatches: Vec<&Finding> = context
        .findings(FindingId::ExecutionClientMismatch)
        .filter(|finding| finding.severity == Severity::Warning)
        .collect();
    if !mismatches.is_empty() {
        // The list is `None` if any of the findings names no server.
        let servers: Option<Vec<String>> = mismatches
            .iter()
            .map(|finding| finding.place.node.clone())
            .collect();
        steps.push(step::check_client_logs(
            servers.as_deref(),
            forecast.fault_tolerance,
        ));
    }
    steps
}
