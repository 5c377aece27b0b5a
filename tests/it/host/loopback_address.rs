//! Tests how `generate --if-absent`, `verify --preflight` and `status` treat a server that uses a
//! loopback address for Raft. No test connects to the other members.

use std::path::Path;

use crate::common::command::command;
use crate::common::output::{Capture, RunOutput};
use crate::common::temp_dir;
use crate::fixtures::cluster::{identical_servers, noop};
use crate::fixtures::verify_report::finding_labels;
use crate::host::local_host::{assert_contains, run_on_new_host};

const THREE_HOSTS: &str = "a=192.0.2.1:50050,b=192.0.2.2:50050,c=192.0.2.3:50050";
const ONE_HOST: &str = "a=127.0.1.1:50050,b=127.0.1.1:50051,c=127.0.0.3:50050";
const LOOPBACK: &str = "127.0.1.1:50050";

/// Runs the program in `root`, with the environment of the op-conductor of server `a`.
fn run_as_server(root: &Path, advertised: &str, line: &str) -> RunOutput {
    command(root, &Vec::from_iter(line.split(' ')))
        .env("OP_CONDUCTOR_RAFT_SERVER_ID", "a")
        .env("OP_CONDUCTOR_RAFT_STORAGE_DIR", root)
        .env("OP_CONDUCTOR_CONSENSUS_ADDR", "0.0.0.0")
        .env("OP_CONDUCTOR_CONSENSUS_ADVERTISED", advertised)
        .capture()
}

/// Runs the check that precedes each start of the server `id`.
fn start(root: &Path, id: &str, nodes: &str, advertised: &str) -> RunOutput {
    let flags = format!("--nodes {nodes} --initial-leader a --output-dir . --only {id}");
    run_as_server(
        root,
        advertised,
        &format!("generate --if-absent --first-start {flags}"),
    )
}

#[test]
fn only_the_first_start_is_refused() {
    let dir = temp_dir();
    let refusal = start(dir.path(), "a", THREE_HOSTS, LOOPBACK).expect_exit(1);
    assert!(refusal.stderr.contains("NODE-041"), "{refusal}");
    assert!(!dir.path().join("a").exists());

    // State that was generated beforehand has yet to see its first start.
    start(dir.path(), "a", THREE_HOSTS, "192.0.2.1:50050").expect_exit(0);
    start(dir.path(), "a", THREE_HOSTS, LOOPBACK).expect_exit(1);

    let used = identical_servers(&[(2, noop())]);
    let nodes = THREE_HOSTS.replace("192.0.2.1", "a.example");
    start(used.path(), "a", &nodes, LOOPBACK).expect_exit(0);
}

#[test]
fn first_start_is_accepted_on_one_host_or_with_an_unknown_address() {
    start(temp_dir().path(), "a", ONE_HOST, LOOPBACK).expect_exit(0);
    start(temp_dir().path(), "a", THREE_HOSTS, "").expect_exit(0);
    // The environment describes another server.
    start(temp_dir().path(), "b", THREE_HOSTS, LOOPBACK).expect_exit(0);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn preflight_check_fails_although_the_server_can_start() {
    let preflight = "verify a --preflight --ignore NODE-016 --json";
    let dir = temp_dir();
    start(dir.path(), "a", THREE_HOSTS, "").expect_exit(0);
    let report = run_as_server(dir.path(), LOOPBACK, preflight)
        .expect_exit(1)
        .json();
    assert_eq!(finding_labels(&report, "error"), ["NODE-041 a"]);
    assert_eq!(report["outlook"]["start"][0]["starts"], true, "{report:#}");
    run_as_server(dir.path(), "192.0.2.1:50050", preflight).expect_exit(0);

    let dir = temp_dir();
    start(dir.path(), "a", ONE_HOST, "").expect_exit(0);
    run_as_server(dir.path(), LOOPBACK, preflight).expect_exit(0);
}

#[test]
#[ignore = "extended: needs root, unshare and ip"]
fn name_in_a_systemd_unit_is_resolved_with_the_hosts_file() {
    let output = run_on_new_host(
        r#"
        ip link set lo up && ip address add 192.0.2.1/32 dev lo
        touch hosts && mount --bind hosts /etc/hosts
        program systemctl "echo 'Id=op-conductor.service
LoadState=loaded
ExecStart={ argv[]=op-conductor --raft.server.id=a --raft.storage.dir=$PWD/state --consensus.advertised=a:1 ; }'"
        for own in 127.0.1.1 192.0.2.1; do
            printf '%s a\n192.0.2.2 b\n192.0.2.3 c\n' $own >hosts
            start=$(run generate $CLUSTER --output-dir state --only a --if-absent | tail -1)
            preflight=$(run verify state/a --preflight --ignore NODE-016 | tail -1)
            problem=$(run status --json | grep -o loopback_advertised | head -1)
            echo "$own: $start, $preflight, [$problem]"
        done
        "#,
    );
    assert_contains(
        &output,
        &[
            "127.0.1.1: status 1, status 1, [loopback_advertised]",
            "192.0.2.1: status 0, status 0, []",
        ],
    );
}

#[test]
#[ignore = "extended: needs root, unshare and ip"]
fn name_of_the_listener_is_checked_although_the_advertised_address_is_right() {
    let output = run_on_new_host(
        r#"
        ip link set lo up && ip address add 192.0.2.1/32 dev lo
        touch hosts && mount --bind hosts /etc/hosts
        printf '127.0.1.1 host\n192.0.2.1 a\n192.0.2.2 b\n192.0.2.3 c\n' >hosts
        for listener in host a 127.0.0.1; do
            program systemctl "echo 'Id=op-conductor.service
LoadState=loaded
ExecStart={ argv[]=op-conductor --raft.server.id=a --raft.storage.dir=$PWD/state --consensus.advertised=a:1 --consensus.addr=$listener ; }'"
            start=$(run generate $CLUSTER --output-dir state --only a --if-absent | tail -1)
            run generate $CLUSTER --output-dir state --only a >/dev/null
            preflight=$(run verify state/a --preflight --ignore NODE-016 | tail -1)
            echo "$listener: $start, $preflight"
        done
        "#,
    );
    assert_contains(
        &output,
        &[
            "host: status 1, status 1",
            "a: status 0, status 0",
            "127.0.0.1: status 0, status 0",
        ],
    );
}
