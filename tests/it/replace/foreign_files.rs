//! Files in the state or in a backup that do not belong to Raft.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;

use serde_json::{Value, json};

use super::{Fixture, has_note_about};
use crate::backup::{create_fifo, permission_bits};
use crate::common::state::read_file_tree;
use crate::restore::restore;

/// Returns the inode number of `path`, without following a link.
fn inode(path: &Path) -> u64 {
    fs::symlink_metadata(path).unwrap().ino()
}

#[test]
fn compact_in_place_replaces_only_the_databases() {
    let fixture = Fixture::new();
    let server = fixture.state.join("a");
    fs::create_dir_all(fixture.path("volume/1-2-3")).unwrap();
    fs::write(fixture.path("volume/1-2-3/state.bin"), "precious").unwrap();
    symlink(fixture.path("volume"), server.join("snapshots")).unwrap();
    symlink("/etc/hostname", server.join("link")).unwrap();
    fs::write(server.join("jwt.hex"), "key").unwrap();
    create_fifo(&server.join("pipe"));
    fs::set_permissions(server.join("raft-log.db"), Permissions::from_mode(0o640)).unwrap();

    let others = ["snapshots", "link", "jwt.hex", "pipe"].map(|name| server.join(name));
    let other_inodes = others.each_ref().map(|path| inode(path));
    let directory_inode = inode(&server);
    let log = server.join("raft-log.db");
    let stable = server.join("raft-stable.db");
    let log_inode = inode(&log);
    let stable_inode = inode(&stable);

    fixture
        .compact(&["--in-place", "--discard-replaced"])
        .expect_exit(0);

    // Only the databases are new files, and they keep their mode.
    assert_eq!(others.each_ref().map(|path| inode(path)), other_inodes);
    assert_eq!(inode(&server), directory_inode);
    assert_ne!(inode(&log), log_inode);
    assert_ne!(inode(&stable), stable_inode);
    assert_eq!(permission_bits(&log), 0o640);
    assert_eq!(
        fs::read(fixture.path("volume/1-2-3/state.bin")).unwrap(),
        b"precious"
    );
}

#[test]
fn foreign_files_are_neither_discarded_nor_restored() {
    let fixture = Fixture::new();
    let backup = fixture.back_up(&fixture.state);

    // Add a setuid script to the backup, and give one of its regular files the setuid bit.
    let manifest = backup.join("manifest.json");
    let mut document: Value = serde_json::from_slice(&fs::read(&manifest).unwrap()).unwrap();
    let script = b"#!/bin/sh\n";
    fs::write(backup.join("a/helper"), script).unwrap();
    let sha256 = "a8076d3d28d21e02012b20eaf7dbf75409a6277134439025f282e368e3305abf";
    let entry = json!({"path": "a/helper", "size": script.len(), "mode": "4755", "uid": 0, "gid": 0, "sha256": sha256});
    document["files"].as_array_mut().unwrap().push(entry);
    document["files"][0]["mode"] = json!("6777");
    fs::write(&manifest, document.to_string()).unwrap();
    fs::remove_file(backup.join("SHA256SUMS")).unwrap();

    // Add foreign files to the state, and restore over it.
    fs::write(fixture.state.join("a/jwt.hex"), "key").unwrap();
    fs::create_dir(fixture.state.join("a/keys")).unwrap();
    let stderr = fixture
        .restore(&backup, &["--force", "--discard-replaced"])
        .expect_exit(0)
        .stderr;
    assert!(has_note_about(&stderr, "a/helper"), "{stderr}");
    assert!(stderr.contains("a/jwt.hex"), "{stderr}");
    assert!(!fixture.state.join("a/helper").exists());

    // The recorded mode applies where no file is replaced.
    let empty = fixture.path("empty");
    restore(&backup, &empty, &["--force"]).expect_exit(0);
    let first_path = document["files"][0]["path"].as_str().unwrap();
    assert_eq!(permission_bits(&fixture.state.join(first_path)) & 0o7007, 0);
    let first_file = empty.join(first_path);
    assert_eq!(
        permission_bits(&first_file),
        0o777,
        "setuid and setgid bits are dropped"
    );

    // The foreign files of the old state are kept despite `--discard-replaced`.
    let kept = read_file_tree(&fixture.state)
        .into_keys()
        .filter(|path| path.starts_with(".replaced-"))
        .collect::<Vec<_>>();
    let names: Vec<&str> = kept
        .iter()
        .map(|path| path.split_once('/').unwrap().1)
        .collect();
    assert_eq!(names, ["", "a/", "a/jwt.hex", "a/keys/"]);
}

#[test]
fn foreign_files_that_are_moved_away_are_reported() {
    let fixture = Fixture::new();
    let backup = fixture.back_up(&fixture.newer);
    let key = fixture.state.join("a/jwt.hex");
    fs::write(&key, "key").unwrap();
    let restored = fixture.restore(&backup, &["--force"]);
    fs::write(&key, "key").unwrap();
    let generated = fixture.generate(&fixture.state, &["--force", "--initial-term", "90"]);
    for output in [restored, generated] {
        let text = output.expect_exit(0).text();
        assert!(text.contains("a/jwt.hex"), "{text}");
    }
}

#[test]
fn directories_that_a_restore_leaves_in_place_are_reported() {
    let fixture = Fixture::new();
    let backup = fixture.back_up(&fixture.newer);
    fs::create_dir(fixture.state.join("d")).unwrap();
    let output = fixture.restore(&backup, &["--force"]).expect_exit(0);
    assert!(fixture.state.join("d").is_dir());
    assert!(has_note_about(&output.stderr, "d"), "{output}");
}
