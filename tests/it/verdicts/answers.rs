//! Asks the commands and the library whether a state or a backup is valid.

use std::fs::{self, File};
use std::path::Path;

use op_conductor_init::state::Node;
use op_conductor_init::state::dir::LOG_FILE;
use op_conductor_init::verify::Report;
use op_conductor_init::{backup, verify};

use super::states::State;
use crate::common::command::run;
use crate::common::{ProgressCallback, temp_dir};
use crate::fixtures::command_line::run_line;
use crate::fixtures::files::first_path_in;
use crate::fixtures::running_log::simulate_commits;

/// The checks of `restore` that are about the destination, and not about the backup.
const DESTINATION_CHECKS: &str = "--allow=GUARD-005,GUARD-006";

/// The verdict of one command on one form of the state.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) form: &'static str,
    pub(super) command: &'static str,
    pub(super) is_valid: bool,
}

impl Answer {
    /// Returns whether the command has checked a backup as such. `verify` checks a cluster, also if
    /// its servers are in a backup.
    pub(super) fn is_about_backup(&self) -> bool {
        match self.form {
            "state" | "running" => self.command == "backup",
            _ => self.command != "verify",
        }
    }
}

/// Returns all answers about `state`. The first one is that of `verify`.
pub(super) fn ask_about_state(state: &State) -> Vec<Answer> {
    let path = state.dir.path();
    let work = temp_dir();
    let [directories, archives, running] =
        ["directories", "archives", "running"].map(|name| work.path().join(name));

    let mut answers = answers_on(
        "state",
        [
            ("verify", run(&["verify", text(path)]).status.success()),
            ("verify --quiet", is_silent(&["verify", text(path)])),
            ("library", has_no_error(verify::verify(path, None, &()))),
            (
                "backup",
                is_silent(&["backup", text(path), text(&directories)]),
            ),
            (
                "backup",
                is_silent(&["backup", text(path), text(&archives), "--archive"]),
            ),
        ],
    );
    answers.extend(ask_salvage(&path.join("a"), answers[0].is_valid));
    for (form, parent) in [("directory", &directories), ("archive", &archives)] {
        if parent.exists() {
            answers.extend(ask_about_backup(&first_path_in(parent), form));
        }
    }
    if answers
        .iter()
        .any(|answer| answer.command == "backups verify" && answer.is_valid)
    {
        assert_restores_to_valid_state(&first_path_in(&directories), state.name);
    }

    // A running server holds the lock of its log, and commits while the log is read.
    let log = path.join("a").join(LOG_FILE);
    if let Ok(file) = File::options().write(true).open(&log)
        && !log.is_symlink()
    {
        file.lock().unwrap();
        let server = ProgressCallback(|_| simulate_commits(&log));
        answers.extend(answers_on(
            "running",
            [
                ("backup", is_silent(&["backup", text(path), text(&running)])),
                ("library", has_no_error(verify::verify(path, None, &server))),
            ],
        ));
    }

    // The Go tool copies any files, so this also gives a backup of state that `backup` refuses.
    if !directories.exists() {
        let copy = directories.join("raft-backup-20260131-235959");
        fs::create_dir(&directories).unwrap();
        fs::rename(path, &copy).unwrap();
        fs::write(copy.join("backup-metadata.txt"), "").unwrap();
        answers.extend(ask_about_backup(&copy, "Go tool's backup"));
    }
    answers
}

/// Returns all answers about a backup that is the only one in its directory.
pub(super) fn ask_about_backup(path: &Path, form: &'static str) -> Vec<Answer> {
    let work = temp_dir();
    let verified = backup::verify(path, None, &()).map(|verified| verified.report);
    let mut answers = answers_on(form, [("library", has_no_error(verified))]);
    for argument in [path, path.parent().unwrap()].map(text) {
        let restore = [
            "restore",
            argument,
            text(work.path()),
            "--dry-run",
            DESTINATION_CHECKS,
        ];
        answers.extend(answers_on(
            form,
            [
                ("verify", is_silent(&["verify", argument])),
                (
                    "backups verify",
                    is_silent(&["backups", "verify", argument]),
                ),
                ("restore", is_silent(&restore)),
            ],
        ));
    }
    answers
}

/// Asserts that a valid backup restores to state that passes `verify` and the start check of every
/// server. A backup that does not have exactly the members makes no such promise.
pub(super) fn assert_restores_to_valid_state(path: &Path, name: &str) {
    let report = backup::verify(path, None, &()).unwrap().report;
    assert_eq!(report.counts().errors, 0, "{name}: {:#?}", report.findings);
    let Some(latest) = report
        .nodes
        .iter()
        .filter_map(Node::latest_configuration)
        .max_by_key(|entry| entry.index)
    else {
        return;
    };
    let members = &latest.configuration.servers;
    let ids: Vec<&str> = members.iter().map(|member| member.id.as_str()).collect();
    if ids.len() != report.nodes.len()
        || report
            .nodes
            .iter()
            .any(|node| !ids.contains(&node.id.as_str()))
    {
        return;
    }

    let addresses: Vec<&str> = members
        .iter()
        .map(|member| member.address.as_str())
        .collect();
    let mut lines = vec![
        format!("restore {} restored --force", text(path)),
        "verify restored".to_owned(),
    ];
    for id in &ids {
        lines.push(format!(
            "generate --if-absent --only {id} --output-dir restored --server-ids {} --nodes {} \
             --initial-leader a",
            ids.join(","),
            addresses.join(",")
        ));
    }
    let work = temp_dir();
    for line in lines {
        let output = run_line(work.path(), &line);
        assert!(output.status.success(), "{name}: {output}");
    }
}

/// Asks `salvage` about one server. It cannot see errors between servers, so it is not asked if the
/// cluster has errors but that server alone has none.
fn ask_salvage(server: &Path, is_cluster_valid: bool) -> Vec<Answer> {
    let is_server_valid = has_no_error(verify::verify(server, None, &()));
    if is_server_valid != is_cluster_valid {
        return Vec::new();
    }
    let work = temp_dir();
    let output = run(&[
        "salvage",
        text(server),
        "--output-dir",
        text(work.path()),
        "--dry-run",
        "--json",
    ]);
    let result = output.json();
    let mut damage = result["damage"].as_array().into_iter().flatten();
    let is_valid =
        result["nothing_lost"] == true && damage.all(|finding| finding["severity"] != "error");
    answers_on("state", [("salvage", is_valid)])
}

fn answers_on<const N: usize>(
    form: &'static str,
    verdicts: [(&'static str, bool); N],
) -> Vec<Answer> {
    verdicts
        .map(|(command, is_valid)| Answer {
            form,
            command,
            is_valid,
        })
        .into()
}

/// Returns whether a command succeeds with `--quiet` and prints nothing, as a cron job requires.
/// The warnings about unused or old state do not count, because such state is valid.
fn is_silent(args: &[&str]) -> bool {
    let output = run(&[args, &["--quiet"]].concat());
    let mut lines = output.stderr.lines();
    output.status.success() && lines.all(|line| line.contains("--raft.storage.dir"))
}

fn has_no_error<E>(result: Result<Report, E>) -> bool {
    result.is_ok_and(|report| report.counts().errors == 0)
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}
