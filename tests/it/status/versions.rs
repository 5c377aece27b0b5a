//! `status` shows the version of each op-conductor, which never changes the verdict, and knows
//! what the health flag of each release proves.

use serde_json::{Value, json};

use super::test_cluster::TestCluster;
use super::{assert_state, status};
use crate::common::simulated_cluster::{ConductorRelease, Failure, Interference, Process};

fn versions(cluster: &Value) -> Vec<Value> {
    let servers = cluster["servers"].as_array().unwrap().iter();
    servers.map(|server| server["version"].clone()).collect()
}

#[test]
fn rolling_upgrade_shows_in_a_healthy_cluster() {
    let servers = TestCluster::start();
    servers.state().world.servers[1].conductor.release = ConductorRelease::V0_9_9;
    let cluster = status(&format!("{} --timeout 10s", servers.urls()));
    assert_state(&cluster, "healthy", 0);
    assert_eq!(versions(&cluster), ["v0.9.4", "v0.9.9", "v0.9.4"]);
    let mut lines = cluster["text"].as_str().unwrap().lines();
    assert!(lines.any(|line| line.starts_with("n2") && line.ends_with("v0.9.9")));
}

#[test]
fn version_that_is_unknown_or_unavailable_changes_nothing() {
    for (interference, expected) in [
        (Failure::Status("403 Forbidden").into(), Value::Null),
        (Failure::Disconnect.into(), Value::Null),
        (Interference::Reply(Ok(json!({"ok": true}))), Value::Null),
        (Interference::Reply(Ok(json!("fork-7"))), json!("fork-7")),
    ] {
        let servers = TestCluster::start();
        servers.state().intercept(move |_, call, _| {
            let is_target = call.method == "health_status" && call.process == Process::Conductor(0);
            is_target.then(|| interference.clone())
        });
        let cluster = status(&format!("{} --timeout 10s", servers.urls()));
        assert_state(&cluster, "healthy", 0);
        assert_eq!(cluster["fault_tolerance"], 1);
        assert_eq!(
            versions(&cluster),
            [expected, json!("v0.9.4"), json!("v0.9.4")]
        );
    }
}

#[test]
fn server_before_its_first_health_check_is_not_stuck_in_a_transfer() {
    let servers = TestCluster::start();
    let mut state = servers.state();
    let world = &mut state.world;
    world.health_interval_ms = 3_600_000;
    for server in world.indexes() {
        world.servers[server].conductor.release = ConductorRelease::V0_9_9;
        world.cut_power(server, 20);
    }
    for server in world.indexes() {
        world.boot(server);
    }
    world.advance(15_000);
    drop(state);

    let cluster = status(&format!("{} --timeout 10s", servers.urls()));
    assert_state(&cluster, "halted", 1);
    let problems = cluster["problems"].as_array().unwrap().iter();
    assert_eq!(
        Vec::from_iter(problems.map(|problem| &problem["id"])),
        ["leader_not_sequencing", "server_unhealthy", "chain_halted"]
    );
}
