//! `verify`, `recover` and `restore` compare the unsafe head with an execution client, whose latest
//! block must be the head or its parent.

use std::path::PathBuf;

use op_conductor_init::payload::Envelope;
use op_conductor_init::raft::{CONF_BUCKET, CURRENT_TERM, LogType};
use op_conductor_init::state::dir::{LOG_FILE, STABLE_FILE};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::common::command::run;
use crate::common::state::{
    append_log_entry, create_test_cluster, put_store_value, read_file_tree,
};
use crate::common::temp_dir;
use crate::fixtures::cluster::identical_servers;
use crate::fixtures::execution_client::{BLOCK_100, BLOCK_101, OTHER_101, start_client_at};
use crate::fixtures::files::first_path_in;
use crate::fixtures::verify_report::{commands, steps_text, unconditional_actions, verify_json};

/// A used cluster whose unsafe head is the child of block 101, and a backup of it.
struct ClusterWithBackup {
    _dir: TempDir,
    state: PathBuf,
    backup: PathBuf,
}

fn cluster_with_backup() -> ClusterWithBackup {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let block_101 = Envelope::decode(include_bytes!("../../vectors/payload/v4.ssz")).unwrap();
    let block_102 = block_101.child().unwrap().encode();
    for id in ["a", "b", "c"] {
        let log = state.join(id).join(LOG_FILE);
        append_log_entry(&log, 3, 4, LogType::Noop, None);
        append_log_entry(&log, 4, 1005, LogType::Noop, None);
        append_log_entry(&log, 5, 1005, LogType::Command, Some(&block_102));
        put_store_value(
            &state.join(id).join(STABLE_FILE),
            CONF_BUCKET,
            CURRENT_TERM.as_bytes(),
            &1005_u64.to_be_bytes(),
        );
    }
    let backups = dir.path().join("backups");
    run(&[
        "backup",
        "--state-dir",
        state.to_str().unwrap(),
        "--backup-dir",
        backups.to_str().unwrap(),
    ])
    .expect_exit(0);
    let backup = first_path_in(&backups);
    ClusterWithBackup {
        _dir: dir,
        state,
        backup,
    }
}

/// The latest block of a client, and whether it is compatible with the head: the head's parent,
/// another block with the same number, and the head's grandparent.
const CLIENT_BLOCKS: [(&str, bool); 3] =
    [(BLOCK_101, true), (OTHER_101, false), (BLOCK_100, false)];

#[test]
fn client_one_block_behind_must_have_the_parent_of_the_head() {
    let fixture = cluster_with_backup();
    for (block, is_compatible) in CLIENT_BLOCKS {
        let url = start_client_at(block);
        let args = [
            "recover",
            "plan",
            fixture.state.to_str().unwrap(),
            "--head",
            "highest",
            "--execution-rpc",
            &url,
        ];
        let output = run(&args);
        assert_eq!(
            (
                output.exit_code() == 0,
                output.stdout.contains("RECOVER-007")
            ),
            (is_compatible, !is_compatible),
            "{output}"
        );
    }
}

#[test]
fn comparison_needs_only_the_number_and_the_hash() {
    let fixture = cluster_with_backup();
    let state = fixture.state.to_str().unwrap();
    let backup = fixture.backup.to_str().unwrap();
    for (block, is_compatible) in CLIENT_BLOCKS {
        let block: Value = serde_json::from_str(block).unwrap();
        let url =
            start_client_at(&json!({"number": block["number"], "hash": block["hash"]}).to_string());
        for command in [
            &["verify", state][..],
            &["recover", "plan", state, "--head", "highest"],
            &[
                "restore",
                "--backup-dir",
                backup,
                "--state-dir",
                state,
                "--force",
                "--dry-run",
            ],
        ] {
            run(&[command, &["--execution-rpc", &url]].concat())
                .expect_exit(i32::from(!is_compatible));
        }
    }
}

#[test]
fn restore_checks_the_client_before_it_changes_anything() {
    let fixture = cluster_with_backup();
    let before = read_file_tree(&fixture.state);
    let backup = fixture.backup.to_str().unwrap();
    let state = fixture.state.to_str().unwrap();
    for (block, is_compatible) in CLIENT_BLOCKS {
        let url = start_client_at(block);
        let args = [
            "restore",
            "--backup-dir",
            backup,
            "--state-dir",
            state,
            "--force",
            "--execution-rpc",
            &url,
        ];
        let output = run(&[&args[..], if is_compatible { &["--dry-run"] } else { &[] }].concat())
            .expect_exit(i32::from(!is_compatible));
        let suggests_verify = output
            .stderr
            .contains(&format!("verify {state} --execution-rpc"));
        assert_eq!(suggests_verify, !is_compatible, "{output}");
        assert!(read_file_tree(&fixture.state) == before);
    }
}

#[test]
fn verify_reports_the_server_whose_client_is_incompatible() {
    let fixture = cluster_with_backup();
    let state = fixture.state.to_str().unwrap();
    for (block, is_compatible) in CLIENT_BLOCKS {
        let client_of_a = format!("a={}", start_client_at(block));
        let compatible_client = start_client_at(BLOCK_101);
        // If another client is compatible, the incompatible one matters only when its server is the
        // leader.
        for (other_flags, code, forecast) in [
            (vec![], 1, "client_elsewhere"),
            (vec!["--execution-rpc", &compatible_client], 0, "on_block"),
        ] {
            let arguments = [
                "verify",
                "--state-dir",
                state,
                "--format",
                "json",
                "--execution-rpc",
                &client_of_a,
            ];
            let output = run(&[&arguments[..], &other_flags].concat());
            let report = output.json();
            let findings = report["findings"]
                .as_array()
                .unwrap()
                .iter()
                .filter(|finding| finding["id"] == "PAY-010");
            let servers: Vec<_> = findings
                .map(|finding| finding["place"]["node"].as_str())
                .collect();
            assert_eq!(
                (output.exit_code(), servers),
                if is_compatible {
                    (0, vec![])
                } else {
                    (code, vec![Some("a")])
                },
                "{report:#}"
            );
            assert_eq!(
                report["outlook"]["sequence"]["how"],
                if is_compatible { "on_block" } else { forecast }
            );
            if is_compatible {
                assert_eq!(
                    report["what_to_do"]["steps"],
                    json!([]),
                    "the client was already queried"
                );
            }
        }
    }
    // A client that doesn't answer says nothing.
    run(&[
        "verify",
        "--state-dir",
        state,
        "--execution-rpc",
        "http://127.0.0.1:1",
    ])
    .expect_exit(2);
}

/// Waiting, or replaying the blocks of the log, brings a client to the head only if the client is
/// on the head's branch.
#[test]
fn client_two_blocks_behind_can_be_replayed_only_on_the_same_branch() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let first = Envelope::decode(include_bytes!("../../vectors/payload/v4.ssz")).unwrap();
    let second = first.child().unwrap();
    let third = second.child().unwrap();
    for id in ["a", "b", "c"] {
        for (index, block) in (3..).zip([&first, &second, &third]) {
            append_log_entry(
                &state.join(id).join(LOG_FILE),
                index,
                5,
                LogType::Command,
                Some(&block.encode()),
            );
        }
        put_store_value(
            &state.join(id).join(STABLE_FILE),
            CONF_BUCKET,
            CURRENT_TERM.as_bytes(),
            &5_u64.to_be_bytes(),
        );
    }

    let state = state.to_str().unwrap();
    for (block, expected_text) in [
        (BLOCK_101, "with `replay`"),
        (OTHER_101, first.head().hash.to_string().as_str()),
    ] {
        let url = start_client_at(block);
        let output = run(&[
            "verify",
            "--state-dir",
            state,
            "--format",
            "json",
            "--execution-rpc",
            &url,
        ]);
        let report = output.json();
        let mismatch = report["findings"]
            .as_array()
            .unwrap()
            .iter()
            .find(|finding| finding["id"] == "PAY-010")
            .unwrap();
        assert_eq!(
            mismatch["hint"].as_str().unwrap().contains("recover plan"),
            block == OTHER_101,
            "{output}"
        );
        let stderr = run(&[
            "recover",
            "plan",
            state,
            "--format",
            "json",
            "--execution-rpc",
            &url,
        ])
        .expect_exit(1)
        .expect_in_stdout(expected_text)
        .stderr;
        assert_eq!(
            stderr.contains("--allow"),
            block == OTHER_101,
            "blocks that the log has are not given up: {stderr}"
        );
    }
}

/// While this server was down, the others may have produced blocks, and its client may have
/// followed them.
#[test]
fn client_ahead_of_a_single_server_is_a_note() {
    let dir = temp_dir();
    let state = create_test_cluster(dir.path());
    let client = start_client_at(BLOCK_101);
    for (state, severity, forecast) in [
        (state.join("a"), "note", "on_block"),
        (state, "error", "client_elsewhere"),
    ] {
        let state = state.to_str().unwrap();
        let report = run(&[
            "verify",
            "--state-dir",
            state,
            "--format",
            "json",
            "--execution-rpc",
            &client,
        ])
        .json();
        let finding = report["findings"]
            .as_array()
            .unwrap()
            .iter()
            .find(|finding| finding["id"] == "PAY-010")
            .unwrap();
        assert_eq!(
            (&finding["severity"], &report["outlook"]["sequence"]["how"]),
            (&severity.into(), &forecast.into())
        );
    }
}

/// The cluster has advanced since the backup. The plan uses the client's latest block, unless the
/// backup has the child of that block.
#[test]
fn plan_from_a_backup_uses_the_head_of_the_client() {
    let fixture = cluster_with_backup();
    let other: Value = serde_json::from_str(OTHER_101).unwrap();
    for (block, number, hash) in [
        (BLOCK_101, 102, None),
        (OTHER_101, 101, Some(&other["hash"])),
    ] {
        let url = start_client_at(block);
        let allow = "RECOVER-001,RECOVER-002,RECOVER-003";
        let args = [
            "recover",
            "plan",
            fixture.backup.to_str().unwrap(),
            "--execution-rpc",
            &url,
            "--allow",
            allow,
        ];
        let response = run(&[&args[..], &["--format", "json"]].concat())
            .expect_exit(0)
            .json();
        let head = &response["plan"]["head"];
        assert_eq!(head["number"], number);
        assert!(hash.is_none_or(|hash| *hash == head["hash"]), "{head}");
    }
}

#[test]
fn lagging_client_on_the_same_chain_gets_the_blocks_of_the_log() {
    let first = Envelope::decode(include_bytes!("../../vectors/payload/v4.ssz")).unwrap();
    let blocks = std::iter::successors(Some(first), |block| block.child().ok()).take(4);
    let cluster = identical_servers(
        &blocks
            .map(|block| (2, (LogType::Command, block.encode())))
            .collect::<Vec<_>>(),
    );
    let behind = verify_json(
        cluster.path(),
        ".",
        &["--execution-rpc", &start_client_at(BLOCK_101)],
    )
    .json();
    assert!(
        commands(&behind)[0].starts_with("op-conductor-init replay --yes ./c ")
            && unconditional_actions(&behind).is_empty(),
        "{behind:#}"
    );

    // If the client has another block 101, op-node drops the blocks that follow block 101 of the
    // log.
    let diverged = verify_json(
        cluster.path(),
        ".",
        &["--execution-rpc", &start_client_at(OTHER_101)],
    )
    .json();
    assert!(
        unconditional_actions(&diverged)[0]
            .as_str()
            .unwrap()
            .contains("recover plan"),
        "{diverged:#}"
    );
    assert!(!steps_text(&diverged).contains("--block"), "{diverged:#}");
}
