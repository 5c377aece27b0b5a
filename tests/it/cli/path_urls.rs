//! A URL that is given where a path is expected is either a local `file:` URL, or refused. So is
//! a remote path in the syntax of scp or rclone.

use std::fs;

use crate::common::command::run_in;
use crate::common::state::{create_test_cluster, read_file_tree};
use crate::common::temp_dir;

#[test]
fn every_form_of_a_local_file_url_names_its_path() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    for (number, prefix) in ["file:", "file://", "file://localhost", "FILE://"]
        .into_iter()
        .enumerate()
    {
        let url = format!("{prefix}{}/my%20backups{number}", dir.path().display());
        run_in(dir.path(), &["backup", "state", &url]).expect_exit(0);
        assert!(
            dir.path().join(format!("my backups{number}")).is_dir(),
            "{url}"
        );
    }
    assert!(!dir.path().join("file:").exists());
}

#[test]
fn any_other_url_or_remote_path_is_refused_and_creates_nothing() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    let before = read_file_tree(dir.path());
    for url in [
        "file://host/raft",
        "file:raft",
        "s3://bucket/raft",
        "s3:/bucket",
        "https://127.0.0.1/raft",
        "root@backup.example:/var/backups/raft",
        "backup.example:",
        "nas1:2026/raft",
        "root@192.0.2.1:22/raft",
        "root@[2001:41::1]:/raft",
        "s3:01-backups",
        "nas01:99/raft",
        "offsite:bucket/raft",
        "my_remote:raft",
        ":s3,secret_access_key=hunter2:bucket",
    ] {
        for line in [
            "backup state",
            "generate --nodes a:1 --server-ids a --initial-leader a --output-dir",
            "compact state/a --output-dir",
            "verify state --junit",
        ] {
            let args: Vec<&str> = line.split(' ').chain([url]).collect();
            let stderr = run_in(dir.path(), &args).expect_exit(2).stderr;
            assert!(!stderr.contains("hunter2"), "{args:?}: {stderr}");
        }
    }
    assert!(
        read_file_tree(dir.path()) == before,
        "{:?}",
        read_file_tree(dir.path()).keys()
    );
}

#[test]
fn directory_named_like_a_url_is_used_only_with_an_explicit_relative_path() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    fs::create_dir_all(dir.path().join("s3:/bucket")).unwrap();
    run_in(dir.path(), &["backup", "state", "s3://bucket"]).expect_exit(2);
    run_in(dir.path(), &["backup", "state", "./s3:/bucket"]).expect_exit(0);
}

#[test]
fn local_name_with_a_colon_is_a_backup_directory() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    fs::create_dir(dir.path().join("op:mainnet")).unwrap();
    for (destination, is_ambiguous) in [
        ("backups-2026-12-29T03:00:00+00:00", false),
        ("Tue Dec 29 3:00 UTC 2026/raft", false),
        ("raft@03:00", false),
        ("backups-2026-12-29:0300", false),
        ("20261229:03:00:00", false),
        ("backups/offsite:bucket", false),
        ("./offsite:bucket", false),
        ("op:mainnet", true),
    ] {
        let output = run_in(dir.path(), &["backup", "-q", "state", destination]).expect_exit(0);
        assert!(dir.path().join(destination).is_dir(), "{destination}");
        assert_eq!(
            output.stderr.contains(destination),
            is_ambiguous,
            "{destination}: {output}"
        );
    }
}

#[test]
fn directory_named_like_a_remote_can_hold_new_files_but_no_new_backup_directory() {
    let dir = temp_dir();
    create_test_cluster(dir.path());
    fs::create_dir(dir.path().join("offsite:bucket")).unwrap();
    for (args, expected_status) in [
        (&["backup", "state", "offsite:bucket/today"][..], 2),
        (&["verify", "state", "--junit", "offsite:bucket/report"], 0),
    ] {
        run_in(dir.path(), args).expect_exit(expected_status);
    }
}
