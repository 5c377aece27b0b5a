//! A model of hashicorp/raft 1.7.3 that checks the state that `generate` and `recover` write.
//!
//! Within the bounds stated in tests/model/README.md, the model explores every order of restarts,
//! elections and messages, including lost, duplicated and late ones. The servers start from a
//! [`Plan`], so the model checks the data that the tool really writes.
//!
//! `server` models one Raft server, `cluster` connects several of them, and `model` presents the
//! cluster to stateright. File names such as raft.go in comments refer to hashicorp/raft.
//!
//! [`Plan`]: op_conductor_init::plan::Plan
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::print_stdout,
    reason = "a test fails by panicking, and prints its statistics"
)]

mod cluster;
mod generate_tests;
mod initial_state;
mod message;
mod model;
#[path = "../common/random.rs"]
mod random;
mod recover_tests;
mod recovery;
mod search;
mod server;
mod types;
