//! `log cut`: what is left of the log, and what is refused.

use std::fs::{self, File};

use op_conductor_init::bolt::Reader;
use op_conductor_init::raft::{CONF_BUCKET, Index, LOGS_BUCKET, LogType};
use op_conductor_init::state::entries::Entries;

use crate::common::state::{append, cluster, run, tree};
use crate::common::temp_dir;

#[test]
fn the_entries_up_to_the_last_one_to_keep_stay_as_they_are() {
    let dir = temp_dir();
    let server = cluster(dir.path()).join("a");
    let log = server.join("raft-log.db");
    (3..10).for_each(|index| append(&log, index, 7, LogType::Noop, None));
    let entries = || {
        let (mut entries, mut found) = (Entries::open(&server, Index(0)).unwrap(), Vec::new());
        while let Some((index, bytes)) = entries.next_bytes().unwrap() {
            found.push((index, bytes.to_vec()));
        }
        found
    };
    let (all, before) = (entries(), tree(&server));
    assert_eq!(all.len(), 9);
    let cut = [
        "log",
        "cut",
        "--state-dir",
        server.to_str().unwrap(),
        "--after",
        "5",
    ];
    let (code, stdout, stderr) = run(&cut);
    assert!(
        code == 1 && (stdout + &stderr).contains("CUT-001"),
        "they may be committed"
    );
    assert!(tree(&server) == before);
    let (code, stdout, stderr) = run(&[&cut[..], &["--allow", "CUT-001"]].concat());
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert_eq!(entries(), all[..5]);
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
