//! `backup DIR -`, which writes an archive to standard output.

use std::fs::{self, File};
use std::io;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;
use tempfile::TempDir;

use super::selection::{cluster_at, with_corrupt_block};
use super::{EIGHT_TIB, Verification, cluster_with_snapshots, set_file_len, verify_backup};
use crate::common::assert_matches_schema;
use crate::common::command::{command, run_in};
use crate::common::output::Capture;
use crate::common::program::{PROGRAM, launcher};
use crate::common::state::read_file_tree;
use crate::common::temp_dir;
use crate::fixtures::command_line::file_names;

/// An empty working directory and an empty `TMPDIR`.
struct Host {
    working_dir: TempDir,
    temp_dir: TempDir,
}

impl Host {
    fn new() -> Host {
        Host {
            working_dir: temp_dir(),
            temp_dir: temp_dir(),
        }
    }

    /// Returns the command `backup STATE -`.
    fn backup(&self, state: &Path) -> Command {
        let args = ["backup", state.to_str().unwrap(), "-"];
        let mut command = command(self.working_dir.path(), &args);
        command.env("TMPDIR", self.temp_dir.path());
        command
    }

    #[track_caller]
    fn assert_no_files_remain(&self) {
        assert_eq!(file_names(self.working_dir.path()), [""; 0]);
        assert_eq!(file_names(self.temp_dir.path()), [""; 0]);
    }
}

#[test]
fn archive_restores_the_state_and_the_report_goes_to_standard_error() {
    let (dir, state, _) = cluster_with_snapshots();
    let host = Host::new();
    for flags in [&[][..], &["--archive"], &["--quiet"], &["--json"]] {
        let output = host
            .backup(&state)
            .args(flags)
            .capture_lossy()
            .expect_exit(0);
        host.assert_no_files_remain();
        // The block of the fixture is old.
        let (warning, report) = output.stderr.split_once('\n').unwrap();
        assert!(warning.starts_with("warning: "), "{output}");
        match flags {
            ["--quiet"] => assert_eq!(report, ""),
            ["--json"] => {
                let report: Value = serde_json::from_str(report).unwrap();
                assert_matches_schema("backup", &report);
                assert_eq!(report["backup"], "-");
            }
            _ => assert!(
                output.stderr.contains("3 servers to standard output"),
                "{output}"
            ),
        }

        let archive = dir.path().join("uploaded.tar.zst");
        fs::write(&archive, &output.stdout_bytes).unwrap();
        assert_eq!(verify_backup(&archive), Verification::CLEAN, "{flags:?}");
    }

    let restore = ["restore", "uploaded.tar.zst", "restored", "--force"];
    run_in(dir.path(), &restore).expect_exit(0);
    let mut restored = read_file_tree(&dir.path().join("restored"));
    restored.retain(|path, _| !path.ends_with(".copy.json"));
    assert!(restored == read_file_tree(&state), "{:?}", restored.keys());
}

#[test]
fn failed_backup_writes_nothing_in_any_format() {
    let (_corrupt_dir, corrupt, _) = cluster_with_snapshots();
    set_file_len(&corrupt.join("b/raft-log.db"), 9000);
    let wrong_hash = with_corrupt_block(cluster_at(101));
    let host = Host::new();
    for (state, flags, expected_status) in [
        (corrupt.as_path(), &[][..], 1),
        (wrong_hash.path(), &[], 1),
        (Path::new("missing"), &[], 2),
        (Path::new("$UNEXPANDED"), &[], 2),
        (corrupt.as_path(), &["--no-such-flag"], 2),
    ] {
        for format in ["text", "json"] {
            let mut command = host.backup(state);
            let output = command
                .args(flags)
                .args(["--format", format])
                .capture()
                .expect_exit(expected_status);
            assert!(output.stdout.is_empty(), "{output}");
            host.assert_no_files_remain();
        }
    }
}

#[test]
fn broken_pipe_is_a_failure() {
    let (_dir, state, _) = cluster_with_snapshots();
    let host = Host::new();
    let (reader, writer) = io::pipe().unwrap();
    drop(reader);
    let output = host.backup(&state).stdout(writer).capture().expect_exit(2);
    assert!(!output.stderr.contains("OK"), "{output}");
    host.assert_no_files_remain();
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /dev/full")]
fn full_destination_is_a_failure() {
    let (_dir, state, _) = cluster_with_snapshots();
    let full = File::options().write(true).open("/dev/full").unwrap();
    Host::new()
        .backup(&state)
        .stdout(full)
        .capture()
        .expect_exit(2);
}

#[test]
fn stream_that_also_receives_the_report_is_refused() {
    let (dir, state, _) = cluster_with_snapshots();
    let path = dir.path().join("mixed");
    let file = File::create(&path).unwrap();
    let host = Host::new();
    let mut command = host.backup(&state);
    command.stdout(file.try_clone().unwrap()).stderr(file);
    command.capture().expect_exit(2);
    assert!(fs::read_to_string(path).unwrap().contains("2>&1"));

    command.stdout(Stdio::null()).stderr(Stdio::null());
    command.capture().expect_exit(0);
}

#[test]
#[ignore = "extended: needs script"]
fn terminal_is_refused() {
    let (_dir, state, _) = cluster_with_snapshots();
    let line = format!("'{PROGRAM}' backup {} -", state.display());
    let screen = launcher("script")
        .args(["-qec", &line, "/dev/null"])
        .capture()
        .expect_exit(2)
        .stdout;
    assert!(screen.contains("terminal"), "{screen}");
}

#[test]
fn temporary_directory_needs_space_and_must_be_outside_the_state() {
    let (_dir, state, _) = cluster_with_snapshots();
    let host = Host::new();
    let before = read_file_tree(&state);
    let inside = host.backup(&state).env("TMPDIR", &state).capture();
    assert!(read_file_tree(&state) == before);

    // A sparse file of 8 TiB uses no disk space, but its copy would.
    set_file_len(&state.join("a/snapshots/1-2-1/state.bin"), EIGHT_TIB);
    let too_large = host.backup(&state).capture();
    host.assert_no_files_remain();

    for (output, expected_status) in [(inside, 1), (too_large, 2)] {
        let output = output
            .expect_exit(expected_status)
            .expect_in_stderr("TMPDIR");
        assert!(output.stdout.is_empty(), "{output}");
    }
}

#[test]
fn next_backup_removes_the_files_of_a_killed_one() {
    let (_dir, state, _) = cluster_with_snapshots();
    let host = Host::new();

    // The backup waits for this lock after it has created its temporary directory.
    let lock = File::open(&state).unwrap();
    lock.lock().unwrap();
    let mut command = host.backup(&state);
    command.args(["--lock-timeout", "1m"]);
    let mut child = command.stdout(Stdio::null()).spawn().unwrap();
    while file_names(host.temp_dir.path()).is_empty() {
        assert_eq!(child.try_wait().unwrap(), None);
        sleep(Duration::from_millis(10));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    lock.unlock().unwrap();
    assert_eq!(file_names(host.temp_dir.path()).len(), 1);

    host.backup(&state).capture_lossy().expect_exit(0);
    host.assert_no_files_remain();
}
