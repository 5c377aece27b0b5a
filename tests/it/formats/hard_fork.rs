//! Runs the commands on state whose blocks have a format that is newer than this tool.

use std::fs::{self, File};
use std::path::Path;

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::LogType;
use serde_json::Value;
use tempfile::TempDir;

use crate::common::command::command;
use crate::common::output::{Capture, RunOutput};
use crate::common::state::append_log_entry;
use crate::common::temp_dir;
use crate::fixtures::cluster::{ABC, Entry, identical_servers, noop, patched};
use crate::fixtures::command_line::{file_names, run_line};
use crate::fixtures::files::{copy_dir, first_path_in};
use crate::fixtures::hard_fork::{
    FIXED_LEN_OFFSET, LAYOUTS, TRANSACTIONS_OFFSET, with_longer_layout, with_other_hash_rule,
};

const NEWER_FORMAT: &str = "PAY-012";
const FIRST_BLOCK: usize = 101;
pub(crate) const LAST_BLOCK: usize = 130;
/// The number of blocks before the hard fork.
pub(crate) const OLD_COUNT: usize = 10;
pub(crate) const START: &str = "generate --if-absent --only b --output-dir state --server-ids a,b,c \
                     --initial-leader a --nodes a.example:50050,b.example:50050,c.example:50050";

pub(crate) type Fork = fn(&[u8]) -> Vec<u8>;
const FORKS: [Fork; 2] = [with_longer_layout, with_other_hash_rule];

pub(crate) fn valid_blocks() -> Vec<Vec<u8>> {
    let first = Envelope::decode(include_bytes!("../../vectors/payload/v4.ssz")).unwrap();
    std::iter::successors(Some(first), |block| block.child().ok())
        .take(LAST_BLOCK - FIRST_BLOCK + 1)
        .map(|block| block.encode())
        .collect()
}

pub(crate) fn forked_blocks(fork: Fork) -> Vec<Vec<u8>> {
    let mut blocks = valid_blocks();
    for block in &mut blocks[OLD_COUNT..] {
        *block = fork(block);
    }
    blocks
}

/// Returns a directory whose subdirectory `state` has three servers with `blocks`. Each block is
/// followed by a no-op, so the block at `position` has the index `2 * position + 2`.
pub(crate) fn workspace(blocks: &[Vec<u8>], snapshot_position: Option<usize>) -> TempDir {
    workspace_with_snapshot(
        blocks,
        snapshot_position.map(|position| (position, &*blocks[position])),
    )
}

/// Like [`workspace`], with the position and the content of the snapshot.
pub(crate) fn workspace_with_snapshot(
    blocks: &[Vec<u8>],
    snapshot: Option<(usize, &[u8])>,
) -> TempDir {
    let entries: Vec<Entry> = blocks
        .iter()
        .flat_map(|block| [(2, (LogType::Command, block.clone())), (2, noop())])
        .collect();
    let cluster = identical_servers(&entries);
    if let Some((position, payload)) = snapshot {
        for id in ABC {
            cluster.snapshot_of(payload, id, 2 * position as u64 + 2, 2, 1, ABC);
        }
    }
    let dir = temp_dir();
    copy_dir(cluster.path(), &dir.path().join("state"));
    dir
}

/// Calls `test` for each kind of fork: without a snapshot, and with one from before the fork, from
/// after it, and of the last block.
fn for_each_forked_state(test: impl Fn(&Path)) {
    for fork in FORKS {
        let blocks = forked_blocks(fork);
        for snapshot in [
            None,
            Some(OLD_COUNT - 1),
            Some(OLD_COUNT + 1),
            Some(blocks.len() - 1),
        ] {
            test(workspace(&blocks, snapshot).path());
        }
    }
}

/// Returns the distinct ids of the errors and warnings about payloads and snapshots.
pub(crate) fn problem_ids(report: &Value) -> Vec<&str> {
    let mut ids: Vec<&str> = report["findings"]
        .as_array()
        .unwrap()
        .iter()
        .map(|finding| finding["id"].as_str().unwrap())
        .filter(|id| id.starts_with("PAY-") || id.starts_with("SNAP-"))
        .collect();
    ids.sort_unstable();
    ids.dedup();
    ids
}

fn assert_succeeds_with_one_warning(output: RunOutput) {
    let output = output.expect_exit(0);
    let count = output
        .single_line()
        .matches("upgrade op-conductor-init")
        .count();
    assert_eq!(count, 1, "{output}");
}

#[test]
fn server_starts_with_one_warning() {
    for_each_forked_state(|dir| assert_succeeds_with_one_warning(run_line(dir, START)));
}

#[test]
fn verify_warns_once_and_knows_the_head() {
    for_each_forked_state(|dir| {
        assert_succeeds_with_one_warning(run_line(dir, "verify state"));
        let report = run_line(dir, "verify state --json").json();
        assert_eq!(problem_ids(&report), [NEWER_FORMAT]);
        let info = run_line(dir, "info state/a --json").expect_exit(0).json();
        assert_eq!(info["nodes"][0]["unsafe_head"]["number"], LAST_BLOCK);
    });
}

#[test]
fn verify_fails_for_a_known_release_and_warns_for_a_later_one() {
    for_each_forked_state(|dir| {
        let report = run_line(dir, "verify state --for v0.9.4 --json")
            .expect_exit(1)
            .json();
        assert_eq!(problem_ids(&report), ["PAY-005", NEWER_FORMAT]);
        assert_succeeds_with_one_warning(run_line(dir, "verify state --for v0.99.0"));
    });
}

/// Returns each tag of op-conductor, with the names of the layouts that it decodes.
fn layouts_by_tag() -> Vec<(&'static str, Vec<&'static str>)> {
    let mut tags = Vec::new();
    for line in include_str!("../../vectors/conductor-tags.txt").lines() {
        if let [tag, _, _, _, layouts] = line.split(" | ").collect::<Vec<_>>()[..] {
            tags.push((tag, layouts.split(", ").collect()));
        }
    }
    tags
}

#[test]
fn release_is_accepted_exactly_for_the_layouts_that_it_decodes() {
    let mut tags = layouts_by_tag();
    tags.dedup_by(|next, previous| next.1 == previous.1);
    let names: Vec<&str> = LAYOUTS.iter().map(|(name, _)| *name).collect();
    assert_eq!(names, tags.last().unwrap().1, "LAYOUTS is incomplete");

    let vectors = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/vectors/payload");
    for (layout, vector) in LAYOUTS {
        let block = fs::read(vectors.join(format!("{vector}.ssz"))).unwrap();
        for snapshot in [None, Some(0)] {
            let dir = workspace(std::slice::from_ref(&block), snapshot);
            for (tag, decoded) in &tags {
                let exit_status = i32::from(!decoded.contains(layout));
                for command in ["verify", "recover plan"] {
                    run_line(dir.path(), &format!("{command} state --for {tag}"))
                        .expect_exit(exit_status);
                }
            }
        }
    }
}

#[test]
fn backups_and_restores_keep_every_entry() {
    for_each_forked_state(|dir| {
        assert_succeeds_with_one_warning(run_line(dir, "backup state backups"));
        let archive = File::create(dir.join("streamed.tar.zst")).unwrap();
        assert_succeeds_with_one_warning(
            command(dir, &["backup", "state", "-"])
                .stdout(archive)
                .capture(),
        );
        assert_succeeds_with_one_warning(run_line(dir, "backups verify streamed.tar.zst"));
        assert_succeeds_with_one_warning(run_line(
            dir,
            "restore streamed.tar.zst restored --force",
        ));
        assert_same_log(dir, "restored/a");
    });
}

fn assert_same_log(dir: &Path, copy: &str) {
    let original = run_line(dir, "log export state/a").expect_exit(0);
    assert_eq!(
        run_line(dir, &format!("log export {copy}")).stdout,
        original.stdout
    );
}

#[test]
fn salvage_and_compaction_keep_every_entry() {
    for_each_forked_state(|dir| {
        assert_succeeds_with_one_warning(run_line(dir, "salvage state/a --output-dir salvaged"));
        assert_same_log(dir, "salvaged/a");
        run_line(dir, "compact state --output-dir compacted").expect_exit(0);
        assert_same_log(dir, "compacted/a");
    });
}

#[test]
fn recovery_is_refused_from_directories_and_from_collected_facts() {
    for_each_forked_state(|dir| {
        run_line(dir, "recover collect state --output facts.json").expect_exit(0);
        for input in ["state", "facts.json"] {
            let output =
                run_line(dir, &format!("recover plan {input} --output plan.json")).expect_exit(1);
            assert!(
                output.single_line().contains("upgrade op-conductor-init"),
                "{output}"
            );
            assert!(!dir.join("plan.json").exists());
        }
    });
}

#[test]
fn recovery_does_not_go_back_to_a_block_from_before_the_fork() {
    for_each_forked_state(|dir| {
        fs::write(dir.join("old.ssz"), &valid_blocks()[OLD_COUNT - 1]).unwrap();
        let output = run_line(dir, "recover plan state --unsafe-head old.ssz").expect_exit(1);
        assert!(output.text().contains("RECOVER-003"), "{output}");
    });
}

#[test]
fn backup_from_before_the_fork_is_kept_but_not_restored_over_newer_blocks() {
    for fork in FORKS {
        let blocks = forked_blocks(fork);
        let workspace = workspace(&blocks[..OLD_COUNT], None);
        let dir = workspace.path();
        for _ in 0..2 {
            run_line(dir, "backup state backups").expect_exit(0);
        }
        for id in ABC {
            let log = dir.join(format!("state/{id}/raft-log.db"));
            for (index, block) in (2 * OLD_COUNT as u64 + 2..).zip(&blocks[OLD_COUNT..]) {
                append_log_entry(&log, index, 2, LogType::Command, Some(block));
            }
        }
        run_line(dir, "restore backups state --force").expect_exit(1);
        for _ in 0..2 {
            run_line(dir, "backup state backups").expect_exit(0);
        }

        let names = file_names(&dir.join("backups"));
        run_line(dir, "backups prune backups --keep 1").expect_exit(0);
        assert_eq!(file_names(&dir.join("backups")), [&*names[1], &*names[3]]);
        run_line(dir, "restore backups restored --force").expect_exit(0);
        assert_same_log(dir, "restored/a");
    }
}

fn assert_corrupt(blocks: &[Vec<u8>], snapshot_position: Option<usize>, expected_ids: &[&str]) {
    let dir = workspace(blocks, snapshot_position);
    let report = run_line(dir.path(), "verify state/a --json")
        .expect_exit(1)
        .json();
    assert_eq!(problem_ids(&report), expected_ids);
    run_line(dir.path(), START).expect_exit(0);
}

#[test]
fn blocks_that_a_valid_block_follows_are_corrupt() {
    for fork in FORKS {
        let mut blocks = forked_blocks(fork);
        *blocks.last_mut().unwrap() = valid_blocks().pop().unwrap();
        assert_corrupt(&blocks, None, &["PAY-001"]);
    }
    let mut blocks = valid_blocks();
    blocks[5] = with_longer_layout(&blocks[5]);
    assert_corrupt(&blocks, None, &["PAY-001"]);
    // The checksum proves that op-conductor wrote the snapshot in that layout.
    assert_corrupt(&blocks, Some(5), &["PAY-001", NEWER_FORMAT]);
}

#[test]
fn new_hash_rule_needs_sixteen_linked_blocks() {
    let mut blocks = forked_blocks(with_other_hash_rule);
    let dir = workspace(&blocks[..OLD_COUNT + 16], None);
    assert_succeeds_with_one_warning(run_line(dir.path(), "verify state"));
    assert_corrupt(&blocks[..OLD_COUNT + 15], None, &["PAY-001"]);
    blocks.remove(OLD_COUNT + 8);
    assert_corrupt(&blocks, None, &["PAY-001"]);
}

#[test]
fn corruption_before_the_fork_is_still_an_error() {
    for fork in FORKS {
        let mut blocks = forked_blocks(fork);
        blocks[3] = with_other_hash_rule(&blocks[3]);
        assert_corrupt(&blocks, None, &["PAY-001", NEWER_FORMAT]);
    }
}

#[test]
fn flipped_bit_that_lengthens_the_last_block_is_corruption() {
    for bit in 0..4 {
        let mut blocks = valid_blocks();
        let last = blocks.len() - 1;
        blocks[last][FIXED_LEN_OFFSET] ^= 1 << bit;
        assert_corrupt(&blocks, None, &["PAY-001"]);
    }
}

#[test]
fn longer_layout_with_inconsistent_positions_is_an_unknown_format() {
    let longer = with_longer_layout(&valid_blocks()[0]);
    let truncated = longer[..600].to_vec();
    for block in [truncated, patched(&longer, TRANSACTIONS_OFFSET, &[0; 4])] {
        let dir = workspace(&[block], Some(0));
        let report = run_line(dir.path(), "snapshot check state/a --json")
            .expect_exit(0)
            .json();
        assert_eq!(problem_ids(&report), ["PAY-003"]);
    }
}

#[test]
fn flipped_length_among_newer_blocks_is_corruption() {
    for fork in FORKS {
        let mut blocks = forked_blocks(fork);
        blocks[OLD_COUNT + 1][FIXED_LEN_OFFSET] ^= 1;
        assert_corrupt(&blocks, Some(OLD_COUNT + 1), &["PAY-001", NEWER_FORMAT]);
    }
}

#[test]
fn reorg_to_before_the_fork_is_not_corruption() {
    for fork in FORKS {
        let blocks = forked_blocks(fork);
        let reorged = [&blocks[..], &blocks[OLD_COUNT - 1..]].concat();
        let dir = workspace(&reorged, Some(OLD_COUNT + 1));
        assert_succeeds_with_one_warning(run_line(dir.path(), START));
        assert_succeeds_with_one_warning(run_line(dir.path(), "verify state"));
    }
}

#[test]
fn wrong_hash_in_a_snapshot_is_an_error_if_a_valid_block_follows() {
    let blocks = valid_blocks();
    let changed = with_other_hash_rule(&blocks[5]);
    for (log, exit_status) in [(&blocks[..], 1), (&blocks[..3], 0)] {
        let dir = workspace_with_snapshot(log, Some((5, &changed)));
        let report = run_line(dir.path(), "verify state/a --json")
            .expect_exit(exit_status)
            .json();
        assert_eq!(problem_ids(&report), ["PAY-001"]);
        run_line(dir.path(), START).expect_exit(0);
    }
}

#[test]
fn salvage_rebuilds_the_metadata_of_a_newer_snapshot() {
    for fork in FORKS {
        let dir = workspace(&forked_blocks(fork), Some(OLD_COUNT));
        let snapshot = first_path_in(dir.path().join("state/a/snapshots"));
        fs::remove_file(snapshot.join("meta.json")).unwrap();
        run_line(dir.path(), "salvage state/a --output-dir salvaged").expect_exit(0);
        let rebuilt = first_path_in(dir.path().join("salvaged/a/snapshots"));
        assert!(rebuilt.join("meta.json").exists());
    }
}

/// Release 0.7.0 made the archive from blocks 100 to 129, which have a longer layout from 110 on.
#[test]
fn backup_in_which_release_0_7_0_overlooked_the_newer_blocks_is_valid() {
    let dir = temp_dir();
    let archive = include_bytes!("../../vectors/newer-layout-backup.tar.zst");
    fs::write(dir.path().join("old.tar.zst"), archive).unwrap();
    assert_succeeds_with_one_warning(run_line(dir.path(), "backups verify old.tar.zst"));
}

#[test]
fn newer_blocks_of_another_generation_are_not_discarded_as_corrupt() {
    // So few blocks with another hash rule look corrupt, so `backup` fails and keeps the backup.
    for (fork, backup_status) in FORKS.into_iter().zip([0, 1]) {
        let blocks = forked_blocks(fork);
        let old = workspace(&blocks[..OLD_COUNT], None);
        let regenerated = workspace(&blocks[OLD_COUNT..2 * OLD_COUNT], None);
        run_line(regenerated.path(), "backup state backups").expect_exit(backup_status);
        copy_dir(
            &regenerated.path().join("backups"),
            &old.path().join("backups"),
        );
        let output = run_line(old.path(), "recover plan state backups").expect_exit(1);
        assert!(output.text().contains("RECOVER-003"), "{output}");
    }
}

#[test]
fn recovery_takes_an_undecodable_last_block_from_another_server_or_refuses() {
    for offset in [FIXED_LEN_OFFSET, TRANSACTIONS_OFFSET + 2] {
        let blocks = valid_blocks();
        let mut last = blocks.last().unwrap().clone();
        last[offset] ^= 1;
        let dir = workspace(&blocks, None);
        for id in ABC {
            let log = dir.path().join(format!("state/{id}/raft-log.db"));
            append_log_entry(
                &log,
                2 * blocks.len() as u64,
                2,
                LogType::Command,
                Some(&last),
            );
            let output = run_line(dir.path(), "recover plan state --json");
            if *id == "a" {
                assert_eq!(
                    output.expect_exit(0).json()["plan"]["head"]["number"],
                    LAST_BLOCK
                );
            } else {
                output.expect_exit(1);
            }
        }
    }
}
