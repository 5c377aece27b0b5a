//! Checks on random observations that health and actions are always proven.
//!
//! The checks read the observations directly, and share no code with the functions under test.

use std::collections::BTreeSet;

use super::builder::Cluster;
use super::random_cluster::RandomClusters;
use crate::host::{StartupStage, UnitActivity};
use crate::raft::Suffrage;
use crate::status::cluster_status::{ClusterStatus, State};
use crate::status::next_step::{Action, ChosenStep, PauseReason};
use crate::status::observation::{
    Backend, Branches, ChainProgress, ConductorObservation, DeletedState, Identity, LogRelation,
    NoResponse, Observations, OpNodeObservation, PortState, ServerKey, ServerObservation,
    StateCondition,
};
use crate::status::{choose_next_step, classify};

const SEED: u8 = 63;
const CLUSTER_COUNT: usize = 50_000;

/// The actions that have a command which changes something.
const CHANGING_ACTIONS: [&str; 12] = [
    "ClearOverride",
    "PauseConductors",
    "ReplaceServer",
    "ReplayBlocks",
    "RestartConductor",
    "RestoreDeletedDatabases",
    "RestoreQuorum",
    "ResumeConductors",
    "StartConductor",
    "StartSequencer",
    "StopSequencers",
    "TransferLeadership",
];

#[test]
fn state_is_never_reported_without_its_evidence() {
    let mut clusters = RandomClusters::new(SEED);
    let mut states = BTreeSet::new();
    for _ in 0..CLUSTER_COUNT {
        let observations = clusters.generate();
        let status = classify(&observations);
        assert!(
            is_state_proven(&observations, &status),
            "{status:#?}\n{observations:#?}"
        );
        assert!(
            is_fault_tolerance_proven(&observations, &status),
            "{status:#?}\n{observations:#?}"
        );
        states.insert(status.state);
    }
    assert_eq!(states, BTreeSet::from(State::ALL));
}

#[test]
fn version_changes_neither_the_state_nor_the_fault_tolerance() {
    let mut clusters = RandomClusters::new(SEED);
    for _ in 0..CLUSTER_COUNT / 10 {
        let cluster = Cluster(clusters.generate());
        let [old, new, unknown] = [Some("v0.9.4"), Some("v0.9.9"), None].map(|version| {
            let status = cluster.clone().version(version).status();
            (status.state, status.fault_tolerance())
        });
        assert!(old == new && new == unknown, "{cluster:#?}");
    }
}

#[test]
fn action_is_never_chosen_without_its_precondition() {
    let mut clusters = RandomClusters::new(SEED);
    let mut missing_actions = BTreeSet::from(CHANGING_ACTIONS);
    for _ in 0..CLUSTER_COUNT {
        let observations = clusters.generate();
        let status = classify(&observations);
        let step = choose_next_step(&observations, &status);
        assert_eq!(step.is_none(), status.state == State::Healthy);
        let Some(step) = step else {
            continue;
        };
        assert!(
            has_precondition(&observations, &step.action),
            "{step:#?}\n{observations:#?}"
        );
        assert!(
            is_guarded(&observations, &status, &step),
            "{step:#?}\n{observations:#?}"
        );
        let description = format!("{:?}", step.action);
        missing_actions.retain(|name| !description.starts_with(name));
    }
    assert_eq!(missing_actions, BTreeSet::new());
}

fn voters(observations: &Observations) -> Vec<&ServerObservation> {
    observations
        .servers
        .iter()
        .filter(|server| {
            server
                .member
                .as_ref()
                .is_some_and(|member| member.suffrage == Suffrage::Voter)
        })
        .collect()
}

fn op_nodes(observations: &Observations) -> Vec<&OpNodeObservation> {
    observations
        .servers
        .iter()
        .filter_map(|server| server.op_node.status())
        .collect()
}

fn sequencer_count(observations: &Observations) -> usize {
    op_nodes(observations)
        .iter()
        .filter(|op_node| op_node.is_sequencing == Some(true))
        .count()
}

fn highest_head(observations: &Observations) -> u64 {
    op_nodes(observations)
        .iter()
        .map(|op_node| op_node.unsafe_head.number)
        .max()
        .unwrap_or(0)
}

fn reports(server: &ServerObservation, fact: impl Fn(&ConductorObservation) -> bool) -> bool {
    server.conductor.as_ref().is_ok_and(fact)
}

fn sequencing(server: &ServerObservation) -> Option<bool> {
    server.op_node.status()?.is_sequencing
}

fn is_state_proven(observations: &Observations, status: &ClusterStatus) -> bool {
    let progress = observations.chain.progress;
    match status.state {
        State::Healthy => {
            status.problems.is_empty()
                && status
                    .leader
                    .as_deref()
                    .is_some_and(|leader| is_healthy(observations, leader))
        }
        State::Degraded => {
            !status.problems.is_empty()
                && matches!(
                    progress,
                    ChainProgress::Advancing | ChainProgress::BeforeGenesis { .. }
                )
        }
        State::Halted => {
            let is_leaders_op_node_down = observations.servers.iter().any(|server| {
                (observations.leader_changes >= 2 || is_leader(observations, &server.key()))
                    && matches!(server.op_node, Backend::Failed(_))
            });
            progress == ChainProgress::Stalled
                || (progress == ChainProgress::Unknown && is_leaders_op_node_down)
        }
        State::SplitBrain => sequencer_count(observations) > 1,
        State::Standby => {
            progress == ChainProgress::Advancing
                && sequencer_count(observations) == 0
                && !voters(observations)
                    .iter()
                    .any(|server| reports(server, |response| response.is_paused != Some(true)))
        }
        State::Unknown => true,
    }
}

fn is_healthy(observations: &Observations, leader: &str) -> bool {
    let is_advancing = matches!(
        observations.chain.progress,
        ChainProgress::Advancing | ChainProgress::BeforeGenesis { .. }
    );
    let has_one_leader = observations.servers.iter().all(|server| {
        !reports(server, |response| {
            response.has_override || response.is_leader != (server.id == leader)
        })
    });
    let is_only_leader_sequencing = observations.servers.iter().all(|server| {
        sequencing(server).is_none_or(|is_sequencing| is_sequencing == (server.id == leader))
    });
    let are_voters_ready = voters(observations)
        .iter()
        .all(|server| match &server.conductor {
            Ok(response) => is_ready(response, leader),
            Err(reason) => *reason == NoResponse::Refused && server.raft_port == PortState::Open,
        });
    let are_hosts_intact = observations
        .servers
        .iter()
        .all(|server| is_host_intact(observations, server));
    is_advancing
        && has_one_leader
        && is_only_leader_sequencing
        && are_voters_ready
        && are_hosts_intact
}

fn is_ready(response: &ConductorObservation, leader: &str) -> bool {
    let names_leader = response.is_leader || response.leader_id.as_deref() == Some(leader);
    names_leader
        && !response.members.is_empty()
        && response.is_paused == Some(false)
        && response.is_stopped == Some(false)
        && response.is_healthy == Some(true)
}

/// Returns whether a local server is a member with state, and its log keeps up with the chain.
fn is_host_intact(observations: &Observations, server: &ServerObservation) -> bool {
    let Some(local) = &server.local else {
        return true;
    };
    let has_state = matches!(
        local.state,
        StateCondition::Unknown | StateCondition::Present | StateCondition::Valid
    ) && local.deleted_databases.is_none();
    let has_chain_begun = observations.chain.progress == ChainProgress::Advancing
        && !op_nodes(observations).is_empty();
    let keeps_up = local.log.is_none_or(|log| {
        log.last_block
            .is_some_and(|block| block.number + 2 >= highest_head(observations))
    });
    server.member.is_some()
        && server.conductor.is_ok()
        && has_state
        && (keeps_up || !has_chain_begun)
}

fn is_fault_tolerance_proven(observations: &Observations, status: &ClusterStatus) -> bool {
    let Some(tolerance @ 1..) = status.fault_tolerance() else {
        return true;
    };
    let voters = voters(observations);
    let usable = voters
        .iter()
        .filter(|server| {
            reports(server, |response| {
                !response.has_override
                    && response.is_paused == Some(false)
                    && response.is_healthy == Some(true)
            })
        })
        .count();
    usable > tolerance + voters.len() / 2
}

/// Returns whether a step that can start a sequencer asks for a confirmation, unless the leader is
/// seen to sequence.
fn is_guarded(observations: &Observations, status: &ClusterStatus, step: &ChosenStep) -> bool {
    let description = format!("{:?}", step.action);
    let never_starts = [
        "ClearOverride",
        "PauseConductors",
        "RestoreQuorum",
        "StopSequencers",
    ];
    let can_start = CHANGING_ACTIONS
        .iter()
        .any(|name| description.starts_with(name) && !never_starts.contains(name));
    let leader = status
        .leader
        .as_deref()
        .and_then(|id| observations.server(id));
    !can_start || step.needs_confirmation || leader.and_then(sequencing) == Some(true)
}

fn has_precondition(observations: &Observations, action: &Action) -> bool {
    match action {
        Action::TransferLeadership { leader, target, .. } => {
            is_leader(observations, leader)
                && can_receive_leadership(observations, find(observations, target))
        }
        Action::BreakTransferLoop { leader, target, .. } => {
            let paused = find(observations, leader);
            reports(paused, |response| response.is_healthy == Some(false))
                && sequencing(paused) != Some(true)
                && can_receive_leadership(observations, find(observations, target))
        }
        Action::UpdateRaftAddress { leader, server, .. } => {
            is_leader(observations, leader) && find(observations, server).conductor.is_ok()
        }
        Action::RestartIdleLeader { server } => {
            is_leader(observations, server) && voters(observations).len() == 1
        }
        Action::StartSequencer { server, hash } => {
            is_leader(observations, server)
                && can_start_sequencer(observations, find(observations, server))
                && find(observations, server)
                    .op_node
                    .status()
                    .unwrap()
                    .unsafe_head
                    .hash
                    == *hash
        }
        Action::ReplayBlocks {
            server,
            first_block,
            ..
        } => can_replay(find(observations, server), *first_block),
        Action::StartConductor { server } | Action::RestartConductor { server } => {
            can_start_conductor(find(observations, server))
        }
        Action::ReplaceServer { server, leader } => {
            server != leader
                && is_leader(observations, leader)
                && has_quorum_without(observations, server)
        }
        Action::RestoreDeletedDatabases { server } => find(observations, server)
            .local
            .as_ref()
            .is_some_and(|local| {
                !local.is_process_one
                    && local.deleted_databases.as_ref().unwrap().state == DeletedState::CanStart
            }),
        Action::RestoreQuorum { down, .. } => {
            down.len() * 2 >= voters(observations).len()
                && down.iter().all(|id| is_proven_down(find(observations, id)))
        }
        Action::PauseConductors {
            reason: PauseReason::ManualStart,
            ..
        } => {
            let is_rotating = observations.leader_changes >= 2;
            sequencer_count(observations) == 0
                && observations.servers.iter().any(|server| {
                    (is_rotating || is_leader(observations, &server.key()))
                        && server
                            .local
                            .as_ref()
                            .is_some_and(|local| local.log.is_some())
                })
        }
        Action::PauseConductors { servers, .. } => {
            sequencer_count(observations) == 0 && all_respond(observations, servers)
        }
        Action::ResumeConductors { servers } | Action::ClearOverride { servers } => {
            all_respond(observations, servers)
        }
        Action::AbandonRaftBranch { server, hash, .. } => {
            let leader = find(observations, server);
            let comparison = leader
                .local
                .as_ref()
                .and_then(|local| local.log?.comparison);
            is_leader(observations, server)
                && sequencer_count(observations) == 0
                && comparison.is_some_and(|comparison| {
                    comparison.relation == LogRelation::OtherBranch && comparison.head.hash == *hash
                })
        }
        Action::StopSequencers { servers } | Action::AbandonOtherBranches { servers, .. } => {
            sequencer_count(observations) > servers.len()
                && !servers.is_empty()
                && !servers.iter().any(|id| is_leader(observations, id))
        }
        Action::PostClientHead { server } => find(observations, server).client_head.is_some(),
        // These actions change nothing, or leave the preconditions to a runbook.
        Action::KeepPaused
        | Action::KeepOverride { .. }
        | Action::ChooseBranch
        | Action::CheckUrls { .. }
        | Action::KeepRunning { .. }
        | Action::WaitForCatchUp { .. }
        | Action::CompareHeads { .. }
        | Action::FindMissingBlocks { .. }
        | Action::WatchCluster
        | Action::CheckLeaderLog { .. }
        | Action::RunStatusOn { .. }
        | Action::AskOtherOperator { .. }
        | Action::CheckLink { .. }
        | Action::BringBackVoters { .. }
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
        | Action::StartInitialLeader { .. }
        | Action::CheckLockHolder { .. }
        | Action::ExposeOpNode
        | Action::FollowRunbook(_) => true,
    }
}

fn find<'a>(observations: &'a Observations, key: &ServerKey) -> &'a ServerObservation {
    observations.find(key).unwrap()
}

fn is_leader(observations: &Observations, key: &ServerKey) -> bool {
    observations
        .servers
        .iter()
        .all(|server| reports(server, |response| response.is_leader) == (server.key() == *key))
}

fn all_respond(observations: &Observations, ids: &[ServerKey]) -> bool {
    !ids.is_empty()
        && ids
            .iter()
            .all(|id| find(observations, id).conductor.is_ok())
}

fn is_proven_down(server: &ServerObservation) -> bool {
    let is_stopped_locally = server.local.as_ref().is_some_and(|local| {
        !matches!(
            local.stage,
            StartupStage::Listening | StartupStage::PermissionDenied
        )
    });
    server.raft_port == PortState::Refused
        || is_stopped_locally
        || reports(server, |response| response.is_stopped == Some(true))
}

fn can_receive_leadership(observations: &Observations, target: &ServerObservation) -> bool {
    let Ok(response) = &target.conductor else {
        return false;
    };
    let voters = voters(observations);
    let are_all_paused = voters
        .iter()
        .all(|server| reports(server, |response| response.is_paused == Some(true)));
    let has_healthy_voter = voters
        .iter()
        .any(|server| reports(server, |response| response.is_healthy == Some(true)));
    let is_behind = target.op_node.status().is_some_and(|op_node| {
        // On a chain that advances, the blocks of the last seconds may still be on their way.
        if observations.chain.progress == ChainProgress::Advancing {
            op_nodes(observations)
                .iter()
                .any(|other| other.unsafe_head.timestamp > op_node.unsafe_head.timestamp + 4)
        } else {
            op_node.unsafe_head.number < highest_head(observations)
        }
    });
    voters.contains(&target)
        && target.identity == Identity::Confirmed
        && !is_behind
        && (response.is_paused == Some(false) || are_all_paused)
        && (response.is_healthy == Some(true) || !has_healthy_voter)
}

fn can_start_sequencer(observations: &Observations, leader: &ServerObservation) -> bool {
    let Some(log) = leader.local.as_ref().and_then(|local| local.log) else {
        return false;
    };
    let has_later_block = log.comparison.is_some_and(|comparison| {
        matches!(
            comparison.relation,
            LogRelation::Ahead
                | LogRelation::AheadWithGap { .. }
                | LogRelation::AheadButRolledBack
                | LogRelation::OtherBranch
        )
    });
    let has_highest_head = leader
        .op_node
        .status()
        .is_some_and(|op_node| op_node.unsafe_head.number == highest_head(observations));
    observations
        .servers
        .iter()
        .all(|server| sequencing(server) == Some(false))
        && observations.chain.branches == Branches::Same
        && has_highest_head
        && !has_later_block
}

fn can_replay(server: &ServerObservation, first_block: u64) -> bool {
    let comparison = server
        .local
        .as_ref()
        .unwrap()
        .log
        .unwrap()
        .comparison
        .unwrap();
    let head = server.op_node.status().unwrap().unsafe_head;
    comparison.relation == LogRelation::Ahead
        && comparison.head == head
        && first_block == head.number + 1
}

fn can_start_conductor(server: &ServerObservation) -> bool {
    let local = server.local.as_ref().unwrap();
    matches!(server.op_node, Backend::Responding(_))
        && matches!(local.state, StateCondition::Present | StateCondition::Valid)
        && local.unit_activity != UnitActivity::Restarting
        && is_proven_down(server)
}

fn has_quorum_without(observations: &Observations, key: &ServerKey) -> bool {
    let voters = voters(observations);
    voters
        .iter()
        .filter(|server| server.key() != *key && server.conductor.is_ok())
        .count()
        > voters.len() / 2
}
