//! The state of a running node: a real raft store appends and deletes all the time, and holds its
//! locks, while the built command looks at it again and again.

use std::path::Path;
use std::process::{Child, Command, Output, Stdio};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::common::{number, oracle};

/// A writer that is ended with the test.
struct Writer(Child);

impl Drop for Writer {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn run(args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_op-conductor-init"))
        .args(args)
        .output()
        .unwrap()
}

/// A node `a` in `directory`, whose stores real raft-boltdb writes to; `more` tells how.
fn hammered(directory: &Path, more: &[&str]) -> Writer {
    let dir = directory.join("a");
    let mut command = Command::new(oracle("1.7.3"));
    command
        .args([
            "hammer",
            "--run-for",
            "600s",
            "--dir",
            dir.to_str().unwrap(),
        ])
        .args(more);
    let writer = Writer(command.stdout(Stdio::null()).spawn().unwrap());
    let end = Instant::now() + Duration::from_secs(20);
    while !dir.join("raft-log.db").exists() || last_index(directory) < 100 {
        assert!(Instant::now() < end, "the writer writes");
        std::thread::sleep(Duration::from_millis(50));
    }
    writer
}

fn last_index(directory: &Path) -> u64 {
    let output = run(&[
        "info",
        "--format",
        "json",
        "--state-dir",
        directory.to_str().unwrap(),
    ]);
    let info: Value = serde_json::from_slice(&output.stdout)
        .unwrap_or_else(|error| panic!("{error}: {output:?}"));
    info["nodes"][0]["last_index"].as_u64().unwrap_or(0)
}

/// The finding of a log that is cut in front without a snapshot, and the entries that its writer
/// keeps.
const CUT: &str = "RAFT-015";
const KEPT: u64 = 2000;

/// Looks with each verb in turn: all is sound but for what is `known`, and goes on.
fn look(directory: &Path, known: &[&str]) {
    let looks = number("RUNNING_LOOKS", 60);
    let dir = directory.join("a");
    let dir = dir.to_str().unwrap();
    let log = format!("{dir}/raft-log.db");
    let before = last_index(directory);
    for number in 0..looks {
        let args: &[&str] = match number % 6 {
            0 | 5 => &["verify", "--state-dir", dir, "--format", "json"],
            1 => &["info", "--state-dir", dir],
            2 => &["log", "--state-dir", dir, "--format", "json"],
            3 => &["log", "stats", "--state-dir", dir],
            _ => &["pages", &log, "map", "--format", "json"],
        };
        let start = Instant::now();
        let output = run(args);
        let (stdout, stderr) = (
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr),
        );
        let verifies = args[0] == "verify";
        assert!(
            verifies || output.status.code() == Some(0),
            "{args:?}\n{stdout}\n{stderr}"
        );
        assert!(
            start.elapsed() < Duration::from_secs(30),
            "{args:?} waited {:?}",
            start.elapsed()
        );
        match number % 6 {
            0 | 5 => {
                let report = serde_json::from_slice::<Value>(&output.stdout);
                let report = report.unwrap_or_else(|error| panic!("{error}: {stderr}"));
                let found = report["findings"].as_array().unwrap();
                let is_known = |finding: &Value| known.contains(&finding["id"].as_str().unwrap());
                assert!(found.iter().all(is_known), "{report:#}");
            }
            2 => {
                let index = |line: &str| {
                    serde_json::from_str::<Value>(line).unwrap()["index"]
                        .as_u64()
                        .unwrap()
                };
                let indexes: Vec<u64> = stdout.lines().map(index).collect();
                // A reader that the cut overtakes goes on at the new front: then all that the
                // writer keeps follows.
                let is_front = |index: u64| {
                    known.contains(&CUT) && indexes.last() >= Some(&(index + KEPT - 1))
                };
                let follows =
                    |pair: &[u64]| pair[1] == pair[0] + 1 || pair[1] > pair[0] && is_front(pair[1]);
                assert!(indexes.windows(2).all(follows), "gaps in {indexes:?}");
            }
            4 => {
                let map: Value = serde_json::from_str(&stdout).unwrap();
                assert_eq!(map["damaged"], serde_json::json!([]), "{stdout}");
            }
            _ => {}
        }
    }
    assert!(last_index(directory) > before, "the writer went on");
}

#[test]
fn a_log_that_grows_is_read_without_its_lock() {
    let directory = tempfile::tempdir().unwrap();
    // Fifty commits a second are a hundred times what op-conductor does.
    let _writer = hammered(directory.path(), &["--interval", "20ms"]);
    // The writer's commands are no blocks.
    look(directory.path(), &["PAY-002", "PAY-003"]);
}

#[test]
fn a_log_that_is_cut_in_front_is_read_without_its_lock() {
    let directory = tempfile::tempdir().unwrap();
    let kept = KEPT.to_string();
    let _writer = hammered(
        directory.path(),
        &[
            "--interval",
            "20ms",
            "--batch",
            "20",
            "--truncate-front",
            &kept,
        ],
    );
    // Nor does it make the snapshot that such a log would need.
    look(directory.path(), &["PAY-002", "PAY-003", CUT]);
}

#[test]
fn a_long_log_of_a_busy_node_is_verified() {
    let directory = tempfile::tempdir().unwrap();
    // One commit, longer than what is copied to memory.
    drop(hammered(
        directory.path(),
        &[
            "--entries-size",
            "102400",
            "--batch",
            "400",
            "--interval",
            "1h",
        ],
    ));
    let before = last_index(directory.path());
    let _writer = hammered(directory.path(), &["--interval", "5ms"]);
    let dir = directory.path().join("a");
    for _ in 0..3 {
        let output = run(&[
            "verify",
            "--state-dir",
            dir.to_str().unwrap(),
            "--format",
            "json",
        ]);
        let report: Value =
            serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
        let mut found = report["findings"]
            .as_array()
            .unwrap()
            .iter()
            .map(|it| it["id"].as_str().unwrap());
        // Whether it fits between two commits after all is the disk's to say.
        assert!(
            found.all(|id| ["PAY-002", "PAY-003", "NODE-006"].contains(&id)),
            "{report:#}"
        );
        assert!(
            report["nodes"][0]["entry_count"].as_u64().unwrap() >= before,
            "{report:#}"
        );
    }
    assert!(last_index(directory.path()) > before, "the writer went on");
}

/// Not even one that is free: a node that starts in that moment would wait for it.
#[test]
fn info_and_verify_take_no_lock() {
    let directory = tempfile::tempdir().unwrap();
    let state = crate::common::state::cluster(directory.path());
    let locks = |args: &[&str]| {
        let trace = directory.path().join("trace");
        let mut strace = Command::new("strace");
        strace
            .args(["-f", "-qq", "-e", "trace=flock,fcntl", "-o"])
            .arg(&trace);
        strace
            .arg(env!("CARGO_BIN_EXE_op-conductor-init"))
            .args(args)
            .arg("--state-dir")
            .arg(&state);
        assert!(
            strace.stdout(Stdio::null()).status().unwrap().success(),
            "{args:?}"
        );
        let calls = std::fs::read_to_string(trace).unwrap();
        calls
            .lines()
            .filter(|call| call.contains("flock") || call.contains("SETLK"))
            .count()
    };
    assert_eq!((locks(&["info"]), locks(&["verify"])), (0, 0));
    assert!(locks(&["compact", "--in-place"]) > 0, "a lock is seen");
}
