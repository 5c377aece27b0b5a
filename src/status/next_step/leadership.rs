//! The actions for a leader that cannot sequence.

use super::{Action, Dependency, compare_heads, inspect_servers, start_sequencer};
use crate::status::cluster_status::{BlockProduction, ClusterStatus};
use crate::status::cluster_view::{ClusterView, server_keys};
use crate::status::observation::{Identity, Observations, ServerKey, ServerObservation};
use crate::status::problem::FailoverImpact;
use crate::status::takeover::{Takeover, check_takeover, standby_rank};

/// Returns whether `server` may be a leader that Raft keeps from committing and from stepping down.
///
/// An unhealthy, unpaused leader otherwise gives up leadership by itself. A round-robin leader whose
/// transfer has failed looks the same.
pub(crate) fn may_be_blocked_leader(observations: &Observations, server: &ServerKey) -> bool {
    let view = ClusterView::new(observations);
    let Some(leader) = view.leader.filter(|leader| leader.key() == *server) else {
        return false;
    };
    !view.is_advancing()
        && !view.is_leadership_rotating()
        && leader.is_paused() == Some(false)
        && leader.is_healthy() == Some(false)
}

/// Gets a halted chain going whose leader does not sequence.
///
/// A transfer is preferred, because the new leader's op-conductor compares its op-node with Raft
/// before it starts the sequencer.
pub(super) fn restart_sequencing(view: &ClusterView<'_>, status: &ClusterStatus) -> Vec<Action> {
    let (Some(leader), BlockProduction::Halted) = (view.responding_leader(), status.production)
    else {
        return Vec::new();
    };
    // This leader may be stuck in a transfer, and the halt may have made the followers unhealthy.
    let targets = if view.idle_unhealthy_leader().is_some() {
        successors(view, status)
    } else {
        standbys(view, status)
    };
    let mut actions = transfer_to_each(view, &targets);
    actions.extend(start_sequencer(view, leader));
    // The leader's own host shows more than the runbook does.
    if leader.local.is_some() {
        actions.push(compare_heads(view));
    }
    actions
}

/// Ends the loop between the two voters of `pair`, by a transfer to another voter.
pub(super) fn break_transfer_loop(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    pair: &[&ServerObservation],
) -> Vec<Action> {
    // The present leader is paused, so that the step does not depend on another transfer.
    let mut leaders = pair.to_vec();
    leaders.sort_by_key(|server| !view.is_leader(server));
    let mut targets = possible_successors(view, status);
    targets.sort_by_key(|server| server.is_healthy() != Some(true));

    let mut actions = Vec::new();
    for target in targets {
        let Some(member) = &target.member else {
            continue;
        };
        actions.extend(leaders.iter().map(|leader| Action::BreakTransferLoop {
            leader: leader.key(),
            target: target.key(),
            target_address: member.address.clone(),
        }));
    }
    actions
}

/// Gets a halted chain going whose unhealthy leader has stopped trying to transfer leadership.
pub(super) fn replace_idle_leader(view: &ClusterView<'_>, status: &ClusterStatus) -> Vec<Action> {
    let mut actions = transfer_to_each(view, &successors(view, status));
    if let [leader] = Vec::from_iter(view.voters())[..]
        && view.is_leader(leader)
    {
        actions.push(Action::RestartIdleLeader {
            server: leader.key(),
        });
    }
    // If not even a repair would let a follower take over, the cause has to be found on the leader.
    let has_repairable_follower = view
        .voters()
        .any(|server| server.response().is_some() && server.has_failed_backend());
    if !has_repairable_follower
        && let Some(leader) = view.leader.filter(|leader| leader.local.is_none())
    {
        actions.push(inspect_servers(&[leader]));
    }
    actions
}

/// Moves leadership away from an unhealthy leader. A server that was already unhealthy when it
/// became the leader does not do so by itself. (op-conductor/conductor/service.go action)
pub(super) fn replace_unhealthy_leader(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
) -> Vec<Action> {
    if view.leader.and_then(ServerObservation::is_healthy) != Some(false) {
        return Vec::new();
    }
    transfer_to_each(view, &standbys(view, status))
}

/// Returns the actions for a failure outside op-conductor. If the leader is affected, a transfer
/// comes first, because it takes a second and a repair can take hours.
pub(super) fn repair_dependency(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    affected: &[&ServerObservation],
    dependency: Dependency,
) -> Vec<Action> {
    let mut targets = unaffected_successors(view, status, affected);
    // All servers may share the same L1 endpoint.
    if dependency == Dependency::L1 {
        targets.retain(|server| server.op_node.status().is_some());
    }
    let mut actions = transfer_to_each(view, &targets);
    actions.push(Action::CheckDependency {
        servers: server_keys(affected),
        dependency,
    });
    actions
}

/// Returns the transfers to other servers, if the leader is among the `affected` ones.
pub(super) fn transfer_away_from(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    affected: &[&ServerObservation],
) -> Vec<Action> {
    transfer_to_each(view, &unaffected_successors(view, status, affected))
}

/// Returns the successors that are not `affected`, or none if the leader is not affected either.
fn unaffected_successors<'a>(
    view: &ClusterView<'a>,
    status: &ClusterStatus,
    affected: &[&ServerObservation],
) -> Vec<&'a ServerObservation> {
    if !affected.iter().any(|server| view.is_leader(server)) {
        return Vec::new();
    }
    let mut targets = successors(view, status);
    targets.retain(|target| affected.iter().all(|server| server.id != target.id));
    targets
}

/// Returns the healthy followers that could take over, with the best one first.
fn standbys<'a>(view: &ClusterView<'a>, status: &ClusterStatus) -> Vec<&'a ServerObservation> {
    let mut standbys = possible_successors(view, status);
    standbys.retain(|server| server.is_healthy() == Some(true));
    standbys
}

/// Returns the standbys or, after a halt that has made every server unhealthy, the followers that
/// have no other problem.
pub(crate) fn successors<'a>(
    view: &ClusterView<'a>,
    status: &ClusterStatus,
) -> Vec<&'a ServerObservation> {
    let is_long_halt = status.production == BlockProduction::Halted
        && !view.is_leadership_rotating()
        && view
            .voters()
            .all(|server| server.is_healthy() != Some(true));
    if is_long_halt {
        possible_successors(view, status)
    } else {
        standbys(view, status)
    }
}

/// Returns the followers that could take over, with the best one first, or none if no successor
/// could start. In a halt, they may fail their health check.
fn possible_successors<'a>(
    view: &ClusterView<'a>,
    status: &ClusterStatus,
) -> Vec<&'a ServerObservation> {
    // A problem that names no server, such as the halt itself, is the reason for the transfer.
    let is_blocked = status.problems.iter().any(|problem| {
        view.failover_impact(problem) == FailoverImpact::BlocksFailover
            && !problem.servers.is_empty()
    });
    if is_blocked {
        return Vec::new();
    }
    let mut followers: Vec<_> = view
        .voters()
        .filter(|server| !view.is_leader(server) && server.is_paused() == Some(false))
        .filter(|server| check_takeover(view, status, server, Takeover::Transfer).is_ok())
        .collect();
    followers.sort_by_key(|server| standby_rank(server));
    followers
}

/// Returns a leadership transfer to each of the `targets`. There is none unless the leader
/// responds, because it must receive the call.
fn transfer_to_each(view: &ClusterView<'_>, targets: &[&ServerObservation]) -> Vec<Action> {
    targets
        .iter()
        .filter_map(|target| transfer(view.responding_leader()?, target))
        .collect()
}

pub(super) fn transfer(leader: &ServerObservation, target: &ServerObservation) -> Option<Action> {
    // The call names the target by id, but an uncertain id may belong to another server than the
    // one that was checked.
    if target.identity != Identity::Confirmed || target.id == leader.id {
        return None;
    }
    Some(Action::TransferLeadership {
        leader: leader.key(),
        target: target.key(),
        target_address: target.member.as_ref()?.address.clone(),
    })
}
