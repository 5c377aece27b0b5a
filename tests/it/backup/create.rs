//! What `backup` copies from stopped servers, and how it names the result.

use std::collections::BTreeMap;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use jiff::Timestamp;
use op_conductor_init::backup::Error;
use op_conductor_init::state::StateDir;
use op_conductor_init::testing::lock;

use super::{
    EIGHT_TIB, back_up, backup_path, cluster_with_snapshots, create_backup, permission_bits,
    run_backup, run_backups_verify, set_file_len, verify_backup,
};
use crate::common::command::{run, run_in};
use crate::common::state::{add_snapshot, create_test_cluster, read_file_tree};
use crate::common::temp_dir;

#[test]
fn stopped_cluster_is_copied_byte_for_byte_with_valid_checksums() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let before = read_file_tree(&state);
    let created = create_backup(&state, &backups, &[]);
    assert_eq!(
        read_file_tree(&state),
        before,
        "the source is never changed"
    );

    // The backup has every file and directory of the state.
    let directory = backup_path(&created);
    for (name, bytes) in &before {
        if name.ends_with('/') {
            assert!(directory.join(name).is_dir(), "{name}");
        } else {
            assert!(fs::read(directory.join(name)).unwrap() == *bytes, "{name}");
        }
    }

    // The standard tool accepts the checksum list.
    let sums = super::checksum_command()
        .args(["--strict", "--quiet", "-c", "SHA256SUMS"])
        .current_dir(&directory)
        .output()
        .unwrap();
    assert!(sums.status.success(), "{sums:?}");

    // The manifest describes a server as `info` does.
    let server_a = &created["manifest"]["nodes"][0];
    assert_eq!(server_a["id"], "a");
    assert_eq!(server_a["running"], false);
    let info = run(&[
        "info",
        "--format",
        "json",
        "--state-dir",
        state.join("a").to_str().unwrap(),
    ])
    .json();
    for key in [
        "current_term",
        "vote",
        "first_index",
        "last_index",
        "last_term",
        "entry_count",
        "snapshots",
    ] {
        assert_eq!(
            server_a["info"][key], info["nodes"][0][key],
            "{key} must match the output of info"
        );
    }
    run_backups_verify(&directory).expect_exit(0);
}

#[test]
fn archive_verifies_like_a_directory_and_has_a_frame_checksum() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let directory = back_up(&state, &backups, &[]);
    let archive = back_up(&state, &backups, &["--archive"]);
    assert!(archive.to_str().unwrap().ends_with(".tar.zst"));
    assert_eq!(verify_backup(&archive), verify_backup(&directory));
    let names: Vec<_> = fs::read_dir(&backups)
        .unwrap()
        .map(|entry| entry.unwrap().file_name())
        .collect();
    assert_eq!(names.len(), 2, "nothing else is left: {names:?}");

    // The zstd frame header has the content checksum flag (RFC 8878, 3.1.1.1.1).
    assert_eq!(
        fs::read(&archive).unwrap()[4] & 4,
        4,
        "zstd must be able to detect corruption"
    );
}

/// The permission bits and the owner that a tar header records.
#[derive(Debug, PartialEq)]
struct Access {
    mode: u32,
    uid: u64,
    gid: u64,
}

/// Returns the mode and owner of each entry of an archive, by its path below the top-level
/// directory. Asserts that every entry has the modification time `created`.
fn read_archive_headers(archive: &Path, created: jiff::Timestamp) -> BTreeMap<PathBuf, Access> {
    let mut archive = tar::Archive::new(zstd::Decoder::new(File::open(archive).unwrap()).unwrap());
    let mut headers = BTreeMap::new();
    for entry in archive.entries().unwrap().map(Result::unwrap) {
        let header = entry.header();
        assert_eq!(
            header.mtime().unwrap(),
            u64::try_from(created.as_second()).unwrap()
        );
        let path: PathBuf = entry.path().unwrap().components().skip(1).collect();
        headers.insert(
            path,
            Access {
                mode: header.mode().unwrap(),
                uid: header.uid().unwrap(),
                gid: header.gid().unwrap(),
            },
        );
    }
    headers
}

/// The tar headers matter to users who unpack an archive with another tool.
#[test]
fn archive_records_modes_and_owners() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let log = state.join("a/raft-log.db");
    fs::set_permissions(&log, Permissions::from_mode(0o640)).unwrap();
    fs::set_permissions(state.join("a"), Permissions::from_mode(0o750)).unwrap();

    // A directory backup keeps the modes.
    let created = create_backup(&state, &backups, &[]);
    let directory = backup_path(&created);
    assert_eq!(permission_bits(&directory.join("a")), 0o750);
    assert_eq!(permission_bits(&directory.join("a/raft-log.db")), 0o640);

    // An archive also records the owners. Only root can change an owner, so this call may fail.
    let _ = chown(&log, Some(5), Some(7));
    let owner = fs::metadata(&log).unwrap();
    let created = create_backup(&state, &backups, &["--archive"]);
    let created_at: jiff::Timestamp = created["manifest"]["created"]
        .as_str()
        .unwrap()
        .parse()
        .unwrap();
    let headers = read_archive_headers(&backup_path(&created), created_at);
    assert_eq!(
        headers[Path::new("a/raft-log.db")],
        Access {
            mode: 0o640,
            uid: owner.uid().into(),
            gid: owner.gid().into()
        }
    );
    let owner = fs::metadata(state.join("a")).unwrap();
    assert_eq!(
        headers[Path::new("a")],
        Access {
            mode: 0o750,
            uid: owner.uid().into(),
            gid: owner.gid().into()
        }
    );
    assert!(
        headers.contains_key(Path::new("b/snapshots/1-2-1")),
        "{headers:?}"
    );

    // The top-level directory and the manifest have no source, so they are private to root.
    assert_eq!(
        headers[Path::new("")],
        Access {
            mode: 0o700,
            uid: 0,
            gid: 0
        }
    );
    assert_eq!(
        headers[Path::new("manifest.json")],
        Access {
            mode: 0o600,
            uid: 0,
            gid: 0
        }
    );
}

#[test]
fn single_server_is_stored_in_a_directory_named_after_it() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let directory = back_up(&state.join("b"), &backups, &[]);
    assert!(directory.join("b/raft-log.db").is_file());
    assert!(
        directory.join("cluster.json").is_file(),
        "the cluster.json next to the server directory is included"
    );
    assert!(!directory.join("a").exists());

    // The manifest records whether the source was a cluster or a single server.
    assert_eq!(
        [&state, &state.join("b")]
            .map(|source| create_backup(source, &backups, &[])["manifest"]["layout"].clone()),
        ["nodes", "node"]
    );

    // The server's name is also found if the state directory is given as ".".
    let output = run_in(
        &state.join("b"),
        &[
            "backup",
            "--state-dir",
            ".",
            "--backup-dir",
            backups.to_str().unwrap(),
            "--format",
            "json",
        ],
    )
    .expect_exit(0);
    let from_inside = backup_path(&output.json());
    assert!(from_inside.join("b/raft-log.db").is_file());
}

#[test]
fn backups_in_the_same_second_get_distinct_names() {
    let (_dir, state, backups) = cluster_with_snapshots();
    // On a busy host, two backups never begin in one second, so the next names are taken beforehand.
    let now = Timestamp::now();
    for seconds in 0..300 {
        let name = (now + Duration::from_secs(seconds)).strftime("raft-backup-%Y%m%d-%H%M%S");
        fs::create_dir_all(backups.join(name.to_string())).unwrap();
    }
    let first = back_up(&state, &backups, &[]);
    assert!(first.to_str().unwrap().ends_with("-2"), "{first:?}");
    assert_ne!(back_up(&state, &backups, &[]), first);
}

/// Cron starts the backups of all hosts in the same second, and they may be collected in one
/// directory.
#[test]
fn backup_name_ends_with_the_id_of_a_single_server() {
    let (_dir, state, backups) = cluster_with_snapshots();
    for id in ["a", "b"] {
        let name = back_up(&state.join(id), &backups, &["--archive"]);
        assert!(
            name.to_str().unwrap().ends_with(&format!("-{id}.tar.zst")),
            "{name:?}"
        );
    }

    // The same holds for a storage directory that contains only one server.
    for id in ["b", "c"] {
        fs::remove_dir_all(state.join(id)).unwrap();
    }
    let name = back_up(&state, &backups, &[]);
    assert!(name.to_str().unwrap().ends_with("-a"), "{name:?}");
}

/// Disk imaging tools can leave such a file. bbolt opens it, and truncates it at its next write.
#[test]
fn sparse_database_is_copied_only_up_to_its_used_length() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let log = state.join("a/raft-log.db");
    let before = fs::read(&log).unwrap();
    set_file_len(&log, EIGHT_TIB);
    for running in [false, true] {
        let locks =
            running.then(|| lock(&[StateDir::new(state.join("a"))], Duration::ZERO).unwrap());
        let created = create_backup(&state, &backups, &[]);
        assert_eq!(created["manifest"]["nodes"][0]["running"], running);
        let copy = fs::read(backup_path(&created).join("a/raft-log.db")).unwrap();
        assert!(!copy.is_empty(), "{} bytes", copy.len());
        assert!(before.starts_with(&copy), "{} bytes", copy.len());
        run_backups_verify(&backup_path(&created)).expect_exit(0);
        drop(locks);
    }
}

#[test]
fn salvage_mark_is_not_reported_as_left_out() {
    let (_dir, state, backups) = cluster_with_snapshots();
    fs::write(
        state.join("b/salvage.json"),
        r#"{"format_version":1,"nothing_lost":true,"doubts":[]}"#,
    )
    .unwrap();
    fs::write(state.join("b/jwt.hex"), "secret").unwrap();
    let output = run_backup(&state, &backups, &[])
        .expect_exit(0)
        .expect_in_stderr("jwt.hex");
    assert!(!output.stderr.contains("salvage.json"), "{output}");
}

#[test]
fn files_that_are_not_copied_are_listed() {
    let (_dir, state, backups) = cluster_with_snapshots();
    fs::write(state.join("b/notes"), "").unwrap();
    fs::rename(state.join("cluster.json"), state.join(".description")).unwrap();
    symlink(".description", state.join("cluster.json")).unwrap();
    let expected = ["cluster.json", "b/notes"].map(|name| state.join(name));
    assert_eq!(
        create_backup(&state, &backups, &[])["left_out"],
        serde_json::json!(expected)
    );
}

#[test]
fn several_sources_form_one_backup_and_the_target_must_not_hold_state() {
    let (dir, state, _) = cluster_with_snapshots();

    // Two server directories go into one backup.
    let output = run_in(
        dir.path(),
        &["backup", "state/a", "state/c", "to", "--format", "json"],
    )
    .expect_exit(0);
    let created = output.json();
    let ids: Vec<_> = created["manifest"]["nodes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|node| node["id"].clone())
        .collect();
    assert_eq!(ids, ["a", "c"], "{output}");

    // No server may be given twice.
    let stderr = run_in(dir.path(), &["backup", "state", "state/a", "to"]).stderr;
    let expected = Error::Twice { id: "a".to_owned() };
    assert!(stderr.contains(&expected.to_string()), "{stderr}");

    // If the target is omitted, the last server directory must not be treated as the target.
    let before = read_file_tree(&state);
    let output = run_in(dir.path(), &["backup", "state/a", "state/b"]).expect_exit(1);
    let expected = Error::HoldsState {
        path: "state/b".into(),
    };
    assert!(output.stderr.contains(&expected.to_string()), "{output}");
    assert!(read_file_tree(&state) == before, "{output}");
}

/// Returns whether a command warns that the state may not be the one that op-conductor uses.
fn warns_of_unused_state(dir: &Path, args: &[&str]) -> bool {
    let stderr = run_in(dir, args).expect_exit(0).stderr;
    stderr.contains("has not used this state")
}

#[test]
fn backup_of_freshly_generated_state_prints_a_warning() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());

    assert!(warns_of_unused_state(
        dir.path(),
        &["backup", "state", "new"]
    ));
    let created = fs::read_dir(dir.path().join("new"))
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();
    assert!(warns_of_unused_state(
        dir.path(),
        &["backups", "verify", created.to_str().unwrap()]
    ));

    // A snapshot proves that the state has been used.
    for id in ["a", "b", "c"] {
        add_snapshot(&state.join(id), 2, 1);
    }
    assert!(!warns_of_unused_state(
        dir.path(),
        &["backup", "state", "ran"]
    ));
}
