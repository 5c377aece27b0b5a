//! Verifies many backups, and continues past those that are corrupt or unreadable.
//!
//! A backup counts as pruned if its name is gone. A new backup can take that name only if both were
//! created in the same second, and the pruned backup may then be reported as invalid.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::catalog::Catalog;
use super::catalog_entry::was_removed;
use super::error::Error;
use super::subdirectories::{holds_backups, refuse_backup_subdirs};
use super::verification::verify;
use crate::durable::parent;
use crate::report::{Finding, Progress, lossy_path, with_sources};
use crate::state::Validity;

/// The maximum number of times that a directory is listed because all of its backups were pruned.
const MAX_LISTINGS: usize = 10;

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

/// Verifies each of `paths`, or the backups in it. A backup that is removed meanwhile is left out.
pub(crate) fn audit(
    paths: &[PathBuf],
    progress: &dyn Progress,
) -> Result<Vec<AuditedBackup>, Error> {
    // A path that never existed is a mistake, and must not pass as a backup that was pruned.
    let never_seen: HashSet<_> = paths.iter().filter(|path| was_removed(path)).collect();
    let directories: HashSet<_> = paths.iter().filter(|path| holds_backups(path)).collect();
    let mut auditor = Auditor {
        progress,
        never_seen,
        canonical_paths: HashSet::new(),
        audited: Vec::new(),
    };
    for path in paths {
        if directories.contains(path) {
            refuse_backup_subdirs(path)?;
            auditor.add_directory(path)?;
        } else {
            auditor.add_backup(parent(path), path.clone());
        }
    }
    Ok(auditor.audited)
}

/// Collects one result for each backup, also if several paths lead to it.
struct Auditor<'a> {
    progress: &'a dyn Progress,
    /// The arguments that did not exist at the start.
    never_seen: HashSet<&'a PathBuf>,
    /// The canonical paths of the backups in `audited`.
    canonical_paths: HashSet<PathBuf>,
    audited: Vec<AuditedBackup>,
}

impl Auditor<'_> {
    /// Verifies the backups in `directory`. If all of them are pruned meanwhile, this verifies the
    /// backups that have replaced them.
    fn add_directory(&mut self, directory: &Path) -> Result<(), Error> {
        for _ in 0..MAX_LISTINGS {
            let mut has_result = false;
            for entry in Catalog::read(directory)?.entries {
                has_result |= self.add_backup(directory, entry.path);
            }
            if has_result {
                return Ok(());
            }
        }
        self.audited.push(AuditedBackup {
            backup: directory.to_owned(),
            directory: directory.to_owned(),
            result: AuditResult::NotChecked,
            problem: Some("every backup was removed before it could be verified".to_owned()),
            findings: Vec::new(),
        });
        Ok(())
    }

    /// Verifies `backup`, and returns whether it has a result. A pruned backup has none.
    fn add_backup(&mut self, directory: &Path, backup: PathBuf) -> bool {
        let canonical = backup.canonicalize().unwrap_or_else(|_| backup.clone());
        if self.canonical_paths.contains(&canonical) {
            return true;
        }
        let verified =
            verify(&backup, None, self.progress).map(|verified| verified.report.findings);
        // `prune` takes away the name before any file, so missing files are never misreported.
        if was_removed(&backup) && !self.never_seen.contains(&backup) {
            return false;
        }
        let result = match &verified {
            Ok(findings) if Validity::new(findings).passes() => AuditResult::Valid,
            Err(error) if !error.is_corruption() => AuditResult::NotChecked,
            Ok(_) | Err(_) => AuditResult::Invalid,
        };
        self.canonical_paths.insert(canonical);
        self.audited.push(AuditedBackup {
            backup,
            directory: directory.to_owned(),
            result,
            problem: verified.as_ref().err().map(|error| with_sources(error)),
            findings: verified.unwrap_or_default(),
        });
        true
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::backup::names::GO_TOOL_FILE;
    use crate::raft::LOG_FILE;

    /// Creates and removes backups as soon as the first one has been opened.
    struct OtherJobs<'a> {
        created: &'a [PathBuf],
        pruned: &'a [PathBuf],
    }

    impl Progress for OtherJobs<'_> {
        fn expect(&self, _: u64) {
            create_backups(self.created);
            for path in self.pruned.iter().filter(|path| !was_removed(path)) {
                fs::remove_dir_all(path).unwrap();
            }
        }

        fn advance(&self, _: u64) {}
    }

    fn backup_paths(directory: &Path) -> [PathBuf; 3] {
        [1, 2, 3].map(|day| directory.join(format!("raft-backup-2020010{day}-000000")))
    }

    fn create_backups(backups: &[PathBuf]) {
        for backup in backups {
            fs::create_dir_all(backup).unwrap();
            fs::write(backup.join(GO_TOOL_FILE), "").unwrap();
            fs::write(backup.join(LOG_FILE), "").unwrap();
        }
    }

    #[test]
    fn backups_that_are_pruned_during_the_run_are_skipped() {
        let dir = tempfile::tempdir().unwrap();
        let backups = backup_paths(dir.path());
        let jobs = OtherJobs {
            created: &[],
            pruned: &backups[..2],
        };
        for arguments in [&[dir.path().to_owned()][..], &backups] {
            create_backups(&backups);
            let audited = audit(arguments, &jobs).unwrap();
            let paths: Vec<_> = audited.iter().map(|row| &row.backup).collect();
            assert_eq!(paths, [&backups[2]]);
        }
    }

    #[test]
    fn new_backup_is_verified_if_all_others_are_pruned_during_the_run() {
        let dir = tempfile::tempdir().unwrap();
        let backups = backup_paths(dir.path());
        let (pruned, created) = backups.split_at(2);
        create_backups(pruned);

        let audited = audit(&[dir.path().to_owned()], &OtherJobs { created, pruned }).unwrap();

        let paths: Vec<_> = audited.iter().map(|row| &row.backup).collect();
        assert_eq!(paths, [&backups[2]]);
    }

    #[test]
    fn directory_that_is_emptied_during_the_run_is_not_checked() {
        let dir = tempfile::tempdir().unwrap();
        let backups = backup_paths(dir.path());
        create_backups(&backups);
        let jobs = OtherJobs {
            created: &[],
            pruned: &backups,
        };

        let audited = audit(&[dir.path().to_owned()], &jobs).unwrap();

        let results: Vec<_> = audited.iter().map(|row| row.result).collect();
        assert_eq!(results, [AuditResult::NotChecked]);
    }
}
