//! Input that people type, paste or save is either read as intended or refused with the reason.
//!
//! Each row of tests/vectors/inputs/rows.tsv has a name, an expected outcome and a bash command.
//! The outcome is one of these:
//!
//! - `clean`: the row is a baseline with canonical input, and must succeed.
//! - The name of a clean row: the command must have the same result as that row.
//! - `refused`: the command must fail and write nothing. Its message is in a snapshot.

use std::collections::BTreeMap;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{fs, thread};

use insta::assert_snapshot;
use serde_json::Value;
use tempfile::TempDir;

use crate::common::output::Capture;
use crate::common::program::{PROGRAM, launcher, search_path};
use crate::common::state::{COPY_MARK, FileTree, read_file_tree, without_copy_time};
use crate::common::temp_dir;
use crate::fixtures::execution_client::start_execution_client;
const ROWS: &str = include_str!("../../vectors/inputs/rows.tsv");
const INPUT_FILES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/vectors/inputs/files");

const HEAD_RESPONSE: &str = include_str!("../../vectors/inputs/files/head.json");
const NEXT_RESPONSE: &str = include_str!("../../vectors/inputs/files/next.json");
const WORKER_COUNT: usize = 4;

/// Creates the state, the log and the backup that the rows use.
const SETUP_SCRIPT: &str = r#"
    oci generate --nodes $N --server-ids $I --initial-leader n2 --unsafe-head $F/head.json --output-dir $S &&
    mkdir log && oci log import --state-dir $L $F/log.ndjson && oci backup --state-dir $S --backup-dir $K && mv $K/* $B
"#;

/// One row of rows.tsv.
struct Row {
    name: &'static str,
    outcome: &'static str,
    command: &'static str,
}

/// The result of a row's command. In its output, the paths of this run are masked.
struct RowResult {
    status: i32,
    /// The files that the command wrote in its working directory.
    written_files: FileTree,
    stdout: String,
    /// Standard output, followed by standard error.
    output: String,
}

/// Returns the block in a JSON-RPC response.
fn parse_block(response: &str) -> Value {
    serde_json::from_str::<Value>(response).unwrap()["result"].take()
}

/// A directory with the program and the state that all rows share, and a mock execution client.
struct Workspace {
    root: TempDir,
    client_url: String,
}

impl Workspace {
    fn new() -> Workspace {
        let workspace = Workspace {
            root: temp_dir(),
            client_url: start_execution_client(vec![
                parse_block(HEAD_RESPONSE),
                parse_block(NEXT_RESPONSE),
            ]),
        };
        fs::create_dir(workspace.path("bin")).unwrap();
        symlink(PROGRAM, workspace.path("bin/oci")).unwrap();
        // The rows do not quote `$F`, and the path of the checkout can contain a space.
        symlink(INPUT_FILES, workspace.path("files")).unwrap();
        workspace
            .bash(SETUP_SCRIPT, workspace.root.path())
            .capture_lossy()
            .expect_exit(0);
        workspace
    }

    fn path(&self, name: &str) -> PathBuf {
        self.root.path().join(name)
    }

    /// Returns a bash command with the environment variables that the rows use. `oci` is the
    /// program.
    fn bash(&self, script: &str, directory: &Path) -> Command {
        let mut bash = launcher("bash");
        let nodes = "n1.example.org:50050,n2.example.org:50050,n3.example.org:50050";
        bash.args(["-c", script])
            .current_dir(directory)
            .env("PATH", search_path(&[&self.path("bin")]));
        bash.envs([
            ("LC_ALL", "C.UTF-8"),
            ("TZ", "UTC"),
            ("N", nodes),
            ("I", "n1,n2,n3"),
            ("R", &self.client_url),
        ]);
        bash.env("F", self.path("files"))
            .env("S", self.path("state"))
            .env("L", self.path("log/n2"))
            .env("K", self.path("backups"));
        bash.env("B", self.path("backups/raft-backup-20261123-030000"));
        bash.stdin(Stdio::null());
        bash
    }

    /// Runs the command of a row in a new working directory.
    fn run_row(&self, row: &Row) -> RowResult {
        let scratch = self.path("rows").join(row.name);
        let working_dir = scratch.join("here");
        fs::create_dir_all(working_dir.join("home")).unwrap();
        fs::create_dir(scratch.join("tmp")).unwrap();
        let mut bash = self.bash(row.command, &working_dir);
        let output = bash
            .env("HOME", working_dir.join("home"))
            .env("T", scratch.join("tmp"))
            .capture_lossy();

        let stdout = mask_paths(&output.stdout, self.root.path());
        let stderr = mask_paths(&output.stderr, self.root.path());
        let mut written_files = read_file_tree(&working_dir);
        written_files.retain(|path, _| !path.ends_with('/'));
        for (path, content) in &mut written_files {
            if path.ends_with(COPY_MARK) {
                *content = without_copy_time(content);
            }
        }
        RowResult {
            status: output.exit_code(),
            written_files,
            output: stdout.clone() + &stderr,
            stdout,
        }
    }

    /// Runs the rows in parallel, and returns the results by the name of the row.
    fn run_rows(&self, rows: &[Row]) -> BTreeMap<&'static str, RowResult> {
        let next_row = AtomicUsize::new(0);
        let results = Mutex::new(BTreeMap::new());
        thread::scope(|scope| {
            for _ in 0..WORKER_COUNT {
                scope.spawn(|| {
                    while let Some(row) = rows.get(next_row.fetch_add(1, Ordering::Relaxed)) {
                        let result = self.run_row(row);
                        results.lock().unwrap().insert(row.name, result);
                    }
                });
            }
        });
        results.into_inner().unwrap()
    }
}

/// Replaces each path below `root`, the input files or `/dev` with `PATH`.
fn mask_paths(text: &str, root: &Path) -> String {
    let mut text = text.to_owned();
    for prefix in [root.to_str().unwrap(), INPUT_FILES, "/dev/"] {
        let mut parts = text.split(prefix);
        let mut masked = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let path_end = part
                .find([' ', ',', ':', '\'', '"', '\n'])
                .unwrap_or(part.len());
            masked += "PATH";
            masked += &part[path_end..];
        }
        text = masked;
    }
    text
}

/// Parses rows.tsv, without its header and comments.
fn parse_rows() -> Vec<Row> {
    let mut rows = Vec::new();
    for line in ROWS.lines().skip(1) {
        if line.is_empty() || line.starts_with('#') {
            continue;
        }
        let [name, outcome, command] = line.split('\t').collect::<Vec<_>>()[..] else {
            panic!("expected three columns: {line:?}");
        };
        rows.push(Row {
            name,
            outcome,
            command,
        });
    }
    rows
}

/// Returns whether `result` is the outcome that `row` expects.
fn has_expected_outcome(
    row: &Row,
    result: &RowResult,
    baselines: &BTreeMap<&str, RowResult>,
) -> bool {
    if row.outcome == "refused" {
        return matches!(result.status, 1 | 2) && result.written_files.is_empty();
    }

    // Standard output is compared only for commands that write no files.
    let baseline = &baselines[row.outcome];
    result.status == 0
        && result.written_files == baseline.written_files
        && (!result.written_files.is_empty() || result.stdout == baseline.stdout)
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs GNU sed and coreutils")]
fn input_is_read_as_intended_or_refused_with_the_reason() {
    let workspace = Workspace::new();
    let (clean_rows, variant_rows): (Vec<Row>, Vec<Row>) = parse_rows()
        .into_iter()
        .partition(|row| row.outcome == "clean");

    let baselines = workspace.run_rows(&clean_rows);
    for (name, result) in &baselines {
        assert_eq!(result.status, 0, "{name}: {}", result.output);
    }

    let results = workspace.run_rows(&variant_rows);
    let mut failures = Vec::new();
    let mut refusals = Vec::new();
    for row in &variant_rows {
        let result = &results[row.name];
        if !has_expected_outcome(row, result, &baselines) {
            failures.push(format!(
                "{}: expected {}, found status {}, files {:?}:\n{}",
                row.name,
                row.outcome,
                result.status,
                result.written_files.keys(),
                result.output
            ));
        }
        if row.outcome == "refused" {
            refusals.push(format!("## {}\n{}", row.name, result.output));
        }
    }

    assert!(
        failures.is_empty(),
        "{} of {}:\n{}",
        failures.len(),
        variant_rows.len(),
        failures.join("\n")
    );
    assert_snapshot!("refusals", refusals.join("\n"));
}
