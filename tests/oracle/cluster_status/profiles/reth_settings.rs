//! Checks the recommended settings of docs/reference/compatibility.md one at a time, and the
//! runbook's rollback of op-reth.

use std::process::Command;
use std::slice::from_ref;

use super::deployment::Deployment;
use super::scenarios::{
    accept_reported_replacements, heal_or_follow_steps, kill_leader_client, leader_client_crash,
    restart_client,
};
use super::{Results, Scenario};
use crate::cluster_status::cluster::client_head_number;
use crate::cluster_status::is_selected;
use crate::common::output::Capture;
use crate::devnet::profile::{Client, Profile};
use crate::devnet::{program_path, split_flags};

pub(super) fn check_all(op_reth: Profile) {
    let unprotected = Profile {
        client: Client::Reth {
            persistence_threshold: 50,
        },
        unsafe_interval_secs: 300,
        stops_node_with_client: false,
        ..op_reth
    };
    let short_interval = Profile {
        unsafe_interval_secs: 10,
        ..unprotected
    };
    let zero_threshold = Profile {
        client: Client::Reth {
            persistence_threshold: 0,
        },
        ..unprotected
    };
    let bound_node = Profile {
        stops_node_with_client: true,
        ..unprotected
    };
    let cases: [(Profile, Scenario); 5] = [
        (unprotected, ("no setting", leader_client_crash)),
        (
            short_interval,
            ("short unsafe interval", leader_client_crash),
        ),
        (
            zero_threshold,
            ("persistence threshold 0", crash_with_zero_threshold),
        ),
        (
            bound_node,
            ("op-node stops with its client", leader_client_crash),
        ),
        (op_reth, ("rollback", roll_back_follower)),
    ];

    let mut results = Results::default();
    for (profile, scenario @ (description, _)) in cases {
        if is_selected(description) {
            results.run(profile, &[scenario]);
        }
    }
    results.finish();
}

/// op-reth writes a block only after op-node has published it, so the last block can be lost.
fn crash_with_zero_threshold(deployment: &mut Deployment) {
    let leader = kill_leader_client(deployment);
    restart_client(deployment, &leader);
    heal_or_follow_steps(deployment);
    assert!(accept_reported_replacements(deployment, &leader) <= 1);
}

fn roll_back_follower(deployment: &mut Deployment) {
    let [host, _] = deployment.cluster.followers();
    let target = client_head_number(&host) - 4;
    deployment.shut_down(&host);

    let storage = deployment.cluster.devnet.reth_storage_flags(&host);
    Command::new(program_path("op-reth"))
        .args(split_flags(&format!(
            "stage unwind {storage} to-block {target}"
        )))
        .capture()
        .expect_exit(0);
    assert_eq!(deployment.boot(from_ref(&host)), target);
}
