//! The two validators that the differential test compares: real Raft and bbolt in Go, and `verify`.

use std::fmt;
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::{Child, ChildStdin, ChildStdout, Command, Stdio};

use op_conductor_init::report::Severity;
use op_conductor_init::verify::verify;
use serde_json::Value;

use crate::common::oracle_path;

/// The reason why Go could not use a server directory.
#[derive(Debug, PartialEq)]
pub(crate) struct GoFailure {
    /// The step of the validation that failed.
    step: String,
    error: String,
}

impl fmt::Display for GoFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.step, self.error)
    }
}

/// A running `oracle judge`, which validates one server directory per line of input. It is killed
/// on drop.
pub(crate) struct GoValidator {
    child: Child,
    stdin: ChildStdin,
    stdout: BufReader<ChildStdout>,
}

impl GoValidator {
    pub(crate) fn start() -> GoValidator {
        let mut child = Command::new(oracle_path("1.8.0"))
            .args(["judge", "--time-limit", "5s"])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let stdin = child.stdin.take().unwrap();
        let stdout = BufReader::new(child.stdout.take().unwrap());
        GoValidator {
            child,
            stdin,
            stdout,
        }
    }

    /// Checks that Go can read `server_dir`, start Raft on it and write to it.
    pub(crate) fn validate(&mut self, server_dir: &Path) -> Result<(), GoFailure> {
        writeln!(self.stdin, "{}", server_dir.display()).unwrap();
        let mut line = String::new();
        self.stdout.read_line(&mut line).unwrap();
        let response: Value =
            serde_json::from_str(&line).unwrap_or_else(|error| panic!("{error}: {line:?}"));

        if response["ok"] == true {
            return Ok(());
        }
        Err(GoFailure {
            step: response["step"].as_str().unwrap_or_default().to_owned(),
            error: response["error"].as_str().unwrap_or_default().to_owned(),
        })
    }
}

impl Drop for GoValidator {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns the ids of the errors that `verify` reports for `server_dir`.
pub(super) fn verify_error_ids(server_dir: &Path) -> Vec<&'static str> {
    // There is no report if nothing in the directory looks like a server's state.
    let Ok(report) = verify(server_dir, None, &()) else {
        return vec!["no state"];
    };
    let mut ids: Vec<_> = report
        .findings
        .iter()
        .filter(|finding| finding.severity == Severity::Error)
        .map(|finding| finding.id)
        .collect();
    ids.dedup();
    ids
}
