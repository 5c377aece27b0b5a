//! The systemd and Kubernetes files in deploy/ that run `generate --if-absent`.

use std::fs;
use std::net::TcpListener;
use std::path::Path;

use super::{Volume, read_files};
use crate::common::output::{Capture, RunOutput};
use crate::common::program::launcher;
use crate::common::state::V3_PAYLOAD_PATH;
use crate::recover::kept_blocks::{main_branch, start_client};

const VARIABLE_PREFIX: &str = "OP_CONDUCTOR_INIT_GENERATE_";

fn read_deploy_file(path: &str) -> String {
    fs::read_to_string(Path::new("deploy").join(path)).unwrap()
}

/// Returns the URL of a local port on which nothing listens any more.
fn closed_port_url() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    format!("http://{}", listener.local_addr().unwrap())
}

/// Returns the shipped state.env, with overrides for the output directory, head, peers and
/// clients.
fn state_env_for(volume: &Volume, peers_file: &Path) -> String {
    let mut text = read_deploy_file("systemd/state.env");
    for (name, value) in [
        ("OUTPUT_DIR", volume.data().to_str().unwrap()),
        ("UNSAFE_HEAD", V3_PAYLOAD_PATH),
        ("PEER_RPC", &format!("@{}", peers_file.display())),
        (
            "EXECUTION_RPC",
            &format!("sequencer-2={}", closed_port_url()),
        ),
    ] {
        assert!(
            text.contains(&format!("\n{VARIABLE_PREFIX}{name}='")),
            "{name} must be quoted, because a shell reads the file"
        );
        text += &format!("{VARIABLE_PREFIX}{name}='{value}'\n");
    }
    text
}

/// Runs the unit's `ExecStartPre` command with `config_dir` in place of /etc/op-conductor.
fn run_exec_start_pre(config_dir: &Path) -> RunOutput {
    let unit = read_deploy_file("systemd/op-conductor.service");
    let script = unit
        .lines()
        .find_map(|line| {
            line.strip_prefix("ExecStartPre=/bin/sh -c '")?
                .strip_suffix('\'')
        })
        .unwrap();
    let script = script.replace("/etc/op-conductor", config_dir.to_str().unwrap());
    launcher("/bin/sh").args(["-c", &script]).capture()
}

/// The test uses the shipped files, and changes only the paths and the URLs.
#[test]
fn systemd_unit_generates_the_state_once_from_its_variables() {
    let volume = Volume::new();
    let config_dir = tempfile::tempdir().unwrap();
    let peers = config_dir.path().join("peers");
    let url = closed_port_url();
    fs::write(&peers, &url).unwrap();
    let text = state_env_for(&volume, &peers);
    let state_env = config_dir.path().join("state.env");

    // Without the first-start file, it is unknown whether the cluster has run.
    fs::write(&state_env, &text).unwrap();
    run_exec_start_pre(config_dir.path()).expect_exit(1);
    assert!(read_files(&volume.data()).is_empty());

    // With that file, an unquoted list from which the shell would drop peers is still refused.
    fs::write(
        config_dir.path().join("first-start"),
        format!("{VARIABLE_PREFIX}FIRST_START=true\n"),
    )
    .unwrap();
    for peers in [
        format!("{url};{url}"),
        format!("{url}, {url}"),
        format!("{url}$unset"),
    ] {
        fs::write(
            &state_env,
            format!("{text}{VARIABLE_PREFIX}PEER_RPC={peers}\n"),
        )
        .unwrap();
        assert!(
            !run_exec_start_pre(config_dir.path()).status.success(),
            "the shell loses peers: {peers}"
        );
        assert!(read_files(&volume.data()).is_empty());
    }

    // A head that the client of another server has left is refused.
    let ahead = start_client(main_branch(103));
    let clients = format!("{VARIABLE_PREFIX}EXECUTION_RPC='sequencer-3={ahead}'\n");
    fs::write(&state_env, format!("{text}{clients}")).unwrap();
    run_exec_start_pre(config_dir.path()).expect_exit(1);
    assert!(read_files(&volume.data()).is_empty());

    // The first start generates the state.
    fs::write(&state_env, &text).unwrap();
    let first = run_exec_start_pre(config_dir.path()).expect_exit(0);
    assert!(volume.path("sequencer-1/raft-log.db").is_file(), "{first}");

    // Later starts keep it.
    let state = read_files(&volume.data());
    fs::remove_file(config_dir.path().join("first-start")).unwrap();
    run_exec_start_pre(config_dir.path()).expect_exit(0);
    assert!(read_files(&volume.data()) == state);
}

/// Returns the server ids in the list of pairs that follows `key` in the file at `path`.
fn listed_ids(path: &str, key: &str) -> Vec<String> {
    let text = fs::read_to_string(path).unwrap();
    let (_, rest) = text.split_once(key).unwrap();
    let pairs = rest.lines().next().unwrap().split(',');
    pairs
        .map(|pair| pair.split_once('=').unwrap().0.to_owned())
        .collect()
}

#[test]
fn every_deployment_lists_the_client_of_each_server() {
    for (path, nodes_key, clients_key) in [
        ("deploy/systemd/state.env", "_NODES='", "_EXECUTION_RPC='"),
        (
            "deploy/kubernetes/cluster.yaml",
            "_NODES: ",
            "_EXECUTION_RPC: ",
        ),
        ("docs/guides/ansible.md", "--nodes=", "--execution-rpc="),
    ] {
        assert_eq!(listed_ids(path, clients_key), listed_ids(path, nodes_key));
    }
}

#[test]
fn systemd_unit_names_windows_line_endings() {
    let volume = Volume::new();
    let config_dir = tempfile::tempdir().unwrap();
    let text = state_env_for(&volume, &config_dir.path().join("peers"));
    fs::write(
        config_dir.path().join("state.env"),
        text.replace('\n', "\r\n"),
    )
    .unwrap();
    run_exec_start_pre(config_dir.path())
        .expect_exit(2)
        .expect_in_stderr("CRLF");
}

/// op-conductor logs the name and value of each unknown variable with its prefix
/// (op-service/util.go, ValidateEnvVars).
#[test]
fn op_conductor_receives_no_variable_of_this_program() {
    assert!(!read_deploy_file("systemd/op-conductor.env").contains("\nOP_CONDUCTOR_INIT"));
    let unit = read_deploy_file("systemd/op-conductor.service");
    let environment_lines: Vec<&str> = unit
        .lines()
        .filter(|line| line.starts_with("Environment"))
        .collect();
    assert_eq!(
        environment_lines,
        ["EnvironmentFile=/etc/op-conductor/op-conductor.env"]
    );
    let pods = read_deploy_file("kubernetes/statefulset.yaml");
    let (_, containers) = pods.split_once("\n        - name: op-conductor\n").unwrap();
    let (container, _) = containers.split_once("\n        - name: ").unwrap();
    assert!(!container.contains("OP_CONDUCTOR_INIT"));
    assert!(!container.contains("envFrom"));
}
