//! What a restore shows before it writes: the dry run and the confirmation prompt.

use std::io::{Read, Write};
use std::process::Stdio;

use op_conductor_init::raft::LogType;

use super::finding_ids::LOG_ROLLBACK;
use super::{Fixture, numbers_in, restore};
use crate::common::output::RunOutput;
use crate::common::program::{PROGRAM, launcher};
use crate::common::state::{add_snapshot, append_log_entry, read_file_tree};
use crate::fixtures::cluster::block;

/// Files that the backup lacks are moved to the directory of the replaced state.
#[test]
fn plan_lists_the_files_that_the_restore_removes() {
    let fixture = Fixture::new();
    add_snapshot(&fixture.state.join("a"), 3, 1);
    let plan = fixture.restore(&["--dry-run", "--format", "json"]).json();
    let files = plan["plan"]["files"].as_array().unwrap();
    let removed: Vec<&str> = files
        .iter()
        .filter(|file| file["after"].is_null())
        .map(|file| file["path"].as_str().unwrap())
        .collect();
    assert_eq!(
        removed,
        ["a/snapshots/1-3-1/meta.json", "a/snapshots/1-3-1/state.bin"],
        "{files:?}"
    );
}

#[test]
fn dry_run_shows_the_plan_and_changes_nothing() {
    let fixture = Fixture::new();
    fixture.set_stable("a", "Other", b"x");
    let before = read_file_tree(&fixture.state);
    let stdout = fixture.restore(&["--dry-run"]).expect_exit(0).stdout;
    for text in ["a/raft-stable.db", "c/raft-log.db", "\na  ", "1004"] {
        assert!(stdout.contains(text), "{text}: {stdout}");
    }
    assert!(read_file_tree(&fixture.state) == before);

    // A missing target directory is not created either.
    let nowhere = fixture.dir.path().join("nowhere/x");
    restore(&fixture.backup, &nowhere, &["--dry-run"]).expect_exit(0);
    assert!(!nowhere.parent().unwrap().exists());
}

#[test]
fn restore_without_a_terminal_needs_force() {
    let fixture = Fixture::new();
    let before = read_file_tree(&fixture.state);
    fixture
        .restore(&[])
        .expect_exit(1)
        .expect_in_stderr("--force")
        .expect_in_stderr("--dry-run");
    assert!(read_file_tree(&fixture.state) == before);
}

/// Runs a restore on a terminal, and types `input` at the prompt. An empty `input` ends the input
/// instead. The `stdout` of the result is everything that the terminal showed.
fn restore_on_terminal(fixture: &Fixture, input: &str, flags: &str) -> RunOutput {
    let line = format!(
        "'{PROGRAM}' restore --backup-dir {} --state-dir {} {flags}",
        fixture.backup.display(),
        fixture.state.display()
    );
    let mut script = launcher("script");
    let mut child = script
        .args(["-qec", &line, "/dev/null"])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();

    // Wait for the prompt.
    let mut stdin = child.stdin.take().unwrap();
    let mut stdout = child.stdout.take().unwrap();
    let mut screen = Vec::new();
    while !screen.ends_with(b"[y/N] ") {
        let mut byte = [0];
        stdout.read_exact(&mut byte).unwrap();
        screen.extend(byte);
    }
    // The end of input on a terminal is Ctrl-D.
    let typed = if input.is_empty() { "\u{4}" } else { input };
    stdin.write_all(typed.as_bytes()).unwrap();
    stdout.read_to_end(&mut screen).unwrap();
    drop(stdin);
    let mut output = child.wait_with_output().unwrap();
    output.stdout = screen;
    RunOutput::new(&script, output).expect_no_signal()
}

#[test]
#[ignore = "extended: needs script from util-linux"]
fn only_yes_confirms_the_prompt() {
    let fixture = Fixture::new();
    fixture.set_stable("a", "Other", b"x");
    let before = read_file_tree(&fixture.state);
    for input in ["n\n", "\n", "yess\n", ""] {
        let output = restore_on_terminal(&fixture, input, "");
        assert_eq!(output.exit_code(), 1, "{input:?}: {output}");
        let screen = output.stdout;
        assert!(!screen.contains("error:"), "{input:?}: {screen}");
        assert!(!screen.contains("OK:"), "{input:?}: {screen}");
        assert!(read_file_tree(&fixture.state) == before, "{input:?}");
    }
    restore_on_terminal(&fixture, "n\n", "--format json")
        .expect_in_stdout("\"status\": \"declined\"");
    restore_on_terminal(&fixture, "y\n", "").expect_exit(0);
    assert!(read_file_tree(&fixture.state) != before);
}

#[test]
#[ignore = "extended: needs script from util-linux"]
fn prompt_names_the_current_and_the_restored_block() {
    let fixture = Fixture::new();
    append_log_entry(
        &fixture.state.join("a/raft-log.db"),
        4,
        4,
        LogType::Command,
        Some(&block(105).1),
    );
    let screen = restore_on_terminal(&fixture, "n\n", &format!("--allow {LOG_ROLLBACK}")).stdout;
    let prompt = screen.lines().find(|line| line.contains("[y/N]")).unwrap();
    assert_eq!(numbers_in(prompt), [3, 105, 100], "{screen}");
}
