//! The code of the fuzz targets. `tests/it` runs the same code on the corpus, with stable Rust.
//!
//! An input that starts with 0xff is a [`recipe`]: its bytes drive the [`generators`], which build
//! valid data and then corrupt it. Any other input is used directly. The functions in
//! [`properties`] pass the data to the library, and panic if a property does not hold.
#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::panic,
    reason = "a target fails by panicking"
)]

mod files;
mod generators;
mod properties;
mod recipe;

use std::time::Duration;

#[allow(
    unused_imports,
    reason = "the tests use one function, and the fuzzer uses the other"
)]
pub use generators::corruption::{corrupt_file, repair_meta_checksums};
pub use properties::backup::{backups, manifest, restore};
pub use properties::bolt::{bolt_check, bolt_live, bolt_read, bolt_write};
pub use properties::members::members;
pub use properties::payload::payload;
pub use properties::raft::{configuration, log_entry, snapshot_meta};
pub use properties::recover::{plan_file, recover};
pub use properties::state::{long_log, salvage, verify_directory};

/// How long to wait for a lock. A process that another test spawns briefly inherits our file
/// descriptors, and with them the locks.
const LOCK_TIMEOUT: Duration = Duration::from_secs(10);
