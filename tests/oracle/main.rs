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
#[path = "../stored_state/mod.rs"]
mod stored_state;

mod active_cluster_soak;
mod backup_restore_faults;
mod backup_running_server;
mod bolt_corruption;
mod bolt_transactions;
mod bulk_writer;
mod ci_script;
mod cluster_histories;
#[cfg(target_os = "linux")]
mod cluster_status;
mod conductor_sequencing;
mod curl_proxy_rules;
mod devnet;
mod differential;
#[cfg(target_os = "linux")]
mod documented_commands;
mod explain_log_messages;
#[cfg(target_os = "linux")]
mod failover_rehearsal;
mod fsync_order;
mod gate;
mod gate_backups;
mod gate_coverage;
mod gate_defects;
mod gate_environment;
mod gate_verdicts;
mod generated_files;
mod handover;
mod history_oracle;
mod kubernetes;
mod late_servers;
mod loopback_node;
mod membership_changes;
mod migration_guide;
mod raft_election;
mod read_running_server;
mod recover;
mod reinitialized_server;
mod release_changes;
mod repair_advice;
mod restored_cluster;
mod salvage;
mod shared_directory;
mod state_simulation;
mod store_writer;
mod store_writer_detection;
mod supplied_programs;
mod unsafe_head_mismatch;
mod upstream_claims;
