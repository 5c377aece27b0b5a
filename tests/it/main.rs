//! Integration tests that need neither Docker nor Go. Those that need root or a program outside the
//! base system are ignored with a reason, and `tests/run.sh --extended` runs them
//! (tests/README.md).
//!
//! All tests run as threads of one process, so no test may change the state of the process. Set the
//! working directory, environment variables, umask and limits on the child process instead. The
//! only exception is the limit on open files, which the helpers raise.
//!
//! The modules that are marked for Linux need several loopback addresses, which macOS lacks.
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
#[path = "../stored_state/mod.rs"]
mod stored_state;

mod backup;
mod bolt_corruption;
mod bolt_write_compatibility;
mod ci_integration;
mod cli;
mod client_verdicts;
#[cfg(target_os = "linux")]
mod cluster_simulation;
mod compact;
mod corrupt_log;
mod dashboard;
mod default_release;
mod docker_script;
mod docs_commands;
mod docs_guarantees;
mod docs_links;
mod docs_output;
mod execution_client;
mod explain;
mod explain_logs;
mod explain_search;
mod failed_volume;
mod fixtures;
mod fuzz_corpus;
#[cfg(feature = "gate")]
mod gate_settings;
mod generate;
mod generate_if_absent;
mod handover;
mod hard_fork;
mod hints;
mod hostile_input;
mod info;
mod isolation;
mod layers;
mod local_host;
mod log;
mod loopback_address;
mod manual;
#[cfg(target_os = "linux")]
mod member;
#[cfg(target_os = "linux")]
mod member_draft;
#[cfg(target_os = "linux")]
mod member_gossip;
#[cfg(target_os = "linux")]
mod member_pause;
#[cfg(target_os = "linux")]
mod member_transfer_faults;
mod memory_limits;
mod monitoring;
#[cfg(target_os = "linux")]
mod observer_link;
mod output_escaping;
mod pages;
#[cfg(target_os = "linux")]
mod permission_matrix;
mod public_api;
mod recover;
mod released;
mod repeated_findings;
mod replace;
#[cfg(target_os = "linux")]
mod replay;
mod restore;
mod salvage;
mod schemas;
mod script_compatibility;
mod service_user;
mod several_chains;
mod slow_volume;
mod snapshot_command;
mod snapshot_formats;
mod stable_library;
mod stale_reports;
mod state_simulation;
mod status;
mod suites;
mod text_output;
mod undo;
mod unknown_format;
mod unmanaged_member;
mod unsupported_stores;
mod verdicts;
mod verify;
#[cfg(target_os = "linux")]
mod watcher_checks;
mod watcher_names;
