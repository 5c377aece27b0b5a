//! A first start compares its unsafe head with the clients, and so does the initial leader until the
//! first election. Any other start does not.

use std::fs;

use serde_json::json;

use super::peers::{NO_LEADER, start_mock_conductor};
use super::{ABC, Volume, read_files};
use crate::common::output::RunOutput;
use crate::common::state::V3_PAYLOAD_PATH;
use crate::fixtures::command_line::run_line;
use crate::fixtures::execution_client::start_rpc_server;
use crate::recover::kept_blocks::{answer_for_block, main_branch, start_client, start_dead_client};

/// Returns a list in which the client of `a` is as outdated as the file, and that of `c` is ahead.
fn clients_ahead_of_the_file() -> String {
    let outdated = start_client(main_branch(100));
    let current = start_client(main_branch(103));
    format!("a={outdated},b={},c={current}", start_dead_client())
}

/// Runs the first start of server `a` with block 100 as the unsafe head.
fn first_start(volume: &Volume, clients: &str, flags: &[&str]) -> RunOutput {
    let head = ["--unsafe-head", V3_PAYLOAD_PATH, "--execution-rpc", clients];
    volume.start("a", &[&["--first-start"], &head[..], flags].concat())
}

#[test]
fn first_start_is_refused_if_another_server_has_later_blocks() {
    let volume = Volume::new();
    let clients = clients_ahead_of_the_file();
    let output = first_start(&volume, &clients, &[]).expect_exit(1);
    insta::assert_snapshot!(output.stderr);
    assert!(read_files(&volume.data()).is_empty());

    // A block hash in the settings is as outdated as a file.
    let hash = main_branch(100)[0].head().hash.to_string();
    let flags = [
        "--first-start",
        "--block",
        &hash,
        "--execution-rpc",
        &clients,
    ];
    volume.start("a", &flags).expect_exit(1);

    first_start(&volume, &clients, &["--allow", "GUARD-004"]).expect_exit(0);
    assert!(volume.path("a").exists());
}

#[test]
fn mistake_in_the_list_of_clients_does_not_skip_the_comparison() {
    let volume = Volume::new();
    let outdated = start_client(main_branch(100));
    let current = start_client(main_branch(103));
    first_start(
        &volume,
        &format!("a={outdated}/,b={current}/,c=c:8545"),
        &[],
    )
    .expect_exit(2)
    .expect_in_stderr("ID=URL");
    assert!(read_files(&volume.data()).is_empty());
}

fn generated_volume(flags: &[&str]) -> Volume {
    let volume = Volume::new();
    volume.generate(&[&["--unsafe-head", V3_PAYLOAD_PATH], flags].concat());
    volume
}

#[test]
fn postponed_first_start_is_refused_on_the_initial_leader() {
    let volume = generated_volume(&[]);
    let files = read_files(&volume.data());
    let clients = clients_ahead_of_the_file();
    let output = first_start(&volume, &clients, &[]).expect_exit(1);
    insta::assert_snapshot!(output.stderr);

    // The leader and the head are those of the state, whatever the flags say by now.
    let flags = ["--initial-leader", "b", "--execution-rpc", &clients];
    volume.start("a", &flags).expect_exit(1);
    volume.start("b", &flags).expect_exit(0);
    assert!(read_files(&volume.data()) == files);

    let rolled_back = format!("a={0},c={0}", start_client(main_branch(100)));
    let output = volume.start_json("a", &["--execution-rpc", &rolled_back]);
    assert_eq!(output["notes"], json!([]));
}

#[test]
fn postponed_first_start_is_refused_after_a_failed_election() {
    let volume = generated_volume(&[]);
    // op-conductor stores the resolved address with its vote for itself.
    let stable = volume.path("a/raft-stable.db");
    let mut bytes = fs::read(&stable).unwrap();
    let (listed, resolved) = (b"a.example:50050", b"10.0.0.11:50050");
    while let Some(offset) = bytes.windows(listed.len()).position(|part| part == listed) {
        bytes[offset..offset + listed.len()].copy_from_slice(resolved);
    }
    fs::write(stable, bytes).unwrap();
    first_start(&volume, &clients_ahead_of_the_file(), &[])
        .expect_exit(1)
        .expect_in_stderr("GUARD-004");
}

#[test]
fn postponed_first_start_keeps_state_that_was_used_during_the_comparison() {
    let volume = generated_volume(&[]);
    let used = Volume::new();
    used.add_used_member("a");
    let (from, to) = (used.path("a/raft-log.db"), volume.path("a/raft-log.db"));
    let client = start_rpc_server(move |call| {
        fs::copy(&from, &to).unwrap();
        answer_for_block(&main_branch(103), call)
    });
    first_start(&volume, &format!("a={client}"), &[]).expect_exit(0);
}

#[test]
fn silent_client_does_not_block_a_postponed_first_start() {
    let volume = generated_volume(&[]);
    for clients in [start_dead_client(), format!("a={}", start_dead_client())] {
        let flags = ["--execution-rpc", &clients, "--json"];
        let output = volume.start("a", &flags).expect_exit(0).json();
        assert_eq!(output["outcome"], "kept");
        assert!(output["notes"].to_string().contains("PAY-013"), "{output}");
    }
}

#[test]
fn other_starts_ask_no_client() {
    let without_head = Volume::new();
    without_head.generate(&[]);
    let used = Volume::new();
    used.add_used_member("a");
    let recovered = generated_volume(&[]);
    for line in [
        "recover plan data --initial-leader a --output plan.json --allow RECOVER-001,RECOVER-002",
        "recover apply plan.json data",
    ] {
        run_line(recovered.dir.path(), line).expect_exit(0);
    }

    for (volume, id) in [
        (generated_volume(&[]), "b"),
        (generated_volume(&["--nonvoters", "c"]), "c"),
        (generated_volume(&["--election", "open"]), "a"),
        (without_head, "a"),
        (used, "a"),
        (recovered, "a"),
    ] {
        for clients in [&clients_ahead_of_the_file(), "removed=not-a-url"] {
            let output = volume.start(id, &["--execution-rpc", clients]);
            assert_eq!(output.expect_exit(0).stderr, "");
        }
    }
}

#[test]
fn late_first_start_joins_although_the_clients_are_ahead() {
    // In the second case, the others elect their leader while the clients are queried.
    for leaders in [&["b"][..], &[NO_LEADER, "b"]] {
        let volume = Volume::new();
        let peer = start_mock_conductor(ABC, leaders);
        let flags = ["--peer-rpc", &peer, "--format", "json"];
        let output = first_start(&volume, &clients_ahead_of_the_file(), &flags).expect_exit(0);
        assert_eq!(output.json()["outcome"], "empty");
        assert!(read_files(&volume.data()).is_empty());
    }
}

#[test]
fn first_start_waits_for_an_unreachable_peer_but_not_for_a_client() {
    let volume = Volume::new();
    let current = format!("a={}", start_client(main_branch(100)));
    first_start(&volume, &current, &["--peer-rpc", &start_dead_client()])
        .expect_exit(1)
        .expect_in_stderr("unreachable");
    assert!(read_files(&volume.data()).is_empty());

    first_start(&volume, &format!("a={}", start_dead_client()), &[]).expect_exit(0);
    assert!(volume.path("a").exists());
}
