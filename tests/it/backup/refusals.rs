//! Sources and targets that `backup` refuses, without leaving anything behind.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::time::Duration;

use op_conductor_init::backup::Error;
use op_conductor_init::state::StateDir;
use op_conductor_init::testing::lock;

use super::{
    EIGHT_TIB, cluster_with_snapshots, create_fifo, has_hint_of, run_backup, set_file_len,
};
use crate::common::state::read_file_tree;

#[test]
fn target_inside_the_state_is_refused_through_any_path() {
    let (dir, state, _) = cluster_with_snapshots();
    let link = dir.path().join("link");
    symlink(&state, &link).unwrap();
    let before = read_file_tree(&state);
    for (source, target) in [
        (state.clone(), state.join("backups")),
        (state.join("a"), state.join("a/x/y")),
        (state.clone(), link.join("backups")),
        (link.clone(), state.join("backups")),
        (state.clone(), state.clone()),
        (state.clone(), link.join("a/../backups")),
    ] {
        let stderr = run_backup(&source, &target, &[]).expect_exit(1).stderr;
        assert!(
            has_hint_of(
                &stderr,
                &Error::Inside {
                    backup_dir: target,
                    state_dir: source
                }
            ),
            "{stderr}"
        );
    }
    assert_eq!(read_file_tree(&state), before);
}

#[test]
fn corrupt_state_is_refused_and_leaves_no_backup_directory() {
    let corruptions: [fn(&Path); 2] = [
        |file| fs::write(file, vec![7; 40_000]).unwrap(),
        |file| fs::remove_file(file).unwrap(),
    ];
    for corrupt in corruptions {
        let (_dir, state, backups) = cluster_with_snapshots();
        corrupt(&state.join("b/raft-log.db"));
        let stderr = run_backup(&state, &backups, &[]).expect_exit(1).stderr;
        assert!(
            has_hint_of(
                &stderr,
                &Error::NotSound {
                    findings: Vec::new()
                }
            ),
            "{stderr}"
        );
        assert!(stderr.contains("raft-log.db"), "{stderr}");
        assert!(
            !backups.exists(),
            "the backup directory must not be created"
        );
    }
}

#[test]
fn state_with_an_interrupted_replacement_is_refused() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let stage = state.join(".op-conductor-init-dead");
    fs::create_dir(&stage).unwrap();
    let journal = r#"{"version":1,"replaced":".replaced-1","entries":[{"name":"a","new":{"inode":1,"file_count":1,"total_len":0,"written_ns":null},"old":null}]}"#;
    fs::write(stage.join("journal.json"), journal).unwrap();
    for source in [&state, &state.join("a")] {
        let stderr = run_backup(source, &backups, &[])
            .expect_exit(1)
            .expect_in_stderr(".op-conductor-init-dead")
            .stderr;
        assert!(
            has_hint_of(
                &stderr,
                &Error::Pending {
                    stage: stage.clone()
                }
            ),
            "{stderr}"
        );
    }
    assert!(!backups.exists());
}

#[test]
fn unwritable_target_exits_with_status_2() {
    let (_dir, state, _) = cluster_with_snapshots();
    run_backup(&state, Path::new("/proc/backups"), &[]).expect_exit(2);
}

#[test]
fn backup_is_refused_if_free_space_is_insufficient() {
    let (_dir, state, backups) = cluster_with_snapshots();

    // A sparse file of 8 TiB uses no disk space, but its copy would.
    let snapshot_file = state.join("a/snapshots/1-2-1/state.bin");
    set_file_len(&snapshot_file, EIGHT_TIB);
    run_backup(&state, &backups, &[])
        .expect_exit(2)
        .expect_in_stderr("backups prune");
    assert!(!backups.exists());

    // An archive needs the space twice, because it is packed from a copy on the same disk.
    let disk = rustix::fs::statvfs(&state).unwrap();
    set_file_len(&snapshot_file, disk.f_bavail * disk.f_frsize / 4 * 3);
    run_backup(&state, &backups, &["--archive"])
        .expect_exit(2)
        .expect_in_stderr("backups prune");
}

#[test]
fn fifo_in_a_snapshot_directory_is_refused_without_blocking() {
    let (_dir, state, backups) = cluster_with_snapshots();
    create_fifo(&state.join("a/snapshots/1-2-1/pipe"));
    let stderr = run_backup(&state, &backups, &[]).expect_exit(2).stderr;
    let expected = Error::Unusual {
        path: state.join("a/snapshots/1-2-1/pipe"),
    };
    assert!(stderr.contains(&expected.to_string()), "{stderr}");
}

/// A symbolic link to itself cannot be opened, but the error is not "file not found".
#[test]
fn file_that_cannot_be_opened_is_an_error_and_is_not_skipped_or_retried() {
    for is_running in [false, true] {
        for file in ["raft-log.db", "snapshots/1-2-1/state.bin"] {
            let (_dir, state, backups) = cluster_with_snapshots();
            let node = state.join("a");
            let path = node.join(file);
            let _locks = is_running.then(|| lock(&[StateDir::new(node)], Duration::ZERO).unwrap());
            fs::remove_file(&path).unwrap();
            symlink(path.file_name().unwrap(), &path).unwrap();
            run_backup(&state, &backups, &[])
                .expect_exit(2)
                .expect_in_stderr(path.to_str().unwrap());
        }
    }
}

#[test]
fn state_behind_a_dangling_link_is_never_left_out() {
    for is_running in [false, true] {
        for name in [
            "snapshots",
            "snapshots/1-2-1/meta.json",
            "raft-stable.db",
            "salvage.json",
        ] {
            let (dir, state, backups) = cluster_with_snapshots();
            let node = state.join("a");
            let path = node.join(name);
            let _locks = is_running.then(|| lock(&[StateDir::new(node)], Duration::ZERO).unwrap());
            if path.exists() {
                fs::rename(&path, dir.path().join("unmounted")).unwrap();
            }
            symlink(dir.path().join("volume"), &path).unwrap();

            let output = run_backup(&state, &backups, &[]);
            assert_eq!(output.exit_code(), 2, "{name}: {output}");
            assert!(output.stderr.contains(name), "{output}");
            assert!(!backups.exists());
        }
    }
}

#[test]
fn hidden_directory_of_the_snapshot_volume_is_not_refused() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let hidden = state.join("a/snapshots/.snapshot");
    fs::create_dir(&hidden).unwrap();
    create_fifo(&hidden.join("pipe"));
    run_backup(&state, &backups, &[]).expect_exit(0);
}

#[test]
fn unreadable_entry_does_not_hide_the_state_in_the_target() {
    let (_dir, state, _) = cluster_with_snapshots();
    let (_other_dir, target, _) = cluster_with_snapshots();
    symlink("loop", target.join("loop")).unwrap();
    let stderr = run_backup(&state, &target, &[]).expect_exit(1).stderr;
    assert!(has_hint_of(&stderr, &Error::HoldsState { path: target }));
}
