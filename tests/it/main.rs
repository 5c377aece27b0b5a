//! Integration tests that need neither Docker nor Go. Those that need root or a program outside the
//! base system are ignored with a reason, and `tests/run.sh --extended` runs them
//! (tests/README.md).
//!
//! The tests of one binary are threads of one process, so none of them changes the process: a
//! directory, variables, a umask or limits are given to the command that a test starts.
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    clippy::print_stdout,
    reason = "a test fails by panicking, and prints its seeds"
)]

#[path = "../common/mod.rs"]
mod common;
#[path = "../../fuzz/harness/mod.rs"]
mod harness;

mod around;
mod backup;
mod backup_output;
mod backup_selection;
mod bolt_corruption;
mod bolt_write_compatibility;
mod cases;
mod ci_integration;
mod cli;
mod completions;
mod corrupt_log;
mod corrupt_root_leaf;
mod dash_ids;
mod docs;
mod docs_output;
mod elsewhere;
mod environment;
mod execution_client;
mod explain;
mod finding_limits;
mod findings;
mod fuzz_corpus;
mod generate_members_file;
mod handover;
mod head;
mod hostile_input;
mod if_absent;
mod info_role;
mod inputs;
mod layers;
mod log_diff;
mod look;
mod lost;
mod newest;
mod path_urls;
mod picture;
mod preflight;
mod promises;
mod prune;
mod quorum;
mod random_operations;
mod recover;
mod recover_evidence;
mod released;
mod replace;
mod restore;
mod salvage;
mod schemas;
mod scripts;
mod secrets;
mod stale_reports;
mod undo;
mod unsupported_stores;
mod verify_fault_tolerance;
mod verify_output;
mod verify_remediation;
mod verify_server_order;
mod views;
mod words;

use execution_client as client; // TEMP
use hostile_input as hostile; // TEMP
