//! The JSON output of `salvage`.

use serde::Serialize;

use super::path_string;
use crate::cli::render::logged_warnings::logged_warnings;
use crate::raft::{Term, Vote};
use crate::report::Finding;
use crate::salvage::{Salvaged, Span};
use crate::state::RunMode;

/// The output of `salvage`.
#[derive(Serialize)]
pub(crate) struct SalvageOutput<'a> {
    dry_run: bool,
    id: &'a str,
    nothing_lost: bool,
    /// The directory that the salvaged state was written to.
    directory: Option<String>,
    /// The directory that holds the old files, if they were replaced.
    replaced: Option<String>,
    /// The ranges of salvaged entries, and where each was found.
    entries: &'a [Span],
    current_term: Term,
    vote: Option<&'a Vote>,
    /// The problems in the original files.
    damage: &'a [Finding],
    /// The data that the salvaged state may have lost.
    doubts: &'a [Finding],
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl<'a> SalvageOutput<'a> {
    pub(crate) fn new(salvaged: &'a Salvaged, mode: RunMode) -> Self {
        SalvageOutput {
            dry_run: mode == RunMode::DryRun,
            id: &salvaged.id,
            nothing_lost: salvaged.nothing_lost,
            directory: salvaged.directory.as_deref().map(path_string),
            replaced: salvaged.replaced.as_deref().map(path_string),
            entries: &salvaged.entries,
            current_term: salvaged.current_term,
            vote: salvaged.vote.as_ref(),
            damage: &salvaged.corruption,
            doubts: &salvaged.possible_losses,
            warnings: logged_warnings(),
        }
    }
}
