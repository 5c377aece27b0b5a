//! The actions for servers that have failed, or that Raft does not reach.

use super::{Action, Dependency, KeepRunningReason, Runbook, read_conductor_log, replay_blocks};
use crate::host::{StartupStage, Supervisor, UnitActivity};
use crate::status::cluster_status::ClusterStatus;
use crate::status::cluster_view::{ClusterView, server_keys};
use crate::status::observation::{
    Backend, DeletedState, Identity, LocalServer, NoResponse, ServerKey, ServerObservation,
    StateCondition,
};
use crate::status::problem::ProblemCause;

/// Tells the leader the new address of a server. Without a leader, only a recovery changes it.
pub(super) fn update_raft_address(
    view: &ClusterView<'_>,
    moved: &[&ServerObservation],
) -> Vec<Action> {
    let Some(leader) = view.leader else {
        return vec![Action::FollowRunbook(Runbook::RecoverAddresses)];
    };
    let mut actions = Vec::new();
    for server in moved {
        if let (Some(member), Some(address)) = (&server.member, &server.announced_address)
            && leader.responds_as_leader()
        {
            actions.push(Action::UpdateRaftAddress {
                leader: leader.key(),
                server: server.key(),
                suffrage: member.suffrage,
                address: address.clone(),
            });
        }
    }
    actions.push(Action::FollowRunbook(Runbook::ChangeAddress));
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
            servers: server_keys(&sequencers),
        });
    }
    // A recovery keeps only the last block of the log, which the op-nodes could then not reach.
    let is_log_ahead = status
        .problems
        .iter()
        .any(|problem| matches!(problem.cause, ProblemCause::RaftAheadOfChain { .. }));
    if is_log_ahead {
        view.servers().find_map(replay_blocks)
    } else {
        None
    }
}

/// Returns the action for a failure of the `affected` servers. A local server comes first, because
/// only there can the preconditions be observed.
pub(super) fn repair_servers(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    cause: &ProblemCause,
    affected: &[&ServerObservation],
) -> Option<Action> {
    let Some((server, local)) = affected
        .iter()
        .find_map(|server| Some((*server, server.local.as_ref()?)))
    else {
        return repair_remote_servers(view, status, cause, affected);
    };
    let key = server.key();
    Some(match cause {
        ProblemCause::DatabasesDeleted => restore_databases(key, local),
        ProblemCause::VolumeUnresponsive => Action::CheckVolume { server: key },
        ProblemCause::DiskFull => Action::FreeSpace { server: key },
        ProblemCause::CorruptState { .. } => Action::VerifyStateFiles { server: key },
        ProblemCause::NoState => replace_server(view, server),
        ProblemCause::WaitingForLock { holder } => Action::CheckLockHolder {
            server: key,
            holder: *holder,
        },
        ProblemCause::ServerDown | ProblemCause::ConductorStopped => start_conductor(server, local),
        _ if local.stage == StartupStage::PermissionDenied => Action::RunStatusAsRoot,
        _ => read_conductor_log(server),
    })
}

fn repair_remote_servers(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    cause: &ProblemCause,
    affected: &[&ServerObservation],
) -> Option<Action> {
    // An empty membership in the response shows this without access to the host.
    if *cause == ProblemCause::NoState {
        return Some(replace_server(view, affected.first()?));
    }
    if view.is_quorum_down() {
        return Some(restore_quorum(view));
    }
    // A wrong address explains why the responding voters elect no leader without this one.
    let has_wrong_address = status
        .problems
        .iter()
        .any(|problem| problem.cause.is_invalid_raft_address());
    if !has_wrong_address && let Some(action) = check_election(view) {
        return Some(action);
    }
    let servers = server_keys(affected);
    if *cause == ProblemCause::ServerUnreachable {
        let is_quorum_at_risk = view.leader.is_none() && !view.is_quorum_up();
        return Some(
            check_certificates(affected).unwrap_or(Action::CheckReachability {
                servers,
                is_quorum_at_risk,
            }),
        );
    }
    // A server that has lost its state must not simply be started, and only its host shows that.
    Some(Action::RunStatusOn { servers })
}

/// Returns a check of the certificates, if TLS fails for any of the `silent` servers. Such a failure
/// is no sign that a server is lost.
pub(super) fn check_certificates(silent: &[&ServerObservation]) -> Option<Action> {
    let mut rejected = silent.to_vec();
    rejected.retain(|server| matches!(server.conductor, Err(NoResponse::Tls(_))));
    if rejected.is_empty() {
        return None;
    }
    Some(Action::CheckCertificate {
        servers: server_keys(&rejected),
    })
}

/// Returns a check of the state files, if `action` is about a server that belongs on this host but
/// is not running. `action` itself would send the operator to the host that they are on.
pub(super) fn inspect_absent_server(view: &ClusterView<'_>, action: &Action) -> Option<Action> {
    let (Action::RunStatusOn { servers }
    | Action::CheckReachability { servers, .. }
    | Action::BringBackVoters { servers }
    | Action::StartInitialLeader { servers }
    | Action::RestoreQuorum {
        down: servers,
        survivor: None,
    }) = action
    else {
        return None;
    };
    let server = view
        .servers()
        .find(|server| server.is_absent_here && servers.contains(&server.key()))?;
    Some(Action::VerifyStateFiles {
        server: server.key(),
    })
}

/// Points to the Raft connections if enough voters respond to elect a leader, but there is none.
pub(super) fn check_election(view: &ClusterView<'_>) -> Option<Action> {
    if view.leader.is_some() {
        return None;
    }
    Some(Action::CheckRaftConnectivity {
        servers: server_keys(&view.responding_quorum()?),
        leader: None,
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
        down: server_keys(&down),
        survivor: survivor.map(ServerObservation::key),
    }
}

/// Copies deleted databases back, if the process can be frozen and could start on the copies.
fn restore_databases(server: ServerKey, local: &LocalServer) -> Action {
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
            servers: vec![server.key()],
        };
    }
    // A voter that lists no members has no state either, and does not count for the quorum.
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
                server: server.key(),
                leader: leader.key(),
            }
        }
        None if view.is_quorum_down() => Action::FollowRunbook(Runbook::DisasterRecovery),
        _ => Action::FollowRunbook(Runbook::ServerWithoutState),
    }
}

/// Starts or restarts a local op-conductor, if it can come up and nothing else is starting it.
fn start_conductor(server: &ServerObservation, local: &LocalServer) -> Action {
    let key = server.key();
    if local.stage == StartupStage::PermissionDenied {
        return Action::RunStatusAsRoot;
    }
    // The supervisor already restarts op-conductor, so only the log shows why it does not stay up.
    if local.unit_activity == UnitActivity::Restarting
        || local.supervisor == Supervisor::KubernetesPod
    {
        return read_conductor_log(server);
    }
    // op-conductor cannot finish its start without op-node.
    if !matches!(server.op_node, Backend::Responding(_) | Backend::Reachable) {
        return Action::CheckDependency {
            servers: vec![key],
            dependency: Dependency::OpNode,
        };
    }
    if !has_state(local) {
        return Action::VerifyStateFiles { server: key };
    }
    match local.stage {
        StartupStage::Stopped => Action::StartConductor { server: key },
        StartupStage::NotListening => Action::RestartConductor { server: key },
        _ => read_conductor_log(server),
    }
}

fn has_state(local: &LocalServer) -> bool {
    matches!(local.state, StateCondition::Present | StateCondition::Valid)
        && local.deleted_databases.is_none()
}
