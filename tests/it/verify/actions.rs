//! Scripts can recognize the steps of `verify` by `action` and `only_if.condition_id`.

use std::fs::{self, File};
use std::path::Path;

use op_conductor_init::raft::LogType;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::{Value, json};

use crate::common::assert_matches_schema;
use crate::fixtures::cluster::{Cluster, block, encode_members, identical_servers, noop};
use crate::fixtures::verify_report::verify_json;

/// Returns a cluster of the servers a, b and c, which all have the same log.
fn healthy_cluster() -> Cluster {
    identical_servers(&[(2, noop()), (2, block(100))])
}

/// Verifies `state_dir` within the cluster's directory, checks the report against its schema, and
/// returns the steps.
fn verify_steps(cluster: &Cluster, state_dir: &str) -> Vec<Value> {
    let report = verify_json(cluster.0.path(), state_dir, &[]).json();
    assert_matches_schema("verify", &report);
    report["what_to_do"]["steps"].as_array().unwrap().clone()
}

/// Returns `ACTION` or `ACTION if CONDITION` for each step.
fn step_ids(steps: &[Value]) -> Vec<String> {
    let mut ids = Vec::new();
    for step in steps {
        let action = step["action"].as_str().unwrap();
        ids.push(match step["only_if"]["condition_id"].as_str() {
            Some(condition) => format!("{action} if {condition}"),
            None => action.to_owned(),
        });
    }
    ids
}

fn truncate_log(server_dir: &Path) {
    let log = File::options()
        .write(true)
        .open(server_dir.join(LOG_FILE))
        .unwrap();
    log.set_len(9000).unwrap();
}

#[test]
fn healthy_cluster_is_only_compared_with_an_execution_client() {
    let steps = verify_steps(&healthy_cluster(), ".");
    assert_eq!(step_ids(&steps), ["compare_with_execution_client"]);
}

#[test]
fn corrupt_server_is_stopped_and_removed_before_its_directory_is_moved() {
    let cluster = healthy_cluster();
    truncate_log(&cluster.0.path().join("c"));

    assert_eq!(
        step_ids(&verify_steps(&cluster, ".")),
        [
            "rule_out_cause",
            "stop_servers",
            "start_servers",
            "remove_server",
            "clear_for_rejoin",
            "start_empty_server",
            "add_server"
        ]
    );
}

#[test]
fn unchecked_server_is_replaced_only_if_its_disk_is_lost() {
    let cluster = healthy_cluster();
    fs::remove_dir_all(cluster.0.path().join("c")).unwrap();

    assert_eq!(
        step_ids(&verify_steps(&cluster, ".")),
        [
            "start_servers if disk_lost",
            "remove_server if disk_lost",
            "start_empty_server if disk_lost",
            "add_server if disk_lost"
        ]
    );
}

#[test]
fn lost_quorum_is_recovered() {
    let cluster = healthy_cluster();
    truncate_log(&cluster.0.path().join("b"));
    truncate_log(&cluster.0.path().join("c"));

    assert_eq!(
        step_ids(&verify_steps(&cluster, ".")),
        [
            "rule_out_cause",
            "stop_all_servers",
            "find_newer_disks",
            "salvage",
            "salvage",
            "create_recovery_plan",
            "apply_recovery_plan",
            "start_servers"
        ]
    );
}

#[test]
fn single_server_is_recovered_only_if_the_others_are_lost() {
    let steps = verify_steps(&healthy_cluster(), "a");
    assert_eq!(step_ids(&steps), ["create_recovery_plan if servers_lost"]);
}

#[test]
fn swapped_databases_are_swapped_back() {
    let cluster = healthy_cluster();
    let dir = cluster.0.path().join("b");
    fs::rename(dir.join(LOG_FILE), dir.join("temporary")).unwrap();
    fs::rename(dir.join(STABLE_FILE), dir.join(LOG_FILE)).unwrap();
    fs::rename(dir.join("temporary"), dir.join(STABLE_FILE)).unwrap();

    assert_eq!(
        step_ids(&verify_steps(&cluster, ".")),
        ["swap_databases", "verify_again"]
    );
}

#[test]
fn step_with_two_conditions_lists_both() {
    // Servers b and c share an address, and a quorum needs d or e, which are not checked.
    let members = encode_members(&[
        ("a", "a.example:50050"),
        ("b", "[::ffff:10.9.0.3]:50050"),
        ("c", "10.9.0.3:50050"),
        ("d", "d.example:50050"),
        ("e", "e.example:50050"),
    ]);
    let log = [(2, (LogType::Configuration, members)), (2, block(100))];
    let cluster = Cluster::new();
    for id in ["a", "b", "c"] {
        cluster.server(id, 2, &["a", "b", "c", "d", "e"], &log);
    }

    let steps = verify_steps(&cluster, ".");
    let change = steps.iter().find(|step| step["action"] == "change_address");
    let only_if = &change.unwrap_or_else(|| panic!("{steps:#?}"))["only_if"];
    assert_eq!(only_if["condition_id"], "all_of");
    assert_eq!(
        only_if["all_of"],
        json!(["servers_available", "server_at_address"])
    );
}
