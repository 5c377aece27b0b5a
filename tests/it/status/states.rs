//! `status` tells the states of a cluster apart, and raises no false alarm.

use std::fs;
use std::time::Duration;

use serde_json::json;

use super::test_cluster::{ClosedPort, IDS, TestCluster};
use super::{assert_state, run_json, status};
use crate::common::http_server::{Response, serve_tls};
use crate::common::simulated_cluster::{Failure, Process};
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;

#[test]
fn url_of_the_leader_suffices_for_a_healthy_cluster() {
    let servers = TestCluster::start();
    let cluster = status(&servers.conductor_urls[0]);
    assert_state(&cluster, "healthy", 0);
    assert_eq!(cluster["leader"], "n1");
    assert_eq!(cluster["fault_tolerance"], 1);
    assert_eq!(cluster["servers"][2]["role"], "follower");
    assert_eq!(
        cluster["not_checked"],
        json!([
            {"id": "sequencing", "servers": ["n2", "n3"]},
            {"id": "raft_log", "servers": []},
            {"id": "disk_speed", "servers": []},
        ])
    );
}

#[test]
fn url_of_a_follower_shows_the_members_and_the_leader() {
    let servers = TestCluster::start();
    let cluster = status(&servers.conductor_urls[1]);
    assert_eq!(cluster["leader"], "n1", "{cluster:#}");
    assert_eq!(cluster["servers"].as_array().unwrap().len(), 3);
}

#[test]
fn forwarded_ports_show_a_healthy_cluster() {
    let servers = TestCluster::start();
    let raft_ports = IDS.map(|_| ClosedPort::new());
    for (server, port) in raft_ports.iter().enumerate() {
        servers.set_raft_address(server, port);
    }
    assert_state(&status(&servers.urls()), "healthy", 0);
}

#[test]
fn clock_that_differs_from_the_others_is_only_noted() {
    let servers = TestCluster::start();
    let mut state = servers.state();
    state.gateway(Process::Node(1)).clock_offset_seconds = -50;
    drop(state);
    let dir = temp_dir();
    fs::write(dir.path().join("config.toml"), servers.ops_config()).unwrap();

    let line = "status --members config.toml --timeout 10s";
    let cluster = run_json(dir.path(), line)["live"][0].take();
    assert_state(&cluster, "healthy", 0);
    assert_eq!(cluster["fault_tolerance"], 1);
    let text = cluster["text"].as_str().unwrap();
    assert!(text.contains("Note: the clock of n2"), "{text}");
}

#[test]
fn wrong_clock_is_no_alarm() {
    for offset in [-600, 600] {
        let servers = TestCluster::start();
        servers.state().clock_offset_seconds = offset;
        assert_state(&status(&servers.urls()), "healthy", 0);
    }
}

#[test]
fn slow_blocks_and_a_slow_leader_are_no_alarm() {
    let servers = TestCluster::with_block_time(12_000);
    servers.state().gateway(Process::Conductor(0)).delay = Duration::from_millis(600);
    assert_state(&status(&servers.urls()), "healthy", 0);
}

#[test]
fn refused_connection_from_another_host_is_unreachable_and_not_down() {
    let servers = TestCluster::start();
    let port = ClosedPort::new();
    servers.set_raft_address(2, &port);

    let cluster = status(&format!(
        "{} {} {}",
        servers.conductor_urls[0],
        servers.conductor_urls[1],
        port.url()
    ));
    assert_state(&cluster, "degraded", 1);
    assert_eq!(cluster["problems"][0]["id"], "server_unreachable");
    assert_eq!(cluster["servers"][2]["runs"], json!(null));
    assert_eq!(cluster["fault_tolerance"], 0);
}

#[test]
fn timeouts_prove_nothing_and_lead_to_no_command() {
    let servers = TestCluster::start();
    servers.state().gateway(Process::Conductor(0)).outage = Some(Failure::Hang);
    servers.state().gateway(Process::Conductor(2)).outage = Some(Failure::Hang);
    let cluster = status(&servers.urls());
    assert_state(&cluster, "unknown", 2);
    assert_eq!(cluster["goes_on"], json!(null));
    assert!(
        cluster["step"].get("command").is_none() && cluster["step"].get("only_if").is_none(),
        "{cluster:#}"
    );
}

#[test]
fn halted_cluster_is_only_read_and_its_resume_command_has_a_condition() {
    let servers = TestCluster::start_halted();
    let cluster = status(&servers.urls());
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
        "health_status",
        "optimism_outputAtBlock",
        "optimism_rollupConfig",
        "optimism_syncStatus",
    ];
    for (_, method) in &servers.calls() {
        assert!(read_only_methods.contains(&method.as_str()), "{method}");
    }
}

#[test]
fn paused_cluster_beside_another_sequencer_is_left_alone() {
    let servers = TestCluster::start_halted();
    servers.start_external_sequencer();
    let cluster = status(&servers.urls());
    assert_state(&cluster, "standby", 1);
    assert_eq!(cluster["by_another_sequencer"], true);
    assert_eq!(cluster["step"]["action"], "keep_paused");
}

#[test]
fn members_file_reveals_a_second_sequencer() {
    let servers = TestCluster::start();
    let dir = temp_dir();
    fs::write(dir.path().join("config.toml"), servers.ops_config()).unwrap();

    let healthy = run_json(dir.path(), "status --members config.toml")["live"][0].take();
    assert_state(&healthy, "healthy", 0);
    assert_eq!(healthy["name"], "main");
    assert_eq!(healthy["servers"][2]["sequencing"], false);

    servers.start_sequencer_without_raft(2);
    let split = run_json(dir.path(), "status --members config.toml")["live"][0].take();
    assert_state(&split, "split_brain", 1);
    assert_eq!(split["step"]["action"], "stop_sequencers");
}

#[test]
fn invalid_raft_address_in_the_members_file_does_not_prevent_the_check() {
    let servers = TestCluster::start();
    let dir = temp_dir();
    for address in ["", "n1;50050"] {
        let config: Vec<_> = servers
            .ops_config()
            .lines()
            .map(|line| match line.split_once('=') {
                Some(("raft_addr ", _)) => format!("raft_addr = '{address}'"),
                _ => line.to_owned(),
            })
            .collect();
        assert!(config.contains(&format!("raft_addr = '{address}'")));
        fs::write(dir.path().join("config.toml"), config.join("\n")).unwrap();

        let cluster = run_json(dir.path(), "status --members config.toml")["live"][0].take();
        assert_state(&cluster, "healthy", 0);
    }
}

#[test]
fn expect_is_compared_with_the_running_membership() {
    let servers = TestCluster::start();
    let dir = temp_dir();
    fs::write(dir.path().join("same.toml"), servers.ops_config()).unwrap();
    fs::write(
        dir.path().join("other.toml"),
        servers.ops_config().replace("n3", "n4"),
    )
    .unwrap();

    let same = run_json(
        dir.path(),
        &format!("status {} --expect same.toml", servers.urls()),
    );
    assert_state(&same["live"][0], "healthy", 0);
    let other = run_json(
        dir.path(),
        &format!("verify {} --expect other.toml", servers.urls()),
    );
    assert_state(&other["live"][0], "degraded", 1);
    assert_eq!(other["live"][0]["problems"][0]["id"], "membership_mismatch");
}

#[test]
fn repeated_or_swapped_op_node_url_is_no_second_sequencer() {
    let servers = TestCluster::start();
    let [leader, follower] = [0, 1].map(|index| format!("'{}'", servers.op_node_urls[index]));
    let repeated = servers.ops_config().replace(&follower, &leader);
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
    let servers = TestCluster::start();
    let other = TestCluster::start();
    assert_state(
        &status(&format!("{} {}", other.conductor_urls[0], servers.urls())),
        "split_brain",
        1,
    );
}

#[test]
fn tls_error_leads_to_the_certificate_and_not_to_a_recovery() {
    // No authority that the program trusts has signed the certificate of this server.
    let url = serve_tls(|_| Response::new("200 OK", "[]"));
    let dir = temp_dir();
    let mut config = "[networks.test]\nsequencers = ['n1', 'n2', 'n3']\n".to_owned();
    for number in 1..=3 {
        config += &format!(
            "[sequencers.n{number}]\nraft_addr = '127.0.0.1:{number}'\nvoting = true\n\
             conductor_rpc_url = '{url}/n{number}'\nnode_rpc_url = '{url}/node{number}'\n"
        );
    }
    std::fs::write(dir.path().join("config.toml"), config).unwrap();

    for line in [
        "status --members config.toml".to_owned(),
        format!("status {url}"),
        format!("handover --from {url}/old --to {url}/new"),
    ] {
        let transcript = run_line(dir.path(), &line).expect_exit(2).transcript();
        assert!(
            transcript.contains("cert_path") && !transcript.contains("disaster-recovery"),
            "{transcript}"
        );
    }
}

#[test]
fn tls_error_in_generate_and_member_leads_to_the_certificate() {
    let url = serve_tls(|_| Response::new("200 OK", "[]"));
    let dir = temp_dir();
    let generate = "generate --nodes a=a:1,b=b:1,c=c:1 --initial-leader a";
    for line in [
        format!("{generate} --execution-rpc {url}"),
        format!("{generate} --execution-rpc a={url}"),
        format!("{generate} --if-absent --only a --peer-rpc {url}"),
        format!("{generate} --if-absent --only a --peer-rpc {url} --first-start"),
        format!("member list --conductor-rpc {url}"),
        format!("member drain a --conductor-rpc {url}"),
        format!("member add d=127.0.0.1:1 --server-rpc {url}/d --conductor-rpc {url}"),
        format!("member pause --all --conductor-rpc {url}"),
    ] {
        let output = run_line(dir.path(), &line);
        assert!(
            output.exit_code() != 0 && output.transcript().contains("SSL_CERT_FILE"),
            "{line}: {output}"
        );
    }
}
