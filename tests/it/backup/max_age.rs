//! `--max-age`, which notices a backup job that has stopped or that copies old state. `agreement`
//! checks it on the histories of a running chain.

use std::fs;

use op_conductor_init::raft::LogType;
use serde_json::{Value, json};

use super::catalog::other_cluster_at;
use super::selection::{Backups, cluster_at, file_name};
use crate::common::assert_matches_schema;
use crate::fixtures::cluster::{ABC, Cluster, block_chain, members};
use crate::fixtures::command_line::run_line;

/// Returns the ids of the servers without a backup that is dated in the last 26 hours.
fn overdue_servers(backups: &Backups) -> Value {
    let rows = overdue_rows(backups, "--allow-standby");
    rows.iter().map(|row| row["server"].clone()).collect()
}

/// Returns what both commands report with `--max-age 26h` and `flags`.
fn overdue_rows(backups: &Backups, flags: &str) -> Vec<Value> {
    let commands = [("list", "backups-list"), ("verify", "backups-verify-many")];
    let [listed, verified] = commands.map(|(command, schema)| {
        let result = backups.run(&format!("backups {command} backups --max-age 26h {flags}"));
        let output = result.json();
        assert_matches_schema(schema, &output);
        let overdue = output["overdue"].as_array().unwrap().clone();
        result.expect_exit(i32::from(!overdue.is_empty()));
        overdue
    });
    assert_eq!(listed, verified);
    listed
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
    for (command, status) in [("verify", 1), ("list", 0)] {
        let line = format!("backups {command} backups --max-age 26h --allow-standby");
        backups.run(&line).expect_exit(status);
    }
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
    assert!(overdue_rows(&backups, "").is_empty());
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
    let metrics = backups.stdout("backups list backups --format prometheus");
    let missing = "_backup_missing{directory=\"backups\",server=\"b\"} 1\n";
    assert!(metrics.ends_with(missing), "{metrics}");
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
fn message_tells_a_stopped_job_from_old_content_and_names_retired_backups() {
    let backups = Backups::new();
    let retired = backups.add_in(2020, &other_cluster_at(100));
    let recent = backups.add(&cluster_at(101));

    let rows = overdue_rows(&backups, "");
    let summaries: Vec<Value> = rows
        .iter()
        .filter(|row| row["server"] == "a")
        .map(|row| json!([row["cause"], row["backup"], row["retired"]]))
        .collect();
    let [retired, recent] = [&retired, &recent].map(|backup| file_name(backup));
    assert_eq!(
        summaries,
        [
            json!(["old_content", recent, []]),
            json!(["old_backup", retired, [retired]])
        ]
    );

    let text = backups.stdout("backups list backups --max-age 26h");
    let (message, _table) = text.split_once("\nNAME").unwrap();
    insta::assert_snapshot!(message.replace(recent, "RECENT"), @r"
    FAILED: a recent backup is missing (--max-age). 2 backups in backups

    The latest backup of servers a, b and c in backups is recent, but its unsafe
    head is too old. Check that the job copies op-conductor's present
    --raft.storage.dir on a host that is not retired, and run `status` there. If the
    cluster produces no blocks on purpose, add --allow-standby.
      - a, b, c: RECENT has a head from 2023-11-14 22:13:22 UTC

    The latest backup of servers a, b and c in backups is too old, so the backup job
    has stopped. Read its log. If a server is no longer a member, or its chain was
    renamed, move its old backups to another directory.
      - a, b, c: raft-backup-20200101-000000 is from 2020-01-01 00:00:00 UTC

    These backups are of a former address, or of another cluster or network than the
    one with the latest blocks. If their hosts are retired, disable the backup
    timers there. In that case, or if the chain was renamed, move these backups to
    another directory:
      backups/raft-backup-20200101-000000
    ");
}

#[test]
fn failure_is_explained_in_every_format() {
    let backups = Backups::new();
    backups.add_in(2020, &cluster_at(100));
    for command in ["list", "verify"] {
        for flags in ["--format prometheus", "--quiet"] {
            let line = format!("backups {command} backups --max-age 26h {flags}");
            let output = run_line(&backups.path("", ""), &line).expect_exit(1);
            assert!(output.text().contains("--max-age"), "{output}");
        }
    }
}
