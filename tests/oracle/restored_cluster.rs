//! A restored cluster elects its leader and goes on sequencing, on unmodified op-conductor.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;

use crate::common::command::shown;
use crate::common::state::{cluster, run, snapshot};

fn restored(dir: &Path, archive: bool, names: &[&str]) -> PathBuf {
    let state = cluster(dir);
    for id in ["a", "b", "c"] {
        snapshot(&state.join(id), 2, 1);
    }
    let (state, backups, new) = (state, dir.join("backups"), dir.join("new"));
    let more: &[&str] = if archive { &["--archive"] } else { &[] };
    let flags = [
        "backup",
        "--format",
        "json",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
    ];
    let (code, stdout, stderr) = run(&[&flags[..], &[backups.to_str().unwrap()], more].concat());
    assert_eq!(code, 0, "{stderr}");
    let made: Value = serde_json::from_str(&stdout).unwrap();
    fs::remove_dir_all(&state).unwrap();
    let made = made["backup"].as_str().unwrap();
    let flags = [
        "restore",
        "--force",
        "--backup-dir",
        made,
        "--state-dir",
        new.to_str().unwrap(),
    ];
    let (code, stdout, stderr) = run(&[&flags[..], names].concat());
    assert_eq!(code, 0, "{stdout}{stderr}");
    new
}

/// Boots the state, and sees that `leader` leads first and sequences.
fn leads_and_sequences(state: &Path, leader: &str) {
    let flags = [
        "gate",
        "--target",
        "op-conductor:v0.7.3",
        "--format",
        "json",
        "--state-dir",
    ];
    // With all variables: Go, which builds the image, needs some.
    let mut gate = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"));
    let output = gate.args(flags).arg(state).output().unwrap();
    let shown = shown(&output);
    assert!(output.status.success(), "{shown}");
    let report: Value = serde_json::from_slice(&output.stdout).unwrap();
    let checks = report["targets"][0]["checks"].as_array().unwrap();
    let outcome = |name: &str| checks.iter().find(|check| check["name"] == name).unwrap();
    assert!(
        checks.iter().all(|check| check["outcome"] == "passed"),
        "{report:#}"
    );
    assert!(
        outcome("first-leader")["detail"]
            .as_str()
            .unwrap()
            .starts_with(&format!("{leader},")),
        "{report:#}"
    );
    assert!(
        ["sequencing", "next-block", "restart"]
            .iter()
            .all(|name| outcome(name)["outcome"] == "passed")
    );
}

#[test]
fn a_cluster_restored_from_a_directory_goes_on_under_its_names() {
    let dir = tempfile::tempdir().unwrap();
    leads_and_sequences(&restored(dir.path(), false, &[]), "a");
}

#[test]
fn a_cluster_restored_from_an_archive_goes_on_under_other_names() {
    let dir = tempfile::tempdir().unwrap();
    let names = [
        "--rename-server",
        "a=x",
        "--rename-address",
        "a.example:50050=x.test:50051",
    ];
    // c keeps its address, which is said: it could be forgotten.
    let others = [
        "b.example:50050=y.test:50052",
        "c.example:50050=c.example:50050",
    ];
    let names = [
        &names[..],
        &others.map(|name| ["--rename-address", name]).concat(),
    ]
    .concat();
    leads_and_sequences(&restored(dir.path(), true, &names), "x");
}
