//! Scenarios in which `verify` without an argument finds an error in the files of a running server.

use std::fs;

use serde_json::Value;

use super::cluster::{LocalCluster, wait_for_blocks};
use super::{Followers, Scenario};
use crate::common::assert_matches_schema;
use crate::common::output::Capture;
use crate::common::program::program_path;
use crate::devnet::wait_for;

pub(super) const SCENARIOS: &[Scenario] = &[
    ("verify drains a running leader", leader_is_drained),
    ("verify drains a running follower", follower_is_drained),
    ("verify keeps a needed voter running", needed_voter_is_kept),
];

fn leader_is_drained(cluster: &mut LocalCluster, _: &Followers) {
    let leader = cluster.leader();
    cluster.write_members_file();
    assert_repair_begins_with_drain(cluster, &leader);
}

fn follower_is_drained(cluster: &mut LocalCluster, [follower, _]: &Followers) {
    assert_repair_begins_with_drain(cluster, follower);
}

fn needed_voter_is_kept(cluster: &mut LocalCluster, [follower, other]: &Followers) {
    cluster.devnet.stop_program(other, "op-conductor");
    let intact = verify_in_state(cluster, follower, "degraded");
    assert_eq!(intact["verdict"], "bad", "{intact:#}");
    assert_eq!(intact["local_files"][0]["verdict"], "fine", "{intact:#}");

    for host in [follower, &cluster.leader()] {
        let steps = steps_without_stable_store(cluster, host, "degraded");
        let actions: Vec<&Value> = steps.iter().map(|step| &step["action"]).collect();
        assert_eq!(actions, ["check_running_cluster", "verify_again"]);
    }
    cluster.start_conductor(other);
}

/// Asserts that the first step is a drain that works as printed.
fn assert_repair_begins_with_drain(cluster: &LocalCluster, host: &str) {
    let steps = steps_without_stable_store(cluster, host, "healthy");
    assert_eq!(steps[0]["action"], "drain_server", "{steps:#?}");
    assert_eq!(steps[1]["action"], "stop_servers", "{steps:#?}");

    cluster
        .command_on_host(host, "sh")
        .args(["-c", steps[0]["command"].as_str().unwrap()])
        .capture()
        .expect_exit(0);
    assert_ne!(cluster.leader(), host);
    wait_for_blocks(host, 2);
}

/// Returns the steps of the repair while a database of `host` is elsewhere. op-conductor has the
/// file open, and keeps running.
fn steps_without_stable_store(cluster: &LocalCluster, host: &str, state: &str) -> Vec<Value> {
    let database = cluster.server_dir(host).join("raft-stable.db");
    let elsewhere = cluster.devnet.path().join("moved.db");
    fs::rename(&database, &elsewhere).unwrap();
    let report = verify_in_state(cluster, host, state);
    fs::rename(&elsewhere, &database).unwrap();

    assert_eq!(report["verdict"], "bad", "{report:#}");
    assert_eq!(report["outlook"]["good"], false, "{report:#}");
    assert_eq!(
        report["outlook"]["lead"]["ids"][0], report["live"][0]["leader"],
        "{report:#}"
    );
    let mut steps = report["what_to_do"]["steps"].as_array().unwrap().clone();
    steps.retain(|step| step["action"] != "rule_out_cause");
    steps
}

/// Runs `verify` on `host` until the cluster is in this `state`, and returns the JSON output.
fn verify_in_state(cluster: &LocalCluster, host: &str, state: &str) -> Value {
    wait_for(state, || {
        let output = cluster
            .command_on_host(host, program_path().to_str().unwrap())
            .args(["verify", "--format", "json"])
            .capture();
        let report = output.json();
        assert_matches_schema("verify", &report);
        assert_eq!(
            output.exit_code() == 1,
            report["verdict"] == "bad",
            "{output}"
        );
        (report["live"][0]["state"] == state).then_some(report)
    })
}
