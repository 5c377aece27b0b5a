//! A first start compares its unsafe head with the clients, and any other start does not.

use super::peers::{NO_LEADER, start_mock_conductor};
use super::{ABC, Volume, read_files};
use crate::common::output::RunOutput;
use crate::common::state::V3_PAYLOAD_PATH;
use crate::recover::kept_blocks::{main_branch, start_client, start_dead_client};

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

#[test]
fn later_start_asks_no_client() {
    let volume = Volume::new();
    volume.generate(&["--unsafe-head", V3_PAYLOAD_PATH]);
    for clients in [&clients_ahead_of_the_file(), "removed=not-a-url"] {
        let output = first_start(&volume, clients, &[]).expect_exit(0);
        assert_eq!(output.stderr, "");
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
