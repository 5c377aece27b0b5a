//! Runs the oracle, a Go program that uses the real bbolt and hashicorp/raft libraries.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use serde_json::Value;

/// Returns the path of the oracle that oracle/build.sh built against hashicorp/raft `version`.
pub(crate) fn oracle_path(version: &str) -> PathBuf {
    let path =
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("oracle/bin/oracle-raft-{version}"));
    assert!(
        path.is_file(),
        "{} is missing: run oracle/build.sh {version} (needs Go)",
        path.display()
    );
    path
}

/// Runs the oracle with `input_lines` on stdin, and returns the JSON value on each output line.
pub(crate) fn query_oracle(args: &[&str], version: &str, input_lines: &[String]) -> Vec<Value> {
    let mut child = Command::new(oracle_path(version))
        .args(args)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("the oracle starts");

    // A separate thread writes the input, because the oracle blocks if its output is not read.
    let mut stdin = child.stdin.take().unwrap();
    let input = input_lines.join("\n");
    let writer = std::thread::spawn(move || stdin.write_all(input.as_bytes()));
    let output = child.wait_with_output().unwrap();
    writer
        .join()
        .unwrap()
        .expect("the oracle reads all of its input");
    assert!(
        output.status.success(),
        "oracle {args:?}: {}",
        output.status
    );

    let stdout = String::from_utf8(output.stdout).unwrap();
    stdout
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}
