//! `explain FROM..TO` says what changes between two releases of op-conductor.

use insta::assert_snapshot;
use op_conductor_init::payload::Release;
use serde_json::Value;

use super::explain_text;
use crate::common::assert_matches_schema;
use crate::common::command::run;

fn explain_json(query: &str) -> Value {
    let json = run(&["explain", query, "--json"]).expect_exit(0).json();
    assert_matches_schema("explain", &json);
    json["release_changes"].clone()
}

#[test]
fn upgrade_lists_the_changes_the_deadline_and_the_obstacles_to_a_rollback() {
    assert_snapshot!(explain_text("v0.9.4..v0.9.9"));
}

#[test]
fn downgrade_lists_what_it_undoes() {
    assert_snapshot!(explain_text("v0.9.4..v0.9.3"));
}

#[test]
fn untested_release_is_paired_with_no_op_node() {
    let tests = &explain_json("v0.9.6..v0.9.7")["tests"];
    assert_eq!(tests[0]["passed_gate"], false);
    assert_eq!(tests[1]["passed_gate"], true);
    for release in tests.as_array().unwrap() {
        assert_eq!(release["op_nodes"], serde_json::json!([]));
    }
}

#[test]
fn every_spelling_of_two_releases_has_the_same_answer() {
    let expected = explain_json("v0.9.4..v0.9.9");
    assert_eq!(expected["to"], "v0.9.9");
    for query in [
        "0.9.4..0.9.9",
        "v0.9.4...v0.9.9",
        "v1.19.0..v0.9.9",
        "op-conductor/v0.9.4..example.org/op-conductor:v0.9.9",
        "v0.9.4 v0.9.9",
        "what changed between v0.9.4 and v0.9.9?",
    ] {
        assert_eq!(explain_json(query), expected, "{query}");
    }
    assert_eq!(explain_json("v0.9.4..latest")["to"], Release::latest().name);
}

#[test]
fn release_without_data_is_an_error_that_names_gate() {
    for (query, release) in [
        ("v0.9.2..v0.9.4", "v0.9.2"),
        ("v0.9.4..v0.99.0", "v0.99.0"),
        ("v0.9.4..fork:dev", "fork:dev"),
        ("v0.9.4..", "\"\""),
    ] {
        run(&["explain", query])
            .expect_exit(2)
            .expect_in_stderr("no data")
            .expect_in_stderr(release)
            .expect_in_stderr("gate --upgrade");
    }
}
