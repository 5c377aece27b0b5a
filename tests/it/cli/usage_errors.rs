//! Tests of invalid arguments, which are reported with exit status 2.

use insta::assert_snapshot;

use crate::common::command::run_in;
use crate::common::temp_dir;
use crate::fixtures::command_line::{file_names, run_line, split_args};
use crate::fixtures::sample_state::{generate_abc, run_generate};

#[test]
fn all_errors_in_the_member_list_are_reported_together() {
    let args = split_args("generate --nodes a:0,a --server-ids x,../y,X --initial-leader z");
    let dir = temp_dir();
    assert_snapshot!(run_in(dir.path(), &args).transcript());
    assert_eq!(file_names(dir.path()), Vec::<String>::new());
}

#[test]
fn unknown_server_in_only_is_a_usage_error() {
    let dir = temp_dir();
    for dry_run in ["--dry-run=false", "--dry-run"] {
        let output = run_generate(dir.path(), &["--only", "sequencer-4", dry_run]).expect_exit(2);
        assert!(
            output.stderr.starts_with("error: --only: \"sequencer-4\""),
            "{output}"
        );
    }
    assert_eq!(file_names(dir.path()), Vec::<String>::new());
}

#[test]
fn invalid_flag_values_are_usage_errors() {
    for args in [
        ["--page-size", "4095"],
        ["--owner", "root"],
        ["--lock-timeout", "1"],
        ["--election", "mine"],
        ["--format", "xml"],
        ["--initial-term", "-1"],
        ["--initial-term", "0"],
        ["--initial-term", "18446744073709551615"],
        ["--force=perhaps", "--dry-run"],
    ] {
        let output = run_generate(temp_dir().path(), &args).expect_exit(2);
        assert!(output.stderr.starts_with("error: "), "{args:?}");
    }
}

#[test]
fn missing_required_flags_are_listed() {
    let output = run_line(temp_dir().path(), "generate").expect_exit(2);
    for flag in ["--nodes", "--initial-leader"] {
        assert!(output.stderr.contains(flag), "{flag}");
    }
}

#[test]
fn hidden_flags_are_not_suggested_for_an_unknown_flag() {
    for flag in ["--log.levels", "--log.colour"] {
        let output = run_in(temp_dir().path(), &["info", flag]).expect_exit(2);
        assert!(!output.stderr.contains("similar"), "{output}");
    }
}

#[test]
fn unsupported_op_cdtr_command_is_reported_as_json() {
    let report = run_line(temp_dir().path(), "raft edit unsafehead --format json")
        .expect_exit(2)
        .json();
    assert_eq!(report["error"]["exit_status"], 2);
}

#[test]
fn inspection_commands_name_the_invalid_path_or_argument() {
    let dir = generate_abc();
    let cases = [
        &["pages", "raft-state/cluster.json"][..],
        &["pages", "raft-state"],
        &["pages", "raft-state/a/raft-log.db", "show", "99"],
        &["log", "--state-dir", "raft-state"],
        &["log", "--state-dir", "raft-state/a", "5..3"],
        &["log", "diff", "raft-state/a", "nowhere"],
        &["snapshot", "--state-dir", "nowhere"],
        &["snapshot", "show", "--state-dir", "raft-state/a"],
    ];
    assert_snapshot!(
        cases
            .map(|args| format!("{args:?}\n{}", run_in(dir.path(), args).transcript()))
            .join("\n")
    );
}
