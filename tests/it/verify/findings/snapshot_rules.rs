//! `verify` checks a snapshot against the log, the stable store and the target release.

use std::fs;

use op_conductor_init::raft::{Index, LOGS_BUCKET, LogType};
use op_conductor_init::state::dir::LOG_FILE;

use crate::common::command::run_in;
use crate::common::state::V3_PAYLOAD;
use crate::fixtures::cluster::{BLOCK_HASH_OFFSET, BLOCK_NUMBER_OFFSET, patched};
use crate::verify::finding_ids::{
    CONFIGURATIONS_DIFFER, CURRENT_TERM_BELOW_LOG, LOG_GAP, LOG_START_UNCOVERED,
    PAYLOAD_UNREADABLE_BY_RELEASE, SNAPSHOT_HEAD_DIFFERS_FROM_LOG, SNAPSHOT_TERM_DIFFERS_FROM_LOG,
};
use crate::verify::findings::fixture::{
    GeneratedCluster, V3_ISTHMUS, V4, at_index_3, command_entry, encode, entry, severities,
    verify_generated, with_cluster_members, with_timestamp,
};

#[test]
fn current_term_below_the_snapshot_term_is_an_error() {
    let cluster = GeneratedCluster::new();
    cluster.snapshot(
        |meta| meta.replace("\"Term\":1", "\"Term\":1009"),
        V3_PAYLOAD,
    );
    assert_eq!(
        severities(&verify_generated(&cluster, &[]), CURRENT_TERM_BELOW_LOG),
        ["error"]
    );
}

/// The server's own log no longer has the entry at the snapshot's index.
#[test]
fn snapshot_term_below_the_term_in_another_log_is_reported() {
    for (term, expected) in [(3, 1), (4, 0), (5, 0)] {
        let cluster = GeneratedCluster::new();
        cluster.append_first_entry();
        let only_entry = encode(&with_timestamp(entry(3, 6, LogType::Noop, b"")));
        cluster.rewrite_store_of_a(
            LOG_FILE,
            LOGS_BUCKET,
            &[(Index(3).to_key().to_vec(), only_entry)],
        );
        cluster.snapshot(
            |meta| {
                with_cluster_members(meta).replace(
                    "\"Index\":1,\"Term\":1",
                    &format!("\"Index\":2,\"Term\":{term}"),
                )
            },
            V3_PAYLOAD,
        );
        let report = verify_generated(&cluster, &[]);
        // If a quorum has committed the other entry, the snapshot is reported as state of another
        // run.
        let counts = [SNAPSHOT_TERM_DIFFERS_FROM_LOG, CONFIGURATIONS_DIFFER]
            .map(|id| severities(&report, id).len());
        assert_eq!(
            counts.iter().sum::<usize>(),
            expected,
            "a snapshot of term {term}: {report:#}"
        );
    }
}

#[test]
fn only_the_newest_snapshot_decides_where_the_log_may_start() {
    let cluster = GeneratedCluster::new();
    let newest = cluster.snapshot(|meta| meta.replace("\"Term\":1", "\"Term\":2"), V3_PAYLOAD);
    fs::rename(newest, cluster.join("a").join("snapshots/newest")).unwrap();
    cluster.snapshot(
        |meta| meta.replace("\"Index\":1,", "\"Index\":4,"),
        V3_PAYLOAD,
    );
    let pair = (
        Index(5).to_key().to_vec(),
        encode(&command_entry(5, V3_PAYLOAD)),
    );
    cluster.rewrite_store_of_a(LOG_FILE, LOGS_BUCKET, &[pair]);
    assert_eq!(
        severities(&verify_generated(&cluster, &[]), LOG_START_UNCOVERED),
        ["error"]
    );
}

/// A log that starts later may have lost the entry with a higher block.
#[test]
fn other_block_in_the_snapshot_is_an_error_unless_it_may_precede_the_log() {
    let number = u64::from_le_bytes(
        V3_PAYLOAD[BLOCK_NUMBER_OFFSET..BLOCK_NUMBER_OFFSET + 8]
            .try_into()
            .unwrap(),
    );

    for (first_index, logged_number, expected) in [
        (1, number - 1, 1),
        (3, number - 1, 0),
        (3, number, 1),
        (3, number + 1, 1),
    ] {
        let cluster = GeneratedCluster::new();
        let entry = command_entry(
            3,
            &patched(
                &patched(
                    V3_PAYLOAD,
                    BLOCK_NUMBER_OFFSET,
                    &logged_number.to_le_bytes(),
                ),
                BLOCK_HASH_OFFSET,
                b"another",
            ),
        );
        match first_index {
            1 => cluster.put_log("a", 3, &entry),
            _ => cluster.rewrite_store_of_a(
                LOG_FILE,
                LOGS_BUCKET,
                &[(Index(3).to_key().to_vec(), encode(&entry))],
            ),
        }
        cluster.snapshot(at_index_3, V3_PAYLOAD);
        let count = severities(
            &verify_generated(&cluster, &[]),
            SNAPSHOT_HEAD_DIFFERS_FROM_LOG,
        )
        .len();
        assert_eq!(
            count, expected,
            "a log from {first_index} on with block {logged_number}, and {number} in the snapshot"
        );
    }
}

/// Releases of op-conductor differ in which block they keep when block numbers decrease.
#[test]
fn highest_and_last_block_of_the_log_are_both_valid_in_a_snapshot() {
    for (state, expected) in [(V4, 0), (V3_PAYLOAD, 0), (V3_ISTHMUS, 1)] {
        let cluster = GeneratedCluster::new();
        cluster.put_log("a", 3, &command_entry(3, V4));
        cluster.put_log("a", 4, &command_entry(4, V3_PAYLOAD));
        cluster.snapshot(
            |meta| meta.replace("\"Index\":1,\"Term\":1", "\"Index\":4,\"Term\":4"),
            state,
        );
        assert_eq!(
            severities(
                &verify_generated(&cluster, &[]),
                SNAPSHOT_HEAD_DIFFERS_FROM_LOG
            )
            .len(),
            expected
        );
    }
}

#[test]
fn snapshot_that_the_target_release_cannot_read_is_an_error() {
    let cluster = GeneratedCluster::new();
    cluster.snapshot(str::to_owned, V4);
    assert_eq!(
        severities(
            &verify_generated(&cluster, &["--for", "v0.1.0-rc.1"]),
            PAYLOAD_UNREADABLE_BY_RELEASE
        ),
        ["error"]
    );
    assert_eq!(
        severities(
            &verify_generated(&cluster, &["--for", "v0.9.4"]),
            PAYLOAD_UNREADABLE_BY_RELEASE
        ),
        [""; 0]
    );
}

#[test]
fn gap_is_an_error_only_after_the_snapshot() {
    for (snapshot, expected) in [(7, "error"), (8, "note")] {
        let cluster = GeneratedCluster::new();
        cluster.snapshot(
            |meta| meta.replace("\"Index\":1,", &format!("\"Index\":{snapshot},")),
            V3_PAYLOAD,
        );
        cluster.put_log("a", 9, &command_entry(9, V3_PAYLOAD));
        assert_eq!(
            severities(&verify_generated(&cluster, &[]), LOG_GAP),
            [expected],
            "a snapshot up to {snapshot}"
        );

        // `log export` applies the same rule, and names the first index after the gap.
        let output = run_in(cluster.path(), &["log", "export", "--state-dir", "a"])
            .expect_exit(if expected == "error" { 2 } else { 0 });
        let names_first_index = output
            .stderr
            .split(|character: char| !character.is_ascii_digit())
            .any(|digits| digits == "9");
        assert!(output.stderr.contains("log import"), "{output}");
        assert!(names_first_index, "{output}");
    }
}
