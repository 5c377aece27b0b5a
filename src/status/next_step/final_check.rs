//! The check that every step must pass, whichever problem it was chosen for.
//!
//! In the state that a step leads to, at most one sequencer can publish, and it continues the
//! highest block that was seen. No sequencer is stopped for a replacement that cannot start, no
//! branch is chosen for the operator, and no change rests on a guess.
#![deny(clippy::wildcard_enum_match_arm)]

use std::slice;

use super::{Action, Runbook};
use crate::status::cluster_status::{BlockProduction, ClusterStatus};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{Branches, Identity, NodeApi, ServerKey, ServerObservation};

/// What an action does to the sequencers.
#[derive(Debug, Clone, Copy)]
enum SequencerEffect<'a> {
    None,
    /// These op-conductors no longer start or stop their sequencers.
    Pauses(&'a [ServerKey]),
    /// These op-conductors start or stop their sequencers, according to their role and health.
    Resumes(&'a [ServerKey]),
    /// This server's sequencer takes the place of the leader's.
    Starts(&'a ServerKey),
    /// Like `Starts`, after another op-conductor has been paused.
    PausesAndStarts {
        paused: &'a ServerKey,
        started: &'a ServerKey,
    },
    /// This server receives the leader's entries again, and can then become the leader.
    Reconnects(&'a ServerKey),
    /// Whichever server is the leader may start its sequencer.
    EnablesStart,
    /// Like `EnablesStart`, but data is lost without the action.
    Rescues,
    /// These sequencers stop, and the leader's continues.
    Stops(&'a [ServerKey]),
    /// Like `Stops`, after the operator has chosen the leader's branch.
    StopsByChoice(&'a [ServerKey]),
    /// These servers lose their overrides, and their op-nodes restart.
    ClearsOverride(&'a [ServerKey]),
    /// Every sequencer stops, and the operator then starts the leader's.
    StopsAllAndStarts,
}

impl<'a> SequencerEffect<'a> {
    /// The match is exhaustive, so that a new action does not compile until it is classified.
    fn from_action(action: &'a Action) -> SequencerEffect<'a> {
        match action {
            Action::PauseConductors { servers, .. } => SequencerEffect::Pauses(servers),
            Action::ResumeConductors { servers } => SequencerEffect::Resumes(servers),
            Action::TransferLeadership { target: server, .. }
            | Action::StartSequencer { server, .. }
            | Action::AbandonRaftBranch { server, .. } => SequencerEffect::Starts(server),
            Action::BreakTransferLoop { leader, target, .. } => SequencerEffect::PausesAndStarts {
                paused: leader,
                started: target,
            },
            Action::UpdateRaftAddress { server, .. } => SequencerEffect::Reconnects(server),
            Action::StopSequencers { servers } => SequencerEffect::Stops(servers),
            Action::AbandonOtherBranches { servers, .. } => SequencerEffect::StopsByChoice(servers),
            Action::ClearOverride { servers } => SequencerEffect::ClearsOverride(servers),
            Action::RestoreDeletedDatabases { .. } => SequencerEffect::Rescues,
            Action::ReplayBlocks { .. }
            | Action::PostClientHead { .. }
            | Action::FindMissingBlocks { .. }
            | Action::StartConductor { .. }
            | Action::RestartConductor { .. }
            | Action::RestartIdleLeader { .. }
            | Action::StartInitialLeader { .. }
            | Action::ReplaceServer { .. }
            | Action::CompareHeads { .. } => SequencerEffect::EnablesStart,
            Action::FollowRunbook(runbook) => match runbook {
                Runbook::ManualStart | Runbook::ReplayBlocks | Runbook::LoopbackListener => {
                    SequencerEffect::EnablesStart
                }
                Runbook::ReturnToRaft => SequencerEffect::StopsAllAndStarts,
                Runbook::ChainHalted
                | Runbook::ChangeMembership
                | Runbook::Upgrade
                | Runbook::RevealVersion
                | Runbook::AddAgain
                | Runbook::ChangeAddress
                | Runbook::AddressConflict
                | Runbook::LoopbackAddress
                | Runbook::RecoverAddresses
                | Runbook::LeaveOtherCluster
                | Runbook::ServerWithoutState
                | Runbook::DisasterRecovery => SequencerEffect::None,
            },
            Action::RestoreQuorum { .. }
            | Action::KeepPaused
            | Action::KeepOverride { .. }
            | Action::ChooseBranch
            | Action::CheckUrls { .. }
            | Action::KeepRunning { .. }
            | Action::WaitForCatchUp { .. }
            | Action::WatchCluster
            | Action::CheckLeaderLog { .. }
            | Action::RunStatusOn { .. }
            | Action::CheckLink { .. }
            | Action::BringBackVoters { .. }
            | Action::AskOtherOperator { .. }
            | Action::RunStatusAsRoot
            | Action::CheckReachability { .. }
            | Action::CheckCertificate { .. }
            | Action::CheckRaftConnectivity { .. }
            | Action::CheckDependency { .. }
            | Action::ReadConductorLog { .. }
            | Action::VerifyStateFiles { .. }
            | Action::FreeSpace { .. }
            | Action::CheckVolume { .. }
            | Action::CheckLogWrites { .. }
            | Action::CheckLockHolder { .. }
            | Action::ExposeOpNode => SequencerEffect::None,
        }
    }
}

/// Returns whether a sequencer may start as a result of `action`.
pub(super) fn can_start_sequencer(action: &Action) -> bool {
    match SequencerEffect::from_action(action) {
        SequencerEffect::Resumes(_)
        | SequencerEffect::Starts(_)
        | SequencerEffect::PausesAndStarts { .. }
        | SequencerEffect::Reconnects(_)
        | SequencerEffect::EnablesStart
        | SequencerEffect::Rescues
        | SequencerEffect::StopsAllAndStarts => true,
        SequencerEffect::None
        | SequencerEffect::Pauses(_)
        | SequencerEffect::Stops(_)
        | SequencerEffect::StopsByChoice(_)
        | SequencerEffect::ClearsOverride(_) => false,
    }
}

/// Returns whether the state that `action` leads to is safe, according to all that was seen.
pub(crate) fn is_safe(view: &ClusterView<'_>, status: &ClusterStatus, action: &Action) -> bool {
    let is_safe = is_effect_safe(view, status, SequencerEffect::from_action(action));
    if !is_safe {
        log::debug!("the final check rejects {action:?}");
    }
    is_safe
}

fn is_effect_safe(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    effect: SequencerEffect<'_>,
) -> bool {
    // No sequencer may start beside one that Raft does not control. In a fork, a start would choose
    // a branch for the operator. Old blocks that are still arriving may be such a sequencer's.
    let may_start = status.production != BlockProduction::External
        && view.publishers_outside_raft().is_empty()
        && !view.is_forked()
        && !view.is_syncing();
    match effect {
        // A rescue is never withheld, but it needs the same confirmation as any other start.
        SequencerEffect::None | SequencerEffect::Rescues => true,
        SequencerEffect::EnablesStart => may_start,
        // A pause stops no sequencer, but keeps one from starting. That would prolong a halt which
        // is about to end, as when the new leader is still importing the blocks of the old one.
        SequencerEffect::Pauses(keys) => {
            let awaits_no_start =
                status.production == BlockProduction::External || view.is_stalled();
            awaits_no_start && holds_for_all(view, keys, |_| true)
        }
        SequencerEffect::Resumes(keys) => {
            let only_stops =
                deposed_sequencer(view, status).is_some_and(|server| keys == [server.key()]);
            (may_start || only_stops)
                && holds_for_all(view, keys, |server| can_resume(view, status, server))
        }
        SequencerEffect::Starts(key) => {
            may_start
                && holds_for_all(view, slice::from_ref(key), |server| {
                    can_start_alone(view, status, server)
                })
        }
        // A paused op-conductor would not stop its sequencer.
        SequencerEffect::PausesAndStarts { paused, started } => {
            may_start
                && status.production == BlockProduction::Halted
                && holds_for_all(view, slice::from_ref(paused), |server| {
                    server.is_sequencing() != Some(true)
                })
                && holds_for_all(view, slice::from_ref(started), |server| {
                    can_start_alone(view, status, server)
                })
        }
        SequencerEffect::Reconnects(key) => {
            // If every voter is paused, as on a standby site, no sequencer can start.
            let are_all_paused = view.voters().all(|server| server.is_paused() == Some(true));
            (may_start || are_all_paused)
                && holds_for_all(view, slice::from_ref(key), |server| {
                    server.identity == Identity::Confirmed
                })
        }
        SequencerEffect::Stops(keys) => holds_for_all(view, keys, |server| can_stop(view, server)),
        SequencerEffect::StopsByChoice(keys) => holds_for_all(view, keys, |server| {
            does_leader_continue_without(view, server)
        }),
        // The restart of op-node stops its sequencer, so the chain must not depend on that one.
        SequencerEffect::ClearsOverride(keys) => {
            holds_for_all(view, keys, |server| match server.is_sequencing() {
                Some(is_sequencing) => !is_sequencing,
                None => does_leader_continue_without(view, server),
            })
        }
        SequencerEffect::StopsAllAndStarts => {
            can_raft_commit(view) && !view.is_forked() && does_chain_survive_resume(view, status)
        }
    }
}

/// Returns the follower whose sequencer is still active after an election during a pause, if that
/// has halted the chain.
///
/// No RPC method shows whether its op-node bypasses Raft, so no other sequencer may start yet.
/// Resuming this server alone stops its sequencer. (op-conductor/conductor/service.go `action`)
pub(crate) fn deposed_sequencer<'a>(
    view: &ClusterView<'a>,
    status: &ClusterStatus,
) -> Option<&'a ServerObservation> {
    let leader = view.responding_leader()?;
    let [server] = view.publishers_outside_raft()[..] else {
        return None;
    };
    let is_leader_waiting = leader.is_paused() == Some(true)
        && leader.is_sequencing() == Some(false)
        && !view.is_behind(leader);
    let obeys_conductor =
        !server.has_override() && server.op_node.status()?.is_conductor_enabled != Some(false);
    let is_deposed = status.production == BlockProduction::Halted
        && !view.is_forked()
        && server.is_paused() == Some(true);
    (is_deposed && obeys_conductor && is_leader_waiting).then_some(server)
}

/// Returns whether each of the servers meets `condition`, is known to be at its address, and may be
/// changed from here.
fn holds_for_all(
    view: &ClusterView<'_>,
    keys: &[ServerKey],
    condition: impl Fn(&ServerObservation) -> bool,
) -> bool {
    keys.iter().all(|key| {
        view.observations.find(key).is_some_and(|server| {
            server.identity != Identity::Guessed
                && !server.has_wrong_url
                && !server.is_unmanaged
                && condition(server)
        })
    })
}

/// Returns whether stopping a follower's sequencer neither halts the chain nor chooses a branch.
fn can_stop(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    let is_one_branch = view.observations.chain.branches == Branches::Same;
    let is_idle = !view.can_publish(server)
        && server
            .op_node
            .status()
            .is_some_and(|op_node| !op_node.has_advanced);
    view.leader.is_some_and(|leader| !view.is_behind(leader))
        && does_leader_continue_without(view, server)
        && (is_one_branch || is_idle)
}

/// Returns whether resuming an op-conductor neither abandons blocks nor halts a running chain.
fn can_resume(view: &ClusterView<'_>, status: &ClusterStatus, server: &ServerObservation) -> bool {
    // This op-conductor would start and stop the sequencer of another server.
    if server.shared_op_node.is_some() {
        return false;
    }
    if view.is_leader_sequencing() != Some(true) {
        // The server may start on its own head, if Raft lacks the later blocks too.
        return !view.is_behind(server);
    }
    if view.may_leader_extend_shorter_branch() {
        return false;
    }
    // A follower stops its sequencer as soon as it is resumed.
    if !view.is_leader(server) {
        return server.is_sequencing() != Some(true) || can_stop(view, server);
    }
    does_chain_survive_resume(view, status)
}

/// Returns whether a running chain continues once the leader is resumed. An unhealthy leader then
/// stops its sequencer, so another voter must be ready.
fn does_chain_survive_resume(view: &ClusterView<'_>, status: &ClusterStatus) -> bool {
    let stops_chain =
        view.is_advancing() && view.leader.and_then(ServerObservation::is_healthy) == Some(false);
    !stops_chain || status.quorum.is_some_and(|quorum| quorum.ready > 0)
}

/// Returns whether a server can start its sequencer on the highest head, as the only one.
fn can_start_alone(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    server: &ServerObservation,
) -> bool {
    // The former leader stops its sequencer only if it is not paused, and has the API to do so.
    let keeps_old_sequencer = view.leader.is_some_and(|leader| {
        let lacks_admin_api = leader
            .op_node
            .status()
            .is_some_and(|op_node| op_node.missing_apis.contains(&NodeApi::Admin));
        let is_paused = leader.is_paused() != Some(false);
        (lacks_admin_api && view.is_advancing())
            || (is_paused && leader.is_sequencing() == Some(true))
    });
    let is_op_node_usable = match server.op_node.status() {
        Some(op_node) => {
            op_node.is_conductor_enabled != Some(false)
                && !op_node.missing_apis.contains(&NodeApi::Admin)
                && !server.has_failed_backend()
        }
        // An attempt can do no harm in a halt. A chain that is merely not seen to advance may be
        // running.
        None => status.production == BlockProduction::Halted,
    };
    server.identity == Identity::Confirmed
        && is_op_node_usable
        && !view.is_behind(server)
        && !keeps_old_sequencer
}

fn does_leader_continue_without(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    view.leader.is_some_and(|leader| {
        leader.id != server.id
            && leader.is_sequencing() == Some(true)
            && !leader.has_failed_backend()
            && !leader.has_wrong_url
            && !view.may_use_leaders_op_node(server)
    })
}

/// Returns whether Raft has a leader. Overrides hide it, if a quorum of the voters has one.
pub(super) fn can_raft_commit(view: &ClusterView<'_>) -> bool {
    view.has_leader()
        || view.voters().filter(|server| server.has_override()).count() >= view.quorum()
}
