//! The help, text and JSON output of a recovery from start to finish.

use std::fs;

use serde_json::json;

use super::{StoppedCluster, run_json};
use crate::common::assert_matches_schema;
use crate::common::command::run;
use crate::common::state::read_file_tree;

#[test]
fn help_explains_the_recovery_from_a_lost_quorum() {
    insta::assert_snapshot!(run(&["recover", "--help"]).stdout);
    insta::assert_snapshot!(run(&["recover", "plan", "--help"]).stdout);
    insta::assert_snapshot!(run(&["recover", "apply", "--help"]).stdout);
    insta::assert_snapshot!(run(&["recover", "collect", "--help"]).stdout);
}

#[test]
fn cluster_is_recovered_from_two_of_three_servers() {
    let stopped = StoppedCluster::new();
    let server_a = stopped.server("a");
    let info = ["info", "--entries", "2", "--state-dir", &server_a];
    insta::assert_snapshot!(stopped.stdout(&info));

    // Plan from `a` and `c`. Server `c` has not received any block, so the plan promises nothing.
    let plan = stopped.path("plan.json");
    let args = [
        "recover",
        "plan",
        &stopped.server("a"),
        &stopped.server("c"),
        "--output",
        &plan,
    ];
    let output = stopped.run(&args).expect_exit(0);
    assert_eq!(output.stderr, "");
    insta::assert_snapshot!(output.stdout);

    // Apply the plan to each server, including the lost one.
    fs::remove_dir_all(stopped.server("b")).unwrap();
    let state = stopped.state_dir();
    for id in ["a", "b", "c"] {
        let output = run_json(&[
            "recover",
            "apply",
            &plan,
            "--state-dir",
            state,
            "--only",
            id,
        ])
        .expect_exit(0)
        .json();
        assert_eq!(output["servers"], json!([{"id": id, "change": "written"}]));
    }

    // The result matches the plan.
    let stdout = stopped
        .run(&[
            "verify",
            "--state-dir",
            state,
            "--expect",
            &plan,
            "--fail-on",
            "warning",
        ])
        .expect_exit(0)
        .stdout;
    insta::assert_snapshot!(stdout);
    insta::assert_snapshot!(stopped.stdout(&info));

    // Applying the plan again changes nothing.
    let output = run_json(&["recover", "apply", &plan, "--state-dir", state])
        .expect_exit(0)
        .json();
    let unchanged = ["a", "b", "c"].map(|id| json!({"id": id, "change": "unchanged"}));
    assert_eq!(output["servers"], json!(unchanged));
}

#[test]
fn collect_and_apply_print_their_result_first() {
    let stopped = StoppedCluster::new();
    let facts = stopped.path("b.json");
    let plan = stopped.path("plan.json");
    let output = stopped.path("new");
    let collected = stopped.stdout(&[
        "recover",
        "collect",
        &stopped.server("b"),
        "--output",
        &facts,
    ]);
    stopped.plan(&[stopped.server("a"), facts]);
    let apply = ["recover", "apply", &plan, "--output-dir", &output];
    insta::assert_snapshot!(
        [collected, stopped.stdout(&apply), stopped.stdout(&apply)].join("--\n")
    );
}

#[test]
fn replay_is_printed_only_for_a_cluster_with_followers() {
    for (flags, has_followers) in [(&[][..], true), (&["--remove", "b,c"], false)] {
        let stopped = StoppedCluster::new();
        let state = stopped.state_dir();
        let plan = stopped.path("plan.json");
        let args = [&["recover", "plan", state, "--output", &plan], flags].concat();
        let planned = stopped.run(&args).expect_exit(0).single_line();
        assert_eq!(planned.contains("`replay`"), has_followers, "{planned}");

        let output = stopped.run(&["recover", "apply", &plan, state]);
        let applied = output.expect_exit(0).single_line();
        assert_eq!(applied.contains("replay --yes"), has_followers, "{applied}");
        assert!(applied.contains("replay --watch"), "{applied}");
    }
}

#[test]
fn plan_matches_its_schema_and_planning_changes_nothing() {
    let stopped = StoppedCluster::new();
    let before = read_file_tree(&stopped.state);
    let plan = stopped.plan(&[
        stopped.server("a"),
        stopped.server("b"),
        stopped.server("c"),
    ]);
    assert_matches_schema("recover-plan-file", &plan);
    assert_eq!(read_file_tree(&stopped.state), before);
    let output = run(&["recover", "plan", stopped.state_dir(), "--format", "json"])
        .expect_exit(0)
        .json();
    assert_matches_schema("recover-plan", &output);
    assert_eq!(output["status"], "planned");
    assert_eq!(output["plan"]["servers"], plan["servers"]);
}

#[test]
fn every_json_output_matches_its_schema() {
    let stopped = StoppedCluster::new();

    let plan = stopped.path("plan.json");
    let facts = stopped.path("b.json");

    // One server is not a quorum, so this plan is refused.
    let refused = run_json(&["recover", "plan", &stopped.server("c"), "--output", &plan]).json();
    assert_matches_schema("recover-plan", &refused);
    assert_eq!(refused["status"], "refused");

    let collected = run_json(&[
        "recover",
        "collect",
        &stopped.server("b"),
        "--output",
        &facts,
    ])
    .json();
    assert_matches_schema("recover-collect", &collected);

    // The first `apply` writes the state, and the second finds it unchanged.
    stopped.plan(&[
        stopped.server("a"),
        stopped.server("b"),
        stopped.server("c"),
    ]);
    let apply = [
        "recover",
        "apply",
        &plan,
        "--state-dir",
        stopped.state_dir(),
    ];
    let written = run_json(&apply).json();
    assert_matches_schema("recover-apply", &written);
    let unchanged = run_json(&apply).json();
    assert_matches_schema("recover-apply", &unchanged);
}

#[test]
fn salvaged_input_is_not_called_a_backup() {
    let cluster = StoppedCluster::new();
    let salvaged = cluster.path("rescued");
    cluster
        .run(&["salvage", &cluster.server("a"), "--output-dir", &salvaged])
        .expect_exit(0);

    let text = cluster.stdout(&[
        "recover",
        "plan",
        &salvaged,
        &cluster.server("b"),
        "--verbose",
    ]);
    for expected in [["a", "salvaged"], ["b", "directory"]] {
        let has_row = text
            .lines()
            .any(|line| line.split_whitespace().take(2).eq(expected));
        assert!(has_row, "{text}");
    }
}
