//! `verify` compares a server's state with the states that commands have replaced.

use std::fs;

use crate::fixtures::cluster::{ABC, Cluster, block_chain, identical_servers};
use crate::fixtures::verify_report::{finding_labels, steps_text, verify_json};
use crate::verify::finding_ids::NEWER_STATE_REPLACED;
use crate::verify::fixture::json_report;

#[test]
fn newer_replaced_state_is_a_warning_until_the_server_catches_up() {
    let cluster = identical_servers(&block_chain(0));

    // Server a had three more blocks before its state was replaced.
    let replaced_dir = cluster.path().join(".replaced-20260131-235959");
    fs::create_dir(&replaced_dir).unwrap();
    let later = Cluster::new();
    later.server("a", 2, ABC, &block_chain(3));
    fs::rename(later.path().join("a"), replaced_dir.join("a")).unwrap();
    for state in [".", "a"] {
        let report = verify_json(cluster.path(), state, &[])
            .expect_exit(0)
            .json();
        assert!(
            finding_labels(&report, "warning").contains(&format!("{NEWER_STATE_REPLACED} a")),
            "{report:#}"
        );
        assert!(
            steps_text(&report).contains("op-conductor-init undo . 20260131-235959\n"),
            "{}",
            steps_text(&report)
        );
    }

    // The warning ends when the server has those blocks again.
    fs::remove_dir_all(cluster.path().join("a")).unwrap();
    cluster.server("a", 2, ABC, &block_chain(3));
    assert!(
        !finding_labels(&json_report(cluster.path(), "a", &[]), "warning")
            .contains(&format!("{NEWER_STATE_REPLACED} a"))
    );
}

#[test]
fn undo_points_are_listed_unless_the_latest_one_has_the_newest_block() {
    for (block_counts, command) in [
        ([2, 5], "undo . 20260131-235959-10\n"),
        ([5, 2], "undo .\n"),
        ([5, 0], "undo .\n"),
    ] {
        let cluster = identical_servers(&block_chain(0));
        for (suffix, block_count) in [9, 10].into_iter().zip(block_counts) {
            let point = cluster
                .path()
                .join(format!(".replaced-20260131-235959-{suffix}"));
            fs::create_dir(&point).unwrap();
            let replaced = identical_servers(&block_chain(block_count));
            fs::rename(replaced.path().join("a"), point.join("a")).unwrap();
        }
        let steps = steps_text(&json_report(cluster.path(), ".", &[]));
        assert!(steps.contains(command), "{block_counts:?}: {steps}");
    }
}
