//! Tests `backup` on a running server, whose stores are locked and change all the time.
//!
//! The environment variable `BACKUPS` sets the number of backups per test, and `LONG_MIB` sets the
//! size of the long log.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use op_conductor_init::raft::Index;
use op_conductor_init::state::entries::Entries;
use serde_json::Value;

use crate::common::command::run;
use crate::common::{env_number, oracle_path};
use crate::store_writer::{StoreWriter, hammer_command};

const SERVER_ID: &str = "a";

#[test]
fn backups_of_short_log_are_valid_with_commit_every_2_ms() {
    assert_backups_of_busy_server_are_valid(8, "2ms");
}

#[test]
fn backups_of_long_log_are_valid_with_commit_every_50_ms() {
    assert_backups_of_busy_server_are_valid(env_number("LONG_MIB", 64), "50ms");
}

/// Takes several backups of a server during continuous writes, and checks each backup.
fn assert_backups_of_busy_server_are_valid(log_size_mib: u64, commit_interval: &str) {
    let temp_dir = tempfile::tempdir().unwrap();
    let server_dir = temp_dir.path().join(SERVER_ID);
    let backups_dir = temp_dir.path().join("backups");
    fill_log(&server_dir, log_size_mib);
    let writer = start_writer(&server_dir, commit_interval);
    let index_before = last_index(&server_dir);

    let mut backups = Vec::new();
    for _ in 0..env_number("BACKUPS", 5) {
        let report = run_backup(&server_dir, &backups_dir);
        let backup = PathBuf::from(report["backup"].as_str().unwrap());
        assert_eq!(report["manifest"]["nodes"][0]["running"], true);
        assert_backup_is_valid(&backup);
        backups.push(backup);
    }
    assert!(
        last_index(&server_dir) > index_before,
        "the writer made no progress"
    );

    drop(writer);
    for backup in &backups {
        assert_log_is_prefix(&backup.join(SERVER_ID), &server_dir);
    }
}

/// Appends entries until the log file has at least this size.
fn fill_log(server_dir: &Path, size_mib: u64) {
    let log_path = server_dir.join("raft-log.db");
    while log_path.metadata().map_or(0, |metadata| metadata.len()) < size_mib << 20 {
        let flags = ["--run-for", "500ms", "--interval", "0", "--batch", "512"];
        assert!(
            hammer_command(server_dir, &flags)
                .status()
                .unwrap()
                .success()
        );
    }
}

/// Starts a writer, and waits until it has appended ten entries.
fn start_writer(server_dir: &Path, commit_interval: &str) -> StoreWriter {
    let writer = StoreWriter::spawn(
        server_dir,
        &["--run-for", "3600s", "--interval", commit_interval],
    );
    let deadline = Instant::now() + Duration::from_secs(20);
    let index_before = last_index(server_dir);
    while last_index(server_dir) < index_before + 10 {
        assert!(Instant::now() < deadline, "the writer made no progress");
        std::thread::sleep(Duration::from_millis(50));
    }
    writer
}

/// Returns the index of a server's last log entry, or 0 if the log is empty.
fn last_index(server_dir: &Path) -> u64 {
    let bounds = Entries::open(server_dir, Index(0))
        .unwrap()
        .bounds()
        .unwrap();
    bounds.map_or(0, |(_, last)| last.0)
}

/// Runs `backup`, which must succeed, and returns its JSON report.
fn run_backup(server_dir: &Path, backups_dir: &Path) -> Value {
    run(&[
        "backup",
        "--format",
        "json",
        "--state-dir",
        server_dir.to_str().unwrap(),
        "--backup-dir",
        backups_dir.to_str().unwrap(),
    ])
    .expect_exit(0)
    .json()
}

/// Asserts that a backup passes `backups verify` and bbolt's own check, and that real Raft reads
/// its log to the end.
fn assert_backup_is_valid(backup: &Path) {
    run(&["backups", "verify", backup.to_str().unwrap()]).expect_exit(0);

    let server_dir = backup.join(SERVER_ID);
    let databases = ["raft-log.db", "raft-stable.db"].map(|name| server_dir.join(name));
    let check = Command::new(oracle_path("1.7.3"))
        .arg("check")
        .args(&databases)
        .output()
        .unwrap();
    assert!(check.status.success(), "{check:?}");

    let read = Command::new(oracle_path("1.7.3"))
        .args(["read", "--quiet", "--dir", server_dir.to_str().unwrap()])
        .output()
        .unwrap();
    let state: Value =
        serde_json::from_slice(&read.stdout).unwrap_or_else(|error| panic!("{error}: {read:?}"));
    assert!(state["log"].get("error").is_none(), "{state:#}");
    assert_eq!(
        state["log"]["last"].as_u64().unwrap(),
        last_index(&server_dir)
    );
}

/// Asserts that the log in `copy_dir` is a non-empty prefix of the log in `original_dir`.
fn assert_log_is_prefix(copy_dir: &Path, original_dir: &Path) {
    let mut copied = Entries::open(copy_dir, Index(0)).unwrap();
    let mut original = Entries::open(original_dir, Index(0)).unwrap();
    let mut next_index = 1;
    while let Some((index, bytes)) = copied.next_bytes().unwrap() {
        assert_eq!(index, Index(next_index));
        assert_eq!(
            original.next_bytes().unwrap(),
            Some((index, bytes)),
            "entry {index}"
        );
        next_index += 1;
    }
    assert!(next_index > 1, "the copied log is empty");
}
