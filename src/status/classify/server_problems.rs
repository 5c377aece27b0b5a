//! Finds the conditions that a single server fails.

use super::problem_list::ProblemList;
use crate::host::{StartupStage, Supervisor, UnitActivity};
use crate::status::cluster_status::{BlockProduction, ConductorState};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{
    Backend, ConductorObservation, LocalServer, NoResponse, ServerObservation, StateCondition,
    Vantage,
};
use crate::status::problem::Cause;

/// The number of blocks that may still be on their way to a follower's op-node.
const MAX_GOSSIP_LAG: u64 = 2;

/// Adds the problems of every server.
pub(super) fn find(
    view: &ClusterView<'_>,
    production: BlockProduction,
    problems: &mut ProblemList,
) {
    for server in &view.observations.servers {
        for cause in server_causes(view, production, server) {
            problems.add(cause, server);
        }
    }
    for server in &view.observations.unidentified {
        for cause in unidentified_server_causes(view, production, server) {
            problems.add(cause, server);
        }
    }
}

/// Returns the problems of an op-conductor whose URL matches no member.
fn unidentified_server_causes(
    view: &ClusterView<'_>,
    production: BlockProduction,
    server: &ServerObservation,
) -> Vec<Cause> {
    let Some(response) = server.response() else {
        return Vec::new();
    };
    let mut causes = response_causes(view, production, server, response);
    if is_outside_membership(view, response) {
        // The leader sends nothing to a server that was removed.
        for cause in &mut causes {
            if *cause == Cause::NoLeaderContact {
                *cause = Cause::NotAMember;
            }
        }
    }
    causes
}

/// Returns whether `response` cannot come from a member, because every member responds at its own
/// address and names another leader than `response` does.
fn is_outside_membership(view: &ClusterView<'_>, response: &ConductorObservation) -> bool {
    view.observations.servers.iter().all(|server| {
        server
            .response()
            .is_some_and(|other| other.leader_id != response.leader_id)
    })
}

fn server_causes(
    view: &ClusterView<'_>,
    production: BlockProduction,
    server: &ServerObservation,
) -> Vec<Cause> {
    let mut causes = server.local.as_ref().map(host_causes).unwrap_or_default();
    let is_outsider = server.member.is_none() && view.is_membership_known();
    if is_outsider && (server.local.is_some() || server.response().is_some()) {
        causes.push(Cause::NotAMember);
    }

    // A nonvoter is needed neither for the quorum nor for a failover. Its failures count only on
    // its own host, but an override endangers the chain on any server.
    if is_outsider || (!server.is_voter() && server.local.is_none()) {
        if server.has_override() {
            causes.push(Cause::LeaderOverride);
        }
        return causes;
    }

    match server.response() {
        Some(response) => causes.extend(response_causes(view, production, server, response)),
        None => {
            causes.extend(backend_cause(view, server));
            causes.extend(silence_cause(view, server));
        }
    }
    causes
}

/// Returns what is wrong with the files of a local server.
fn host_causes(local: &LocalServer) -> Vec<Cause> {
    let mut causes = Vec::new();
    match &local.state {
        _ if local.deleted_databases.is_some() => causes.push(Cause::DatabasesDeleted),
        StateCondition::Missing => causes.push(Cause::NoState),
        StateCondition::Corrupt { message } => causes.push(Cause::CorruptState {
            detail: message.clone(),
        }),
        StateCondition::Unresponsive => causes.push(Cause::VolumeUnresponsive),
        StateCondition::Unknown | StateCondition::Present | StateCondition::Valid => {}
    }
    if local.is_disk_full {
        causes.push(Cause::DiskFull);
    }
    causes
}

/// Returns why a server's op-conductor does not respond, unless that is by design.
fn silence_cause(view: &ClusterView<'_>, server: &ServerObservation) -> Option<Cause> {
    if let Some(local) = &server.local {
        if let Some(freeze) = local.freeze {
            return Some(Cause::ConductorFrozen(freeze));
        }
        match (local.stage, &local.supervisor) {
            (StartupStage::WaitingForLock(holder), _) => {
                return Some(Cause::WaitingForLock { holder });
            }
            (StartupStage::Starting, _) => return Some(Cause::ConductorStarting),
            (StartupStage::Stopped, Supervisor::SystemdUnit(unit))
                if local.unit_activity == UnitActivity::Restarting =>
            {
                return Some(Cause::UnitFailing { unit: unit.clone() });
            }
            _ => {}
        }
    }
    match view.conductor_state(server) {
        ConductorState::Stopped => Some(Cause::ConductorStopped),
        ConductorState::Down => Some(Cause::ServerDown),
        ConductorState::Unreachable => Some(Cause::ServerUnreachable),
        ConductorState::RaftPortOpen | ConductorState::Active | ConductorState::Paused => None,
    }
}

/// Returns the problems that the responses of a server's op-conductor show.
fn response_causes(
    view: &ClusterView<'_>,
    production: BlockProduction,
    server: &ServerObservation,
    response: &ConductorObservation,
) -> Vec<Cause> {
    let mut causes = Vec::from_iter(backend_cause(view, server));
    if response.has_override {
        causes.push(Cause::LeaderOverride);
    } else if response.members.is_empty() {
        causes.push(Cause::NoState);
    } else if has_no_leader_contact(view, response) {
        causes.push(Cause::NoLeaderContact);
    }
    if response.is_stopped == Some(true) {
        causes.push(Cause::ConductorStopped);
    }
    if let Some(local) = server
        .local
        .as_ref()
        .filter(|local| local.waiting_pid.is_some())
    {
        causes.push(Cause::WaitingForLock { holder: local.pid });
    }

    // The remaining conditions concern a server's ability to take over, which a nonvoter never
    // does.
    if server.member.is_some() && !server.is_voter() {
        return causes;
    }
    let is_paused = response.is_paused == Some(true);
    if production == BlockProduction::External {
        if !is_paused {
            causes.push(Cause::ExternalSequencer);
        }
    } else if is_paused {
        causes.push(Cause::ConductorPaused);
    }
    if response.is_healthy == Some(false) {
        causes.extend(health_check_cause(view, server));
        causes.push(Cause::ServerUnhealthy);
    }
    causes
}

/// Returns whether a server fails to name the cluster's leader, although that leader is stable.
fn has_no_leader_contact(view: &ClusterView<'_>, response: &ConductorObservation) -> bool {
    let Some(leader) = view.leader else {
        return false;
    };
    !view.is_leadership_rotating()
        && !response.is_leader
        && response.leader_id.as_ref() != Some(&leader.id)
}

/// Returns which of a server's op-node and execution client fails.
fn backend_cause(view: &ClusterView<'_>, server: &ServerObservation) -> Option<Cause> {
    let is_remote = view.observations.vantage == Vantage::Remote || server.local.is_none();
    let op_node_failure = match &server.op_node {
        // An op-node's own port may be closed to this host. If its op-conductor is healthy or out
        // of reach too, a direct query that fails says nothing about the op-node.
        Backend::Failed(reason)
            if is_remote
                && server.op_node_rpc.is_some()
                && *reason != NoResponse::BackendError
                && server.is_healthy() != Some(false) =>
        {
            None
        }
        Backend::Failed(reason) => Some(reason),
        _ => None,
    };
    match (op_node_failure, &server.execution_client) {
        (_, Backend::Failed(NoResponse::Refused | NoResponse::BackendError)) => {
            Some(Cause::ExecutionClientDown)
        }
        (Some(NoResponse::Refused | NoResponse::BackendError), _) => Some(Cause::OpNodeDown),
        (Some(NoResponse::Timeout), _) | (_, Backend::Failed(NoResponse::Timeout)) => {
            Some(Cause::BackendUnresponsive)
        }
        _ => None,
    }
}

/// Repeats the health checks that concern one op-node. (op-conductor/health/monitor.go)
fn health_check_cause(view: &ClusterView<'_>, server: &ServerObservation) -> Option<Cause> {
    let op_node = server.op_node.status()?;
    let required_peers = server
        .local
        .as_ref()
        .and_then(|local| local.health_check.min_peer_count);
    // op-conductor requires at least one peer, whatever its flags are.
    let required = required_peers.unwrap_or(1);
    if let Some(connected) = op_node.peer_count.filter(|connected| *connected < required) {
        return Some(Cause::TooFewPeers {
            connected,
            required,
        });
    }
    let blocks = view.blocks_behind(server)?;
    (blocks > MAX_GOSSIP_LAG).then_some(Cause::OpNodeBehind { blocks })
}
