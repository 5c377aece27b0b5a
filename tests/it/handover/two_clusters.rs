//! Tests of a handover between two clusters that have the same member ids and Raft addresses.

use serde_json::json;

use super::network::Role;
use super::{Network, run_program};
use crate::common::output::RunOutput;

/// Runs a handover between two such clusters, and passes the old op-conductor with `flag`.
fn hand_over_with(flag: &str) -> (Network, RunOutput) {
    let network = Network::with_two_clusters();
    let members = json!({"servers": [{"id": "x", "addr": "x:1", "suffrage": 0}], "version": 1});
    for role in [Role::Conductor, Role::Follower, Role::OldConductor] {
        network
            .state()
            .answer(role, "conductor_clusterMembership", members.clone());
    }
    let mut args = network.handover_args();
    args.extend([
        flag.to_owned(),
        network.old_conductor_url.clone().unwrap(),
        "--timeout=60s".to_owned(),
    ]);
    let output = run_program(&args);
    (network, output)
}

#[test]
fn clusters_with_the_same_members_are_refused_without_old_conductor() {
    let (network, output) = hand_over_with("--follower");
    output.expect_exit(1).expect_in_stderr("--old-conductor");
    assert_eq!(network.active_sequencers(), [Role::Single]);
    assert_eq!(network.state().old_conductor_paused(), Some(false));
}

#[test]
fn old_conductor_distinguishes_clusters_with_the_same_members() {
    let (network, output) = hand_over_with("--old-conductor");
    output.expect_exit(0).expect_in_stdout("--paused");
    assert_eq!(network.active_sequencers(), [Role::Leader]);

    let state = network.state();
    assert_eq!(state.old_conductor_paused(), Some(true));
    assert_eq!(state.paused(), [false; 2]);
    assert!(!state.had_two_sequencers());
}
