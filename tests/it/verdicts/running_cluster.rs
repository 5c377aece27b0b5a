//! A cluster that keeps working during its backup restores to valid state, and a real rollback
//! stays an error.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use op_conductor_init::backup::{self, BackupFormat};
use op_conductor_init::report::Progress;
use op_conductor_init::state::StateDir;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::testing::lock;

use super::answers::assert_restores_to_valid_state;
use crate::common::temp_dir;
use crate::fixtures::cluster::{ABC, Cluster, Entry, block_chain, identical_servers, noops};
use crate::fixtures::command_line::run_line;
use crate::fixtures::running_log::simulate_commits;

/// The number of blocks, one a second, that outlast the lease of a leader.
const MANY_BLOCKS: usize = 20;

/// Gives the servers of `cluster` the databases of `later`, when the copy of the third one begins.
struct AdvanceBeforeLastCopy<'a> {
    cluster: &'a Cluster,
    later: &'a Cluster,
    copy_count: AtomicUsize,
}

impl Progress for AdvanceBeforeLastCopy<'_> {
    fn expect(&self, _: u64) {}

    fn advance(&self, _: u64) {}

    fn begin_phase(&self, name: &'static str) {
        if name != "copying" || self.copy_count.fetch_add(1, Ordering::Relaxed) != 2 {
            return;
        }
        for id in ABC {
            for file in [LOG_FILE, STABLE_FILE] {
                let path = self.cluster.path().join(id).join(file);
                let bytes = fs::read(self.later.path().join(id).join(file)).unwrap();
                if bytes != fs::read(&path).unwrap() {
                    fs::write(&path, bytes).unwrap();
                    simulate_commits(&path);
                }
            }
        }
    }
}

/// Backs up `cluster` into `dir`, while the servers `running` run and it advances to `later`.
fn back_up_while_advancing(
    cluster: &Cluster,
    later: &Cluster,
    running: &[&str],
    dir: &Path,
) -> PathBuf {
    let running: Vec<_> = running
        .iter()
        .map(|id| StateDir::new(cluster.path().join(id)))
        .collect();
    let _locks = lock(&running, Duration::from_secs(60)).unwrap();
    let progress = AdvanceBeforeLastCopy {
        cluster,
        later,
        copy_count: AtomicUsize::new(0),
    };
    let backups = dir.join("backups");
    backup::backup(
        cluster.path(),
        &backups,
        BackupFormat::Directory,
        Duration::ZERO,
        &progress,
    )
    .unwrap()
    .path
}

/// Returns servers that have voted for `a` in term 3.
fn after_election(entries: &[Entry]) -> Cluster {
    let cluster = Cluster::new();
    for id in ABC {
        cluster.server(id, 3, ABC, entries);
    }
    cluster
}

/// Returns a cluster in which only `c` has reached `term` and has all `entries`.
fn with_rolled_back_majority(term: u64, entries: &[Entry]) -> Cluster {
    let cluster = Cluster::new();
    cluster
        .server("a", 2, ABC, &block_chain(1))
        .server("b", 2, ABC, &block_chain(1))
        .server("c", term, ABC, entries);
    cluster
}

#[test]
fn blocks_elections_and_restarts_between_two_copies_do_no_harm() {
    let start = block_chain(1);
    let with_new_leader = [block_chain(1), noops(3, 1)].concat();
    for running in [ABC, &["c"], &["a", "b"]] {
        for (name, cluster, later) in [
            (
                "blocks",
                identical_servers(&start),
                identical_servers(&block_chain(MANY_BLOCKS)),
            ),
            ("votes", identical_servers(&start), after_election(&start)),
            (
                "new leader",
                identical_servers(&start),
                after_election(&with_new_leader),
            ),
            (
                "first entry",
                after_election(&start),
                after_election(&with_new_leader),
            ),
        ] {
            let dir = temp_dir();
            let backup = back_up_while_advancing(&cluster, &later, running, dir.path());
            assert_restores_to_valid_state(&backup, &format!("{name}, {running:?} running"));
        }
    }
}

#[test]
fn missing_blocks_are_a_warning_only_among_the_servers_of_one_backup() {
    let dir = temp_dir();
    for (target, block_count) in [("first", MANY_BLOCKS), ("second", MANY_BLOCKS + 1)] {
        let cluster = identical_servers(&block_chain(1));
        let later = identical_servers(&block_chain(block_count));
        let backup = back_up_while_advancing(&cluster, &later, ABC, dir.path());
        for line in [
            format!("restore {} {target} --force", backup.display()),
            format!("verify {target}"),
        ] {
            run_line(dir.path(), &format!("{line} --json"))
                .expect_exit(0)
                .expect_in_stdout("CLUSTER-015")
                .expect_in_stdout("recover plan");
        }
    }
    run_line(dir.path(), "verify first/a first/b second/c")
        .expect_exit(1)
        .expect_in_stdout("CLUSTER-014");

    // The cluster has run on the restored state, and then two of its disks were rolled back.
    fs::copy(
        dir.path().join("second/c/raft-log.db"),
        dir.path().join("first/c/raft-log.db"),
    )
    .unwrap();
    run_line(dir.path(), "verify first")
        .expect_exit(1)
        .expect_in_stdout("CLUSTER-014");
}

#[test]
fn lost_term_of_running_servers_makes_the_backup_invalid() {
    let dir = temp_dir();
    let cluster = with_rolled_back_majority(3, &[block_chain(1), noops(3, 1)].concat());
    back_up_while_advancing(&cluster, &cluster, ABC, dir.path());
    run_line(dir.path(), "backups verify backups").expect_exit(1);
}

#[test]
fn lost_blocks_of_stopped_servers_are_still_an_error_after_a_restore() {
    for running in [&[][..], &["c"]] {
        let dir = temp_dir();
        let cluster = with_rolled_back_majority(2, &block_chain(MANY_BLOCKS));
        back_up_while_advancing(&cluster, &cluster, running, dir.path());
        run_line(dir.path(), "restore backups restored --force").expect_exit(0);
        run_line(dir.path(), "verify restored")
            .expect_exit(1)
            .expect_in_stdout("CLUSTER-014");
    }
}
