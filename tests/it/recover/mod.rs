//! Tests of `recover`, which turns the surviving state of a cluster into a plan, and the plan into
//! consistent state on every host.

mod apply;
mod evidence;
pub(crate) mod kept_blocks;
mod kept_flags;
mod leftovers;
mod library;
mod output;
mod plan;
mod returned_host;
mod separate_hosts;

use std::fs;
use std::path::PathBuf;

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM, LogType};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::Value;
use tempfile::TempDir;

use crate::common::command::run;
use crate::common::output::RunOutput;
use crate::common::state::{V3_PAYLOAD, append_log_entry, create_test_cluster, put_store_value};
use crate::common::temp_dir;

/// The finding that committed entries may be lost.
const ENTRIES_MAY_BE_LOST: &str = "RECOVER-001";

/// The finding that lost servers could reach the recovered cluster.
const LOST_SERVERS_MAY_RETURN: &str = "RECOVER-002";

/// The finding that the plan would roll back or replace the unsafe head.
const HEAD_REPLACED: &str = "RECOVER-003";

/// The finding that the source server's state is corrupt.
const SOURCE_CORRUPT: &str = "RECOVER-005";

/// The finding that an input server is still running.
const SERVER_RUNNING: &str = "RECOVER-008";

/// The finding that a server does not have the planned state.
const NOT_PLANNED_STATE: &str = "RECOVER-009";

/// The finding that collected facts may come from a backup.
const ORIGIN_UNKNOWN: &str = "RECOVER-015";

/// The finding that a file of a backup does not match its checksum.
const CHECKSUM_MISMATCH: &str = "BACKUP-002";

/// The term in which the test clusters have elected their first leader and committed block 101.
const LEADER_TERM: u64 = 1005;

/// A term that a server reaches only if it runs again.
const LATER_TERM: u64 = LEADER_TERM + 1;

/// A stopped cluster of `a`, `b` and `c`. Server `a` was the leader in [`LEADER_TERM`], and `c`
/// lacks the latest block, 101.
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
            append_log_entry(&log, 4, LEADER_TERM, LogType::Noop, None);
            if id != "c" {
                append_log_entry(&log, 5, LEADER_TERM, LogType::Command, Some(&block));
            }
            put_store_value(
                &state.join(id).join(STABLE_FILE),
                CONF_BUCKET,
                CURRENT_TERM.as_bytes(),
                &LEADER_TERM.to_be_bytes(),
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
    fn run(&self, args: &[&str]) -> RunOutput {
        let dir = self.dir.path().to_str().unwrap();
        let mut output = run(args);
        output.stdout = output.stdout.replace(dir, "DIR");
        output.stderr = output.stderr.replace(dir, "DIR");
        output
    }

    /// Runs a command like [`Self::run`], and returns only its standard output.
    fn stdout(&self, args: &[&str]) -> String {
        self.run(args).stdout
    }

    /// Writes a plan from `inputs` to plan.json, and returns its content.
    fn plan(&self, inputs: &[String]) -> Value {
        let plan = self.path("plan.json");
        let inputs = inputs.iter().map(String::as_str);
        let args: Vec<&str> = ["recover", "plan", "--output", &plan]
            .into_iter()
            .chain(inputs)
            .collect();
        run(&args).expect_exit(0);
        serde_json::from_slice(&fs::read(&plan).unwrap()).unwrap()
    }
}

/// Runs a command with `--format json`.
fn run_json(args: &[&str]) -> RunOutput {
    run(&[args, &["--format", "json"]].concat()).expect_json()
}
