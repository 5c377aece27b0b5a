//! The JSON output of `backup`.

use serde::Serialize;

use super::path_string;
use crate::backup::{DirectoryEntry, Manifest, NewBackup};
use crate::cli::failure::Verdict;
use crate::report::Finding;

/// The output of `backup`.
#[derive(Serialize)]
pub(crate) struct BackupOutput<'a> {
    /// The path of the new backup, or `-` for stdout.
    backup: String,
    /// Whether the backup passes `backups verify`, and is of the state that op-conductor uses.
    verdict: Verdict,
    manifest: ManifestJson<'a>,
    findings: &'a [Finding],
    /// The paths that were not backed up, because they are not Raft state.
    left_out: Vec<String>,
}

impl<'a> BackupOutput<'a> {
    pub(crate) fn new(backup: &'a NewBackup, verdict: Verdict) -> Self {
        BackupOutput {
            backup: path_string(&backup.path),
            verdict,
            manifest: ManifestJson::new(&backup.manifest),
            findings: &backup.findings,
            left_out: backup
                .left_out
                .iter()
                .map(|path| path_string(path))
                .collect(),
        }
    }
}

/// A backup's manifest, with the keys of earlier releases added.
#[derive(Serialize)]
pub(super) struct ManifestJson<'a> {
    #[serde(flatten)]
    manifest: Manifest,
    /// A copy of `directories`, under the key that release 0.1.0 used.
    folders: &'a [DirectoryEntry],
}

impl<'a> ManifestJson<'a> {
    pub(super) fn new(stored: &'a Manifest) -> Self {
        ManifestJson {
            manifest: stored.without_head_timestamps(),
            folders: &stored.directories,
        }
    }
}
