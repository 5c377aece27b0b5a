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

mod backup;
mod bolt_corruption;
mod bolt_write_compatibility;
mod ci_integration;
mod cli;
mod completions;
mod corrupt_log;
mod dash_ids;
mod docs;
mod docs_output;
mod environment;
mod execution_client;
mod explain;
mod fixtures;
mod fuzz_corpus;
mod generate_flag_values;
mod generate_if_absent;
mod generate_members_file;
mod handover;
mod head;
mod hostile_input;
mod info_role;
mod inputs;
mod layers;
mod log_diff;
mod look;
mod path_urls;
mod promises;
mod random_operations;
mod recover;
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
mod verify;
mod verify_actions;
mod views;
mod words;

use fixtures::cluster as cases; // TEMP
use fixtures::cluster as findings; // TEMP
use fixtures::cluster as newest; // TEMP
use fixtures::cluster as quorum; // TEMP
use fixtures::disk_state as lost; // TEMP
use fixtures::execution_client as client; // TEMP
use fixtures::stores as hostile; // TEMP
