//! Runs the commands on snapshots that are intact, but hold no block that this tool can decode.
//!
//! op-conductor v0.9.9 wrote the clusters in tests/vectors/conductor-states/v0.9.9.tar.zst:
//!
//! - `empty-snapshot` has run without an unsafe head until every server had a snapshot.
//! - `empty-snapshot-and-blocks` is the same cluster after it has committed the blocks 101 to 105.
//! - `snapshot-with-block` is that cluster at block 117, after the next snapshot.

use std::fs;
use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;

use crate::common::temp_dir;
use crate::fixtures::cluster::{ABC, patched};
use crate::fixtures::command_line::{file_names, run_line};
use crate::fixtures::files::{copy_dir, first_path_in};
use crate::fixtures::hard_fork::{
    TRANSACTIONS_OFFSET, compressed, with_longer_layout, with_other_encoding,
};
use crate::formats::hard_fork::{
    LAST_BLOCK, OLD_COUNT, START, problem_ids, valid_blocks, workspace, workspace_with_snapshot,
};

const EMPTY: &str = "SNAP-016";
const UNKNOWN_FORMAT: &str = "PAY-003";
const UNREADABLE_BY_RELEASE: &str = "PAY-005";

/// Returns a directory whose subdirectory `state` is the cluster `name` that v0.9.9 has written.
fn written_by_v0_9_9(name: &str) -> TempDir {
    let archive = include_bytes!("../../vectors/conductor-states/v0.9.9.tar.zst");
    let unpacked = temp_dir();
    let mut archive = tar::Archive::new(zstd::Decoder::new(&archive[..]).unwrap());
    archive.unpack(unpacked.path()).unwrap();
    let dir = temp_dir();
    copy_dir(&unpacked.path().join(name), &dir.path().join("state"));
    dir
}

fn verify(dir: &Path, arguments: &str, exit_status: i32) -> Value {
    let line = format!("verify {arguments} --json");
    run_line(dir, &line).expect_exit(exit_status).json()
}

fn assert_starts_and_is_backed_up_and_restored(dir: &Path) {
    for line in [
        START,
        "snapshot check state/a",
        "backup state backups",
        "backups verify backups",
        "restore backups restored --force",
        "salvage state/a --output-dir salvaged",
        "compact state/a --output-dir compacted",
    ] {
        run_line(dir, line).expect_exit(0);
    }
}

#[test]
fn state_of_v0_9_9_is_valid_and_has_its_head() {
    for (name, head, problems) in [
        ("empty-snapshot", None, &["PAY-002", EMPTY][..]),
        ("empty-snapshot-and-blocks", Some(105), &[EMPTY]),
        ("snapshot-with-block", Some(117), &[]),
    ] {
        let workspace = written_by_v0_9_9(name);
        let dir = workspace.path();
        assert_starts_and_is_backed_up_and_restored(dir);
        for state in ["state", "restored"] {
            let report = verify(dir, state, 0);
            assert_eq!(problem_ids(&report), problems, "{name}");
            assert_eq!(report["nodes"][0]["unsafe_head"]["number"].as_u64(), head);
        }
    }
}

#[test]
fn empty_snapshot_is_an_error_only_for_a_release_that_cannot_start_from_it() {
    let dir = written_by_v0_9_9("empty-snapshot-and-blocks");
    for (release, exit_status, problems) in [
        ("v0.9.4", 1, &[UNREADABLE_BY_RELEASE][..]),
        ("v0.9.7", 1, &[UNREADABLE_BY_RELEASE]),
        ("v0.9.8", 0, &[]),
        ("v0.10.0", 0, &[]),
        // The table cannot tell whether this tag of the Go module has the fix.
        ("v1.99.0", 0, &[EMPTY]),
    ] {
        let report = verify(dir.path(), &format!("state --for {release}"), exit_status);
        assert_eq!(problem_ids(&report), problems, "{release}");
    }

    let output = run_line(dir.path(), "verify state --for v0.9.7").expect_exit(1);
    let text = output.single_line();
    assert!(text.contains("Run op-conductor v0.9.8 and later"), "{text}");
    assert!(!text.contains("recover"), "{text}");
}

#[test]
fn crash_at_the_first_snapshot_is_not_predicted_for_a_release_with_the_fix() {
    let dir = written_by_v0_9_9("empty-snapshot");
    let mentions_crash = |release: &str, exit_status| {
        let report = verify(dir.path(), &format!("state --for {release}"), exit_status);
        report.to_string().contains("crash")
    };
    assert!(mentions_crash("v0.9.7", 1));

    // A server that was killed during a snapshot leaves the same file as one that has crashed.
    let unfinished = dir.path().join("state/a/snapshots/1005-12-1.tmp");
    fs::create_dir(&unfinished).unwrap();
    fs::write(unfinished.join("state.bin"), "").unwrap();
    assert!(!mentions_crash("v0.9.9", 0));
    verify(dir.path(), "state", 0);
}

#[cfg(feature = "gate")]
#[test]
fn gate_fails_a_release_that_cannot_start_from_an_empty_snapshot() {
    use crate::common::command::command;
    use crate::common::output::Capture;

    let dir = written_by_v0_9_9("empty-snapshot-and-blocks");
    for (job, outcome) in [
        ("--target=v0.9.7", "failed"),
        ("--upgrade=v0.9.4..v0.9.9", "failed"),
        ("--upgrade=v0.9.9..v0.9.4", "failed"),
        // The state is accepted, so the run gets as far as the missing daemon.
        ("--target=v0.9.9", "unknown"),
    ] {
        let report = command(dir.path(), &["gate", "state", job, "--json"])
            .env("DOCKER_HOST", "unix:///nonexistent")
            .capture()
            .json();
        let target = &report["targets"][0];
        assert_eq!(target["outcome"], outcome, "{report:#}");
        assert_eq!(target["fault"] == "release", outcome == "failed");
    }
}

#[test]
fn recovery_continues_on_the_block_after_an_empty_snapshot() {
    let workspace = written_by_v0_9_9("empty-snapshot-and-blocks");
    let dir = workspace.path();
    run_line(dir, "recover collect state --output facts.json").expect_exit(0);
    for input in ["state", "facts.json"] {
        let line = format!("recover plan {input} --json");
        let report = run_line(dir, &line).expect_exit(0).json();
        assert_eq!(report["plan"]["head"]["number"], 105);
    }

    run_line(dir, "recover plan state --output plan.json").expect_exit(0);
    run_line(dir, "recover apply plan.json state --yes").expect_exit(0);
    // The recovery's own snapshot has the block, so every release can start from it.
    verify(dir, "state --for v0.9.4", 0);
}

#[test]
fn salvage_rebuilds_the_missing_file_of_an_empty_snapshot() {
    let workspace = written_by_v0_9_9("empty-snapshot-and-blocks");
    let dir = workspace.path();
    let snapshot = first_path_in(dir.join("state/a/snapshots"));
    fs::remove_file(snapshot.join("state.bin")).unwrap();
    verify(dir, "state/a", 1);

    run_line(dir, "salvage state/a --output-dir salvaged").expect_exit(0);
    let rebuilt = first_path_in(dir.join("salvaged/a/snapshots")).join("state.bin");
    assert_eq!(fs::read(rebuilt).unwrap(), b"");
}

#[test]
fn empty_snapshot_is_shown_without_a_head() {
    let dir = written_by_v0_9_9("empty-snapshot");
    let show = run_line(dir.path(), "snapshot show state/a").expect_exit(0);
    let line = show
        .stdout
        .lines()
        .find(|line| line.starts_with("Unsafe head"));
    assert!(line.unwrap().ends_with(" none"), "{show}");
}

#[test]
fn truncated_snapshot_is_not_taken_for_an_empty_one() {
    let dir = written_by_v0_9_9("snapshot-with-block");
    let snapshot = first_path_in(dir.path().join("state/a/snapshots"));
    fs::write(snapshot.join("state.bin"), "").unwrap();
    let report = verify(dir.path(), "state/a", 1);
    assert_eq!(problem_ids(&report), ["SNAP-003", "SNAP-004", "SNAP-010"]);
}

#[test]
fn empty_snapshot_that_includes_a_block_is_an_error() {
    let dir = workspace_with_snapshot(&valid_blocks(), Some((OLD_COUNT, b"")));
    let report = verify(dir.path(), "state", 1);
    assert_eq!(problem_ids(&report), ["SNAP-013", EMPTY]);
}

/// Returns states of a snapshot that no known release writes.
fn undecodable_states() -> Vec<Vec<u8>> {
    let block = &valid_blocks()[OLD_COUNT];
    vec![
        with_other_encoding(block),
        compressed(block),
        b"{}".to_vec(),
        // These begin like a block.
        patched(block, TRANSACTIONS_OFFSET, &[0; 4]),
        with_longer_layout(block)[..600].to_vec(),
    ]
}

#[test]
fn intact_snapshot_in_an_unknown_format_only_leaves_the_head_unknown() {
    for state in undecodable_states() {
        let workspace = workspace_with_snapshot(&valid_blocks(), Some((OLD_COUNT, &state)));
        let dir = workspace.path();
        assert_starts_and_is_backed_up_and_restored(dir);

        let report = verify(dir, "state", 0);
        assert_eq!(problem_ids(&report), [UNKNOWN_FORMAT]);
        let info = run_line(dir, "info state/a --json").expect_exit(0).json();
        for server in [&report["nodes"][0], &info["nodes"][0]] {
            assert_eq!(server.get("unsafe_head"), Some(&Value::Null));
        }
        verify(dir, "state --for v0.9.9", 1);
        verify(dir, "state --for v0.99.0", 0);

        let output = run_line(dir, "recover plan state").expect_exit(1);
        assert!(!output.text().contains("corrupt"), "{output}");
        fs::write(dir.join("head.ssz"), valid_blocks().last().unwrap()).unwrap();
        let line =
            "recover plan state --unsafe-head head.ssz --allow RECOVER-001,RECOVER-005 --json";
        let report = run_line(dir, line).expect_exit(0).json();
        assert_eq!(report["plan"]["head"]["number"], LAST_BLOCK);
    }
}

#[test]
fn snapshot_in_an_unknown_format_does_not_conflict_with_another_of_the_same_entry() {
    let block = &valid_blocks()[OLD_COUNT];
    let mixed = workspace_with_snapshot(&valid_blocks(), Some((OLD_COUNT, block)));
    let upgraded = workspace_with_snapshot(&valid_blocks(), Some((OLD_COUNT, &compressed(block))));
    let dir = mixed.path();
    fs::remove_dir_all(dir.join("state/a")).unwrap();
    copy_dir(&upgraded.path().join("state/a"), &dir.join("state/a"));
    assert_eq!(problem_ids(&verify(dir, "state", 0)), [UNKNOWN_FORMAT]);
    assert_starts_and_is_backed_up_and_restored(dir);
}

#[test]
fn generate_replaces_a_wholly_unknown_head_only_with_the_override() {
    let blocks: Vec<Vec<u8>> = valid_blocks()
        .iter()
        .map(|block| compressed(block))
        .collect();
    let unknown = workspace_with_snapshot(&blocks, Some((OLD_COUNT, &blocks[OLD_COUNT])));
    let dir = unknown.path();
    fs::write(dir.join("head.ssz"), &valid_blocks()[0]).unwrap();
    let line = "generate --force --nodes a=a:1,b=b:1,c=c:1 --initial-leader a --output-dir state \
                --unsafe-head head.ssz";
    run_line(dir, line)
        .expect_exit(1)
        .expect_in_stderr("GUARD-004");
    run_line(dir, &format!("{line} --allow GUARD-004")).expect_exit(0);
}

#[test]
fn prune_keeps_the_last_backup_whose_snapshot_was_checked() {
    let checked = workspace(&valid_blocks()[..=OLD_COUNT], None);
    let dir = checked.path();
    run_line(dir, "backup state backups").expect_exit(0);

    let state = compressed(&valid_blocks()[OLD_COUNT]);
    let later = workspace_with_snapshot(&valid_blocks(), Some((OLD_COUNT, &state)));
    for id in ABC {
        let server = Path::new("state").join(id);
        fs::remove_dir_all(dir.join(&server)).unwrap();
        copy_dir(&later.path().join(&server), &dir.join(&server));
    }
    for _ in 0..2 {
        run_line(dir, "backup state backups").expect_exit(0);
    }

    let names = file_names(&dir.join("backups"));
    run_line(dir, "backups prune backups --keep 1").expect_exit(0);
    assert_eq!(file_names(&dir.join("backups")), [&*names[0], &*names[2]]);
}
