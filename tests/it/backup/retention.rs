//! `backups prune` with `--keep-within`, with several chains, and with a backup that it cannot
//! remove.

use std::fs;

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::LogType;
use serde_json::{Value, json};

use super::selection::{Backups, cluster_at, file_name, with_corrupt_block};
use crate::common::assert_matches_schema;
use crate::common::state::V3_PAYLOAD;
use crate::fixtures::cluster::{
    BLOCK_NUMBER_OFFSET, Cluster, EntryContent, identical_servers, patched,
};

const DAY_HOURS: i64 = 24;

/// Returns the names of the backups that `backups prune` would remove with `flags`.
fn would_remove(backups: &Backups, flags: &str) -> Value {
    let command = format!("backups prune backups --dry-run {flags}");
    backups.run(&command).expect_exit(0).json()["pruned"]["removed"].clone()
}

fn names(backups: &[String]) -> Value {
    backups.iter().map(|backup| file_name(backup)).collect()
}

#[test]
fn period_ends_at_the_latest_backup_and_adds_to_the_count() {
    let backups = Backups::new();
    let cluster = cluster_at(100);
    let added =
        [140, 131, 110, 100].map(|days| backups.add_hours_ago(days * DAY_HOURS, cluster.path()));

    for (flags, removed_count) in [
        ("--keep-within 30d", 0),
        ("--keep-within 5w --keep 1", 1),
        ("--keep-within 1h --keep 1", 3),
        ("--keep-within 30d --keep 1", 2),
        ("--keep-within 30d --keep 3", 1),
        ("--keep-within 30d --keep 9", 0),
        ("--keep-within 7000000d --keep 1", 0),
    ] {
        let expected = names(&added[..removed_count]);
        assert_eq!(would_remove(&backups, flags), expected, "{flags}");
    }
    for flags in [
        "",
        "--keep-within 6m",
        "--keep-within 30",
        "--keep-within 0d",
    ] {
        let command = format!("backups prune backups {flags}");
        backups.run(&command).expect_exit(2);
    }
}

#[test]
fn period_alone_also_keeps_the_latest_14() {
    let backups = Backups::new();
    let server = cluster_at(100);
    let mut added = Vec::new();
    // The last backup is from a clock that has jumped ahead by a year.
    for days in (365..380).rev().chain([0]) {
        added.push(backups.add_hours_ago(days * DAY_HOURS, &server.path().join("a")));
    }
    let removed = would_remove(&backups, "--keep-within 30d");
    assert_eq!(removed, names(&added[..2]));
}

#[test]
fn period_expires_nothing_of_a_stopped_job_and_keeps_the_last_valid_backup() {
    let backups = Backups::new();
    let cluster = cluster_at(100);
    let corrupt = with_corrupt_block(cluster_at(101));
    let expired = backups.add_hours_ago(500, &cluster.path().join("a"));
    backups.add_hours_ago(400, &cluster.path().join("a"));
    backups.add_hours_ago(1, &corrupt.path().join("a"));
    for hours in [310, 300] {
        backups.add_hours_ago(hours, &cluster.path().join("b"));
    }
    backups.add_hours_ago(-1000, &cluster.path().join("b"));

    assert_eq!(
        would_remove(&backups, "--keep-within 1d --keep 1"),
        names(&[expired])
    );
}

/// Returns an entry with a valid block that has this number and time.
pub(super) fn block_at(number: u64, timestamp: u64) -> EntryContent {
    // The gas limit and the used gas lie between the number and the timestamp.
    const TIMESTAMP_OFFSET: usize = BLOCK_NUMBER_OFFSET + 24;
    let parent = patched(V3_PAYLOAD, BLOCK_NUMBER_OFFSET, &(number - 1).to_le_bytes());
    let parent = patched(&parent, TIMESTAMP_OFFSET, &(timestamp - 2).to_le_bytes());
    let head = Envelope::decode(&parent).unwrap().child().unwrap();
    (LogType::Command, head.encode())
}

/// Returns a cluster with the usual ids and addresses, whose head has this number and time.
pub(super) fn cluster_with_head(number: u64, timestamp: u64) -> Cluster {
    identical_servers(&[(2, block_at(number, timestamp))])
}

#[test]
fn last_backup_of_each_chain_is_kept() {
    const TIME: u64 = 1_750_000_000;
    const DAY: u64 = 86_400;
    // Each case has the blocks and seconds from one head to that of a later backup.
    for (block_count, seconds, is_one_chain) in [
        (DAY / 2, DAY, true),
        (DAY, DAY, true),
        (5 * DAY + 3, DAY, true),
        (4 * DAY - 3, DAY, true),
        (0, 0, true),
        (0, 60, false),
        (1_000_000, 60, false),
        (1_000_000, 7 * DAY, false),
        (DAY / 2, DAY + 3600, false),
    ] {
        let backups = Backups::new();
        let earlier = [backups.add(&cluster_with_head(500, TIME))];
        backups.add(&cluster_with_head(500 + block_count, TIME + seconds));

        let (pruned, _) = backups.prune();
        let list = if is_one_chain {
            "removed"
        } else {
            "other_chain"
        };
        assert_eq!(pruned[list], names(&earlier), "{block_count} {seconds}");
    }
}

#[test]
fn chains_that_alternate_keep_one_backup_each() {
    let backups = Backups::new();
    let [first_night, second_night] = [0, 43_200].map(|block_count| {
        let time = 1_750_000_000 + 2 * block_count;
        [
            backups.add(&cluster_with_head(500 + block_count, time)),
            backups.add(&cluster_with_head(9_000_000 + block_count, time - 60)),
        ]
    });
    assert_eq!(backups.prune().0["removed"], names(&first_night));
    assert_eq!(backups.prune().0["kept"], names(&second_night));
}

#[test]
fn period_ends_at_the_latest_backup_of_each_chain() {
    let backups = Backups::new();
    let add = |hours_ago, number, timestamp| {
        backups.add_hours_ago(hours_ago, cluster_with_head(number, timestamp).path())
    };
    let expired_of_stopped = add(600, 9_000_000, 1_750_000_000);
    add(510, 9_000_010, 1_750_000_020);
    add(500, 9_000_020, 1_750_000_040);
    let expired_of_running = add(100, 500, 1_750_001_000);
    add(10, 510, 1_750_001_020);
    add(1, 520, 1_750_001_040);
    assert_eq!(
        would_remove(&backups, "--keep-within 1d --keep 1"),
        names(&[expired_of_stopped, expired_of_running])
    );
}

#[test]
fn last_backup_of_a_chain_is_kept_even_if_it_is_corrupt() {
    let backups = Backups::new();
    let corrupt = backups.add(&cluster_with_head(500, 1_750_000_060));
    backups.break_checksum(&corrupt);
    backups.add(&cluster_with_head(9_000_000, 1_750_000_000));
    assert_eq!(backups.prune().0["other_chain"], names(&[corrupt]));
}

#[test]
fn backup_that_cannot_be_removed_stops_no_other_removal() {
    let backups = Backups::new();
    let [stuck, expired, latest] = [100, 101, 102].map(|head| backups.add(&cluster_at(head)));
    // A backup is renamed before it is deleted. Even root cannot rename it if the name is taken.
    let hidden_name = format!(".op-conductor-init~new-{}", file_name(&stuck));
    fs::write(backups.path("backups", &hidden_name), "").unwrap();

    let output = backups.run("backups prune backups --keep 1");
    let output = output.expect_exit(2).json();
    assert_matches_schema("backups-prune", &output);
    assert!(output["pruned"]["not_removed"][file_name(&stuck)].is_string());
    assert_eq!(output["pruned"]["removed"], json!([file_name(&expired)]));
    let existence = [stuck, expired, latest].map(|backup| backups.path(&backup, "").exists());
    assert_eq!(existence, [true, false, true]);
}
