//! A command exits successfully and silently if the reader of its output closes the pipe.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use crate::common::output::RunOutput;
use crate::common::program::program;
use crate::fixtures::sample_state::{generate_three, server_with_log};

#[test]
fn info_succeeds_if_stdout_is_closed_at_once() {
    let dir = generate_three(&[]);
    let mut child = program()
        .current_dir(dir.path())
        .args(["info", "--state-dir", "raft-state"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();

    drop(child.stdout.take());
    let output = RunOutput::from_child(child).expect_exit(0);
    assert_eq!(output.stderr, "");
}

#[test]
fn log_succeeds_if_stdout_is_closed_after_one_line() {
    let dir = server_with_log(20_000, 10);
    let mut command = program();
    let command = command
        .current_dir(dir.path())
        .args(["log", "--state-dir", "node"]);
    let mut child = command
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();

    // Dropping the reader closes the pipe, as `head -1` does.
    let mut first_line = String::new();
    BufReader::new(child.stdout.take().unwrap())
        .read_line(&mut first_line)
        .unwrap();
    assert!(first_line.starts_with("INDEX"));

    let output = RunOutput::from_child(child).expect_exit(0);
    assert_eq!(output.stderr, "");
}
