//! A server that starts late receives a snapshot, and keeps its generated entries below it.
//! tests/oracle/late_servers.rs produces such state with real Raft.

use std::fs;
use std::path::{Path, PathBuf};

use op_conductor_init::raft::{CURRENT_TERM, LogType};
use serde_json::{Value, json};

use crate::common::command::{run, run_in};
use crate::common::state::V3_PAYLOAD;
use crate::fixtures::command_line::split_args;
use crate::fixtures::verify_report::{all_steps, step_command};
use crate::verify::finding_ids::{
    CONFIGURATIONS_DIFFER, DIRECTORY_OF_OTHER_SERVER, SNAPSHOTS_OF_EARLIER_CLUSTER,
};
use crate::verify::findings::fixture::{
    GeneratedCluster, encode, encode_voters, entry, severities, verify_generated,
    with_cluster_members, with_timestamp,
};

/// The term of the first election of a generated cluster of three voters.
const FIRST_TERM: u64 = 1005;
/// The index of the only block, which is also the last entry of the snapshot.
const BLOCK_INDEX: u64 = 4;

/// Returns a cluster in which a has led, b has followed, and c has not started yet.
fn cluster_without_c() -> GeneratedCluster {
    let cluster = GeneratedCluster::new();
    let members = encode_voters(&["a", "b", "c"]);
    cluster.put_log("b", 2, &entry(2, 4, LogType::Configuration, &members));
    for id in ["a", "b"] {
        cluster.vote(id, FIRST_TERM, "a.example:50050");
        append(&cluster, id, 3, LogType::Noop, b"");
        append(&cluster, id, BLOCK_INDEX, LogType::Command, V3_PAYLOAD);
    }
    cluster
}

fn append(cluster: &GeneratedCluster, id: &str, index: u64, kind: LogType, data: &[u8]) {
    let log = with_timestamp(entry(index, FIRST_TERM, kind, data));
    cluster.put_log(id, index, &log);
}

/// Gives the server `id` a snapshot of `term` that is much older than the timestamp of any entry.
/// Returns its directory.
fn add_snapshot(cluster: &GeneratedCluster, id: &str, term: u64) -> PathBuf {
    let name = format!("{term}-{BLOCK_INDEX}-1600000000000");
    let written = cluster.snapshot(
        |meta| {
            let mut meta: Value = serde_json::from_str(&with_cluster_members(meta)).unwrap();
            meta["ID"] = json!(name);
            meta["Index"] = json!(BLOCK_INDEX);
            meta["Term"] = json!(term);
            meta["ConfigurationIndex"] = json!(2);
            meta.to_string()
        },
        V3_PAYLOAD,
    );
    let snapshots_dir = cluster.join(id).join("snapshots");
    fs::create_dir_all(&snapshots_dir).unwrap();
    let path = snapshots_dir.join(name);
    fs::rename(written, &path).unwrap();
    path
}

fn receive_snapshot(cluster: &GeneratedCluster, id: &str) {
    cluster.put_stable(id, CURRENT_TERM, &FIRST_TERM.to_be_bytes());
    add_snapshot(cluster, id, FIRST_TERM);
}

fn assert_commands_succeed(state_dir: &Path) {
    let work_dir = crate::common::temp_dir();
    let state = state_dir.display();
    for line in [
        format!("verify {state}"),
        format!("verify {state}/c"),
        format!("backup {state} backups"),
        "restore backups restored --force".to_owned(),
        format!("recover plan {state}"),
        format!(
            "generate --if-absent --only c --members {state}/cluster.json --initial-leader a \
             --output-dir {state}"
        ),
    ] {
        run_in(work_dir.path(), &split_args(&line)).expect_exit(0);
    }
}

#[test]
fn server_that_received_a_snapshot_is_accepted_with_and_without_later_entries() {
    let cluster = cluster_without_c();
    receive_snapshot(&cluster, "c");
    assert_commands_succeed(cluster.path());

    for id in ["a", "b", "c"] {
        append(&cluster, id, BLOCK_INDEX + 1, LogType::Command, V3_PAYLOAD);
    }
    assert_commands_succeed(cluster.path());
}

#[test]
fn log_that_was_compacted_up_to_the_last_generated_entry_is_accepted() {
    let cluster = cluster_without_c();
    receive_snapshot(&cluster, "c");
    let last_generated = entry(
        2,
        4,
        LogType::Configuration,
        &encode_voters(&["a", "b", "c"]),
    );
    let pair = (2_u64.to_be_bytes().to_vec(), encode(&last_generated));
    cluster.rewrite_store("c", "raft-log.db", b"logs", &[pair]);
    assert_commands_succeed(cluster.path());
}

#[test]
fn servers_that_received_a_snapshot_in_the_same_millisecond_are_not_copies() {
    let cluster = GeneratedCluster::new();
    for id in ["b", "c"] {
        receive_snapshot(&cluster, id);
    }
    let report = verify_generated(&cluster, &[]);
    assert_eq!(severities(&report, DIRECTORY_OF_OTHER_SERVER), [""; 0]);
}

#[test]
fn copy_of_a_late_server_is_detected_after_it_has_taken_its_own_snapshot() {
    let cluster = GeneratedCluster::new();
    for id in ["b", "c"] {
        // The log has a gap at index 3, and then the last entry of the snapshot.
        cluster.vote(id, FIRST_TERM, "a.example:50050");
        append(&cluster, id, BLOCK_INDEX, LogType::Command, V3_PAYLOAD);
        add_snapshot(&cluster, id, FIRST_TERM);
    }
    let report = verify_generated(&cluster, &[]);
    assert_eq!(severities(&report, DIRECTORY_OF_OTHER_SERVER), ["warning"]);
}

#[test]
fn copy_of_a_late_server_does_not_count_toward_the_quorum_of_a_recovery() {
    let cluster = GeneratedCluster::new();
    for id in ["b", "c"] {
        receive_snapshot(&cluster, id);
    }
    append(&cluster, "c", BLOCK_INDEX + 1, LogType::Command, V3_PAYLOAD);
    fs::copy(cluster.join("c/raft-log.db"), cluster.join("b/raft-log.db")).unwrap();

    run_in(cluster.path(), &["recover", "plan", "b", "c"])
        .expect_exit(1)
        .expect_in_stdout(DIRECTORY_OF_OTHER_SERVER);
}

#[test]
fn late_server_of_another_cluster_is_detected() {
    let cluster = cluster_without_c();
    receive_snapshot(&cluster, "c");
    let other_members = encode_voters(&["a", "c", "x"]);
    cluster.put_log("c", 1, &entry(1, 1, LogType::Configuration, &other_members));
    let report = verify_generated(&cluster, &[]);
    assert_eq!(severities(&report, CONFIGURATIONS_DIFFER), ["error"]);
}

#[test]
fn snapshot_with_a_membership_change_that_another_snapshot_rules_out_is_detected() {
    let cluster = cluster_without_c();
    for id in ["a", "b"] {
        add_snapshot(&cluster, id, FIRST_TERM);
        append(&cluster, id, BLOCK_INDEX + 1, LogType::Command, V3_PAYLOAD);
    }
    cluster.put_stable("c", CURRENT_TERM, &FIRST_TERM.to_be_bytes());
    let meta_path = add_snapshot(&cluster, "c", FIRST_TERM).join("meta.json");
    let mut meta: Value = serde_json::from_slice(&fs::read(&meta_path).unwrap()).unwrap();
    meta["ConfigurationIndex"] = json!(3);
    meta["Configuration"]["Servers"][1]["ID"] = json!("x");
    fs::write(meta_path, meta.to_string()).unwrap();

    let report = verify_generated(&cluster, &[]);
    assert_eq!(severities(&report, CONFIGURATIONS_DIFFER), ["error"]);
}

#[test]
fn snapshot_that_no_leader_can_have_sent_is_an_error() {
    // The server has never heard from a leader.
    let cluster = GeneratedCluster::new();
    add_snapshot(&cluster, "c", FIRST_TERM);
    let report = verify_generated(&cluster, &[]);
    assert_eq!(severities(&report, SNAPSHOTS_OF_EARLIER_CLUSTER), ["error"]);

    // The term of the snapshot precedes the first election.
    let cluster = GeneratedCluster::new();
    cluster.vote("c", FIRST_TERM, "a.example:50050");
    add_snapshot(&cluster, "c", 7);
    let report = verify_generated(&cluster, &[]);
    assert_eq!(severities(&report, SNAPSHOTS_OF_EARLIER_CLUSTER), ["error"]);

    // No quorum has ever stored the last entry of the snapshot.
    let cluster = GeneratedCluster::new();
    receive_snapshot(&cluster, "c");
    let report = verify_generated(&cluster, &[]);
    assert_eq!(severities(&report, SNAPSHOTS_OF_EARLIER_CLUSTER), ["error"]);
    assert!(moves_snapshots(&report), "{report:#}");
}

#[test]
fn snapshot_that_is_older_than_an_entry_that_it_covers_is_an_error() {
    let cluster = cluster_without_c();
    receive_snapshot(&cluster, "c");
    let members = encode_voters(&["a", "b", "c"]);
    cluster.put_log("c", 2, &entry(2, 4, LogType::Configuration, &members));
    append(&cluster, "c", 3, LogType::Noop, b"");
    for report in [verify_server_c(&cluster), verify_generated(&cluster, &[])] {
        assert_eq!(severities(&report, SNAPSHOTS_OF_EARLIER_CLUSTER), ["error"]);
    }
}

#[test]
fn snapshot_of_unknown_origin_is_a_warning_until_another_log_confirms_it() {
    let cluster = cluster_without_c();
    receive_snapshot(&cluster, "c");
    let alone = verify_server_c(&cluster);
    assert_eq!(
        severities(&alone, SNAPSHOTS_OF_EARLIER_CLUSTER),
        ["warning"]
    );
    let together = verify_generated(&cluster, &[]);
    assert_eq!(severities(&together, SNAPSHOTS_OF_EARLIER_CLUSTER), [""; 0]);
}

#[test]
fn leftover_snapshot_that_the_log_continues_is_an_error_but_is_not_moved() {
    let cluster = GeneratedCluster::new();
    for id in ["a", "b", "c"] {
        receive_snapshot(&cluster, id);
        append(&cluster, id, BLOCK_INDEX + 1, LogType::Noop, b"");
    }
    for (report, count) in [
        (verify_server_c(&cluster), 1),
        (verify_generated(&cluster, &[]), 3),
    ] {
        assert_eq!(
            severities(&report, SNAPSHOTS_OF_EARLIER_CLUSTER),
            vec!["error"; count]
        );
        assert!(!moves_snapshots(&report), "{report:#}");
    }
}

fn verify_server_c(cluster: &GeneratedCluster) -> Value {
    run(&[
        "verify",
        cluster.join("c").to_str().unwrap(),
        "--format",
        "json",
    ])
    .json()
}

fn moves_snapshots(report: &Value) -> bool {
    let steps = all_steps(report);
    let mut commands = steps.iter().filter_map(step_command);
    commands.any(|command| command.contains("mv ") && command.contains("/snapshots"))
}
