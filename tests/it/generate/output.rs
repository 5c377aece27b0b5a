//! Tests of what `generate` prints and which files it creates.

use std::fs;

use insta::assert_snapshot;

use crate::common::temp_dir;
use crate::fixtures::command_line::file_names;
use crate::fixtures::sample_state::run_generate;

#[test]
fn generate_prints_the_cluster_and_the_next_steps() {
    let dir = temp_dir();
    assert_snapshot!(run_generate(dir.path(), &["--network", "mainnet"]).transcript());
    assert_eq!(file_names(dir.path()), ["raft-state"]);
    assert_eq!(
        file_names(&dir.path().join("raft-state")),
        ["cluster.json", "sequencer-1", "sequencer-2", "sequencer-3"]
    );
    for id in ["sequencer-1", "sequencer-2", "sequencer-3"] {
        assert_eq!(
            file_names(&dir.path().join("raft-state").join(id)),
            ["raft-log.db", "raft-stable.db"]
        );
    }
}

#[test]
fn open_election_names_no_initial_leader() {
    assert_snapshot!(run_generate(temp_dir().path(), &["--election", "open"]).transcript());
}

#[test]
fn only_writes_one_server_and_explains_when_that_is_safe() {
    let dir = temp_dir();
    assert_snapshot!(run_generate(dir.path(), &["--only", "sequencer-2"]).transcript());
    assert_eq!(
        file_names(&dir.path().join("raft-state")),
        ["cluster.json", "sequencer-2"]
    );
}

#[test]
fn dry_run_shows_the_plan_and_writes_nothing() {
    let dir = temp_dir();
    assert_snapshot!(
        run_generate(dir.path(), &["--dry-run", "--nonvoters", "sequencer-2"]).transcript()
    );
    assert_eq!(file_names(dir.path()), Vec::<String>::new());
}

#[test]
fn dry_run_of_an_open_election_explains_its_term() {
    assert_snapshot!(
        run_generate(
            temp_dir().path(),
            &["--dry-run", "--election", "open", "--initial-term", "7"]
        )
        .transcript()
    );
}

#[test]
fn json_contains_the_complete_plan() {
    let output = run_generate(
        temp_dir().path(),
        &["--format", "json", "--only", "sequencer-1"],
    )
    .transcript();
    assert_snapshot!(output.replace(env!("CARGO_PKG_VERSION"), "VERSION"));
}

#[test]
fn text_is_at_most_80_columns_wide() {
    for args in [
        &["--dry-run"][..],
        &[],
        &["--help"],
        &["--only", "sequencer-1"],
        &["-h"],
    ] {
        let text = run_generate(temp_dir().path(), args).stdout;
        assert!(!text.is_empty());

        // clap does not wrap its usage line.
        for line in text.lines().filter(|line| !line.starts_with("Usage:")) {
            assert!(line.chars().count() <= 80, "{line}");
        }
    }
}

#[test]
fn even_number_of_voters_is_a_warning() {
    let output = run_generate(temp_dir().path(), &["--nonvoters", "sequencer-3"]).expect_exit(0);
    assert_snapshot!(output.stderr);
}

#[test]
fn invalid_output_directory_leaves_nothing_behind() {
    let dir = temp_dir();
    fs::write(dir.path().join("file"), "").unwrap();

    let output = run_generate(dir.path(), &["--output-dir", "file/x/y"]).expect_exit(2);
    assert_snapshot!(output.stderr);

    let output = run_generate(dir.path(), &["--output-dir", "file"]).expect_exit(2);
    assert_snapshot!(output.stderr);
    assert_eq!(file_names(dir.path()), ["file"]);
}
