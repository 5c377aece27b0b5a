//! The settings file of `gate`, which is read before Docker is needed.

use std::fs;

use crate::common::command::command;
use crate::common::output::{Capture, RunOutput};
use crate::common::temp_dir;

/// Runs `gate` without a Docker daemon, with `settings` on its standard input.
fn run_gate(settings: &str) -> RunOutput {
    let dir = temp_dir();
    let path = dir.path().join("settings");
    fs::write(&path, settings).unwrap();
    let socket = format!("unix://{}/missing.sock", dir.path().display());
    command(dir.path(), &["gate", "--sample", "--conductor-settings=-"])
        .env("DOCKER_HOST", socket)
        .stdin(fs::File::open(path).unwrap())
        .capture()
        .expect_exit(2)
}

#[test]
fn unrendered_template_is_refused_with_the_way_forward() {
    let output = run_gate("env:\n  OP_CONDUCTOR_PAUSED: {{ .Values.paused }}\n");
    insta::assert_snapshot!(output.stderr, @r"
    error: --conductor-settings: line 2, column 24: invalid YAML
    hint: correct the file. If it is a template, pass the rendered result, such as the output of `helm template`
    ");
}

#[test]
fn file_that_does_not_parse_is_refused_without_its_text() {
    for settings in [
        "a: 1\ntoken: \"hunter2",
        "a: 1\ntoken: *hunter2",
        "a: 1\ntoken: !!int hunter2",
        "token: hunter2\n  b: 1",
        "a: 1\ncommand: op-conductor --token 'hunter2",
        "A=1\nTOKEN=\"hunter2",
        "A=1\nOP_CONDUCTOR_TOKEN:hunter2",
        "A=1\nOP_CONDUCTOR_PAUSED=hunter2",
        "[Service]\nEnvironment=\"TOKEN=hunter2",
    ] {
        let output = run_gate(settings).expect_in_stderr("--conductor-settings: line 2");
        assert!(!output.text().contains("hunter2"), "{settings}");
    }
}

#[test]
fn deeply_nested_yaml_is_refused() {
    run_gate(&"- ".repeat(100_000)).expect_in_stderr("too many values, aliases or levels");
    run_gate(&"[".repeat(100_000)).expect_in_stderr("--conductor-settings: line 1, column");
    run_gate(&"- ".repeat(64)).expect_in_stdout("cannot connect to Docker");
}
