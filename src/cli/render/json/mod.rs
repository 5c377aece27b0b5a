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
pub(crate) mod pages;
pub(crate) mod recover;
pub(crate) mod restore;
pub(crate) mod salvage;
pub(crate) mod server;
pub(crate) mod snapshot;
pub(crate) mod verify;

use std::path::Path;

use serde::Serialize;
pub(crate) use verify::verify_output;

use crate::cli::failure::Verdict;
use crate::raft::Index;
use crate::state::entries::Bounds;
use crate::verify::{Report, VolumeForecast};

// TEMP
/// Builds an anonymous object with the given keys, in the given order.
macro_rules! object {
    ($($(#[$meta:meta])* $key:ident: $value:expr),+ $(,)?) => {{
        #[derive(Serialize)]
        struct Object<$($key),+> { $($(#[$meta])* $key: $key),+ }
        Object { $($key: $value),+ }
    }};
}

pub(crate) use object; // TEMP

/// The former name of [`verify_output`].
#[deprecated(since = "TEMP", note = "renamed to `verify_output`")]
pub(crate) fn verify<'a, Steps: Serialize, Status: Serialize>(
    state_dir: &Path,
    report: &'a Report,
    volumes: Option<&'a [VolumeForecast]>,
    ignored: usize,
    what_to_do: &'a Steps,
    live: &'a Status,
    verdict: Verdict,
) -> verify::VerifyOutput<'a, Steps, Status> {
    verify_output(
        state_dir, report, volumes, ignored, what_to_do, live, verdict,
    )
}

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
