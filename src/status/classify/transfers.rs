//! The two ways in which the transfer of leadership by an unhealthy leader halts the chain.
//!
//! By default, the leader chooses the first voter of the membership that has all entries. If the
//! first two are both unhealthy, each chooses the other. With `--raft.round-robin-leader-transfer`,
//! it chooses the next voter by id. If that one is down, op-conductor takes the failed transfer for
//! a success and stops acting, while Raft keeps it the leader. See "Halts during a leadership
//! transfer" in docs/reference/compatibility.md.
//!
//! Both halts need a failed health check. A server of a recent release also calls itself unhealthy
//! before its first check, while it attempts no transfer. Its flag alone therefore proves neither.

use super::ProblemList;
use crate::status::cluster_status::BlockProduction;
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{
    Backend, Identity, LogRelation, NoResponse, ServerObservation, TransferKind,
};
use crate::status::problem::{FailoverImpact, ProblemCause};

/// Adds a problem if one of the two halts has happened. `problems` must have those of the servers.
pub(super) fn find(
    view: &ClusterView<'_>,
    production: BlockProduction,
    problems: &mut ProblemList,
) {
    if production != BlockProduction::Halted {
        return;
    }
    if let Some(pair) = looping_pair(view)
        && has_loop_begun(view, pair)
        && could_another_voter_sequence(view, pair, problems)
    {
        for server in pair {
            problems.add(ProblemCause::TransferLoop, server);
        }
    } else if let Some(leader) = view.idle_unhealthy_leader()
        && (!leader.may_await_first_health_check() || could_start_sequencer(leader, problems))
    {
        problems.add(ProblemCause::TransferStuck, leader);
    }
}

/// Returns whether the op-node of `leader` is seen to be ready to continue the Raft log. Before its
/// first health check, op-conductor would then have started the sequencer.
fn could_start_sequencer(leader: &ServerObservation, problems: &ProblemList) -> bool {
    let log = leader.local.as_ref().and_then(|local| local.log);
    let relation = log.and_then(|log| Some(log.comparison?.relation));
    relation == Some(LogRelation::AtHead)
        && leader.is_sequencing() == Some(false)
        && problems
            .causes_of(leader)
            .all(|cause| cause.failover_impact() != FailoverImpact::CannotStart)
}

/// Returns whether the voters of `pair` are known to have failed a health check. op-conductor does
/// not start without its op-node, so a server whose op-node is down has not just started.
fn has_loop_begun(view: &ClusterView<'_>, pair: [&ServerObservation; 2]) -> bool {
    view.observations.leader_changes > 0
        || pair
            .iter()
            .all(|server| !server.may_await_first_health_check() || is_op_node_down(server))
}

fn is_op_node_down(server: &ServerObservation) -> bool {
    matches!(
        server.op_node,
        Backend::Failed(NoResponse::Refused | NoResponse::BackendError)
    )
}

/// Returns whether leadership loops between two voters whose op-nodes are down. That proves a halt
/// even if no head is visible.
pub(super) fn is_loop_without_op_nodes(view: &ClusterView<'_>) -> bool {
    looping_pair(view).is_some_and(|pair| pair.into_iter().all(is_op_node_down))
}

/// Returns whether a present fault makes the next transfer halt the chain, if the leader fails.
pub(super) fn would_next_transfer_halt(view: &ClusterView<'_>) -> bool {
    let Some(leader) = view.leader else {
        return false;
    };
    // A server whose id is only assumed may have any place in the order.
    if view
        .voters()
        .any(|server| server.identity == Identity::Assumed && is_unhealthy(server))
    {
        return true;
    }
    if view.transfer_kind() == Some(TransferKind::RoundRobin) {
        let mut successors: Vec<_> = view
            .voters()
            .filter(|server| !view.is_leader(server))
            .collect();
        successors.sort_by_key(|server| (server.id < leader.id, &server.id));
        // An unhealthy successor passes leadership on to the next one.
        return successors
            .into_iter()
            .find(|server| !is_reached(view, server) || !is_unhealthy(server))
            .is_some_and(|server| !is_reached(view, server));
    }

    // A leader whose op-node fails takes part in the loop, and one whose host fails does not.
    let with_leader = reached_voters(view);
    let mut without_leader = with_leader.clone();
    without_leader.retain(|server| !view.is_leader(server));
    [with_leader, without_leader].iter().any(|voters| {
        voters.first_chunk::<2>().is_some_and(|pair| {
            pair.iter()
                .all(|server| view.is_leader(server) || is_unhealthy(server))
        })
    })
}

/// Returns the first two voters, if both are unhealthy and keep the leadership between them.
///
/// The changes of leader need not be seen. A voter that cannot stop its dead sequencer waits up to
/// 2 s before each transfer, while the other passes leadership back within milliseconds.
fn looping_pair<'a>(view: &ClusterView<'a>) -> Option<[&'a ServerObservation; 2]> {
    if view.transfer_kind() == Some(TransferKind::RoundRobin) {
        return None;
    }
    let pair = *reached_voters(view).first_chunk::<2>()?;
    let has_leadership =
        view.is_leadership_rotating() || pair.iter().any(|server| view.is_leader(server));
    let do_both_transfer = pair
        .iter()
        .all(|server| is_unhealthy(server) && server.is_paused() == Some(false));
    (has_leadership && do_both_transfer).then_some(pair)
}

/// Returns whether another voter lacks what keeps `pair` from sequencing. After a power failure
/// leadership loops too, but no voter could sequence then. A long halt makes every server
/// unhealthy, so the health flags alone seldom tell.
fn could_another_voter_sequence(
    view: &ClusterView<'_>,
    pair: [&ServerObservation; 2],
    problems: &ProblemList,
) -> bool {
    let cannot_pair_start = pair.iter().all(|server| {
        problems.causes_of(server).any(|cause| {
            cause.failover_impact() == FailoverImpact::CannotStart
                || *cause == ProblemCause::P2pDisabled
        })
    });
    let mut others = reached_voters(view).into_iter().skip(pair.len());
    others.any(|server| {
        let is_only_healthy_one = view.is_leadership_rotating() && !is_unhealthy(server);
        (cannot_pair_start || is_only_healthy_one)
            && problems
                .causes_of(server)
                .all(ProblemCause::only_fails_health_check)
    })
}

/// Returns the voters that receive the leader's entries, in the order of the membership.
fn reached_voters<'a>(view: &ClusterView<'a>) -> Vec<&'a ServerObservation> {
    view.voters()
        .filter(|server| is_reached(view, server))
        .collect()
}

fn is_reached(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    // In the middle of a transfer, no server names a leader.
    let lacks_leader = !view.is_leadership_rotating()
        && server
            .response()
            .is_some_and(|response| !response.is_leader && response.leader_id.is_none());
    view.conductor_state(server).is_up() == Some(true) && !lacks_leader
}

fn is_unhealthy(server: &ServerObservation) -> bool {
    server.is_healthy() == Some(false)
}
