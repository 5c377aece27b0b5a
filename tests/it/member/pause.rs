//! Tests `member pause` and `member resume` on a simulated cluster. tests/it/cluster_simulation runs
//! them under random faults.

use std::thread::sleep;
use std::time::Duration;

use serde_json::{Value, json};

use crate::common::assert_matches_schema;
use crate::common::simulated_cluster::{Failure, Interference, Layout, Process};
use crate::fixtures::command_line::run_line;
use crate::fixtures::site::Site;

fn run_member(site: &Site, line: &str, exit_status: i32) -> Value {
    let line = format!("member {line} --members config.toml --timeout 10s --format json");
    let report = run_line(site.dir.path(), &line)
        .expect_exit(exit_status)
        .json();
    assert_matches_schema("member", &report);
    report
}

/// Returns the ids of the servers that are really paused, without a separator.
fn paused_ids(site: &Site) -> String {
    let state = site.cluster.state();
    let servers = state.world.servers.iter();
    servers
        .filter(|server| server.conductor.is_paused)
        .map(|server| server.id.as_str())
        .collect()
}

/// Returns the value of `key` in each element of `list`.
fn column<'a>(list: &'a Value, key: &str) -> Vec<&'a str> {
    let elements = list.as_array().unwrap().iter();
    elements
        .map(|element| element[key].as_str().unwrap())
        .collect()
}

/// Returns a site whose op-conductors are paused, and whose sequencer is stopped.
fn halted_site() -> Site {
    let site = Site::start(Layout::SeparateHosts);
    let mut state = site.cluster.state();
    for server in &mut state.world.servers[..3] {
        server.conductor.is_paused = true;
        server.node.is_active = false;
    }
    state.world.unsafe_interval_ms = u64::MAX;
    state.world.advance(30_000);
    drop(state);
    site
}

#[test]
fn pause_changes_only_the_selected_servers_and_can_be_repeated() {
    let site = Site::start(Layout::SeparateHosts);
    assert_eq!(
        run_member(&site, "pause --all --dry-run", 0)["result"],
        "would_change"
    );
    for selection in ["", "--all=false", "a --all"] {
        let line = format!("member pause --members config.toml {selection}");
        run_line(site.dir.path(), line.trim_end()).expect_exit(2);
    }
    assert_eq!(paused_ids(&site), "");

    assert_eq!(run_member(&site, "pause b", 0)["result"], "changed");
    assert_eq!(paused_ids(&site), "b");
    run_member(&site, "pause --all", 0);
    assert_eq!(paused_ids(&site), "abcd");
    assert_eq!(run_member(&site, "pause --all", 0)["result"], "unchanged");
}

#[test]
fn pause_without_a_quorum_names_the_servers_that_it_has_changed() {
    let site = Site::start(Layout::SeparateHosts);
    for server in [0, 1] {
        site.cluster.state().world.crash(Process::Conductor(server));
    }
    site.cluster.state().world.advance(30_000);
    let report = run_member(&site, "pause --all", 1);
    assert_eq!(
        column(&report["conductors"], "result"),
        ["refused", "refused", "changed", "changed"]
    );
    assert_eq!(paused_ids(&site), "cd");
}

#[test]
fn two_tunnels_to_one_follower_are_no_success() {
    let mut site = Site::start(Layout::SeparateHosts);
    let urls = [0, 1, 1].map(|server| site.cluster.start_proxy(vec![Process::Conductor(server)]));
    let line = format!(
        "member pause --all --timeout 10s --conductor-rpc {}",
        urls.join(",")
    );
    run_line(site.dir.path(), &line).expect_exit(1);
    assert_eq!(paused_ids(&site), "ab");
}

#[test]
fn result_is_the_state_that_is_read_back() {
    let site = Site::start(Layout::SeparateHosts);
    site.cluster.state().intercept(|_, call, _| {
        match (call.method.as_str(), call.process.server()) {
            ("conductor_pause", 0) => Some(Interference::Reply(Ok(Value::Null))),
            ("conductor_pause", _) => Some(Interference::Fail {
                failure: Failure::BAD_GATEWAY,
                takes_effect: true,
                is_permanent: false,
            }),
            _ => None,
        }
    });
    let report = run_member(&site, "pause a b", 2);
    assert_eq!(
        column(&report["conductors"], "result"),
        ["unknown", "changed"]
    );
}

#[test]
fn resume_in_a_halt_needs_a_confirmation() {
    let site = halted_site();
    assert_eq!(
        run_member(&site, "resume --all", 1)["reason"],
        "not_confirmed"
    );
    assert_eq!(paused_ids(&site), "abc");
}

#[test]
fn follower_that_is_behind_is_resumed_once_the_leader_sequences() {
    let site = halted_site();
    {
        let world = &mut site.cluster.state().world;
        let head = world.servers[1].node.head;
        world.servers[1].node.head = world.blocks.ancestor(head, head.number - 3).unwrap();
        world.servers[1].node.partition = 1;
    }
    let dry_run = run_member(&site, "resume --all --dry-run", 0);
    assert_eq!(dry_run["not_checked"], json!(["deferred_resume"]));
    for report in [
        dry_run,
        run_member(&site, "resume --all --yes --wait 3m", 0),
    ] {
        assert_eq!(column(&report["calls"], "server"), ["a", "c", "b"]);
    }
    assert_eq!(site.cluster.state().world.producers(), [0]);
}

#[test]
fn resume_ends_the_halt_after_an_election_during_a_pause() {
    let site = Site::start(Layout::SeparateHosts);
    run_member(&site, "pause --all", 0);
    {
        let world = &mut site.cluster.state().world;
        let params = json!(["b", world.servers[1].raft_address]);
        let result = world.call(
            Process::Conductor(0),
            "conductor_transferLeaderToServer",
            &params,
        );
        assert!(result.is_ok());
    }
    // The head of the former leader counts as current for a few seconds.
    while site.cluster.state().world.head_age_ms(0) < 5_000 {
        sleep(Duration::from_millis(100));
    }
    assert_eq!(run_member(&site, "resume b --yes", 1)["calls"], json!([]));

    let report = run_member(&site, "resume --all --yes --wait 3m", 0);
    assert_eq!(column(&report["calls"], "server"), ["a", "b", "c", "d"]);
    let world = &mut site.cluster.state().world;
    world.advance(10_000);
    assert_eq!(world.producers().len(), 1);
}
