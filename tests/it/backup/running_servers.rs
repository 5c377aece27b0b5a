//! Backups of running servers, whose files change during the copy. A test simulates a running
//! server by holding its locks, and changes its files from the progress callback.

use std::fs;
use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use op_conductor_init::backup::{self, BackupFormat, Error};
use op_conductor_init::bolt::Reader;
use op_conductor_init::raft::{CONF_BUCKET, Index, LogType};
use op_conductor_init::state::{CheckLevel, Node, StateDir};
use op_conductor_init::testing::lock;

use super::passes::PhaseLog;
use super::{
    Verification, back_up, backup_path, cluster_with_snapshots, create_backup, run_backup,
    run_backups_verify, verify_backup,
};
use crate::common::ProgressCallback;
use crate::common::state::{add_snapshot, append_log_entry, put_store_value};
use crate::fixtures::cluster::{ABC, block_chain, encode_members, identical_servers};

/// Switches a server between two snapshots until `done` is set. Like Raft, it writes each snapshot
/// elsewhere, renames it into place, and then removes the previous one.
fn rotate_snapshots(node: &Path, scratch: &Path, done: &AtomicBool) {
    let mut previous = "1-2-1".to_owned();
    for round in 0_u64.. {
        let index = 1 + round % 2;
        let name = format!("1-{index}-1");
        add_snapshot(scratch, index, 1);
        if previous != name {
            fs::rename(
                scratch.join("snapshots").join(&name),
                node.join("snapshots").join(&name),
            )
            .unwrap();
            fs::remove_dir_all(node.join("snapshots").join(&previous)).unwrap();
            previous = name;
        }
        if done.load(Ordering::Relaxed) {
            break;
        }
        std::thread::sleep(Duration::from_millis(round % 7));
    }
}

/// Backs up `source` through the library, and calls `on_progress` after each step of the copy.
fn try_back_up_while(
    source: &Path,
    backups: &Path,
    on_progress: impl Fn() + Sync,
) -> Result<backup::NewBackup, Error> {
    backup::backup(
        source,
        backups,
        BackupFormat::Directory,
        Duration::ZERO,
        &ProgressCallback(|_| on_progress()),
    )
}

fn back_up_while(
    source: &Path,
    backups: &Path,
    on_progress: impl Fn() + Sync,
) -> backup::NewBackup {
    try_back_up_while(source, backups, on_progress).unwrap()
}

#[test]
fn backup_is_consistent_while_the_server_rotates_snapshots() {
    let (dir, state, backups) = cluster_with_snapshots();
    let node = state.join("a");
    let scratch = dir.path().join("scratch");
    let _locks = lock(&[StateDir::new(&node)], Duration::ZERO).unwrap();
    let done = AtomicBool::new(false);
    let results: Vec<_> = std::thread::scope(|scope| {
        scope.spawn(|| rotate_snapshots(&node, &scratch, &done));
        // On a loaded host, the rotation can outpace every attempt of a backup, which then refuses.
        let results = (0..200)
            .map(|_| try_back_up_while(&node, &backups, || {}))
            .filter(|result| !matches!(result, Err(Error::Moving { .. })))
            .take(12)
            .collect();
        done.store(true, Ordering::Relaxed);
        results
    });

    assert_eq!(results.len(), 12);
    for result in results {
        let directory = result.unwrap().path;
        assert_eq!(verify_backup(&directory), Verification::CLEAN);
        assert!((1..=2).contains(&fs::read_dir(directory.join("a/snapshots")).unwrap().count()));
    }
}

#[test]
fn copy_is_retried_if_a_new_snapshot_is_beyond_the_end_of_the_copied_log() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let node = state.join("a");
    let steps = AtomicU64::new(0);
    let _locks = lock(&[StateDir::new(&node)], Duration::ZERO).unwrap();

    // The server appends an entry and takes a snapshot after cluster.json and both databases were
    // copied.
    let created = back_up_while(&node, &backups, || {
        if steps.fetch_add(1, Ordering::Relaxed) == 2 {
            append_next(&node, &AtomicU64::new(4));
            add_snapshot(&node, 4, 4);
        }
    });
    let copy = Node::load(&StateDir::new(created.path.join("a")), CheckLevel::Content).unwrap();
    assert_eq!(copy.log.last.map(|(index, _)| index), Some(Index(4)));
}

#[test]
fn received_snapshot_beyond_the_end_of_the_log_is_copied() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let node = state.join("a");
    let _locks = lock(&[StateDir::new(&node)], Duration::ZERO).unwrap();
    add_snapshot(&node, 9, 4);

    let created = back_up(&node, &backups, &[]);
    run_backups_verify(&created).expect_exit(0);
    assert!(created.join("a/snapshots/4-9-1/state.bin").is_file());
}

#[test]
fn zeroed_database_of_a_running_server_leads_to_verify() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let node = state.join("a");
    let _locks = lock(&[StateDir::new(&node)], Duration::ZERO).unwrap();
    fs::write(node.join("raft-stable.db"), [0; 16384]).unwrap();

    let error = try_back_up_while(&node, &backups, || {}).unwrap_err();
    assert!(error.hint().unwrap().contains("`verify`"), "{error:?}");
}

/// Appends an entry of term 4 at `next_index`, and increments that index.
fn append_next(node: &Path, next_index: &AtomicU64) {
    let index = next_index.fetch_add(1, Ordering::Relaxed);
    append_log_entry(&node.join("raft-log.db"), index, 4, LogType::Noop, None);
}

/// A server that received a snapshot keeps its older entries, and lacks some that the snapshot
/// covers.
#[test]
fn busy_log_with_a_gap_below_its_snapshot_is_copied_entry_by_entry() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let node = state.join("a");
    add_snapshot(&node, 9, 4);
    let next_index = AtomicU64::new(10);
    append_next(&node, &next_index);
    put_store_value(&node.join("raft-log.db"), CONF_BUCKET, b"key", b"value");
    let _locks = lock(&[StateDir::new(&node)], Duration::ZERO).unwrap();

    // The log changes at every step of the copy.
    let created = back_up_while(&node, &backups, || append_next(&node, &next_index));
    assert_eq!(
        created.manifest.nodes[0].rewritten,
        ["raft-log.db"],
        "a page-by-page copy was impossible"
    );
    let copy = Reader::open(fs::File::open(created.path.join("a/raft-log.db")).unwrap()).unwrap();
    let value = copy
        .bucket(CONF_BUCKET)
        .unwrap()
        .unwrap()
        .get(b"key")
        .unwrap();
    assert_eq!(
        value.as_deref(),
        Some(&b"value"[..]),
        "other buckets are copied too"
    );
    run_backups_verify(&created.path).expect_exit(0);
}

/// op-conductor creates the two databases one after the other, and Raft could not start from a copy
/// of only one.
#[test]
fn copy_is_retried_while_a_database_is_still_missing() {
    for missing in ["raft-log.db", "raft-stable.db"] {
        let (dir, state, backups) = cluster_with_snapshots();
        let node = state.join("a");
        let set_aside = dir.path().join(missing);
        let steps = AtomicU64::new(0);
        let _locks = lock(&[StateDir::new(&node)], Duration::ZERO).unwrap();
        fs::rename(node.join(missing), &set_aside).unwrap();

        if missing == "raft-stable.db" {
            let refused = backup::backup(
                &node,
                &backups,
                BackupFormat::Directory,
                Duration::ZERO,
                &(),
            )
            .unwrap_err();
            assert!(matches!(refused, Error::NotSound { .. }), "{refused}");
        }
        // The database appears after cluster.json and the other database were copied, during the
        // copy of the snapshot.
        let created = back_up_while(&node, &backups, || {
            if steps.fetch_add(1, Ordering::Relaxed) == 2 {
                fs::rename(&set_aside, node.join(missing)).unwrap();
            }
        });
        assert_eq!(verify_backup(&created.path).code, 0, "{missing}");
    }
}

#[test]
fn snapshot_that_is_replaced_during_the_copy_is_superseded_by_the_new_one() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let node = state.join("a");
    let steps = AtomicU64::new(0);
    let _locks = lock(&[StateDir::new(&node)], Duration::ZERO).unwrap();

    // The snapshot is replaced after cluster.json, both databases and its first file were copied.
    let created = back_up_while(&node, &backups, || {
        if steps.fetch_add(1, Ordering::Relaxed) == 3 {
            add_snapshot(&node, 1, 1);
            fs::remove_dir_all(node.join("snapshots/1-2-1")).unwrap();
        }
    });
    run_backups_verify(&created.path).expect_exit(0);
    assert!(created.path.join("a/snapshots/1-1-1/state.bin").is_file());
}

#[test]
fn snapshot_without_a_state_file_is_left_out_unless_it_is_the_newest() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let node = state.join("a");
    let _locks = lock(&[StateDir::new(&node)], Duration::ZERO).unwrap();
    add_snapshot(&node, 1, 1);

    fs::remove_file(node.join("snapshots/1-1-1/state.bin")).unwrap();
    let created = back_up_while(&node, &backups, || {});
    assert_eq!(verify_backup(&created.path), Verification::CLEAN);
    assert!(created.path.join("a/snapshots/1-2-1/state.bin").is_file());

    fs::remove_file(node.join("snapshots/1-2-1/state.bin")).unwrap();
    assert!(try_back_up_while(&node, &backups, || {}).is_err());
}

#[test]
fn locked_server_is_copied_without_its_locks() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let _locks = lock(&[StateDir::new(state.join("b"))], Duration::ZERO).unwrap();

    // No server has taken a snapshot yet.
    for id in ["a", "b", "c"] {
        fs::remove_dir_all(state.join(id).join("snapshots/1-2-1")).unwrap();
    }
    let created = create_backup(&state, &backups, &["--lock-timeout", "0s"]);
    let running: Vec<bool> = created["manifest"]["nodes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|node| node["running"].as_bool().unwrap())
        .collect();
    assert_eq!(running, [false, true, false]);
    run_backups_verify(&backup_path(&created)).expect_exit(0);
}

#[test]
fn salvage_mark_is_copied_from_a_running_server() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let mark = r#"{"format_version":1,"nothing_lost":true,"doubts":[]}"#;
    fs::write(state.join("b/salvage.json"), mark).unwrap();
    let _locks = lock(&[StateDir::new(state.join("b"))], Duration::ZERO).unwrap();
    let created = create_backup(&state, &backups, &[]);
    assert_eq!(created["manifest"]["nodes"][1]["running"], true);
    assert_eq!(
        fs::read_to_string(backup_path(&created).join("b/salvage.json")).unwrap(),
        mark
    );
    run_backups_verify(&backup_path(&created)).expect_exit(0);
}

/// This is the state of a server that has just taken a snapshot.
#[test]
fn snapshot_that_covers_the_entire_log_is_accepted() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let info = &create_backup(&state, &backups, &[])["manifest"]["nodes"][0]["info"];
    add_snapshot(
        &state.join("a"),
        info["last_index"].as_u64().unwrap(),
        info["last_term"].as_u64().unwrap(),
    );
    let _locks = lock(&[StateDir::new(state.join("a"))], Duration::ZERO).unwrap();
    let created = create_backup(&state.join("a"), &backups, &[]);
    assert_eq!(created["manifest"]["nodes"][0]["running"], true);
    run_backups_verify(&backup_path(&created)).expect_exit(0);
}

/// The second copy of a server can have entries of a newer term than the copies of the other
/// servers, which must then be copied again.
#[test]
fn backup_has_all_servers_after_a_retry_of_one_forces_a_retry_of_the_others() {
    let (dir, state, backups) = cluster_with_snapshots();
    let _locks = lock(
        &["a", "b", "c"].map(|id| StateDir::new(state.join(id))),
        Duration::ZERO,
    )
    .unwrap();
    let node = state.join("b");
    let set_aside = dir.path().join("later");
    let steps = AtomicU64::new(0);
    fs::rename(node.join("raft-stable.db"), &set_aside).unwrap();
    put_store_value(
        &set_aside,
        CONF_BUCKET,
        b"CurrentTerm",
        &1009_u64.to_be_bytes(),
    );
    let created = back_up_while(&state, &backups, || {
        // At this step, the last file of the last server has been copied for the first time.
        if steps.fetch_add(1, Ordering::Relaxed) == 11 {
            fs::rename(&set_aside, node.join("raft-stable.db")).unwrap();
            append_log_entry(&node.join("raft-log.db"), 4, 1009, LogType::Noop, None);
        }
    });
    let ids: Vec<&str> = created
        .manifest
        .nodes
        .iter()
        .map(|node| node.id.as_str())
        .collect();
    assert_eq!(ids, ["a", "b", "c"]);
}

/// Ansible's copy module and rsync rename a new file over the open one.
#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
fn server_whose_open_database_was_replaced_is_refused() {
    for name in ["raft-log.db", "raft-stable.db"] {
        let (dir, state, backups) = cluster_with_snapshots();
        let database = state.join("b").join(name);
        let _open = fs::File::options().write(true).open(&database).unwrap();
        fs::copy(&database, dir.path().join("new")).unwrap();
        fs::rename(dir.path().join("new"), &database).unwrap();

        run_backup(&state, &backups, &[])
            .expect_exit(1)
            .expect_in_stderr(name);
        assert!(!backups.exists());
        let streamed = run_backup(&state.join("b"), Path::new("-"), &[]).expect_exit(1);
        assert_eq!(streamed.stdout, "");
        run_backup(&state.join("a"), &backups, &[]).expect_exit(0);
    }
}

#[test]
fn lasting_error_does_not_cause_another_copy() {
    // No server can reach c at this address.
    let members = encode_members(&[("a", "a:1"), ("b", "b:1"), ("c", "0.0.0.0:1")]);
    let mut entries = block_chain(1);
    entries.push((2, (LogType::Configuration, members)));
    let cluster = identical_servers(&entries);
    let dirs: Vec<_> = ABC
        .iter()
        .map(|id| StateDir::new(cluster.path().join(id)))
        .collect();
    let _locks = lock(&dirs, Duration::ZERO).unwrap();
    let backups = crate::common::temp_dir();

    let has_new_term = AtomicBool::new(false);
    let log = PhaseLog::new(|| {
        // Server a sees a new term once it has been copied, which is when the copy of b exists.
        let mut stages = fs::read_dir(backups.path()).unwrap();
        if stages.any(|stage| stage.unwrap().path().join("backup/b").exists())
            && !has_new_term.swap(true, Ordering::Relaxed)
        {
            put_store_value(
                &dirs[0].stable_path(),
                CONF_BUCKET,
                b"CurrentTerm",
                &3_u64.to_be_bytes(),
            );
        }
    });
    let created = backup::backup(
        cluster.path(),
        backups.path(),
        BackupFormat::Directory,
        Duration::ZERO,
        &log,
    )
    .unwrap();

    assert!(has_new_term.load(Ordering::Relaxed));
    assert_eq!(verify_backup(&created.path).code, 1);
    let copies = log
        .into_phases()
        .into_iter()
        .filter(|phase| phase.name == "copying");
    assert_eq!(copies.count(), dirs.len());
}

#[test]
fn log_whose_snapshot_is_lost_is_copied_only_twice() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let node = state.join("a");
    append_next(&node, &AtomicU64::new(10));
    let _locks = lock(&[StateDir::new(&node)], Duration::ZERO).unwrap();

    let log = PhaseLog::new(|| {});
    let result = backup::backup(
        &node,
        &backups,
        BackupFormat::Directory,
        Duration::ZERO,
        &log,
    );

    assert!(matches!(result, Err(Error::NotSound { .. })), "{result:?}");
    let phases = log.into_phases();
    assert_eq!(
        phases
            .iter()
            .filter(|phase| phase.name == "copying")
            .count(),
        2
    );
}
