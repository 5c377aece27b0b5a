//! Runs the commands on logs that end in entries of an unknown format, whose unsafe head is unknown.

use std::fs;
use std::path::Path;

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::{LogType, STABLE_FILE};
use serde_json::Value;
use tempfile::TempDir;

use crate::common::state::append_log_entry;
use crate::fixtures::cluster::ABC;
use crate::fixtures::command_line::{file_names, run_line};
use crate::fixtures::execution_client::{BLOCK_100, start_client_at};
use crate::fixtures::files::copy_dir;
use crate::fixtures::hard_fork::{compressed, with_other_encoding};
use crate::formats::hard_fork::{
    Fork, LAST_BLOCK, OLD_COUNT, START, forked_blocks, problem_ids, valid_blocks, workspace,
    workspace_with_snapshot,
};
use crate::recover::kept_blocks::start_client;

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

/// Starts an execution client whose latest block is the valid block at `position`.
fn start_client_at_position(position: usize) -> String {
    let blocks = valid_blocks();
    let chain = blocks[..=position].iter();
    start_client(
        chain
            .map(|block| Envelope::decode(block).unwrap())
            .collect(),
    )
}

/// Returns the severities of the findings with this `id`.
fn severities<'a>(report: &'a Value, id: &str) -> Vec<&'a str> {
    let findings = report["findings"].as_array().unwrap().iter();
    findings
        .filter(|finding| finding["id"] == id)
        .map(|finding| finding["severity"].as_str().unwrap())
        .collect()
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
fn execution_client_above_the_last_readable_block_is_no_mismatch() {
    let client = format!(
        "--execution-rpc {}",
        start_client_at_position(2 * OLD_COUNT)
    );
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

#[test]
fn second_fault_does_not_make_the_lower_bound_the_head_of_a_recovery() {
    let workspace = workspace(&forked_blocks(with_other_encoding), None);
    let dir = workspace.path();
    for id in ABC {
        fs::write(dir.join("state").join(id).join(STABLE_FILE), [0; 8192]).unwrap();
    }
    let line = "recover plan state --allow RECOVER-001,RECOVER-005";
    let output = run_line(dir, line).expect_exit(1);
    assert!(output.single_line().contains("unknown format"), "{output}");

    fs::write(dir.join("head.ssz"), valid_blocks().last().unwrap()).unwrap();
    let output = run_line(dir, &format!("{line} --unsafe-head head.ssz")).expect_exit(0);
    assert!(output.single_line().contains("unknown head"), "{output}");
}

#[test]
fn execution_client_below_the_parent_of_the_last_readable_block_is_a_mismatch() {
    let workspace = workspace(&forked_blocks(with_other_encoding), None);
    let at_parent = start_client_at_position(OLD_COUNT - 2);
    let behind = start_client_at_position(OLD_COUNT - 3);
    for (clients, exit_status, expected) in [
        (at_parent.clone(), 0, &[][..]),
        (behind.clone(), 1, &["error"]),
        (start_client_at(BLOCK_100), 1, &["error"]),
        (format!("a={at_parent},b={behind}"), 0, &["warning"]),
    ] {
        let line = format!("verify state --execution-rpc {clients}");
        let output = run_line(workspace.path(), &line).expect_exit(exit_status);
        let text = output.single_line();
        assert!(!text.contains("recover plan"), "{output}");
        assert_eq!(
            text.contains("Let the execution clients sync"),
            exit_status == 1,
            "{output}"
        );
        let report = run_line(workspace.path(), &format!("{line} --json")).json();
        assert_eq!(severities(&report, "PAY-010"), expected, "{clients}");
    }
}

#[test]
fn rollback_is_reported_if_either_head_is_unknown() {
    let blocks = forked_blocks(compressed);
    for (block_count, warning_count) in [(OLD_COUNT, 3), (OLD_COUNT + 5, 3), (blocks.len(), 0)] {
        let old = workspace(&blocks[..block_count], None);
        let current = workspace(&blocks, None);
        let dir = current.path();
        run_line(old.path(), "backup state backups").expect_exit(0);
        copy_dir(&old.path().join("backups"), &dir.join("backups"));
        run_line(dir, "restore backups state --force --allow GUARD-004").expect_exit(0);

        let report = run_line(dir, "verify state --json").json();
        assert_eq!(
            severities(&report, "NODE-030").len(),
            warning_count,
            "{block_count}"
        );
    }
}

#[test]
fn salvage_calls_the_same_entries_corrupt_as_verify() {
    let blocks = forked_blocks(with_other_encoding);
    for (blocks, is_corrupt) in [
        (&blocks[..], false),
        (&forked_blocks(compressed)[..=OLD_COUNT], false),
        (&blocks[..OLD_COUNT + 2], true),
    ] {
        let dir = workspace(blocks, None);
        run_line(dir.path(), "verify state").expect_exit(i32::from(is_corrupt));
        let output = run_line(dir.path(), "salvage state/a --output-dir salvaged");
        assert_eq!(
            output.text().contains("SALVAGE-009"),
            is_corrupt,
            "{output}"
        );
        if !is_corrupt {
            output.expect_exit(0).expect_in_stdout(UNKNOWN_FORMAT);
        }
    }
}

#[test]
fn backup_and_restore_do_not_show_the_lower_bound_as_the_head() {
    let blocks = forked_blocks(compressed);
    let old = workspace(&blocks[..OLD_COUNT + 5], None);
    for line in ["backup state backups", "backups list backups"] {
        run_line(old.path(), line)
            .expect_exit(0)
            .expect_in_stdout("at least 110");
    }

    run_line(old.path(), "backup state archives --archive").expect_exit(0);
    run_line(old.path(), "backups list archives").expect_in_stdout("at least 110");

    let current = workspace_with_plain_snapshot(&blocks, OLD_COUNT + 1);
    copy_dir(&old.path().join("backups"), &current.path().join("backups"));
    let output = run_line(current.path(), "restore backups state --dry-run").expect_exit(1);
    let loss = "is at least block 112, and the restored one is unknown (at least block 110)";
    assert!(output.single_line().contains(loss), "{output}");
    run_line(
        current.path(),
        "restore backups state --dry-run --allow GUARD-004",
    )
    .expect_exit(0)
    .expect_in_stdout("at least 112")
    .expect_in_stdout("at least 110");
}
