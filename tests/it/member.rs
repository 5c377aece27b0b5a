//! Tests the arguments, the calls and the output of `member` on a simulated cluster.
//! tests/it/cluster_simulation runs it under random faults.

use std::fs;

use serde_json::{Value, json};

use crate::common::command::run_in;
use crate::common::output::RunOutput;
use crate::common::simulated_cluster::{Layout, Process};
use crate::common::strict_schema;
use crate::fixtures::site::Site;

impl Site {
    fn run(&self, line: &str, exit_status: i32) -> RunOutput {
        run_in(self.dir.path(), &Vec::from_iter(line.split(' '))).expect_exit(exit_status)
    }

    fn member(&self, line: &str, exit_status: i32) -> Value {
        let line = format!("member {line} --members config.toml --timeout 10s --format json");
        let report = self.run(&line, exit_status).json();
        let schema = if line.starts_with("member list") {
            "member-list"
        } else {
            "member"
        };
        jsonschema::validate(&strict_schema(schema), &report).unwrap();
        report
    }

    fn change_count(&self) -> usize {
        let state = self.cluster.state();
        state.calls.iter().filter(|call| call.is_mutating()).count()
    }
}

fn methods(report: &Value) -> Vec<&str> {
    let calls = report["calls"].as_array().unwrap().iter();
    calls.map(|call| call["method"].as_str().unwrap()).collect()
}

#[test]
fn dry_run_names_the_calls_of_the_real_run_and_sends_none() {
    let site = Site::start(Layout::SeparateHosts);
    let add = format!(
        "add d={}",
        site.cluster.state().world.servers[3].raft_address
    );
    let dry_run = site.member(&format!("{add} --dry-run"), 0);
    assert_eq!(dry_run["not_checked"], json!(["server_id", "promotion"]));
    assert_eq!(site.change_count(), 0);

    let report = site.member(&add, 0);
    assert_eq!(
        methods(&report),
        [
            "conductor_addServerAsNonvoter",
            "conductor_addServerAsVoter"
        ]
    );
    assert_eq!(methods(&dry_run), methods(&report));
    assert_eq!(
        site.cluster.state().world.clusters[0].voters(),
        [0, 1, 2, 3]
    );
    assert_eq!(site.member(&add, 0)["result"], "unchanged");
}

#[test]
fn removal_needs_a_member_and_a_confirmation() {
    let site = Site::start(Layout::SeparateHosts);
    assert_eq!(site.member("remove x", 1)["reason"], "not_a_member");
    assert_eq!(
        site.member("remove x --if-present", 0)["result"],
        "unchanged"
    );
    let unconfirmed = site.member("remove c", 1);
    assert_eq!(unconfirmed["reason"], "not_confirmed");
    assert!(unconfirmed["hint"].as_str().unwrap().contains("--yes"));
    assert_eq!(site.change_count(), 0);
}

#[test]
fn removal_applies_only_to_the_membership_that_was_checked() {
    let site = Site::start(Layout::SeparateHosts);
    site.cluster.state().world.clusters[0].members_index = 7;
    let report = site.member("remove c --yes", 0);
    assert_eq!(report["calls"][0]["params"], json!(["c", 7]));
    assert_eq!(report["not_checked"], json!([]));
    assert_eq!(site.cluster.state().world.clusters[0].voters(), [0, 1]);
}

#[test]
fn transfer_ends_once_the_target_produces_blocks() {
    let site = Site::start(Layout::SeparateHosts);
    let report = site.member("transfer c", 0);
    assert_eq!(methods(&report), ["conductor_transferLeaderToServer"]);
    assert_eq!(site.cluster.state().world.producers(), [2]);
}

#[test]
fn transfer_that_halts_the_chain_is_undone() {
    let site = Site::start(Layout::SeparateHosts);
    {
        // Nothing shows this fault before the start fails, and op-conductor stays healthy.
        let world = &mut site.cluster.state().world;
        world.servers[1].node.flags.has_conductor_url = false;
        world.unsafe_interval_ms = u64::MAX;
    }
    let report = site.member("transfer b", 1);
    assert_eq!(report["reason"], "moved_back", "{report}");
    assert_eq!(site.cluster.state().world.producers(), [0]);
}

#[test]
fn server_that_never_gets_the_log_is_not_promoted() {
    let site = Site::start(Layout::SeparateHosts);
    site.cluster.state().world.servers[3]
        .conductor
        .catches_up_at_ms = u64::MAX;
    let address = site.cluster.state().world.servers[3].raft_address.clone();
    let report = site.member(&format!("add d={address} --wait 1s"), 1);
    assert_eq!(methods(&report), ["conductor_addServerAsNonvoter"]);
    assert_eq!(site.cluster.state().world.clusters[0].voters(), [0, 1, 2]);
}

/// Returns a site whose only member is a, with an outdated Raft address. The other servers are empty.
fn site_with_one_moved_voter() -> Site {
    let site = Site::start(Layout::SeparateHosts);
    {
        let world = &mut site.cluster.state().world;
        world.clusters[0].members.truncate(1);
        world.clusters[0].members[0].has_old_address = true;
        world.start_empty_conductor(1);
        world.start_empty_conductor(2);
    }
    site
}

#[test]
fn only_voter_gets_a_new_address_and_can_be_added_again() {
    let site = site_with_one_moved_voter();
    let address = site.cluster.state().world.servers[0].raft_address.clone();
    assert_eq!(
        site.member(&format!("set-address a={address}"), 0)["result"],
        "changed"
    );
    assert!(site.cluster.state().world.clusters[0].members[0].has_right_address());
    assert_eq!(
        site.member(&format!("add a={address}"), 0)["result"],
        "unchanged"
    );
}

#[test]
fn only_voter_gets_a_new_address_without_a_members_file() {
    let site = site_with_one_moved_voter();
    let address = site.cluster.state().world.servers[0].raft_address.clone();
    let url = site.cluster.url(Process::Conductor(0));
    let flags = format!("--conductor-rpc {url} --server-rpc {url} --timeout 10s");
    site.run(&format!("member set-address a={address} {flags}"), 0);
    assert!(site.cluster.state().world.clusters[0].members[0].has_right_address());
}

#[test]
fn hint_offers_node_rpc_only_to_a_command_that_accepts_it() {
    let site = Site::start(Layout::SeparateHosts);
    let url = site.cluster.url(Process::Conductor(0));
    for (command, is_offered) in [
        ("transfer b", true),
        ("transfer", false),
        ("drain a", false),
        ("remove a", false),
    ] {
        let line = format!("member {command} --conductor-rpc {url} --timeout 10s --json");
        let report = site.run(&line, 1).json();
        assert_eq!(report["reason"], "op_node_not_visible");
        let hint = report["hint"].as_str().unwrap();
        assert_eq!(hint.contains("--node-rpc"), is_offered, "{command}: {hint}");
    }
}

#[test]
fn list_is_valid_input_for_generate() {
    let site = Site::start(Layout::SeparateHosts);
    let list = site.member("list", 0);
    fs::write(site.dir.path().join("members.json"), list.to_string()).unwrap();
    site.run("generate --members members.json --output-dir state", 0);
    for id in ["a", "b", "c"] {
        assert!(site.dir.path().join("state").join(id).is_dir());
    }
    assert!(!site.dir.path().join("state/d").exists());
}

#[test]
fn first_guesses_suggest_the_command() {
    let dir = tempfile::tempdir().unwrap();
    for (guess, suggestion) in [
        ("add", "'member add'"),
        ("join", "'member add'"),
        ("replace", "'member'"),
        ("transfer-leader", "'member transfer'"),
        ("member join", "'add'"),
    ] {
        let output = run_in(dir.path(), &Vec::from_iter(guess.split(' '))).expect_exit(2);
        assert!(output.text().contains(suggestion), "{output}");
    }
}
