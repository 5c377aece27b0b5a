//! A log whose server commits during the read is read once, and has the findings of a stopped one.

use std::fs;
use std::ops::RangeInclusive;
use std::path::Path;

use op_conductor_init::raft::LogType;
use op_conductor_init::state::dir::LOG_FILE;
use op_conductor_init::state::{CheckLevel, Node};
use op_conductor_init::verify::verify;

use crate::common::bolt_corruption::{BoltFile, CORRUPTION_CASES, sample_store_with};
use crate::common::log_corruption::write_log;
use crate::common::state::{add_snapshot, append_log_entry};
use crate::common::{ProgressCallback, temp_dir};
use crate::fixtures::running_log::{
    LARGE_ENTRY_LEN, corrupt_database, server_with_large_entries, simulate_commits,
};
use crate::fixtures::stores::{encoded_entry, stable_store, write_stores};

/// Stands for a restart among the indexes that [`read_while`] returns.
const RESTART: u64 = u64::MAX;

/// Reads the server of `log`, and calls `on_entry` with the number of entries that were read so
/// far. Also returns the indexes of those entries.
fn read_while(log: &Path, level: CheckLevel, on_entry: impl Fn(usize)) -> (Node, Vec<u64>) {
    let mut indexes = Vec::new();
    let node = Node::read(log.parent().unwrap(), level, &mut |entry| {
        indexes.push(entry.map_or(RESTART, |entry| entry.index.0));
        on_entry(indexes.len());
    });
    (node.unwrap(), indexes)
}

/// Replaces the content of `log` with large entries of one term.
fn replace_entries(log: &Path, indexes: RangeInclusive<u64>, term: u64) {
    let data = vec![7; LARGE_ENTRY_LEN];
    write_log(
        log,
        indexes.map(|index| (index, encoded_entry(index, term, LogType::Noop, &data))),
    );
    simulate_commits(log);
}

#[test]
fn each_entry_is_read_once_and_the_pages_are_checked() {
    let (_cluster, log) = server_with_large_entries(20);
    for level in [
        CheckLevel::Content,
        CheckLevel::Pages,
        CheckLevel::Structure,
    ] {
        let (stopped, _) = read_while(&log, level, |_| {});
        let (running, indexes) = read_while(&log, level, |_| simulate_commits(&log));
        assert_eq!(indexes, Vec::from_iter(1..=21), "{level:?}");
        assert_eq!(running.findings, [], "{level:?}");
        assert_eq!(
            running.log_store.pages, stopped.log_store.pages,
            "{level:?}"
        );
    }
}

#[test]
fn entries_that_are_appended_during_the_read_are_included() {
    let (_cluster, log) = server_with_large_entries(20);
    let (node, indexes) = read_while(&log, CheckLevel::Structure, |count| {
        if count <= 5 {
            append_log_entry(&log, 21 + count as u64, 3, LogType::Noop, None);
        }
    });
    assert_eq!(indexes, Vec::from_iter(1..=26));
    assert_eq!(node.findings, []);
}

#[test]
fn read_ends_although_the_log_grows_as_fast_as_it_is_read() {
    let (_cluster, log) = server_with_large_entries(8);
    let data = vec![7; LARGE_ENTRY_LEN];
    let (node, indexes) = read_while(&log, CheckLevel::Structure, |count| {
        assert!(count < 100, "the read does not end");
        append_log_entry(&log, 9 + count as u64, 2, LogType::Noop, Some(&data));
    });
    assert!(indexes.starts_with(&Vec::from_iter(1..=12)), "{indexes:?}");
    assert_eq!(node.findings, []);
}

#[test]
fn compaction_repeats_no_entry_and_leaves_no_gap() {
    // The new start of the log is before the reader in one case, and beyond it in the other.
    for (new_first, expected_first) in [(3, 1), (15, 15)] {
        let (_cluster, log) = server_with_large_entries(20);
        let (node, mut indexes) = read_while(&log, CheckLevel::Structure, |count| {
            if count == 6 {
                add_snapshot(log.parent().unwrap(), 21, 2);
                replace_entries(&log, new_first..=21, 2);
            }
        });
        assert_eq!(node.findings, []);
        assert_eq!(node.log.count, 22 - expected_first);
        indexes.retain(|index| *index != RESTART);
        assert!(
            indexes.is_sorted_by(|left, right| left < right),
            "{indexes:?}"
        );
    }
}

#[test]
fn read_starts_again_if_a_new_leader_replaces_entries_that_were_read() {
    // The new log ends before the reader in one case, and beyond it in the other.
    for new_last in [3, 21] {
        let (_cluster, log) = server_with_large_entries(20);
        let (node, indexes) = read_while(&log, CheckLevel::Structure, |count| {
            if count == 6 {
                replace_entries(&log, 1..=new_last, 3);
            }
        });
        let last_pass = indexes.rsplit(|index| *index == RESTART).next().unwrap();
        assert_eq!(last_pass, Vec::from_iter(1..=new_last));
        assert_eq!(node.log.first.map(|(_, term)| term.0), Some(3));
    }
}

#[test]
fn zeroed_leaf_has_the_findings_of_a_stopped_server() {
    // A log of this size is not copied into memory.
    let (cluster, log) = server_with_large_entries(230);
    corrupt_database(&log, |file| file.zero_page(file.child(50)));

    let stopped = cluster.verify();
    assert!(
        stopped
            .findings
            .iter()
            .any(|finding| finding.id == "BOLT-016")
    );
    let server = ProgressCallback(|_| simulate_commits(&log));
    let running = verify(cluster.path(), None, &server).unwrap();
    assert_eq!(running.findings, stopped.findings);

    // `info` reads at this level.
    let (stopped, _) = read_while(&log, CheckLevel::Content, |_| {});
    let (running, _) = read_while(&log, CheckLevel::Content, |_| simulate_commits(&log));
    assert_eq!(running.read_failure(LOG_FILE).unwrap().id, "BOLT-025");
    assert_eq!(running.findings, stopped.findings);
}

/// Returns an entry whose encoding has `len` bytes.
fn entry_of_len(index: u64, len: usize) -> Vec<u8> {
    let overhead = encoded_entry(index, 1, LogType::Noop, &vec![7; len]).len() - len;
    encoded_entry(index, 1, LogType::Noop, &vec![7; len - overhead])
}

/// Returns the id and the page of each finding of the page check.
fn page_findings(node: &Node) -> Vec<(&'static str, Option<u64>)> {
    let findings = node.findings.iter();
    findings
        .filter(|finding| finding.id.starts_with("BOLT-") && finding.id != "BOLT-025")
        .map(|finding| (finding.id, finding.place.page))
        .collect()
}

#[test]
fn every_kind_of_corrupt_page_is_found_as_in_a_stopped_log() {
    let dir = temp_dir();
    let log = dir.path().join(LOG_FILE);
    let sample = sample_store_with(entry_of_len);
    write_stores(dir.path(), &sample, &stable_store());
    for (name, _, corrupt) in CORRUPTION_CASES {
        let mut file = BoltFile(sample.clone());
        corrupt(&mut file);
        fs::write(&log, file.0).unwrap();

        let (stopped, _) = read_while(&log, CheckLevel::Structure, |_| {});
        let (running, _) = read_while(&log, CheckLevel::Structure, |_| simulate_commits(&log));
        assert_eq!(page_findings(&running), page_findings(&stopped), "{name}");
        assert_eq!(running.known_last(), stopped.known_last(), "{name}");
    }
}
