//! Tests against the real Go code: bbolt, raft-boltdb and hashicorp/raft through the oracle
//! (oracle/build.sh), and Raft and op-conductor in containers. A test fails if something that it
//! needs is missing.
//!
//! `tests/run.sh` runs the tests that tests/runner/tiers.sh lists, and `tests/run.sh --extended`
//! runs all others.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::print_stdout,
    reason = "a test fails by panicking, and prints its seeds"
)]

#[path = "../common/mod.rs"]
mod common;

mod active_cluster_soak;
mod backup_running_server;
mod bulk;
mod ci;
mod cluster_histories;
mod cluster_status;
mod conductor;
mod curl_proxy_rules;
mod damage;
mod devnet;
mod differential;
mod explain_log_messages;
mod first_terms;
mod gate;
mod gate_coverage;
mod handover;
mod kubernetes;
mod membership_changes;
mod migration_guide;
mod puts;
mod raft;
mod read_running_server;
mod recover;
mod repair_advice;
mod restore_crash;
mod restore_gate;
mod salvage;
mod shared_directory;
mod specs;
mod store_writer;
mod synced;
mod unsafe_head_mismatch;
mod upstream;
mod verdicts;
mod writers;
