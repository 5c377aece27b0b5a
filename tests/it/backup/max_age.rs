//! `backups verify --max-age`, which notices a backup job that has stopped.

use std::fs;

use op_conductor_init::raft::LogType;
use serde_json::{Value, json};

use super::selection::{Backups, cluster_at};
use crate::common::assert_matches_schema;
use crate::fixtures::cluster::{ABC, Cluster, block_chain, members};

/// Returns the ids of the servers without a backup from the last 26 hours.
fn overdue_servers(backups: &Backups) -> Value {
    let result = backups.run("backups verify backups --max-age 26h");
    let output = result.json();
    assert_matches_schema("backups-verify-many", &output);
    let overdue = output["overdue"].as_array().unwrap();
    result.expect_exit(i32::from(!overdue.is_empty()));
    overdue.iter().map(|row| row["server"].clone()).collect()
}

#[test]
fn directory_without_a_backup_fails() {
    let backups = Backups::new();
    fs::create_dir(backups.path("backups", "")).unwrap();
    assert_eq!(overdue_servers(&backups), json!([null]));
}

#[test]
fn each_member_with_a_backup_needs_a_recent_one() {
    let backups = Backups::new();
    let cluster = cluster_at(100);
    backups.add_hours_ago(25, &cluster.path().join("a"));
    assert_eq!(overdue_servers(&backups), json!([]));

    backups.add_hours_ago(27, &cluster.path().join("c"));
    assert_eq!(overdue_servers(&backups), json!(["c"]));
    let text = backups.stdout("backups verify backups --max-age 1d2h");
    assert!(
        text.starts_with("FAILED:") && text.contains("server c"),
        "{text}"
    );

    // The latest backup shows that the server has been removed.
    let log = [block_chain(0), vec![(2, members(&["a", "b"]))]].concat();
    backups.add(Cluster::new().server("a", 2, ABC, &log));
    assert_eq!(overdue_servers(&backups), json!([]));
}

#[test]
fn empty_backups_and_those_from_the_future_do_not_count() {
    let backups = Backups::new();
    let cluster = cluster_at(100);
    backups.add_hours_ago(50, &cluster.path().join("a"));
    backups.add_hours_ago(-50, &cluster.path().join("a"));
    let wiped = Cluster::new();
    wiped.empty_server("a", 0);
    backups.add(&wiped);
    assert_eq!(overdue_servers(&backups), json!(["a"]));
}

#[test]
fn recent_backup_must_still_be_valid_and_a_single_backup_is_refused() {
    let backups = Backups::new();
    let backup = backups.add(&cluster_at(100));
    let command = format!("backups verify {backup} --max-age 26h");
    backups.run(&command).expect_exit(2);
    backups.break_checksum(&backup);
    let command = "backups verify backups --max-age 26h";
    backups.run(command).expect_exit(1);
}

#[test]
fn backup_of_a_replaced_server_does_not_hide_its_successor() {
    let backups = Backups::new();
    let log = [block_chain(1), vec![(2, members(&["a", "b", "d"]))]].concat();
    let cluster = Cluster::new();
    cluster.server("a", 2, ABC, &log).server("d", 2, ABC, &log);
    backups.add_hours_ago(50, &cluster.path().join("d"));
    backups.add_hours_ago(2, &cluster.path().join("a"));
    backups.add_hours_ago(1, &cluster_at(100).path().join("c"));
    assert_eq!(overdue_servers(&backups), json!(["d"]));
}

#[test]
fn backup_with_an_unknown_head_is_not_empty() {
    let backups = Backups::new();
    backups.add_hours_ago(50, &cluster_at(100).path().join("a"));
    let unknown_format = (2, (LogType::Command, vec![0xff; 1000]));
    backups.add(Cluster::new().server("a", 2, ABC, &[unknown_format]));
    assert_eq!(overdue_servers(&backups), json!([]));
    let text = backups.stdout("backups list backups");
    assert!(
        text.starts_with("OK:") && text.contains("unknown"),
        "{text}"
    );
}

#[test]
fn server_with_only_empty_backups_is_overdue() {
    let backups = Backups::new();
    let wiped = Cluster::new();
    wiped.empty_server("b", 0);
    backups.add(&wiped);
    assert_eq!(overdue_servers(&backups), json!([null]));

    backups.add_hours_ago(1, &cluster_at(100).path().join("a"));
    assert_eq!(overdue_servers(&backups), json!(["b"]));
}

#[test]
fn intact_server_does_not_hide_an_empty_one_in_the_same_backup() {
    let backups = Backups::new();
    backups.add_hours_ago(50, cluster_at(100).path());
    let cluster = cluster_at(100);
    fs::remove_dir_all(cluster.path().join("b")).unwrap();
    cluster.empty_server("b", 0);
    backups.add(&cluster);
    assert_eq!(overdue_servers(&backups), json!(["b"]));
}

#[test]
fn overdue_servers_share_their_advice() {
    let backups = Backups::new();
    let cluster = cluster_at(100);
    backups.add_hours_ago(30, &cluster.path().join("a"));
    backups.add_hours_ago(40, &cluster.path().join("c"));

    let text = backups.stdout("backups verify backups --max-age 26h");
    for part in ["Read", "\n  - a: 20", "\n  - c: 20"] {
        assert_eq!(text.matches(part).count(), 1, "{text}");
    }
}
