//! Runs the commands on logs that end in entries of an unknown format, whose unsafe head is unknown.

use std::fs;
use std::path::Path;

use op_conductor_init::raft::LogType;
use serde_json::Value;
use tempfile::TempDir;

use crate::common::state::append_log_entry;
use crate::fixtures::cluster::ABC;
use crate::fixtures::command_line::{file_names, run_line};
use crate::fixtures::execution_client::{BLOCK_100, start_client_at};
use crate::fixtures::hard_fork::{compressed, with_other_encoding};
use crate::hard_fork::{
    Fork, LAST_BLOCK, OLD_COUNT, START, forked_blocks, problem_ids, valid_blocks, workspace,
    workspace_with_snapshot,
};

const UNKNOWN_FORMAT: &str = "PAY-003";
const FORKS: [Fork; 2] = [with_other_encoding, compressed];

/// Returns three servers with `blocks`, and with a readable snapshot of the block at `position`.
fn workspace_with_plain_snapshot(blocks: &[Vec<u8>], position: usize) -> TempDir {
    workspace_with_snapshot(blocks, Some((position, &valid_blocks()[position])))
}

/// Calls `test` for each encoding, on logs that switch to it and on logs that have nothing else,
/// with and without a snapshot.
fn for_each_state(test: impl Fn(&Path)) {
    for fork in FORKS {
        let encoded = valid_blocks().iter().map(|block| fork(block)).collect();
        for blocks in [forked_blocks(fork), encoded] {
            test(workspace(&blocks, None).path());
            test(workspace_with_plain_snapshot(&blocks, OLD_COUNT + 1).path());
        }
    }
}

/// Appends the blocks after the fork to the log of a server that has only those before it.
fn append_forked_blocks(dir: &Path, id: &str, fork: Fork) {
    let log = dir.join(format!("state/{id}/raft-log.db"));
    for (index, block) in (2 * OLD_COUNT as u64 + 2..).zip(&forked_blocks(fork)[OLD_COUNT..]) {
        append_log_entry(&log, index, 2, LogType::Command, Some(block));
    }
}

#[test]
fn verify_and_info_report_an_unknown_head() {
    for_each_state(|dir| {
        let report = run_line(dir, "verify state --json").expect_exit(0).json();
        assert_eq!(problem_ids(&report), [UNKNOWN_FORMAT]);
        assert_eq!(report["outlook"]["sequence"]["how"], "unknown_head");
        let info = run_line(dir, "info state/a --json").expect_exit(0).json();
        for server in [&report["nodes"][0], &info["nodes"][0]] {
            assert_eq!(server.get("unsafe_head"), Some(&Value::Null));
        }
    });
}

#[test]
fn text_names_the_format_and_advises_no_repair() {
    let dir = workspace(&forked_blocks(with_other_encoding), None);
    insta::assert_snapshot!(run_line(dir.path(), "verify state").expect_exit(0).text(), @r"
    WARNING: 3 servers checked. The unsafe head is unknown.
    Path: state

    SERVER  STATUS   SUFFRAGE  TERM  LAST INDEX  UNSAFE HEAD
    a       warning  voter     2     61          unknown
    b       warning  voter     2     61          unknown
    c       warning  voter     2     61          unknown

    warning[PAY-003]: servers a, b, c, index 22..60: the log ends in entries of an
      unknown format, so the unsafe head is unknown
      fix: if a hard fork or a fork of op-conductor has changed the format, repair
           nothing, and upgrade op-conductor-init. The checks that need the unsafe
           head were skipped
    For more information, run `op-conductor-init explain PAY-003`.

    Quorum: 3 of 3 voters usable, 2 required. Fault tolerance: 1
    ");
}

#[test]
fn execution_client_is_not_compared_with_the_last_readable_block() {
    let client = format!("--execution-rpc {}", start_client_at(BLOCK_100));
    for_each_state(|dir| {
        let report = run_line(dir, &format!("verify state {client} --json"))
            .expect_exit(0)
            .json();
        assert_eq!(problem_ids(&report), [UNKNOWN_FORMAT]);

        run_line(dir, "backup state backups").expect_exit(0);
        let output =
            run_line(dir, &format!("restore backups restored --force {client}")).expect_exit(1);
        assert!(output.single_line().contains(UNKNOWN_FORMAT), "{output}");
    });
}

#[test]
fn snapshot_of_the_last_entry_shows_the_head() {
    for fork in FORKS {
        let blocks = forked_blocks(fork);
        let dir = workspace_with_plain_snapshot(&blocks, blocks.len() - 1);
        let report = run_line(dir.path(), "verify state --json")
            .expect_exit(0)
            .json();
        assert_eq!(report["outlook"]["sequence"]["block"]["number"], LAST_BLOCK);
        run_line(dir.path(), "recover plan state").expect_exit(0);
    }
}

#[test]
fn verify_fails_for_a_known_release_and_warns_for_a_later_one() {
    for_each_state(|dir| {
        let report = run_line(dir, "verify state --for v0.9.4 --json")
            .expect_exit(1)
            .json();
        assert_eq!(problem_ids(&report), [UNKNOWN_FORMAT, "PAY-005"]);
        run_line(dir, "verify state --for v0.99.0").expect_exit(0);
    });
}

#[test]
fn server_starts_and_is_backed_up_and_restored() {
    for_each_state(|dir| {
        for line in [
            START,
            "backup state backups",
            "restore backups restored --force",
        ] {
            let output = run_line(dir, line).expect_exit(0);
            assert!(output.single_line().contains(UNKNOWN_FORMAT), "{output}");
        }
    });
}

#[test]
fn backup_from_before_the_fork_is_kept_but_not_restored_over_unknown_entries() {
    for fork in FORKS {
        let workspace = workspace(&valid_blocks()[..OLD_COUNT], None);
        let dir = workspace.path();
        run_line(dir, "backup state backups").expect_exit(0);
        for id in ABC {
            append_forked_blocks(dir, id, fork);
        }
        run_line(dir, "restore backups state --force").expect_exit(1);
        for _ in 0..2 {
            run_line(dir, "backup state backups").expect_exit(0);
        }

        let names = file_names(&dir.join("backups"));
        run_line(dir, "backups prune backups --keep 1").expect_exit(0);
        assert_eq!(file_names(&dir.join("backups")), [&*names[0], &*names[2]]);
    }
}

#[test]
fn recovery_needs_a_given_head_and_does_not_call_the_state_corrupt() {
    for_each_state(|dir| {
        fs::write(dir.join("head.ssz"), valid_blocks().last().unwrap()).unwrap();
        run_line(dir, "recover collect state --output facts.json").expect_exit(0);
        for input in ["state", "facts.json"] {
            let output = run_line(dir, &format!("recover plan {input}")).expect_exit(1);
            let text = output.single_line();
            assert!(
                text.contains("unknown format") && !text.contains("corrupt"),
                "{output}"
            );

            let with_head = format!("recover plan {input} --unsafe-head head.ssz");
            let output = run_line(dir, &with_head).expect_exit(1);
            assert!(!output.text().contains("corrupt"), "{output}");
            let allowed = format!("{with_head} --allow RECOVER-001,RECOVER-005 --json");
            let report = run_line(dir, &allowed).expect_exit(0).json();
            assert_eq!(report["plan"]["head"]["number"], LAST_BLOCK);
        }
    });
}

#[test]
fn recovery_does_not_go_below_the_last_readable_block() {
    let dir = workspace(&forked_blocks(with_other_encoding), None);
    fs::write(dir.path().join("old.ssz"), &valid_blocks()[0]).unwrap();
    let line = "recover plan state --unsafe-head old.ssz --allow RECOVER-001,RECOVER-005";
    let output = run_line(dir.path(), line).expect_exit(1);
    assert!(output.text().contains("RECOVER-003"), "{output}");
}

#[test]
fn recovery_from_an_intact_quorum_needs_no_override() {
    for fork in FORKS {
        let dir = workspace(&valid_blocks()[..OLD_COUNT], None);
        append_forked_blocks(dir.path(), "a", fork);
        run_line(dir.path(), "recover plan state").expect_exit(0);
    }
}
