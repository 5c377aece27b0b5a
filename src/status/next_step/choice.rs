//! Lists the possible actions for each problem, and chooses the first that passes the final check.
#![deny(clippy::wildcard_enum_match_arm)]

use super::final_check::{can_raft_commit, is_safe};
use super::{Action, Dependency, NextStep, PauseReason, Runbook, sequencing, server_repair};
use crate::host::StartupStage;
use crate::status::cluster_status::{BlockProduction, ClusterStatus, State};
use crate::status::cluster_view::{ClusterView, server_ids};
use crate::status::observation::{Observations, ServerObservation};
use crate::status::problem::{Cause, Problem, Scope};

/// Returns the recommended step, or `None` if the cluster is healthy. `status` must be the
/// classification of `observations`.
pub(crate) fn choose_next_step(
    observations: &Observations,
    status: &ClusterStatus,
) -> Option<NextStep> {
    if status.state == State::Healthy {
        return None;
    }
    let view = ClusterView::new(observations);
    let action = status
        .problems
        .iter()
        .flat_map(|problem| actions_for(&view, status, problem))
        .chain([action_without_cause(&view, status)])
        .find(|action| is_safe(&view, status, action))?;

    Some(NextStep {
        needs_confirmation: action.can_start_sequencer() && !is_leader_producing(&view, status),
        action,
    })
}

/// Returns whether the new blocks are known to be the leader's. If the leader has a problem that
/// can halt its sequencer, they may come from a sequencer outside the cluster.
fn is_leader_producing(view: &ClusterView<'_>, status: &ClusterStatus) -> bool {
    let Some(leader) = view.leader else {
        return false;
    };
    let may_be_stuck = status
        .problems
        .iter()
        .any(|problem| problem.cause.scope() == Scope::Server && problem.affects(leader.label()));
    status.production == BlockProduction::Producing
        && view.is_leader_sequencing() == Some(true)
        && !may_be_stuck
}

/// Returns the actions that may solve a problem, with the best one first. There is none if a later
/// problem has a more useful one.
fn actions_for(view: &ClusterView<'_>, status: &ClusterStatus, problem: &Problem) -> Vec<Action> {
    let affected: Vec<_> = view
        .servers()
        .filter(|server| problem.affects(server.label()))
        .collect();
    let servers = server_ids(&affected);
    match &problem.cause {
        Cause::MultipleSequencers | Cause::FollowerSequencing => {
            sequencing::stop_extra_sequencers(view, &affected)
        }
        Cause::WrongUrl | Cause::RpcAddressUnknown => vec![Action::CheckUrls { servers }],
        Cause::ChainForked { .. } => vec![Action::ChooseBranch],
        Cause::OwnCluster | Cause::OtherCluster => {
            vec![Action::FollowRunbook(Runbook::LeaveOtherCluster)]
        }
        Cause::ExternalSequencer => vec![Action::PauseConductors {
            servers,
            reason: PauseReason::ExternalSequencer,
        }],
        Cause::LeaderOverride => vec![
            Action::ClearOverride {
                servers: servers.clone(),
            },
            return_to_raft(view, servers),
        ],
        Cause::ConductorDisabled if affected.iter().any(|server| view.can_publish(server)) => {
            vec![return_to_raft(view, servers)]
        }
        Cause::WrongRaftAddress => vec![Action::FollowRunbook(Runbook::ChangeAddress)],
        Cause::RaftAheadOfChain { .. } => vec![sequencing::replay_blocks(&affected)],
        Cause::RaftOnOtherBranch { .. }
        | Cause::RaftBypassed { .. }
        | Cause::NoUnsafeHead
        | Cause::LogBehindChain { .. } => vec![
            sequencing::reconcile_log(view, &affected),
            Action::FollowRunbook(Runbook::ChainHalted),
        ],
        Cause::ConductorPaused => sequencing::resume(view, status, &affected),
        Cause::CatchingUp { .. } => Vec::from_iter(
            status
                .leader
                .clone()
                .map(|leader| Action::WaitForCatchUp { leader }),
        ),
        Cause::FallingBehind { .. } => match view.leader {
            Some(leader) => failed_dependency(view, status, &[leader], Dependency::BlockBuilding),
            None => Vec::new(),
        },
        Cause::LeaderNotSequencing => sequencing::restart_sequencing(view, status),
        Cause::ServerUnhealthy => {
            let mut actions = sequencing::replace_unhealthy_leader(view, status);
            // A halt makes every server unhealthy.
            if !view.is_stalled() {
                actions.push(inspect_servers(&affected));
            }
            actions
        }
        Cause::NoLeaderContact | Cause::MultipleLeaders => vec![Action::CheckRaftConnectivity {
            servers,
            leader: status.leader.clone(),
        }],
        Cause::RaftPortUnreachable => vec![Action::CheckRaftConnectivity {
            servers,
            leader: None,
        }],
        Cause::LeadershipRotating => {
            let mut actions = sequencing::replace_unhealthy_leader(view, status);
            actions.push(inspect_servers(&Vec::from_iter(view.voters())));
            actions
        }
        Cause::NoLeader { .. } => Vec::from_iter(server_repair::check_election(view)),
        Cause::NotAMember | Cause::MembershipMismatch => {
            vec![Action::FollowRunbook(Runbook::ChangeMembership)]
        }
        Cause::ProxyDisabled => vec![Action::ExposeOpNode],
        Cause::ChainHalted { .. } => Vec::new(),
        Cause::ExecutionClientDown => {
            failed_dependency(view, status, &affected, Dependency::ExecutionClient)
        }
        Cause::OpNodeDown | Cause::OpNodeWithoutHead => {
            failed_dependency(view, status, &affected, Dependency::OpNode)
        }
        Cause::BackendUnresponsive | Cause::ConductorStarting => {
            failed_dependency(view, status, &affected, Dependency::OpNodeOrExecutionClient)
        }
        Cause::ConductorDisabled | Cause::AdminApiMissing | Cause::P2pDisabled => {
            failed_dependency(view, status, &affected, Dependency::OpNodeFlags)
        }
        Cause::L1Stalled { .. } => failed_dependency(view, status, &affected, Dependency::L1),
        Cause::TooFewPeers { .. } => failed_dependency(view, status, &affected, Dependency::Peers),
        Cause::SafeHeadStalled { .. } => {
            failed_dependency(view, status, &affected, Dependency::Batcher)
        }
        Cause::BlocksNotPropagating => {
            failed_dependency(view, status, &affected, Dependency::BlockGossip)
        }
        Cause::OpNodeBehind { .. } => {
            failed_dependency(view, status, &affected, Dependency::BlockImport)
        }
        Cause::ServerDown | Cause::ServerUnreachable => {
            let mut actions = Vec::from_iter(sequencing::before_restoring_quorum(view, status));
            actions.extend(server_repair::repair(view, &problem.cause, &affected));
            actions
        }
        Cause::DatabasesDeleted
        | Cause::VolumeUnresponsive
        | Cause::DiskFull
        | Cause::CorruptState { .. }
        | Cause::NoState
        | Cause::WaitingForLock { .. }
        | Cause::UnitFailing { .. }
        | Cause::ConductorStopped
        | Cause::ConductorFrozen(_) => {
            Vec::from_iter(server_repair::repair(view, &problem.cause, &affected))
        }
    }
}

/// Returns the action for `servers` that bypass Raft, which they must do until it has a leader.
fn return_to_raft(view: &ClusterView<'_>, servers: Vec<String>) -> Action {
    if can_raft_commit(view) {
        Action::FollowRunbook(Runbook::ReturnToRaft)
    } else {
        Action::KeepOverride { servers }
    }
}

/// Returns the actions for a failure outside op-conductor. If the leader is affected, a transfer
/// comes first, because it takes a second and a repair can take hours.
fn failed_dependency(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    affected: &[&ServerObservation],
    dependency: Dependency,
) -> Vec<Action> {
    let mut actions = Vec::new();
    if affected.iter().any(|server| view.is_leader(server)) {
        let mut targets = sequencing::standbys(view, status);
        if targets.is_empty() {
            targets = sequencing::standbys_despite_halt(view, status);
        }
        // All servers may share the same L1 endpoint.
        if dependency == Dependency::L1 {
            targets.retain(|server| server.op_node.status().is_some());
        }
        actions = sequencing::transfers(view, &targets);
    }
    actions.push(Action::CheckDependency {
        servers: server_ids(affected),
        dependency,
    });
    actions
}

/// Returns where to find out more about servers whose problem has no visible cause.
fn inspect_servers(servers: &[&ServerObservation]) -> Action {
    match servers.iter().find(|server| server.local.is_some()) {
        Some(server) => server_repair::read_log(server),
        None => Action::RunStatusOn {
            servers: server_ids(servers),
        },
    }
}

/// Returns the action for a cluster that is not healthy, but has no problem with a known fix.
fn action_without_cause(view: &ClusterView<'_>, status: &ClusterStatus) -> Action {
    if view.observations.is_empty() {
        return Action::CheckReachability {
            servers: server_ids(&Vec::from_iter(view.servers())),
            is_quorum_at_risk: false,
        };
    }
    if status.production == BlockProduction::External {
        return Action::KeepPaused;
    }
    if view
        .servers()
        .filter_map(|server| server.local.as_ref())
        .any(|local| local.stage == StartupStage::PermissionDenied)
    {
        return Action::RunStatusAsRoot;
    }
    let is_sequencer_stuck =
        status.production == BlockProduction::Halted && view.is_leader_sequencing() == Some(true);
    match view.leader {
        Some(leader) if is_sequencer_stuck => Action::CheckDependency {
            servers: vec![leader.id.clone()],
            dependency: Dependency::BlockCommit,
        },
        Some(leader) => inspect_servers(&[leader]),
        None => Action::FollowRunbook(Runbook::ChainHalted),
    }
}
