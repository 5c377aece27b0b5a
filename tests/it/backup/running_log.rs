//! Backups of a log that is long or corrupt, while its server is running.

use std::fs::{self, File};
use std::path::Path;
use std::time::{Duration, SystemTime};

use op_conductor_init::backup::{BackupFormat, Error, NewBackup, backup};
use op_conductor_init::report::{Finding, Severity};
use op_conductor_init::state::StateDir;
use op_conductor_init::testing::lock;

use super::finding_ids::ORIGINAL_IS_CORRUPT;
use super::passes::PhaseLog;
use super::run_backups_verify;
use crate::common::temp_dir;
use crate::fixtures::running_log::{corrupt_database, server_with_large_entries, simulate_commits};

/// What the server does during a backup.
#[derive(Debug, Clone, Copy, PartialEq)]
enum Chain {
    Halted,
    Producing,
}

/// Backs up the running server of `log`. Also returns how many times the length of the log was
/// copied.
fn back_up_running(log: &Path, backups: &Path, chain: Chain) -> (Result<NewBackup, Error>, f64) {
    let server_dir = log.parent().unwrap();
    let _locks = lock(&[StateDir::new(server_dir)], Duration::ZERO).unwrap();
    let server = PhaseLog::new(|| {
        if chain == Chain::Producing {
            simulate_commits(log);
        }
    });
    let result = backup(
        server_dir,
        backups,
        BackupFormat::Directory,
        Duration::ZERO,
        &server,
    );
    let log_len = log.metadata().unwrap().len();
    let copies = server
        .into_phases()
        .into_iter()
        .filter(|phase| phase.name == "copying");
    let copied_len: u64 = copies.map(|phase| phase.done).sum();
    (result, copied_len as f64 / log_len as f64)
}

fn ids_of(findings: &[Finding], severity: Severity) -> Vec<&'static str> {
    let selected = findings
        .iter()
        .filter(|finding| finding.severity == severity);
    selected.map(|finding| finding.id).collect()
}

#[test]
fn changing_log_is_copied_once() {
    let (_cluster, log) = server_with_large_entries(50);
    let backups = temp_dir();
    let (result, copy_count) = back_up_running(&log, backups.path(), Chain::Producing);
    let created = result.unwrap();
    assert_eq!(created.manifest.nodes[0].info.last_index, Some(51));
    assert!(!ids_of(&created.findings, Severity::Warning).contains(&ORIGINAL_IS_CORRUPT));
    assert!(copy_count < 1.2, "{copy_count}");
}

#[test]
fn long_log_of_a_halted_chain_is_copied_page_for_page() {
    let (_cluster, log) = server_with_large_entries(350);
    assert!(log.metadata().unwrap().len() > 64 << 20);
    let last_commit = SystemTime::now() - Duration::from_secs(60);
    File::open(&log).unwrap().set_modified(last_commit).unwrap();

    let backups = temp_dir();
    let (result, _) = back_up_running(&log, backups.path(), Chain::Halted);
    let copy = result.unwrap().path.join("a/raft-log.db");
    assert!(fs::read(copy).unwrap() == fs::read(log).unwrap());
}

#[test]
fn corrupt_leaf_is_refused_with_its_finding_after_one_copy() {
    for chain in [Chain::Halted, Chain::Producing] {
        let (_cluster, log) = server_with_large_entries(20);
        corrupt_database(&log, |file| file.zero_page(file.child(5)));

        let (result, copy_count) = back_up_running(&log, temp_dir().path(), chain);
        let Err(Error::NotSound { findings }) = result else {
            panic!("{chain:?}: {result:?}");
        };
        assert!(
            ids_of(&findings, Severity::Error).contains(&"BOLT-016"),
            "{findings:?}"
        );
        assert!(copy_count < 1.2, "{chain:?}: {copy_count}");
    }
}

#[test]
fn log_with_a_corrupt_freelist_is_rescued_with_a_warning() {
    let (_cluster, log) = server_with_large_entries(20);
    corrupt_database(&log, |file| file.zero_page(file.freelist_page()));

    let backups = temp_dir();
    let (result, _) = back_up_running(&log, backups.path(), Chain::Producing);
    let created = result.unwrap();
    assert!(ids_of(&created.findings, Severity::Warning).contains(&ORIGINAL_IS_CORRUPT));
    run_backups_verify(&created.path).expect_exit(0);
}

#[test]
fn corrupt_root_of_the_log_is_refused_with_a_finding() {
    let (_cluster, log) = server_with_large_entries(20);
    corrupt_database(&log, |file| file.zero_page(file.logs_branch()));

    let (result, _) = back_up_running(&log, temp_dir().path(), Chain::Halted);
    assert!(matches!(result, Err(Error::NotSound { .. })), "{result:?}");
}
