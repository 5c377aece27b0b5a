//! Tests of `status` against a simulated cluster.
//!
//! Every test names a URL or a members file. Without one, `status` would query the
//! op-conductors that happen to run on this host. tests/oracle/cluster_status covers that form.

mod arguments;
mod networks;
#[cfg(target_os = "linux")]
mod observer_link;
mod output;
mod repetition;
mod report_formats;
mod state_files;
mod states;
mod takeover;
mod test_cluster;
mod versions;
mod watch_summary;

use std::path::Path;

use serde_json::Value;

use crate::common::assert_matches_schema;
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;

/// Runs a command line in `dir` with `--format json`, checks the output against its schema and the
/// exit status, and returns the output.
fn run_json(dir: &Path, line: &str) -> Value {
    let output = run_line(dir, &format!("{line} --format json"));
    let json = output.json();
    assert_matches_schema("verify", &json);
    assert_eq!(
        json["live"][0]["exit_status"],
        output.exit_code(),
        "{output}"
    );
    json
}

/// Runs `status` with `arguments`, and returns the status of its only cluster.
fn status(arguments: &str) -> Value {
    run_json(temp_dir().path(), &format!("status {arguments}"))["live"][0].take()
}

/// Asserts the state of a cluster, and the exit status.
#[track_caller]
fn assert_state(cluster: &Value, state: &str, exit_status: u8) {
    assert!(
        cluster["state"] == state && cluster["exit_status"] == exit_status,
        "{cluster:#}"
    );
}
