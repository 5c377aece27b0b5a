//! Checks that a newline in a path, an id, an address or a network name never starts a line of
//! output, whether a subcommand succeeds or refuses.

use std::fs;
use std::path::{Path, PathBuf};

use op_conductor_init::raft::LogType;
use serde_json::Value;
use tempfile::TempDir;

use crate::common::command::command;
use crate::common::output::Capture;
use crate::common::state::{create_test_cluster, read_file_tree, write_file_tree};
use crate::common::temp_dir;
use crate::fixtures::cluster::{Cluster, block, encode_members, noop};

/// The text that follows the newline in every forged name.
const MARKER: &str = "FORGED";
const FORGED_NAME: &str = "x\nFORGED";

/// The files to which subcommands write reports.
const REPORT_FILES: [&str; 4] = ["report.xml", "report.html", "summary.md", "outputs.txt"];

/// The subdirectories of `{out}`. They are created in advance, because a path with a newline is
/// accepted as an argument only if it exists.
const OUTPUT_DIRS: [&str; 6] = [
    "backups",
    "restored",
    "compacted",
    "salvaged",
    "recovered",
    "empty",
];

const GENERATE: &str = "generate --server-ids a,b,c --initial-leader a --output-dir {state} \
                        --nodes a.example:50050,b.example:50050,c.example:50050";

/// Commands that do not change the state. See [`Workspace::run`] for the placeholders.
const INSPECTIONS: &[&str] = &[
    "info {state} --verbose",
    "info {server} --verbose",
    "info {out}/empty",
    "verify {state} --junit report.xml --html report.html",
    "verify {state} --verbose",
    "verify {state} --quiet",
    "verify {state} --format github",
    "verify {server} --verbose",
    "verify {server} {server} --format github --junit report.xml --html report.html",
    "verify {out}/empty --format github --junit report.xml --html report.html",
    "verify {state} --fail-on {name} --junit report.xml --html report.html",
    "log {server}",
    "log {state}",
    "log search {server} --type configuration",
    "log stats {server}",
    "log diff {server} {state}/b",
    "log export {server}",
    "log import {server}",
    "snapshot {server}",
    "snapshot --state-dir {server} show",
    "snapshot --state-dir {server} show {name}",
    "snapshot --state-dir {server} check",
    "pages {server}/raft-log.db",
];

/// Commands that write files, in the order in which they depend on each other.
const MODIFICATIONS: &[&str] = &[
    "backup {state} --backup-dir {out}/backups",
    "backup {state} --backup-dir {out}/backups --archive",
    "backup {state} --backup-dir {state}",
    "backups list {out}/backups",
    "backups verify {out}/backups",
    "backups verify {backup}",
    "restore {out}/backups {state} --dry-run",
    "restore {out}/backups {state} --force",
    "restore {out}/backups {out}/restored --force",
    "restore {out}/backups {state} --node {name}2 --force",
    "backups prune {out}/backups --keep 1",
    "compact {server} --output-dir {out}/compacted",
    "compact {server} --output-dir {out}/compacted",
    "salvage {server} --output-dir {out}/salvaged",
    "salvage {server} --output-dir {out}/salvaged",
    "recover collect {server} --output collected.json",
    "recover collect {state} --output collected.json",
    "recover plan {server}",
    "recover plan {state} --remove missing",
    "recover plan {state} --output plan.json",
    "recover apply collected.json {state}",
    "recover apply plan.json --output-dir {out}/recovered",
    "recover apply plan.json created --only a",
    "recover apply plan.json {state}",
    "compact {server} --in-place",
    "log cut {server} --after 1",
];

/// Flags for [`GENERATE`].
const GENERATE_FLAGS: &[&str] = &[
    "--if-absent --only a",
    "--if-absent --only a --network other",
    "--if-absent --only b --first-start",
    "--if-absent --only c",
    "--network other",
    "--network {name} --force",
];

/// A working directory in which every path that the commands use has a forged name.
struct Workspace {
    root: TempDir,
    state_dir: PathBuf,
    server_dir: PathBuf,
    output_dir: PathBuf,
}

impl Workspace {
    /// Copies the servers in `source`. The commands for a single server use `server_id`.
    fn new(source: &Path, server_id: &str) -> Workspace {
        let root = temp_dir();
        let state_dir = root.path().join(format!("state-{FORGED_NAME}"));
        let output_dir = root.path().join(format!("out-{FORGED_NAME}"));
        write_file_tree(&state_dir, &read_file_tree(source));
        for name in OUTPUT_DIRS {
            fs::create_dir_all(output_dir.join(name)).unwrap();
        }
        Workspace {
            root,
            server_dir: state_dir.join(server_id),
            state_dir,
            output_dir,
        }
    }

    /// Runs a command line, and returns its stdout, its stderr and the reports that it wrote.
    ///
    /// `{state}`, `{server}` and `{out}` represent the directories, `{backup}` any existing backup,
    /// and `{name}` a forged name.
    fn run(&self, command_line: &str) -> String {
        let args: Vec<String> = command_line
            .split_whitespace()
            .map(|arg| self.expand(arg))
            .collect();
        let output = command(self.root.path(), &[])
            .args(args)
            .env("GITHUB_STEP_SUMMARY", "summary.md")
            .env("GITHUB_OUTPUT", "outputs.txt")
            .capture();

        let mut text = [output.stdout, output.stderr].join("\n");
        for name in REPORT_FILES {
            let path = self.root.path().join(name);
            if let Ok(report) = fs::read_to_string(&path) {
                text += "\n";
                text += &report;
                fs::remove_file(path).unwrap();
            }
        }
        text
    }

    /// Replaces the placeholders in an argument.
    fn expand(&self, arg: &str) -> String {
        if arg == "{backup}" {
            let backups = self.output_dir.join("backups");
            let backup = fs::read_dir(&backups)
                .unwrap()
                .map(|entry| entry.unwrap().path())
                .max();
            return backup.unwrap_or(backups).to_str().unwrap().to_owned();
        }
        arg.replace("{state}", self.state_dir.to_str().unwrap())
            .replace("{server}", self.server_dir.to_str().unwrap())
            .replace("{out}", self.output_dir.to_str().unwrap())
            .replace("{name}", FORGED_NAME)
    }

    /// Runs all commands, and fails if the marker starts a line of any output.
    fn assert_no_forged_lines(&self) {
        let mut command_lines: Vec<String> = INSPECTIONS
            .iter()
            .chain(MODIFICATIONS)
            .map(ToString::to_string)
            .collect();
        command_lines.extend(
            GENERATE_FLAGS
                .iter()
                .map(|flags| format!("{GENERATE} {flags}")),
        );

        let mut failures = Vec::new();
        for command_line in command_lines {
            let output = self.run(&command_line);
            // A command whose arguments are rejected would test nothing.
            assert!(
                !output.contains("unexpected argument")
                    && !output.contains("invisible character '"),
                "{command_line}:\n{output}"
            );
            if has_forged_line(&output) {
                failures.push(format!("{command_line}:\n{output}"));
            }
        }
        assert!(failures.is_empty(), "{}", failures.join("\n"));
    }
}

/// Returns whether the marker starts a line, also after a newline that GitHub or XML encodes.
fn has_forged_line(output: &str) -> bool {
    let decoded = output.replace("%0A", "\n").replace("&#10;", "\n");
    decoded
        .lines()
        .any(|line| line.trim_start().starts_with(MARKER))
}

/// Returns a cluster in which the id of the third member and the name of its directory are forged.
fn cluster_with_forged_id() -> Cluster {
    let ids = ["a", "b", FORGED_NAME];
    let cluster = Cluster::new();
    for id in ids {
        cluster.server(id, 2, &ids, &[(2, noop()), (2, block(100))]);
        cluster.snapshot(id, 3, 2, 1, &ids);
    }
    cluster
}

#[test]
fn forged_directory_names_start_no_line() {
    let source = temp_dir();
    let workspace = Workspace::new(&create_test_cluster(source.path()), "a");
    fs::write(workspace.state_dir.join(FORGED_NAME), "").unwrap();
    fs::write(workspace.server_dir.join(FORGED_NAME), "").unwrap();
    fs::create_dir_all(workspace.server_dir.join("snapshots").join(FORGED_NAME)).unwrap();
    workspace.assert_no_forged_lines();
}

#[test]
fn forged_server_id_starts_no_line() {
    Workspace::new(cluster_with_forged_id().path(), FORGED_NAME).assert_no_forged_lines();
}

#[test]
fn forged_id_of_a_corrupt_server_starts_no_line() {
    let workspace = Workspace::new(cluster_with_forged_id().path(), FORGED_NAME);
    fs::write(workspace.server_dir.join("raft-log.db"), [0; 1 << 15]).unwrap();
    workspace.assert_no_forged_lines();
}

#[test]
fn forged_address_and_missing_member_start_no_line() {
    let members = encode_members(&[
        ("a", "a\nFORGED:50050"),
        ("b", "b.example:50050"),
        (FORGED_NAME, "c.example:50050"),
    ]);
    let entries = [(2, block(100)), (2, (LogType::Configuration, members))];
    let cluster = Cluster::new();
    for id in ["a", "b"] {
        cluster.server(id, 2, &["a", "b"], &entries);
    }
    Workspace::new(cluster.path(), "a").assert_no_forged_lines();
}

#[test]
fn forged_network_starts_no_line() {
    let source = temp_dir();
    let workspace = Workspace::new(&create_test_cluster(source.path()), "a");
    let path = workspace.state_dir.join("cluster.json");
    let mut cluster_file: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    cluster_file["network"] = FORGED_NAME.into();
    fs::write(path, cluster_file.to_string()).unwrap();

    let output = workspace.run("verify {state} --verbose --expect {state}/cluster.json");
    assert!(!has_forged_line(&output), "{output}");
    for flags in GENERATE_FLAGS {
        let output = workspace.run(&format!("{GENERATE} {flags}"));
        assert!(!has_forged_line(&output), "{flags}:\n{output}");
    }
}

#[test]
fn names_are_escaped_in_text_but_not_in_json() {
    let workspace = Workspace::new(cluster_with_forged_id().path(), FORGED_NAME);
    assert!(workspace.run("info {server}").contains("x\\nFORGED"));

    let json: Value = serde_json::from_str(&workspace.run("info {server} --format json")).unwrap();
    assert_eq!(json["nodes"][0]["id"], FORGED_NAME);
}
