//! `verify` on backups that each host has made of its own server, in a directory or by name.

use std::fs;
use std::path::{Path, PathBuf};

use op_conductor_init::raft::{LogType, Suffrage};
use tempfile::TempDir;

use super::findings::fixture::finding_ids;
use crate::backup::back_up;
use crate::common::output::RunOutput;
use crate::common::temp_dir;
use crate::fixtures::cluster::{
    ABC, Cluster, Entry, block_chain, identical_servers, members, members_with_suffrage, noops,
    three_blocks,
};
use crate::fixtures::command_line::run_line;

/// A directory `backups`, to which the hosts upload.
struct HostBackups {
    dir: TempDir,
    paths: Vec<PathBuf>,
}

impl HostBackups {
    /// Backs up `a`, `b` and `c` with these logs, in that order. Only `b` gets an archive.
    fn new(logs: [&[Entry]; 3]) -> HostBackups {
        let mut backups = HostBackups {
            dir: temp_dir(),
            paths: Vec::new(),
        };
        for (id, log) in ABC.iter().zip(logs) {
            let term = log.last().map_or(2, |(term, _)| *term);
            let cluster = Cluster::new();
            cluster.server(id, term, ABC, log);
            backups.add(cluster.path(), &[&format!("--archive={}", *id == "b")]);
        }
        backups
    }

    fn add(&mut self, state: &Path, flags: &[&str]) {
        let directory = self.dir.path().join("backups");
        self.paths.push(back_up(state, &directory, flags));
    }

    /// Verifies the directory, and asserts that the backups give the same result by name.
    fn verify(&self, flags: &str) -> RunOutput {
        let names: Vec<_> = self
            .paths
            .iter()
            .map(|path| path.to_str().unwrap())
            .collect();
        let [of_directory, by_name] = ["backups", &names.join(" ")]
            .map(|paths| run_line(self.dir.path(), &format!("verify {paths} --json {flags}")));
        assert_eq!(
            finding_ids(&of_directory.json()),
            finding_ids(&by_name.json())
        );
        of_directory.expect_exit(by_name.exit_code())
    }
}

#[test]
fn backups_of_different_ages_have_no_findings() {
    let old = block_chain(2);
    let newer = block_chain(40);
    let after_election = [block_chain(60), noops(5, 1)].concat();
    let uncommitted = block_chain(63);
    for logs in [
        [&old[..], &old, &newer],
        [&old, &newer, &after_election],
        [&after_election, &uncommitted, &old],
    ] {
        let backups = HostBackups::new(logs);
        let report = backups.verify("--fail-on warning").expect_exit(0).json();
        assert_eq!(report["nodes"].as_array().unwrap().len(), 3);
        assert!(finding_ids(&report).is_empty(), "{report:#}");
        let text = run_line(backups.dir.path(), "verify backups").stdout;
        assert!(text.starts_with("OK: 3 backups checked"), "{text}");
    }
}

#[test]
fn finding_in_the_backup_of_any_host_decides_the_verdict() {
    let plain = block_chain(0);
    let mut diverged = plain.clone();
    diverged[0] = (2, (LogType::Noop, Vec::new()));
    diverged.push(plain[0].clone());
    for (odd_log, flags, id) in [
        (diverged, "", "CLUSTER-001"),
        (three_blocks(), "--for v0.3.0", "PAY-005"),
        (Vec::new(), "--fail-on warning", "PAY-002"),
    ] {
        for position in 0..3 {
            let mut logs = [&plain[..]; 3];
            logs[position] = &odd_log;
            let backups = HostBackups::new(logs);
            let report = backups.verify(flags).expect_exit(1).json();
            assert!(finding_ids(&report).contains(&id), "{report:#}");
            let ignored = backups.verify(&format!("{flags} --ignore {id}"));
            ignored.expect_exit(0);
        }
    }
}

#[test]
fn backup_that_has_lost_its_server_fails() {
    let log = block_chain(1);
    let backups = HostBackups::new([&log; 3].map(Vec::as_slice));
    fs::remove_dir_all(backups.paths[0].join("a")).unwrap();
    let report = backups.verify("").expect_exit(1).json();
    assert!(finding_ids(&report).contains(&"BACKUP-001"), "{report:#}");
}

#[test]
fn older_backup_of_all_servers_supplies_the_other_voters() {
    let mut backups = HostBackups {
        dir: temp_dir(),
        paths: Vec::new(),
    };
    backups.add(identical_servers(&block_chain(1)).path(), &[]);
    let log = [block_chain(30), vec![(2, members(ABC))]].concat();
    backups.add(&identical_servers(&log).path().join("b"), &[]);

    let report = backups.verify("--fail-on warning").expect_exit(0).json();
    assert_eq!(report["nodes"].as_array().unwrap().len(), 3);
}

#[test]
fn backup_of_a_nonvoter_is_checked_in_any_order() {
    let configuration = members_with_suffrage(&[
        ("a", Suffrage::Voter),
        ("b", Suffrage::Voter),
        ("c", Suffrage::Voter),
        ("d", Suffrage::Nonvoter),
    ]);
    let log = [vec![(2, configuration)], block_chain(1)].concat();
    let voters = identical_servers(&log);
    let nonvoter = Cluster::new();
    nonvoter.server("d", 2, ABC, &log);
    let [a, b, c] = ["a", "b", "c"].map(|id| voters.path().join(id));
    let d = nonvoter.path().join("d");
    let all_voters = voters.path().to_owned();

    for order in [&[&d, &a, &b, &c][..], &[&a, &b, &d, &c], &[&d, &all_voters]] {
        let mut backups = HostBackups {
            dir: temp_dir(),
            paths: Vec::new(),
        };
        for state in order {
            backups.add(state, &["--archive"]);
        }
        let report = backups.verify("").expect_exit(0).json();
        assert_eq!(report["nodes"].as_array().unwrap().len(), 4);

        let archive = &backups.paths[order.iter().position(|state| **state == d).unwrap()];
        let bytes = fs::read(archive).unwrap();
        fs::write(archive, &bytes[..bytes.len() / 2]).unwrap();
        run_line(backups.dir.path(), "verify backups").expect_exit(1);
    }
}

#[test]
fn empty_latest_backup_of_a_member_is_checked_instead_of_an_older_one() {
    let log = block_chain(1);
    let without_blocks = Cluster::new();
    without_blocks.server("c", 2, ABC, &[]);
    let wiped = Cluster::new();
    wiped.empty_server("c", 0);
    let all_without_blocks = identical_servers(&[]);
    let intact = identical_servers(&log);

    for empty in [without_blocks, wiped, all_without_blocks] {
        let mut backups = HostBackups::new([&log; 3].map(Vec::as_slice));
        let dir = backups.dir.path().to_owned();
        let verify = || run_line(&dir, "verify backups --fail-on warning --json");
        run_line(&dir, &format!("backup {} backups", empty.path().display()));
        let report = verify().expect_exit(1).json();
        assert_eq!(report["nodes"].as_array().unwrap().len(), 3);
        assert!(report["nodes"][2]["unsafe_head"].is_null(), "{report:#}");

        // The order of the timers does not matter, and the next backup with blocks ends the finding.
        backups.add(&intact.path().join("a"), &[]);
        verify().expect_exit(1);
        backups.add(intact.path(), &[]);
        verify().expect_exit(0);
    }
}
