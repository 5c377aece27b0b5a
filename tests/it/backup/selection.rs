//! Which backups `prune` keeps, and which one `restore` and `recover plan` choose, when some are
//! corrupt.

use std::fs;
use std::path::{Path, PathBuf};

use op_conductor_init::raft::LogType;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::finding_ids::{BLOCK_HASH_MISMATCH, CHECKSUM_MISMATCH};
use super::update_checksums;
use crate::common::assert_matches_schema;
use crate::common::log_corruption::corrupt_block;
use crate::common::output::RunOutput;
use crate::common::temp_dir;
use crate::fixtures::cluster::{ABC, Cluster, block_chain, encode_members, identical_servers};
use crate::fixtures::command_line::run_line;

/// Returns a cluster whose unsafe head is `head`, which is at least 100.
pub(super) fn cluster_at(head: usize) -> Cluster {
    identical_servers(&block_chain(head - 100))
}

/// Gives block 100 a wrong hash on every server.
pub(super) fn with_corrupt_block(cluster: Cluster) -> Cluster {
    let (_, (_, payload)) = &block_chain(0)[0];
    for id in ABC {
        corrupt_block(&cluster.0.path().join(id).join("raft-log.db"), payload);
    }
    cluster
}

/// Returns a cluster that has an error but no corruption: the others cannot reach `c`.
fn cluster_with_unreachable_member(head: usize) -> Cluster {
    let members = encode_members(&[
        ("a", "a.example:50050"),
        ("b", "b.example:50050"),
        ("c", "0.0.0.0:50050"),
    ]);
    identical_servers(
        &[
            vec![(2, (LogType::Configuration, members))],
            block_chain(head - 100),
        ]
        .concat(),
    )
}

/// A working directory with a directory `backups` in it.
pub(super) struct Backups {
    dir: TempDir,
}

impl Backups {
    pub(super) fn new() -> Backups {
        Backups { dir: temp_dir() }
    }

    /// Runs a command with JSON output.
    pub(super) fn run(&self, command: &str) -> RunOutput {
        run_line(self.dir.path(), &format!("{command} --format json")).expect_json()
    }

    pub(super) fn stdout(&self, command: &str) -> String {
        run_line(self.dir.path(), command).stdout
    }

    /// Backs up a cluster, and returns the relative path of the backup.
    pub(super) fn add(&self, cluster: &Cluster) -> String {
        self.add_directory(cluster.0.path())
    }

    /// Backs up state that may have errors. The exit status must agree with the findings.
    pub(super) fn add_directory(&self, state: &Path) -> String {
        let result = self.run(&format!("backup {} backups", state.display()));
        let output = result.json();
        let findings = output["findings"].as_array().unwrap();
        let has_error = findings
            .iter()
            .any(|finding| finding["severity"] == "error");
        result.expect_exit(i32::from(has_error));
        format!("backups/{}", file_name(output["backup"].as_str().unwrap()))
    }

    /// Makes `backup` what a host whose clock showed `date` would have written.
    pub(super) fn redate(&self, backup: &str, date: jiff::Timestamp) {
        let path = self.path(backup, "manifest.json");
        let mut manifest: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap();
        manifest["created"] = json!(date);
        fs::write(path, manifest.to_string()).unwrap();
        update_checksums(&self.path(backup, ""));
    }

    /// Backs up `state` as if that had happened `hours` ago.
    pub(super) fn add_hours_ago(&self, hours: i64, state: &Path) -> String {
        let backup = self.add_directory(state);
        let age = jiff::SignedDuration::from_hours(hours);
        self.redate(&backup, jiff::Timestamp::now() - age);
        backup
    }

    pub(super) fn path(&self, backup: &str, file: &str) -> PathBuf {
        self.dir.path().join(backup).join(file)
    }

    /// Changes a file of a backup, so that its checksum no longer matches.
    pub(super) fn break_checksum(&self, backup: &str) {
        let path = self.path(backup, "a/raft-log.db");
        let mut bytes = fs::read(&path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        fs::write(path, bytes).unwrap();
    }

    /// Prunes all but one backup, and returns the `pruned` object and the standard error.
    pub(super) fn prune(&self) -> (Value, String) {
        let result = self.run("backups prune backups --keep 1").expect_exit(0);
        let output = result.json();
        (output["pruned"].clone(), result.stderr)
    }
}

pub(super) fn file_name(backup: &str) -> &str {
    backup.rsplit('/').next().unwrap()
}

fn has_finding(findings: &Value, id: &str) -> bool {
    findings
        .as_array()
        .unwrap()
        .iter()
        .any(|finding| finding["id"] == id)
}

#[test]
fn prune_keeps_the_newest_backup_that_passes_verification() {
    for failing in [
        with_corrupt_block(cluster_at(102)),
        cluster_with_unreachable_member(102),
    ] {
        let backups = Backups::new();
        // Backups of server `a` alone belong to one set, whatever the address of `c` is.
        let oldest = backups.add_directory(&cluster_at(100).0.path().join("a"));
        let valid = backups.add_directory(&cluster_at(101).0.path().join("a"));
        let newest = backups.add_directory(&failing.0.path().join("a"));
        backups
            .run(&format!("backups verify {newest}"))
            .expect_exit(1);

        let (pruned, _) = backups.prune();
        assert_eq!(pruned["removed"], json!([file_name(&oldest)]));
        assert_eq!(
            pruned["kept"],
            json!([file_name(&valid), file_name(&newest)])
        );
        backups
            .run(&format!("backups verify {valid}"))
            .expect_exit(0);
    }
}

#[test]
fn prune_removes_old_backups_with_a_warning_if_none_passes() {
    let backups = Backups::new();
    let old = backups.add(&with_corrupt_block(cluster_at(100)));
    let new = backups.add(&with_corrupt_block(cluster_at(101)));
    let (pruned, stderr) = backups.prune();
    assert_eq!(pruned["removed"], json!([file_name(&old)]));
    assert_eq!(pruned["none_valid"], json!([file_name(&new)]));
    assert!(stderr.contains("warning"), "{stderr}");
}

#[test]
fn prune_keeps_the_intact_backup_if_all_share_a_cluster_error() {
    let backups = Backups::new();
    let oldest = backups.add(&cluster_with_unreachable_member(100));
    backups.add(&cluster_with_unreachable_member(101));
    backups.add(&with_corrupt_block(cluster_with_unreachable_member(102)));
    let (pruned, _) = backups.prune();
    assert_eq!(pruned["removed"], json!([file_name(&oldest)]));
}

#[test]
fn backup_that_fails_verification_is_kept_and_fails_the_command() {
    for (cluster, id) in [
        (with_corrupt_block(cluster_at(101)), BLOCK_HASH_MISMATCH),
        (cluster_with_unreachable_member(101), "CLUSTER-020"),
    ] {
        let backups = Backups::new();
        let command = format!("backup {} backups", cluster.path().display());
        let output = backups.run(&command).expect_exit(1).json();
        assert_matches_schema("backup", &output);
        assert_eq!(output["verdict"], "bad");
        assert!(has_finding(&output["findings"], id), "{output:#}");

        let backup = output["backup"].as_str().unwrap();
        let verified = backups.run(&format!("backups verify {backup}"));
        assert_eq!(
            verified.expect_exit(1).json()["findings"],
            output["findings"]
        );
        assert!(backups.stdout(&command).starts_with("FAILED:"));
    }
}

#[test]
fn restore_reports_a_backup_whose_date_is_corrupt_as_skipped() {
    let backups = Backups::new();
    let intact = backups.add(&cluster_at(101));
    // The name of a backup has whole seconds, so the intact backup must be from an earlier second.
    let first_second = jiff::Timestamp::now().as_second();
    while jiff::Timestamp::now().as_second() == first_second {
        std::thread::sleep(std::time::Duration::from_millis(20));
    }
    let corrupt = backups.add(&cluster_at(101));
    let manifest = backups.path(&corrupt, "manifest.json");
    let mut content: Value = serde_json::from_slice(&fs::read(&manifest).unwrap()).unwrap();
    content["created"] = json!("2020-01-01T00:00:00Z");
    fs::write(manifest, content.to_string()).unwrap();

    let result = backups.run("restore backups new --force").expect_exit(0);
    let output = result.json();
    assert_eq!(output["plan"]["backup"], json!(intact), "{result}");
    assert_eq!(output["skipped"].as_array().unwrap().len(), 1, "{output:#}");
}

#[test]
fn restore_skips_corrupt_backups_that_have_no_later_block() {
    let backups = Backups::new();
    let intact = backups.add(&cluster_at(101));
    let wrong_hash = backups.add(&with_corrupt_block(cluster_at(101)));
    let wrong_checksum = backups.add(&cluster_at(101));
    backups.break_checksum(&wrong_checksum);

    let result = backups.run("restore backups new --force").expect_exit(0);
    let output = result.json();
    assert_eq!(output["plan"]["backup"], json!(intact), "{result}");
    assert_matches_schema("restore", &output);

    let skipped: Vec<Value> = output["skipped"]
        .as_array()
        .unwrap()
        .iter()
        .map(|skipped| {
            json!([
                skipped["backup"],
                skipped["finding"],
                skipped["blocks_lost"]
            ])
        })
        .collect();
    assert_eq!(
        skipped,
        [
            json!([wrong_checksum, CHECKSUM_MISMATCH, 0]),
            json!([wrong_hash, BLOCK_HASH_MISMATCH, 0])
        ]
    );
    assert!(result.stderr.contains(&wrong_checksum), "{result}");
    assert!(result.stderr.contains(&wrong_hash), "{result}");
    backups.run("verify new").expect_exit(0);
}

#[test]
fn restore_takes_the_newest_backup_with_a_warning_if_all_have_a_wrong_hash() {
    let backups = Backups::new();
    backups.add(&with_corrupt_block(cluster_at(100)));
    let newest = backups.add(&with_corrupt_block(cluster_at(101)));
    let result = backups.run("restore backups new --force").expect_exit(0);
    let output = result.json();
    assert_eq!(output["plan"]["backup"], json!(newest), "{result}");
    assert_eq!(output["skipped"], json!([]), "{result}");
    assert!(
        has_finding(&output["plan"]["findings"], BLOCK_HASH_MISMATCH),
        "{result}"
    );
    assert!(result.stderr.contains(BLOCK_HASH_MISMATCH), "{result}");
}

#[test]
fn restore_does_not_skip_a_backup_for_a_cluster_error() {
    let backups = Backups::new();
    backups.add(&cluster_with_unreachable_member(100));
    let newest = backups.add(&cluster_with_unreachable_member(101));
    let output = backups.run("restore backups new --dry-run").json();
    assert_eq!(output["plan"]["backup"], json!(newest));
    assert_eq!(output["skipped"], json!([]));
}

#[test]
fn restore_names_the_only_backup_and_its_failed_checksum() {
    let backups = Backups::new();
    let only = backups.add(&cluster_at(100));
    backups.break_checksum(&only);
    let stderr = backups
        .run("restore backups new --force")
        .expect_exit(1)
        .stderr;
    for expected in [file_name(&only), CHECKSUM_MISMATCH, "a/raft-log.db"] {
        assert!(stderr.contains(expected), "{expected}: {stderr}");
    }
    assert!(!backups.path("new", "a").exists());
}

#[test]
fn restore_does_not_fall_back_to_another_cluster() {
    let backups = Backups::new();
    let other = Cluster::new();
    other.server("x", 2, &["x"], &block_chain(0));
    backups.add(&other);
    backups.break_checksum(&backups.add(&cluster_at(101)));
    backups.run("restore backups new --force").expect_exit(1);
    assert!(!backups.path("new", "x").exists());
}

#[test]
fn recover_plan_reports_the_backup_that_it_skips() {
    let backups = Backups::new();
    backups.add(&cluster_at(100));
    let corrupt = backups.add(&cluster_at(105));
    backups.break_checksum(&corrupt);
    let stderr = backups
        .run("recover plan backups --output plan.json")
        .stderr;
    assert!(stderr.contains(&corrupt), "{stderr}");
    assert!(stderr.contains(CHECKSUM_MISMATCH), "{stderr}");
}

#[test]
fn checksum_list_may_be_written_by_another_tool() {
    let backups = Backups::new();
    let backup = backups.add(&cluster_at(100));
    let path = backups.path(&backup, "SHA256SUMS");
    let original = fs::read_to_string(&path).unwrap();

    // Windows tools write a byte order mark, upper-case hashes, a binary marker and CRLF.
    let mut rewritten = String::from('\u{feff}');
    for (hash, file) in original.lines().map(|line| line.split_once("  ").unwrap()) {
        rewritten += &format!("{} *{file}\r\n", hash.to_uppercase());
    }
    let utf16: Vec<u8> = rewritten
        .encode_utf16()
        .flat_map(u16::to_le_bytes)
        .collect();
    let wrong_name = rewritten.replace("raft-log", "RAFT-LOG");

    for (sums, status) in [
        (rewritten.as_bytes(), 0),
        (&utf16, 0),
        (wrong_name.as_bytes(), 1),
    ] {
        fs::write(&path, sums).unwrap();
        backups
            .run(&format!("backups verify {backup}"))
            .expect_exit(status);
    }
}
