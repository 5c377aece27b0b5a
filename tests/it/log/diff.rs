//! Tests of `log diff`.

use std::fs;

use insta::assert_snapshot;
use serde_json::Value;

use crate::common::command::run_in;
use crate::common::state::{add_snapshot, create_test_cluster};
use crate::common::temp_dir;
use crate::fixtures::command_line::{run_line, split_args};
use crate::fixtures::sample_state::{generate_abc, server_with_log, write_log};

#[test]
fn diff_names_the_first_index_that_differs() {
    let dir = generate_abc();
    assert_snapshot!(run_line(dir.path(), "log diff raft-state/a raft-state/b").transcript());

    let same = run_line(
        dir.path(),
        "log diff raft-state/a raft-state/a --format json",
    )
    .expect_exit(0)
    .json();
    assert_eq!(same["equal"]["last_index"], 3);
    assert_eq!(same["differs"], Value::Null);
}

/// A log has such a gap after the server has installed a snapshot from the leader.
#[test]
fn gap_in_one_log_is_not_a_difference_but_fails_a_full_export() {
    let dir = server_with_log(40, 10);
    fs::create_dir(dir.path().join("holed")).unwrap();
    write_log(
        &dir.path().join("holed/raft-log.db"),
        (1..=10).chain(31..=40),
        10,
    );

    // Without a snapshot that covers it, the gap is an error.
    run_line(dir.path(), "log diff node holed").expect_exit(2);

    // With a snapshot, the logs are equal in either order.
    let gap_end_index = 30;
    let gap_end_term = 3;
    add_snapshot(&dir.path().join("holed"), gap_end_index, gap_end_term);
    for order in [["node", "holed"], ["holed", "node"]] {
        let report = run_in(
            dir.path(),
            &[&["log", "diff", "--format", "json"], &order[..]].concat(),
        )
        .expect_exit(0)
        .json();
        assert_eq!(report["only_in_one"], 20, "{report}");
        assert_eq!(report["differs"], Value::Null, "{report}");
    }
    assert_snapshot!(
        "diff_with_gap",
        run_line(dir.path(), "log diff node holed").transcript()
    );

    // An export across the gap fails, but the range after the gap can be exported.
    fs::remove_dir_all(dir.path().join("holed/snapshots")).unwrap();
    let output = run_line(dir.path(), "log export --state-dir holed").expect_exit(2);
    let line_count = output.stdout.matches('\n').count();
    assert_eq!(line_count, 20, "the entries on both sides of the gap");
    assert_snapshot!("export_with_gap", output.stderr);
    run_line(dir.path(), "log export --state-dir holed 31..").expect_exit(0);
}

#[test]
fn logs_that_differ_at_their_first_index_are_not_called_disjoint() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    let generate = "generate --nodes x:1 --server-ids x --initial-leader x --output-dir other";
    run_in(dir.path(), &split_args(generate)).expect_exit(0);

    let output = run_in(dir.path(), &["log", "diff", "state/a", "other/x"]).expect_exit(1);
    assert_snapshot!(output.stdout);
}

#[test]
fn logs_without_a_common_index_are_inconclusive() {
    let dir = server_with_log(10, 10);
    fs::create_dir(dir.path().join("later")).unwrap();
    write_log(&dir.path().join("later/raft-log.db"), 31..=40, 10);
    let output = run_line(dir.path(), "log diff node later --format json").expect_exit(2);
    assert_eq!(output.json().get("equal"), Some(&Value::Null));
}
