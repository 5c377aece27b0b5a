//! The actions that bring a failed server back, each with its precondition.

use super::{Action, Dependency, KeepRunningReason, Runbook};
use crate::host::{StartupStage, Supervisor, UnitActivity};
use crate::raft::Suffrage;
use crate::status::cluster_view::{ClusterView, server_ids};
use crate::status::observation::{
    Backend, DeletedState, Identity, LocalServer, ServerObservation, StateCondition,
};
use crate::status::problem::Cause;

/// Returns the action for a failure of the `affected` servers. A local server comes first, because
/// only there can the preconditions be observed.
pub(super) fn repair(
    view: &ClusterView<'_>,
    cause: &Cause,
    affected: &[&ServerObservation],
) -> Option<Action> {
    let Some((server, local)) = affected
        .iter()
        .find_map(|server| Some((*server, server.local.as_ref()?)))
    else {
        return repair_remote(view, cause, affected);
    };
    let id = server.id.clone();
    Some(match cause {
        Cause::DatabasesDeleted => restore_databases(id, local),
        Cause::VolumeUnresponsive => Action::CheckVolume { server: id },
        Cause::DiskFull => Action::FreeSpace { server: id },
        Cause::CorruptState { .. } => Action::VerifyStateFiles { server: id },
        Cause::NoState => replace_server(view, server),
        Cause::WaitingForLock { holder } => Action::CheckLockHolder {
            server: id,
            holder: *holder,
        },
        Cause::ServerDown | Cause::ConductorStopped => start_conductor(server, local),
        _ if local.stage == StartupStage::PermissionDenied => Action::RunStatusAsRoot,
        _ => read_log(server),
    })
}

fn repair_remote(
    view: &ClusterView<'_>,
    cause: &Cause,
    affected: &[&ServerObservation],
) -> Option<Action> {
    if *cause == Cause::NoState {
        return Some(replace_server(view, affected.first()?));
    }
    if view.is_quorum_down() {
        return Some(restore_quorum(view));
    }
    if let Some(action) = check_election(view) {
        return Some(action);
    }
    let servers = server_ids(affected);
    if *cause == Cause::ServerUnreachable {
        let is_quorum_at_risk = view.leader.is_none() && !view.is_quorum_up();
        return Some(Action::CheckReachability {
            servers,
            is_quorum_at_risk,
        });
    }
    // A server that has lost its state must not simply be started, and only its host shows that.
    Some(Action::RunStatusOn { servers })
}

/// Points to the Raft connections if enough voters respond to elect a leader, but there is none.
pub(super) fn check_election(view: &ClusterView<'_>) -> Option<Action> {
    let candidates: Vec<_> = view
        .voters()
        .filter(|server| can_stand_for_election(server))
        .collect();
    (view.leader.is_none() && candidates.len() >= view.quorum()).then(|| {
        Action::CheckRaftConnectivity {
            servers: server_ids(&candidates),
            leader: None,
        }
    })
}

/// Returns whether a server considers itself a voter. A freshly generated follower does not,
/// because it waits for the initial leader.
fn can_stand_for_election(server: &ServerObservation) -> bool {
    server.response().is_some_and(|response| {
        response
            .members
            .iter()
            .any(|member| member.id == server.id && member.suffrage == Suffrage::Voter)
    })
}

fn restore_quorum(view: &ClusterView<'_>) -> Action {
    let down: Vec<_> = view
        .voters()
        .filter(|server| view.is_down(server))
        .collect();
    let survivor = view.voters().find(|server| {
        server
            .local
            .as_ref()
            .is_some_and(|local| has_state(local) && local.dir.is_some())
    });
    Action::RestoreQuorum {
        down: server_ids(&down),
        survivor: survivor.map(|server| server.id.clone()),
    }
}

fn has_state(local: &LocalServer) -> bool {
    matches!(local.state, StateCondition::Present | StateCondition::Valid)
        && local.deleted_databases.is_none()
}

/// Copies deleted databases back, if the process can be frozen and could start on the copies.
fn restore_databases(server: String, local: &LocalServer) -> Action {
    let reason = match local
        .deleted_databases
        .as_ref()
        .map(|deleted| deleted.state)
    {
        Some(DeletedState::SnapshotLost) => KeepRunningReason::SnapshotLost,
        Some(DeletedState::CanStart) if local.is_process_one => KeepRunningReason::CannotBeFrozen,
        Some(DeletedState::CanStart) if local.pid.is_some() => {
            return Action::RestoreDeletedDatabases { server };
        }
        _ => KeepRunningReason::Unreadable,
    };
    Action::KeepRunning { server, reason }
}

/// Removes and re-adds a member without state, if the cluster keeps its quorum meanwhile.
fn replace_server(view: &ClusterView<'_>, server: &ServerObservation) -> Action {
    if server.identity == Identity::Guessed {
        return Action::RunStatusOn {
            servers: vec![server.id.clone()],
        };
    }
    let other_voters = view.voters().filter(|voter| voter.id != server.id);
    let responding = other_voters
        .filter(|voter| {
            !view.is_down(voter)
                && voter
                    .response()
                    .is_some_and(|response| !response.members.is_empty())
        })
        .count();
    let is_known_member = server.member.is_some() && server.identity == Identity::Confirmed;
    match view.responding_leader() {
        Some(leader)
            if is_known_member && leader.id != server.id && responding >= view.quorum() =>
        {
            Action::ReplaceServer {
                server: server.id.clone(),
                leader: leader.id.clone(),
            }
        }
        None if view.is_quorum_down() => Action::FollowRunbook(Runbook::DisasterRecovery),
        _ => Action::FollowRunbook(Runbook::ServerWithoutState),
    }
}

/// Starts or restarts a local op-conductor, if it can come up and nothing else is starting it.
fn start_conductor(server: &ServerObservation, local: &LocalServer) -> Action {
    let id = server.id.clone();
    if local.stage == StartupStage::PermissionDenied {
        return Action::RunStatusAsRoot;
    }
    if local.unit_activity == UnitActivity::Restarting
        || local.supervisor == Supervisor::KubernetesPod
    {
        return read_log(server);
    }
    if !matches!(server.op_node, Backend::Responding(_) | Backend::Reachable) {
        return Action::CheckDependency {
            servers: vec![id],
            dependency: Dependency::OpNode,
        };
    }
    if !has_state(local) {
        return Action::VerifyStateFiles { server: id };
    }
    match local.stage {
        StartupStage::Stopped => Action::StartConductor { server: id },
        StartupStage::NotListening => Action::RestartConductor { server: id },
        _ => read_log(server),
    }
}

/// Returns the action that shows the log of a server's op-conductor.
pub(super) fn read_log(server: &ServerObservation) -> Action {
    let unit = match server.local.as_ref().map(|local| &local.supervisor) {
        Some(Supervisor::SystemdUnit(unit)) => Some(unit.clone()),
        _ => None,
    };
    Action::ReadConductorLog {
        servers: vec![server.id.clone()],
        unit,
    }
}
