//! The JSON output of `backups list`, `backups verify` and `backups prune`.

use std::path::Path;

use serde::Serialize;

use super::backup::ManifestJson;
use super::path_string;
use crate::backup::{BackupInfo, PruneReport, Verified};
use crate::cli::failure::Verdict;
use crate::report::Finding;
use crate::verify::Counts;

/// The output of `backups list`.
#[derive(Serialize)]
pub(crate) struct BackupListOutput<'a> {
    backup_dir: String,
    backups: &'a [BackupInfo],
}

impl<'a> BackupListOutput<'a> {
    pub(crate) fn new(backup_dir: &Path, backups: &'a [BackupInfo]) -> Self {
        BackupListOutput {
            backup_dir: path_string(backup_dir),
            backups,
        }
    }
}

/// The output of `backups verify`.
#[derive(Serialize)]
pub(crate) struct BackupVerifyOutput<'a> {
    /// The path of the backup.
    backup: String,
    verdict: Verdict,
    counts: Counts,
    /// Whether the backup was created by the Go tool that preceded this one.
    by_ancestor: bool,
    manifest: ManifestJson<'a>,
    findings: &'a [Finding],
}

impl<'a> BackupVerifyOutput<'a> {
    pub(crate) fn new(backup: &Path, verified: &'a Verified, verdict: Verdict) -> Self {
        BackupVerifyOutput {
            backup: path_string(backup),
            verdict,
            counts: verified.report.counts(),
            by_ancestor: verified.backup.by_go_tool(),
            manifest: ManifestJson::new(verified.backup.manifest()),
            findings: &verified.report.findings,
        }
    }
}

/// The output of `backups prune`.
#[derive(Serialize)]
pub(crate) struct PruneOutput<'a> {
    pub(crate) dry_run: bool,
    pub(crate) pruned: &'a PruneReport,
}
