//! Snapshots of the text that `recover` prints, and of the commands that follow a recovery.

use std::fs;

use insta::assert_snapshot;

use crate::fixtures::cluster::{ABC, Cluster, block, members, noop};
use crate::fixtures::command_line::{run_line, transcript};
/// The configuration was only in snapshots, which are lost.
#[test]
fn members_must_be_given_if_no_log_has_a_configuration() {
    let cluster = Cluster::new();
    cluster.server("a", 2, ABC, &[(2, block(100)), (2, noop())]);
    let exported = run_line(cluster.path(), "log export --state-dir a 2..");
    fs::write(cluster.path().join("log.ndjson"), exported.stdout).unwrap();

    let members: Vec<String> = ABC
        .iter()
        .map(|id| format!(r#"{{"id": "{id}", "address": "{id}.example:50050"}}"#))
        .collect();
    let members = members.join(", ");
    fs::write(cluster.path().join("members.json"), format!("[{members}]")).unwrap();

    let lines = [
        "log import --state-dir left/a log.ndjson",
        "recover plan left",
        "recover plan left --members members.json --initial-leader a",
    ];
    assert_snapshot!(transcript(cluster.path(), &lines));
}

/// Replaces the timestamp in the name of each undo point with `TIME`.
fn mask_replaced_times(text: &str) -> String {
    mask_time_after(&mask_time_after(text, ".replaced-"), "undo . ")
}

fn mask_time_after(text: &str, prefix: &str) -> String {
    text.split(prefix)
        .map(|part| {
            part.trim_start_matches(|character: char| {
                character.is_ascii_digit() || character == '-'
            })
        })
        .collect::<Vec<_>>()
        .join(&format!("{prefix}TIME"))
}

#[test]
fn healthy_cluster_is_verified_recovered_and_compacted() {
    let cluster = Cluster::new();
    for id in ABC {
        cluster.server(id, 2, ABC, &[(2, block(100)), (2, noop())]);
    }
    let mut text = transcript(
        cluster.path(),
        &[
            "verify --state-dir . --for v0.9.4",
            "recover plan . --output plan.json",
            "recover apply plan.json --state-dir . --only a",
            "recover apply plan.json --state-dir .",
            "verify --state-dir .",
            "compact --in-place --state-dir .",
            "pages a/raft-log.db list --format json",
            "pages a/raft-log.db tree --format json",
            "pages a/raft-log.db map --format json",
            "snapshot check --state-dir a",
        ],
    );

    // The other servers removed c while it was down.
    let cluster = Cluster::new();
    let removal = [(2, noop()), (2, block(100)), (2, members(&["a", "b"]))];
    cluster
        .server("a", 2, ABC, &removal)
        .server("b", 2, ABC, &removal)
        .server("c", 2, ABC, &removal[..2]);
    text += &transcript(cluster.path(), &["verify --state-dir ."]);

    // The directory of the removed server is deleted.
    fs::remove_dir_all(cluster.path().join("c")).unwrap();
    fs::remove_dir_all(cluster.path().join("b")).unwrap();
    cluster.server("b", 2, ABC, &removal);
    text += &transcript(cluster.path(), &["verify --state-dir ."]);
    assert_snapshot!(mask_replaced_times(&text));
}
