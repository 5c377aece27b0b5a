//! The round trip that this project exists for: generate the state of a cluster, start real
//! hashicorp/raft on it, and check that the initial leader wins the first election.
//!
//! The test uses only the command line and testcontainers. It shares no code with the `gate`
//! command, and shares only the helpers that start a program with the other tests, so it checks the
//! product independently of them. It needs Go and a Docker daemon:
//!
//! ```sh
//! cargo test --features round-trip --test round_trip
//! ```
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

#[allow(dead_code, reason = "this test checks only the exit status")]
#[path = "common/output.rs"]
mod output;
#[allow(dead_code, reason = "this test uses only one of the helpers")]
#[path = "common/program.rs"]
mod program;

use std::path::Path;
use std::process::Command;

use serde::Deserialize;
use testcontainers::core::WaitFor;
use testcontainers::runners::AsyncRunner;
use testcontainers::{ContainerAsync, GenericImage, ImageExt};

use crate::output::Capture;

const SERVERS: [&str; 3] = ["sequencer-1", "sequencer-2", "sequencer-3"];
const INITIAL_LEADER: &str = "sequencer-2";
/// The version of hashicorp/raft that op-conductor v0.9.4 uses.
const RAFT_VERSION: &str = "1.7.3";

/// Raft logs this when a follower's timeout expires and its configuration does not let it start an
/// election.
const DECLINED_TO_CAMPAIGN: &str = "not triggering a leader election";

/// One line of the standard output of `oracle node` (oracle/node_events.go).
#[derive(Debug, Deserialize)]
struct Event {
    /// The Raft state that the server entered, if this event is a change of state.
    state: Option<String>,
}

#[tokio::test(flavor = "multi_thread")]
async fn initial_leader_wins_the_first_election() {
    build_oracle_image();
    let state_dir = tempfile::tempdir().unwrap();
    generate_state(state_dir.path());

    // The followers start first, and their timeouts expire. They are a quorum, so with ordinary
    // state they would elect one of themselves.
    let mut followers = Vec::new();
    for id in ["sequencer-1", "sequencer-3"] {
        followers.push(
            start_server(
                id,
                state_dir.path(),
                WaitFor::message_on_stderr(DECLINED_TO_CAMPAIGN),
            )
            .await,
        );
    }
    let leader = start_server(
        INITIAL_LEADER,
        state_dir.path(),
        WaitFor::message_on_stdout(r#""leads":true"#),
    )
    .await;

    let leader_states = raft_states(&leader).await;
    assert!(
        leader_states.iter().any(|state| state == "leader"),
        "{INITIAL_LEADER} never won: {leader_states:?}"
    );
    for follower in &followers {
        let states = raft_states(follower).await;
        assert!(!states.is_empty(), "a follower reported no state");
        assert!(
            states.iter().all(|state| state == "follower"),
            "a follower started an election: {states:?}"
        );
    }
}

/// Builds the image of the oracle, a small Go program around unmodified hashicorp/raft and
/// raft-boltdb.
fn build_oracle_image() {
    Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/oracle/image.sh"))
        .arg(RAFT_VERSION)
        .capture_lossy()
        .expect_exit(0);
}

/// Runs `op-conductor-init generate`, which writes one directory for each server into `state_dir`.
fn generate_state(state_dir: &Path) {
    program::program()
        .arg("generate")
        .args(["--nodes", &SERVERS.map(raft_address).join(",")])
        .args(["--server-ids", &SERVERS.join(",")])
        .args(["--initial-leader", INITIAL_LEADER])
        .arg("--output-dir")
        .arg(state_dir)
        .capture()
        .expect_exit(0);
}

/// Starts one server on a copy of its generated directory, and waits until its output satisfies
/// `ready`.
async fn start_server(id: &str, state_dir: &Path, ready: WaitFor) -> ContainerAsync<GenericImage> {
    GenericImage::new("op-conductor-init/oracle", &format!("raft-{RAFT_VERSION}"))
        .with_wait_for(ready)
        .with_network(network_name())
        .with_container_name(host_name(id))
        .with_copy_to(format!("/state/{id}"), state_dir.join(id))
        .with_cmd([
            "node",
            "--id",
            id,
            "--dir",
            "/state",
            "--advertise",
            &raft_address(id),
        ])
        .start()
        .await
        .unwrap()
}

/// Returns the Raft states that a server has entered so far, in order.
async fn raft_states(server: &ContainerAsync<GenericImage>) -> Vec<String> {
    let stdout = server.stdout_to_vec().await.unwrap();
    let events = serde_json::Deserializer::from_slice(&stdout).into_iter::<Event>();
    events.filter_map(|event| event.unwrap().state).collect()
}

/// Returns a name that is unique to this run. `tests/run.sh` recognizes leftover Docker objects by
/// its prefix.
fn network_name() -> String {
    format!("oci{}-round-trip", std::process::id())
}

fn host_name(id: &str) -> String {
    format!("{}-{id}", network_name())
}

fn raft_address(id: &str) -> String {
    format!("{}:50050", host_name(id))
}
