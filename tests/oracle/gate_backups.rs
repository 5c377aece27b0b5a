//! Tests `gate` on backups that each hold one server, as the supplied deployments make them.

use std::fs;
use std::path::{Path, PathBuf};

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::LogType;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::command::run_in;
use crate::common::output::RunOutput;
use crate::common::state::{
    V3_PAYLOAD, add_snapshot, append_log_entry, create_test_cluster, generate_file_tree,
    write_file_tree,
};
use crate::common::temp_dir;
use crate::gate::{parse_report, run_gate, run_gate_without_docker};

/// The current term of the generated servers.
const TERM: u64 = 1004;

/// The servers a, b and c, and the directory that collects their backups.
struct Hosts {
    dir: TempDir,
}

impl Hosts {
    /// Returns generated servers, with a as the initial leader and block 100 as the unsafe head.
    fn new() -> Hosts {
        let dir = temp_dir();
        create_test_cluster(dir.path());
        Hosts { dir }
    }

    /// Returns servers that have the initial leader's log, which ends with its first own entry, 4.
    fn after_first_election() -> Hosts {
        let hosts = Hosts::new();
        append_log_entry(&hosts.log("a"), 4, TERM, LogType::Noop, None);
        for id in ["b", "c"] {
            fs::copy(hosts.log("a"), hosts.log(id)).unwrap();
        }
        hosts
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn log(&self, id: &str) -> PathBuf {
        self.path(&format!("state/{id}/raft-log.db"))
    }

    /// Appends `count` blocks after block 100 to the log of one server.
    fn append_blocks(&self, id: &str, count: u64) {
        let mut block = Envelope::decode(V3_PAYLOAD).unwrap();
        for index in 5..5 + count {
            block = block.child().unwrap();
            let data = block.encode();
            append_log_entry(&self.log(id), index, TERM, LogType::Command, Some(&data));
        }
    }

    /// Backs up `source`, and returns the path of the backup.
    fn back_up(&self, source: &str, flags: &[&str]) -> PathBuf {
        let backups = self.path("backups");
        let args = [
            &["backup", source, backups.to_str().unwrap(), "--json"],
            flags,
        ]
        .concat();
        let report = run_in(self.dir.path(), &args).expect_exit(0).json();
        PathBuf::from(report["backup"].as_str().unwrap())
    }
}

/// Runs `gate` without Docker, so that it only checks the state.
fn check_state(path: &Path) -> RunOutput {
    run_gate_without_docker(&[path.to_str().unwrap(), "--json"])
}

/// Asserts that `gate` would start three servers without a finding, and returns its report.
fn expect_bootable(path: &Path) -> Value {
    let report = parse_report(&check_state(path));
    assert_eq!(report["started"], json!(["a", "b", "c"]));
    let state_check = &report["targets"][0]["checks"][0];
    assert_eq!(state_check["detail"], "no errors or warnings", "{report:#}");
    report
}

#[test]
fn release_runs_on_the_most_advanced_of_backups_from_different_times() {
    let hosts = Hosts::after_first_election();
    hosts.back_up("state/a", &["--archive"]);
    add_snapshot(&hosts.path("state/b"), 4, TERM);
    hosts.append_blocks("b", 3);
    let most_advanced = hosts.back_up("state/b", &["--archive"]);
    hosts.append_blocks("c", 1);
    hosts.back_up("state/c", &["--archive"]);

    let backups = hosts.path("backups");
    let report = expect_bootable(&backups);
    assert_eq!(report["unsafe_head"]["number"], 103);
    assert_eq!(
        report["built_from"],
        json!({"backup": most_advanced, "method": "copied", "server": "b"})
    );
    let output = run_gate(&[backups.to_str().unwrap(), "--checks=none"])
        .expect_exit(0)
        .expect_in_stdout("a copy of the state of b");
    assert!(output.stdout.starts_with("OK: "), "{output}");
}

/// No server of a real cluster can have received a snapshot that no other server took.
#[test]
fn copies_of_a_received_snapshot_are_not_blamed_on_the_release() {
    let hosts = Hosts::after_first_election();
    add_snapshot(&hosts.path("state/b"), 50, TERM);
    let backup = hosts.back_up("state/b", &["--archive"]);
    run_gate(&[backup.to_str().unwrap(), "--checks=none"]).expect_exit(0);
}

#[test]
fn backup_of_one_server_is_enough_but_its_state_directory_is_not() {
    for flags in [&["--archive"][..], &[]] {
        let hosts = Hosts::after_first_election();
        let backup = hosts.back_up("state/c", flags);
        for path in [backup, hosts.path("backups")] {
            assert_eq!(expect_bootable(&path)["built_from"]["server"], "c");
        }
        check_state(&hosts.path("state/c"))
            .expect_exit(1)
            .expect_in_stdout("found state for 1 of 3 voters");
    }
}

#[test]
fn unused_state_of_a_follower_is_generated_again() {
    let hosts = Hosts::new();
    for (server, method) in [("state/a", "copied"), ("state/b", "generated")] {
        let report = expect_bootable(&hosts.back_up(server, &[]));
        assert_eq!(report["built_from"]["method"], method);
        assert_eq!(report["unsafe_head"]["number"], 100);
    }
}

#[test]
fn older_backup_with_a_quorum_is_tested_unchanged_until_a_hard_fork() {
    let hosts = Hosts::after_first_election();
    let complete = hosts.back_up("state", &[]);
    hosts.back_up("state/a", &[]);
    assert_eq!(
        expect_bootable(&hosts.path("backups"))["built_from"],
        json!({"backup": complete, "method": "unchanged"})
    );

    let block = include_bytes!("../vectors/payload/v4.ssz");
    append_log_entry(&hosts.log("a"), 5, TERM, LogType::Command, Some(block));
    hosts.back_up("state/a", &[]);
    let report = expect_bootable(&hosts.path("backups"));
    assert_eq!(report["unsafe_head"]["version"], "V4");
}

#[test]
fn older_backup_with_a_quorum_does_not_hide_an_undecodable_block() {
    let hosts = Hosts::after_first_election();
    hosts.back_up("state", &[]);
    append_log_entry(&hosts.log("a"), 5, TERM, LogType::Command, Some(b"unknown"));
    hosts.back_up("state/a", &[]);

    let report = parse_report(&check_state(&hosts.path("backups")));
    assert_eq!(report["targets"][0]["checks"][0]["outcome"], "unknown");
}

#[test]
fn later_block_counts_more_than_the_term_of_an_earlier_generation() {
    let hosts = Hosts::after_first_election();
    hosts.back_up("state/c", &[]);
    let head = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/payload/v4.ssz");
    let generated_again = generate_file_tree(&["--unsafe-head", head]);
    write_file_tree(&hosts.path("new"), &generated_again);
    hosts.back_up("new/a", &[]);

    let report = expect_bootable(&hosts.path("backups"));
    assert_eq!(report["built_from"]["server"], "a");
}

#[test]
fn corrupt_server_is_not_replaced() {
    let hosts = Hosts::after_first_election();
    hosts.back_up("state/a", &[]);
    let corrupt = hosts.back_up("state/a", &[]);
    fs::write(corrupt.join("a/raft-log.db"), "garbage").unwrap();
    hosts.append_blocks("b", 1);
    hosts.back_up("state/b", &[]);

    check_state(&hosts.path("backups"))
        .expect_exit(1)
        .expect_in_stdout(corrupt.to_str().unwrap());
}

#[test]
fn empty_archive_counts_until_its_server_has_a_later_backup() {
    let hosts = Hosts::after_first_election();
    hosts.back_up("state/a", &["--archive"]);
    let empty = "raft-backup-20200101-000000-b.tar.zst";
    fs::write(hosts.path("backups").join(empty), "").unwrap();
    check_state(&hosts.path("backups"))
        .expect_exit(1)
        .expect_in_stdout(empty);

    hosts.back_up("state/b", &["--archive"]);
    expect_bootable(&hosts.path("backups"));
}
