//! Internals that the project's own tests, benchmarks and fuzz targets need. They are not part of the
//! stable library.

pub mod recover;
pub mod verify;

pub use crate::bolt::concurrent_read::{RetryPolicy, read_committed};
pub use crate::bolt::leaf_scan::{FoundLeaf, LeafReader, guess_page_size};
pub use crate::cluster::address::check_address;
#[cfg(feature = "gate")]
pub use crate::gate::docker::labels::LABEL;
#[cfg(feature = "gate")]
pub use crate::gate::state_copy::sample_block::SAMPLE_HEAD;
pub use crate::raft::log_checker::LogChecker;
pub use crate::raft::snapshot_meta::{checksum, decode_meta, encode_meta};
pub use crate::restore::safety_checks::SAFETY_CHECKS as RESTORE_SAFETY_CHECKS;
pub use crate::state::compact::compact;
pub use crate::state::corruption::describe_corruption;
pub use crate::state::database::stable_store::read_stable_state;
pub use crate::state::dir::lock::{StateLock, lock};
pub use crate::state::dir::path_kind::SALVAGE_FILE;
pub use crate::state::export_import::{Line, import, write_term_only_store};

/// The log messages of op-conductor and op-node that `explain` recognizes.
pub mod symptoms {
    pub use crate::report::symptoms::{Symptom, all, in_line};
}
