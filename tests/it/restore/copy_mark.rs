//! State that this tool has copied does not count toward the quorum of a recovery until it has
//! received a block.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;

use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM, LogType};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{ABC, undo_command};
use crate::common::state::{COPY_MARK, append_log_entry, put_store_value};
use crate::common::temp_dir;
use crate::fixtures::cluster::{block_chain, identical_servers};
use crate::fixtures::command_line::run_line;
use crate::fixtures::files::first_path_in;

/// Returns a directory with three servers in `state`, whose logs end at index 4, and their backup.
fn backed_up_cluster() -> TempDir {
    let dir = temp_dir();
    let cluster = identical_servers(&block_chain(2));
    fs::rename(cluster.path(), dir.path().join("state")).unwrap();
    run_line(dir.path(), "backup state backups").expect_exit(0);
    dir
}

/// Returns the servers of `inputs` that count toward the quorum.
fn counted(dir: &Path, inputs: &str) -> Value {
    let output = run_line(dir, &format!("recover plan {inputs} --format json")).json();
    output["plan"]["coverage"]["counted"].clone()
}

fn receive_entry(server: &Path) {
    append_log_entry(&server.join("raft-log.db"), 5, 2, LogType::Noop, None);
}

#[test]
fn restored_server_counts_only_after_it_has_received_a_block() {
    let temp = backed_up_cluster();
    let dir = temp.path();
    run_line(dir, "restore backups new --force").expect_exit(0);
    assert_eq!(counted(dir, "new"), json!([]));
    run_line(dir, "recover collect new/a --output a.json").expect_exit(0);
    assert_eq!(counted(dir, "a.json state/b"), json!(["b"]));

    // A server that starts without a quorum only raises its term.
    let stable = dir.join("new/a/raft-stable.db");
    put_store_value(
        &stable,
        CONF_BUCKET,
        CURRENT_TERM.as_bytes(),
        &3_u64.to_be_bytes(),
    );
    receive_entry(&dir.join("new/b"));
    receive_entry(&dir.join("new/c"));
    assert_eq!(counted(dir, "new"), json!([]), "an election adds no block");

    let (_, (_, block)) = block_chain(3).pop().unwrap();
    for id in ["b", "c"] {
        let log = dir.join("new").join(id).join("raft-log.db");
        append_log_entry(&log, 6, 2, LogType::Command, Some(&block));
    }
    assert_eq!(counted(dir, "new"), json!(["b", "c"]));

    fs::write(dir.join("new/c").join(COPY_MARK), "{").unwrap();
    assert_eq!(counted(dir, "new"), json!(["b"]));
}

#[test]
fn mark_records_the_head_and_the_time_and_does_not_outlive_a_recovery() {
    let temp = backed_up_cluster();
    let dir = temp.path();
    let started_at = jiff::Timestamp::now();
    run_line(dir, "restore backups new --force").expect_exit(0);
    let mark = fs::read(dir.join("new/a").join(COPY_MARK)).unwrap();
    let mark: Value = serde_json::from_slice(&mark).unwrap();
    let copied_at: jiff::Timestamp = mark["copied_at"].as_str().unwrap().parse().unwrap();
    assert!(copied_at >= started_at, "{mark}");

    let line = "recover plan new --allow RECOVER-001,RECOVER-002 --output plan.json --json";
    let head = &run_line(dir, line).expect_exit(0).json()["plan"]["head"];
    assert_eq!(mark["format_version"], 1);
    assert_eq!(
        mark["head"],
        json!({"number": head["number"], "hash": head["hash"]})
    );

    run_line(dir, "recover apply plan.json new").expect_exit(0);
    assert_eq!(counted(dir, "new"), json!(ABC));
}

#[test]
fn rewriting_a_copy_does_not_make_it_count() {
    let temp = backed_up_cluster();
    let dir = temp.path();
    run_line(dir, "restore backups new --force").expect_exit(0);
    let backup = first_path_in(dir.join("backups"));
    for (line, output) in [
        ("compact new --in-place --discard-replaced", "new"),
        ("salvage new/a --in-place", "new"),
        ("log cut new/b --after 3 --allow CUT-001", "new"),
        ("compact new --output-dir second", "second"),
        (
            &format!("compact {} --output-dir third", backup.display()),
            "third",
        ),
    ] {
        run_line(dir, line).expect_exit(0);
        assert_eq!(counted(dir, output), json!([]), "{line}");
    }
}

#[test]
fn undo_brings_back_an_original_only_if_the_server_has_not_run() {
    for is_linked in [false, true] {
        let temp = backed_up_cluster();
        let dir = temp.path();
        if is_linked {
            fs::rename(dir.join("state/a"), dir.join("volume")).unwrap();
            symlink("../volume", dir.join("state/a")).unwrap();
        }
        for (has_run, expected) in [(false, json!(ABC)), (true, json!(["b", "c"]))] {
            let stdout = run_line(dir, "restore backups state/a --node a --force")
                .expect_exit(0)
                .stdout;
            assert_eq!(counted(dir, "state"), json!(["b", "c"]));
            if has_run {
                receive_entry(&dir.join("state/a"));
            }
            let (_, undo) = undo_command(&stdout).split_once(' ').unwrap();
            run_line(
                dir,
                &format!("{undo} --force --discard-replaced --allow GUARD-004,GUARD-005"),
            )
            .expect_exit(0);
            assert_eq!(counted(dir, "state"), expected);
        }
    }
}

#[test]
fn mark_is_invisible_to_other_commands() {
    let temp = temp_dir();
    let dir = temp.path();
    let generate =
        "generate --server-ids a,b,c --nodes a:1,b:1,c:1 --initial-leader a --output-dir";
    run_line(dir, &format!("{generate} state")).expect_exit(0);
    run_line(dir, "backup state backups").expect_exit(0);
    run_line(dir, "restore backups new --force").expect_exit(0);
    assert!(dir.join("new/a").join(COPY_MARK).is_file());
    for line in [
        "verify new",
        "backup new backups",
        &format!("{generate} new"),
        &format!("{generate} new --only a --if-absent"),
        "restore backups new --force",
        "restore backups new --force --discard-replaced",
    ] {
        let output = run_line(dir, line).expect_exit(0).text();
        assert!(!output.contains(COPY_MARK), "{line}: {output}");
    }
}
