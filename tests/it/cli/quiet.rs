//! Tests of `--quiet`, which suppresses everything except data and errors.

use std::fs;

use crate::common::command::{command, format_output};
use crate::common::temp_dir;
use crate::fixtures::command_line::{run_line, stderr_text, stdout_text};
use crate::fixtures::sample_state::run_generate;

/// The result of [`format_output`] for a command that succeeds and prints nothing.
const SILENT_SUCCESS: &str = "exit 0\n-- stdout\n-- stderr\n";

#[test]
fn failing_command_prints_only_its_errors_and_result() {
    let dir = temp_dir();
    run_generate(dir.path(), &[]);
    assert!(
        run_line(dir.path(), "backup -q raft-state backups")
            .status
            .success()
    );

    // Corrupt one server, both in the state and in its backup.
    let backup = fs::read_dir(dir.path().join("backups"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    for state in [&dir.path().join("raft-state"), &backup] {
        fs::write(state.join("sequencer-2/raft-log.db"), "no database").unwrap();
    }

    let verify_backup = format!("backups verify {}", backup.display());
    for line in [
        "verify raft-state",
        "verify raft-state --format json",
        &verify_backup,
    ] {
        let output = run_line(dir.path(), &format!("{line} -q"));
        let stderr = stderr_text(&output);
        assert_eq!(
            output.status.code(),
            Some(1),
            "{line}: {}",
            format_output(&output)
        );
        assert!(
            output.stdout.is_empty(),
            "{line}: {}",
            format_output(&output)
        );
        assert!(stderr.contains("error["), "{line}: {stderr}");
        assert!(stderr.contains("FAILED: "), "{line}: {stderr}");
        assert!(!stderr.contains("warning["), "{line}: {stderr}");
        assert!(!stderr.contains("sequencer-3  "), "{line}: {stderr}");
    }
}

#[test]
fn quiet_keeps_the_exit_status_and_errors() {
    let dir = temp_dir();
    let output = run_generate(dir.path(), &["--quiet", "--nonvoters", "sequencer-3"]);
    assert_eq!(format_output(&output), SILENT_SUCCESS);
    for subcommand in ["verify", "info", "log stats"] {
        let line = format!("{subcommand} -q --state-dir raft-state/sequencer-1");
        assert_eq!(
            format_output(&run_line(dir.path(), &line)),
            SILENT_SUCCESS,
            "{subcommand}"
        );
    }

    let failed = run_line(dir.path(), "verify -q --state-dir nowhere");
    assert_eq!(failed.status.code(), Some(2));
    assert!(
        stderr_text(&failed).starts_with("error: "),
        "{}",
        stderr_text(&failed)
    );
}

#[test]
fn quiet_keeps_the_data_that_a_command_produces() {
    let dir = temp_dir();
    run_generate(dir.path(), &[]);
    for line in [
        "log export raft-state/sequencer-1",
        "log raft-state/sequencer-1",
        "log raft-state/sequencer-1 --format json",
        "completions bash",
    ] {
        let data = stdout_text(&run_line(dir.path(), line));
        assert!(!data.is_empty(), "{line}");
        assert_eq!(
            format_output(&run_line(dir.path(), &format!("{line} -q"))),
            format!("exit 0\n-- stdout\n{data}-- stderr\n"),
            "{line}"
        );
    }
}

#[test]
fn quiet_keeps_the_metrics() {
    let dir = temp_dir();
    run_generate(dir.path(), &[]);
    run_line(dir.path(), "backup raft-state backups");
    for subcommand in ["backups list backups", "backups verify backups", "status"] {
        let output = run_line(dir.path(), &format!("{subcommand} -q --format prometheus"));
        assert!(
            stdout_text(&output).contains("\n# TYPE op_conductor_init_"),
            "{subcommand}: {}",
            format_output(&output)
        );
    }
}

#[test]
fn quiet_omits_the_note_about_op_cdtr_variables() {
    let dir = temp_dir();
    let mut command = command(dir.path(), &["explain", "BOLT-001", "--quiet"]);
    let output = command.env("OP_CDTR_NODES", "a:1").output().unwrap();
    assert_eq!(format_output(&output), SILENT_SUCCESS);
}
