//! The types of the JSON output, in one module per subcommand.
//!
//! The schemas in docs/schema describe each key. Keys may be added, but are never renamed or
//! removed. The printer adds `format_version` to every top-level object.

pub(crate) mod backup;
pub(crate) mod backups;
pub(crate) mod compact;
#[cfg(feature = "gate")]
pub(crate) mod gate;
pub(crate) mod generate;
pub(crate) mod handover;
pub(crate) mod info;
pub(crate) mod log;
pub(crate) mod log_stats;
pub(crate) mod member;
pub(crate) mod pages;
pub(crate) mod recover;
pub(crate) mod replay;
pub(crate) mod restore;
pub(crate) mod salvage;
pub(crate) mod server;
pub(crate) mod snapshot;
pub(crate) mod undo;
pub(crate) mod verify;

use std::path::Path;

use serde::Serialize;
pub(crate) use verify::verify_output;

use crate::raft::Index;
use crate::state::entries::Bounds;

/// An inclusive range of log indexes.
#[derive(Serialize)]
struct IndexRange {
    first_index: Index,
    last_index: Index,
}

impl IndexRange {
    /// Returns the range, or `None` if `bounds` is empty.
    fn from_bounds(bounds: Bounds) -> Option<IndexRange> {
        let (first_index, last_index) = bounds?;
        Some(IndexRange {
            first_index,
            last_index,
        })
    }
}

/// Converts a path to a string. Bytes that are not valid UTF-8 become U+FFFD.
fn path_string(path: &Path) -> String {
    path.display().to_string()
}
