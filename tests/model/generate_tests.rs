//! Checks of clusters that start from the state that `generate` writes.

use op_conductor_init::cluster::Election;

use crate::cluster::{Bounds, Cluster, PlanExpectations};
use crate::initial_state::generated_servers;
use crate::model::{INITIAL_LEADER_IS_FIRST, LOGS_MATCH, RaftModel};
use crate::search::{finds_violation, is_long_run, search_exhaustively, search_randomly};
use crate::server::{Effects, Server};
use crate::types::{Configuration, EntryKind, ServerSet};

/// The events that may occur in a generated cluster. The default allows only the first election.
#[derive(Default)]
struct Scenario {
    has_pre_vote: bool,
    /// The number of elections after the first one.
    extra_elections: u8,
    commands: u8,
    restarts: u8,
    snapshots: u8,
    membership_changes: u8,
}

impl Scenario {
    /// Returns the model for `count` servers as `generate` writes them.
    fn model(&self, count: u8) -> RaftModel {
        self.model_with_servers(generated_servers(count, Election::Named))
    }

    /// Returns the model for these servers, of which server 0 must be elected first.
    fn model_with_servers(&self, servers: Vec<Server>) -> RaftModel {
        let initial_leader = &servers[0];
        let plan = PlanExpectations {
            initial_leader: Some(initial_leader.id),
            planned_servers: ServerSet::ALL,
            first_new_index: initial_leader.last_position().index + 1,
            ..PlanExpectations::default()
        };
        let bounds = Bounds {
            max_term: initial_leader.term + 1 + self.extra_elections,
            commands: self.commands,
            restarts: self.restarts,
            snapshots: self.snapshots,
            membership_changes: self.membership_changes,
        };
        RaftModel {
            initial_states: vec![Cluster::new(servers, plan, bounds)],
            has_pre_vote: self.has_pre_vote,
            recovery: None,
        }
    }
}

#[test]
fn two_servers_elect_the_initial_leader_and_stay_safe_in_later_elections() {
    for has_pre_vote in [true, false] {
        let label = if has_pre_vote {
            "named, n = 2, with pre-vote"
        } else {
            "named, n = 2"
        };
        let extra_elections = if is_long_run() { 2 } else { 1 };
        let scenario = Scenario {
            has_pre_vote,
            extra_elections,
            commands: 1,
            restarts: 1,
            ..Scenario::default()
        };
        search_exhaustively(scenario.model(2)).assert_correct(label);
    }
}

#[test]
fn three_servers_elect_the_initial_leader() {
    let one_election = Scenario {
        commands: u8::from(is_long_run()),
        restarts: 1,
        ..Scenario::default()
    };
    search_exhaustively(one_election.model(3)).assert_correct("named, n = 3, one election");

    let with_pre_vote = Scenario {
        has_pre_vote: true,
        restarts: 1,
        ..Scenario::default()
    };
    search_exhaustively(with_pre_vote.model(3))
        .assert_correct("named, n = 3, one election with pre-vote");

    if is_long_run() {
        let two_elections = Scenario {
            extra_elections: 1,
            ..Scenario::default()
        };
        search_exhaustively(two_elections.model(3)).assert_correct("named, n = 3, two elections");
    }
}

#[test]
fn up_to_seven_servers_elect_the_initial_leader_in_random_walks() {
    let scenario = Scenario {
        has_pre_vote: true,
        extra_elections: 3,
        commands: 2,
        restarts: 3,
        snapshots: 2,
        membership_changes: 2,
    };
    for count in [3, 5, 7] {
        search_randomly(&scenario.model(count), 30, 400)
            .assert_correct(&format!("named, n = {count}"));
    }
}

#[test]
fn checker_finds_an_initial_leader_whose_last_term_is_not_the_highest() {
    let mut servers = generated_servers(3, Election::Named);
    // A follower has a different entry with the same index and this term.
    servers[0].log.last_mut().unwrap().term = 2;

    let model = Scenario::default().model_with_servers(servers);
    assert!(finds_violation(model, LOGS_MATCH));
}

#[test]
fn checker_finds_a_follower_that_is_not_demoted() {
    let mut servers = generated_servers(3, Election::Named);
    let all_voters = Configuration {
        members: ServerSet::first(3),
        voters: ServerSet::first(3),
    };
    servers[1].log.last_mut().unwrap().kind = EntryKind::Configuration(all_voters);
    servers[1].restart(&mut Effects::default());

    let model = Scenario::default().model_with_servers(servers);
    assert!(finds_violation(model, INITIAL_LEADER_IS_FIRST));
}
