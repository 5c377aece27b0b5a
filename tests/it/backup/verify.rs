//! What `backups verify` reports for intact, corrupt and foreign backups.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use op_conductor_init::backup::{Error, NoBackup};

use super::finding_ids::{
    CHECKSUM_LIST_DIFFERS, CHECKSUM_MISMATCH, FILE_MISSING, FILE_NOT_IN_MANIFEST, MADE_BY_GO_TOOL,
    SERVER_DESCRIPTION_WRONG,
};
use super::{
    Verification, back_up, cluster_with_snapshots, create_fifo, has_hint_of, run_backups_verify,
    verify_backup,
};
use crate::common::command::run;
use crate::common::state::create_test_cluster;
use crate::common::temp_dir;
use crate::fixtures::cluster::{block_chain, identical_servers};

#[test]
fn checksum_list_may_be_in_any_order() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let sums = back_up(&state, &backups, &[]).join("SHA256SUMS");
    let mut lines: Vec<String> = fs::read_to_string(&sums)
        .unwrap()
        .lines()
        .map(|line| format!("{line}\n"))
        .collect();
    lines.reverse();
    fs::write(&sums, lines.concat()).unwrap();
    assert_eq!(verify_backup(sums.parent().unwrap()), Verification::CLEAN);
}

/// Flips the lowest bit of the byte at `offset` in a file, which may be read-only.
fn flip_bit(path: &Path, offset: usize) {
    let mut bytes = fs::read(path).unwrap();
    bytes[offset] ^= 1;
    fs::set_permissions(path, Permissions::from_mode(0o600)).unwrap();
    fs::write(path, bytes).unwrap();
}

/// Replaces the first occurrence of `from` in the manifest of a backup.
fn edit_manifest(backup: &Path, from: &str, to: &str) {
    let path = backup.join("manifest.json");
    let text = fs::read_to_string(&path).unwrap();
    fs::write(path, text.replacen(from, to, 1)).unwrap();
}

/// The exit status of a verification that finds at most warnings.
const PASSES: i32 = 0;
/// The exit status of a verification that finds an error.
const FAILS: i32 = 1;

/// Corrupts a new backup, and asserts that its verification reports `id` and exits with `status`.
#[track_caller]
fn assert_detected(id: &str, status: i32, corrupt: fn(&Path)) {
    let (_dir, state, backups) = cluster_with_snapshots();
    let backup = back_up(&state, &backups, &[]);
    corrupt(&backup);
    let Verification { code, finding_ids } = verify_backup(&backup);
    assert!(
        finding_ids.contains(&id.to_owned()),
        "{id}: {finding_ids:?}"
    );
    assert_eq!(code, status, "{id}");
}

#[test]
fn each_kind_of_corruption_has_its_finding() {
    assert_detected(FILE_MISSING, FAILS, |backup| {
        fs::remove_file(backup.join("b/raft-stable.db")).unwrap();
    });
    assert_detected(CHECKSUM_MISMATCH, FAILS, |backup| {
        fs::write(backup.join("cluster.json"), "{}").unwrap();
    });
    assert_detected(FILE_NOT_IN_MANIFEST, PASSES, |backup| {
        fs::write(backup.join("a/more"), "").unwrap();
    });
    assert_detected(CHECKSUM_LIST_DIFFERS, FAILS, |backup| {
        edit_manifest(backup, "0600", "0644");
    });
    assert_detected(CHECKSUM_LIST_DIFFERS, PASSES, |backup| {
        fs::remove_file(backup.join("SHA256SUMS")).unwrap();
    });
    assert_detected(SERVER_DESCRIPTION_WRONG, FAILS, |backup| {
        edit_manifest(backup, "\"current_term\": ", "\"current_term\": 1");
    });
    assert_detected(CHECKSUM_MISMATCH, FAILS, |backup| {
        flip_bit(&backup.join("c/raft-log.db"), 5000);
    });
    assert_detected(CHECKSUM_MISMATCH, FAILS, |backup| {
        flip_bit(&backup.join("a/snapshots/1-2-1/state.bin"), 600);
    });
    // The Go tool's metadata file is unexpected in a backup that has a manifest.
    assert_detected(FILE_NOT_IN_MANIFEST, PASSES, |backup| {
        fs::write(backup.join("backup-metadata.txt"), "").unwrap();
    });
}

/// Such a backup has no checksums. Its metadata file is not reported as an extra file.
#[test]
fn backup_of_the_go_tool_passes_with_a_warning() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let go_backup = backups.join("raft-backup-20250101-000000");
    for id in ["a", "b", "c"] {
        fs::create_dir_all(go_backup.join(id)).unwrap();
        for name in ["raft-log.db", "raft-stable.db"] {
            fs::copy(state.join(id).join(name), go_backup.join(id).join(name)).unwrap();
        }
    }
    fs::write(
        go_backup.join("backup-metadata.txt"),
        "Source directory: /data\n",
    )
    .unwrap();

    let verification = verify_backup(&go_backup);
    assert_eq!(verification.code, 0);
    assert_eq!(verification.finding_ids, [MADE_BY_GO_TOOL]);
}

#[test]
fn fifo_in_a_backup_is_refused_without_blocking() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let directory = back_up(&state, &backups, &[]);
    create_fifo(&directory.join("a/pipe"));
    let output = run(&["backups", "verify", directory.to_str().unwrap()]).expect_exit(2);
    let expected = Error::Unusual {
        path: directory.join("a/pipe"),
    };
    assert!(output.stderr.contains(&expected.to_string()), "{output}");
}

#[test]
fn archive_that_is_corrupt_at_any_offset_or_truncated_fails() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let archive = back_up(&state, &backups, &["--archive"]);
    let bytes = fs::read(&archive).unwrap();
    let original = zstd::decode_all(bytes.as_slice()).unwrap();

    // Flip one bit at a time, at offsets across the archive.
    let mut refused = 0;
    let mut tried = 0;
    for offset in (0..bytes.len()).step_by(bytes.len() / 23) {
        let mut corrupted = bytes.clone();
        corrupted[offset] ^= 4;
        // A compressed stream has a few bits that do not affect its content.
        let is_corrupt =
            !zstd::decode_all(corrupted.as_slice()).is_ok_and(|content| content == original);
        fs::write(&archive, corrupted).unwrap();
        let output = run(&["backups", "verify", archive.to_str().unwrap()]);
        assert_eq!(
            output.exit_code(),
            i32::from(is_corrupt),
            "byte {offset}: {output}"
        );
        refused += output.exit_code();
        tried += 1;
    }
    assert!(
        refused * 10 > tried * 8,
        "{refused} of {tried} were refused"
    );

    // Truncate the archive.
    fs::write(&archive, &bytes[..bytes.len() - 3]).unwrap();
    let output = run(&["backups", "verify", archive.to_str().unwrap()]);
    let expected = Error::Archive {
        path: archive,
        source: std::io::ErrorKind::UnexpectedEof.into(),
    };
    assert_eq!(output.exit_code(), 1, "truncated: {output}");
    assert!(
        has_hint_of(&output.stderr, &expected),
        "truncated: {output}"
    );
}

#[test]
fn backup_without_any_database_reports_each_missing_file() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let directory = back_up(&state.join("b"), &backups, &[]);
    for name in ["b/raft-log.db", "b/raft-stable.db"] {
        fs::remove_file(directory.join(name)).unwrap();
    }
    fs::remove_dir_all(directory.join("b/snapshots")).unwrap();

    // Two databases and the two files of the snapshot are missing.
    let verification = verify_backup(&directory);
    assert_eq!(verification.code, 1);
    assert_eq!(verification.finding_ids, [FILE_MISSING; 4]);
}

#[test]
#[ignore = "extended: needs GNU tar and zstd"]
fn archive_packed_by_another_tool_is_refused_with_its_format() {
    let dir = temp_dir();
    let backup = back_up(
        &create_test_cluster(dir.path()),
        &dir.path().join("backups"),
        &[],
    );
    let parent = backup.parent().unwrap();
    let name = backup.file_name().unwrap();
    for (file, flags, reason) in [
        ("plain.tar", "-cf", NoBackup::PlainTar),
        ("gzip.tar.gz", "-czf", NoBackup::Gzip),
        (
            "zstd.tar.zst",
            "--sort=name --zstd -cf",
            NoBackup::ManifestNotFirst,
        ),
    ] {
        let archive = dir.path().join(file);
        let mut tar = Command::new("tar");
        tar.current_dir(parent).args(flags.split(' ')).arg(&archive);
        // Without the manifest, the archive starts with a directory, as it does in tar's own order.
        assert!(
            tar.arg("--exclude=manifest.json")
                .arg(name)
                .status()
                .unwrap()
                .success()
        );
        run(&["backups", "verify", archive.to_str().unwrap()])
            .expect_exit(1)
            .expect_in_stderr(&reason.to_string())
            .expect_in_stderr("tar -xf");
    }

    // A file that is not an archive at all has its own message.
    run(&["backups", "verify", "/etc/passwd"])
        .expect_exit(1)
        .expect_in_stderr(&NoBackup::OtherFile.to_string());
}

#[test]
fn archive_may_start_with_a_skippable_frame_but_not_be_empty() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let archive = back_up(&state, &backups, &["--archive"]);
    let frames = [
        b"\x50\x2a\x4d\x18\x04\0\0\0size".to_vec(),
        fs::read(&archive).unwrap(),
    ];
    fs::write(&archive, frames.concat()).unwrap();
    assert_eq!(verify_backup(&archive), Verification::CLEAN);

    fs::write(&archive, "").unwrap();
    run_backups_verify(&archive)
        .expect_exit(1)
        .expect_in_stdout(&NoBackup::EmptyFile.to_string());
}

#[test]
fn servers_may_share_a_database_only_in_a_backup() {
    let dir = crate::common::temp_dir();
    let cluster = identical_servers(&block_chain(2));
    let backup = back_up(cluster.path(), &dir.path().join("backups"), &[]);
    for (root, exit_status) in [(backup.as_path(), 0), (cluster.path(), 1)] {
        fs::remove_file(root.join("b/raft-log.db")).unwrap();
        fs::hard_link(root.join("a/raft-log.db"), root.join("b/raft-log.db")).unwrap();
        run(&["verify", root.to_str().unwrap()]).expect_exit(exit_status);
    }
    assert_eq!(verify_backup(&backup), Verification::CLEAN);
}
