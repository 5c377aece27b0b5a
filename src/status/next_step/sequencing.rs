//! The actions that start or stop block production, each with its precondition.

use super::{Action, PauseReason, Runbook};
use crate::status::cluster_status::{BlockProduction, ClusterStatus};
use crate::status::cluster_view::{ClusterView, server_ids};
use crate::status::observation::{Backend, Branches, Identity, LogRelation, ServerObservation};

/// The age, beyond one block time, up to which an unsafe head passes the usual health checks.
const MAX_RECENT_HEAD_SECONDS: u64 = 10;
/// The number of blocks by which two op-nodes can differ because they were queried one after
/// another.
const MAX_SAMPLING_LAG: u64 = 2;

/// Stops the sequencers of followers, but only if the leader's sequencer keeps the chain going.
pub(super) fn stop_extra_sequencers(
    view: &ClusterView<'_>,
    sequencers: &[&ServerObservation],
) -> Action {
    let Some(leader) = view.leader else {
        return Action::FollowRunbook(Runbook::ReturnToRaft);
    };
    if leader.is_sequencing().is_none() && leader.local.is_none() && sequencers.len() == 1 {
        return Action::RunStatusOn {
            servers: vec![leader.id.clone()],
        };
    }
    let is_leader_current = view
        .blocks_behind(leader)
        .is_some_and(|blocks| blocks <= MAX_SAMPLING_LAG);
    if leader.is_sequencing() != Some(true) || !is_leader_current {
        return Action::FollowRunbook(Runbook::ReturnToRaft);
    }
    let followers: Vec<_> = sequencers
        .iter()
        .copied()
        .filter(|server| !view.is_leader(server))
        .collect();
    Action::StopSequencers {
        servers: server_ids(&followers),
    }
}

/// Clears overrides, unless the chain may depend on one, as it does during a disaster recovery.
pub(super) fn clear_override(view: &ClusterView<'_>, overridden: &[&ServerObservation]) -> Action {
    let is_raft_producing = view.is_leader_sequencing() == Some(true);
    let is_unused = overridden
        .iter()
        .all(|server| server.is_sequencing() == Some(false));
    if is_raft_producing || is_unused {
        Action::ClearOverride {
            servers: server_ids(overridden),
        }
    } else {
        Action::FollowRunbook(Runbook::ReturnToRaft)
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
    let log = server.local.as_ref()?.log?;
    let comparison = log.comparison?;
    let head = server.op_node.status()?.unsafe_head;
    if comparison.relation != LogRelation::Ahead || comparison.head.hash != head.hash {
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

/// Starts the leader's sequencer, if that provably discards no block.
fn start_sequencer(view: &ClusterView<'_>, leader: &ServerObservation) -> Option<Action> {
    let head = leader.op_node.status()?.unsafe_head;
    let has_highest_head =
        view.observations.chain.branches == Branches::Same && view.blocks_behind(leader) == Some(0);

    let log = leader.local.as_ref()?.log?;
    let has_no_later_block = match (log.last_block, log.comparison) {
        (None, _) => true,
        (Some(_), Some(comparison)) => {
            comparison.head.hash == head.hash
                && matches!(
                    comparison.relation,
                    LogRelation::Behind | LogRelation::AtHead | LogRelation::OtherBranch
                )
        }
        (Some(_), None) => false,
    };

    let is_safe = are_all_sequencers_stopped(view) && has_highest_head && has_no_later_block;
    (is_safe && leader.op_node_rpc.is_some()).then(|| Action::StartSequencer {
        server: leader.id.clone(),
        hash: head.hash,
    })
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

/// Resumes paused op-conductors.
pub(super) fn resume(view: &ClusterView<'_>, paused: &[&ServerObservation]) -> Option<Action> {
    // A leader that is resumed while it catches up is unhealthy, and would give up leadership.
    if let Some(leader) = view
        .leader
        .filter(|leader| leader.is_paused() == Some(true) && leader.is_sequencing() == Some(true))
        && !view.is_stalled()
        && !is_head_recent(view)
    {
        return Some(Action::WaitForCatchUp {
            leader: leader.id.clone(),
        });
    }
    // `conductor_resume` fails without an op-node, and the command stops at the first failure.
    let resumable: Vec<_> = paused
        .iter()
        .copied()
        .filter(|server| !view.is_down(server) && !is_op_node_lost(server))
        .collect();
    (!resumable.is_empty()).then(|| Action::ResumeConductors {
        servers: server_ids(&resumable),
    })
}

/// Returns whether a server's op-conductor probably cannot reach its op-node.
fn is_op_node_lost(server: &ServerObservation) -> bool {
    matches!(server.op_node, Backend::Failed(_)) && server.is_healthy() != Some(true)
}

fn is_head_recent(view: &ClusterView<'_>) -> bool {
    let chain = &view.observations.chain;
    let age = u64::try_from(chain.head_age_seconds.unwrap_or(0)).unwrap_or(0);
    age <= chain
        .block_time
        .unwrap_or_default()
        .as_secs()
        .saturating_add(MAX_RECENT_HEAD_SECONDS)
}

/// Gets a halted chain going whose leader does not sequence.
///
/// A transfer is preferred, because the new leader's op-conductor compares its op-node with Raft
/// before it starts the sequencer.
pub(super) fn restart_sequencing(view: &ClusterView<'_>, status: &ClusterStatus) -> Option<Action> {
    if status.production != BlockProduction::Halted {
        return None;
    }
    let leader = view.responding_leader()?;
    if let Some(action) =
        transfer_to_ready_follower(view, status, leader).or_else(|| start_sequencer(view, leader))
    {
        return Some(action);
    }
    // A follower's failure or the leader's own host may explain more than the runbook does.
    let are_all_voters_up = view
        .voters()
        .all(|server| view.conductor_state(server).is_up() == Some(true));
    (leader.local.is_some() && are_all_voters_up).then(|| compare_heads(view))
}

/// Moves leadership away from an unhealthy leader of a halted chain.
pub(super) fn replace_unhealthy_leader(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
) -> Option<Action> {
    let leader = view
        .responding_leader()
        .filter(|leader| leader.is_healthy() == Some(false))?;
    transfer_to_ready_follower(view, status, leader)
}

/// Moves leadership to a healthy follower that fails no condition and is not seen to be behind.
fn transfer_to_ready_follower(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    leader: &ServerObservation,
) -> Option<Action> {
    view.voters()
        .filter(|server| {
            server.is_paused() == Some(false)
                && status
                    .server(&server.id)
                    .is_some_and(|server| server.is_ready)
        })
        .filter(|server| view.blocks_behind(server).is_none_or(|blocks| blocks == 0))
        .find_map(|target| transfer(leader, target))
}
