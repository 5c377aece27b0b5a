//! `status` shows the version of each op-conductor, which changes the verdict only with
//! `--expect-version`, and knows what the health flag of each release proves.

use std::fs;

use serde_json::{Value, json};

use super::test_cluster::TestCluster;
use super::{assert_state, run_json, status};
use crate::common::simulated_cluster::{ConductorRelease, Failure, Interference, Process};
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;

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
fn expected_version_fails_until_the_named_servers_report_it() {
    let servers = TestCluster::start();
    servers.state().world.servers[1].conductor.release = ConductorRelease::V0_9_9;
    let command = format!("{} --timeout 10s --expect-version", servers.urls());
    for passing in ["n2=v0.9.9", "v0.9.4,n2=v0.9.9"] {
        assert_state(&status(&format!("{command} {passing}")), "healthy", 0);
    }
    for (failing, ids) in [
        ("v0.9.9", json!(["n1", "n3"])),
        ("n3=v0.9.9", json!(["n3"])),
        ("n2=v0.9", json!(["n2"])),
        ("n4=v0.9.9", json!(["n4"])),
    ] {
        let cluster = status(&format!("{command} {failing}"));
        assert_state(&cluster, "degraded", 1);
        assert_eq!(cluster["problems"][0]["id"], "unexpected_version");
        assert_eq!(cluster["problems"][0]["servers"], ids);
        assert_eq!(cluster["fault_tolerance"], 1);
    }
}

#[test]
fn hidden_version_is_not_the_expected_one() {
    let servers = TestCluster::start();
    let command = format!("{} --timeout 10s --expect-version v0.9.4", servers.urls());
    servers.state().intercept(|_, call, earlier| {
        (call.method == "health_status" && !earlier.contains(call))
            .then(|| Failure::BAD_GATEWAY.into())
    });
    assert_state(&status(&command), "healthy", 0);

    servers
        .state()
        .gateway(Process::Conductor(2))
        .blocked_methods = vec!["health_status"];
    let cluster = status(&command);
    assert_state(&cluster, "degraded", 1);
    assert_eq!(cluster["problems"][0]["servers"], json!(["n3"]));
}

#[test]
fn unmanaged_member_needs_no_version() {
    let servers = TestCluster::start();
    let dir = temp_dir();
    // The table of n3 is the last one.
    let config = servers.ops_config() + "managed = false\n";
    fs::write(dir.path().join("config.toml"), config).unwrap();
    let line = "status --members config.toml --timeout 10s --expect-version v0.9.4";
    assert_state(&run_json(dir.path(), line)["live"][0], "healthy", 0);
}

#[test]
fn wait_ends_when_the_server_reports_the_expected_version() {
    let servers = TestCluster::start();
    let line = format!(
        "status {} --timeout 10s --wait 10m --healthy-for 0s --expect-version n3=v0.9.9",
        servers.urls()
    );
    // The server is upgraded only after it has reported its old version.
    servers.state().intercept(|world, call, earlier| {
        if call.method == "health_status" && earlier.contains(call) {
            world.servers[2].conductor.release = ConductorRelease::V0_9_9;
        }
        None
    });
    run_line(temp_dir().path(), &line)
        .expect_exit(0)
        .expect_in_stderr("n3 reports v0.9.4 instead of v0.9.9");
}

#[test]
fn contradictory_or_empty_expectations_are_refused() {
    let servers = TestCluster::start();
    for value in ["v1,v2", "n1=v1,n1=v2", "n1=", "=v1", ","] {
        let line = format!("status {} --expect-version {value}", servers.urls());
        run_line(temp_dir().path(), &line)
            .expect_exit(2)
            .expect_in_stderr("--expect-version");
    }
    assert_eq!(servers.calls(), []);
}

#[test]
fn only_the_info_metric_has_the_version() {
    let servers = TestCluster::start();
    servers.state().intercept(|_, call, _| {
        let is_target = call.method == "health_status" && call.process == Process::Conductor(1);
        is_target.then(|| Interference::Reply(Ok(json!("fork \"7\""))))
    });
    let dir = temp_dir();
    fs::write(dir.path().join("config.toml"), servers.ops_config()).unwrap();
    let line = "status --members config.toml --timeout 10s --format prometheus";
    let metrics = run_line(dir.path(), line).expect_exit(0).stdout;
    let series = Vec::from_iter(metrics.lines().filter(|line| line.contains("version=")));
    insta::assert_snapshot!(series.join("\n"), @r#"
    op_conductor_init_server_version_info{cluster="main",server="n1",version="v0.9.4"} 1
    op_conductor_init_server_version_info{cluster="main",server="n2",version="fork \"7\""} 1
    op_conductor_init_server_version_info{cluster="main",server="n3",version="v0.9.4"} 1
    "#);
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
