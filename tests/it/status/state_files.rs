//! `status` reports on the running cluster, whatever is set for the commands that check state files.

use std::fs;

use tempfile::TempDir;

use super::test_cluster::TestCluster;
use crate::common::command::command;
use crate::common::output::{Capture, RunOutput};
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;
use crate::fixtures::command_line::{run_line, split_args};

/// A host with valid files in `state`, on which variables name a cluster and configure `verify`.
struct Host(TempDir);

impl Host {
    fn new(cluster: &TestCluster) -> Host {
        let dir = temp_dir();
        create_test_cluster(dir.path());
        fs::write(dir.path().join("config.toml"), cluster.ops_config()).unwrap();
        let settings = "[verify]\nexpect = 'missing.json'\njunit = 'verify.xml'";
        fs::write(dir.path().join("settings.toml"), settings).unwrap();
        Host(dir)
    }

    fn run(&self, line: &str) -> RunOutput {
        let variables = [
            ("CLUSTER", "config.toml"),
            ("CONFIG", "settings.toml"),
            ("STATE_DIR", "state"),
            ("FOR", "v0.9.4"),
            ("FAIL_ON", "warning"),
            ("VERIFY_STATE_DIR", "state"),
            ("VERIFY_PREFLIGHT", "1"),
            ("VERIFY_IGNORE", "PAY-002"),
            ("VERIFY_FORMAT", "json"),
        ];
        command(self.0.path(), &split_args(line))
            .envs(variables.map(|(name, value)| (format!("OP_CONDUCTOR_INIT_{name}"), value)))
            .capture()
    }
}

#[test]
fn settings_of_verify_do_not_hide_a_halted_chain() {
    let cluster = TestCluster::start_halted();
    let host = Host::new(&cluster);
    let output = host.run("status").expect_exit(1).expect_in_stdout("HALTED");
    assert!(!output.stdout.starts_with('{'), "{output}");
    assert!(!output.stderr.contains("warning"), "{output}");
    assert!(!host.0.path().join("verify.xml").exists());
}

#[test]
fn files_in_the_shared_state_directory_are_not_checked() {
    let cluster = TestCluster::start();
    let host = Host::new(&cluster);
    fs::write(host.0.path().join("state/a/raft-log.db"), "").unwrap();
    let report = host.run("status --json").expect_exit(0).json();
    assert_eq!(report["live"][0]["state"], "healthy");
    assert_eq!(report["nodes"], serde_json::json!([]));
}

#[test]
fn request_for_a_check_of_files_is_refused_and_leads_to_verify() {
    let cluster = TestCluster::start();
    let host = Host::new(&cluster);
    let plan = "recover plan state --allow RECOVER-001 --output plan.json";
    run_line(host.0.path(), plan).expect_exit(0);
    for (line, suggestion) in [
        ("status state", "verify state"),
        ("status missing/a", "verify DIR"),
        ("status --state-dir state", "verify DIR"),
        ("status --for v0.9.4", "verify DIR"),
        ("status --preflight", "verify DIR"),
        ("status --user 1000", "verify DIR"),
        ("status --execution-rpc http://127.0.0.1:0", "verify DIR"),
        ("status --ignore PAY-002", "verify DIR"),
        ("status --fail-on=warning", "verify DIR"),
        ("status --expect plan.json", "verify DIR"),
    ] {
        host.run(line).expect_exit(2).expect_in_stderr(suggestion);
    }
    assert_eq!(cluster.calls(), []);
}
