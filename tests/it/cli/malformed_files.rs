//! The refusal of a file that was edited manually names the mistake.

use std::fs;

use crate::fixtures::cluster::{ABC, Cluster, block};
use crate::fixtures::command_line::run_line;

/// Asserts that `line` fails on a file named `edited` with this content, and mentions `cause`.
fn assert_refused(cluster: &Cluster, line: &str, content: &str, cause: &str) {
    fs::write(cluster.path().join("edited"), content).unwrap();
    run_line(cluster.path(), line)
        .expect_exit(2)
        .expect_in_stderr(cause);
}

#[test]
fn members_file_with_a_comment_a_fence_or_a_fractional_version() {
    let servers = r#"[{"id": "a", "address": "a.example:50050"}]"#;
    for (content, cause) in [
        (format!("// production: 1\n{servers}"), "line 1, column"),
        (format!("```json\n{servers}\n```\n"), "line 1, column"),
        (
            format!(r#"{{"format_version": 1.0, "servers": {servers}}}"#),
            "whole number",
        ),
    ] {
        let line = "generate --members edited --initial-leader a --output-dir new";
        assert_refused(&Cluster::new(), line, &content, cause);
    }
}

#[test]
fn plan_with_a_trailing_comma_or_a_misspelled_suffrage() {
    let cluster = Cluster::new();
    for id in ABC {
        cluster.server(id, 2, ABC, &[(2, block(100))]);
    }
    run_line(cluster.path(), "recover plan . --output plan.json").expect_exit(0);
    let plan = fs::read_to_string(cluster.path().join("plan.json")).unwrap();

    for (content, cause) in [
        (plan.replace("\n}\n", ",\n}\n"), "trailing comma"),
        (
            plan.replace("\"voter\"", "\"votr\""),
            "expected voter, nonvoter",
        ),
    ] {
        for line in [
            "recover apply edited . --dry-run",
            "verify . --expect edited",
        ] {
            assert_refused(&cluster, line, &content, cause);
        }
    }
}
