//! Tests of `backup` and `backups`, and the fixtures that they share.

mod agreement;
mod catalog;
mod create;
mod destinations;
pub(crate) mod finding_ids;
#[cfg(target_os = "linux")]
mod interruption;
mod jobs;
mod later_blocks;
mod list;
mod max_age;
mod passes;
mod prune;
mod quiet;
mod refusals;
#[cfg(target_os = "linux")]
mod reserve;
mod result_word;
mod retention;
mod running_log;
mod running_servers;
mod selection;
mod standard_output;
#[cfg(target_os = "linux")]
mod state_in_use;
mod upload;
mod verify;
mod verify_many;

use std::fs::{self, File};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use op_conductor_init::backup::Error;
use serde_json::Value;
use tempfile::TempDir;

use crate::common::command::run;
use crate::common::output::RunOutput;
use crate::common::state::{add_snapshot, create_test_cluster};
use crate::common::temp_dir;

/// The length of a sparse file that no test disk could hold in full.
const EIGHT_TIB: u64 = 8 << 40;

/// The magic number of a zstd frame, followed by bytes that are not a frame.
const UNREADABLE_ARCHIVE: &[u8] = b"\x28\xb5\x2f\xfdxxxxxxxxxxxxxxxx";

/// Creates three servers with one snapshot each. Returns the temporary directory, the state
/// directory, and a path for backups that does not exist yet.
fn cluster_with_snapshots() -> (TempDir, PathBuf, PathBuf) {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    for id in ["a", "b", "c"] {
        add_snapshot(&state.join(id), 2, 1);
    }
    let backups = dir.path().join("backups");
    (dir, state, backups)
}

/// Runs `backup` from `state` into `backups`.
pub(crate) fn run_backup(state: &Path, backups: &Path, flags: &[&str]) -> RunOutput {
    let args = [
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        backups.to_str().unwrap(),
    ];
    run(&[&args[..], flags].concat())
}

/// Runs `backup`, which must succeed, and returns its JSON output.
fn create_backup(state: &Path, backups: &Path, flags: &[&str]) -> Value {
    run_backup(state, backups, &[&["--format", "json"], flags].concat())
        .expect_exit(0)
        .json()
}

/// Returns the path of the new backup from the JSON output of `backup`.
fn backup_path(output: &Value) -> PathBuf {
    PathBuf::from(output["backup"].as_str().unwrap())
}

/// Runs `backup`, which must succeed, and returns the path of the new backup.
pub(crate) fn back_up(state: &Path, backups: &Path, flags: &[&str]) -> PathBuf {
    backup_path(&create_backup(state, backups, flags))
}

/// Runs `backup` on state with errors, and returns the path of the backup that it keeps.
pub(crate) fn back_up_invalid(state: &Path, backups: &Path, flags: &[&str]) -> PathBuf {
    let output = run_backup(state, backups, &[&["--format", "json"], flags].concat());
    backup_path(&output.expect_exit(1).json())
}

/// The result of `backups verify`.
#[derive(Debug, PartialEq)]
struct Verification {
    code: i32,
    /// The ids of the errors and warnings. Notes are left out.
    finding_ids: Vec<String>,
}

impl Verification {
    /// The result for a backup without errors or warnings.
    const CLEAN: Verification = Verification {
        code: 0,
        finding_ids: Vec::new(),
    };
}

/// Runs `backups verify` with JSON output on one backup.
fn run_backups_verify(backup: &Path) -> RunOutput {
    run(&[
        "backups",
        "verify",
        backup.to_str().unwrap(),
        "--format",
        "json",
    ])
    .expect_json()
}

/// Runs `backups verify` on one backup, and returns a summary that tests can compare.
fn verify_backup(backup: &Path) -> Verification {
    let output = run_backups_verify(backup);
    let report = output.json();
    let finding_ids = report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|finding| finding["severity"] != "note")
        .map(|finding| finding["id"].as_str().unwrap().to_owned())
        .collect();
    Verification {
        code: output.exit_code(),
        finding_ids,
    }
}

/// Returns the system's command for SHA-256 checksums. Older versions of macOS lack `sha256sum`.
fn checksum_command() -> Command {
    if cfg!(target_os = "macos") {
        let mut command = Command::new("shasum");
        command.args(["-a", "256"]);
        return command;
    }
    Command::new("sha256sum")
}

/// Recomputes every hash in the `SHA256SUMS` of a backup, so that an edited file matches again.
pub(crate) fn update_checksums(backup: &Path) {
    let path = backup.join("SHA256SUMS");
    let old_sums = fs::read_to_string(&path).unwrap();
    let files = old_sums
        .lines()
        .map(|line| line.split_once("  ").unwrap().1);
    let output = checksum_command()
        .args(files)
        .current_dir(backup)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    fs::write(path, output.stdout).unwrap();
}

/// Creates a named pipe, which blocks any program that opens it like a regular file.
pub(crate) fn create_fifo(path: &Path) {
    assert!(Command::new("mkfifo").arg(path).status().unwrap().success());
}

/// Returns the permission bits of a file or directory.
pub(crate) fn permission_bits(path: &Path) -> u32 {
    fs::metadata(path).unwrap().permissions().mode() & 0o7777
}

/// Truncates a file, or extends it with a hole.
pub(crate) fn set_file_len(path: &Path, len: u64) {
    File::options()
        .write(true)
        .open(path)
        .unwrap()
        .set_len(len)
        .unwrap();
}

/// Returns whether `stderr` has the hint of this kind of error.
fn has_hint_of(stderr: &str, error: &Error) -> bool {
    stderr.contains(error.hint().unwrap())
}
