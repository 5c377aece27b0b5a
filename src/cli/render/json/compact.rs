//! The JSON output of `compact`.

use std::path::Path;

use serde::Serialize;

use super::path_string;
use crate::cli::render::logged_warnings::logged_warnings;
use crate::state::RunMode;
use crate::state::compact::Compacted;

/// The output of `compact`.
#[derive(Serialize)]
pub(crate) struct CompactOutput<'a> {
    dry_run: bool,
    files: &'a [Compacted],
    /// The directory that holds the old files, if they were kept.
    replaced: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl<'a> CompactOutput<'a> {
    pub(crate) fn new(files: &'a [Compacted], replaced: Option<&Path>, mode: RunMode) -> Self {
        CompactOutput {
            dry_run: mode == RunMode::DryRun,
            files,
            replaced: replaced.map(path_string),
            warnings: logged_warnings(),
        }
    }
}
