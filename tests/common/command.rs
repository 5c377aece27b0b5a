//! Runs the built `op-conductor-init` binary, and checks the severities of the findings it prints.

use std::path::Path;
use std::process::Command;

use op_conductor_init::report::explain;
use serde_json::{Map, Value};

use super::output::{Capture, RunOutput};
use super::program::{empty_dir, program};

/// The flags that make `generate` write a cluster of three servers.
pub(crate) const THREE_SERVER_FLAGS: [&str; 6] = [
    "--nodes",
    "seq1.example:50050,seq2.example:50050,seq3.example:50050",
    "--server-ids",
    "sequencer-1,sequencer-2,sequencer-3",
    "--initial-leader",
    "sequencer-1",
];

/// Returns a command that runs the binary in `dir`, isolated as [`program`] describes.
pub(crate) fn command(dir: &Path, args: &[&str]) -> Command {
    let mut command = program();
    command.current_dir(dir).args(args);
    command
}

/// Runs the binary like [`run_in`], for arguments that do not depend on the working directory.
#[track_caller]
pub(crate) fn run(args: &[&str]) -> RunOutput {
    run_in(empty_dir(), args)
}

/// Runs the binary in `dir`, and asserts that no signal ends it. In tests/it, also asserts that
/// each finding in the output has a severity that docs/reference/error-codes.md lists for it.
#[track_caller]
pub(crate) fn run_in(dir: &Path, args: &[&str]) -> RunOutput {
    let output = command(dir, args).capture().expect_no_signal();

    // The other test binaries are exempt because the state of real servers differs between runs.
    // `salvage` is exempt because a problem that it has repaired is no longer an error.
    if env!("CARGO_CRATE_NAME") == "it" && args.first() != Some(&"salvage") {
        // `explain` is exempt because its JSON has catalog entries, not findings, and an entry can
        // list several severities.
        if args.first() != Some(&"explain")
            && let Ok(json) = serde_json::from_str(&output.stdout)
        {
            check_json_severities(&json);
        }
        check_text_severities(&output.stdout);
        check_text_severities(&output.stderr);
    }
    output
}

/// Checks the severity of every finding in a JSON value, at any depth.
fn check_json_severities(json: &Value) {
    match json {
        Value::Array(items) => {
            for item in items {
                check_json_severities(item);
            }
        }
        Value::Object(fields) => {
            if let Some(Value::String(id)) = fields.get("id")
                && let Some(Value::String(severity)) = fields.get("severity")
            {
                assert_documented_severity(severity, id);
            }
            check_safety_check_severities(fields);
            for value in fields.values() {
                check_json_severities(value);
            }
        }
        _ => {}
    }
}

/// Checks the severity on every line that starts like `error[BOLT-001]:`.
fn check_text_severities(text: &str) {
    for line in text.lines() {
        if let Some((label, _)) = line.trim_start().split_once("]:")
            && let Some((severity @ ("error" | "warning" | "note"), id)) = label.split_once('[')
        {
            assert_documented_severity(severity, id);
        }
    }
}

/// If `object` is a plan, asserts that a safety check is an error exactly if it refused the plan.
fn check_safety_check_severities(object: &Map<String, Value>) {
    let Some(Value::Array(refused_by)) = object.get("refused_by") else {
        return;
    };
    let Some(Value::Array(findings)) = object.get("findings") else {
        return;
    };

    for finding in findings {
        let id = &finding["id"];
        if id.as_str().is_some_and(|id| id.starts_with("GUARD-")) {
            assert_eq!(
                refused_by.contains(id),
                finding["severity"] == "error",
                "{finding:#}"
            );
        }
    }
}

/// Asserts that docs/reference/error-codes.md allows `severity` for the finding `id`. An id that is
/// not in the catalog is ignored.
pub(crate) fn assert_documented_severity(severity: &str, id: &str) {
    let Some(documented) = explain::find(id) else {
        return;
    };
    assert!(
        documented.allows(severity) || documented.severity == "the worst of them",
        "{id}: {severity}, documented: {}",
        documented.severity
    );
}
