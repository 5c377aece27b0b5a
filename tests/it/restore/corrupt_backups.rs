//! Restores from backups that are corrupt, incomplete or in another format.

use std::fs::{self, File};
use std::path::Path;

use op_conductor_init::bolt::{BulkWriter, Reader};
use op_conductor_init::raft::{CONF_BUCKET, LOGS_BUCKET};
use serde_json::Value;

use super::finding_ids::{BACKUP_INVALID, LOG_ROLLBACK, PARTIAL_RESTORE, SNAPSHOT_MISSING};
use super::{Fixture, assert_refused_until_allowed, read_state, restore};
use crate::backup::finding_ids::{CHECKSUM_MISMATCH, MADE_BY_GO_TOOL};
use crate::backup::update_checksums;
use crate::common::state::{read_file_tree, write_file_tree};

/// Returns the corrupted content of a file, or `None` if the file is to be removed.
type Corruption = fn(Vec<u8>) -> Option<Vec<u8>>;

const CORRUPTIONS: [(&str, Corruption); 4] = [
    ("removed", |_| None),
    ("empty", |_| Some(Vec::new())),
    ("truncated", |bytes| Some(bytes[..bytes.len() / 2].to_vec())),
    ("flipped", |mut bytes| {
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        Some(bytes)
    }),
];

#[test]
fn corruption_of_any_file_is_refused_and_changes_nothing() {
    let fixture = Fixture::new();
    let before = read_file_tree(&fixture.state);
    let intact = read_file_tree(&fixture.backup);
    for (name, bytes) in intact.iter().filter(|(name, _)| !name.ends_with('/')) {
        let path = fixture.backup.join(name);
        for (kind, corrupt) in CORRUPTIONS {
            match corrupt(bytes.clone()) {
                Some(corrupted) => fs::write(&path, corrupted).unwrap(),
                None => fs::remove_file(&path).unwrap(),
            }
            let output = fixture.restore(&["--force"]);
            // The manifest has the hashes too, so a backup without the checksum list is valid.
            let is_accepted = name == "SHA256SUMS" && kind == "removed";
            assert_eq!(
                output.exit_code(),
                i32::from(!is_accepted),
                "{name} {kind}: {output}"
            );
            if is_accepted {
                fs::remove_dir_all(&fixture.state).unwrap();
                write_file_tree(&fixture.state, &before);
            }
            assert!(read_file_tree(&fixture.state) == before, "{name} {kind}");
            fs::write(&path, bytes).unwrap();
        }
    }
}

#[test]
fn backup_that_fails_verification_is_refused() {
    let fixture = Fixture::new();
    fs::write(fixture.backup.join("cluster.json"), "{}").unwrap();
    assert_refused_until_allowed(&fixture, &[], &[BACKUP_INVALID]);
}

/// All hashes are correct, but the state differs from its description in the manifest.
#[test]
fn backup_whose_manifest_describes_other_state_is_refused() {
    let fixture = Fixture::new();
    let path = fixture.backup.join("manifest.json");
    let mut manifest: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
    manifest["nodes"][0]["info"]["last_index"] = 9.into();
    fs::write(path, manifest.to_string()).unwrap();
    update_checksums(&fixture.backup);
    assert_refused_until_allowed(&fixture, &[], &[BACKUP_INVALID]);
}

#[test]
fn backup_without_any_database_is_refused() {
    let fixture = Fixture::new();
    let single = fixture.back_up_server_b();
    for name in ["raft-log.db", "raft-stable.db"] {
        fs::remove_file(single.join("b").join(name)).unwrap();
    }
    fs::remove_dir_all(single.join("b/snapshots")).unwrap();
    let before = read_file_tree(&fixture.state);
    let plan = restore(
        &single,
        &fixture.state.join("b"),
        &["--force", "--format", "json"],
    )
    .expect_exit(1)
    .json();
    assert!(
        plan["plan"]["refused_by"]
            .as_array()
            .unwrap()
            .contains(&BACKUP_INVALID.into()),
        "{plan:#}"
    );
    assert!(read_file_tree(&fixture.state) == before);
}

/// Renaming fails on a corrupt database too, but the corruption is the more useful error.
#[test]
fn corrupt_backup_is_refused_as_corrupt_when_servers_are_renamed() {
    let fixture = Fixture::new();
    fs::write(fixture.backup.join("a/raft-log.db"), b"x").unwrap();
    let output = fixture
        .restore(&["--force", "--rename-server", "a=x"])
        .expect_exit(1);
    assert!(output.text().contains(CHECKSUM_MISMATCH), "{output}");
}

#[test]
fn gzip_archive_is_refused_with_the_command_that_unpacks_it() {
    let fixture = Fixture::new();
    let packed = fixture.dir.path().join("raft-backup.tar.gz");
    fs::write(&packed, b"\x1f\x8b\x08\x00").unwrap();
    restore(&packed, &fixture.state, &["--force"])
        .expect_exit(1)
        .expect_in_stderr("tar -xf");
}

/// Creates a backup in the format of the Go tool. The databases of `server` are copied to
/// `subdirectory` of the backup.
fn write_go_backup(backup: &Path, metadata: &str, server: &Path, subdirectory: &str) {
    let databases = backup.join(subdirectory);
    fs::create_dir_all(&databases).unwrap();
    fs::write(backup.join("backup-metadata.txt"), metadata).unwrap();
    for name in ["raft-log.db", "raft-stable.db"] {
        fs::copy(server.join(name), databases.join(name)).unwrap();
    }
}

/// Rewrites a log so that it holds only the entry at `index`.
fn keep_only_entry(log: &Path, index: u64) {
    let key = index.to_be_bytes();
    let reader = Reader::open(File::open(log).unwrap()).unwrap();
    let entry = reader
        .bucket(LOGS_BUCKET)
        .unwrap()
        .unwrap()
        .get(&key)
        .unwrap()
        .unwrap();

    let mut writer = BulkWriter::new(Vec::new(), 4096).unwrap();
    let mut logs = writer.bucket(LOGS_BUCKET, 0).unwrap();
    logs.push(&key, &entry).unwrap();
    logs.finish().unwrap();
    writer.bucket(CONF_BUCKET, 0).unwrap().finish().unwrap();
    fs::write(log, writer.finish().unwrap()).unwrap();
}

#[test]
fn backup_of_the_go_tool_is_restored_with_a_warning_unless_its_log_has_a_gap() {
    let fixture = Fixture::new();
    let before = read_state(&fixture.state.join("a"));

    // The Go tool stores the databases of a single server without a subdirectory.
    let of_cluster = fixture
        .dir
        .path()
        .join("backups/raft-backup-20250101-000000");
    write_go_backup(
        &of_cluster,
        "Backup created: x\nSource directory: /data\nFiles backed up: 2\n",
        &fixture.state.join("a"),
        "a",
    );
    let of_server = fixture
        .dir
        .path()
        .join("backups/raft-backup-20250101-000001");
    write_go_backup(
        &of_server,
        "Source directory: /data/a\n",
        &fixture.state.join("a"),
        "",
    );

    // Both layouts are restored.
    for backup in [&of_cluster, &of_server] {
        restore(
            backup,
            &fixture.state,
            &["--force", "--node", "a", "--allow", PARTIAL_RESTORE],
        )
        .expect_exit(0)
        .expect_in_stdout(MADE_BY_GO_TOOL);
        let after = read_state(&fixture.state.join("a"));
        assert_eq!(after["raft-log.db"], before["raft-log.db"]);
        assert!(
            !after.contains_key("snapshots/"),
            "the snapshots that were there belong to another log"
        );
    }

    // A log that begins at index 3 needs a snapshot, and the backup has none.
    keep_only_entry(&of_cluster.join("a/raft-log.db"), 3);
    let fixture = Fixture {
        backup: of_cluster,
        ..fixture
    };
    assert_refused_until_allowed(
        &fixture,
        &[
            "--node",
            "a",
            "--allow",
            PARTIAL_RESTORE,
            "--allow",
            LOG_ROLLBACK,
        ],
        &[SNAPSHOT_MISSING],
    );
}
