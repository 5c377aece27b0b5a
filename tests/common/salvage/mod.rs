//! Fixtures for `salvage`: stores with a known history, ways to corrupt them, and checks of the
//! result.

mod corruption;
pub(crate) mod history;
mod invariants;

use std::fs;
use std::path::Path;
use std::time::Duration;

pub(crate) use corruption::{CORRUPTION_KINDS, corrupt_file};
pub(crate) use history::{EntriesByIndex, LogHistory, StableHistory};
pub(crate) use invariants::{SalvageCase, check_salvage_result};
use op_conductor_init::bolt::{self, Reader};
use op_conductor_init::raft::codec::decode_log;
use op_conductor_init::raft::{Index, LOGS_BUCKET};
use op_conductor_init::salvage::{Destination, Salvaged, WhichLog, salvage};

/// How long `salvage` waits for a lock. A process that another test spawns briefly inherits this
/// test's file descriptors, and with them the locks.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);

/// Writes the two stores to `dir`/state/a, salvages them to `dir`/out/a, and returns the report and
/// the entries of the new log. Asserts that the new stores are valid and the input is unchanged.
pub(crate) fn run_salvage(dir: &Path, log: &[u8], stable: &[u8]) -> (Salvaged, EntriesByIndex) {
    let server_dir = dir.join("state/a");
    let log_path = server_dir.join("raft-log.db");
    let stable_path = server_dir.join("raft-stable.db");
    let output_dir = dir.join("out");
    fs::create_dir_all(&server_dir).unwrap();
    let _ = fs::remove_dir_all(&output_dir);
    fs::write(&log_path, log).unwrap();
    fs::write(&stable_path, stable).unwrap();

    let report = salvage(
        &server_dir,
        WhichLog::Newest,
        Destination::Directory(&output_dir),
        LOCK_TIMEOUT,
        &(),
    )
    .unwrap();

    let entries = decode_entries(&read_valid_store(&output_dir.join("a/raft-log.db")));
    read_valid_store(&output_dir.join("a/raft-stable.db"));
    assert!(
        fs::read(log_path).unwrap() == log,
        "salvage changed the input log store"
    );
    assert!(
        fs::read(stable_path).unwrap() == stable,
        "salvage changed the input stable store"
    );
    (report, entries)
}

/// Reads a bolt file, and asserts that the integrity check finds no problem in it.
fn read_valid_store(path: &Path) -> Vec<u8> {
    let bytes = fs::read(path).unwrap();
    assert_eq!(bolt::check(&bytes[..]).unwrap().problems, []);
    bytes
}

/// Returns the entries of a log store, and asserts that each is stored under its own index.
fn decode_entries(store: &[u8]) -> EntriesByIndex {
    let reader = Reader::open(store).unwrap();
    let bucket = reader.bucket(LOGS_BUCKET).unwrap().unwrap();
    let mut cursor = bucket.cursor();

    let mut entries = EntriesByIndex::new();
    while let Some(pair) = cursor.next().unwrap() {
        let log = decode_log(pair.value).unwrap();
        assert_eq!(Index::from_key(pair.key).unwrap(), log.index);
        entries.insert(log.index.0, (log.term.0, pair.value.to_vec()));
    }
    entries
}

/// Returns one line for each range of salvaged entries, with its indexes and its origin.
pub(crate) fn describe_entry_ranges(report: &Salvaged) -> impl Iterator<Item = String> {
    report.entries.iter().map(|range| {
        format!(
            "{}..{} {:?}",
            range.first_index, range.last_index, range.origin
        )
    })
}

/// Returns the salvaged ranges and the findings as text, for snapshots and failure messages.
pub(crate) fn describe_salvage(report: &Salvaged) -> String {
    let mut lines: Vec<String> = describe_entry_ranges(report).collect();
    for finding in &report.possible_losses {
        lines.push(format!(
            "  {} {} {}",
            finding.id, finding.place, finding.message
        ));
    }
    lines.join("\n")
}
