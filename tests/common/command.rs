//! The built command, as a person runs it.

use std::path::Path;
use std::process::{Command, Output};

use op_conductor_init::report::explain;
use serde_json::{Map, Value};

/// Flags of `generate` for a cluster of three.
pub(crate) const THREE: [&str; 6] = [
    "--nodes",
    "seq1.example:50050,seq2.example:50050,seq3.example:50050",
    "--server-ids",
    "sequencer-1,sequencer-2,sequencer-3",
    "--initial-leader",
    "sequencer-1",
];

/// A command in a directory of its own, without variables from outside.
pub(crate) fn command(dir: &Path, args: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_op-conductor-init"));
    command.current_dir(dir).env_clear().args(args);
    command
}

pub(crate) fn run(dir: &Path, args: &[&str]) -> Output {
    let output = command(dir, args).output().unwrap();
    // What salvage has mended is no error any more; and what real nodes leave is not the same in each run.
    if env!("CARGO_CRATE_NAME") == "it" && args.first() != Some(&"salvage") {
        check_severities(&output);
    }
    output
}

/// Each finding has a severity that docs/reference/error-codes.md gives it.
fn check_severities(output: &Output) {
    fn walk(value: &Value) {
        match value {
            Value::Array(values) => values.iter().for_each(walk),
            Value::Object(fields) => {
                if let (Some(Value::String(id)), Some(Value::String(severity))) =
                    (fields.get("id"), fields.get("severity"))
                {
                    judge_severity(severity, id);
                }
                judge_guards(fields);
                fields.values().for_each(walk);
            }
            _ => {}
        }
    }
    if let Ok(value) = serde_json::from_slice(&output.stdout) {
        walk(&value);
    }
    for line in [&output.stdout, &output.stderr]
        .into_iter()
        .flat_map(|text| text.split(|byte| *byte == b'\n'))
    {
        let text = String::from_utf8_lossy(line);
        let headline = text
            .trim_start()
            .split_once("]:")
            .and_then(|(start, _)| start.split_once('['));
        if let Some((severity @ ("error" | "warning" | "note"), id)) = headline {
            judge_severity(severity, id);
        }
    }
}

/// In a plan, what refuses is an error, and what was allowed is none.
fn judge_guards(plan: &Map<String, Value>) {
    let (Some(Value::Array(refused_by)), Some(Value::Array(findings))) =
        (plan.get("refused_by"), plan.get("findings"))
    else {
        return;
    };
    for finding in findings {
        let is_guard = finding["id"]
            .as_str()
            .is_some_and(|id| id.starts_with("GUARD-"));
        assert!(
            !is_guard || refused_by.contains(&finding["id"]) == (finding["severity"] == "error"),
            "{finding:#}"
        );
    }
}

/// Fails unless docs/reference/error-codes.md gives this severity to findings of this id.
pub(crate) fn judge_severity(severity: &str, id: &str) {
    let Some(known) = explain::find(id) else {
        return;
    };
    assert!(
        known.allows(severity) || known.severity == "the worst of them",
        "{id}: {severity}, documented: {}",
        known.severity
    );
}

/// Exit code, stdout and stderr, as a person sees them.
pub(crate) fn shown(output: &Output) -> String {
    let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
    let (code, stdout, stderr) = (
        output.status.code().unwrap(),
        text(&output.stdout),
        text(&output.stderr),
    );
    format!("exit {code}\n-- stdout\n{stdout}-- stderr\n{stderr}")
}
