//! Tests of `--quiet`, which suppresses everything except data and errors.

use std::fs;

use crate::common::command::command;
use crate::common::output::Capture;
use crate::common::state::V3_PAYLOAD_PATH;
use crate::common::temp_dir;
use crate::fixtures::command_line::run_line;
use crate::fixtures::sample_state::run_generate;

/// The transcript of a command that succeeds and prints nothing.
const SILENT_SUCCESS: &str = "exit 0\n-- stdout\n-- stderr\n";

#[test]
fn failing_command_prints_only_its_errors_and_result() {
    let dir = temp_dir();
    run_generate(dir.path(), &[]);
    run_line(dir.path(), "backup -q raft-state backups").expect_exit(0);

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
        let output = run_line(dir.path(), &format!("{line} -q")).expect_exit(1);
        assert!(output.stdout.is_empty(), "{line}: {output}");
        assert!(output.stderr.contains("error["), "{line}: {output}");
        assert!(output.stderr.contains("FAILED: "), "{line}: {output}");
        assert!(!output.stderr.contains("warning["), "{line}: {output}");
        assert!(!output.stderr.contains("sequencer-3  "), "{line}: {output}");
    }
}

#[test]
fn quiet_keeps_the_exit_status_and_errors() {
    let dir = temp_dir();
    let output = run_generate(
        dir.path(),
        &[
            "--quiet",
            "--nonvoters",
            "sequencer-3",
            "--unsafe-head",
            V3_PAYLOAD_PATH,
        ],
    );
    assert_eq!(output.transcript(), SILENT_SUCCESS);
    for subcommand in ["verify", "info", "log stats"] {
        let line = format!("{subcommand} -q --state-dir raft-state/sequencer-1");
        assert_eq!(
            run_line(dir.path(), &line).transcript(),
            SILENT_SUCCESS,
            "{subcommand}"
        );
    }

    let failed = run_line(dir.path(), "verify -q --state-dir nowhere").expect_exit(2);
    assert!(failed.stderr.starts_with("error: "), "{failed}");
}

#[test]
fn quiet_generate_reports_a_missing_head_except_in_an_init_container() {
    let output = run_generate(temp_dir().path(), &["--quiet"]).expect_exit(0);
    assert!(output.stderr.starts_with("warning[PAY-002]"), "{output}");
    assert_eq!(output.stdout, "");

    let flags = [
        "--quiet",
        "--if-absent",
        "--first-start",
        "--only=sequencer-1",
    ];
    let output = run_generate(temp_dir().path(), &flags);
    assert_eq!(output.transcript(), SILENT_SUCCESS);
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
        let data = run_line(dir.path(), line).stdout;
        assert!(!data.is_empty(), "{line}");
        assert_eq!(
            run_line(dir.path(), &format!("{line} -q")).transcript(),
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
        run_line(dir.path(), &format!("{subcommand} -q --format prometheus"))
            .expect_in_stdout("\n# TYPE op_conductor_init_");
    }
}

#[test]
fn quiet_omits_the_note_about_op_cdtr_variables() {
    let dir = temp_dir();
    let mut command = command(dir.path(), &["explain", "BOLT-001", "--quiet"]);
    let output = command.env("OP_CDTR_NODES", "a:1").capture();
    assert_eq!(output.transcript(), SILENT_SUCCESS);
}
