//! Chooses the one step that `status` recommends.
//!
//! The problems are tried in their order, which puts the most likely root cause first.
//! [`actions_for`] lists the candidates for each problem, and the step is the first candidate that
//! passes the [`final_check`].
//!
//! A step that changes something is chosen only if its precondition was observed in this run. No
//! step depends on an earlier one, because the operator runs `status` again after each.
//!
//! A `member` command is preferred to curl whenever it would succeed.
//!
//! A timeout can be the fault of the operator's own link. If a remote server reports itself as
//! healthy and the chain is not halted, the step for a timeout is therefore to run `status` on that
//! server's host.
//!
//! op-conductor exits at its start if op-node lacks `--conductor.enabled` or `--rpc.enable-admin`.
//! If that op-node may be sequencing, no restart is advised, because a migration and a recovery run
//! a sequencer without op-conductor on purpose.

mod action;
mod failed_servers;
mod final_check;
mod leadership;
mod syncing;
#[cfg(test)]
mod tests;
mod waiting;

pub(crate) use action::{Action, Dependency, KeepRunningReason, PauseReason, Runbook};
use failed_servers::{
    before_restoring_quorum, check_certificates, check_election, inspect_absent_server,
    repair_servers, update_raft_address,
};
use final_check::{can_raft_commit, can_start_sequencer};
pub(crate) use final_check::{deposed_sequencer, is_safe};
use leadership::{
    break_transfer_loop, repair_dependency, replace_idle_leader, replace_unhealthy_leader,
    restart_sequencing, transfer,
};
pub(crate) use leadership::{may_be_blocked_leader, successors};
use syncing::{bypass_or_await_sync, supply_first_block};
pub(crate) use waiting::{WaitReason, reason_to_wait};

use super::classify::classify;
use super::cluster_status::{BlockProduction, ClusterStatus, State};
use super::cluster_view::{ClusterView, server_keys};
use super::observation::{
    Backend, Branches, LogRelation, Observations, Pace, ServerKey, ServerObservation,
};
use super::problem::{Problem, ProblemCause, Scope};
use super::versions::ReportedVersion;
use crate::host::{StartupStage, Supervisor};

/// The condition for starting a sequencer. Another site whose blocks do not arrive cannot
/// be detected from here.
pub(crate) const NO_OTHER_SEQUENCER: &str =
    "no other sequencer is active for this chain (another site, or a handover in progress)";

/// The way out of a halt whose leader keeps the leadership but commits nothing. No query shows the
/// cause, which is a transfer that is blocked inside Raft, or a hung volume.
pub(crate) const UNBLOCK_LEADER: &str = "follow `explain \"End a blocked transfer\"`, which says \
    when to stop a faulty follower, and when to kill the leader's op-conductor";

/// An action that has passed the final check.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ChosenStep {
    pub action: Action,
    /// Whether the operator must first confirm that no other sequencer is active. This is set for
    /// every action that can start a sequencer, unless the leader is seen to produce the blocks.
    pub needs_confirmation: bool,
}

/// Returns the recommended step, or `None` if the cluster is healthy. `status` must be the
/// classification of `observations`.
pub(crate) fn choose_next_step(
    observations: &Observations,
    status: &ClusterStatus,
) -> Option<ChosenStep> {
    debug_assert_eq!(*status, classify(observations));
    if status.state == State::Healthy {
        return None;
    }
    let view = ClusterView::new(observations);
    let action = status
        .problems
        .iter()
        .filter(|problem| !is_irrelevant(&view, problem))
        .flat_map(|problem| actions_for(&view, status, problem))
        .filter(|action| {
            is_safe(&view, status, action) && !is_left_to_other_operator(&view, action)
        })
        // A fault of the cluster comes before one that may be the observer's own.
        .min_by_key(|action| matches!(action, Action::CheckLink { .. }))
        .unwrap_or_else(|| action_without_cause(&view, status));
    let action = inspect_absent_server(&view, &action).unwrap_or(action);
    // These two kinds of action change nothing, so they pass the check too.
    debug_assert!(is_safe(&view, status, &action));

    Some(ChosenStep {
        // A sequencer at another site cannot be seen from here, so the operator must rule it out.
        needs_confirmation: can_start_sequencer(&action) && !is_leader_producing(&view, status),
        action,
    })
}

/// Returns whether solving `problem` would lead away from what the cluster needs now.
fn is_irrelevant(view: &ClusterView<'_>, problem: &Problem) -> bool {
    // The old sequencer joins the cluster only after the handover, and must not restart before it.
    let is_about_old_sequencer = view
        .sequencer_before_handover()
        .is_some_and(|sequencer| problem.servers == [sequencer.key()] && !view.is_forked());
    is_about_old_sequencer || view.is_about_dead_minority(problem)
}

/// Returns whether `action` could start a sequencer while another operator's server leads. Nothing
/// then shows what that server does. Only the rescue of deleted databases cannot wait.
fn is_left_to_other_operator(view: &ClusterView<'_>, action: &Action) -> bool {
    view.unmanaged_leader().is_some()
        && can_start_sequencer(action)
        && !matches!(action, Action::RestoreDeletedDatabases { .. })
}

/// Returns whether the new blocks are known to be the leader's. If the leader has a problem that
/// can halt its sequencer, they may come from a sequencer outside the cluster.
pub(crate) fn is_leader_producing(view: &ClusterView<'_>, status: &ClusterStatus) -> bool {
    let Some(leader) = view.leader else {
        return false;
    };
    let may_be_stuck = status
        .problems
        .iter()
        .any(|problem| problem.cause.scope() == Scope::Server && problem.affects(leader));
    status.production == BlockProduction::Producing
        && view.is_leader_sequencing() == Some(true)
        && !may_be_stuck
}

/// Returns whether there is no leader, and the voters with a valid Raft address are not a quorum.
fn do_addresses_prevent_election(view: &ClusterView<'_>, status: &ClusterStatus) -> bool {
    let valid = view.voters().filter(|voter| {
        let mut problems = status.problems.iter();
        !problems.any(|problem| problem.cause.is_invalid_raft_address() && problem.affects(voter))
    });
    view.leader.is_none() && valid.count() < view.quorum()
}

/// Returns the actions that may solve a problem, with the best one first. There is none if a later
/// problem has a more useful one.
#[deny(clippy::wildcard_enum_match_arm)]
fn actions_for(view: &ClusterView<'_>, status: &ClusterStatus, problem: &Problem) -> Vec<Action> {
    let affected: Vec<_> = view
        .servers()
        .filter(|server| problem.affects(server))
        .collect();
    let servers = server_keys(&affected);
    match &problem.cause {
        ProblemCause::MultipleSequencers | ProblemCause::FollowerSequencing => {
            stop_extra_sequencers(view, &affected)
        }
        ProblemCause::WrongUrl | ProblemCause::RpcAddressUnknown => {
            vec![Action::CheckUrls { servers }]
        }
        ProblemCause::ChainForked { .. } => vec![Action::ChooseBranch],
        ProblemCause::OwnCluster | ProblemCause::OtherCluster => {
            vec![Action::FollowRunbook(Runbook::LeaveOtherCluster)]
        }
        ProblemCause::ExternalSequencer => vec![Action::PauseConductors {
            servers,
            reason: PauseReason::ExternalSequencer,
        }],
        // The final check rejects the first candidate if the chain may depend on the override.
        ProblemCause::LeaderOverride => vec![
            Action::ClearOverride {
                servers: servers.clone(),
            },
            return_to_raft(view, servers),
        ],
        ProblemCause::ConductorDisabled
            if affected.iter().any(|server| view.can_publish(server)) =>
        {
            vec![return_to_raft(view, servers)]
        }
        // Only a leader can change an address, and the return of a silent voter may bring one.
        ProblemCause::WrongRaftAddress | ProblemCause::RaftAddressChanged { .. }
            if view.leader.is_none() && view.voters().any(|server| server.response().is_none()) =>
        {
            Vec::new()
        }
        ProblemCause::WrongRaftAddress if do_addresses_prevent_election(view, status) => {
            vec![Action::FollowRunbook(Runbook::RecoverAddresses)]
        }
        ProblemCause::WrongRaftAddress => vec![Action::FollowRunbook(Runbook::ChangeAddress)],
        ProblemCause::RaftAddressConflict(_) => {
            vec![Action::FollowRunbook(Runbook::AddressConflict)]
        }
        ProblemCause::RaftPortOnLoopback(_) => {
            vec![Action::FollowRunbook(Runbook::LoopbackListener)]
        }
        // The repair must not hide the steps that end a halt, or that find out whether there is one.
        ProblemCause::LoopbackAdvertised(_) => match status.production {
            BlockProduction::Halted | BlockProduction::Unknown => Vec::new(),
            BlockProduction::Producing
            | BlockProduction::External
            | BlockProduction::BeforeGenesis { .. } => {
                vec![Action::FollowRunbook(Runbook::LoopbackAddress)]
            }
        },
        ProblemCause::SharedOpNode(_) => {
            repair_dependency(view, status, &affected, Dependency::OpNodeUrl)
        }
        ProblemCause::RaftAddressChanged { .. } => update_raft_address(view, &affected),
        ProblemCause::RaftAheadOfChain { .. } => {
            let replay = affected.iter().find_map(|server| replay_blocks(server));
            let search = || {
                affected
                    .iter()
                    .find_map(|server| find_missing_blocks(server))
            };
            let action = replay.or_else(search);
            vec![action.unwrap_or(Action::FollowRunbook(Runbook::ManualStart))]
        }
        ProblemCause::LogBehindChain { .. }
            if affected.iter().all(|server| view.is_log_stalled(server)) =>
        {
            Vec::from_iter(
                servers
                    .into_iter()
                    .next()
                    .map(|server| Action::CheckLogWrites { server }),
            )
        }
        ProblemCause::RaftOnOtherBranch { .. }
        | ProblemCause::RaftBypassed { .. }
        | ProblemCause::NoUnsafeHead
        | ProblemCause::LogBehindChain { .. } => vec![
            reconcile_log(view, &affected),
            Action::FollowRunbook(Runbook::ChainHalted),
        ],
        ProblemCause::ConductorPaused => resume_conductors(view, status, &affected),
        ProblemCause::CatchingUp { .. } => {
            Vec::from_iter(view.leader.map(|leader| Action::WaitForCatchUp {
                leader: leader.key(),
            }))
        }
        ProblemCause::FallingBehind { .. } => match view.leader {
            Some(leader) => repair_dependency(view, status, &[leader], Dependency::BlockBuilding),
            None => Vec::new(),
        },
        ProblemCause::LeaderNotSequencing => restart_sequencing(view, status),
        ProblemCause::ServerUnhealthy => {
            let mut actions = replace_unhealthy_leader(view, status);
            // A halt makes every server unhealthy.
            if !view.is_stalled() {
                actions.push(inspect_servers(&affected));
            }
            actions
        }
        ProblemCause::NoLeaderContact | ProblemCause::MultipleLeaders => {
            vec![Action::CheckRaftConnectivity {
                servers,
                leader: view.leader.map(ServerObservation::key),
            }]
        }
        ProblemCause::OutdatedMembership => vec![Action::FollowRunbook(Runbook::AddAgain)],
        ProblemCause::RaftPortUnreachable => vec![Action::CheckRaftConnectivity {
            servers,
            leader: None,
        }],
        ProblemCause::LeadershipRotating => {
            let mut actions = replace_unhealthy_leader(view, status);
            let responding = view.voters().filter(|server| server.response().is_some());
            actions.push(inspect_servers(&Vec::from_iter(responding)));
            actions
        }
        ProblemCause::TransferLoop => break_transfer_loop(view, status, &affected),
        ProblemCause::TransferStuck => replace_idle_leader(view, status),
        ProblemCause::WaitingForInitialLeader => match affected[..] {
            [server] if server.local.is_some() => Vec::from_iter(repair_servers(
                view,
                status,
                &ProblemCause::ServerDown,
                &affected,
            )),
            _ => vec![Action::StartInitialLeader { servers }],
        },
        ProblemCause::NoLeader { .. } => Vec::from_iter(check_election(view)),
        ProblemCause::NotAMember | ProblemCause::MembershipMismatch => {
            vec![Action::FollowRunbook(Runbook::ChangeMembership)]
        }
        ProblemCause::UnexpectedVersion(mismatch) => {
            let runbook = if matches!(mismatch.reported, ReportedVersion::Known(_)) {
                Runbook::Upgrade
            } else {
                Runbook::RevealVersion
            };
            vec![Action::FollowRunbook(runbook)]
        }
        ProblemCause::ProxyDisabled => vec![Action::ExposeOpNode],
        ProblemCause::UnmanagedLeader => vec![Action::AskOtherOperator { servers }],
        ProblemCause::Intermittent { .. } => vec![Action::WatchCluster],
        // A halt is only a symptom. If no problem explains it, `action_without_cause` decides.
        ProblemCause::ChainHalted { .. } => Vec::new(),
        ProblemCause::ExecutionClientDown => {
            repair_dependency(view, status, &affected, Dependency::ExecutionClient)
        }
        ProblemCause::ExecutionClientBehind => {
            replay_or_repair(view, status, &affected, Dependency::ClientHead)
        }
        ProblemCause::ExecutionClientSyncing => bypass_or_await_sync(view, status, &affected),
        // Only a follower's op-node is hidden, and its lag does not explain a halt.
        ProblemCause::RecentBlockMissing if view.is_stalled() => Vec::new(),
        ProblemCause::RecentBlockMissing => {
            repair_dependency(view, status, &affected, Dependency::RecentBlocks)
        }
        ProblemCause::OpNodeWithoutHead if !view.is_advancing() => {
            supply_first_block(view, status, &affected)
        }
        ProblemCause::OpNodeDown | ProblemCause::OpNodeWithoutHead => {
            repair_dependency(view, status, &affected, Dependency::OpNode)
        }
        ProblemCause::ConductorStarting => {
            repair_dependency(view, status, &affected, Dependency::ConductorStartup)
        }
        ProblemCause::BackendUnresponsive => examine_timeouts(view, status, &affected),
        ProblemCause::ConductorDisabled
        | ProblemCause::AdminApiMissing
        | ProblemCause::P2pDisabled => {
            repair_dependency(view, status, &affected, Dependency::OpNodeFlags)
        }
        // The next L1 block either starts derivation, or shows that op-node never derives.
        ProblemCause::L1Stalled { .. } | ProblemCause::DerivationNotStarted => {
            repair_dependency(view, status, &affected, Dependency::L1)
        }
        ProblemCause::TooFewPeers { .. } => {
            repair_dependency(view, status, &affected, Dependency::Peers)
        }
        ProblemCause::SafeHeadStalled { .. } => {
            repair_dependency(view, status, &affected, Dependency::Batcher)
        }
        ProblemCause::BlocksNotPropagating => {
            repair_dependency(view, status, &affected, Dependency::BlockGossip)
        }
        ProblemCause::GossipMissing => vec![Action::CheckDependency {
            servers,
            dependency: Dependency::BlockReception,
        }],
        ProblemCause::OpNodeBehind { .. } => match isolated_server_with_head(view, status) {
            Some((source, dependency)) => repair_dependency(view, status, &[source], dependency),
            None => repair_dependency(view, status, &affected, Dependency::BlockImport),
        },
        ProblemCause::ServerDown | ProblemCause::ServerUnreachable => {
            let mut actions = Vec::from_iter(before_restoring_quorum(view, status));
            actions.extend(repair_servers(view, status, &problem.cause, &affected));
            actions
        }
        ProblemCause::DatabasesDeleted
        | ProblemCause::VolumeUnresponsive
        | ProblemCause::DiskFull
        | ProblemCause::CorruptState { .. }
        | ProblemCause::NoState
        | ProblemCause::WaitingForLock { .. }
        | ProblemCause::UnitFailing { .. }
        | ProblemCause::ConductorStopped
        | ProblemCause::ConductorOfOtherUser
        | ProblemCause::ConductorFrozen(_) => {
            Vec::from_iter(repair_servers(view, status, &problem.cause, &affected))
        }
    }
}

/// Returns the actions for servers whose backends time out.
///
/// A link that drops large packets lets op-conductor's short responses through, but not those of its
/// backends. Unless the chain stalls, a remote server that calls itself healthy is therefore
/// believed. If its health check hangs too, only its own host shows that.
fn examine_timeouts(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    affected: &[&ServerObservation],
) -> Vec<Action> {
    let mut faulty = affected.to_vec();
    if !view.is_stalled() {
        faulty.retain(|server| server.local.is_some() || server.is_healthy() != Some(true));
    }
    if faulty.is_empty() {
        return vec![Action::CheckLink {
            servers: server_keys(affected),
        }];
    }
    repair_dependency(view, status, &faulty, Dependency::OpNodeOrExecutionClient)
}

/// Returns the only server that has the head of a stalled chain, and the reason why it has no
/// peers, if it has none. The others are then behind because it cannot send them its blocks.
fn isolated_server_with_head<'a>(
    view: &ClusterView<'a>,
    status: &ClusterStatus,
) -> Option<(&'a ServerObservation, Dependency)> {
    let mut with_head = view
        .servers()
        .filter(|server| view.blocks_behind(server) == Some(0));
    let (Some(server), None) = (with_head.next(), with_head.next()) else {
        return None;
    };
    let mut problems = status
        .problems
        .iter()
        .filter(|problem| problem.affects(server));
    let dependency = problems.find_map(|problem| match problem.cause {
        ProblemCause::TooFewPeers { .. } => Some(Dependency::Peers),
        ProblemCause::P2pDisabled => Some(Dependency::OpNodeFlags),
        _ => None,
    })?;
    view.is_stalled().then_some((server, dependency))
}

/// Returns the action for a cluster that is not healthy, but has no problem with a known fix.
fn action_without_cause(view: &ClusterView<'_>, status: &ClusterStatus) -> Action {
    if view.observations.is_empty() {
        let servers = Vec::from_iter(view.servers());
        return check_certificates(&servers).unwrap_or(Action::CheckReachability {
            servers: server_keys(&servers),
            is_quorum_at_risk: false,
        });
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
    let unmanaged: Vec<_> = view.voters().filter(|server| server.is_unmanaged).collect();
    if !unmanaged.is_empty() && !view.is_quorum_up() {
        return Action::AskOtherOperator {
            servers: server_keys(&unmanaged),
        };
    }
    let is_sequencer_stuck =
        status.production == BlockProduction::Halted && view.is_leader_sequencing() == Some(true);
    match view.leader {
        Some(leader) if is_sequencer_stuck => Action::CheckDependency {
            servers: vec![leader.key()],
            dependency: Dependency::BlockCommit,
        },
        Some(leader) => inspect_servers(&[leader]),
        None => Action::FollowRunbook(Runbook::ChainHalted),
    }
}

/// Returns where to find out more about servers whose problem has no visible cause.
fn inspect_servers(servers: &[&ServerObservation]) -> Action {
    match servers.iter().find(|server| server.local.is_some()) {
        Some(server) => read_conductor_log(server),
        None if servers.iter().all(|server| server.is_unmanaged) && !servers.is_empty() => {
            Action::AskOtherOperator {
                servers: server_keys(servers),
            }
        }
        None => Action::RunStatusOn {
            servers: server_keys(servers),
        },
    }
}

fn read_conductor_log(server: &ServerObservation) -> Action {
    let unit = match server.local.as_ref().map(|local| &local.supervisor) {
        Some(Supervisor::SystemdUnit(unit)) => Some(unit.clone()),
        _ => None,
    };
    Action::ReadConductorLog {
        servers: vec![server.key()],
        unit,
    }
}

// Sequencers that run beside the leader's, or outside Raft.

/// Returns the ways to get back to a single sequencer, which is the leader's.
fn stop_extra_sequencers(view: &ClusterView<'_>, sequencers: &[&ServerObservation]) -> Vec<Action> {
    // A call to the leader's op-node would stop the only sequencer.
    if let Some(server) = sequencers
        .iter()
        .find(|server| view.may_use_leaders_op_node(server))
    {
        return vec![Action::CheckDependency {
            servers: vec![server.key()],
            dependency: Dependency::OpNodeUrl,
        }];
    }
    let mut actions = Vec::new();
    if let Some(leader) = view.leader {
        // The one sequencer that was seen may be the only one. The leader's host shows whether the
        // leader sequences too.
        if leader.is_sequencing().is_none() && leader.local.is_none() && sequencers.len() == 1 {
            return vec![inspect_servers(&[leader])];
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
            servers: server_keys(&others),
        });
        // An override was set to serve the users, so the leader's branch is the unlikely choice.
        if view.observations.chain.branches != Branches::Same
            && !others.iter().any(|server| server.has_override())
        {
            actions.push(Action::AbandonOtherBranches {
                servers: server_keys(&others),
                leader: leader.key(),
            });
        }
    }
    actions.push(Action::FollowRunbook(Runbook::ReturnToRaft));
    if sequencers.len() > 1 {
        actions.push(Action::ChooseBranch);
    }
    actions
}

/// Returns the action for `servers` that bypass Raft, which they must do until it has a leader.
fn return_to_raft(view: &ClusterView<'_>, servers: Vec<ServerKey>) -> Action {
    if can_raft_commit(view) {
        Action::FollowRunbook(Runbook::ReturnToRaft)
    } else {
        Action::KeepOverride { servers }
    }
}

// A Raft log that disagrees with the chain.

/// Replays the blocks that the execution client of a local server lacks, unless `replay` is known
/// to refuse that.
fn replay_blocks(server: &ServerObservation) -> Option<Action> {
    let log = server.local.as_ref()?.log?;
    let comparison = log.comparison?;
    let may_have_blocks = matches!(
        comparison.relation,
        LogRelation::Ahead | LogRelation::AheadWithGap { last_missing: None }
    );
    let first_block = comparison.head.number.checked_add(1)?;
    let last_block = log.last_block?.number;
    // The log may have been compared with the head of another server.
    let is_own_head = server.client_head == Some(comparison.head)
        || server.op_node.status()?.unsafe_head == comparison.head && !server.is_client_behind();
    // op-conductor posts a single missing block itself.
    let is_useful = first_block < last_block && server.is_sequencing() != Some(true);
    (may_have_blocks && is_own_head && is_useful).then(|| Action::ReplayBlocks {
        server: server.key(),
        first_block,
        last_block,
    })
}

/// Names the blocks that a local server has neither in its execution client nor in any source.
fn find_missing_blocks(server: &ServerObservation) -> Option<Action> {
    let comparison = server.local.as_ref()?.log?.comparison?;
    match comparison.relation {
        LogRelation::AheadWithGap {
            last_missing: Some(last_block),
        } => Some(Action::FindMissingBlocks {
            server: server.key(),
            first_block: comparison.head.number.checked_add(1)?,
            last_block,
        }),
        LogRelation::AheadButRolledBack => None,
        // The blocks may be there, but this server's op-node cannot take them now.
        _ => Some(Action::FollowRunbook(Runbook::ReplayBlocks)),
    }
}

/// Returns a replay to one of the `affected` servers, and then the repairs of their op-nodes.
fn replay_or_repair(
    view: &ClusterView<'_>,
    status: &ClusterStatus,
    affected: &[&ServerObservation],
    dependency: Dependency,
) -> Vec<Action> {
    let mut actions = repair_dependency(view, status, affected, dependency);
    if let Some(replay) = affected.iter().find_map(|server| replay_blocks(server)) {
        // A transfer to a server that has the blocks ends a halt sooner.
        let is_transfer = |action: &&Action| matches!(action, Action::TransferLeadership { .. });
        actions.insert(actions.iter().take_while(is_transfer).count(), replay);
    }
    actions
}

/// Returns the next step of a manual start, for servers whose log lacks the head of the chain.
fn reconcile_log(view: &ClusterView<'_>, servers: &[&ServerObservation]) -> Action {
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
            leader: view.leader.map(ServerObservation::key),
        };
    };
    if view.has_active_sequencer() {
        return Action::FollowRunbook(Runbook::ReturnToRaft);
    }
    if !view.is_stalled() {
        return Action::FollowRunbook(Runbook::ManualStart);
    }

    // These are the stages of a manual start. Each run of `status` prints the first that applies.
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
    if unpaused.is_empty() {
        return None;
    }
    Some(Action::PauseConductors {
        servers: server_keys(&unpaused),
        reason: PauseReason::ManualStart,
    })
}

/// Starts the leader's sequencer, if that discards no block of any op-node, and no block that Raft
/// has on their branch.
fn start_sequencer(view: &ClusterView<'_>, leader: &ServerObservation) -> Option<Action> {
    debug_assert!(view.is_leader(leader));
    let hash = leader.op_node.status()?.unsafe_head.hash;
    let has_highest_head =
        view.observations.chain.branches == Branches::Same && view.blocks_behind(leader) == Some(0);
    // op-conductor does not forward `admin_startSequencer`, so op-node's own address is needed.
    if !are_all_sequencers_stopped(view) || !has_highest_head || leader.op_node_rpc.is_none() {
        return None;
    }

    let server = leader.key();
    // Only the leader's log shows which blocks Raft has, so the leader must be on this host.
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
        // A start would discard the committed blocks above the head.
        LogRelation::Ahead | LogRelation::AheadWithGap { .. } | LogRelation::AheadButRolledBack => {
            None
        }
    }
}

/// Moves leadership to the server with the highest head, while all are paused for a manual start.
fn transfer_to_highest_head(view: &ClusterView<'_>, leader: &ServerObservation) -> Option<Action> {
    debug_assert!(view.is_leader(leader));
    let are_all_paused = view.voters().all(|server| server.is_paused() == Some(true));
    let is_one_branch = view.observations.chain.branches == Branches::Same;
    if !are_all_paused
        || !are_all_sequencers_stopped(view)
        || !is_one_branch
        || view.blocks_behind(leader) == Some(0)
    {
        return None;
    }
    // A long halt makes every server unhealthy, so health counts only if some voter still has it.
    let has_healthy_voter = view
        .voters()
        .any(|server| server.is_healthy() == Some(true));
    view.voters()
        .filter(|server| view.blocks_behind(server) == Some(0) && !view.is_down(server))
        .filter(|server| server.is_healthy() == Some(true) || !has_healthy_voter)
        .find_map(|target| transfer(leader, target))
}

/// Returns whether the op-node of every server was seen, and none is sequencing.
fn are_all_sequencers_stopped(view: &ClusterView<'_>) -> bool {
    view.servers()
        .all(|server| server.is_sequencing() == Some(false))
}

fn compare_heads(view: &ClusterView<'_>) -> Action {
    let unseen: Vec<_> = view
        .observations
        .servers
        .iter()
        .filter(|server| server.op_node.status().is_none())
        .collect();
    Action::CompareHeads {
        unseen: server_keys(&unseen),
    }
}

// Paused op-conductors.

/// Resumes all paused op-conductors or, if that is not safe, as many as possible.
fn resume_conductors(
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
            leader: leader.key(),
        }];
    }

    let mut actions = Vec::new();
    if let Some(leader) = view
        .responding_leader()
        .filter(|leader| view.is_behind(leader))
    {
        actions.extend(transfer_to_highest_head(view, leader));
    }
    // A resume would let leadership rotate, which pushes the lost blocks out of the log.
    if view.is_stalled() {
        let mut behind = view.servers().filter(|server| server.is_client_behind());
        actions.extend(behind.find_map(replay_blocks));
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
                    servers: vec![server.key()],
                },
            )
        })
        .collect();
    if !resumable.is_empty() {
        actions.push(Action::ResumeConductors {
            servers: server_keys(&resumable),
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
///
/// A failed request alone may be due to the route from this host, so an op-conductor that reports
/// itself as healthy is believed. If its health is bad for another reason, or is unknown, the
/// op-node counts as lost although op-conductor may reach it.
fn is_op_node_lost(server: &ServerObservation) -> bool {
    matches!(server.op_node, Backend::Failed(_)) && server.is_healthy() != Some(true)
}
