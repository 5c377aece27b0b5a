//! Commands that are given a directory of backups instead of a single backup.

use std::fs;
use std::path::Path;
use std::process::Output;

use serde_json::Value;

use super::finding_ids::{COMMITTED_ENTRIES_AT_RISK, LOST_SERVERS_MAY_RETURN};
use super::{ABC, Fixture, GENERATED_TERM, read_state, restore, run_suggested_command};
use crate::backup::back_up;
use crate::backup::finding_ids::CHECKSUM_MISMATCH;
use crate::common::command::command;
use crate::common::state::run_in;

#[test]
fn output_names_the_backup_that_was_chosen() {
    let fixture = Fixture::new();
    let (code, stdout, stderr) = restore(
        fixture.backup.parent().unwrap(),
        &fixture.state,
        &["--dry-run"],
    );
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(
        stdout.contains(fixture.backup.to_str().unwrap()),
        "{stdout}{stderr}"
    );
}

/// Runs `restore latest` with the backup directory set by its environment variable.
fn restore_latest(dir: &Path, args: &[&str]) -> Output {
    command(dir, &[&["restore", "latest", "--force"], args].concat())
        .env("OP_CONDUCTOR_INIT_BACKUP_DIR", "backups")
        .output()
        .unwrap()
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
    let (code, stdout, stderr) = run_in(dir, &["restore", "backups", "first", "--force"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(
        read_state(&dir.join("first")) == new_state,
        "{stdout}{stderr}"
    );

    // If the newest backup is corrupt, the previous one is restored.
    fs::write(newer_backup.join("b/raft-stable.db"), "").unwrap();
    let output = restore_latest(dir, &["second"]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains(CHECKSUM_MISMATCH), "{stderr}");
    assert!(read_state(&dir.join("second")) == old_state, "{stderr}");

    // `latest` needs both a target and the backup directory.
    assert_eq!(
        restore_latest(dir, &[]).status.code(),
        Some(2),
        "no directory is guessed"
    );
    assert!(!dir.join("latest").exists(), "no directory is guessed");
    let (code, _, stderr) = run_in(dir, &["restore", "latest", "third", "--force"]);
    assert_eq!(code, 2, "{stderr}");
    assert!(stderr.contains("OP_CONDUCTOR_INIT_BACKUP_DIR"), "{stderr}");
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
        let (code, stdout, stderr) = restore(source, &dir.join("new"), &["--force"]);
        assert_eq!(code, 1, "{stdout}{stderr}");
        assert!(!dir.join("new/b").exists(), "{stdout}{stderr}");
        let [a, b, c] = newest.each_ref().map(|path| path.display());
        let suggestion = format!(
            "op-conductor-init recover plan {c} {b} {a} --execution-rpc \"$CLIENTS\" --output plan.json\n"
        );
        let first_hint = stderr.split("hint: if the backups").next().unwrap();
        assert!(first_hint.ends_with(&suggestion), "{stderr}");
        assert_eq!(
            stderr.contains("`explain GUARD-005`"),
            source != &per_host,
            "{stderr}"
        );
    }

    // That command, and a plan from the directory, both start from the longest log.
    let (_, _, stderr) = restore(&per_host, &dir.join("new"), &["--force"]);
    let stderr = stderr.replace(" --execution-rpc \"$CLIENTS\"", "");
    let risks = [COMMITTED_ENTRIES_AT_RISK, LOST_SERVERS_MAY_RETURN].join(",");
    let allow = ["--allow", &risks, "--format", "json"];
    let plan_from_directory = [&["recover", "plan", "each"][..], &allow].concat();
    for (code, stdout, stderr) in [
        run_suggested_command(dir, &stderr, &allow),
        run_in(dir, &plan_from_directory),
    ] {
        let output: Value = serde_json::from_str(&stdout).unwrap();
        let base = &output["plan"]["base"];
        assert_eq!(code, 0, "{stdout}{stderr}");
        assert_eq!(base["id"], "a", "{stdout}{stderr}");
        assert_eq!(base["index"], 4, "{stdout}{stderr}");
    }
    let (_, text, _) = run_in(dir, &["recover", "plan", "each", "--allow", &risks]);
    assert!(text.contains("recover apply plan-2.json"), "{text}");
}

#[test]
fn latest_complete_backup_is_offered_if_a_later_one_is_partial() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    let corrupt = back_up(&fixture.state, &fixture.backups(), &[]);
    fs::write(corrupt.join("c/raft-stable.db"), "").unwrap();
    fixture.back_up_server_b();

    let (code, _, stderr) = restore(&fixture.backups(), &dir.join("new"), &["--force"]);
    assert_eq!(code, 1, "{stderr}");
    assert!(stderr.contains("recover plan"), "{stderr}");
    let (code, stdout, stderr) = run_suggested_command(dir, &stderr, &["--force"]);
    assert_eq!(code, 0, "{stdout}{stderr}");
    assert!(
        stdout.contains(fixture.backup.to_str().unwrap()),
        "{stdout}"
    );
}

/// Returns the conditional recovery command that `verify` suggests for the backups in `dir`/each.
fn suggested_recovery(dir: &Path) -> String {
    let (_, stdout, _) = run_in(dir, &["verify", "each", "--format", "json"]);
    let output: Value = serde_json::from_str(&stdout).unwrap();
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
    back_up(&fixture.state.join("a"), &per_host, &[]);
    let suggestion = suggested_recovery(dir);
    assert!(suggestion.contains("each/raft-backup-"), "{suggestion}");
    assert!(!suggestion.contains("--remove"), "{suggestion}");

    // With backups of all servers, the directory is the only input.
    for id in ["b", "c"] {
        back_up(&fixture.state.join(id), &per_host, &[]);
    }
    assert_eq!(
        suggested_recovery(dir),
        "op-conductor-init recover plan each --output plan.json --execution-rpc a=URL \
         --execution-rpc b=URL --execution-rpc c=URL"
    );
}
