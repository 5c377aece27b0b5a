//! Tests the read-only subcommands on a running server, which holds the locks of its stores and
//! appends and deletes log entries all the time.
//!
//! The environment variable `RUNNING_LOOKS` sets the number of invocations per test.

use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::common::env_number;
use crate::common::output::{Capture, RunOutput};
use crate::common::program::{PROGRAM, launcher, program};
use crate::store_writer::StoreWriter;

const SERVER_ID: &str = "a";

/// The finding for a log whose first entries were deleted although no snapshot contains them.
const MISSING_LOG_PREFIX: &str = "RAFT-015";
/// The number of entries that the writer keeps when it deletes the start of the log.
const TRAILING_ENTRY_COUNT: u64 = 2000;

#[test]
fn growing_log_is_read_without_its_lock() {
    let state_dir = tempfile::tempdir().unwrap();
    // Fifty commits per second are a hundred times the rate of op-conductor.
    let _writer = start_writer(state_dir.path(), &["--interval", "20ms"]);

    // The writer's entries do not contain valid payloads.
    assert_subcommands_read_consistent_state(state_dir.path(), &["PAY-002", "PAY-003"]);
}

#[test]
fn log_is_read_without_its_lock_while_old_entries_are_deleted() {
    let state_dir = tempfile::tempdir().unwrap();
    let trailing_entries = TRAILING_ENTRY_COUNT.to_string();
    let _writer = start_writer(
        state_dir.path(),
        &[
            "--interval",
            "20ms",
            "--batch",
            "20",
            "--truncate-front",
            &trailing_entries,
        ],
    );

    // The writer neither writes valid payloads nor takes the snapshot that such a log needs.
    assert_subcommands_read_consistent_state(
        state_dir.path(),
        &["PAY-002", "PAY-003", MISSING_LOG_PREFIX],
    );
}

#[test]
fn verify_reads_long_log_of_busy_server() {
    let state_dir = tempfile::tempdir().unwrap();
    // A single commit makes the log too large for `verify` to copy it into memory.
    drop(start_writer(
        state_dir.path(),
        &[
            "--entries-size",
            "102400",
            "--batch",
            "400",
            "--interval",
            "1h",
        ],
    ));
    let index_before = last_index(state_dir.path());
    let _writer = start_writer(state_dir.path(), &["--interval", "5ms"]);
    let server_dir = state_dir.path().join(SERVER_ID);

    for _ in 0..3 {
        let output = program()
            .args([
                "verify",
                "--state-dir",
                server_dir.to_str().unwrap(),
                "--format",
                "json",
            ])
            .capture();
        let report = output.json();
        // NODE-006 depends on whether the disk is fast enough to read the log between two commits.
        assert_only_allowed_findings(&report, &["PAY-002", "PAY-003", "NODE-006"]);
        assert!(
            report["nodes"][0]["entry_count"].as_u64().unwrap() >= index_before,
            "{report:#}"
        );
    }
    assert!(
        last_index(state_dir.path()) > index_before,
        "the writer made no progress"
    );
}

/// The subcommands must not even take a free lock, because a server that starts at that moment
/// would have to wait for it.
#[test]
fn info_and_verify_take_no_lock() {
    let temp_dir = tempfile::tempdir().unwrap();
    let state_dir = crate::common::state::create_test_cluster(temp_dir.path());
    let trace_file = temp_dir.path().join("trace");

    assert_eq!(count_lock_calls(&["info"], &state_dir, &trace_file), 0);
    assert_eq!(count_lock_calls(&["verify"], &state_dir, &trace_file), 0);
    assert!(
        count_lock_calls(&["compact", "--in-place"], &state_dir, &trace_file) > 0,
        "strace does not detect locks"
    );
}

/// Runs a subcommand under strace, and returns the number of system calls that lock or unlock a
/// file.
fn count_lock_calls(args: &[&str], state_dir: &Path, trace_file: &Path) -> usize {
    let status = launcher("strace")
        .args(["-f", "-qq", "-e", "trace=flock,fcntl", "-o"])
        .arg(trace_file)
        .arg(PROGRAM)
        .args(args)
        .arg("--state-dir")
        .arg(state_dir)
        .stdout(Stdio::null())
        .status()
        .unwrap();
    assert!(status.success(), "{args:?}");

    let trace = std::fs::read_to_string(trace_file).unwrap();
    trace
        .lines()
        .filter(|call| call.contains("flock") || call.contains("SETLK"))
        .count()
}

/// Starts a writer on a server in `state_dir`, and waits until the log has reached index 100.
fn start_writer(state_dir: &Path, flags: &[&str]) -> StoreWriter {
    let server_dir = state_dir.join(SERVER_ID);
    let writer = StoreWriter::spawn(&server_dir, &[&["--run-for", "600s"], flags].concat());
    let deadline = Instant::now() + Duration::from_secs(20);
    while !server_dir.join("raft-log.db").exists() || last_index(state_dir) < 100 {
        assert!(Instant::now() < deadline, "the writer made no progress");
        std::thread::sleep(Duration::from_millis(50));
    }
    writer
}

/// Runs the read-only subcommands in turn, and asserts that their output is consistent and that
/// they do not block the writer.
fn assert_subcommands_read_consistent_state(state_dir: &Path, allowed_findings: &[&str]) {
    let invocation_count = env_number("RUNNING_LOOKS", 60);
    let server_dir = state_dir.join(SERVER_ID);
    let server_dir = server_dir.to_str().unwrap();
    let log_path = format!("{server_dir}/raft-log.db");
    let index_before = last_index(state_dir);

    for invocation in 0..invocation_count {
        match invocation % 6 {
            0 | 5 => {
                let output =
                    run_promptly(&["verify", "--state-dir", server_dir, "--format", "json"]);
                assert_only_allowed_findings(&output.json(), allowed_findings);
            }
            1 => {
                run_promptly(&["info", "--state-dir", server_dir]).expect_exit(0);
            }
            2 => {
                let entries = run_promptly(&["log", "--state-dir", server_dir, "--format", "json"])
                    .expect_exit(0)
                    .stdout;
                assert_log_has_no_gaps(&entries, allowed_findings);
            }
            3 => {
                run_promptly(&["log", "stats", "--state-dir", server_dir]).expect_exit(0);
            }
            _ => {
                let page_map = run_promptly(&["pages", &log_path, "map", "--format", "json"])
                    .expect_exit(0)
                    .json();
                assert_eq!(page_map["damaged"], json!([]), "{page_map}");
            }
        }
    }
    assert!(
        last_index(state_dir) > index_before,
        "the writer made no progress"
    );
}

fn assert_only_allowed_findings(report: &Value, allowed_findings: &[&str]) {
    for finding in report["findings"].as_array().unwrap() {
        assert!(
            allowed_findings.contains(&finding["id"].as_str().unwrap()),
            "{report:#}"
        );
    }
}

/// Asserts that the entries that `log` printed have consecutive indexes.
///
/// If the writer deletes old entries, it can overtake the reader. The reader then continues at the
/// new start of the log, so a gap is valid if all entries that the writer keeps follow it.
fn assert_log_has_no_gaps(json_lines: &str, allowed_findings: &[&str]) {
    let writer_deletes_entries = allowed_findings.contains(&MISSING_LOG_PREFIX);
    let mut indexes = Vec::new();
    for line in json_lines.lines() {
        let entry: Value = serde_json::from_str(line).unwrap();
        indexes.push(entry["index"].as_u64().unwrap());
    }

    for pair in indexes.windows(2) {
        let is_consecutive = pair[1] == pair[0] + 1;
        let is_new_log_start = writer_deletes_entries
            && pair[1] > pair[0]
            && indexes.last() >= Some(&(pair[1] + TRAILING_ENTRY_COUNT - 1));
        assert!(is_consecutive || is_new_log_start, "gaps in {indexes:?}");
    }
}

/// Returns the last log index that `info` reports, or 0 if it reports none.
fn last_index(state_dir: &Path) -> u64 {
    let output = program()
        .args([
            "info",
            "--format",
            "json",
            "--state-dir",
            state_dir.to_str().unwrap(),
        ])
        .capture();
    output.json()["nodes"][0]["last_index"]
        .as_u64()
        .unwrap_or(0)
}

/// Runs a subcommand, and asserts that it ends within 30 seconds.
fn run_promptly(args: &[&str]) -> RunOutput {
    let start = Instant::now();
    let output = program().args(args).capture();
    assert!(
        start.elapsed() < Duration::from_secs(30),
        "{args:?} waited {:?}",
        start.elapsed()
    );
    output
}
