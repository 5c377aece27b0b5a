//! Tests of `log` without a subcommand, which lists entries.

use insta::assert_snapshot;
use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{AppendedAt, Index, LOGS_BUCKET, Log, LogType, Term};
use op_conductor_init::state::dir::LOG_FILE;
use tempfile::TempDir;

use super::listed_indexes;
use crate::common::state::{V3_PAYLOAD, append_log_entry, put_store_value};
use crate::fixtures::cluster::patched;
use crate::fixtures::command_line::{run_line, transcript};
use crate::fixtures::sample_state::{generate_abc, server_with_log, used_cluster};

#[test]
fn log_shows_entries_as_a_table() {
    let dir = generate_abc();
    assert_snapshot!(run_line(dir.path(), "log --state-dir raft-state/a").transcript());
}

#[test]
fn json_output_has_one_object_per_line() {
    let dir = generate_abc();
    assert_snapshot!(
        run_line(dir.path(), "log --state-dir raft-state/a --format json").transcript()
    );
}

#[test]
fn log_shows_a_payload_in_full() {
    let dir = generate_abc();
    assert_snapshot!(run_line(dir.path(), "log --state-dir raft-state/a 2 --payload").transcript());
}

/// Returns the indexes that `log` lists for the server `node` with the given arguments.
fn select(dir: &TempDir, args: &str) -> Vec<u64> {
    listed_indexes(&run_line(
        dir.path(),
        &format!("log --state-dir node {args}"),
    ))
}

#[test]
fn ranges_and_filters_select_entries() {
    let dir = server_with_log(100, 10);
    assert_eq!(select(&dir, "10..12"), [10, 11, 12]);
    assert_eq!(select(&dir, "~3"), [98, 99, 100]);
    assert_eq!(select(&dir, "99.."), [99, 100]);
    assert_eq!(select(&dir, "101"), [0; 0]);
    assert_eq!(select(&dir, "--type noop --term 3..4"), [30, 40]);
    assert_eq!(select(&dir, "--since 2027-01-15T08:01:38Z"), [98, 99, 100]);
    assert_eq!(select(&dir, "--block 5"), [0; 0]);
}

#[test]
fn empty_selection_prints_a_message_instead_of_a_table() {
    let dir = generate_abc();
    let [list, search] = ["log", "log search"]
        .map(|name| run_line(dir.path(), &format!("{name} raft-state/a --block 999999")));
    assert_eq!(list.exit_code(), 0, "{list}");
    assert_eq!(list.stdout, "");
    assert_ne!(list.stderr, "");
    assert_eq!(list.stderr, search.stderr);
}

#[test]
fn row_of_a_block_fits_80_columns_on_a_long_chain() {
    /// The offset of the block number in `V3_PAYLOAD`, after the parent beacon block root.
    const NUMBER_OFFSET: usize = 32 + 404;
    let dir = generate_abc();
    let payload = patched(V3_PAYLOAD, NUMBER_OFFSET, &123_456_789_u64.to_le_bytes());
    let log = dir.path().join("raft-state/a").join(LOG_FILE);
    append_log_entry(&log, 987_654_321, 1005, LogType::Command, Some(&payload));

    let table = run_line(dir.path(), "log raft-state/a 987654321").stdout;
    assert!(table.contains("123456789"), "{table}");
    assert!(table.lines().all(|row| row.len() <= 80), "{table}");
}

#[test]
fn entries_without_a_valid_block_are_described() {
    let cluster = used_cluster([3, 3, 3]);
    let [log_a, log_b] = ["a", "b"].map(|id| cluster.path().join(id).join(LOG_FILE));
    append_log_entry(&log_a, 5, 2, LogType::Command, Some(V3_PAYLOAD));
    append_log_entry(&log_a, 6, 2, LogType::Command, Some(b"no block"));
    append_log_entry(&log_a, 7, 2, LogType::Barrier, None);

    // Store the same entry on server b with a longer MessagePack map header.
    let mut value = Vec::new();
    let appended_at = AppendedAt::from_unix(1_700_000_002, 0);
    let log = Log {
        appended_at,
        ..Log::new(Index(2), Term(2), LogType::Noop, None)
    };
    encode_log(&log, &mut value);
    assert_eq!(value[0], 0x86, "a fixmap of six fields");
    let map16_of_six_fields: [u8; 3] = [0xde, 0, 6];
    put_store_value(
        &log_b,
        LOGS_BUCKET,
        &Index(2).to_key(),
        &[&map16_of_six_fields[..], &value[1..]].concat(),
    );

    let lines = [
        "log --state-dir a 5.. --payload",
        "log --state-dir a 5.. --payload --format json",
        "log search --state-dir a --type barrier",
        "log diff a b",
    ];
    assert_snapshot!(transcript(cluster.path(), &lines));
}
