//! What `backups list` shows for readable and unreadable backups.

use std::fs;

use op_conductor_init::backup::{Error, NoBackup};
use serde_json::Value;

use super::{UNREADABLE_ARCHIVE, back_up, cluster_with_snapshots, create_backup};
use crate::common::command::run;

#[test]
fn list_shows_the_name_and_server_count_of_each_backup() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let directory = back_up(&state, &backups, &[]);
    create_backup(&state.join("c"), &backups, &["--archive"]);
    let stdout = run(&["backups", "list", backups.to_str().unwrap()])
        .expect_exit(0)
        .expect_in_stdout(directory.file_name().unwrap().to_str().unwrap())
        .stdout;
    let rows = stdout
        .lines()
        .filter(|line| line.starts_with("raft-backup-"));
    let server_counts: Vec<&str> = rows
        .map(|row| row.split_whitespace().nth(2).unwrap())
        .collect();
    assert_eq!(server_counts, ["3/3", "1/3"], "{stdout}");
}

/// Returns the value of `key` for each backup in the output of `backups list`.
fn column(listed: &Value, key: &str) -> Vec<Value> {
    listed["backups"]
        .as_array()
        .unwrap()
        .iter()
        .map(|backup| backup[key].clone())
        .collect()
}

#[test]
fn unreadable_backups_are_sorted_by_name_and_listed_with_the_reason() {
    let (_dir, state, backups) = cluster_with_snapshots();
    let readable =
        [&state, &state.join("a")].map(|source| back_up(source, &backups, &["--archive"]));
    let [first, last] = ["20200101", "20990101"]
        .map(|day| backups.join(format!("raft-backup-{day}-000000.tar.zst")));
    fs::write(&first, UNREADABLE_ARCHIVE).unwrap();
    fs::create_dir(last.with_extension("")).unwrap();
    let listed = run(&[
        "backups",
        "list",
        backups.to_str().unwrap(),
        "--format",
        "json",
    ])
    .json();

    // Without a readable manifest, the time in the name decides the order.
    let expected = [&first, &readable[0], &readable[1], &last.with_extension("")];
    assert_eq!(
        column(&listed, "name"),
        expected.map(|path| path.file_name().unwrap().to_str().unwrap())
    );
    assert_eq!(column(&listed, "archive"), [true, true, true, false]);

    // Only the two unreadable backups have a problem.
    let problems: Vec<Option<String>> = column(&listed, "problem")
        .into_iter()
        .map(|problem| serde_json::from_value(problem).unwrap())
        .collect();
    let corrupt = Error::Archive {
        path: first.clone(),
        source: std::io::ErrorKind::InvalidData.into(),
    };
    assert!(
        problems[0]
            .as_ref()
            .unwrap()
            .contains(&format!("{corrupt}: ")),
        "{problems:?}"
    );
    assert!(
        problems[3]
            .as_ref()
            .unwrap()
            .contains(&NoBackup::NoManifest.to_string()),
        "{problems:?}"
    );
    assert_eq!(problems[1..3], [None, None]);
}
