//! `status` with the variable that names the state directory for all commands.

use std::fs;

use tempfile::TempDir;

use super::test_cluster::TestCluster;
use crate::common::command::command;
use crate::common::output::{Capture, RunOutput};
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;
use crate::fixtures::command_line::split_args;

const STATE_DIR: &str = "OP_CONDUCTOR_INIT_STATE_DIR";

/// A host with valid files in `state`, on which variables name those files and a cluster.
struct Host(TempDir);

impl Host {
    fn new(cluster: &TestCluster) -> Host {
        let dir = temp_dir();
        create_test_cluster(dir.path());
        fs::write(dir.path().join("config.toml"), cluster.ops_config()).unwrap();
        Host(dir)
    }

    fn run(&self, line: &str) -> RunOutput {
        command(self.0.path(), &split_args(line))
            .env(STATE_DIR, "state")
            .env("OP_CONDUCTOR_INIT_CLUSTER", "config.toml")
            .capture()
    }
}

#[test]
fn halted_chain_fails_unless_the_command_line_asks_for_the_files() {
    let cluster = TestCluster::start_halted();
    let host = Host::new(&cluster);
    host.run("status").expect_exit(1).expect_in_stdout("HALTED");
    for line in [
        "status state",
        "status --for v0.9.4",
        "status --ignore PAY-002",
    ] {
        host.run(line).expect_exit(0);
    }

    fs::remove_dir_all(host.0.path().join("state")).unwrap();
    host.run("status").expect_exit(1).expect_in_stdout("HALTED");
}

#[test]
fn healthy_cluster_fails_on_an_error_in_the_files() {
    let cluster = TestCluster::start();
    let host = Host::new(&cluster);
    let report = host.run("status --json").expect_exit(0).json();
    assert_eq!(report["live"][0]["state"], "healthy");
    assert_eq!(report["nodes"].as_array().unwrap().len(), 3);

    fs::write(host.0.path().join("state/a/raft-log.db"), "").unwrap();
    host.run("status")
        .expect_exit(1)
        .expect_in_stdout("BOLT-001");
    host.run("status --format prometheus").expect_exit(0);
    host.run("status --wait 1m --healthy-for 1s").expect_exit(0);

    fs::remove_dir_all(host.0.path().join("state")).unwrap();
    host.run("status").expect_exit(2);
}

#[test]
fn without_a_cluster_the_files_are_checked_with_a_warning() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    command(dir.path(), &["status"])
        .env(STATE_DIR, "state")
        .capture()
        .expect_exit(0)
        .expect_in_stderr(STATE_DIR);
}

#[test]
fn setting_for_files_does_not_hide_the_cluster_silently() {
    let host = Host::new(&TestCluster::start_halted());
    host.run("status --fail-on error")
        .expect_in_stderr("only the state files");
    command(host.0.path(), &["status"])
        .env(STATE_DIR, "state")
        .env("OP_CONDUCTOR_INIT_VERIFY_FOR", "v0.9.4")
        .capture()
        .expect_in_stderr("only the state files");
}

#[test]
fn url_in_the_variable_names_the_cluster() {
    let cluster = TestCluster::start_halted();
    command(temp_dir().path(), &["status", "--format", "prometheus"])
        .env(STATE_DIR, cluster.conductor_urls.join(","))
        .capture();
    assert!(!cluster.calls().is_empty());
}
