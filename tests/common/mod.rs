//! Fixtures and helpers that tests/it, tests/oracle and tests/round_trip.rs share.
#![allow(
    dead_code,
    unused_imports,
    reason = "each test binary uses only some of the helpers"
)]
#![allow(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test fails by panicking"
)]

pub(crate) mod bolt_corruption;
pub(crate) mod command;
mod concurrent;
#[cfg(feature = "gate")]
mod docker;
mod environment;
mod executable;
mod go_oracle;
pub(crate) mod http_server;
pub(crate) mod journal;
pub(crate) mod log_corruption;
pub(crate) mod output;
mod poll;
pub(crate) mod program;
pub(crate) mod promtool;
pub(crate) mod put_sequence;
mod random;
pub(crate) mod regression_seeds;
pub(crate) mod reports;
pub(crate) mod salvage;
pub(crate) mod schema;
pub(crate) mod simulated_cluster;
pub(crate) mod state;
pub(crate) mod strace;
pub(crate) mod watch_summary;

pub(crate) use bolt_corruption::repair_meta_checksum;
pub(crate) use concurrent::for_each_concurrently;
#[cfg(feature = "gate")]
pub(crate) use docker::{CLUSTER_SLOTS, assert_no_docker_leftovers, docker, oracle_image_name};
pub(crate) use environment::{create_unreadable_file, env_number, temp_dir, thread_cpu_time};
pub(crate) use executable::{copy_executable, write_executable};
pub(crate) use go_oracle::{oracle_path, query_oracle};
use op_conductor_init::report::Progress;
pub(crate) use poll::poll_until;
pub(crate) use random::SplitMix;
pub(crate) use schema::assert_matches_schema;

/// A [`Progress`] that calls a function with the byte count of each step of an operation.
pub(crate) struct ProgressCallback<F>(pub(crate) F);

impl<F: Fn(u64) + Sync> Progress for ProgressCallback<F> {
    fn expect(&self, _: u64) {}

    fn advance(&self, bytes: u64) {
        (self.0)(bytes);
    }
}

/// Returns `bytes` in lower-case hexadecimal, without a prefix.
pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
