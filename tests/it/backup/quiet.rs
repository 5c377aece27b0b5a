//! `--quiet` hides nothing that a scheduled job must know about its backups.

use std::fs;

use jiff::Timestamp;
use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::LogType;

use super::{back_up, back_up_invalid, run_backup};
use crate::common::log_corruption::corrupt_block;
use crate::common::state::{V3_PAYLOAD, create_test_cluster};
use crate::common::temp_dir;
use crate::fixtures::cluster::{BLOCK_NUMBER_OFFSET, identical_servers, patched};
use crate::fixtures::command_line::run_line;

#[test]
fn restore_names_the_backup_that_it_skips() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    back_up(&state, &dir.path().join("backups"), &["--archive"]);
    corrupt_block(&state.join("b/raft-log.db"), V3_PAYLOAD);
    let latest = back_up_invalid(&state, &dir.path().join("backups"), &["--archive"]);

    run_line(dir.path(), "restore backups new --force --quiet")
        .expect_exit(0)
        .expect_in_stderr(latest.file_name().unwrap().to_str().unwrap());
    run_line(dir.path(), "verify new").expect_exit(0);
}

#[test]
fn prune_warns_if_no_backup_is_valid() {
    let dir = temp_dir();
    corrupt_block(
        &create_test_cluster(dir.path()).join("b/raft-log.db"),
        V3_PAYLOAD,
    );
    for (line, status) in [
        ("backup state backups", 1),
        ("backup state backups", 1),
        ("backups prune backups --keep 1", 0),
    ] {
        run_line(dir.path(), &format!("{line} --quiet"))
            .expect_exit(status)
            .expect_in_stderr("verif");
    }
}

#[test]
fn backup_warns_if_the_state_is_unused() {
    let dir = temp_dir();
    let backups = dir.path().join("backups");
    run_backup(&create_test_cluster(dir.path()), &backups, &["--quiet"])
        .expect_exit(0)
        .expect_in_stderr("warning");
}

/// Returns a valid block that was built about `hours` ago.
fn block_of_age(hours: i64) -> Envelope {
    // The gas limit and the used gas lie between the number and the timestamp.
    const TIMESTAMP_OFFSET: usize = BLOCK_NUMBER_OFFSET + 24;
    let time = Timestamp::now().as_second() - hours * 3600;
    let parent = patched(V3_PAYLOAD, TIMESTAMP_OFFSET, &time.to_le_bytes());
    Envelope::decode(&parent).unwrap().child().unwrap()
}

#[test]
fn age_of_the_latest_block_is_a_metric_and_after_a_day_a_warning() {
    for (hours, flags, is_stale) in [
        (-1, &["-q"][..], false),
        (23, &["-q"], false),
        (25, &["-q"], true),
        (25, &["-q", "--archive"], true),
    ] {
        let dir = temp_dir();
        let block = block_of_age(hours);
        let used = identical_servers(&[(2, (LogType::Command, block.encode()))]);
        let output = run_backup(used.path(), &dir.path().join("backups"), flags).expect_exit(0);
        assert_eq!(!output.stderr.is_empty(), is_stale, "{output}");

        let labels = r#"{directory="backups",server="b"}"#;
        let time = block.head().timestamp;
        run_line(dir.path(), "backups list backups --format prometheus").expect_in_stdout(
            &format!("_latest_backup_block_timestamp_seconds{labels} {time}\n"),
        );
    }
}

#[test]
fn encrypted_archives_are_named_and_never_deleted() {
    let dir = temp_dir();
    let backups = dir.path().join("backups");
    let plain = back_up(&create_test_cluster(dir.path()), &backups, &["--archive"]);
    let encrypted = "raft-backup-20200101-000000.tar.zst.age";
    let files = [
        backups.join(encrypted),
        backups.join(format!("{encrypted}.sha256")),
        plain.with_extension("zst.gpg"),
    ];
    for path in &files {
        fs::write(path, "ciphertext").unwrap();
    }

    for line in [
        "backups list backups",
        "backups verify backups",
        "backups prune backups --keep 1",
        "verify backups",
        "restore backups new --force",
        "recover plan backups --allow RECOVER-001,RECOVER-002",
    ] {
        let output = run_line(dir.path(), &format!("{line} --quiet"))
            .expect_exit(0)
            .expect_in_stderr(encrypted);
        assert_eq!(output.stderr.matches("raft-backup-").count(), 1, "{output}");
    }
    assert!(files.iter().all(|path| path.exists()));
}
