//! A restore never discards a block without naming it, and checks the same servers however the
//! destination is spelled.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM, LOG_FILE, LogType, STABLE_FILE};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::finding_ids::{CURRENT_STATE_UNREADABLE, LOG_ROLLBACK, PARTIAL_RESTORE};
use super::{ABC, numbers_in, restore};
use crate::backup::back_up;
use crate::common::command::run;
use crate::common::state::{
    append_log_entry, create_test_cluster, put_store_value, read_file_tree, write_file_tree,
};
use crate::common::temp_dir;
use crate::fixtures::cluster::{
    Cluster, Entry, block, block_chain, identical_servers, noops, zero_log_metas,
};

/// Returns a directory with a backup whose logs have `blocks` between many other entries, so that
/// no comparison of terms and indexes refuses it.
fn long_backup(blocks: &[Entry]) -> TempDir {
    let cluster = identical_servers(&[&noops(2, 10), blocks, &noops(2, 10)].concat());
    let backups = temp_dir();
    back_up(cluster.path(), backups.path(), &[]);
    backups
}

fn dry_run(backup: &Path, state: &Path, flags: &[&str]) -> Value {
    let flags = [&["--dry-run", "--format", "json"], flags].concat();
    let output = restore(backup, state, &flags).json();
    output["plan"].clone()
}

/// Asserts that the plan has one GUARD-004, whose message starts with these block numbers.
#[track_caller]
fn assert_names_blocks(plan: &Value, severity: &str, numbers: &[u64]) {
    let mut findings = plan["findings"].as_array().unwrap().clone();
    findings.retain(|finding| finding["id"] == LOG_ROLLBACK);
    assert_eq!(findings.len(), 1, "{plan:#}");
    assert_eq!(findings[0]["severity"], severity);
    let message = findings[0]["message"].as_str().unwrap();
    assert!(numbers_in(message).starts_with(numbers), "{message}");
    let refused_by = plan["refused_by"].as_array().unwrap();
    assert_eq!(
        refused_by.contains(&json!(LOG_ROLLBACK)),
        severity == "error"
    );
}

/// Restores a backup, and returns the directory that keeps the old state.
fn replace(backup: &Path, state: &Path) -> PathBuf {
    let output = restore(backup, state, &["--force", "--format", "json"])
        .expect_exit(0)
        .json();
    output["replaced"].as_str().unwrap().into()
}

#[test]
fn longer_log_with_a_lower_unsafe_head_is_refused() {
    let backup = long_backup(&block_chain(1));
    // The second cluster has no block that links it to the backup.
    for first in [0, 5] {
        let current = identical_servers(&block_chain(5)[first..]);
        let plan = dry_run(backup.path(), current.path(), &[]);
        assert_names_blocks(&plan, "error", &[102, 105, 101]);
        let plan = dry_run(backup.path(), current.path(), &["--allow", LOG_ROLLBACK]);
        assert_names_blocks(&plan, "warning", &[102, 105, 101]);
    }
}

#[test]
fn backup_without_a_block_does_not_replace_a_generated_unsafe_head() {
    let dir = temp_dir();
    let plan = dry_run(
        long_backup(&[]).path(),
        &create_test_cluster(dir.path()),
        &[],
    );
    assert_names_blocks(&plan, "error", &[100]);
}

#[test]
fn unsafe_head_on_another_branch_is_refused_at_any_height() {
    // Neither this block nor the parent that it names is on the backup's chain.
    let current = identical_servers(&[(2, block(102))]);
    for descendant_count in [1, 2, 6] {
        let backup = long_backup(&block_chain(descendant_count));
        assert_names_blocks(
            &dry_run(backup.path(), current.path(), &[]),
            "error",
            &[102],
        );
    }
}

#[test]
fn descendant_is_accepted_and_an_unknown_relation_is_noted() {
    let current = identical_servers(&block_chain(1));
    let plan = dry_run(
        long_backup(&block_chain(6)[2..]).path(),
        current.path(),
        &[],
    );
    assert!(!plan.to_string().contains("GUARD-"), "{plan:#}");

    let plan = dry_run(
        long_backup(&block_chain(6)[3..]).path(),
        current.path(),
        &[],
    );
    assert_names_blocks(&plan, "note", &[101]);
}

#[test]
fn blocks_in_a_corrupt_log_are_seen() {
    let current = identical_servers(&block_chain(3));
    for id in ABC {
        zero_log_metas(&current, id);
    }
    let allow = ["--allow", CURRENT_STATE_UNREADABLE];
    let plan = dry_run(long_backup(&block_chain(1)).path(), current.path(), &allow);
    assert_names_blocks(&plan, "error", &[102, 103]);

    let plan = dry_run(long_backup(&block_chain(3)).path(), current.path(), &allow);
    assert_eq!(plan["refused_by"], json!([]));
}

#[test]
fn block_of_a_commit_with_an_invalid_meta_page_is_seen() {
    let backup = long_backup(&block_chain(0));
    let (_, (_, block_101)) = &block_chain(1)[1];
    for meta_offset in [0, 4096] {
        let current = identical_servers(&block_chain(0));
        let log = current.path().join("a/raft-log.db");
        append_log_entry(&log, 3, 2, LogType::Command, Some(block_101));
        let mut bytes = fs::read(&log).unwrap();
        bytes[meta_offset + 64] ^= 1;
        fs::write(&log, bytes).unwrap();
        assert_names_blocks(
            &dry_run(backup.path(), current.path(), &[]),
            "error",
            &[101],
        );
    }
}

#[test]
fn undo_of_unchanged_servers_names_the_blocks_that_it_drops() {
    let current = identical_servers(&block_chain(1));
    let kept = replace(long_backup(&block_chain(4)).path(), current.path());
    assert_names_blocks(
        &dry_run(&kept, current.path(), &[]),
        "warning",
        &[102, 104, 101],
    );
    replace(&kept, current.path());
}

#[test]
fn undo_after_an_election_needs_no_override_only_if_it_brings_back_a_higher_block() {
    for (descendant_count, is_refused) in [(3, false), (1, true)] {
        let backups = temp_dir();
        back_up(
            identical_servers(&block_chain(1)).path(),
            backups.path(),
            &[],
        );
        let current = identical_servers(&[block_chain(descendant_count), noops(2, 1)].concat());
        let flags = ["--force", "--format=json", "--allow", LOG_ROLLBACK];
        let output = restore(backups.path(), current.path(), &flags)
            .expect_exit(0)
            .json();
        for id in ABC {
            let dir = current.path().join(id);
            append_log_entry(&dir.join(LOG_FILE), 4, 3, LogType::Noop, None);
            put_store_value(
                &dir.join(STABLE_FILE),
                CONF_BUCKET,
                CURRENT_TERM.as_bytes(),
                &3_u64.to_be_bytes(),
            );
        }

        let kept = Path::new(output["replaced"].as_str().unwrap());
        let plan = dry_run(kept, current.path(), &[]);
        assert_eq!(plan["refused_by"] != json!([]), is_refused, "{plan:#}");
    }
}

#[test]
fn reorg_in_a_log_that_continues_the_current_one_discards_nothing() {
    let orphan = include_bytes!("../../vectors/payload/v4.ssz").to_vec();
    let before = [block_chain(0), vec![(2, (LogType::Command, orphan))]].concat();
    let after = identical_servers(&[&before, &block_chain(2)[1..]].concat());
    let backups = temp_dir();
    back_up(after.path(), backups.path(), &[]);

    let plan = dry_run(backups.path(), identical_servers(&before).path(), &[]);
    assert!(!plan.to_string().contains("GUARD-"), "{plan:#}");
}

#[test]
fn loss_on_a_single_server_is_reported_for_that_server() {
    let current = Cluster::new();
    for (id, descendant_count) in [("a", 1), ("b", 2), ("c", 1)] {
        current.server(id, 2, &ABC, &block_chain(descendant_count));
    }
    let plan = dry_run(long_backup(&block_chain(1)).path(), current.path(), &[]);
    let mut findings = plan["findings"].as_array().unwrap().iter();
    let loss = findings.find(|finding| finding["id"] == LOG_ROLLBACK);
    assert_eq!(loss.unwrap()["place"]["node"], "b", "{plan:#}");
}

#[test]
fn server_of_another_cluster_in_the_same_directory_is_not_compared() {
    let current = identical_servers(&block_chain(1));
    let backups = temp_dir();
    back_up(current.path(), backups.path(), &[]);
    current.server(
        "x",
        9,
        &["x", "y"],
        &[noops(2, 10), block_chain(5)].concat(),
    );

    let plan = dry_run(backups.path(), current.path(), &[]);
    assert_eq!(plan["refused_by"], json!([]), "{plan:#}");
}

#[test]
fn peers_are_compared_however_the_destination_is_spelled() {
    let backup = long_backup(&block_chain(1));
    let current = identical_servers(&block_chain(3));
    let server = current.path().join("a");
    fs::remove_dir_all(&server).unwrap();
    fs::create_dir(&server).unwrap();
    let links = temp_dir();
    symlink(&server, links.path().join("a")).unwrap();

    for destination in [
        current.path(),
        &server,
        &server.join("."),
        &links.path().join("a"),
        &links.path().join("a/"),
    ] {
        let plan = dry_run(backup.path(), destination, &["--node", "a"]);
        assert_eq!(
            plan["refused_by"],
            json!([LOG_ROLLBACK, PARTIAL_RESTORE]),
            "{destination:?}"
        );
    }
}

#[test]
fn unreadable_directory_matters_only_if_it_is_named_after_a_member() {
    let backup = long_backup(&block_chain(1));
    for (name, expected) in [
        ("certs", json!([LOG_ROLLBACK])),
        ("c", json!([LOG_ROLLBACK, CURRENT_STATE_UNREADABLE])),
    ] {
        let current = identical_servers(&block_chain(3));
        for id in ["a", "c"] {
            fs::remove_dir_all(current.path().join(id)).unwrap();
        }
        // Not even root can read a link to itself.
        symlink(name, current.path().join(name)).unwrap();
        for destination in [current.path(), &current.path().join("a")] {
            let flags = ["--node", "a", "--allow", PARTIAL_RESTORE];
            let plan = dry_run(backup.path(), destination, &flags);
            assert_eq!(plan["refused_by"], expected, "{destination:?}");
        }
    }
}

#[test]
fn replaced_directory_is_never_a_destination() {
    let backup = long_backup(&block_chain(1));
    let current = identical_servers(&block_chain(1));
    let kept = [(); 3].map(|()| replace(backup.path(), current.path()));
    let before = read_file_tree(current.path());

    // A shell pattern matches two or three directories.
    let paths = kept.each_ref().map(|path| path.to_str().unwrap());
    for matches in [&paths[..2], &paths] {
        let output = run(&[&["restore"], matches, &["--force"]].concat()).expect_exit(1);
        let latest = kept[2].file_name().unwrap().to_str().unwrap();
        assert!(output.stderr.contains(latest), "{output}");
    }
    let state = current.path().to_str().unwrap();
    run(&[
        "restore",
        paths[0],
        paths[1],
        "--state-dir",
        state,
        "--force",
    ])
    .expect_exit(2);

    let links = temp_dir();
    symlink(&kept[0], links.path().join("link")).unwrap();
    for destination in [kept[0].join("new"), links.path().join("link")] {
        restore(backup.path(), &destination, &["--force"]).expect_exit(1);
    }
    assert!(read_file_tree(current.path()) == before);
}

#[test]
fn directories_of_other_servers_than_voters_do_not_keep_a_block() {
    let old = identical_servers(&[noops(2, 10), block_chain(1)].concat());
    let ahead = identical_servers(&[noops(2, 10), block_chain(2)].concat());
    fs::remove_dir_all(old.path().join("a")).unwrap();
    for name in ["a", "a.bak", "a.old"] {
        write_file_tree(
            &old.path().join(name),
            &read_file_tree(&ahead.path().join("a")),
        );
    }
    let backups = temp_dir();
    back_up(old.path(), backups.path(), &[]);

    let current = identical_servers(&block_chain(2));
    assert_names_blocks(
        &dry_run(backups.path(), current.path(), &[]),
        "error",
        &[102],
    );
}
