//! A log that fits in one leaf page must not look empty when the page's element count is corrupted to zero.

use std::fs;

use crate::cases::{ids, verify};
use crate::common::corruption::{LogPage, lower_element_count, noop_entry, write_log};
use crate::common::state::{cluster, run_in};
use crate::common::temp_dir;

#[test]
fn only_leaf_with_a_count_of_zero_is_corrupt() {
    const ENTRY_COUNT: u64 = 4;
    let dir = temp_dir();
    let log = cluster(dir.path()).join("a/raft-log.db");
    write_log(
        &log,
        (1..=ENTRY_COUNT).map(|index| (index, noop_entry(index))),
    );
    for _ in 0..ENTRY_COUNT {
        lower_element_count(&log, LogPage::FirstLeaf);
    }
    let corrupt_bytes = fs::read(&log).unwrap();

    let (_, report) = verify(dir.path(), "state/a", &[]);
    assert!(
        ids(&report, "error").contains(&"BOLT-029 a".to_owned()),
        "{report:#}"
    );
    for command in [
        "log export state/a",
        "backup state/a backups",
        "compact state/a --in-place --discard-replaced",
    ] {
        let (status, _, stderr) = run_in(dir.path(), &command.split(' ').collect::<Vec<_>>());
        assert_ne!(status, 0, "{command}: {stderr}");
    }
    assert_eq!(fs::read(&log).unwrap(), corrupt_bytes);
}
