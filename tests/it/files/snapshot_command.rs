//! Tests of `snapshot list`, `snapshot show` and `snapshot check`.

use std::fs;

use insta::assert_snapshot;
use tempfile::TempDir;

use crate::common::command::run_in;
use crate::common::output::RunOutput;
use crate::fixtures::command_line::run_line;
use crate::fixtures::sample_state::{generate_abc, write_head_snapshot};

/// Runs a subcommand of `snapshot` on server a.
fn run_snapshot(dir: &TempDir, subcommand: &str) -> RunOutput {
    run_in(
        dir.path(),
        &["snapshot", subcommand, "--state-dir", "raft-state/a"],
    )
}

#[test]
fn snapshots_are_listed_shown_and_checked() {
    let dir = generate_abc();
    let server_dir = dir.path().join("raft-state/a");
    write_head_snapshot(&server_dir);
    fs::create_dir(server_dir.join("snapshots/1-3-1700000000001.tmp")).unwrap();
    let outputs =
        ["list", "show", "check"].map(|subcommand| run_snapshot(&dir, subcommand).transcript());
    assert_snapshot!(outputs.join("\n"));

    // Corrupt the snapshot.
    fs::write(
        server_dir.join("snapshots/1-2-1700000000000/state.bin"),
        "damaged",
    )
    .unwrap();
    let check = run_line(dir.path(), "snapshot check --state-dir raft-state/a");
    assert_snapshot!(check.transcript());
}

#[test]
fn check_needs_one_server_and_fails_for_a_snapshot_that_raft_ignores() {
    let dir = generate_abc();
    run_line(dir.path(), "snapshot check --state-dir raft-state").expect_exit(2);

    run_snapshot(&dir, "check").expect_exit(0);

    fs::create_dir_all(dir.path().join("raft-state/a/snapshots/1-5-9.tmp")).unwrap();
    // The snapshot is still being written.
    run_snapshot(&dir, "check").expect_exit(0);

    let ignored = dir.path().join("raft-state/a/snapshots/1-5-9");
    fs::create_dir_all(&ignored).unwrap();
    fs::write(ignored.join("meta.json"), "").unwrap();
    // The newest has no meta.json that raft reads.
    run_snapshot(&dir, "check").expect_exit(1);
}
