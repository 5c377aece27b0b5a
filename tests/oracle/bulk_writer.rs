//! Tests that real raft-boltdb and bbolt can check, read, append to and delete from the files that
//! `BulkWriter` writes.

#[path = "../../examples/make-log.rs"]
#[allow(
    dead_code,
    unreachable_pub,
    reason = "its command line is not used here"
)]
mod make_log;

use std::fs::{self, File};
use std::path::Path;
use std::process::Command;

use clap::Parser;
use op_conductor_init::bolt::{BulkWriter, check};
use op_conductor_init::raft::codec::encode_log;
use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM, Index, LOGS_BUCKET, Log, LogType, Term};
use op_conductor_init::state::entries::Entries;
use serde_json::Value;

use crate::common::{SplitMix, env_number, oracle_path};

/// Starts a new bolt file at `path`.
fn create_writer(path: &Path, page_size: usize) -> BulkWriter<File> {
    let file = File::options()
        .read(true)
        .write(true)
        .create_new(true)
        .open(path)
        .unwrap();
    BulkWriter::new(file, page_size).unwrap()
}

/// Writes both stores of a server. The log starts at index 1, and has one entry of random data for
/// each length in `data_lens`.
fn write_stores(
    directory: &Path,
    page_size: usize,
    data_lens: impl Iterator<Item = usize>,
    random: &mut SplitMix,
) {
    fs::create_dir(directory).unwrap();

    let mut writer = create_writer(&directory.join("raft-log.db"), page_size);
    let mut logs = writer.bucket(LOGS_BUCKET, 0).unwrap();
    let mut encoded = Vec::new();
    for (index, len) in (1..).zip(data_lens) {
        let log = Log::new(
            Index(index),
            Term(1),
            LogType::Command,
            Some(random.bytes(len).into()),
        );
        encoded.clear();
        encode_log(&log, &mut encoded);
        logs.push(&index.to_be_bytes(), &encoded).unwrap();
    }
    logs.finish().unwrap();
    writer.bucket(CONF_BUCKET, 0).unwrap().finish().unwrap();
    writer.finish().unwrap();

    let mut writer = create_writer(&directory.join("raft-stable.db"), page_size);
    let mut conf = writer.bucket(CONF_BUCKET, 0).unwrap();
    conf.push(CURRENT_TERM.as_bytes(), &1_u64.to_be_bytes())
        .unwrap();
    conf.finish().unwrap();
    writer.bucket(LOGS_BUCKET, 0).unwrap().finish().unwrap();
    writer.finish().unwrap();
}

/// Asserts that both stores pass our consistency check and the checks of two versions of bbolt.
fn assert_stores_are_valid(directory: &Path) {
    for name in ["raft-log.db", "raft-stable.db"] {
        let file = directory.join(name);
        for version in ["1.7.3", "1.8.0"] {
            let output = Command::new(oracle_path(version))
                .args(["check", "--time-limit", "120s"])
                .arg(&file)
                .output()
                .unwrap();
            assert!(
                output.status.success(),
                "bbolt of raft {version}: {}",
                String::from_utf8_lossy(&output.stdout)
            );
        }
        assert_eq!(check(File::open(&file).unwrap()).unwrap().problems, []);
    }
}

/// Runs the oracle's `subcommand` on `directory`, asserts that it succeeds, and returns its stdout.
fn run_oracle(subcommand: &[&str], directory: &Path) -> Vec<u8> {
    let output = Command::new(oracle_path("1.7.3"))
        .args(subcommand)
        .arg("--dir")
        .arg(directory)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    output.stdout
}

/// Returns the index and the data length of each log entry, as raft-boltdb reads them.
fn read_entries_with_go(directory: &Path) -> Vec<(u64, usize)> {
    let stores: Value = serde_json::from_slice(&run_oracle(&["read"], directory)).unwrap();
    // Go encodes an empty list as null.
    let Some(entries) = stores["log"]["entries"].as_array() else {
        return Vec::new();
    };
    entries
        .iter()
        .map(|entry| {
            let data_len = entry["data"].as_str().map_or(0, |hex| hex.len() / 2);
            (entry["index"].as_u64().unwrap(), data_len)
        })
        .collect()
}

/// Returns the index and the data length of each log entry, as this crate reads them.
fn read_entries_with_rust(directory: &Path) -> Vec<(u64, usize)> {
    let mut reader = Entries::open(directory, Index(0)).unwrap();
    let mut entries = Vec::new();
    while let Some(log) = reader.next_log().unwrap() {
        entries.push((log.index.0, log.data.unwrap_or_default().len()));
    }
    entries
}

/// Makes raft-boltdb append entries and delete the oldest ones for one second.
fn modify_log_with_go(directory: &Path) {
    run_oracle(
        &[
            "hammer",
            "--run-for",
            "1s",
            "--interval",
            "0",
            "--batch",
            "20",
            "--truncate-front",
            "300",
        ],
        directory,
    );
}

#[test]
fn raft_boltdb_reads_and_modifies_random_logs() {
    let dir = tempfile::tempdir().unwrap();
    let mut random = SplitMix(env_number("BULK_SEED", 1));
    for case in 0..env_number("BULK_COUNT", 24) {
        let page_size = 1024 << random.below(7);
        let entry_count = random.skewed(3_000);
        let max_len = if entry_count > 100 { 2_000 } else { 300_000 };
        let data_lens: Vec<usize> = (0..entry_count).map(|_| random.skewed(max_len)).collect();
        let directory = dir.path().join(case.to_string());
        write_stores(
            &directory,
            page_size,
            data_lens.iter().copied(),
            &mut random,
        );
        assert_stores_are_valid(&directory);

        let expected: Vec<(u64, usize)> = (1..).zip(data_lens).collect();
        assert_eq!(read_entries_with_rust(&directory), expected, "case {case}");
        assert_eq!(read_entries_with_go(&directory), expected, "case {case}");

        modify_log_with_go(&directory);
        assert_stores_are_valid(&directory);
        fs::remove_dir_all(&directory).unwrap();
    }
}

/// Set `BULK_ENTRIES=2000000` for the full-size run.
#[test]
fn long_log_stays_valid_after_raft_boltdb_modifies_it() {
    let dir = tempfile::tempdir().unwrap();
    let directory = dir.path().join("a");
    let entry_count = usize::try_from(env_number("BULK_ENTRIES", 100_000)).unwrap();
    write_stores(
        &directory,
        4096,
        std::iter::repeat_n(64, entry_count),
        &mut SplitMix(3),
    );
    assert_stores_are_valid(&directory);

    modify_log_with_go(&directory);
    assert_stores_are_valid(&directory);
}

#[test]
fn raft_boltdb_reads_huge_entries() {
    let dir = tempfile::tempdir().unwrap();
    let directory = dir.path().join("a");
    let huge_len = usize::try_from(env_number("BULK_HUGE_MIB", 24)).unwrap() << 20;
    let data_lens = [10, huge_len, 0, 5 << 20, 20];
    write_stores(&directory, 4096, data_lens.into_iter(), &mut SplitMix(4));

    assert_stores_are_valid(&directory);
    assert_eq!(
        read_entries_with_go(&directory),
        (1..).zip(data_lens).collect::<Vec<_>>()
    );
}

#[test]
fn raft_applies_every_entry_of_the_make_log_example() {
    let dir = tempfile::tempdir().unwrap();
    let directory = dir.path().join("a");
    let entry_count = 3_000;
    let args = [
        "make-log",
        &entry_count.to_string(),
        "700",
        directory.to_str().unwrap(),
    ]
    .map(str::to_owned);
    make_log::write_server(&make_log::Options::parse_from(args)).unwrap();
    assert_stores_are_valid(&directory);

    let node_args = [
        "node",
        "--id",
        "a",
        "--bind",
        "127.0.0.1:0",
        "--run-for",
        "3s",
        "--heartbeat-timeout",
        "100ms",
        "--election-timeout",
        "100ms",
        "--lease-timeout",
        "100ms",
    ];
    let stdout = String::from_utf8(run_oracle(&node_args, dir.path())).unwrap();

    let events: Vec<Value> = stdout
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let applied_count = events
        .iter()
        .filter(|event| event["event"] == "applied")
        .count();
    assert_eq!(applied_count, entry_count, "{:?}", events.last());
}
