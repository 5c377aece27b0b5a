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
#[cfg(feature = "gate")]
mod docker;
mod environment;
mod go_oracle;
pub(crate) mod log_corruption;
pub(crate) mod put_sequence;
mod random;
pub(crate) mod salvage;
mod schema;
pub(crate) mod state;

pub(crate) use bolt_corruption as damage; // TEMP
pub(crate) use bolt_corruption::repair_meta_checksum;
#[cfg(feature = "gate")]
pub(crate) use docker::{CLUSTER_SLOTS, assert_no_docker_leftovers, oracle_image_name};
pub(crate) use environment::{create_unreadable_file, env_number, temp_dir, thread_cpu_time};
pub(crate) use go_oracle::{oracle_path, query_oracle};
pub(crate) use log_corruption as corruption; // TEMP
use op_conductor_init::report::Progress;
pub(crate) use put_sequence as puts; // TEMP
pub(crate) use random::SplitMix;
pub(crate) use schema::strict_schema;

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

#[allow(non_snake_case)]
#[deprecated(since = "TEMP", note = "renamed to `ProgressCallback`")]
pub(crate) fn Watching<F>(callback: F) -> ProgressCallback<F> {
    ProgressCallback(callback)
}

#[deprecated(since = "TEMP", note = "renamed to `thread_cpu_time`")]
pub(crate) fn processor_time() -> std::time::Duration {
    thread_cpu_time()
}

#[deprecated(since = "TEMP", note = "renamed to `oracle_path`")]
pub(crate) fn oracle(version: &str) -> std::path::PathBuf {
    oracle_path(version)
}

#[deprecated(since = "TEMP", note = "renamed to `repair_meta_checksum`")]
pub(crate) fn mend_meta(meta: &mut [u8]) {
    repair_meta_checksum(meta);
}

#[deprecated(since = "TEMP", note = "renamed to `create_unreadable_file`")]
pub(crate) fn put_closed_file(path: &std::path::Path) {
    create_unreadable_file(path);
}

#[deprecated(since = "TEMP", note = "renamed to `env_number`")]
pub(crate) fn number(name: &str, default: u64) -> u64 {
    env_number(name, default)
}

#[deprecated(since = "TEMP", note = "renamed to `query_oracle`")]
pub(crate) fn ask(args: &[&str], version: &str, lines: &[String]) -> Vec<serde_json::Value> {
    query_oracle(args, version, lines)
}

#[cfg(feature = "gate")]
#[deprecated(since = "TEMP", note = "renamed to `CLUSTER_SLOTS`")]
pub(crate) static SLOTS: &tokio::sync::Semaphore = &CLUSTER_SLOTS;

#[cfg(feature = "gate")]
#[deprecated(since = "TEMP", note = "renamed to `assert_no_docker_leftovers`")]
pub(crate) fn nothing_left(name: &str) {
    assert_no_docker_leftovers(name);
}

#[cfg(feature = "gate")]
#[deprecated(since = "TEMP", note = "renamed to `oracle_image_name`")]
pub(crate) fn image_of_the_oracle() -> String {
    oracle_image_name()
}
