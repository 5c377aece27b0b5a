//! Verifies many backups, and continues past those that are corrupt or unreadable.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::catalog::{Catalog, was_removed};
use super::error::Error;
use super::names::{holds_live_state, sorted_entries};
use super::open::Backup;
use super::verification::verify;
use crate::durable::parent;
use crate::report::{Finding, Progress, lossy_path, with_sources};
use crate::state::Validity;

/// The result of verifying one of many backups.
#[derive(Debug, Serialize)]
pub(crate) struct AuditedBackup {
    #[serde(serialize_with = "lossy_path")]
    pub(crate) backup: PathBuf,
    /// The directory that contains the backup, as the user spelled it.
    #[serde(skip)]
    pub(crate) directory: PathBuf,
    pub(crate) result: AuditResult,
    /// The error that ended the verification, if there was one.
    pub(crate) problem: Option<String>,
    pub(crate) findings: Vec<Finding>,
}

/// Whether a backup passes verification.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum AuditResult {
    Valid,
    Invalid,
    /// An I/O error prevented the verification.
    NotChecked,
}

impl AuditResult {
    /// Returns the result of an entire run. A run that has verified nothing is not a success.
    pub(crate) fn overall(backups: &[AuditedBackup]) -> AuditResult {
        let results: Vec<_> = backups.iter().map(|audited| audited.result).collect();
        if results.contains(&AuditResult::Invalid) {
            AuditResult::Invalid
        } else if results.is_empty() || results.contains(&AuditResult::NotChecked) {
            AuditResult::NotChecked
        } else {
            AuditResult::Valid
        }
    }
}

/// Returns whether `path` contains backups, as opposed to being one.
pub(crate) fn holds_backups(path: &Path) -> bool {
    matches!(Backup::open(path), Err(Error::Parent { .. }))
}

/// Returns the subdirectories of `path` that hold backups, as in a download with one for each host.
/// There are none if `path` has backups or state of its own, or cannot be read.
pub(crate) fn find_backup_subdirs(path: &Path) -> Vec<PathBuf> {
    if holds_backups(path) || holds_live_state(path, &[]).unwrap_or(true) {
        return Vec::new();
    }
    let entries = sorted_entries(path).unwrap_or_default().into_iter();
    entries
        .map(|(_, entry)| entry.path())
        .filter(|subdir| holds_backups(subdir))
        .collect()
}

/// Verifies each of `paths`, or the backups in it. A backup that is removed meanwhile is left out.
pub(crate) fn audit(
    paths: &[PathBuf],
    progress: &dyn Progress,
) -> Result<Vec<AuditedBackup>, Error> {
    let mut backups = Vec::new();
    // A path that never existed is a mistake, and must not pass as a backup that was pruned.
    let mut never_seen = HashSet::new();
    for path in paths {
        if holds_backups(path) {
            let entries = Catalog::read(path)?.entries;
            backups.extend(
                entries
                    .into_iter()
                    .map(|entry| (path.as_path(), entry.path)),
            );
        } else {
            if was_removed(path) {
                never_seen.insert(path);
            }
            backups.push((parent(path), path.clone()));
        }
    }
    let mut unique = HashSet::new();
    backups.retain(|(_, path)| unique.insert(path.canonicalize().unwrap_or_else(|_| path.clone())));

    let mut audited = Vec::new();
    for (directory, backup) in backups {
        let verified = verify(&backup, None, progress).map(|verified| verified.report.findings);
        // `prune` takes away the name before any file, so missing files are never misreported.
        if was_removed(&backup) && !never_seen.contains(&backup) {
            continue;
        }
        let result = match &verified {
            Ok(findings) if Validity::new(findings).passes() => AuditResult::Valid,
            Err(error) if !error.is_corruption() => AuditResult::NotChecked,
            Ok(_) | Err(_) => AuditResult::Invalid,
        };
        audited.push(AuditedBackup {
            backup,
            directory: directory.to_owned(),
            result,
            problem: verified.as_ref().err().map(|error| with_sources(error)),
            findings: verified.unwrap_or_default(),
        });
    }
    Ok(audited)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::backup::names::GO_TOOL_FILE;
    use crate::raft::LOG_FILE;

    /// Removes backups as soon as the first one has been opened.
    struct Pruner<'a>(&'a [PathBuf]);

    impl Progress for Pruner<'_> {
        fn expect(&self, _: u64) {
            for path in self.0.iter().filter(|path| !was_removed(path)) {
                fs::remove_dir_all(path).unwrap();
            }
        }

        fn advance(&self, _: u64) {}
    }

    #[test]
    fn backups_that_are_pruned_during_the_run_are_skipped() {
        let dir = tempfile::tempdir().unwrap();
        let backups =
            [1, 2, 3].map(|day| dir.path().join(format!("raft-backup-2020010{day}-000000")));
        for arguments in [&[dir.path().to_owned()][..], &backups] {
            for backup in &backups {
                fs::create_dir_all(backup).unwrap();
                fs::write(backup.join(GO_TOOL_FILE), "").unwrap();
                fs::write(backup.join(LOG_FILE), "").unwrap();
            }
            let audited = audit(arguments, &Pruner(&backups[..2])).unwrap();
            let paths: Vec<_> = audited.iter().map(|row| &row.backup).collect();
            assert_eq!(paths, [&backups[2]]);
        }
    }
}
