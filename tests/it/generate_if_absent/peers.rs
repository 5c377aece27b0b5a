//! How a server without state learns from its peers whether the cluster has already run.

use std::fs;
use std::sync::atomic::{AtomicUsize, Ordering};

use insta::assert_snapshot;
use serde_json::{Value, json};

use super::{ABC, FOUR_SERVERS, Volume, read_files};
use crate::common::http_server::{Response, serve};

/// The leader id that op-conductor reports while there is no leader.
pub(super) const NO_LEADER: &str = "";

/// Starts a mock op-conductor whose cluster has the members `ids`, and returns its URL. Successive
/// queries for the leader return `leaders` in order, and the last one from then on.
pub(super) fn start_mock_conductor(ids: &[&str], leaders: &[&str]) -> String {
    let servers: Vec<Value> = ids
        .iter()
        .map(|id| json!({"id": id, "addr": format!("{id}.example:50050"), "suffrage": 0}))
        .collect();
    let leaders: Vec<Value> = leaders
        .iter()
        .map(|id| json!({"id": id, "addr": "x:1", "suffrage": 0}))
        .collect();
    let query_count = AtomicUsize::new(0);
    let address = serve(move |request| {
        Response::json_rpc(request, |method, _| {
            if method == "conductor_clusterMembership" {
                return Ok(json!({"servers": servers, "version": 4}));
            }
            assert_eq!(method, "conductor_leaderWithID");
            let position = query_count.fetch_add(1, Ordering::Relaxed);
            Ok(leaders[position.min(leaders.len() - 1)].clone())
        })
    });
    format!("http://{address}")
}

#[test]
fn lost_volume_stays_empty_while_another_server_is_the_leader() {
    let url = start_mock_conductor(ABC, &["b"]);
    let unreachable = "http://127.0.0.1:1";
    for first_start in [&["--first-start"][..], &[]] {
        let volume = Volume::new();
        let output = volume
            .start(
                "a",
                &[
                    &["--peer-rpc", unreachable, "--peer-rpc", &url],
                    first_start,
                ]
                .concat(),
            )
            .expect_exit(0)
            .single_line();
        assert_snapshot!("lost_volume", output.replace(&url, "URL"));
        assert!(read_files(&volume.data()).is_empty());
    }
}

#[test]
fn new_member_gets_no_state_but_the_command_that_adds_it() {
    let url = start_mock_conductor(ABC, &["b"]);
    for extra_flags in [&FOUR_SERVERS[..], &[]] {
        let volume = Volume::new();
        let output = volume
            .start("d", &[&["--peer-rpc", &url], extra_flags].concat())
            .expect_exit(0)
            .single_line();
        let address = if extra_flags.is_empty() {
            "HOST:PORT"
        } else {
            "d.example:50050"
        };
        let command = format!("`member add d={address}`");
        assert!(output.contains(&command), "{output}");
        assert!(read_files(&volume.data()).is_empty());
    }
}

/// Other servers may have joined since the flags were written.
#[test]
fn only_a_sole_member_without_peers_is_generated_without_first_start() {
    let alone = ["--nodes", "a.example:50050", "--server-ids", "a"];
    let with_nonvoter = [
        "--nodes",
        "a.example:50050,b.example:50050",
        "--server-ids",
        "a,b",
        "--nonvoters",
        "b",
    ];
    let unreachable = ["--peer-rpc", "http://127.0.0.1:1"];
    for (flags, expected_code) in [
        (&[&alone[..], &unreachable].concat()[..], 1),
        (&with_nonvoter, 1),
        (&alone, 0),
    ] {
        let volume = Volume::new();
        let output = volume
            .start("a", flags)
            .expect_exit(expected_code)
            .single_line();
        assert_eq!(volume.path("a").exists(), expected_code == 0, "{output}");
    }
}

#[test]
fn first_start_is_required_if_all_peers_are_down() {
    let volume = Volume::new();
    let peers = ["--peer-rpc", "http://127.0.0.1:1,http://127.0.0.1:2"];
    let output = volume.start("a", &peers).expect_exit(1).single_line();
    assert!(output.contains("--first-start"), "{output}");
    assert!(output.contains("recover --help"), "{output}");
    assert!(read_files(&volume.data()).is_empty());

    // With the flag, the operator confirms that the cluster has never run.
    volume
        .start("a", &[&peers[..], &["--first-start"]].concat())
        .expect_exit(0);
    assert!(volume.path("a/raft-log.db").is_file());
}

/// The peer accepts connections and never responds, as it may behind a firewall or proxy.
#[test]
fn unresponsive_peer_prevents_generation() {
    let url = format!("http://{}", serve(|_| Response::Hang));
    let volume = Volume::new();
    let output = volume
        .start(
            "a",
            &[
                "--first-start",
                "--peer-rpc",
                "http://127.0.0.1:1",
                "--peer-rpc",
                &url,
            ],
        )
        .expect_exit(1)
        .single_line();
    assert!(output.contains(&url), "{output}");
    assert!(output.contains("no_proxy"), "{output}");
    assert!(read_files(&volume.data()).is_empty());
}

#[test]
fn peers_without_a_leader_allow_a_first_start_and_are_otherwise_polled() {
    let url = start_mock_conductor(ABC, &[NO_LEADER]);
    let volume = Volume::new();
    let output = volume
        .start("a", &["--peer-rpc", &url, "--first-start"])
        .expect_exit(0)
        .single_line();
    assert!(volume.path("a/raft-log.db").is_file(), "{output}");

    // Without `--first-start`, the command waits for the election to end.
    let url = start_mock_conductor(ABC, &[NO_LEADER, NO_LEADER, "b"]);
    let volume = Volume::new();
    assert_eq!(volume.start_json("a", &["--peer-rpc", &url])["leader"], "b");
}

#[test]
fn missing_peer_directories_are_reported_at_a_first_start() {
    let volume = Volume::new();
    let output = volume
        .start(
            "a",
            &["--first-start", "--peer-state", "/nowhere/B;/nowhere/C"],
        )
        .expect_exit(0)
        .single_line();
    assert!(volume.path("a/raft-log.db").is_file(), "{output}");
    assert!(output.contains("note: --peer-state: "));
    assert!(output.contains("/nowhere/B:"));
    assert!(output.contains("/nowhere/C:"));
}

#[test]
fn used_state_in_a_peer_directory_prevents_generation() {
    let volume = Volume::new();
    let other = Volume::new();
    let peer_dir = other.data();
    let peer = ["--peer-state", peer_dir.to_str().unwrap()];

    // An empty directory proves nothing.
    volume.start("a", &peer).expect_exit(1);

    other.add_used_member("b");

    // Without a leader, an empty server must not be the one that completes a quorum.
    let output = volume
        .start("a", &[&peer[..], &["--first-start"]].concat())
        .expect_exit(1)
        .single_line();
    assert!(
        output.contains(other.path("b").to_str().unwrap()),
        "{output}"
    );
    assert!(read_files(&volume.data()).is_empty());
}

#[test]
fn unreadable_state_in_a_peer_directory_prevents_generation() {
    let volume = Volume::new();
    let other = Volume::new();
    other.generate(&["--only", "b"]);
    fs::write(other.path("b/raft-log.db"), "").unwrap();
    let peers = other.data();
    let output = volume
        .start(
            "a",
            &["--first-start", "--peer-state", peers.to_str().unwrap()],
        )
        .expect_exit(1)
        .single_line();
    assert!(
        output.contains(other.path("b").to_str().unwrap()),
        "{output}"
    );
    assert!(read_files(&volume.data()).is_empty());
}
