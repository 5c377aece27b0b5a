//! Which entries `log cut` keeps, and when it refuses to cut.

use std::fs::{self, File};
use std::path::Path;

use op_conductor_init::bolt::Reader;
use op_conductor_init::raft::{CONF_BUCKET, Index, LOGS_BUCKET, LogType};
use op_conductor_init::state::entries::Entries;

use super::finding_ids::CUT_MAY_LOSE_COMMITS;
use crate::common::command::run;
use crate::common::state::{append_log_entry, create_test_cluster, read_file_tree};
use crate::common::temp_dir;

/// Reads the index and the encoded bytes of every entry in the log of a server.
fn read_entries(server: &Path) -> Vec<(Index, Vec<u8>)> {
    let mut reader = Entries::open(server, Index(0)).unwrap();
    let mut entries = Vec::new();
    while let Some((index, bytes)) = reader.next_bytes().unwrap() {
        entries.push((index, bytes.to_vec()));
    }
    entries
}

#[test]
fn cut_needs_an_override_and_keeps_earlier_entries_unchanged() {
    let dir = temp_dir();
    let server = create_test_cluster(dir.path()).join("a");
    let log = server.join("raft-log.db");
    for index in 3..10 {
        append_log_entry(&log, index, 7, LogType::Noop, None);
    }

    let all = read_entries(&server);
    let before = read_file_tree(&server);
    assert_eq!(all.len(), 9);
    let cut = [
        "log",
        "cut",
        "--state-dir",
        server.to_str().unwrap(),
        "--after",
        "5",
    ];

    // The cut is refused, because the later entries may be committed.
    let output = run(&cut).expect_exit(1);
    assert!(output.text().contains(CUT_MAY_LOSE_COMMITS));
    assert!(read_file_tree(&server) == before);

    // If it is allowed, the result is a valid log, and the stable store is unchanged.
    run(&[&cut[..], &["--allow", CUT_MAY_LOSE_COMMITS]].concat()).expect_exit(0);
    assert_eq!(read_entries(&server), all[..5]);
    let reader = Reader::open(File::open(&log).unwrap()).unwrap();
    assert_eq!(reader.check().unwrap().problems, []);
    assert!(
        [LOGS_BUCKET, CONF_BUCKET]
            .iter()
            .all(|name| reader.bucket(name).unwrap().is_some())
    );
    assert_eq!(
        fs::read(server.join("raft-stable.db")).unwrap(),
        before["raft-stable.db"]
    );
}
