//! Commands that run out of disk space or file descriptors.

use std::fs::{self, File};
use std::path::Path;

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::{CLUSTER_FLAGS, Fixture, assert_unchanged};
use crate::common::output::{Capture, RunOutput};
use crate::common::program::{PROGRAM, launcher, program};
use crate::common::state::read_file_tree;
use crate::common::temp_dir;

/// The finding that there is not enough disk space for the restore.
const NOT_ENOUGH_SPACE: &str = "GUARD-009";

#[test]
fn restore_without_enough_free_space_is_refused_before_copying() {
    let fixture = Fixture::new();
    let backup = fixture.back_up(&fixture.state);
    let manifest = backup.join("manifest.json");
    let mut document: Value = serde_json::from_slice(&fs::read(&manifest).unwrap()).unwrap();
    document["files"][0]["size"] = json!(1_u64 << 60);
    fs::write(&manifest, document.to_string()).unwrap();
    let before = read_file_tree(&fixture.state);
    fixture
        .restore(&backup, &["--force"])
        .expect_exit(1)
        .expect_in_stderr(NOT_ENOUGH_SPACE)
        .expect_in_stdout(&format!("error[{NOT_ENOUGH_SPACE}]"));
    assert_unchanged(&fixture.state, &before);
}

#[test]
fn file_size_limit_is_an_error_and_leaves_nothing_behind() {
    let fixture = Fixture::new();
    let before = read_file_tree(&fixture.state);
    let mut command = launcher("sh");
    command.args([
        "-c",
        "ulimit -f 8 && exec \"$0\" \"$@\"",
        PROGRAM,
        "generate",
        "--initial-term",
        "9",
        "--force",
    ]);
    command
        .args(CLUSTER_FLAGS)
        .arg("--output-dir")
        .arg(&fixture.state)
        .capture()
        .expect_exit(2);
    assert_unchanged(&fixture.state, &before);
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
fn completed_work_is_reported_on_stderr_if_stdout_is_full() {
    let fixture = Fixture::new();
    let output = program()
        .args([
            "compact",
            "--in-place",
            "--state-dir",
            fixture.state.to_str().unwrap(),
        ])
        .stdout(File::options().write(true).open("/dev/full").unwrap())
        .capture()
        .expect_exit(2);
    assert_snapshot!(output.stderr);
}

/// Runs the program in `dir` after the shell command `ulimit` has set a resource limit.
fn run_with_limit(dir: &Path, ulimit: &str, args: &[&str]) -> RunOutput {
    launcher("sh")
        .current_dir(dir)
        .args(["-c", &format!("{ulimit} && exec \"$0\" \"$@\"")])
        .arg(PROGRAM)
        .args(args)
        .capture()
}

/// Runs the program with a soft limit of 64 open files, asserts that it succeeds, and returns its
/// standard output.
fn succeed_with_soft_limit(dir: &Path, args: &[&str]) -> String {
    run_with_limit(dir, "ulimit -Sn 64", args)
        .expect_exit(0)
        .stdout
}

/// During the swap, the logs of 40 servers are locked, which leaves 24 of 64 descriptors for
/// everything else.
#[test]
fn soft_limit_on_open_files_is_raised_and_the_hard_limit_is_reported() {
    const SERVER_COUNT: usize = 40;
    let dir = temp_dir();
    let ids: Vec<String> = (0..SERVER_COUNT)
        .map(|number| format!("n{number}"))
        .collect();
    let nodes: Vec<String> = ids.iter().map(|id| format!("{id}.example:50050")).collect();
    let ids = ids.join(",");
    let nodes = nodes.join(",");
    let cluster_flags = [
        "--nodes",
        &nodes,
        "--server-ids",
        &ids,
        "--output-dir",
        "state",
        "--initial-leader",
    ];

    // Each command succeeds, because it raises the soft limit.
    succeed_with_soft_limit(
        dir.path(),
        &[&["generate"], &cluster_flags[..], &["n0"]].concat(),
    );
    succeed_with_soft_limit(
        dir.path(),
        &[&["generate", "--force"], &cluster_flags[..], &["n1"]].concat(),
    );
    let output = succeed_with_soft_limit(
        dir.path(),
        &[
            "backup",
            "--state-dir",
            "state",
            "--backup-dir",
            "backups",
            "--format",
            "json",
        ],
    );
    let output: Value = serde_json::from_str(&output).unwrap();
    succeed_with_soft_limit(
        dir.path(),
        &[
            "restore",
            "--force",
            "--state-dir",
            "state",
            "--backup-dir",
            output["backup"].as_str().unwrap(),
        ],
    );

    // A hard limit cannot be raised, so the error names it.
    run_with_limit(
        dir.path(),
        "ulimit -n 64",
        &["compact", "--in-place", "--state-dir", "state"],
    )
    .expect_exit(2)
    .expect_in_stderr("ulimit -n");
    succeed_with_soft_limit(
        dir.path(),
        &["compact", "--in-place", "--state-dir", "state"],
    );
}
