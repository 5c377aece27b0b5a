//! Tests against the real Go code: bbolt, raft-boltdb and hashicorp/raft through the oracle (oracle/build.sh), and Raft
//! and op-conductor in containers. A test fails if something that it needs is missing.
//!
//! `tests/run.sh` runs the tests that tests/runner/tiers.sh lists, and `tests/run.sh --extended` runs all others.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::print_stdout,
    reason = "a test fails by panicking, and prints its seeds"
)]

#[path = "../common/mod.rs"]
mod common;

mod advice;
mod apart;
mod at_work;
mod backup_running;
mod bulk;
mod ci;
mod cluster_histories;
mod conductor;
mod damage;
mod devnet;
mod differential;
mod first_terms;
mod gate;
mod gate_coverage;
mod handover;
mod lines;
mod live;
mod one_to_three;
mod operating;
mod pods;
mod proxies;
mod puts;
mod raft;
mod recover;
mod restore_crash;
mod restore_gate;
mod running;
mod salvage;
mod shared_directory;
mod specs;
mod synced;
mod upstream;
mod verdicts;
mod writers;
