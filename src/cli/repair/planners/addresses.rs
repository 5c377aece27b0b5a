//! Plans repairs for members that are unreachable, or were never reached, at their addresses.

use super::membership::change_address;
use super::recovery::{recover_healthy_servers, recovery_steps};
use crate::cli::repair::step::{self, RepairStep, StopReason, only_if};
use crate::cli::repair::{RepairContext, RepairPlan, condition, situation};
use crate::raft::{Index, Server};
use crate::verify::UnreachableMember;

/// Plans to correct all unreachable addresses through a leader that has responded. Returns `None`
/// if there is no such leader, or no address that it can correct.
pub(super) fn plan_addresses_by_running_leader(context: &RepairContext<'_>) -> Option<RepairPlan> {
    let members = &context.report.forecast.unreachable_members;
    // Raft refuses an address that another member has, so a leader cannot swap two addresses.
    // (hashicorp/raft configuration.go checkConfiguration)
    let are_swapped = members.iter().any(|member| member.is_used_by_other_member);
    if !context.has_leader() || members.is_empty() || are_swapped {
        return None;
    }
    let mut steps = identify_shared_addresses(members);
    for member in members {
        steps.extend(change_address(member, context));
    }
    steps.push(context.verify_again());
    Some(RepairPlan::new(
        situation::members_are_unreachable(members),
        steps,
    ))
}

/// Plans to give unreachable `members` new addresses through the leader.
///
/// If the checked servers are no quorum, a leader depends on the `unchecked` ones, so a recovery is
/// the alternative for the case that those are lost.
pub(super) fn plan_addresses_by_leader(
    members: &[UnreachableMember],
    unchecked: &[String],
    context: &RepairContext<'_>,
) -> RepairPlan {
    let mut on_leader = vec![step::ensure_running(&context.checked_ids())];
    for member in members {
        on_leader.extend(change_address(member, context));
    }

    let mut steps = identify_shared_addresses(members);
    if context.report.has_local_quorum() {
        steps.extend(on_leader);
    } else {
        steps.extend(context.branch_on_availability(unchecked, on_leader, || {
            recover_with_new_addresses(members, &[], context)
        }));
    }
    RepairPlan::new(situation::members_are_unreachable(members), steps)
}

/// Plans to give unreachable `members` new addresses in a cluster that may not keep a leader.
///
/// If the hosts have taken each other's addresses, giving them back avoids the recovery.
pub(super) fn plan_addresses_by_recovery(
    members: &[UnreachableMember],
    unchecked: &[String],
    context: &RepairContext<'_>,
) -> RepairPlan {
    let recovery = recover_with_new_addresses(members, unchecked, context);

    let mut steps = identify_shared_addresses(members);
    if members.iter().any(|member| member.is_used_by_other_member) {
        steps.push(step::restore_host_addresses());
        steps.extend(only_if(&condition::old_addresses_unavailable(), recovery));
    } else {
        // A leader is never dialed, so an unreachable member may be the leader right now.
        for member in members {
            steps.extend(only_if(
                &condition::cluster_has_leader(),
                change_address(member, context),
            ));
        }
        steps.extend(only_if(&condition::cluster_has_no_leader(), recovery));
    }
    RepairPlan::new(situation::members_are_unreachable(members), steps)
}

/// Returns a step for each address that two members share, to find out which one listens there.
fn identify_shared_addresses(members: &[UnreachableMember]) -> Vec<RepairStep> {
    let mut steps = Vec::new();
    for member in members {
        if let Some(other_id) = &member.shares_address_with {
            steps.push(step::identify_server_at_address(
                &member.id,
                other_id,
                &member.address,
            ));
        }
    }
    steps
}

/// Returns the steps of a recovery that changes the addresses of `members`.
fn recover_with_new_addresses(
    members: &[UnreachableMember],
    unchecked: &[String],
    context: &RepairContext<'_>,
) -> Vec<RepairStep> {
    let mut steps = Vec::new();
    for member in members {
        if let Some(other_id) = &member.shares_address_with {
            steps.push(step::choose_server_to_move(
                &member.id,
                other_id,
                &member.address,
            ));
        }
    }
    steps.extend(recover_healthy_servers(
        StopReason::ChangeAddresses,
        context.recovery_head(),
        unchecked,
        context,
    ));
    steps
}

/// A membership change that may never have been committed, and may have cost the quorum.
pub(super) struct UncommittedChange<'a> {
    /// The voter that the change added or moved.
    pub server: &'a Server,
    /// The ids of the reachable voters that would complete a quorum once started.
    pub awaited_voters: &'a [String],
    pub revert: Revert<'a>,
}

/// How an uncommitted membership change can be reverted.
pub(super) enum Revert<'a> {
    /// The change is the last entry, at `index`, and is cut from the logs of its `holders`.
    CutLogs { index: Index, holders: &'a [String] },
    /// A block follows the change, so only a recovery can revert the change without losing that
    /// block.
    Recover,
}

/// Plans the two ways out of an uncommitted change: start an awaited voter, or revert the change.
pub(super) fn plan_uncommitted_change(
    change: &UncommittedChange<'_>,
    context: &RepairContext<'_>,
) -> RepairPlan {
    let server = change.server;
    let awaited = change.awaited_voters;
    let revert = revert_membership_change(&change.revert, context);

    // If no voter can complete the quorum, reverting is the only way.
    if awaited.is_empty() {
        let situation =
            situation::uncommitted_membership_change(server, std::slice::from_ref(&server.id));
        return RepairPlan::new(situation, revert);
    }

    let start = step::start_awaited_voter(awaited, server);
    let mut steps = vec![start.only_if(condition::any_voter_available(awaited))];
    steps.extend(only_if(
        &condition::address_wrong_or_voters_lost(awaited),
        revert,
    ));

    let situation = situation::uncommitted_membership_change(server, awaited);
    RepairPlan::new(situation, steps)
}

/// Returns the steps that stop the checked servers and revert the change.
fn revert_membership_change(revert: &Revert<'_>, context: &RepairContext<'_>) -> Vec<RepairStep> {
    let mut steps = vec![step::stop(&context.checked_ids())];
    match *revert {
        Revert::CutLogs { index, holders } => {
            for id in holders {
                steps.push(step::cut_log(&context.server_dir(id), index));
            }
            steps.push(step::start_after_cut(&context.checked_ids()));
        }
        Revert::Recover => {
            steps.extend(recovery_steps(&[], context.recovery_head(), context).unwrap_or_default());
        }
    }
    steps
}
