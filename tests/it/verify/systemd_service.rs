//! The steps of `verify` stop the systemd service of a directory before they change the directory.

use std::fs::{self, File};
use std::path::Path;

use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::Value;

use crate::common::output::Capture;
use crate::common::program::program;
use crate::common::{temp_dir, write_executable};
use crate::fixtures::cluster::{Cluster, block, identical_servers, noop};
use crate::fixtures::verify_report::{actions, commands};

fn healthy_cluster() -> Cluster {
    identical_servers(&[(2, noop()), (2, block(100))])
}

fn cluster_with_corrupt_c() -> Cluster {
    let cluster = healthy_cluster();
    let log = File::options()
        .write(true)
        .open(cluster.path().join("c").join(LOG_FILE))
        .unwrap();
    log.set_len(9000).unwrap();
    cluster
}

/// Verifies `cluster` on a host whose stopped service `op-conductor-main` runs server c in
/// `storage_dir`. With `--preflight`, `verify` does not query the other members.
fn verify_beside_service(cluster: &Cluster, storage_dir: &Path) -> Value {
    verify_beside_service_with(cluster, storage_dir, &[])
}

fn verify_beside_service_with(cluster: &Cluster, storage_dir: &Path, flags: &[&str]) -> Value {
    let programs = temp_dir();
    let systemctl = programs.path().join("systemctl");
    let script = format!(
        "#!/bin/sh\necho Id=op-conductor-main.service\necho LoadState=loaded\n\
         echo 'ExecStart={{ argv[]=op-conductor --raft.server.id=c --raft.storage.dir={} ; }}'\n",
        storage_dir.display()
    );
    write_executable(systemctl, script);

    program()
        .args(["verify", ".", "--preflight", "--format", "json"])
        .args(flags)
        .env("PATH", programs.path())
        .current_dir(cluster.path())
        .capture()
        .expect_exit(1)
        .json()
}

/// Returns the shell command or the RPC method of each step that has one.
fn operations(report: &Value) -> Vec<&str> {
    actions(report)
        .filter_map(|action| {
            action["command"]
                .as_str()
                .or(action["rpc"]["method"].as_str())
        })
        .collect()
}

#[test]
fn service_of_a_corrupt_server_is_stopped_first() {
    let cluster = cluster_with_corrupt_c();
    let report = verify_beside_service(&cluster, cluster.path());
    assert_eq!(
        operations(&report),
        [
            "systemctl stop op-conductor-main",
            "conductor_removeServer",
            "mv ./c ./.c-old",
            "systemctl start op-conductor-main",
            "conductor_addServerAsVoter"
        ]
    );
}

#[test]
fn service_is_stopped_before_its_databases_are_renamed() {
    let cluster = healthy_cluster();
    let dir = cluster.path().join("c");
    fs::rename(dir.join(LOG_FILE), dir.join("temporary")).unwrap();
    fs::rename(dir.join(STABLE_FILE), dir.join(LOG_FILE)).unwrap();
    fs::rename(dir.join("temporary"), dir.join(STABLE_FILE)).unwrap();

    let report = verify_beside_service(&cluster, cluster.path());
    assert!(
        commands(&report)[0].starts_with("systemctl stop op-conductor-main && "),
        "{report:#}"
    );
}

#[test]
fn service_is_stopped_before_a_plan_is_applied_to_its_directory() {
    let cluster = healthy_cluster();
    let plans = temp_dir();
    let plan = plans.path().join("plan.json");
    program()
        .args(["recover", "plan", ".", "--output"])
        .arg(&plan)
        .current_dir(cluster.path())
        .capture()
        .expect_exit(0);

    let flags = ["--expect", plan.to_str().unwrap()];
    let report = verify_beside_service_with(&cluster, cluster.path(), &flags);
    let stops_service: Vec<bool> = commands(&report)
        .iter()
        .map(|command| command.starts_with("systemctl stop op-conductor-main && "))
        .collect();
    assert_eq!(stops_service, [false, false, true], "{report:#}");
}

#[test]
fn service_is_not_stopped_for_a_corrupt_copy_of_its_state() {
    let original = healthy_cluster();
    let report = verify_beside_service(&cluster_with_corrupt_c(), original.path());
    assert_eq!(
        operations(&report),
        [
            "conductor_removeServer",
            "mv ./c ./.c-old",
            "conductor_addServerAsVoter"
        ]
    );
}
