//! Tests of `recover`, which turns the surviving state of a cluster into a plan, and the plan into
//! consistent state on every host.

mod apply;
mod evidence;
mod output;
mod plan;

use std::fs;
use std::path::PathBuf;

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM, LogType};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::Value;
use tempfile::TempDir;

use crate::common::state::{
    V3_PAYLOAD, append_log_entry, create_test_cluster, put_store_value, run,
};
use crate::common::temp_dir;

/// A stopped cluster of `a`, `b` and `c`. Server `a` was the leader in term 1005, and `c` lacks the
/// latest block, 101.
struct StoppedCluster {
    dir: TempDir,
    state: PathBuf,
}

impl StoppedCluster {
    fn new() -> StoppedCluster {
        let dir = temp_dir();
        let state = create_test_cluster(dir.path());
        let block = Envelope::decode(V3_PAYLOAD)
            .unwrap()
            .child()
            .unwrap()
            .encode();
        for id in ["a", "b", "c"] {
            let log = state.join(id).join(LOG_FILE);
            append_log_entry(&log, 3, 4, LogType::Noop, None);
            append_log_entry(&log, 4, 1005, LogType::Noop, None);
            if id != "c" {
                append_log_entry(&log, 5, 1005, LogType::Command, Some(&block));
            }
            put_store_value(
                &state.join(id).join(STABLE_FILE),
                CONF_BUCKET,
                CURRENT_TERM.as_bytes(),
                &1005_u64.to_be_bytes(),
            );
        }
        StoppedCluster { dir, state }
    }

    fn path(&self, name: &str) -> String {
        self.dir.path().join(name).to_str().unwrap().to_owned()
    }

    fn state_dir(&self) -> &str {
        self.state.to_str().unwrap()
    }

    /// Returns the directory of a server.
    fn server(&self, id: &str) -> String {
        self.state.join(id).to_str().unwrap().to_owned()
    }

    /// Runs a command, and replaces the temporary directory in its output with `DIR`.
    fn run(&self, args: &[&str]) -> (i32, String, String) {
        let (code, stdout, stderr) = run(args);
        let dir = self.dir.path().to_str().unwrap();
        (code, stdout.replace(dir, "DIR"), stderr.replace(dir, "DIR"))
    }

    /// Writes a plan from `inputs` to plan.json, and returns its content.
    fn plan(&self, inputs: &[String]) -> Value {
        let plan = self.path("plan.json");
        let inputs = inputs.iter().map(String::as_str);
        let args: Vec<&str> = ["recover", "plan", "--output", &plan]
            .into_iter()
            .chain(inputs)
            .collect();
        let (code, _, stderr) = run(&args);
        assert_eq!(code, 0, "{stderr}");
        serde_json::from_slice(&fs::read(&plan).unwrap()).unwrap()
    }
}

/// Runs a command with `--format json`, and returns its exit status and output.
fn run_json(args: &[&str]) -> (i32, Value) {
    let (code, stdout, stderr) = run(&[args, &["--format", "json"]].concat());
    (
        code,
        serde_json::from_str(&stdout).unwrap_or_else(|error| panic!("{error}: {stdout}{stderr}")),
    )
}
