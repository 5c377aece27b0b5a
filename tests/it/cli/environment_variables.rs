//! Tests of the `OP_CONDUCTOR_INIT_*` environment variables, which set flags.

use insta::assert_snapshot;

use crate::common::command::{THREE_SERVER_FLAGS, command};
use crate::common::output::Capture;
use crate::common::state::{create_test_cluster, read_file_tree};
use crate::common::temp_dir;
use crate::fixtures::command_line::file_names;

#[test]
fn variables_set_flags() {
    let dir = temp_dir();
    let variables = [
        // The variables of `generate` work with and without the name of the command.
        ("NODES", "a:1,b:2\n"),
        ("SERVER_IDS", "a,b"),
        ("INITIAL_LEADER", "a\n"),
        ("INITIAL_TERM", "7\n"),
        ("NETWORK", "mainnet"),
        ("OUTPUT_DIR", "out\n"),
        ("FORCE", "1\n"),
        ("FORMAT", "json\n"),
        ("LOCK_TIMEOUT", "2s"),
        ("GENERATE_NONVOTERS", "b"),
        ("GENERATE_ELECTION", " open"),
        ("ONLY", "a"),
        ("GENERATE_PAGE_SIZE", "1024"),
        ("GENERATE_DRY_RUN", "false"),
    ];

    let mut command = command(dir.path(), &["generate"]);
    let command =
        command.envs(variables.map(|(name, value)| (format!("OP_CONDUCTOR_INIT_{name}"), value)));
    let report = command.capture().json();
    assert_eq!(report["cluster"]["network"], "mainnet");
    assert_eq!(report["cluster"]["current_term"], 7);
    assert_eq!(report["cluster"]["election"], "open");
    assert_eq!(report["cluster"]["page_size"], 1024);
    assert_eq!(report["cluster"]["servers"][1]["suffrage"], "nonvoter");
    assert_eq!(report["nodes"][1]["change"], "skipped");
    assert_eq!(file_names(dir.path()), ["out"]);

    // An invalid value is reported with both the flag and the variable.
    let command = command
        .env("OP_CONDUCTOR_INIT_GENERATE_DRY_RUN", "1")
        .env("OP_CONDUCTOR_INIT_OWNER", "x");
    let stderr = command.capture().stderr;
    assert!(stderr.contains("--owner"), "{stderr}");
    assert!(stderr.contains("\nnote: "), "{stderr}");
    assert!(stderr.contains("OP_CONDUCTOR_INIT_OWNER"), "{stderr}");

    // With a valid owner, the dry run takes effect.
    let report = command
        .env("OP_CONDUCTOR_INIT_OWNER", "1:1")
        .capture()
        .json();
    assert_eq!(report["dry_run"], true);
}

#[test]
fn unknown_variable_is_reported() {
    let dir = temp_dir();
    let mut command = command(dir.path(), &["explain", "BOLT-001"]);
    let output = command
        .env("OP_CONDUCTOR_INIT_STATEDIR", "x")
        .capture()
        .expect_exit(0);
    assert_snapshot!(output.stderr);
}

#[test]
fn empty_variable_counts_as_unset() {
    let dir = temp_dir();
    let mut command = command(
        dir.path(),
        &[&["generate"], &THREE_SERVER_FLAGS[..]].concat(),
    );
    for name in [
        "GENERATE_NONVOTERS",
        "INITIAL_TERM",
        "OUTPUT_DIR",
        "FORCE",
        "GENERATE_DRY_RUN",
        "FORMAT",
        "NODES",
    ] {
        command.env(format!("OP_CONDUCTOR_INIT_{name}"), "");
    }
    command.capture().expect_exit(0);
    assert_eq!(file_names(dir.path()), ["raft-state"]);
}

#[test]
fn flag_takes_precedence_over_its_variable() {
    let dir = temp_dir();
    let mut command = command(
        dir.path(),
        &[&["generate"], &THREE_SERVER_FLAGS[..], &["--dry-run=false"]].concat(),
    );
    command.env("OP_CONDUCTOR_INIT_GENERATE_DRY_RUN", "true");

    command.capture().expect_exit(0);
    assert_eq!(file_names(dir.path()), ["raft-state"]);
}

#[test]
fn false_in_place_switch_is_no_destination() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let original = read_file_tree(&state);
    for subcommand in ["compact", "salvage"] {
        let args = [subcommand, "state/a", "--in-place=false"];
        let mut command = command(dir.path(), &args);
        command.capture().expect_exit(2);

        let variable = format!("OP_CONDUCTOR_INIT_{}_OUTPUT_DIR", subcommand.to_uppercase());
        command.env(variable, subcommand).capture().expect_exit(0);
        assert!(dir.path().join(subcommand).join("a").is_dir());
        assert_eq!(read_file_tree(&state), original);
    }
}

#[test]
fn boolean_variables_accept_true_false_1_and_0() {
    for (value, is_written) in [("true", false), ("1", false), ("false", true), ("0", true)] {
        let dir = temp_dir();
        let mut command = command(
            dir.path(),
            &[&["generate"], &THREE_SERVER_FLAGS[..]].concat(),
        );
        let output = command
            .env("OP_CONDUCTOR_INIT_GENERATE_DRY_RUN", value)
            .capture();
        assert_eq!(output.exit_code(), 0, "{value}: {output}");
        assert_eq!(
            dir.path().join("raft-state").exists(),
            is_written,
            "{value}"
        );
    }
}
