//! `verify` checks each of several clusters alone, and its reports name them.

use std::fs;
use std::path::Path;

use serde_json::Value;

use super::{generate, twin_chains, unrelated_chains};
use crate::common::assert_matches_schema;
use crate::fixtures::command_line::run_line;
use crate::fixtures::execution_client::start_execution_client;

/// Returns the JSON output of `verify` for `paths`, after checking its schema and the exit status.
#[track_caller]
fn verify_json(dir: &Path, paths: &str, exit_code: i32) -> Value {
    let output = run_line(dir, &format!("verify --json {paths}"));
    let json = output.expect_exit(exit_code).json();
    assert_matches_schema("verify", &json);
    json
}

/// Returns the value of `key` for each separate cluster.
fn of_each_cluster<'a>(json: &'a Value, key: &str) -> Vec<&'a Value> {
    let clusters = json["separate_clusters"].as_array().unwrap();
    clusters.iter().map(|cluster| &cluster[key]).collect()
}

#[test]
fn command_in_the_hint_for_a_parent_passes_valid_chains() {
    let dir = unrelated_chains();
    run_line(dir.path(), "verify state")
        .expect_exit(2)
        .expect_in_stderr("verify state/x state/y");
    run_line(dir.path(), "verify state/x state/y")
        .expect_exit(0)
        .expect_in_stdout("OK: 2 separate clusters");
}

#[test]
fn each_cluster_gets_the_report_that_it_has_alone() {
    let dir = unrelated_chains();
    fs::write(dir.path().join("state/y/y2/raft-log.db"), "corrupt").unwrap();

    let all = verify_json(dir.path(), "state/x/x1 state/y state/x/x2 state/x/x3", 1);
    assert_eq!(all["state_dir"], "state/y");
    let clusters = [("state/x/x1 state/x/x2 state/x/x3", 0), ("state/y", 1)];
    for (position, (paths, exit_code)) in clusters.into_iter().enumerate() {
        let mut alone = verify_json(dir.path(), paths, exit_code);
        alone.as_object_mut().unwrap().remove("format_version");
        assert_eq!(all["separate_clusters"][position], alone);
    }

    let quiet = run_line(dir.path(), "verify -q state/x state/y").expect_exit(1);
    assert!(quiet.text().contains("Path: state/y"), "{quiet}");
    assert!(!quiet.text().contains("Path: state/x"), "{quiet}");
}

#[test]
fn chains_with_the_same_members_are_separated_by_their_names() {
    let chains = twin_chains();
    let dir = chains.path();
    run_line(dir, "backup one backups/one --archive").expect_exit(0);
    run_line(dir, "backup two backups/two --archive").expect_exit(0);
    for paths in ["one two", "backups/one backups/two"] {
        let json = verify_json(dir, paths, 0);
        assert_eq!(of_each_cluster(&json, "network"), ["one", "two"]);
    }
    run_line(dir, "verify one unnamed").expect_exit(2);
}

#[test]
fn other_clusters_state_in_the_place_of_a_member_is_still_an_error() {
    let dir = unrelated_chains();
    let nodes = "x1=z1.example:50050,x2=z2.example:50050,x3=z3.example:50050";
    generate(
        dir.path(),
        &format!("--nodes {nodes} --initial-leader x1 --output-dir other"),
    );

    let json = verify_json(dir.path(), "state/x/x1 state/x/x2 other/x3", 1);
    assert_eq!(json.get("separate_clusters"), None);
    let json = verify_json(dir.path(), "state/y state/x/x1 state/x/x2 other/x3", 1);
    assert_eq!(of_each_cluster(&json, "verdict"), ["fine", "bad"]);
    let json = verify_json(dir.path(), "state/x other", 0);
    assert_eq!(of_each_cluster(&json, "verdict"), ["fine", "fine"]);
}

#[test]
fn hosts_that_were_each_bootstrapped_are_one_split_cluster() {
    let dir = unrelated_chains();
    for id in ["a", "b"] {
        let flags = format!("--nodes {id}={id}.example:50050 --initial-leader {id}");
        generate(dir.path(), &format!("{flags} --output-dir {id}"));
        let named = format!("{flags} --output-dir named-{id} --network chain-{id}");
        generate(dir.path(), &named);
    }
    verify_json(dir.path(), "a/a b/b", 1);
    verify_json(dir.path(), "named-a named-b", 0);
}

#[test]
fn host_with_the_volume_of_another_chain_does_not_pass() {
    let dir = unrelated_chains();
    verify_json(dir.path(), "state/x/x1 state/x/x2 state/y/y3", 1);
    let json = verify_json(dir.path(), "state/x/x1 state/y/y3", 0);
    assert_eq!(of_each_cluster(&json, "verdict"), ["fine", "fine"]);
}

#[test]
fn flags_for_one_cluster_are_refused() {
    let dir = unrelated_chains();
    let block = serde_json::from_str(include_str!("../../vectors/payload/v4.block.json")).unwrap();
    let client_flag = format!("--execution-rpc {}", start_execution_client(vec![block]));
    for flag in ["--html report.html", &client_flag] {
        run_line(dir.path(), &format!("verify state/x state/y {flag}"))
            .expect_exit(2)
            .expect_in_stderr("applies to one cluster");
    }
}

#[test]
fn junit_cases_name_the_network_or_the_state() {
    let chains = twin_chains();
    let dir = chains.path();
    run_line(dir, "backup unnamed backups").expect_exit(0);
    for (paths, classes) in [
        ("./one", &["one: a"][..]),
        ("one two", &["one: a", "two: a"]),
        ("unnamed", &["unnamed: a"]),
        ("backups", &["backups: a"]),
        ("missing", &["missing: verify"]),
    ] {
        run_line(dir, &format!("verify {paths} --junit report.xml"));
        let xml = fs::read_to_string(dir.join("report.xml")).unwrap();
        for class in classes {
            assert!(xml.contains(&format!("classname=\"{class}\"")), "{xml}");
        }
    }
}
