//! `status` and `member` look past op-node's unsafe head before they count on a standby.

use std::fs;

use serde_json::{Value, json};

use super::test_cluster::TestCluster;
use super::{assert_state, run_json, status};
use crate::common::simulated_cluster::{Failure, FollowSource, Interference, Process};
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;

const LOOKUP: &str = "optimism_outputAtBlock";

fn status_by_url(servers: &TestCluster) -> Value {
    status(&format!("{} --timeout 10s", servers.urls()))
}

fn status_with_members(servers: &TestCluster) -> Value {
    let dir = temp_dir();
    fs::write(dir.path().join("config.toml"), servers.ops_config()).unwrap();
    run_json(dir.path(), "status --members config.toml --timeout 10s")["live"][0].take()
}

/// Asserts that the problem `id` of n2 has cost the cluster its fault tolerance.
#[track_caller]
fn assert_standby_is_lost(cluster: &Value, id: &str) {
    assert_state(cluster, "degraded", 1);
    assert_eq!(cluster["problems"][0]["id"], id, "{cluster:#}");
    assert_eq!(cluster["problems"][0]["servers"], json!(["n2"]));
    assert_eq!(cluster["fault_tolerance"], 0);
}

#[test]
fn syncing_client_is_no_standby_until_it_has_finished() {
    let servers = TestCluster::start();
    servers.state().world.begin_client_sync(1, 50);
    let cluster = status_with_members(&servers);
    assert_standby_is_lost(&cluster, "execution_client_syncing");
    assert_eq!(cluster["step"]["action"], "wait_for_execution_clients");

    servers.state().world.finish_client_sync(1);
    assert_state(&status_with_members(&servers), "healthy", 0);
}

#[test]
fn standby_without_its_follow_source_can_take_over() {
    // While the flag is rolled out, the leader still derives.
    for leader_source in [FollowSource::Reached, FollowSource::None] {
        let servers = TestCluster::start();
        servers.state().world.servers[0].node.follow_source = leader_source;
        servers.state().world.servers[1].node.follow_source = FollowSource::NotReached;
        let cluster = status_with_members(&servers);
        assert_state(&cluster, "healthy", 0);
        assert_eq!(cluster["fault_tolerance"], 1);
        let text = cluster["text"].as_str().unwrap();
        assert!(text.contains("--l2.follow.source"), "{text}");

        let dir = temp_dir();
        fs::write(dir.path().join("config.toml"), servers.ops_config()).unwrap();
        let line = "member transfer n2 --dry-run --members config.toml --timeout 10s";
        run_line(dir.path(), line).expect_exit(0);
    }
}

#[test]
fn syncing_client_is_no_standby_with_a_follow_source_either() {
    let servers = TestCluster::start();
    let mut state = servers.state();
    for server in &mut state.world.servers {
        server.node.follow_source = FollowSource::NotReached;
    }
    state.world.begin_client_sync(1, 50);
    // Only op-node's sync status is left to show the sync.
    for process in [Process::Conductor(1), Process::Node(1)] {
        state.gateway(process).blocked_methods = vec![LOOKUP];
    }
    drop(state);
    assert_standby_is_lost(&status_with_members(&servers), "execution_client_syncing");
}

#[test]
fn proxy_of_a_healthy_follower_shows_a_syncing_client() {
    let servers = TestCluster::start();
    servers.state().world.begin_client_sync(1, 50);
    assert_standby_is_lost(&status_by_url(&servers), "recent_block_missing");
    assert!(!servers.calls().contains(&("n1", LOOKUP.to_owned())));
}

#[test]
fn proxy_of_a_healthy_follower_shows_a_dead_client() {
    let servers = TestCluster::start();
    servers.state().world.crash(Process::Client(1));
    assert_standby_is_lost(&status_by_url(&servers), "execution_client_down");
}

#[test]
fn standby_is_lost_a_minute_after_its_l1() {
    let servers = TestCluster::start();
    servers.state().world.lose_l1(1);
    servers.state().world.advance(60_000);
    assert_standby_is_lost(&status_with_members(&servers), "l1_stalled");
}

#[test]
fn pruned_client_and_filtered_method_are_listed_as_not_checked() {
    let servers = TestCluster::start();
    servers
        .state()
        .gateway(Process::Conductor(1))
        .blocked_methods = vec![LOOKUP];
    servers.state().intercept(|_, call, _| {
        let error = "failed to get L2 output at block 0x1:94: proof not found";
        let is_pruned = call.process == Process::Conductor(2) && call.method == LOOKUP;
        is_pruned.then(|| Interference::Reply(Err(error.into())))
    });
    let cluster = status_by_url(&servers);
    assert_state(&cluster, "healthy", 0);
    assert_eq!(
        cluster["not_checked"][1],
        json!({"id": "execution_client", "servers": ["n2", "n3"]})
    );
}

#[test]
fn client_that_has_just_stopped_importing_gets_no_transfer() {
    // With such long blocks, the client still has a recent one at the end of the test.
    let servers = TestCluster::with_block_time(60_000);
    let mut state = servers.state();
    let world = &mut state.world;
    let head = world.servers[1].node.head;
    world.servers[1].node.client_head = world.blocks.ancestor(head, head.number - 1);
    drop(state);
    assert_state(&status_with_members(&servers), "healthy", 0);

    let dir = temp_dir();
    fs::write(dir.path().join("config.toml"), servers.ops_config()).unwrap();
    let line = "member transfer --dry-run --members config.toml --timeout 10s --format json";
    let report = run_line(dir.path(), line).expect_exit(0).json();
    assert_eq!(report["calls"][0]["params"][0], "n3", "{report:#}");
}

#[test]
fn client_that_hangs_gets_no_transfer() {
    let servers = TestCluster::start();
    servers.state().intercept(|_, call, _| {
        let hangs = call.process.server() == 1 && call.method == LOOKUP;
        hangs.then(|| Failure::Hang.into())
    });
    let dir = temp_dir();
    fs::write(dir.path().join("config.toml"), servers.ops_config()).unwrap();
    let line = "member transfer n2 --dry-run --members config.toml --timeout 5s --format json";
    let report = run_line(dir.path(), line).expect_exit(1).json();
    assert_eq!(report["reason"], "not_ready", "{report:#}");
}
