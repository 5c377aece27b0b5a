//! Tests of `log export` and `log import`.

use std::fs;

use insta::assert_snapshot;
use serde_json::Value;
use tempfile::TempDir;

use crate::common::command::run_in;
use crate::common::state::V3_PAYLOAD_PATH;
use crate::fixtures::command_line::{run_line, split_args, transcript};
use crate::fixtures::sample_state::{generate_abc, server_with_log, used_cluster};

/// Returns whether `log diff` finds the log in `imported_dir` equal to that of server b.
fn equals_original(dir: &TempDir, imported_dir: &str) -> bool {
    run_in(dir.path(), &["log", "diff", "raft-state/b", imported_dir])
        .status
        .success()
}

#[test]
fn import_recreates_the_exported_log() {
    let dir = generate_abc();
    let export = run_line(dir.path(), "log export --state-dir raft-state/b");
    fs::write(dir.path().join("log.ndjson"), &export.stdout).unwrap();
    assert_snapshot!(run_line(dir.path(), "log import --state-dir new/b log.ndjson").transcript());

    assert!(equals_original(&dir, "new/b"));

    // Export the payloads to separate files, and import the lines in reverse order.
    let with_files = run_line(
        dir.path(),
        "log export --state-dir raft-state/b --payloads blocks",
    );
    assert_eq!(
        fs::read(dir.path().join("blocks/2.ssz")).unwrap(),
        fs::read(V3_PAYLOAD_PATH).unwrap()
    );
    let mut lines: Vec<&str> = with_files.stdout.lines().collect();
    lines.reverse();
    fs::write(dir.path().join("log.ndjson"), lines.join("\n")).unwrap();
    let import = split_args("log import --state-dir new/c log.ndjson --payloads blocks");
    assert_snapshot!(run_in(dir.path(), &import).transcript());
    assert!(equals_original(&dir, "new/c"));

    let entry_count = fs::read_dir(dir.path().join("new")).unwrap().count();
    assert_eq!(entry_count, 2, "no staging directory is left");
}

#[test]
fn import_of_invalid_input_fails_and_leaves_nothing() {
    let dir = generate_abc();
    let lines = run_line(dir.path(), "log export --state-dir raft-state/b").stdout;
    fs::write(dir.path().join("twice.ndjson"), lines.repeat(2)).unwrap();
    fs::write(
        dir.path().join("gap.ndjson"),
        lines.lines().step_by(2).collect::<Vec<_>>().join("\n"),
    )
    .unwrap();
    fs::write(dir.path().join("text.ndjson"), "no entry\n").unwrap();

    let outputs = ["twice.ndjson", "gap.ndjson", "text.ndjson", "absent.ndjson"].map(|file| {
        run_in(dir.path(), &["log", "import", "--state-dir", "new/b", file]).transcript()
    });
    assert_snapshot!(outputs.join("\n"));
    assert!(!dir.path().join("new").exists());

    // An existing log is not overwritten.
    run_line(
        dir.path(),
        "log import --state-dir raft-state/b twice.ndjson",
    )
    .expect_exit(1);
}

#[test]
fn export_of_a_range_contains_only_that_range() {
    let dir = server_with_log(20, 10);
    let exported = run_line(dir.path(), "log export --state-dir node 5..7");

    let mut indexes = Vec::new();
    for line in exported.stdout.lines() {
        let entry: Value = serde_json::from_str(line).unwrap();
        indexes.push(entry["index"].as_u64().unwrap());
    }
    assert_eq!(indexes, [5, 6, 7]);
}

#[test]
fn corrupt_meta_page_is_reported_and_no_older_state_is_exported() {
    const PAGE_SIZE: usize = 4096;
    const TXID_OFFSET: usize = 64;
    let dir = server_with_log(9, 10);

    // Zero the meta page with the higher transaction id.
    let log = dir.path().join("node/raft-log.db");
    let mut bytes = fs::read(&log).unwrap();
    let meta_offset = if bytes[PAGE_SIZE + TXID_OFFSET] > bytes[TXID_OFFSET] {
        PAGE_SIZE
    } else {
        0
    };
    bytes[meta_offset..meta_offset + PAGE_SIZE].fill(0);
    fs::write(&log, bytes).unwrap();

    let output = run_line(dir.path(), "log export --state-dir node").expect_exit(2);
    assert!(output.stdout.is_empty(), "{output}");
    assert_snapshot!("export_with_corrupt_meta_page", output.transcript());
    let output = run_line(dir.path(), "log --state-dir node");
    assert_snapshot!("log_with_corrupt_meta_page", output.transcript());
}

/// The entry at fault was already written when a later line with a lower index revealed the error.
#[test]
fn import_error_names_the_line_of_the_entry() {
    let dir = generate_abc();
    let lines = [(8, 2), (9, 2), (7, 3)]
        .map(|(index, term)| format!("{{\"index\":{index},\"term\":{term},\"type\":1}}\n"));
    fs::write(dir.path().join("log.ndjson"), lines.concat()).unwrap();

    let output = run_line(dir.path(), "log import --state-dir new/b log.ndjson");
    let numbers: Vec<&str> = output.stderr.matches(char::is_numeric).collect();
    assert_eq!(
        numbers,
        ["1", "8", "2", "3"],
        "line, index, term and previous term: {output}"
    );
}

#[test]
fn import_reports_what_a_partial_log_needs() {
    let cluster = used_cluster([9, 3, 3]);
    let exported = run_line(cluster.path(), "log export --state-dir a 4..");
    let mut lines: Vec<&str> = exported.stdout.lines().collect();
    lines.swap(1, 2);
    fs::write(cluster.path().join("log.ndjson"), lines.join("\n")).unwrap();
    fs::write(cluster.path().join("bad.ndjson"), "{}").unwrap();
    assert_snapshot!(transcript(
        cluster.path(),
        &[
            "log import --state-dir new log.ndjson",
            "log import --state-dir x bad.ndjson"
        ]
    ));
}
