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
mod bad_input;
mod bolt_corruption;
mod cli;
mod client_verdicts;
#[cfg(target_os = "linux")]
mod cluster_simulation;
mod docs;
mod explain;
mod files;
mod fixtures;
mod formats;
mod generate;
mod generate_if_absent;
mod handover;
mod hints;
mod host;
mod log;
#[cfg(target_os = "linux")]
mod member;
mod project;
mod recover;
mod released;
mod replace;
#[cfg(target_os = "linux")]
mod replay;
mod restore;
mod salvage;
mod several_chains;
mod state_simulation;
mod status;
mod supplied_files;
mod text_output;
mod verdicts;
mod verify;
