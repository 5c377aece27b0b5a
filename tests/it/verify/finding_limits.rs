//! Limits on the number of findings never hide a kind of error.

use std::fs;

use serde_json::Value;
use tempfile::TempDir;

use crate::common::command::run_in;
use crate::common::log_corruption::{noop_entry, write_log};
use crate::common::state::{add_snapshot, create_test_cluster};
use crate::common::temp_dir;
use crate::fixtures::verify_report::{finding_labels, verify_json};
use crate::verify::finding_ids::{
    ELEMENT_FLAGS_UNKNOWN, ENTRY_INDEX_MISMATCH, ENTRY_UNDECODABLE, LOG_GAP, PAGE_INVALID,
};

const UNDECODABLE: [u8; 1] = [0xc1];

/// Returns a directory in which server `state/a` has the entries 1 to 499 that `entry` returns.
fn server_with(entry: impl Fn(u64) -> Vec<u8>) -> TempDir {
    let dir = temp_dir();
    write_log(
        &create_test_cluster(dir.path()).join("a/raft-log.db"),
        (1..500).map(|index| (index, entry(index))),
    );
    dir
}

/// Returns an entry that Raft reads, but whose map header is longer than necessary (a note).
fn unusual_entry(index: u64) -> Vec<u8> {
    [&[0xde, 0, 6], &noop_entry(index)[1..]].concat()
}

fn distinct_errors(report: &Value) -> Vec<String> {
    let mut errors = finding_labels(report, "error");
    errors.dedup();
    errors
}

#[test]
fn notes_do_not_hide_a_later_error() {
    let dir = server_with(|index| match index {
        491 => UNDECODABLE.to_vec(),
        _ if index % 2 == 0 => unusual_entry(index),
        _ => noop_entry(index),
    });
    let report = verify_json(dir.path(), "state/a", &[])
        .expect_exit(1)
        .json();
    assert_eq!(distinct_errors(&report), [format!("{ENTRY_UNDECODABLE} a")]);
    run_in(dir.path(), &["backup", "state/a", "backups"]).expect_exit(1);
}

#[test]
fn errors_of_one_kind_do_not_hide_another_kind_in_any_format() {
    let dir = server_with(|index| match index {
        491 => noop_entry(7),
        _ if index % 2 == 0 => UNDECODABLE.to_vec(),
        _ => noop_entry(index),
    });
    for format in ["text", "json", "github"] {
        let stdout = run_in(dir.path(), &["verify", "state/a", "--format", format]).stdout;
        let mut lines = stdout
            .lines()
            .filter(|line| format != "github" || line.starts_with("::error"));
        assert!(
            lines.any(|line| line.contains(ENTRY_INDEX_MISMATCH)),
            "{format}: {stdout}"
        );
    }
}

#[test]
fn gaps_that_a_snapshot_covers_do_not_hide_a_later_gap() {
    let dir = temp_dir();
    let server = create_test_cluster(dir.path()).join("a");
    let indexes = (1..500).step_by(2).chain([500, 501, 503]);
    write_log(
        &server.join("raft-log.db"),
        indexes.map(|index| (index, noop_entry(index))),
    );
    add_snapshot(&server, 500, 2);
    let report = verify_json(dir.path(), "state/a", &[]).json();
    assert!(
        distinct_errors(&report).contains(&format!("{LOG_GAP} a")),
        "{:?}",
        distinct_errors(&report)
    );
}

#[test]
fn page_problems_of_one_kind_do_not_hide_another_kind() {
    let dir = server_with(noop_entry);
    let log = dir.path().join("state/a/raft-log.db");
    let mut bytes = fs::read(&log).unwrap();

    // Find the leaf pages. A page header has the page id at offset 0, and the type at offset 8.
    let mut leaves: Vec<&mut [u8]> = Vec::new();
    for (id, page) in (0_u64..).zip(bytes.chunks_mut(4096)) {
        if page[..8] == id.to_le_bytes() && page[8] == 2 {
            leaves.push(page);
        }
    }

    // Give one late leaf an invalid type, and every element of the earlier leaves unknown flags.
    leaves.pop();
    leaves.pop().unwrap()[8] = 0x40;

    // The element count is at offset 10. The header and each element are 16 bytes long.
    for leaf in leaves {
        for element in 0..usize::from(leaf[10]) {
            leaf[16 + 16 * element] = 4;
        }
    }
    fs::write(&log, bytes).unwrap();

    for command in [
        &["verify", "state/a"][..],
        &["salvage", "state/a", "--output-dir", "saved"],
    ] {
        let output = run_in(dir.path(), &[command, &["--format", "json"]].concat());
        assert!(
            output.stdout.contains(ELEMENT_FLAGS_UNKNOWN),
            "{command:?}: {output}"
        );
        assert!(
            output.stdout.contains(PAGE_INVALID),
            "{command:?}: {output}"
        );
    }
}
