//! Tests of `log search`.

use insta::assert_snapshot;
use serde_json::Value;
use tempfile::TempDir;

use super::listed_indexes;
use crate::common::output::RunOutput;
use crate::fixtures::cluster::{ABC, Cluster, block};
use crate::fixtures::command_line::run_line;
use crate::fixtures::sample_state::{generate_abc, server_with_log, write_head_snapshot};

/// Runs `log search` on server a.
fn search(dir: &TempDir, flags: &str) -> RunOutput {
    run_line(
        dir.path(),
        &format!("log search --state-dir raft-state/a {flags}"),
    )
}

#[test]
fn search_finds_matching_entries_and_reports_no_match() {
    let dir = generate_abc();
    assert_eq!(listed_indexes(&search(&dir, "--block 100")), [2]);
    assert_eq!(listed_indexes(&search(&dir, "--block 0xe3ce35")), [2]);
    assert_eq!(
        listed_indexes(&search(&dir, "--type configuration")),
        [1, 3]
    );
    assert_eq!(
        listed_indexes(&search(&dir, "--type configuration --index 1..2")),
        [1]
    );

    let limited = search(&dir, "--type configuration --most 1");
    assert_eq!(listed_indexes(&limited), [1]);
    assert!(limited.stderr.contains("--most"), "the limit is reported");
    assert!(search(&dir, "--type configuration").stderr.is_empty());

    assert_snapshot!(search(&dir, "--block 99").transcript());
    search(&dir, "").expect_exit(2);
}

#[test]
fn search_falls_back_to_the_snapshot() {
    let dir = server_with_log(3, 10);
    write_head_snapshot(&dir.path().join("node"));
    let output = run_line(dir.path(), "log search --state-dir node --block 100");
    assert_snapshot!(output.transcript());
}

/// Returns the numbers of the blocks that `--block QUERY` finds on server a.
fn find_blocks(cluster: &Cluster, query: &str) -> Vec<u64> {
    let line = format!("log search --state-dir a --format json --block {query}");
    let mut numbers = Vec::new();
    for line in run_line(cluster.path(), &line).stdout.lines() {
        let entry: Value = serde_json::from_str(line).unwrap();
        numbers.push(entry["block"]["number"].as_u64().unwrap());
    }
    numbers
}

#[test]
fn hex_query_matches_a_hash_prefix_before_a_block_number() {
    // Only the hash of block 100 starts with e3ce.
    let entries = [100, 0xe3c, 0xe3d].map(|number| (2, block(number)));
    let cluster = Cluster::new();
    cluster.server("a", 2, ABC, &entries);

    assert_eq!(find_blocks(&cluster, "0xe3c"), [100]);
    assert_eq!(find_blocks(&cluster, "0xe3d"), [0xe3d]);
}
