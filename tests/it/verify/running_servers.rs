//! `verify` and `backup` report no false findings for servers that append entries while they are
//! read.

use std::fs;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use op_conductor_init::backup::{BackupFormat, backup};
use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM, Index, LogType, Term};
use op_conductor_init::report::Finding;
use op_conductor_init::state::StateDir;
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use op_conductor_init::testing::{StateLock, lock};
use op_conductor_init::verify::verify;

use crate::common::state::{append_log_entry, put_store_value};
use crate::common::{ProgressCallback, temp_dir};
use crate::fixtures::cluster::{ABC, Cluster, noops};
use crate::verify::finding_ids::NO_UNSAFE_HEAD;

/// Returns three servers with six entries each, and a lock that makes them appear to be running.
fn running_cluster() -> (Cluster, StateLock) {
    let cluster = Cluster::new();
    for id in ABC {
        cluster.server(id, 2, ABC, &noops(2, 5));
    }
    let directories: Vec<_> = ABC
        .iter()
        .map(|id| StateDir::new(cluster.path().join(id)))
        .collect();
    let state_lock = lock(&directories, Duration::ZERO).unwrap();
    (cluster, state_lock)
}

/// Makes all servers enter `term` and append entry 7 in it.
fn append_to_all(cluster: &Cluster, term: u64) {
    for id in ABC {
        let directory = cluster.path().join(id);
        put_store_value(
            &directory.join(STABLE_FILE),
            CONF_BUCKET,
            CURRENT_TERM.as_bytes(),
            &term.to_be_bytes(),
        );
        append_log_entry(&directory.join(LOG_FILE), 7, term, LogType::Noop, None);
    }
}

/// The result of a backup of running servers.
struct BackupOutcome {
    /// The last index in the copy of each server.
    last_indexes: Vec<Option<u64>>,
    /// The findings of the backup and of its verification, except that there is no unsafe head.
    findings: Vec<Finding>,
}

/// Backs up servers that append an entry of `term` while the last server is copied.
fn back_up_during_append(term: u64) -> BackupOutcome {
    let (cluster, _lock) = running_cluster();
    let backup_dir = temp_dir();

    // Append as soon as the first bytes of the third server are copied.
    let [log_len, stable_len] = [LOG_FILE, STABLE_FILE].map(|file| {
        fs::metadata(cluster.path().join("a").join(file))
            .unwrap()
            .len()
    });
    let two_servers_len = 2 * (log_len + stable_len);
    let copied = AtomicU64::new(0);
    let watching = ProgressCallback(|bytes| {
        let before = copied.fetch_add(bytes, Ordering::Relaxed);
        if before <= two_servers_len && before + bytes > two_servers_len {
            append_to_all(&cluster, term);
        }
    });
    let created = backup(
        cluster.path(),
        backup_dir.path(),
        BackupFormat::Directory,
        Duration::ZERO,
        &watching,
    )
    .unwrap();

    let mut findings = op_conductor_init::backup::verify(&created.path, None, &())
        .unwrap()
        .report
        .findings;
    findings.extend(created.findings);
    findings.retain(|finding| finding.id != NO_UNSAFE_HEAD);
    let last_indexes = created
        .manifest
        .nodes
        .iter()
        .map(|node| node.info.last_index)
        .collect();
    BackupOutcome {
        last_indexes,
        findings,
    }
}

#[test]
fn entries_appended_during_verify_are_no_contradiction() {
    let (cluster, _lock) = running_cluster();
    let read_count = AtomicU64::new(0);
    let watching = ProgressCallback(|_| {
        // The 14th entry that is read belongs to the last server.
        if read_count.fetch_add(1, Ordering::Relaxed) == 13 {
            append_to_all(&cluster, 3);
        }
    });
    let report = verify(cluster.path(), None, &watching).unwrap();
    assert!(
        report
            .findings
            .iter()
            .all(|finding| finding.id == NO_UNSAFE_HEAD),
        "{:?}",
        report.findings
    );
    assert_eq!(
        report.nodes[0].last(),
        (Index(7), Term(3)),
        "the first server is read again"
    );
}

#[test]
fn backup_copies_servers_again_after_an_election() {
    let outcome = back_up_during_append(3);
    assert_eq!(outcome.last_indexes, [Some(7); 3]);
    assert_eq!(outcome.findings, []);
}

#[test]
fn entry_appended_during_a_backup_is_no_finding() {
    let outcome = back_up_during_append(2);
    assert_eq!(outcome.last_indexes, [Some(6), Some(6), Some(7)]);
    assert_eq!(outcome.findings, []);
}
