//! Tests of `log diff`.

use std::fs;

use insta::assert_snapshot;
use serde_json::Value;

use crate::common::command::{format_output, run};
use crate::common::state::{add_snapshot, create_test_cluster, run_in};
use crate::common::temp_dir;
use crate::fixtures::command_line::{run_line, split_args, stderr_text, stdout_json};
use crate::fixtures::sample_state::{generate_abc, server_with_log, write_log};

#[test]
fn diff_names_the_first_index_that_differs() {
    let dir = generate_abc();
    assert_snapshot!(format_output(&run_line(
        dir.path(),
        "log diff raft-state/a raft-state/b"
    )));

    let same = run_line(
        dir.path(),
        "log diff raft-state/a raft-state/a --format json",
    );
    assert_eq!(same.status.code(), Some(0));
    let same = stdout_json(&same);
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
    assert_eq!(
        run_line(dir.path(), "log diff node holed").status.code(),
        Some(2),
        "no snapshot has them"
    );

    // With a snapshot, the logs are equal in either order.
    let gap_end_index = 30;
    let gap_end_term = 3;
    add_snapshot(&dir.path().join("holed"), gap_end_index, gap_end_term);
    for order in [["node", "holed"], ["holed", "node"]] {
        let output = run(
            dir.path(),
            &[&["log", "diff", "--format", "json"], &order[..]].concat(),
        );
        assert_eq!(output.status.code(), Some(0), "{}", format_output(&output));
        let report = stdout_json(&output);
        assert_eq!(report["only_in_one"], 20, "{report}");
        assert_eq!(report["differs"], Value::Null, "{report}");
    }
    assert_snapshot!(
        "diff_with_gap",
        format_output(&run_line(dir.path(), "log diff node holed"))
    );

    // An export across the gap fails, but the range after the gap can be exported.
    fs::remove_dir_all(dir.path().join("holed/snapshots")).unwrap();
    let output = run_line(dir.path(), "log export --state-dir holed");
    assert_eq!(output.status.code(), Some(2));
    let line_count = output.stdout.iter().filter(|byte| **byte == b'\n').count();
    assert_eq!(line_count, 20, "the entries on both sides of the gap");
    assert_snapshot!("export_with_gap", stderr_text(&output));
    assert_eq!(
        run_line(dir.path(), "log export --state-dir holed 31..")
            .status
            .code(),
        Some(0)
    );
}

#[test]
fn logs_that_differ_at_their_first_index_are_not_called_disjoint() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    let generate = "generate --nodes x:1 --server-ids x --initial-leader x --output-dir other";
    let (code, _, stderr) = run_in(dir.path(), &split_args(generate));
    assert_eq!(code, 0, "{stderr}");

    let (status, stdout, _) = run_in(dir.path(), &["log", "diff", "state/a", "other/x"]);

    assert_eq!(status, 1);
    assert_snapshot!(stdout);
}

#[test]
fn logs_without_a_common_index_are_inconclusive() {
    let dir = server_with_log(10, 10);
    fs::create_dir(dir.path().join("later")).unwrap();
    write_log(&dir.path().join("later/raft-log.db"), 31..=40, 10);
    let output = run_line(dir.path(), "log diff node later --format json");
    assert_eq!(output.status.code(), Some(2));
    assert_eq!(stdout_json(&output).get("equal"), Some(&Value::Null));
}
