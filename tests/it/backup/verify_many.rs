//! `backups verify` with a directory of backups or several arguments.

use std::fs;

use super::UNREADABLE_ARCHIVE;
use super::finding_ids::CHECKSUM_MISMATCH;
use super::selection::{Backups, cluster_at, file_name};
use crate::common::assert_matches_schema;

#[test]
fn every_backup_gets_one_result_and_the_worst_decides_the_exit_status() {
    let backups = Backups::new();
    let [first, corrupt, last] = [100, 101, 102].map(|head| backups.add(&cluster_at(head)));
    backups.run("backups verify backups").expect_exit(0);
    backups.break_checksum(&corrupt);
    fs::write(
        backups.path("backups", "raft-backup-20200101-000000.tar.zst"),
        UNREADABLE_ARCHIVE,
    )
    .unwrap();

    for (arguments, status, expected) in [
        (format!("{first} {last}"), 0, &["valid", "valid"][..]),
        (
            format!("backups ./{first}"),
            1,
            &["invalid", "valid", "invalid", "valid"],
        ),
        (format!("missing {first}"), 2, &["not_checked", "valid"]),
        (format!("missing {corrupt}"), 1, &["not_checked", "invalid"]),
    ] {
        let output = backups
            .run(&format!("backups verify {arguments}"))
            .expect_exit(status)
            .json();
        assert_matches_schema("backups-verify-many", &output);
        let results: Vec<&str> = output["backups"]
            .as_array()
            .unwrap()
            .iter()
            .map(|backup| backup["result"].as_str().unwrap())
            .collect();
        assert_eq!(&results[..], expected, "{arguments}");
    }

    let text = backups.stdout("backups verify backups");
    let row = text
        .lines()
        .find(|line| line.starts_with(&format!("{corrupt} ")))
        .unwrap();
    assert!(row.contains(CHECKSUM_MISMATCH), "{text}");
}

#[test]
fn metrics_distinguish_valid_invalid_and_unchecked_backups() {
    let backups = Backups::new();
    let [valid, corrupt] = [100, 101].map(|head| backups.add(&cluster_at(head)));
    backups.break_checksum(&corrupt);

    let metrics = backups.stdout("backups verify backups backups/missing --format prometheus");
    for sample in [
        format!("backup=\"{}\"}} 1\n", file_name(&valid)),
        format!("backup=\"{}\"}} 0\n", file_name(&corrupt)),
        "backups_not_checked{directory=\"backups\"} 1\n".to_owned(),
    ] {
        assert!(metrics.contains(&sample), "{metrics}");
    }
    assert!(!metrics.contains("missing"), "{metrics}");
}
