//! Tests of what a lost disk, a careless copy or an earlier command leaves for a recovery.

use std::os::unix::fs::symlink;

use op_conductor_init::raft::STABLE_FILE;
use serde_json::json;

use super::kept_blocks::{severity, start_dead_client};
use super::*;
use crate::common::command::run;

#[test]
fn named_file_that_may_hold_state_is_an_error_and_a_text_file_is_listed() {
    let cluster = StoppedCluster::new();
    let file = cluster.path("b.tar.gz");
    for content in [&b"\x1f\x8b\x08 compressed"[..], b"", b"\0\0\0\0"] {
        fs::write(&file, content).unwrap();
        cluster
            .run(&["recover", "plan", cluster.state_dir(), &file])
            .expect_exit(2)
            .expect_in_stderr("DIR/b.tar.gz");
    }

    fs::write(&file, "notes").unwrap();
    let output = run_json(&["recover", "plan", cluster.state_dir(), &file])
        .expect_exit(0)
        .json();
    assert_eq!(output["ignored_files"], json!([file]));
}

#[test]
fn silent_clients_need_an_override_of_their_own() {
    let cluster = StoppedCluster::new();
    let client = format!("a={}", start_dead_client());
    let refusals = |input: &str, allowed: &str| {
        let flags = ["--execution-rpc", &client, "--allow", allowed];
        run_json(&[&["recover", "plan", input], &flags[..]].concat()).json()["refused_by"].clone()
    };
    let survivor = cluster.server("a");
    assert_eq!(
        refusals(cluster.state_dir(), "RECOVER-001"),
        json!(["RECOVER-020"])
    );
    assert_eq!(
        refusals(&survivor, "RECOVER-001,RECOVER-002"),
        json!(["RECOVER-020"])
    );
    assert_eq!(
        refusals(&survivor, "RECOVER-001,RECOVER-002,RECOVER-020"),
        json!([])
    );
}

#[test]
fn input_that_is_no_member_is_reported() {
    let cluster = StoppedCluster::new();
    fs::rename(cluster.server("c"), cluster.server("d")).unwrap();
    let output = run_json(&["recover", "plan", cluster.state_dir()]).json();
    assert_eq!(severity(&output, "RECOVER-019"), Some("warning"));
}

#[test]
fn undo_point_that_cannot_be_opened_is_reported_as_not_checked() {
    for (closed, intact) in [(LOG_FILE, STABLE_FILE), (STABLE_FILE, LOG_FILE)] {
        let cluster = StoppedCluster::new();
        let old_dir = cluster.state.join(".replaced-20260131-235959/a");
        fs::create_dir_all(&old_dir).unwrap();
        fs::copy(cluster.state.join("a").join(intact), old_dir.join(intact)).unwrap();
        // A loop of links fails for root too.
        symlink(closed, old_dir.join(closed)).unwrap();
        let collected = cluster.path("collected.json");
        cluster
            .run(&[
                "recover",
                "collect",
                cluster.state_dir(),
                "--output",
                &collected,
            ])
            .expect_exit(0);
        for command in [
            &["verify", cluster.state_dir()][..],
            &["recover", "plan", cluster.state_dir()],
            &["recover", "plan", &collected],
        ] {
            let output = run_json(command).expect_exit(0).json();
            assert_eq!(
                severity(&output, "NODE-037"),
                Some("note"),
                "{closed}: {output}"
            );
        }
    }
}

#[test]
fn unpacked_backup_becomes_live_state_once_a_block_is_committed_on_it() {
    let cluster = StoppedCluster::new();
    let output = run_json(&["backup", cluster.state_dir(), &cluster.path("backups")]).json();
    fs::remove_dir_all(&cluster.state).unwrap();
    fs::rename(output["backup"].as_str().unwrap(), &cluster.state).unwrap();
    let plan = ["recover", "plan", cluster.state_dir()];
    let verify = ["verify", cluster.state_dir()];
    assert_eq!(
        run_json(&plan).json()["plan"]["coverage"]["counted"],
        json!([])
    );
    assert_eq!(severity(&run_json(&verify).json(), "NODE-038"), None);

    for id in ["a", "b"] {
        let log = cluster.state.join(id).join(LOG_FILE);
        append_log_entry(&log, 6, LEADER_TERM, LogType::Noop, None);
    }
    let counted = &run_json(&plan).json()["plan"]["coverage"]["counted"];
    assert_eq!(
        *counted,
        json!([]),
        "a trial of the backup holds elections too"
    );

    let parent = Envelope::decode(V3_PAYLOAD).unwrap().child().unwrap();
    let block = parent.child().unwrap().encode();
    for id in ["a", "b"] {
        let log = cluster.state.join(id).join(LOG_FILE);
        append_log_entry(&log, 7, LEADER_TERM, LogType::Command, Some(&block));
    }
    assert_eq!(
        run_json(&plan).json()["plan"]["coverage"]["counted"],
        json!(["a", "b"])
    );
    assert_eq!(
        severity(&run_json(&verify).json(), "NODE-038"),
        Some("warning")
    );
    let output = run(&["compact", cluster.state_dir(), "--in-place"]).expect_exit(1);
    assert!(
        output.stderr.contains("manifest.json") && output.stderr.contains("SHA256SUMS"),
        "{output}"
    );
}

#[test]
fn server_of_a_fork_without_bolt_files_is_not_left_out_of_a_backup() {
    let cluster = StoppedCluster::new();
    let dir = cluster.state.join("c");
    fs::remove_dir_all(&dir).unwrap();
    for name in ["pebble", "snapshots"] {
        fs::create_dir_all(dir.join(name)).unwrap();
    }
    for name in ["CURRENT", "MANIFEST-000001"] {
        fs::write(dir.join("pebble").join(name), "MANIFEST-000001\n").unwrap();
    }
    run(&["backup", cluster.state_dir(), &cluster.path("backups")]).expect_exit(1);
}
