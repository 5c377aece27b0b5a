//! Tests that the bytes of a log store reveal its writer: this tool's bulk writer, or raft-boltdb
//! v1 or v2 on one of three versions of bolt.

use std::fs::{self, File};
use std::path::Path;

use op_conductor_init::bolt::BulkWriter;
use op_conductor_init::raft::{CONF_BUCKET, EntryForm, LOGS_BUCKET};
use op_conductor_init::state::{CheckLevel, Node, PageWriter, StateDir};
use serde_json::json;

use crate::common::query_oracle;
use crate::common::state::create_test_cluster;

/// The msgpack encoding that raft-boltdb uses for an entry's timestamp.
#[derive(Clone, Copy, PartialEq)]
enum TimeFormat {
    Old,
    New,
}

/// Returns the detected writer of a server's log store, and the number of entries in each encoding.
fn detect_writer(server_dir: &Path) -> (Option<PageWriter>, Vec<(EntryForm, u64)>) {
    let node = Node::read(StateDir::new(server_dir), CheckLevel::Content, &mut |_| {}).unwrap();
    (node.log_store.writer, node.log.forms.into_iter().collect())
}

/// Makes the oracle for `raft_version` write two log entries and a term.
fn write_with_go(server_dir: &Path, raft_version: &str, time_format: TimeFormat) {
    let log = [(1, "0001-01-01T00:00:00Z"), (2, "2026-01-02T03:04:05.6Z")].map(|(index, appended_at)| {
        json!({"index": index, "term": 1, "type": 1, "data": "00ff", "extensions": null, "appended_at": appended_at})
    });
    let node =
        json!({"dir": server_dir, "log": log, "stable": [{"key": "CurrentTerm", "uint64": 1}]});
    let request =
        json!({"no_sync": true, "new_time": time_format == TimeFormat::New, "nodes": [node]});
    query_oracle(&["write"], raft_version, &[request.to_string()]);
}

/// Creates `server_dir`, and writes an empty log store into it with the bulk writer.
fn write_packed_log(server_dir: &Path) {
    fs::create_dir(server_dir).unwrap();
    let file = File::options()
        .read(true)
        .write(true)
        .create_new(true)
        .open(server_dir.join("raft-log.db"))
        .unwrap();
    let mut writer = BulkWriter::new(file, 4096).unwrap();
    for name in [LOGS_BUCKET, CONF_BUCKET] {
        writer.bucket(name, 0).unwrap().finish().unwrap();
    }
    writer.finish().unwrap();
}

#[test]
fn page_writer_and_entry_encoding_are_detected() {
    let dir = tempfile::tempdir().unwrap();
    let transactions = Some(PageWriter::Transactions);

    // boltdb with raft-boltdb v1 is indistinguishable from bbolt with v2.
    for version in ["1.6.1", "1.7.1", "1.7.3", "1.8.0"] {
        let server_dir = dir.path().join(version);
        write_with_go(&server_dir, version, TimeFormat::Old);
        assert_eq!(
            detect_writer(&server_dir),
            (transactions, vec![(EntryForm::Usual, 2)]),
            "raft {version}"
        );
    }

    // The new time format is visible in the entries.
    let new_time = dir.path().join("new");
    write_with_go(&new_time, "1.8.0", TimeFormat::New);
    assert_eq!(
        detect_writer(&new_time),
        (transactions, vec![(EntryForm::NewTime, 2)])
    );

    // Generated state looks like state that Go wrote.
    assert_eq!(
        detect_writer(&create_test_cluster(dir.path()).join("a")),
        (transactions, vec![(EntryForm::Usual, 3)])
    );

    // The bulk writer is recognized only until a server opens the store and commits a transaction.
    let packed = dir.path().join("packed");
    write_packed_log(&packed);
    assert_eq!(detect_writer(&packed), (Some(PageWriter::Packed), vec![]));
    write_with_go(&packed, "1.7.3", TimeFormat::Old);
    assert_eq!(detect_writer(&packed).0, transactions);
}
