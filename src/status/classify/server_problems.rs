//! Finds the conditions that a single server fails.

use super::ProblemList;
use crate::host::{StartupStage, Supervisor, UnitActivity};
use crate::status::cluster_status::{BlockProduction, ConductorState};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{
    Backend, Branches, ChainProgress, ClientSync, ConductorObservation, Derivation, LocalServer,
    NoResponse, NodeApi, PortState, ServerObservation, StateCondition, Vantage,
};
use crate::status::problem::ProblemCause;

/// Adds the problems of every server.
pub(super) fn find(
    view: &ClusterView<'_>,
    production: BlockProduction,
    problems: &mut ProblemList,
) {
    for server in view.servers() {
        if let Some(conflict) = &server.address_conflict {
            problems.add(ProblemCause::RaftAddressConflict(conflict.clone()), server);
        }
        if let Some(address) = server.loopback_address {
            problems.add(ProblemCause::LoopbackAdvertised(address), server);
        }
        // op-conductor resolves the name only at its start, so a server that knows a leader may still
        // listen on an earlier address.
        if let Some(listener) = server.loopback_listener
            && let Some(response) = server.response()
            && response.leader_id.is_none()
        {
            problems.add(ProblemCause::RaftPortOnLoopback(listener.0), server);
        }
        if let Some(shared) = &server.shared_op_node {
            problems.add(ProblemCause::SharedOpNode(shared.clone()), server);
        }
        if server.has_wrong_url && !is_in_conflict(view, server) {
            problems.add(ProblemCause::WrongUrl, server);
        }
        if server.conductor == Err(NoResponse::OwnCluster) {
            problems.add(ProblemCause::OwnCluster, server);
        } else if server.is_in_other_cluster() {
            problems.add(ProblemCause::OtherCluster, server);
        }
    }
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

/// Returns whether `server` is on either side of an address conflict, or another server has its
/// op-node. Correct URLs then appear to lead to the wrong server.
fn is_in_conflict(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    let mut conflicts = view
        .servers()
        .filter_map(|other| other.address_conflict.as_ref());
    let mut shared_nodes = view
        .servers()
        .filter_map(|other| other.shared_op_node.as_ref());
    server.address_conflict.is_some()
        || conflicts.any(|conflict| conflict.owner == server.id)
        || shared_nodes.any(|shared| shared.other_id() == server.id)
}

/// Returns the problems of an op-conductor whose URL matches no member.
fn unidentified_server_causes(
    view: &ClusterView<'_>,
    production: BlockProduction,
    server: &ServerObservation,
) -> Vec<ProblemCause> {
    let Some(response) = server.response() else {
        return Vec::new();
    };
    let mut causes = response_causes(view, production, server, response);
    if is_outside_membership(view, response) {
        // The leader sends nothing to a server that was removed.
        for cause in &mut causes {
            if *cause == ProblemCause::NoLeaderContact {
                *cause = ProblemCause::NotAMember;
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
) -> Vec<ProblemCause> {
    let mut causes = server.local.as_ref().map(host_causes).unwrap_or_default();
    let is_outsider = server.member.is_none() && view.is_membership_known();
    // A listed server that is silent may have been removed. But the word of a sole member proves
    // nothing, because that server may have bootstrapped itself while the real cluster is down.
    let may_be_removed = server.local.is_none()
        && server.response().is_none()
        && view
            .servers()
            .filter(|other| other.member.is_some())
            .count()
            > 1;
    if is_outsider && !may_be_removed {
        causes.push(ProblemCause::NotAMember);
    }

    // A nonvoter is needed neither for the quorum nor for a failover. Its failures count only on
    // its own host, but an override endangers the chain on any server.
    if is_outsider || (server.member.is_some() && !server.may_be_voter() && server.local.is_none())
    {
        if server.has_override() {
            causes.push(ProblemCause::LeaderOverride);
        }
        return causes;
    }

    match server.response() {
        Some(response) => causes.extend(response_causes(view, production, server, response)),
        None => {
            causes.extend(backend_cause(view, server));
            causes.extend(silence_cause(view, server));
            // In a migration, its rollback and a recovery, the sequencer runs without op-conductor
            // on purpose, and must not be restarted.
            if !may_be_sequencing(view, server) {
                causes.extend(missing_flag_causes(server));
            }
        }
    }
    causes
}

/// Returns what is wrong with the files of a local server.
fn host_causes(local: &LocalServer) -> Vec<ProblemCause> {
    let mut causes = Vec::new();
    match &local.state {
        // A directory whose databases were deleted looks empty, but the process still has the
        // state.
        _ if local.deleted_databases.is_some() => causes.push(ProblemCause::DatabasesDeleted),
        StateCondition::Missing => causes.push(ProblemCause::NoState),
        StateCondition::Corrupt { message } => causes.push(ProblemCause::CorruptState {
            detail: message.clone(),
        }),
        StateCondition::Unresponsive => causes.push(ProblemCause::VolumeUnresponsive),
        StateCondition::Unknown | StateCondition::Present | StateCondition::Valid => {}
    }
    if local.is_disk_full {
        causes.push(ProblemCause::DiskFull);
    }
    causes
}

/// Returns why a server's op-conductor does not respond, unless that is by design.
fn silence_cause(view: &ClusterView<'_>, server: &ServerObservation) -> Option<ProblemCause> {
    if let Some(local) = &server.local {
        if let Some(freeze) = local.freeze {
            return Some(ProblemCause::ConductorFrozen(freeze));
        }
        match (local.stage, &local.supervisor) {
            (StartupStage::WaitingForLock(holder), _) => {
                return Some(ProblemCause::WaitingForLock { holder });
            }
            (StartupStage::PermissionDenied, _)
                if server.conductor == Err(NoResponse::NotQueried) =>
            {
                return Some(ProblemCause::ConductorOfOtherUser);
            }
            (StartupStage::Starting, _) => return Some(ProblemCause::ConductorStarting),
            (StartupStage::Stopped, Supervisor::SystemdUnit(unit))
                if local.unit_activity == UnitActivity::Restarting =>
            {
                return Some(ProblemCause::UnitFailing { unit: unit.clone() });
            }
            _ => {}
        }
    }
    match view.conductor_state(server) {
        ConductorState::Stopped => Some(ProblemCause::ConductorStopped),
        ConductorState::Down => Some(ProblemCause::ServerDown),
        ConductorState::Unreachable if is_rpc_address_unknown(view, server) => {
            Some(ProblemCause::RpcAddressUnknown)
        }
        ConductorState::Unreachable => Some(ProblemCause::ServerUnreachable),
        ConductorState::RaftPortOpen
        | ConductorState::Active
        | ConductorState::Paused
        | ConductorState::InOtherCluster
        | ConductorState::Unmanaged => None,
    }
}

/// Returns whether the silence of a member says nothing about it. If a member responds at the
/// user's URL, but none at its derived address, then the derived addresses are wrong.
fn is_rpc_address_unknown(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    let observations = view.observations;
    let are_guesses_wrong = observations
        .servers
        .iter()
        .all(|other| other.response().is_none())
        && observations
            .unidentified
            .iter()
            .any(|other| other.response().is_some());
    server.rpc.is_derived && (server.conductor == Err(NoResponse::NotQueried) || are_guesses_wrong)
}

/// Returns the problems that the responses of a server's op-conductor show.
fn response_causes(
    view: &ClusterView<'_>,
    production: BlockProduction,
    server: &ServerObservation,
    response: &ConductorObservation,
) -> Vec<ProblemCause> {
    let mut causes = Vec::from_iter(backend_cause(view, server));
    if response.has_override {
        causes.push(ProblemCause::LeaderOverride);
    } else if response.members.is_empty() {
        causes.push(ProblemCause::NoState);
    } else if let Some(address) = changed_address(view, server) {
        causes.push(ProblemCause::RaftAddressChanged { address });
    } else if has_no_leader_contact(view, response) {
        causes.push(ProblemCause::NoLeaderContact);
    } else if has_outdated_membership(view, server) {
        causes.push(ProblemCause::OutdatedMembership);
    }
    if response.is_stopped == Some(true) {
        causes.push(ProblemCause::ConductorStopped);
    }
    if let Some(local) = server
        .local
        .as_ref()
        .filter(|local| local.waiting_pid.is_some())
    {
        causes.push(ProblemCause::WaitingForLock { holder: local.pid });
    }

    // The remaining conditions concern a server's ability to take over, which a nonvoter never
    // does.
    if server.member.is_some() && !server.may_be_voter() {
        return causes;
    }
    let is_paused = response.is_paused == Some(true);
    if production == BlockProduction::External {
        if !is_paused {
            causes.push(ProblemCause::ExternalSequencer);
        }
    } else if is_paused {
        causes.push(ProblemCause::ConductorPaused);
    }
    // Followers connect to each other only in an election, so Raft does not notice this earlier.
    if matches!(
        server.raft_port,
        PortState::Refused | PortState::Unreachable
    ) {
        causes.push(ProblemCause::RaftPortUnreachable);
    }
    causes.extend(op_node_causes(view, server));
    if response.is_healthy == Some(false) {
        causes.push(ProblemCause::ServerUnhealthy);
    }
    causes
}

/// Returns the new Raft address of a server, if that explains why the server knows no leader.
fn changed_address(view: &ClusterView<'_>, server: &ServerObservation) -> Option<String> {
    let announced = server.announced_address.as_ref()?;
    let should_know_leader = view.leader.is_some() || view.responding_quorum().is_some();
    (should_know_leader && !view.is_leadership_rotating()).then(|| announced.as_str().to_owned())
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

/// Returns whether the leader lists a responding server as a voter, but the server itself does not.
fn has_outdated_membership(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    view.responding_leader().is_some() && server.is_voter() && !server.can_stand_for_election()
}

/// Returns which of a server's op-node and execution client fails.
fn backend_cause(view: &ClusterView<'_>, server: &ServerObservation) -> Option<ProblemCause> {
    let is_remote = view.observations.vantage == Vantage::Remote || server.local.is_none();
    let op_node_failure = match &server.op_node {
        // An op-node's own port may be closed to this host, and its op-conductor has not confirmed
        // the failure. That says nothing about the op-node, unless the health check fails too.
        Backend::Failed(reason)
            if is_remote
                && server.op_node_rpc.is_some()
                && !matches!(reason, NoResponse::BackendError | NoResponse::NoHead { .. })
                && server.is_healthy() != Some(false) =>
        {
            None
        }
        Backend::Failed(reason) => Some(reason),
        _ => None,
    };
    // The execution client comes first, because op-node depends on it and may fail with it.
    match (op_node_failure, &server.execution_client) {
        (_, Backend::Failed(NoResponse::Refused | NoResponse::BackendError)) => {
            Some(ProblemCause::ExecutionClientDown)
        }
        _ if is_client_syncing(view, server) => Some(ProblemCause::ExecutionClientSyncing),
        _ if server.is_client_behind() => Some(ProblemCause::ExecutionClientBehind),
        (Some(NoResponse::Refused | NoResponse::BackendError), _) => Some(ProblemCause::OpNodeDown),
        (Some(NoResponse::NoHead { .. }), _) => Some(ProblemCause::OpNodeWithoutHead),
        (Some(NoResponse::Timeout), _) | (_, Backend::Failed(NoResponse::Timeout)) => {
            Some(ProblemCause::BackendUnresponsive)
        }
        _ if server.client_sync == ClientSync::BehindChain && !view.is_forked() => {
            Some(ProblemCause::RecentBlockMissing)
        }
        _ if awaits_derivation(view, server) => Some(ProblemCause::DerivationNotStarted),
        _ => None,
    }
}

/// Returns whether the execution client of `server` is fetching missing blocks from its own peers.
///
/// Only with `--syncmode=execution-layer` does op-node keep up with the chain without its client.
/// (op-node/rollup/engine/engine_controller.go insertUnsafePayload) In a halt, a client that has
/// fallen behind after its first sync cannot be told from one that has lost blocks.
fn is_client_syncing(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    let Some(op_node) = server.op_node.status() else {
        return false;
    };
    if op_node.is_sequencing == Some(true) {
        return false;
    }
    let is_in_first_sync = op_node.derivation == Derivation::AwaitingClientSync;
    match server.client_sync {
        ClientSync::BehindOpNode => is_in_first_sync || keeps_up(view, server),
        ClientSync::Current | ClientSync::Unknown => is_in_first_sync && keeps_up(view, server),
        ClientSync::BehindChain => false,
    }
}

/// Returns whether the op-node of a standby follows the chain, but may be about to walk back to its
/// safe head.
fn awaits_derivation(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    server.op_node.status().is_some_and(|op_node| {
        op_node.derivation == Derivation::NotStarted && op_node.is_sequencing != Some(true)
    }) && keeps_up(view, server)
}

/// Returns whether the chain may be advancing, and the op-node of `server` is not seen to lag.
fn keeps_up(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    let may_chain_advance = matches!(
        view.observations.chain.progress,
        ChainProgress::Advancing | ChainProgress::Undecided
    );
    may_chain_advance && view.excessive_lag_seconds(server).is_none()
}

/// Returns whether a server's op-node may be sequencing. One without an admin API does not tell, so
/// it counts as stopped only if it follows the blocks of the leader.
fn may_be_sequencing(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    let follows_leader = view.is_leader_sequencing() == Some(true)
        && view.is_advancing()
        && view.observations.chain.branches == Branches::Same;
    server.is_sequencing().unwrap_or(!follows_leader)
}

/// Returns a cause for each flag that op-node lacks, and without which op-conductor exits at its
/// start. (op-conductor/conductor/service.go initSequencerControl)
pub(super) fn missing_flag_causes(server: &ServerObservation) -> Vec<ProblemCause> {
    let mut causes = Vec::new();
    let Some(op_node) = server.op_node.status() else {
        return causes;
    };
    if op_node.is_conductor_enabled == Some(false) {
        causes.push(ProblemCause::ConductorDisabled);
    }
    if op_node.missing_apis.contains(&NodeApi::Admin) {
        causes.push(ProblemCause::AdminApiMissing);
    }
    causes
}

/// Returns what keeps a server's op-node from taking over. op-conductor may call such a server
/// healthy, because it checks the flags only at its own start, and can tolerate hours of lag.
fn op_node_causes(view: &ClusterView<'_>, server: &ServerObservation) -> Vec<ProblemCause> {
    let mut causes = Vec::new();
    let Some(op_node) = server.op_node.status() else {
        return causes;
    };
    causes.extend(missing_flag_causes(server));
    // A health check that passes has used this API, so a gateway must be hiding it.
    if op_node.missing_apis.contains(&NodeApi::P2p) && server.is_healthy() == Some(false) {
        causes.push(ProblemCause::P2pDisabled);
    }

    // op-conductor requires at least one peer, whatever its flags are.
    // (op-conductor/conductor/config.go)
    let required = server
        .local
        .as_ref()
        .and_then(|local| local.health_check.min_peer_count)
        .unwrap_or(1);
    if let Some(connected) = op_node.peer_count.filter(|connected| *connected < required) {
        causes.push(ProblemCause::TooFewPeers {
            connected,
            required,
        });
    }
    if !view.is_forked()
        && let Some(seconds) = view.excessive_lag_seconds(server)
        && let Some(blocks) = view.blocks_behind(server)
    {
        causes.push(ProblemCause::OpNodeBehind { blocks, seconds });
    }
    causes
}
