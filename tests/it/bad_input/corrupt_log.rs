//! Commands that read or rewrite a log never report success after they missed entries.

use std::fs;
use std::path::PathBuf;

use op_conductor_init::raft::LOGS_BUCKET;
use tempfile::TempDir;

use crate::common::command::run_in;
use crate::common::log_corruption::{LogPage, lower_element_count, noop_entry, write_log};
use crate::common::output::RunOutput;
use crate::common::state::{add_snapshot, create_test_cluster, put_store_value, read_file_tree};
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;
use crate::fixtures::verify_report::{finding_labels, verify_json};

const READERS: [&str; 6] = [
    "log state/a",
    "log export state/a",
    "log stats state/a",
    "log search state/a --type barrier",
    "log diff state/a state/b",
    "log diff state/b state/a",
];

const REWRITERS: [&str; 3] = [
    "compact state/a --in-place --discard-replaced",
    "compact state/a --output-dir copy",
    "log cut state/a --after 90 --allow CUT-001",
];

/// Server `a`, whose log a test corrupts, and server `b`, which has entries 1 to 100.
struct Servers {
    dir: TempDir,
}

impl Servers {
    fn new(indexes: impl IntoIterator<Item = u64>) -> Servers {
        Servers::with_entries(indexes.into_iter().map(|index| (index, noop_entry(index))))
    }

    fn with_entries(entries: impl IntoIterator<Item = (u64, Vec<u8>)>) -> Servers {
        let dir = temp_dir();
        let state = create_test_cluster(dir.path());
        write_log(&state.join("a/raft-log.db"), entries);
        write_log(
            &state.join("b/raft-log.db"),
            (1..=100).map(|index| (index, noop_entry(index))),
        );
        Servers { dir }
    }

    fn with_gap() -> Servers {
        Servers::new((1..=10).chain(31..=100))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join("state/a").join(name)
    }

    /// Runs a command, and asserts its exit status.
    #[track_caller]
    fn expect(&self, status: i32, command: &str) -> RunOutput {
        run_line(self.dir.path(), command).expect_exit(status)
    }

    #[track_caller]
    fn expect_rewrites_refused(&self) {
        let before = read_file_tree(&self.dir.path().join("state"));
        for command in REWRITERS {
            self.expect(1, command);
            assert!(
                read_file_tree(&self.dir.path().join("state")) == before,
                "{command} changed the state"
            );
        }
        assert!(!self.dir.path().join("copy/a").exists());
    }
}

#[test]
fn readers_fail_when_a_page_hides_entries() {
    for page in [LogPage::FirstLeaf, LogPage::LastLeaf, LogPage::Branch] {
        let servers = Servers::new(1..=100);
        assert_eq!(
            servers
                .expect(0, "log export state/a")
                .stdout
                .lines()
                .count(),
            100
        );
        lower_element_count(&servers.path("raft-log.db"), page);
        for command in READERS {
            servers.expect(2, command);
        }
    }
}

#[test]
fn rewrites_are_refused_when_a_page_hides_entries() {
    for page in [LogPage::FirstLeaf, LogPage::LastLeaf, LogPage::Branch] {
        let servers = Servers::new(1..=100);
        lower_element_count(&servers.path("raft-log.db"), page);
        servers.expect_rewrites_refused();
    }
}

#[test]
fn verify_and_backup_notice_a_hidden_last_entry() {
    let servers = Servers::new(1..=100);
    lower_element_count(&servers.path("raft-log.db"), LogPage::LastLeaf);
    let report = verify_json(servers.dir.path(), "state/a", &[]).json();
    assert!(
        finding_labels(&report, "error").contains(&"BOLT-029 a".to_owned()),
        "{report:#}"
    );
    servers.expect(1, "backup state/a backups");
}

#[test]
fn range_that_was_read_completely_succeeds_in_a_corrupt_log() {
    let servers = Servers::new(1..=100);
    lower_element_count(&servers.path("raft-log.db"), LogPage::Branch);
    assert_eq!(
        servers
            .expect(0, "log export state/a 5..20")
            .stdout
            .lines()
            .count(),
        16
    );
    servers.expect(0, "log state/a 5..20");
    servers.expect(0, "log search state/a --index 7");
    servers.expect(0, "log search state/a --type noop --most 3");
    servers.expect(2, "log export state/a 5..100");
    servers.expect(2, "log state/a ~3");
}

#[test]
fn range_that_ends_or_starts_in_a_gap_is_incomplete() {
    let servers = Servers::with_gap();
    for range in ["5..20", "20..40", "15"] {
        servers.expect(2, &format!("log export state/a {range}"));
    }

    servers.expect(0, "log export state/a ..10");
    servers.expect(0, "log export state/a 31..");
}

#[test]
fn gap_that_a_snapshot_covers_is_normal() {
    let servers = Servers::with_gap();
    add_snapshot(&servers.path(""), 30, 2);
    for command in [
        "log state/a",
        "log export state/a",
        "log stats state/a",
        "log diff state/a state/b",
    ] {
        servers.expect(0, command);
    }

    servers.expect(1, "log search state/a --type barrier");
    for command in REWRITERS {
        servers.expect(0, command);
    }
}

#[test]
fn snapshot_that_is_too_old_or_corrupt_covers_no_gap() {
    let too_old = Servers::with_gap();
    add_snapshot(&too_old.path(""), 29, 2);
    too_old.expect_rewrites_refused();

    let corrupt = Servers::with_gap();
    add_snapshot(&corrupt.path(""), 30, 2);
    fs::write(corrupt.path("snapshots/2-30-1/state.bin"), "changed").unwrap();
    corrupt.expect_rewrites_refused();
    corrupt.expect(2, "log export state/a");
}

#[test]
fn cut_may_remove_a_gap_but_not_keep_a_part_of_it() {
    let servers = Servers::with_gap();
    servers.expect(1, "log cut state/a --after 11 --allow CUT-001");
    servers.expect(0, "log cut state/a --after 10 --allow CUT-001");
    assert_eq!(
        servers
            .expect(0, "log export state/a")
            .stdout
            .lines()
            .count(),
        10
    );
}

#[test]
fn undecodable_entry_blocks_no_rewrite_and_no_range_before_it() {
    let servers = Servers::with_entries((1..=100).map(|index| {
        (
            index,
            if index == 50 {
                vec![0xc1]
            } else {
                noop_entry(index)
            },
        )
    }));
    for command in REWRITERS {
        servers.expect(0, command);
    }

    servers.expect(0, "log export state/a ..49");
    servers.expect(2, "log export state/a");
}

#[test]
fn entry_that_claims_a_later_index_does_not_end_the_output() {
    let servers = Servers::with_entries(
        (1..=100).map(|index| (index, noop_entry(if index == 50 { 5000 } else { index }))),
    );
    assert_eq!(
        servers
            .expect(0, "log state/a 1..100 --format json")
            .stdout
            .lines()
            .count(),
        100
    );
    servers.expect(2, "log export state/a 1..100");
}

#[test]
fn export_fails_on_an_entry_whose_key_is_not_an_index() {
    let servers = Servers::new(1..=100);
    put_store_value(
        &servers.path("raft-log.db"),
        LOGS_BUCKET,
        b"short",
        &noop_entry(101),
    );
    servers.expect(2, "log export state/a");
}

#[test]
fn cut_refuses_a_copy_that_differs_from_the_original() {
    let servers = Servers::new(1..=100);

    // The copy does not keep the flag that marks an element as a nested bucket.
    let log = servers.path("raft-log.db");
    let mut value = vec![0; 32];
    value[16 + 8] = 2;
    put_store_value(&log, b"conf", b"nested", &[value, vec![0; 2000]].concat());
    let mut bytes = fs::read(&log).unwrap();
    let key = bytes
        .windows(6)
        .position(|window| window == b"nested")
        .unwrap();
    bytes[key - 16] = 1;
    fs::write(&log, &bytes).unwrap();

    servers.expect(2, "log cut state/a --after 90 --allow CUT-001");
    assert!(fs::read(&log).unwrap() == bytes);
}

/// A log that fits in one leaf page must not look empty when the page's element count is corrupted
/// to zero.
#[test]
fn only_leaf_with_a_count_of_zero_is_corrupt() {
    const ENTRY_COUNT: u64 = 4;
    let dir = temp_dir();
    let log = create_test_cluster(dir.path()).join("a/raft-log.db");
    write_log(
        &log,
        (1..=ENTRY_COUNT).map(|index| (index, noop_entry(index))),
    );
    for _ in 0..ENTRY_COUNT {
        lower_element_count(&log, LogPage::FirstLeaf);
    }

    let corrupt_bytes = fs::read(&log).unwrap();

    let report = verify_json(dir.path(), "state/a", &[]).json();
    assert!(
        finding_labels(&report, "error").contains(&"BOLT-029 a".to_owned()),
        "{report:#}"
    );
    for command in [
        "log export state/a",
        "backup state/a backups",
        "compact state/a --in-place --discard-replaced",
    ] {
        let output = run_in(dir.path(), &command.split(' ').collect::<Vec<_>>());
        assert_ne!(output.exit_code(), 0, "{command}: {output}");
    }

    assert_eq!(fs::read(&log).unwrap(), corrupt_bytes);
}
