//! The JSON output of `restore`.

use std::path::Path;

use serde::Serialize;

use super::path_string;
use crate::backup::SkippedBackup;
use crate::cli::render::logged_warnings::logged_warnings;
use crate::restore::RestorePlan;

/// How a run of `restore` ended.
#[derive(Debug, Clone, Copy, Serialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RestoreStatus {
    /// A dry run passed all safety checks.
    Planned,
    /// The state was replaced.
    Restored,
    /// A safety check failed.
    Refused,
    /// The operator did not confirm the prompt.
    Declined,
}

/// The output of `restore`.
#[derive(Serialize)]
pub(crate) struct RestoreOutput<'a> {
    status: RestoreStatus,
    plan: &'a RestorePlan,
    /// The corrupt backups that were skipped in favor of an older one.
    skipped: &'a [SkippedBackup],
    /// The directory that holds the old state, if it was kept.
    replaced: Option<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
}

impl<'a> RestoreOutput<'a> {
    pub(crate) fn new(
        status: RestoreStatus,
        plan: &'a RestorePlan,
        skipped: &'a [SkippedBackup],
        replaced: Option<&Path>,
    ) -> Self {
        RestoreOutput {
            status,
            plan,
            skipped,
            replaced: replaced.map(path_string),
            warnings: logged_warnings(),
        }
    }
}
