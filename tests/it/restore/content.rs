//! Which files a restore writes, and with which modes and owners.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, chown, symlink};
use std::path::{Path, PathBuf};

use super::finding_ids::PARTIAL_RESTORE;
use super::{Fixture, kept_directory, read_state, restore};
use crate::backup::{back_up, back_up_invalid, permission_bits};
use crate::common::command::run;
use crate::common::state::{COPY_MARK, add_snapshot, read_file_tree};
use crate::salvage::finding_ids::SALVAGE_MARK;

#[test]
fn directory_and_archive_restore_the_same_files() {
    for flags in [&[][..], &["--archive"]] {
        let fixture = Fixture::with_backup_flags(flags);
        fs::set_permissions(
            fixture.state.join("a/snapshots"),
            Permissions::from_mode(0o750),
        )
        .unwrap();
        let before = read_state(&fixture.state);

        // Restore over state that lacks a server and has a foreign file.
        fs::remove_dir_all(fixture.state.join("a")).unwrap();
        fs::write(fixture.state.join("b/foreign"), "x").unwrap();
        fixture.restore(&["--force"]).expect_exit(0);
        assert!(read_state(&fixture.state) == before);

        // Restore into a new directory.
        let elsewhere = fixture.dir.path().join("new/state");
        restore(&fixture.backup, &elsewhere, &["--force"]).expect_exit(0);
        let mut files = read_file_tree(&elsewhere);
        files.retain(|path, _| !path.ends_with(COPY_MARK));
        assert!(files == before, "a new directory has no replaced state");
        assert_eq!(permission_bits(&elsewhere.join("a")), 0o755);
        assert_eq!(permission_bits(&elsewhere.join("a/raft-log.db")), 0o600);
        assert_eq!(permission_bits(&elsewhere.join("a/snapshots")), 0o755);
        run(&["verify", "--state-dir", elsewhere.to_str().unwrap()]).expect_exit(0);
    }
}

#[test]
fn replaced_state_is_kept_unless_it_is_discarded() {
    let fixture = Fixture::new();
    let stdout = fixture.restore(&["--force"]).expect_exit(0).stdout;
    let kept = kept_directory(&stdout);
    assert!(kept.join("a/raft-log.db").is_file(), "{stdout}");

    // With `--discard-replaced`, no hidden directory remains.
    fs::remove_dir_all(kept).unwrap();
    fixture
        .restore(&["--force", "--discard-replaced"])
        .expect_exit(0);
    assert!(
        !read_file_tree(&fixture.state)
            .keys()
            .any(|path| path.starts_with('.')),
        "nothing is kept"
    );
}

#[test]
fn foreign_files_in_a_backup_are_reported_and_not_restored() {
    let fixture = Fixture::new();
    for id in ["a", "b"] {
        fs::write(fixture.state.join(id).join("snapshots/1-2-1/notes"), "").unwrap();
    }
    let backup = back_up(&fixture.state, &fixture.backups(), &[]);
    let output = restore(&backup, &fixture.state, &["--force", "--node", "a"]).expect_exit(0);
    let note = output.stderr.lines().find(|line| line.contains("notes"));
    assert!(
        note.is_some_and(|line| line.ends_with(": a/snapshots/1-2-1/notes")),
        "{output}"
    );
    assert!(!fixture.state.join("a/snapshots/1-2-1/notes").exists());
}

/// The backup was made when the other servers had a snapshot and `a` had none.
#[test]
fn restore_into_a_linked_directory_removes_snapshots_that_the_backup_lacks() {
    let fixture = Fixture::new();
    let server = fixture.state.join("a");
    let volume = fixture.dir.path().join("volume");
    fs::remove_dir_all(server.join("snapshots")).unwrap();
    let backup = back_up_invalid(&fixture.state, &fixture.backups(), &[]);
    add_snapshot(&server, 2, 1);
    fs::rename(&server, &volume).unwrap();
    symlink(&volume, &server).unwrap();
    restore(
        &backup,
        &server,
        &["--force", "--node", "a", "--allow", PARTIAL_RESTORE],
    )
    .expect_exit(0);
    assert_eq!(fs::read_dir(volume.join("snapshots")).unwrap().count(), 0);
}

/// A server directory on another disk is replaced file by file, so the files that the backup lacks
/// must be removed explicitly.
#[test]
fn go_backup_restored_into_a_linked_directory_leaves_no_snapshots_or_salvage_mark() {
    let fixture = Fixture::new();
    let server = fixture.state.join("a");
    let disk = fixture.dir.path().join("disk");

    // Create a backup in the format of the Go tool, which has no snapshots.
    let go_backup = fixture
        .dir
        .path()
        .join("backups/raft-backup-20250101-000000");
    fs::create_dir_all(go_backup.join("a")).unwrap();
    fs::write(
        go_backup.join("backup-metadata.txt"),
        "Source directory: /data\n",
    )
    .unwrap();
    for name in ["raft-log.db", "raft-stable.db"] {
        fs::copy(server.join(name), go_backup.join("a").join(name)).unwrap();
    }

    // Mark the server as salvaged, and move it to another disk.
    fs::write(
        server.join("salvage.json"),
        r#"{"format_version":1,"nothing_lost":false,"doubts":[]}"#,
    )
    .unwrap();
    fs::rename(&server, &disk).unwrap();
    symlink(&disk, &server).unwrap();

    // Restore through the link.
    restore(
        &go_backup,
        &server,
        &["--force", "--allow", PARTIAL_RESTORE],
    )
    .expect_exit(0);
    let stdout = run(&["verify", "--state-dir", server.to_str().unwrap()]).stdout;
    assert!(
        !stdout.contains(SALVAGE_MARK),
        "the salvage mark must be gone: {stdout}"
    );
    assert!(server.is_symlink());
    assert!(
        fs::read_dir(disk.join("snapshots"))
            .unwrap()
            .next()
            .is_none()
    );
}

#[test]
fn next_restore_removes_the_staging_directory_of_an_interrupted_one() {
    let fixture = Fixture::new();
    let before = read_state(&fixture.state);
    let stage = fixture.state.join(".op-conductor-init-dead");
    fs::create_dir_all(stage.join("new/a")).unwrap();
    fs::set_permissions(&stage, Permissions::from_mode(0o700)).unwrap();
    fixture.restore(&["--force"]).expect_exit(0);
    assert!(!stage.exists());
    assert!(read_state(&fixture.state) == before);
}

#[derive(Debug, PartialEq)]
struct Owner {
    uid: u32,
    gid: u32,
}

fn owner(path: &Path) -> Owner {
    let metadata = fs::metadata(path).unwrap();
    Owner {
        uid: metadata.uid(),
        gid: metadata.gid(),
    }
}

/// Restores `backup` into the new directory `target`, and returns the path of the log of server
/// `a`.
fn restore_and_locate_log(backup: &Path, target: &Path, flags: &[&str]) -> PathBuf {
    restore(backup, target, &[&["--force"], flags].concat()).expect_exit(0);
    target.join("a/raft-log.db")
}

#[test]
fn modes_are_restored() {
    let fixture = Fixture::new();
    let log = fixture.state.join("a/raft-log.db");
    fs::set_permissions(&log, Permissions::from_mode(0o640)).unwrap();
    let backup = back_up(&fixture.state, &fixture.backups(), &[]);
    let restored = restore_and_locate_log(&backup, &fixture.dir.path().join("restored"), &[]);
    assert_eq!(owner(&restored), owner(&log));
    assert_eq!(permission_bits(&restored), permission_bits(&log));
}

#[test]
#[ignore = "extended: needs root"]
fn owners_and_modes_are_restored_unless_another_owner_is_given() {
    let fixture = Fixture::new();
    let dir = fixture.dir.path();
    let log = fixture.state.join("a/raft-log.db");
    fs::set_permissions(&log, Permissions::from_mode(0o640)).unwrap();
    chown(&log, Some(1234), Some(4321)).unwrap();
    let backup = back_up(&fixture.state, &dir.join("backups"), &[]);

    let restored = restore_and_locate_log(&backup, &dir.join("as-it-was"), &[]);
    assert_eq!(
        owner(&restored),
        Owner {
            uid: 1234,
            gid: 4321
        }
    );
    assert_eq!(permission_bits(&restored), 0o640);

    let restored = restore_and_locate_log(&backup, &dir.join("given"), &["--owner", "5:6"]);
    assert_eq!(owner(&restored), Owner { uid: 5, gid: 6 });
    assert_eq!(permission_bits(&restored), 0o640);
}

const ROOT: Owner = Owner { uid: 0, gid: 0 };
const SERVICE_USER: Owner = Owner {
    uid: 1000,
    gid: 1001,
};

/// op-conductor could not open files that belong to the user who made or restored the backup.
#[test]
#[ignore = "extended: needs root"]
fn restored_files_get_the_owner_of_the_state_that_they_replace() {
    let fixture = Fixture::new();

    for entry in ["a", "a/raft-log.db", "a/raft-stable.db"] {
        chown(
            fixture.state.join(entry),
            Some(SERVICE_USER.uid),
            Some(SERVICE_USER.gid),
        )
        .unwrap();
    }
    let stderr = fixture.restore(&["--force"]).expect_exit(0).stderr;
    assert_eq!(owner(&fixture.state.join("a")), SERVICE_USER);
    assert_eq!(owner(&fixture.state.join("a/raft-log.db")), SERVICE_USER);
    assert_eq!(owner(&fixture.state.join("b/raft-log.db")), ROOT);
    assert!(
        ["owned by user 1000", "records user 0", "--owner"]
            .iter()
            .all(|expected| stderr.contains(expected)),
        "{stderr}"
    );

    // A server that has no state gets the owner of the parent directory.
    fs::remove_dir_all(fixture.state.join("b")).unwrap();
    chown(
        &fixture.state,
        Some(SERVICE_USER.uid),
        Some(SERVICE_USER.gid),
    )
    .unwrap();
    let stderr = fixture.restore(&["--force"]).expect_exit(0).stderr;
    assert_eq!(
        owner(&fixture.state.join("b/raft-log.db")),
        SERVICE_USER,
        "{stderr}"
    );
}
