//! Tests that unmodified op-conductor elects a leader and resumes sequencing on restored state.

use std::fs;
use std::path::{Path, PathBuf};

use serde_json::Value;

use crate::common::command::run;
use crate::common::output::Capture;
use crate::common::program::program_with_docker;
use crate::common::state::{add_snapshot, create_test_cluster};

/// Backs up a cluster with snapshots, deletes its state, and restores the backup into a new
/// directory below `dir`. Returns that directory.
fn back_up_and_restore(dir: &Path, backup_flags: &[&str], restore_flags: &[&str]) -> PathBuf {
    let state = create_test_cluster(dir);
    for id in ["a", "b", "c"] {
        add_snapshot(&state.join(id), 2, 1);
    }

    let backups = dir.join("backups");
    let backup_args = [
        "backup",
        "--format",
        "json",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        backups.to_str().unwrap(),
    ];
    let report = run(&[&backup_args[..], backup_flags].concat())
        .expect_exit(0)
        .json();
    fs::remove_dir_all(&state).unwrap();

    let backup = report["backup"].as_str().unwrap();
    let restored = dir.join("new");
    let restore_args = [
        "restore",
        "--force",
        "--backup-dir",
        backup,
        "--state-dir",
        restored.to_str().unwrap(),
    ];
    run(&[&restore_args[..], restore_flags].concat()).expect_exit(0);
    restored
}

/// Boots `state` with `gate`, and asserts that `leader` wins the first election and starts
/// sequencing.
fn assert_gate_passes(state: &Path, leader: &str) {
    let report = program_with_docker()
        .args([
            "gate",
            "--target",
            "op-conductor:v0.7.3",
            "--checks=restart",
            "--format",
            "json",
            "--state-dir",
        ])
        .arg(state)
        .capture()
        .expect_exit(0)
        .json();
    let checks = report["targets"][0]["checks"].as_array().unwrap();
    assert!(
        checks.iter().all(|check| check["outcome"] == "passed"),
        "{report:#}"
    );
    let first_leader = find_check(checks, "first-leader")["detail"]
        .as_str()
        .unwrap();
    assert!(
        first_leader.starts_with(&format!("{leader},")),
        "{report:#}"
    );
    for name in ["sequencing", "next-block", "restart"] {
        assert_eq!(find_check(checks, name)["outcome"], "passed");
    }
}

fn find_check<'a>(checks: &'a [Value], name: &str) -> &'a Value {
    checks.iter().find(|check| check["name"] == name).unwrap()
}

#[test]
fn cluster_restored_from_a_directory_sequences_with_its_original_ids() {
    let dir = tempfile::tempdir().unwrap();
    let state = back_up_and_restore(dir.path(), &[], &[]);
    assert_gate_passes(&state, "a");
}

#[test]
fn cluster_restored_from_an_archive_sequences_with_new_ids_and_addresses() {
    let dir = tempfile::tempdir().unwrap();
    let renames = [
        "--rename-server",
        "a=x",
        "--rename-address",
        "a.example:50050=x.test:50051",
        "--rename-address",
        "b.example:50050=y.test:50052",
        // An unchanged address is listed too, to show that it was not left out by mistake.
        "--rename-address",
        "c.example:50050=c.example:50050",
    ];
    let state = back_up_and_restore(dir.path(), &["--archive"], &renames);
    assert_gate_passes(&state, "x");
}
