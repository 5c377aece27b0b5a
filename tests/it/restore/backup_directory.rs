//! Commands that are given a directory of backups instead of a single backup.

use std::fs;
use std::path::Path;

use super::finding_ids::{COMMITTED_ENTRIES_AT_RISK, LOST_SERVERS_MAY_RETURN};
use super::{ABC, Fixture, GENERATED_TERM, read_state, restore, run_suggested_command};
use crate::backup::back_up;
use crate::backup::finding_ids::CHECKSUM_MISMATCH;
use crate::common::command::{command, run_in};
use crate::common::output::{Capture, RunOutput};

#[test]
fn output_names_the_backup_that_was_chosen() {
    let fixture = Fixture::new();
    restore(
        fixture.backup.parent().unwrap(),
        &fixture.state,
        &["--dry-run"],
    )
    .expect_exit(0)
    .expect_in_stdout(fixture.backup.to_str().unwrap());
}

/// Runs `restore latest` with the backup directory set by its environment variable.
fn restore_latest(dir: &Path, args: &[&str]) -> RunOutput {
    command(dir, &[&["restore", "latest", "--force"], args].concat())
        .env("OP_CONDUCTOR_INIT_BACKUP_DIR", "backups")
        .capture()
}

#[test]
fn newest_valid_backup_is_restored() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    let backups = fixture.dir.path().join("backups");
    let old_state = read_state(&fixture.state);
    for id in ABC {
        fixture.set_term(id, 2_000);
    }
    let newer_backup = back_up(&fixture.state, &backups, &[]);
    let new_state = read_state(&fixture.state);
    let output = run_in(dir, &["restore", "backups", "first", "--force"]).expect_exit(0);
    assert!(read_state(&dir.join("first")) == new_state, "{output}");

    // If the newest backup is corrupt, the previous one is restored.
    fs::write(newer_backup.join("b/raft-stable.db"), "").unwrap();
    let output = restore_latest(dir, &["second"]);
    assert!(output.stderr.contains(CHECKSUM_MISMATCH), "{output}");
    assert!(read_state(&dir.join("second")) == old_state, "{output}");

    // `latest` needs both a target and the backup directory.
    restore_latest(dir, &[]).expect_exit(2);
    assert!(!dir.join("latest").exists(), "no directory is guessed");
    run_in(dir, &["restore", "latest", "third", "--force"])
        .expect_exit(2)
        .expect_in_stderr("OP_CONDUCTOR_INIT_BACKUP_DIR");
}

#[test]
fn per_host_backups_are_never_restored_together() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    let per_host = fixture.dir.path().join("each");
    back_up(&fixture.state.join("a"), &per_host, &[]);
    fixture.append_noop("a", 4, GENERATED_TERM);
    let newest = ["a", "b", "c"].map(|id| back_up(&fixture.state.join(id), &per_host, &[]));

    // The refusal suggests a recovery from the newest backup of each server.
    for source in [&per_host, &newest[1]] {
        let output = restore(source, &dir.join("new"), &["--force"]).expect_exit(1);
        assert!(!dir.join("new/b").exists(), "{output}");
        let [a, b, c] = newest.each_ref().map(|path| path.display());
        let suggestion = format!(
            "op-conductor-init recover plan {c} {b} {a} --execution-rpc \"$CLIENTS\" --output plan.json\n"
        );
        assert!(output.stderr.ends_with(&suggestion), "{output}");

        // The other servers may be running, so the first command must not begin a recovery.
        let first_command = output.stderr.lines().find(|line| line.starts_with("  op-"));
        let runbook = "  op-conductor-init explain runbooks/replace-server";
        assert_eq!(first_command, Some(runbook), "{output}");
    }

    // That command, and a plan from the directory, both start from the longest log.
    let stderr = restore(&per_host, &dir.join("new"), &["--force"]).stderr;
    let stderr = stderr.replace(" --execution-rpc \"$CLIENTS\"", "");
    let risks = [COMMITTED_ENTRIES_AT_RISK, LOST_SERVERS_MAY_RETURN].join(",");
    let allow = ["--allow", &risks, "--format", "json"];
    let plan_from_directory = [&["recover", "plan", "each"][..], &allow].concat();
    for output in [
        run_suggested_command(dir, &stderr, &allow),
        run_in(dir, &plan_from_directory),
    ] {
        let report = output.expect_exit(0).json();
        let base = &report["plan"]["base"];
        assert_eq!(base["id"], "a", "{report:#}");
        assert_eq!(base["index"], 4, "{report:#}");
    }
    run_in(dir, &["recover", "plan", "each", "--allow", &risks])
        .expect_in_stdout("recover apply plan-2.json");
}

#[test]
fn latest_complete_backup_is_offered_if_a_later_one_is_partial() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    let corrupt = back_up(&fixture.state, &fixture.backups(), &[]);
    fs::write(corrupt.join("c/raft-stable.db"), "").unwrap();
    fixture.back_up_server_b();

    let stderr = restore(&fixture.backups(), &dir.join("new"), &["--force"])
        .expect_exit(1)
        .expect_in_stderr("recover plan")
        .stderr;
    run_suggested_command(dir, &stderr, &["--force"])
        .expect_exit(0)
        .expect_in_stdout(fixture.backup.to_str().unwrap());
}

/// Returns the conditional recovery command that `verify` suggests for `backups` in `dir`.
fn suggested_recovery(dir: &Path, backups: &str) -> String {
    let output = run_in(dir, &["verify", backups, "--format", "json"]).json();
    let steps = output["what_to_do"]["steps"].as_array().unwrap();
    steps
        .iter()
        .find_map(|step| step["only_if"]["command"].as_str())
        .unwrap()
        .to_owned()
}

#[test]
fn verify_suggests_a_recovery_from_all_per_host_backups() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    let per_host = fixture.dir.path().join("each");
    for id in ABC {
        fixture.append_noop(id, 4, GENERATED_TERM);
    }

    // With a backup of only one server, that backup is the input, and all members stay.
    let of_a = back_up(&fixture.state.join("a"), &per_host, &[]);
    let suggestion = suggested_recovery(dir, "each");
    assert!(suggestion.contains("each/raft-backup-"), "{suggestion}");
    assert!(!suggestion.contains("--remove"), "{suggestion}");

    // If the checked backup is beside those of the other servers, their directory is the only input.
    for id in ["b", "c"] {
        back_up(&fixture.state.join(id), &per_host, &[]);
    }
    let of_a = of_a.strip_prefix(dir).unwrap().to_str().unwrap();
    assert_eq!(
        suggested_recovery(dir, of_a),
        "op-conductor-init recover plan each --output plan.json --execution-rpc a=URL \
         --execution-rpc b=URL --execution-rpc c=URL"
    );
}
