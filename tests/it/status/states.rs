//! `status` tells the states of a cluster apart, and raises no false alarm.

use std::fs;
use std::time::Duration;

use serde_json::json;

use super::mock_cluster::{ClosedPort, IDS, MockCluster};
use super::{assert_state, run_json, status};
use crate::common::temp_dir;

#[test]
fn url_of_the_leader_suffices_for_a_healthy_cluster() {
    let mock = MockCluster::start();
    let cluster = status(&mock.conductor_urls[0]);
    assert_state(&cluster, "healthy", 0);
    assert_eq!(cluster["leader"], "n1");
    assert_eq!(cluster["fault_tolerance"], 1);
    assert_eq!(cluster["servers"][2]["role"], "follower");
    assert_eq!(
        cluster["not_checked"],
        json!([{"id": "sequencing", "servers": ["n2", "n3"]}, {"id": "raft_log", "servers": []}])
    );
}

#[test]
fn url_of_a_follower_shows_the_members_and_the_leader() {
    let mock = MockCluster::start();
    let cluster = status(&mock.conductor_urls[1]);
    assert_eq!(cluster["leader"], "n1", "{cluster:#}");
    assert_eq!(cluster["servers"].as_array().unwrap().len(), 3);
}

#[test]
fn forwarded_ports_show_a_healthy_cluster() {
    let mock = MockCluster::start();
    let raft_ports = IDS.map(|_| ClosedPort::new());
    mock.behavior().raft_addresses = raft_ports.iter().map(ClosedPort::address).collect();
    assert_state(&status(&mock.urls()), "healthy", 0);
}

#[test]
fn wrong_clock_is_no_alarm() {
    for offset in [-600, 600] {
        let mock = MockCluster::start();
        mock.behavior().clock_offset_seconds = offset;
        assert_state(&status(&mock.urls()), "healthy", 0);
    }
}

#[test]
fn slow_blocks_and_a_slow_leader_are_no_alarm() {
    let mock = MockCluster::start();
    mock.behavior().block_seconds = 12;
    mock.behavior().leader_delay = Duration::from_millis(600);
    assert_state(&status(&mock.urls()), "healthy", 0);
}

#[test]
fn refused_connection_from_another_host_is_unreachable_and_not_down() {
    let mock = MockCluster::start();
    let port = ClosedPort::new();
    mock.behavior().raft_addresses[2] = port.address();

    let cluster = status(&format!(
        "{} {} {}",
        mock.conductor_urls[0],
        mock.conductor_urls[1],
        port.url()
    ));
    assert_state(&cluster, "degraded", 1);
    assert_eq!(cluster["problems"][0]["id"], "server_unreachable");
    assert_eq!(cluster["servers"][2]["runs"], json!(null));
    assert_eq!(cluster["fault_tolerance"], 0);
}

#[test]
fn timeouts_prove_nothing_and_lead_to_no_command() {
    let mock = MockCluster::start();
    mock.behavior().hanging = vec!["n1", "n3"];
    let cluster = status(&mock.urls());
    assert_state(&cluster, "unknown", 2);
    assert_eq!(cluster["goes_on"], json!(null));
    assert!(
        cluster["step"].get("command").is_none() && cluster["step"].get("only_if").is_none(),
        "{cluster:#}"
    );
}

#[test]
fn halted_cluster_is_only_read_and_its_resume_command_has_a_condition() {
    let mock = MockCluster::start_halted();
    let cluster = status(&mock.urls());
    assert_state(&cluster, "halted", 1);
    assert_eq!(cluster["goes_on"], false);
    assert_eq!(cluster["step"]["action"], "resume_conductors");
    assert_eq!(
        cluster["step"]["only_if"]["condition_id"],
        "no_other_sequencer"
    );
    assert!(cluster["step"].get("command").is_none(), "{cluster:#}");

    let read_only_methods = [
        "admin_sequencerActive",
        "conductor_clusterMembership",
        "conductor_leader",
        "conductor_leaderOverridden",
        "conductor_leaderWithID",
        "conductor_paused",
        "conductor_sequencerHealthy",
        "conductor_stopped",
        "eth_getBlockByNumber",
        "optimism_rollupConfig",
        "optimism_syncStatus",
    ];
    for (_, method) in &mock.behavior().calls {
        assert!(read_only_methods.contains(&method.as_str()), "{method}");
    }
}

#[test]
fn paused_cluster_beside_another_sequencer_is_left_alone() {
    let mock = MockCluster::start_halted();
    mock.behavior().is_advancing = true;
    let cluster = status(&mock.urls());
    assert_state(&cluster, "standby", 1);
    assert_eq!(cluster["by_another_sequencer"], true);
    assert_eq!(cluster["step"]["action"], "keep_paused");
}

#[test]
fn members_file_reveals_a_second_sequencer() {
    let mock = MockCluster::start();
    let dir = temp_dir();
    fs::write(dir.path().join("config.toml"), mock.ops_config()).unwrap();

    let healthy = run_json(dir.path(), "status --members config.toml")["live"][0].take();
    assert_state(&healthy, "healthy", 0);
    assert_eq!(healthy["name"], "main");
    assert_eq!(healthy["servers"][2]["sequencing"], false);

    mock.behavior().sequencers.push("n3");
    let split = run_json(dir.path(), "status --members config.toml")["live"][0].take();
    assert_state(&split, "split_brain", 1);
    assert_eq!(split["step"]["action"], "stop_sequencers");
}

#[test]
fn expect_is_compared_with_the_running_membership() {
    let mock = MockCluster::start();
    let dir = temp_dir();
    fs::write(dir.path().join("same.toml"), mock.ops_config()).unwrap();
    fs::write(
        dir.path().join("other.toml"),
        mock.ops_config().replace("n3", "n4"),
    )
    .unwrap();

    let same = run_json(
        dir.path(),
        &format!("status {} --expect same.toml", mock.urls()),
    );
    assert_state(&same["live"][0], "healthy", 0);
    let other = run_json(
        dir.path(),
        &format!("verify {} --expect other.toml", mock.urls()),
    );
    assert_state(&other["live"][0], "degraded", 1);
    assert_eq!(other["live"][0]["problems"][0]["id"], "membership_mismatch");
}

#[test]
fn repeated_or_swapped_op_node_url_is_no_second_sequencer() {
    let mock = MockCluster::start();
    let [leader, follower] = [0, 1].map(|index| format!("'{}'", mock.op_node_urls[index]));
    let repeated = mock.ops_config().replace(&follower, &leader);
    let swapped = repeated.replacen(&leader, &follower, 1);
    let port = ClosedPort::new();
    let swapped_with_dead = repeated.replacen(&leader, &format!("'{}'", port.url()), 1);
    for config in [repeated, swapped, swapped_with_dead] {
        let dir = temp_dir();
        fs::write(dir.path().join("config.toml"), config).unwrap();
        let cluster = run_json(dir.path(), "status --members config.toml")["live"][0].take();
        assert_state(&cluster, "degraded", 1);
        assert_eq!(cluster["problems"][0]["id"], "wrong_url");
        assert_eq!(cluster["step"]["action"], "check_running_cluster");
    }
}

#[test]
fn leader_of_another_cluster_on_the_same_chain_is_a_split_brain() {
    let mock = MockCluster::start();
    let other = MockCluster::start();
    assert_state(
        &status(&format!("{} {}", other.conductor_urls[0], mock.urls())),
        "split_brain",
        1,
    );
}
