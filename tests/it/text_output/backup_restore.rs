//! Snapshots of the text that `backup` and `restore` print.

use std::fs;

use insta::assert_snapshot;
use op_conductor_init::raft::LogType;

use crate::common::command::run_in;
use crate::common::state::append_log_entry;
use crate::common::temp_dir;
use crate::fixtures::cluster::{ABC, Cluster, block, zero_log_metas};
use crate::fixtures::command_line::transcript;
use crate::fixtures::sample_state::used_cluster;
#[test]
fn backup_reports_the_findings_of_the_source() {
    let cluster = used_cluster([3, 3, 3]);
    cluster.server("d", 2, ABC, &[]);
    let backups = temp_dir();
    let backup_dir = backups.path().to_str().unwrap();

    let mut text = String::new();
    for state_dir in [".", "b"] {
        let line = format!("backup --state-dir {state_dir} --backup-dir {backup_dir}");
        let output = transcript(cluster.path(), &[&line]);
        // Skip the first paragraph, because the name of the backup contains the time.
        text += output.split_once("\n\n").unwrap().1;
    }
    assert_snapshot!(text);
}

#[test]
fn restore_shows_the_current_and_the_restored_state_of_each_server() {
    let cluster = Cluster::new();
    for id in ABC {
        cluster.server(id, 2, ABC, &[(2, block(99)), (2, block(100))]);
    }
    cluster.snapshot("c", 3, 2, 1, ABC);
    let backups = temp_dir();
    let backup_dir = backups.path().to_str().unwrap();
    run_in(
        cluster.path(),
        &["backup", "--state-dir", ".", "--backup-dir", backup_dir],
    )
    // Block 99 has a wrong hash, so the backup is kept but is not valid.
    .expect_exit(1);
    let backup = fs::read_dir(backup_dir)
        .unwrap()
        .next()
        .unwrap()
        .unwrap()
        .path();

    // After the backup, a advances, b loses its stable store and c loses everything.
    append_log_entry(
        &cluster.path().join("a/raft-log.db"),
        4,
        3,
        LogType::Noop,
        None,
    );
    fs::remove_file(cluster.path().join("b/raft-stable.db")).unwrap();
    fs::remove_dir_all(cluster.path().join("c")).unwrap();
    let restore = format!(
        "restore --state-dir . --backup-dir {}",
        backup.to_str().unwrap()
    );
    let dry_runs = [
        format!("{restore} --dry-run"),
        format!("{restore} --dry-run --allow GUARD-010 --node b"),
    ];
    let text = transcript(cluster.path(), &dry_runs.each_ref().map(String::as_str));

    // The log of a becomes unreadable.
    zero_log_metas(&cluster, "a");
    let text = text + &transcript(cluster.path(), &[&format!("{restore} --dry-run --node a")]);
    assert_snapshot!(text.replace(backup.to_str().unwrap(), "BACKUP"));
}
