//! `restore` and `recover plan` on a directory in which a skipped backup has later blocks.

use std::fs;

use serde_json::{Value, json};

use super::UNREADABLE_ARCHIVE;
use super::catalog::other_cluster_at;
use super::retention::cluster_with_head;
use super::selection::{Backups, cluster_at};
use super::update_checksums;
use crate::common::assert_matches_schema;

const PLAN: &str = "recover plan backups --allow RECOVER-001,RECOVER-002";

/// Asserts that `restore` refuses to choose from the directory, and names both `paths`. Returns the
/// `restore` commands that it suggests.
fn expect_refusal(backups: &Backups, flags: &str, paths: [&str; 2]) -> Vec<String> {
    let mut suggestions = Vec::new();
    for mode in ["--dry-run", "--force"] {
        let output = backups.run(&format!("restore backups new {mode} {flags}"));
        let error = output.json()["error"]["message"].to_string();
        assert!(paths.iter().all(|path| error.contains(path)), "{output}");
        let lines = output.expect_exit(1).stderr;
        suggestions = lines
            .lines()
            .filter_map(|line| line.strip_prefix("  op-conductor-init restore "))
            .map(|arguments| format!("restore {arguments} --dry-run"))
            .collect();
    }
    suggestions
}

#[test]
fn restore_refuses_to_choose_and_prints_both_ways_forward() {
    let backups = Backups::new();
    let advanced = backups.add_in(2020, &cluster_at(130));
    let latest = backups.add_in(2021, &cluster_at(100));
    expect_refusal(&backups, "--node b", [&advanced, &latest]);

    let suggestions = expect_refusal(&backups, "", [&advanced, &latest]);
    assert!(!backups.path("new", "a").exists());
    let restored: Vec<Value> = suggestions
        .iter()
        .map(|line| backups.run(line).expect_exit(0).json()["plan"]["backup"].clone())
        .collect();
    assert_eq!(restored, [advanced, latest]);
}

#[test]
fn restore_does_not_pass_over_a_corrupt_backup_that_may_have_later_blocks() {
    let backups = Backups::new();
    let intact = backups.add_in(2020, &cluster_at(100));
    let corrupt = backups.add_in(2021, &cluster_at(101));
    backups.break_checksum(&corrupt);
    let suggestions = expect_refusal(&backups, "", [&intact, &corrupt]);
    assert_eq!(suggestions.len(), 1);
    backups.run(&suggestions[0]).expect_exit(0);

    // Without a manifest, only the date in the name shows that blocks may be missing.
    fs::remove_dir_all(backups.path(&corrupt, "")).unwrap();
    let older = backups.path("backups", "raft-backup-20190101-000000.tar.zst");
    fs::write(&older, UNREADABLE_ARCHIVE).unwrap();
    backups.run("restore backups new --dry-run").expect_exit(0);
    let newer = format!("{corrupt}.tar.zst");
    fs::rename(older, backups.path("", &newer)).unwrap();
    for flags in ["", "--node a"] {
        expect_refusal(&backups, flags, [&intact, &newer]);
    }
}

#[test]
fn restore_does_not_go_back_to_the_former_addresses_of_the_same_chain() {
    let backups = Backups::new();
    let own = backups.add_in(2020, &cluster_at(101));
    backups.run("restore backups new --force").expect_exit(0);
    let moved = backups.add_in(2021, &other_cluster_at(105));
    expect_refusal(&backups, "", [&own, &moved]);
}

#[test]
fn time_of_the_blocks_decides_across_a_reset_even_if_no_manifest_records_it() {
    for is_from_early_release in [false, true] {
        let backups = Backups::new();
        let before = backups.add_in(2020, &cluster_with_head(9000, 1_750_000_000));
        let after = backups.add_in(2021, &cluster_with_head(5, 1_750_000_060));
        if is_from_early_release {
            let path = backups.path(&before, "manifest.json");
            let mut manifest: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
            manifest
                .as_object_mut()
                .unwrap()
                .remove("head_timestamps")
                .unwrap();
            fs::write(path, manifest.to_string()).unwrap();
            update_checksums(&backups.path(&before, ""));
        }
        let restored = backups.run("restore backups new --dry-run").expect_exit(0);
        assert_eq!(restored.json()["plan"]["backup"], after);
        let planned = backups.run(PLAN).expect_exit(0);
        assert_eq!(planned.json()["plan"]["head"]["number"], 5);

        let frozen = backups.add_in(2022, &cluster_with_head(9000, 1_750_000_000));
        expect_refusal(&backups, "", [&after, &frozen]);
    }
}

#[test]
fn plan_keeps_the_blocks_of_a_skipped_backup_or_needs_an_override() {
    let backups = Backups::new();
    let advanced = backups.add_in(2020, &cluster_at(130));
    backups.add_in(2021, &cluster_at(100));
    let planned = backups.run(PLAN).expect_exit(0).json();
    assert_eq!(planned["plan"]["head"]["number"], 130);

    backups.break_checksum(&advanced);
    let refused = backups.run(PLAN).expect_exit(1).json();
    assert_matches_schema("recover-plan", &refused);
    assert_eq!(refused["refused_by"], json!(["RECOVER-003"]));
    assert_eq!(refused["skipped"][0]["backup"], advanced);
    assert_eq!(refused["skipped"][0]["blocks_lost"], 30);
    backups.run(&format!("{PLAN},RECOVER-003")).expect_exit(0);
}
