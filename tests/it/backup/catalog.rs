//! All commands agree on which backups a directory has, and which of them is the latest.

use std::fs;
use std::os::unix::fs::symlink;

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::LogType;
use serde_json::{Value, json};

use super::UNREADABLE_ARCHIVE;
use super::retention::block_at;
use super::selection::{Backups, cluster_at, file_name};
use crate::common::assert_matches_schema;
use crate::fixtures::cluster::{
    ABC, Cluster, Entry, block, block_chain, encode_members, identical_servers, noops, patched,
};

const SERVER_A: &str = r#"server="a""#;
const PLAN: &str = "recover plan backups --output plan.json";

/// Returns a cluster with the usual ids at other addresses.
pub(super) fn other_cluster_at(head: usize) -> Cluster {
    other_cluster_with(&block_chain(head - 100))
}

fn other_cluster_with(blocks: &[Entry]) -> Cluster {
    let members = encode_members(&[("a", "a.test:1"), ("b", "b.test:1"), ("c", "c.test:1")]);
    identical_servers(&[&[(2, (LogType::Configuration, members))], blocks].concat())
}

fn start_of(year: u32) -> jiff::Timestamp {
    format!("{year}-01-01T00:00:00Z").parse().unwrap()
}

impl Backups {
    /// Backs up a cluster as a host would whose clock shows the start of `year`.
    pub(super) fn add_in(&self, year: u32, cluster: &Cluster) -> String {
        let backup = format!("backups/raft-backup-{year}0101-000000");
        fs::rename(self.path(&self.add(cluster), ""), self.path(&backup, "")).unwrap();
        self.redate(&backup, start_of(year));
        backup
    }

    /// Asserts that `list`, `restore` and `recover plan` take `backup` for the latest one, both
    /// before and after `prune`. Returns what `restore` skipped at first.
    fn assert_latest(&self, backup: &str) -> Vec<Value> {
        let skipped = self.assert_chosen(backup);
        let preview = self.run("backups prune backups --keep 1 --dry-run").json();
        assert_eq!(self.prune().0, preview["pruned"]);
        self.assert_chosen(backup);
        skipped
    }

    fn assert_chosen(&self, backup: &str) -> Vec<Value> {
        let listed = self.run("backups list backups").json();
        assert_eq!(listed["latest"], file_name(backup));
        let verified = self.run("backups verify backups").json();
        assert_eq!(names(&listed, "name"), names(&verified, "backup"));

        let restored = self
            .run("restore backups new --dry-run")
            .expect_exit(0)
            .json();
        assert_eq!(restored["plan"]["backup"], backup);
        assert_matches_schema("restore", &restored);

        let output = self.run(PLAN);
        let planned = output.json();
        let planned_directly = self.run(&PLAN.replace("backups", backup)).json();
        assert!(planned["plan"]["inputs"].is_array(), "{planned:#}");
        assert_eq!(
            planned["plan"]["inputs"],
            planned_directly["plan"]["inputs"]
        );

        let mut causes = Vec::new();
        for skipped in restored["skipped"].as_array().unwrap() {
            assert!(
                output.stderr.contains(skipped["backup"].as_str().unwrap()),
                "{output}"
            );
            causes.push(json!([skipped["backup"], skipped["cause"]]));
        }
        causes
    }

    /// Asserts that the metrics date the latest backup in `year`, in the series whose last label is
    /// `label`.
    fn assert_metric(&self, label: &str, year: u32) {
        let metrics = self.stdout("backups list backups --format prometheus");
        assert!(
            metrics.contains(&format!("{label}}} {}\n", start_of(year).as_second())),
            "{metrics}"
        );
    }
}

fn names<'a>(output: &'a Value, key: &str) -> Vec<&'a str> {
    let backups = output["backups"].as_array().unwrap();
    backups
        .iter()
        .map(|backup| file_name(backup[key].as_str().unwrap()))
        .collect()
}

#[test]
fn backup_from_the_future_is_the_latest_only_if_it_is_ahead() {
    let backups = Backups::new();
    let present = backups.add_in(2020, &cluster_at(102));
    let behind = backups.add_in(2299, &cluster_at(101));
    assert_eq!(
        backups.assert_latest(&present),
        [json!([behind, "future_date"])]
    );

    let ahead = backups.add_in(2298, &cluster_at(103));
    assert_eq!(
        backups.assert_latest(&ahead),
        [json!([present, "future_date"])]
    );
    backups.assert_metric(SERVER_A, 2020);
}

#[test]
fn chain_may_move_back_but_the_most_advanced_backup_is_named_and_kept() {
    let backups = Backups::new();
    let corrupt = backups.add_in(2018, &cluster_at(106));
    backups.break_checksum(&corrupt);
    let advanced = backups.add_in(2019, &cluster_at(105));
    backups.add_in(2020, &cluster_at(104));
    let latest = backups.add_in(2021, &cluster_at(101));

    let listed = backups.run("backups list backups").json();
    assert_eq!(listed["latest"], file_name(&latest));
    assert_eq!(listed["clusters"][0]["most_advanced"], file_name(&corrupt));
    backups
        .run("verify backups")
        .expect_exit(0)
        .expect_in_stderr(&corrupt)
        .expect_in_stderr(&advanced);
    backups.assert_metric(SERVER_A, 2021);
    let (pruned, _) = backups.prune();
    assert_eq!(pruned["most_advanced"], json!([file_name(&advanced)]));
    assert_eq!(
        pruned["kept"],
        json!([file_name(&advanced), file_name(&latest)])
    );
}

#[test]
fn backup_of_a_wiped_server_hides_no_other_backup() {
    let wiped = Cluster::new();
    wiped.empty_server("a", 0);
    let bootstrapped = Cluster::new();
    bootstrapped.server("a", 2, &["a"], &[]);
    let misaddressed = Cluster::new();
    let alone = (
        LogType::Configuration,
        encode_members(&[("a", "127.0.0.1:50050")]),
    );
    misaddressed.server("a", 2, &["a"], &[(2, alone)]);

    for cluster in [wiped, bootstrapped, misaddressed] {
        let backups = Backups::new();
        let complete = backups.add_in(2020, &cluster_at(101));
        let empty = backups.add_in(2021, &cluster);
        assert_eq!(backups.assert_latest(&complete), [json!([empty, "empty"])]);
        backups.assert_metric(SERVER_A, 2020);
        let output = backups.run("restore backups new --node a --dry-run").json();
        assert_eq!(output["plan"]["backup"], complete);
    }
}

#[test]
fn each_server_has_the_time_of_its_own_latest_backup() {
    let backups = Backups::new();
    backups.add_in(2020, &cluster_at(100));
    backups.add_in(2021, Cluster::new().server("a", 2, ABC, &block_chain(1)));
    fs::create_dir(backups.path("backups", "raft-backup-20220101-000000")).unwrap();

    backups.assert_metric(SERVER_A, 2021);
    backups.assert_metric(r#"server="b""#, 2020);
    let metrics = backups.stdout("backups list backups --format prometheus");
    assert!(
        metrics.contains("_backups{directory=\"backups\"} 2\n"),
        "{metrics}"
    );
}

#[test]
fn clusters_with_the_same_ids_are_kept_apart() {
    let backups = Backups::new();
    let other = backups.add_in(2019, &other_cluster_at(101));
    let with_election = [block_chain(2), noops(2, 1)].concat();
    let advanced = backups.add_in(2020, &identical_servers(&with_election));
    let latest = backups.add_in(2021, &cluster_at(102));

    assert_eq!(
        backups.assert_latest(&latest),
        [
            json!([other, "other_cluster"]),
            json!([advanced, "earlier_date"])
        ]
    );
    assert_eq!(backups.prune().0["kept"].as_array().unwrap().len(), 3);
    backups.assert_metric(SERVER_A, 2021);
    backups.assert_metric(r#"other_cluster="a.test:1""#, 2019);

    // Nothing shows to which of the two clusters this backup belongs.
    fs::write(
        backups.path("backups", "raft-backup-20220101-000000.tar.zst"),
        UNREADABLE_ARCHIVE,
    )
    .unwrap();
    backups.run("restore backups new --dry-run").expect_exit(1);
}

/// Returns the cluster with the usual addresses, whose last entry has a later term than its blocks.
fn moved_cluster_at(head: usize) -> Cluster {
    let cluster = Cluster::new();
    let log = [block_chain(head - 100), noops(1002, 1)].concat();
    for id in ABC {
        cluster.server(id, 1002, ABC, &log);
    }
    cluster
}

#[test]
fn backup_of_a_retired_cluster_is_not_chosen_by_its_date() {
    for moved in [cluster_at(102), moved_cluster_at(101)] {
        let backups = Backups::new();
        backups.add_in(2019, &other_cluster_at(101));
        let present = backups.add_in(2020, &moved);
        backups.assert_chosen(&present);

        let retired = backups.add_in(2021, &other_cluster_at(101));
        for command in [
            "restore backups new --force",
            "restore backups new --force --node a",
            "verify backups",
            PLAN,
        ] {
            let error = backups.run(command).expect_exit(1).json()["error"].to_string();
            for text in [file_name(&present), file_name(&retired), "a.test:1"] {
                assert!(error.contains(text), "{command}: {error}");
            }
        }

        let in_place = format!("restore backups {} --dry-run", moved.path().display());
        assert_eq!(backups.run(&in_place).json()["plan"]["backup"], present);
    }
}

#[test]
fn term_does_not_choose_between_two_blocks_of_the_same_height() {
    // Overwrite the beacon root, which is at the start of the envelope. The child inherits that
    // root, so it is a block 101 with a different hash from the usual one.
    let parent = Envelope::decode(&patched(&block(100).1, 0, b"sibling")).unwrap();
    let sibling = (LogType::Command, parent.child().unwrap().encode());
    let backups = Backups::new();
    backups.add_in(2019, &other_cluster_with(&[(2, block(100)), (2, sibling)]));
    backups.add_in(2020, &moved_cluster_at(101));

    for command in ["restore backups new --force", PLAN] {
        let error = backups.run(command).expect_exit(1).json()["error"].to_string();
        assert!(error.contains("a.test:1"), "{command}: {error}");
    }
}

#[test]
fn lagging_or_corrupt_backup_does_not_make_a_retired_cluster_the_latest() {
    let backups = Backups::new();
    let advanced = backups.add_in(2019, &cluster_at(103));
    let lagging = backups.add_in(2020, &cluster_at(100));
    backups.add_in(2021, &other_cluster_at(101));
    backups.run("restore backups new --dry-run").expect_exit(1);

    for backup in [lagging, advanced] {
        for id in ABC {
            fs::write(backups.path(&backup, id).join("raft-log.db"), "{").unwrap();
        }
        backups.run("restore backups new --dry-run").expect_exit(1);
    }
}

#[test]
fn corrupt_backup_is_never_replaced_by_that_of_another_cluster() {
    for file in ["a/raft-log.db", "manifest.json"] {
        let backups = Backups::new();
        backups.add_in(2020, &other_cluster_at(100));
        let corrupt = backups.add_in(2021, &cluster_at(101));
        fs::write(backups.path(&corrupt, file), "{").unwrap();

        for command in [
            "restore backups new --force",
            "restore backups new --force --node b",
            PLAN,
        ] {
            let result = backups.run(command);
            let output = result.json();
            assert_ne!(result.exit_code(), 0, "{command}: {result}");
            assert!(
                output["error"].to_string().contains(file_name(&corrupt)),
                "{output:#}"
            );
        }
    }
}

#[test]
fn linked_backup_counts_and_is_not_passed_over_if_its_volume_is_missing() {
    let backups = Backups::new();
    let local = backups.add_in(2020, &cluster_at(100));
    let linked = backups.add_in(2021, &cluster_at(101));
    fs::rename(backups.path("", &linked), backups.path("", "volume")).unwrap();
    symlink("../volume", backups.path("", &linked)).unwrap();
    symlink(
        file_name(&local),
        backups.path("backups", "raft-backup-alias"),
    )
    .unwrap();
    assert!(backups.assert_latest(&linked).is_empty());
    backups.assert_metric(SERVER_A, 2021);
    fs::remove_file(backups.path("backups", "raft-backup-alias")).unwrap();

    fs::rename(backups.path("", "volume"), backups.path("", "unmounted")).unwrap();
    for command in [
        "restore backups new --force",
        "restore backups new --force --node a",
        PLAN,
    ] {
        backups.run(command).expect_exit(2);
    }

    // An unreadable backup blocks nothing once there is a later one.
    let latest = backups.add_in(2022, &cluster_at(102));
    assert_eq!(
        backups.assert_latest(&latest),
        [json!([linked, "unreadable"])]
    );
}

#[test]
fn renamed_backup_counts_for_every_command() {
    let backups = Backups::new();
    let backup = backups.add_in(2020, &cluster_at(100));
    let renamed = "backups/before-upgrade";
    fs::rename(backups.path("", &backup), backups.path("", renamed)).unwrap();
    assert!(backups.assert_latest(renamed).is_empty());
}

#[test]
fn freshly_copied_backup_of_the_go_tool_hides_no_later_backup() {
    let backups = Backups::new();
    let latest = backups.add_in(2021, &cluster_at(101));
    let go_backup = backups.path("backups", "raft-backup-20200101-000000");
    fs::rename(cluster_at(100).path().join("a"), &go_backup).unwrap();
    fs::write(
        go_backup.join("backup-metadata.txt"),
        "Source directory: /data/a\n",
    )
    .unwrap();

    assert!(backups.assert_latest(&latest).is_empty());
    backups.assert_metric(SERVER_A, 2021);
}

#[test]
fn truncated_archive_is_reported_although_it_was_renamed() {
    let backups = Backups::new();
    backups.add_in(2020, &cluster_at(101));
    fs::write(
        backups.path("backups", "before-upgrade.tar.zst"),
        b"\x28\xb5\x2f\xfd\x04",
    )
    .unwrap();

    backups.run("backups verify backups").expect_exit(1);
    let restored = backups
        .run("restore backups new --dry-run")
        .expect_exit(0)
        .json();
    assert_eq!(restored["skipped"][0]["cause"], json!("corrupt"));
}

#[test]
fn restore_prefers_the_cluster_of_its_destination() {
    let backups = Backups::new();
    let own = backups.add_in(2020, &cluster_at(101));
    backups.run("restore backups new --force").expect_exit(0);
    let other_chain = [(2, block_at(900_000, 2_000_000_000))];
    backups.add_in(2021, &other_cluster_with(&other_chain));

    let restored = backups
        .run("restore backups new --dry-run")
        .expect_exit(0)
        .json();
    assert_eq!(restored["plan"]["backup"], own);
}
