//! `verify` compares the snapshots of a used cluster with its logs.

use op_conductor_init::raft::{Index, Term};
use op_conductor_init::report::Severity;

use crate::fixtures::cluster::{Cluster, block, node, noops};
use crate::verify::finding_ids::{
    SNAPSHOT_HEAD_DIFFERS_FROM_LOG, SNAPSHOT_MEMBERS_DIFFER_FROM_LOG,
    SNAPSHOT_TERM_DIFFERS_FROM_LOG,
};
use crate::verify::fixture::write_snapshot;

#[test]
fn snapshot_from_another_history_than_the_log_is_an_error() {
    // The snapshot has a higher term than the log entry at its index.
    let cluster = Cluster::new();
    cluster.server("a", 2, &["a"], &noops(1, 7));
    write_snapshot(&cluster, "a", Index(5), Term(2), &["a"]);
    assert_eq!(
        cluster.findings(),
        [(SNAPSHOT_TERM_DIFFERS_FROM_LOG, Severity::Error, node("a"))]
    );

    // The snapshot has a lower term.
    let cluster = Cluster::new();
    cluster.server("a", 2, &["a"], &noops(2, 7));
    write_snapshot(&cluster, "a", Index(5), Term(1), &["a"]);
    assert_eq!(
        cluster.findings(),
        [(SNAPSHOT_TERM_DIFFERS_FROM_LOG, Severity::Error, node("a"))],
        "once, and not by its own log again"
    );

    // The terms agree, but the snapshot has other members.
    let cluster = Cluster::new();
    cluster.server("a", 2, &["a"], &noops(1, 7));
    write_snapshot(&cluster, "a", Index(5), Term(1), &["a", "b", "c"]);
    assert!(
        cluster.findings().contains(&(
            SNAPSHOT_MEMBERS_DIFFER_FROM_LOG,
            Severity::Error,
            node("a")
        )),
        "{:?}",
        cluster.findings()
    );
}

/// Returns the findings for a log with these block numbers, all covered by a snapshot of block 100.
fn findings_for_blocks(
    [first, second, third]: [u64; 3],
) -> Vec<(&'static str, Severity, Option<String>)> {
    let cluster = Cluster::new();

    // The snapshot does not cover block 200.
    cluster.server(
        "a",
        2,
        &["a"],
        &[first, second, third, 200].map(|number| (1, block(number))),
    );
    write_snapshot(&cluster, "a", Index(4), Term(1), &["a"]);
    cluster.findings()
}

/// Releases of op-conductor differ in which block they keep when block numbers decrease.
#[test]
fn snapshot_may_have_the_highest_or_the_last_block_of_the_log() {
    assert_eq!(findings_for_blocks([98, 100, 99]), [], "the highest");
    assert_eq!(findings_for_blocks([99, 101, 100]), [], "the last");
    assert_eq!(
        findings_for_blocks([100, 99, 98]),
        [],
        "the highest is the first"
    );
    assert_eq!(
        findings_for_blocks([97, 99, 98]),
        [(SNAPSHOT_HEAD_DIFFERS_FROM_LOG, Severity::Error, node("a"))]
    );
}
