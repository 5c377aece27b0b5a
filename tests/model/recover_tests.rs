//! Checks of clusters that run for a while, and are then recovered at an arbitrary moment.

use op_conductor_init::cluster::Election;

use crate::cluster::{Bounds, Cluster, PlanExpectations};
use crate::initial_state::generated_servers;
use crate::model::{COMMITS_ARE_KEPT, HEADS_MATCH, INITIAL_LEADER_IS_ELECTED, RaftModel};
use crate::recovery::{AbsentServers, AbsentTerm, InjectedBug, Recovery};
use crate::search::{finds_violation, is_long_run, search_exhaustively, search_randomly};
use crate::types::{Entry, EntryKind, ServerSet, Term, UnsafeHead, Vote};

/// An unsafe head that no server has before the recovery.
const NEW_HEAD: UnsafeHead = 9;

/// Returns bounds that allow only commands and elections.
fn election_bounds(max_term: Term, commands: u8) -> Bounds {
    Bounds {
        max_term,
        commands,
        ..Bounds::default()
    }
}

/// Returns a model of `count` servers that run within `bounds` until they are recovered.
fn running_cluster_model(count: u8, bounds: Bounds, recovery: Recovery) -> RaftModel {
    let servers = generated_servers(count, Election::Open);
    RaftModel {
        initial_states: vec![Cluster::new(servers, PlanExpectations::default(), bounds)],
        has_pre_vote: false,
        recovery: Some(recovery),
    }
}

/// Returns a model in which servers 0 and 1 have just been recovered, and server 2 keeps running on
/// its old state.
///
/// There are initial states for a server 2 that has none, some or all of the entries of term 2, and
/// for one that has entries that it appended as a leader without followers.
fn forgotten_server_model(recovery: Recovery) -> RaftModel {
    let replicated = [
        Entry::new(3, 2, EntryKind::Noop),
        Entry::new(4, 2, EntryKind::Command(2)),
    ];
    let unreplicated = [
        Entry::new(3, 1, EntryKind::Command(3)),
        Entry::new(4, 1, EntryKind::Command(4)),
        Entry::new(5, 1, EntryKind::Command(5)),
    ];
    let log_tails: [&[Entry]; 4] = [&[], &replicated[..1], &replicated, &unreplicated];

    let mut old_servers = generated_servers(3, Election::Open);
    for server in &mut old_servers[..2] {
        server.term = 2;
        server.vote = Some(Vote {
            term: 2,
            candidate: 0,
        });
        server.log.extend(replicated);
    }

    let mut initial_states = Vec::new();
    for log_tail in log_tails {
        for absent_term in [AbsentTerm::Unchanged, AbsentTerm::Raised] {
            let mut servers = old_servers.clone();
            servers[2].log.extend_from_slice(log_tail);
            let mut cluster = Cluster::new(servers, PlanExpectations::default(), recovery.bounds);
            recovery.apply(&mut cluster, ServerSet::first(2), absent_term);
            initial_states.push(cluster);
        }
    }
    RaftModel {
        initial_states,
        has_pre_vote: false,
        recovery: Some(recovery),
    }
}

#[test]
fn two_servers_are_recovered_at_any_moment() {
    let recovery = Recovery::from_quorum(AbsentServers::Replaced);
    let model = running_cluster_model(2, election_bounds(3, 1), recovery);
    search_exhaustively(model).assert_correct("recovered, n = 2");
}

#[test]
fn three_servers_are_recovered_from_any_two_at_any_moment() {
    let commands = if is_long_run() { 2 } else { 1 };
    let recovery = Recovery::from_quorum(AbsentServers::Replaced);
    let model = running_cluster_model(3, election_bounds(2, commands), recovery);
    search_exhaustively(model).assert_correct("recovered, n = 3");
}

#[test]
fn up_to_five_servers_are_recovered_from_any_majority_in_random_walks() {
    let bounds_before = Bounds {
        max_term: 4,
        commands: 2,
        restarts: 0,
        snapshots: 2,
        membership_changes: 2,
    };
    let bounds_after = Bounds {
        max_term: 2,
        commands: 1,
        restarts: 2,
        snapshots: 2,
        membership_changes: 1,
    };

    for count in [3, 5] {
        for absent_servers in [AbsentServers::Replaced, AbsentServers::Forgotten] {
            let label = match absent_servers {
                AbsentServers::Replaced => "recovered",
                AbsentServers::Forgotten => "forgotten",
            };
            let recovery = Recovery {
                bounds: bounds_after,
                ..Recovery::from_quorum(absent_servers)
            };
            let model = running_cluster_model(count, bounds_before, recovery);
            search_randomly(&model, 500, 500).assert_correct(&format!("{label}, n = {count}"));
        }
    }
}

#[test]
fn server_with_old_state_catches_up_after_a_recovery() {
    let bounds = Bounds {
        restarts: u8::from(is_long_run()),
        ..Bounds::default()
    };
    let recovery = Recovery {
        head_override: Some(NEW_HEAD),
        bounds,
        ..Recovery::from_quorum(AbsentServers::Forgotten)
    };
    search_exhaustively(forgotten_server_model(recovery)).assert_correct("forgotten, n = 3");
}

#[test]
fn recovery_from_a_minority_loses_committed_entries() {
    let recovery = Recovery {
        allows_minority: true,
        ..Recovery::from_quorum(AbsentServers::Replaced)
    };
    let model = running_cluster_model(3, election_bounds(2, 1), recovery);
    assert!(finds_violation(model, COMMITS_ARE_KEPT));
}

#[test]
fn recovery_from_a_minority_loses_committed_entries_if_the_majority_keeps_running() {
    let recovery = Recovery {
        allows_minority: true,
        ..Recovery::from_quorum(AbsentServers::Forgotten)
    };
    let model = running_cluster_model(3, election_bounds(2, 1), recovery);
    assert!(finds_violation(model, COMMITS_ARE_KEPT));
}

/// The log of the forgotten server matches at that position, so the server receives no snapshot and
/// keeps its old unsafe head.
#[test]
fn checker_finds_a_snapshot_at_the_last_position_of_the_source_server() {
    let recovery = Recovery {
        head_override: Some(NEW_HEAD),
        injected_bug: Some(InjectedBug::SnapshotAtSourcePosition),
        ..Recovery::from_quorum(AbsentServers::Forgotten)
    };
    assert!(finds_violation(
        forgotten_server_model(recovery),
        HEADS_MATCH
    ));
}

#[test]
fn checker_finds_a_configuration_that_is_only_in_the_snapshot() {
    let recovery = Recovery {
        injected_bug: Some(InjectedBug::NoConfigurationInLog),
        ..Recovery::from_quorum(AbsentServers::Replaced)
    };
    let result = search_exhaustively(running_cluster_model(2, election_bounds(2, 1), recovery));
    assert_eq!(
        result.reached_goals(),
        [INITIAL_LEADER_IS_ELECTED],
        "the initial leader is elected, but never commits an entry"
    );
}
