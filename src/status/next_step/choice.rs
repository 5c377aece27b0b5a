//! Chooses the step for the first problem that has one.

use super::{Action, Dependency, NextStep, PauseReason, Runbook, sequencing, server_repair};
use crate::host::StartupStage;
use crate::status::cluster_status::{BlockProduction, ClusterStatus, State};
use crate::status::cluster_view::{ClusterView, server_ids};
use crate::status::observation::{Observations, ServerObservation};
use crate::status::problem::{Cause, Problem};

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
    let mut action = status
        .problems
        .iter()
        .find_map(|problem| action_for(&view, status, problem))
        .unwrap_or_else(|| action_without_cause(&view, status));

    // Beside an external sequencer, only the rescue of data is worth the risk of starting another.
    let is_rescue = matches!(action, Action::RestoreDeletedDatabases { .. });
    if status.production == BlockProduction::External && can_start_sequencer(&action) && !is_rescue
    {
        action = Action::KeepPaused;
    }
    let is_leader_producing = status.production == BlockProduction::Producing
        && view.is_leader_sequencing() == Some(true);
    Some(NextStep {
        needs_confirmation: can_start_sequencer(&action) && !is_leader_producing,
        action,
    })
}

/// Returns whether a sequencer may start as a result of `action`. An op-conductor that starts,
/// resumes or becomes the leader starts its sequencer as soon as its op-node has Raft's last block.
fn can_start_sequencer(action: &Action) -> bool {
    matches!(
        action,
        Action::ResumeConductors { .. }
            | Action::TransferLeadership { .. }
            | Action::StartSequencer { .. }
            | Action::ReplayBlocks { .. }
            | Action::StartConductor { .. }
            | Action::RestartConductor { .. }
            | Action::RestoreDeletedDatabases { .. }
            | Action::ReplaceServer { .. }
            | Action::CompareHeads { .. }
            | Action::FollowRunbook(Runbook::ManualStart | Runbook::ReplayBlocks)
    )
}

/// Returns the action for a problem, or `None` if a later problem has a more useful one.
fn action_for(view: &ClusterView<'_>, status: &ClusterStatus, problem: &Problem) -> Option<Action> {
    let affected: Vec<_> = view
        .servers()
        .filter(|server| problem.affects(server.label()))
        .collect();
    let servers = server_ids(&affected);
    match &problem.cause {
        Cause::MultipleSequencers | Cause::FollowerSequencing => {
            Some(sequencing::stop_extra_sequencers(view, &affected))
        }
        Cause::ExternalSequencer => Some(Action::PauseConductors {
            servers,
            reason: PauseReason::ExternalSequencer,
        }),
        Cause::LeaderOverride => Some(sequencing::clear_override(view, &affected)),
        Cause::RaftAheadOfChain { .. } => Some(sequencing::replay_blocks(&affected)),
        Cause::RaftOnOtherBranch { .. }
        | Cause::RaftBypassed { .. }
        | Cause::NoUnsafeHead
        | Cause::LogBehindChain { .. } => Some(sequencing::reconcile_log(view, &affected)),
        Cause::ConductorPaused => sequencing::resume(view, &affected),
        Cause::LeaderNotSequencing => sequencing::restart_sequencing(view, status),
        Cause::ServerUnhealthy if view.is_stalled() => {
            sequencing::replace_unhealthy_leader(view, status)
        }
        Cause::ServerUnhealthy => Some(inspect_servers(&affected)),
        Cause::NoLeaderContact | Cause::MultipleLeaders => Some(Action::CheckRaftConnectivity {
            servers,
            leader: status.leader.clone(),
        }),
        Cause::LeadershipRotating => sequencing::replace_unhealthy_leader(view, status)
            .or(Some(Action::FollowRunbook(Runbook::ChainHalted))),
        Cause::NoLeader { .. } => server_repair::check_election(view),
        Cause::NotAMember | Cause::MembershipMismatch => {
            Some(Action::FollowRunbook(Runbook::ChangeMembership))
        }
        Cause::ProxyDisabled => Some(Action::ExposeOpNode),
        Cause::ChainHalted { .. } => None,
        cause => match dependency(cause) {
            Some(dependency) => Some(Action::CheckDependency {
                servers,
                dependency,
            }),
            None => server_repair::repair(view, cause, &affected),
        },
    }
}

/// Returns the program or service outside op-conductor that `cause` points to.
fn dependency(cause: &Cause) -> Option<Dependency> {
    match cause {
        Cause::ExecutionClientDown => Some(Dependency::ExecutionClient),
        Cause::OpNodeDown => Some(Dependency::OpNode),
        Cause::BackendUnresponsive | Cause::ConductorStarting => {
            Some(Dependency::OpNodeOrExecutionClient)
        }
        Cause::L1Stalled { .. } => Some(Dependency::L1),
        Cause::TooFewPeers { .. } => Some(Dependency::Peers),
        Cause::SafeHeadStalled { .. } => Some(Dependency::Batcher),
        Cause::BlocksNotPropagating => Some(Dependency::BlockGossip),
        Cause::OpNodeBehind { .. } => Some(Dependency::BlockImport),
        _ => None,
    }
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
