//! Backups in the places where people put them: named files, shares and downloads of a bucket.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use super::cluster_with_snapshots;
use crate::common::output::{Capture, RunOutput};
use crate::common::program::{PROGRAM, launcher};
use crate::fixtures::command_line::{file_names, run_line};

#[test]
fn archive_gets_the_given_name_and_overwrites_nothing() {
    let (dir, _, backups) = cluster_with_snapshots();
    let line = "backup state backups/before.tar.zst";
    run_line(dir.path(), line).expect_exit(0);
    let archive = fs::read(backups.join("before.tar.zst")).unwrap();
    run_line(dir.path(), "restore backups restored --force").expect_exit(0);

    run_line(dir.path(), line).expect_exit(1);
    assert_eq!(fs::read(backups.join("before.tar.zst")).unwrap(), archive);
    assert_eq!(file_names(&backups), ["before.tar.zst"]);

    run_line(dir.path(), "backup state here.tar.zst").expect_exit(0);
    run_line(dir.path(), "backup state state/inside.tar.zst").expect_exit(1);
    run_line(dir.path(), "backup state/a state/beside.tar.zst").expect_exit(1);
}

#[test]
fn existing_directory_with_the_name_of_an_archive_holds_backups() {
    let (dir, ..) = cluster_with_snapshots();
    fs::create_dir(dir.path().join("old.tar.zst")).unwrap();
    run_line(dir.path(), "backup state old.tar.zst").expect_exit(0);
    assert!(file_names(&dir.path().join("old.tar.zst"))[0].starts_with("raft-backup-"));
}

#[test]
fn download_with_a_directory_for_each_host_gets_a_command_that_reads_it() {
    let (dir, ..) = cluster_with_snapshots();
    for id in ["a", "b", "c"] {
        run_line(
            dir.path(),
            &format!("backup state/{id} bucket/{id} --archive"),
        )
        .expect_exit(0);
    }
    let advised = "backups verify bucket/a bucket/b bucket/c";
    for line in [
        "backups list bucket",
        "backups verify bucket",
        "verify bucket",
        "recover plan bucket",
        "restore bucket new --force",
    ] {
        let output = run_line(dir.path(), line);
        assert!(output.text().contains(advised), "{output}");
    }
    run_line(dir.path(), advised).expect_exit(0);
}

/// Runs the program with the shell arguments `line`, while system calls fail as `fault` describes.
fn run_with_fault(dir: &Path, fault: &str, line: &str) -> RunOutput {
    let script = format!("strace -f -o /dev/null -e inject={fault} \"$0\" {line}");
    launcher("sh")
        .args(["-c", &script, PROGRAM])
        .current_dir(dir)
        .capture()
}

#[test]
#[ignore = "extended: needs strace"]
fn share_without_chmod_takes_a_backup_that_restores_the_modes() {
    for (error, flag) in [("EPERM", ""), ("EOPNOTSUPP", "--archive")] {
        let (dir, state, _) = cluster_with_snapshots();
        fs::set_permissions(
            state.join("a/raft-log.db"),
            PermissionsExt::from_mode(0o640),
        )
        .unwrap();
        run_with_fault(
            dir.path(),
            &format!("fchmod:error={error}"),
            &format!("backup state backups {flag}"),
        )
        .expect_exit(0);
        run_line(dir.path(), "restore backups new --force").expect_exit(0);
        let restored = dir.path().join("new/a/raft-log.db").metadata().unwrap();
        assert_eq!(restored.permissions().mode() & 0o777, 0o640);
    }
}

#[test]
#[ignore = "extended: needs strace"]
fn mount_without_rename_or_sync_gets_the_form_that_works() {
    let (dir, ..) = cluster_with_snapshots();
    for fault in ["/^rename:error=ENOSYS", "fsync:error=EINVAL"] {
        run_with_fault(dir.path(), fault, "backup state backups")
            .expect_exit(2)
            .expect_in_stderr("backup DIR -");
    }
}

#[test]
fn wildcard_may_match_the_cluster_file_and_lost_and_found() {
    let (dir, state, backups) = cluster_with_snapshots();
    fs::create_dir(state.join("lost+found")).unwrap();
    let matches = "state/a state/b state/c state/cluster.json state/lost+found";
    run_line(dir.path(), &format!("verify {matches}")).expect_exit(0);
    run_line(dir.path(), &format!("backup {matches} backups")).expect_exit(0);
    assert_eq!(
        file_names(&backups.join(&file_names(&backups)[0])),
        ["SHA256SUMS", "a", "b", "c", "cluster.json", "manifest.json"]
    );

    // A file that would not be read is not ignored.
    fs::copy(state.join("cluster.json"), dir.path().join("cluster.json")).unwrap();
    run_line(dir.path(), "verify state/a cluster.json").expect_exit(2);
    run_line(dir.path(), "verify state/cluster.json").expect_exit(2);
}

#[test]
fn name_of_another_archive_format_becomes_a_directory_with_a_warning() {
    let (dir, ..) = cluster_with_snapshots();
    for (name, should_warn) in [("state.tar.gz", true), ("state.ZIP", true), ("v1.2", false)] {
        let output = run_line(dir.path(), &format!("backup state {name} -q")).expect_exit(0);
        assert_eq!(output.stderr.contains(".tar.zst"), should_warn, "{output}");
        assert!(dir.path().join(name).is_dir());
    }
}
