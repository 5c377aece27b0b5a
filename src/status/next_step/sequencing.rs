//! The actions that start or stop block production, as candidates for the final check.

use super::final_check::is_safe;
use super::{Action, PauseReason, Runbook};
use crate::status::cluster_status::{BlockProduction, ClusterStatus};
use crate::status::cluster_view::{ClusterView, server_ids};
use crate::status::observation::{
    Backend, Branches, Identity, LogRelation, Pace, ServerObservation,
};
use crate::status::problem::{Cause, FailoverImpact};

/// Returns the ways to get back to a single sequencer, which is the leader's.
pub(super) fn stop_extra_sequencers(
    view: &ClusterView<'_>,
    sequencers: &[&ServerObservation],
) -> Vec<Action> {
    let mut actions = Vec::new();
    if let Some(leader) = view.leader {
        if leader.is_sequencing().is_none() && leader.local.is_none() && sequencers.len() == 1 {
            return vec![Action::RunStatusOn {
                servers: vec![leader.id.clone()],
            }];
        }
        let others: Vec<_> = sequencers
            .iter()
            .copied()
            .filter(|server| !view.is_leader(server))
            .collect();
        // A sequencer that cannot publish does not stand in the way of the leader's.
        if leader.is_sequencing() != Some(true)
            && view.is_stalled()
            && view.publishers_outside_raft().is_empty()
        {
            return actions;
        }
        actions.push(Action::StopSequencers {
            servers: server_ids(&others),
        });
        // An override was set to serve the users, so the leader's branch is the unlikely choice.
        if view.observations.chain.branches != Branches::Same
            && !others.iter().any(|server| server.has_override())
        {
            actions.push(Action::AbandonOtherBranches {
                servers: server_ids(&others),
                leader: leader.id.clone(),
            });
        }
    }
    actions.push(Action::FollowRunbook(Runbook::ReturnToRaft));
    if sequencers.len() > 1 {
        actions.push(Action::ChooseBranch);
    }
    actions
}

/// Returns what matters more than the voters that a cluster without a leader lacks.
pub(super) fn before_restoring_quorum(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
) -> Option<Action> {
    if view.leader.is_some() {
        return None;
    }
    let sequencers = view.publishers_outside_raft();
    if view.is_advancing() && !sequencers.is_empty() {
        return Some(Action::KeepOverride {
            servers: server_ids(&sequencers),
        });
    }
    // A recovery keeps only the last block of the log, which the op-nodes could then not reach.
    let is_log_ahead = status
        .problems
        .iter()
        .any(|problem| matches!(problem.cause, Cause::RaftAheadOfChain { .. }));
    if is_log_ahead {
        view.servers().find_map(replay_from)
    } else {
        None
    }
}

/// Replays blocks from a log that continues the head of the same server's op-node without a gap.
pub(super) fn replay_blocks(servers: &[&ServerObservation]) -> Action {
    servers
        .iter()
        .find_map(|server| replay_from(server))
        .unwrap_or(Action::FollowRunbook(Runbook::ReplayBlocks))
}

fn replay_from(server: &ServerObservation) -> Option<Action> {
    let local = server.local.as_ref()?;
    let log = local.log?;
    let comparison = log.comparison?;
    let head = server.op_node.status()?.unsafe_head;
    let has_blocks = comparison.relation == LogRelation::Ahead || local.replaced_dir.is_some();
    if !has_blocks || comparison.head.hash != head.hash {
        return None;
    }
    Some(Action::ReplayBlocks {
        server: server.id.clone(),
        first_block: head.number.checked_add(1)?,
        last_block: log.last_block?.number,
    })
}

/// Returns the next step of a manual start, for servers whose log lacks the head of the chain.
pub(super) fn reconcile_log(view: &ClusterView<'_>, servers: &[&ServerObservation]) -> Action {
    // No leader's log can be examined until leadership stays in one place.
    if view.is_leadership_rotating()
        && !view.has_active_sequencer()
        && let Some(action) = pause_for_manual_start(view)
    {
        return action;
    }
    let Some(leader) = view
        .responding_leader()
        .filter(|leader| servers.iter().any(|server| server.id == leader.id))
    else {
        return Action::CheckLeaderLog {
            leader: view.leader.map(|leader| leader.id.clone()),
        };
    };
    if view.has_active_sequencer() {
        return Action::FollowRunbook(Runbook::ReturnToRaft);
    }
    if !view.is_stalled() {
        return Action::FollowRunbook(Runbook::ManualStart);
    }

    pause_for_manual_start(view)
        .or_else(|| start_sequencer(view, leader))
        .or_else(|| transfer_to_highest_head(view, leader))
        .unwrap_or_else(|| compare_heads(view))
}

/// Pauses the voters that are still active, if there are any.
fn pause_for_manual_start(view: &ClusterView<'_>) -> Option<Action> {
    let unpaused: Vec<_> = view
        .voters()
        .filter(|server| server.is_paused() == Some(false))
        .collect();
    (!unpaused.is_empty()).then(|| Action::PauseConductors {
        servers: server_ids(&unpaused),
        reason: PauseReason::ManualStart,
    })
}

/// Starts the leader's sequencer, if that discards no block of any op-node, and no block that Raft
/// has on their branch.
fn start_sequencer(view: &ClusterView<'_>, leader: &ServerObservation) -> Option<Action> {
    let hash = leader.op_node.status()?.unsafe_head.hash;
    let has_highest_head =
        view.observations.chain.branches == Branches::Same && view.blocks_behind(leader) == Some(0);
    if !are_all_sequencers_stopped(view) || !has_highest_head || leader.op_node_rpc.is_none() {
        return None;
    }

    let server = leader.id.clone();
    let log = leader.local.as_ref()?.log?;
    let Some(last_block) = log.last_block else {
        return Some(Action::StartSequencer { server, hash });
    };
    let comparison = log
        .comparison
        .filter(|comparison| comparison.head.hash == hash)?;
    match comparison.relation {
        LogRelation::Behind | LogRelation::AtHead => Some(Action::StartSequencer { server, hash }),
        LogRelation::OtherBranch => Some(Action::AbandonRaftBranch {
            server,
            hash,
            log_block: last_block.number,
        }),
        LogRelation::Ahead | LogRelation::AheadWithGap => None,
    }
}

/// Returns whether the op-node of every server was seen, and none is sequencing.
fn are_all_sequencers_stopped(view: &ClusterView<'_>) -> bool {
    view.servers()
        .all(|server| server.is_sequencing() == Some(false))
}

/// Moves leadership to the server with the highest head, while all are paused for a manual start.
fn transfer_to_highest_head(view: &ClusterView<'_>, leader: &ServerObservation) -> Option<Action> {
    let are_all_paused = view.voters().all(|server| server.is_paused() == Some(true));
    let is_one_branch = view.observations.chain.branches == Branches::Same;
    if !are_all_paused
        || !are_all_sequencers_stopped(view)
        || !is_one_branch
        || view.blocks_behind(leader) == Some(0)
    {
        return None;
    }
    let has_healthy_voter = view
        .voters()
        .any(|server| server.is_healthy() == Some(true));
    view.voters()
        .filter(|server| view.blocks_behind(server) == Some(0) && !view.is_down(server))
        .filter(|server| server.is_healthy() == Some(true) || !has_healthy_voter)
        .find_map(|target| transfer(leader, target))
}

fn transfer(leader: &ServerObservation, target: &ServerObservation) -> Option<Action> {
    if target.identity != Identity::Confirmed || target.id == leader.id {
        return None;
    }
    Some(Action::TransferLeadership {
        leader: leader.id.clone(),
        target: target.id.clone(),
        target_address: target.member.as_ref()?.address.clone(),
    })
}

fn compare_heads(view: &ClusterView<'_>) -> Action {
    let unseen: Vec<_> = view
        .observations
        .servers
        .iter()
        .filter(|server| server.op_node.status().is_none())
        .collect();
    Action::CompareHeads {
        unseen: server_ids(&unseen),
    }
}

/// Resumes all paused op-conductors or, if that is not safe, as many as possible.
pub(super) fn resume(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    paused: &[&ServerObservation],
) -> Vec<Action> {
    if view.may_leader_extend_shorter_branch() {
        return vec![Action::ChooseBranch];
    }
    // A leader that is resumed while it catches up is unhealthy, and would give up leadership.
    let chain = &view.observations.chain;
    if let Some(leader) = view
        .leader
        .filter(|leader| leader.is_paused() == Some(true) && leader.is_sequencing() == Some(true))
        && !view.is_stalled()
        && chain.is_head_old()
        && matches!(chain.pace, Pace::Faster | Pace::Unknown)
    {
        return vec![Action::WaitForCatchUp {
            leader: leader.id.clone(),
        }];
    }

    let mut actions = Vec::new();
    if let Some(leader) = view
        .responding_leader()
        .filter(|leader| view.is_behind(leader))
    {
        actions.extend(transfer_to_highest_head(view, leader));
    }
    // `conductor_resume` fails without an op-node, and the command stops at the first failure.
    let resumable: Vec<_> = paused
        .iter()
        .copied()
        .filter(|server| !view.is_down(server) && !is_op_node_lost(server))
        .filter(|server| {
            is_safe(
                view,
                status,
                &Action::ResumeConductors {
                    servers: vec![server.id.clone()],
                },
            )
        })
        .collect();
    if !resumable.is_empty() {
        actions.push(Action::ResumeConductors {
            servers: server_ids(&resumable),
        });
    }
    let sequencing_followers: Vec<_> = paused
        .iter()
        .copied()
        .filter(|server| server.is_sequencing() == Some(true) && !view.is_leader(server))
        .collect();
    if view.is_leader_sequencing() == Some(true) && !sequencing_followers.is_empty() {
        actions.extend(stop_extra_sequencers(view, &sequencing_followers));
    }
    actions
}

/// Returns whether a server's op-conductor probably cannot reach its op-node.
fn is_op_node_lost(server: &ServerObservation) -> bool {
    matches!(server.op_node, Backend::Failed(_)) && server.is_healthy() != Some(true)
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
    let mut actions = transfers(view, &standbys(view, status));
    actions.extend(start_sequencer(view, leader));
    // A follower's failure or the leader's own host may explain more than the runbook does.
    let are_all_voters_up = view
        .voters()
        .all(|server| view.conductor_state(server).is_up() == Some(true));
    if leader.local.is_some() && are_all_voters_up {
        actions.push(compare_heads(view));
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
    transfers(view, &standbys(view, status))
}

/// Returns a leadership transfer to each of the `targets`.
pub(super) fn transfers(view: &ClusterView<'_>, targets: &[&ServerObservation]) -> Vec<Action> {
    targets
        .iter()
        .filter_map(|target| transfer(view.responding_leader()?, target))
        .collect()
}

/// Returns the followers that fail no condition. Those whose op-node was seen come first.
pub(super) fn standbys<'a>(
    view: &ClusterView<'a>,
    status: &ClusterStatus,
) -> Vec<&'a ServerObservation> {
    let mut standbys: Vec<_> = possible_successors(view, status)
        .filter(|server| {
            status
                .server(&server.id)
                .is_some_and(|server| server.is_ready)
        })
        .collect();
    standbys.sort_by_key(|server| server.op_node.status().is_none());
    standbys
}

/// Returns the followers of a halted chain that have no problem except for being unhealthy, as a
/// long halt makes every server.
pub(super) fn standbys_despite_halt<'a>(
    view: &ClusterView<'a>,
    status: &ClusterStatus,
) -> Vec<&'a ServerObservation> {
    if status.production != BlockProduction::Halted
        || view.is_leadership_rotating()
        || view
            .voters()
            .any(|server| server.is_healthy() == Some(true))
    {
        return Vec::new();
    }
    possible_successors(view, status)
        .filter(|server| {
            status.problems.iter().all(|problem| {
                problem.cause == Cause::ServerUnhealthy || !problem.affects(server.label())
            })
        })
        .collect()
}

/// Returns the followers that are not paused, or none if no successor could start.
fn possible_successors<'a>(
    view: &ClusterView<'a>,
    status: &ClusterStatus,
) -> impl Iterator<Item = &'a ServerObservation> {
    // A problem that names no server, such as the halt itself, is the reason for the transfer.
    let is_blocked = status.problems.iter().any(|problem| {
        view.failover_impact(problem) == FailoverImpact::BlocksFailover
            && !problem.servers.is_empty()
    });
    view.voters().filter(move |server| {
        !is_blocked && !view.is_leader(server) && server.is_paused() == Some(false)
    })
}
