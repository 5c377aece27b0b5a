//! Printed commands work for servers whose ids look like flags.

use std::fs;
use std::path::Path;

use crate::common::command::run_in;
use crate::common::output::Capture;
use crate::common::program::{PROGRAM, launcher};
use crate::common::state::V3_PAYLOAD_PATH;
use crate::common::temp_dir;

/// The finding that committed entries may be lost.
const ENTRIES_MAY_BE_LOST: &str = "RECOVER-001";

const IDS: [&str; 3] = ["-q", "--force", "-h"];

/// Generates a cluster with these ids in `state`.
fn generate(dir: &Path) {
    let ids = format!("--server-ids={}", IDS.join(","));
    let nodes = "--nodes=a.example:50050,b.example:50050,c.example:50050";
    let args = [
        "generate",
        &ids,
        nodes,
        "--initial-leader=-q",
        "--output-dir=state",
        "--unsafe-head",
        V3_PAYLOAD_PATH,
    ];
    run_in(dir, &args).expect_exit(0);
}

/// Plans a recovery of the cluster in `dir`, and returns the printed plan.
fn plan_recovery(dir: &Path) -> String {
    run_in(
        dir,
        &[
            "recover",
            "plan",
            "state",
            "--output",
            "plan.json",
            "--allow",
            ENTRIES_MAY_BE_LOST,
        ],
    )
    .expect_exit(0)
    .stdout
}

/// Pastes a printed command into a shell.
fn run_in_shell(dir: &Path, command: &str) {
    let script = format!("op-conductor-init() {{ \"$0\" \"$@\"; }}\n{command}");
    launcher("bash")
        .args(["-c", &script, PROGRAM])
        .current_dir(dir)
        .capture()
        .expect_exit(0);
}

#[test]
fn printed_commands_apply_a_recovery_plan_to_every_server() {
    let dir = temp_dir();
    generate(dir.path());
    fs::create_dir(dir.path().join("DIR")).unwrap();

    for command in plan_recovery(dir.path())
        .lines()
        .filter(|line| line.contains("op-conductor-init recover apply"))
    {
        // The command is printed for the initial leader, and repeated for the other servers.
        let command = command.replace(" --execution-rpc \"$CLIENTS\"", "");
        run_in_shell(dir.path(), &command);
        for id in IDS {
            run_in_shell(
                dir.path(),
                &command.replace("--only=-q", &format!("--only={id}")),
            );
        }
    }

    assert!(IDS.iter().all(|id| {
        dir.path()
            .join("DIR")
            .join(id)
            .join("raft-log.db")
            .is_file()
    }));
}

#[test]
fn verify_prints_a_working_command_for_a_server_that_lacks_the_plan() {
    let dir = temp_dir();
    generate(dir.path());
    plan_recovery(dir.path());
    run_in_shell(
        dir.path(),
        "op-conductor-init recover apply plan.json --state-dir state --only=--force",
    );
    let verify = ["verify", "state", "--expect", "plan.json"];

    let report = run_in(dir.path(), &[&verify[..], &["--format", "json"]].concat()).json();
    for step in report["what_to_do"]["steps"].as_array().unwrap() {
        if let Some(command) = step["command"].as_str() {
            run_in_shell(dir.path(), command);
        }
    }

    let output = run_in(dir.path(), &verify);
    assert_eq!(output.exit_code(), 0, "{report:#}: {output}");
}
