//! What wrote a store, by its bytes: raft-boltdb v1 and v2 over three versions of bolt, and this
//! tool.

use std::fs::{self, File};
use std::path::Path;

use op_conductor_init::bolt::BulkWriter;
use op_conductor_init::raft::{CONF_BUCKET, EntryForm, LOGS_BUCKET};
use op_conductor_init::state::{Depth, Node, PageWriter, StateDir};
use serde_json::json;

use crate::common::ask;
use crate::common::state::cluster;

/// Writer of the log's pages, and the forms of its entries.
fn written(dir: &Path) -> (Option<PageWriter>, Vec<(EntryForm, u64)>) {
    let node = Node::read(StateDir::new(dir), Depth::Content, &mut |_| {}).unwrap();
    (node.log_store.writer, node.log.forms.into_iter().collect())
}

fn write(dir: &Path, version: &str, new_time: bool) {
    let entry = |index: u64| {
        let appended_at = if index == 1 {
            "0001-01-01T00:00:00Z"
        } else {
            "2026-01-02T03:04:05.6Z"
        };
        json!({"index": index, "term": 1, "type": 1, "data": "00ff", "extensions": null, "appended_at": appended_at})
    };
    let node = json!({"dir": dir, "log": [entry(1), entry(2)], "stable": [{"key": "CurrentTerm", "uint64": 1}]});
    ask(
        &["write"],
        version,
        &[json!({"no_sync": true, "new_time": new_time, "nodes": [node]}).to_string()],
    );
}

#[test]
fn a_store_tells_its_writer_as_far_as_its_bytes_do() {
    let dir = tempfile::tempdir().unwrap();
    let by_transactions = Some(PageWriter::Transactions);
    // boltdb with raft-boltdb v1, and bbolt with v2, can't be told apart.
    for version in ["1.6.1", "1.7.1", "1.7.3", "1.8.0"] {
        let node = dir.path().join(version);
        write(&node, version, false);
        assert_eq!(
            written(&node),
            (by_transactions, vec![(EntryForm::Usual, 2)]),
            "raft {version}"
        );
    }
    let new_time = dir.path().join("new");
    write(&new_time, "1.8.0", true);
    assert_eq!(
        written(&new_time),
        (by_transactions, vec![(EntryForm::NewTime, 2)])
    );
    assert_eq!(
        written(&cluster(dir.path()).join("a")),
        (by_transactions, vec![(EntryForm::Usual, 3)])
    );

    let packed = dir.path().join("packed");
    fs::create_dir(&packed).unwrap();
    let file = File::options()
        .read(true)
        .write(true)
        .create_new(true)
        .open(packed.join("raft-log.db"))
        .unwrap();
    let mut writer = BulkWriter::new(file, 4096).unwrap();
    for name in [LOGS_BUCKET, CONF_BUCKET] {
        writer.bucket(name, 0).unwrap().finish().unwrap();
    }
    writer.finish().unwrap();
    assert_eq!(written(&packed), (Some(PageWriter::Packed), vec![]));
    // A node that opens it commits a transaction.
    write(&packed, "1.7.3", false);
    assert_eq!(written(&packed).0, by_transactions);
}
