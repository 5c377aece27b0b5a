//! The origin of the state that `gate` tests, and the copying of existing state.

use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::anyhow;

use crate::backup::Backup;
use crate::cli::args::state_source::{is_archive, latest_backups, unusable_backup};
use crate::cli::failure::Failure;
use crate::cli::render::progress::ProgressBar;
use crate::durable::{TempDir, temp_dir};
use crate::gate::{Error, RestoredBackup, StateCopy};
use crate::report::FindingId;
use crate::report::with_sources;
use crate::restore::{self, RestoreOptions};

/// The safety checks that do not apply to a temporary copy. `gate` reports such problems itself.
const CHECKS_SKIPPED_FOR_COPY: [FindingId; 3] = [
    FindingId::RestoreSingleServer,
    FindingId::RestoreDirectoryNameMismatch,
    FindingId::RestoreLogStartUncovered,
];

/// Where the tested state comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum TestedState {
    /// A state directory.
    Directory(PathBuf),
    /// A backup, which was either named or is the latest one in a directory of backups.
    Backup(PathBuf),
    /// A directory of backups, whose latest backup lacks a voter.
    Backups(PathBuf),
    /// The state that `generate` would write with the given flags.
    Generated,
    /// The built-in sample cluster.
    Sample,
}

impl fmt::Display for TestedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            TestedState::Directory(path) => path.display().fmt(f),
            TestedState::Backup(path) => write!(f, "the backup {}", path.display()),
            TestedState::Backups(path) => write!(f, "the backup directory {}", path.display()),
            TestedState::Generated => f.write_str("the generated state"),
            TestedState::Sample => f.write_str("the sample cluster"),
        }
    }
}

/// Copies the state directory, the backup or the latest backups at `path` to a temporary directory.
pub(super) fn copy_state(path: &Path) -> Result<(TestedState, StateCopy), Failure> {
    if let Some(backup_paths) = latest_backups(path)? {
        return copy_backups(path, backup_paths, TestedState::Backups(path.to_owned()));
    }
    if !is_archive(path) {
        // A backup that is a directory is copied in place, if it has a quorum.
        match StateCopy::copy(path) {
            Ok(copy) => return Ok((TestedState::Directory(path.to_owned()), copy)),
            Err(error) if lacks_quorum(&error) && Backup::open(path).is_ok() => {}
            Err(error) => return Err(state_failure(&error, str::to_owned)),
        }
    }
    copy_backups(
        path,
        vec![path.to_owned()],
        TestedState::Backup(path.to_owned()),
    )
}

/// Builds a cluster from the backups that were found at `path`. The result has `origin`, unless it
/// is a single backup with a quorum.
fn copy_backups(
    path: &Path,
    backup_paths: Vec<PathBuf>,
    origin: TestedState,
) -> Result<(TestedState, StateCopy), Failure> {
    let mut backups = Vec::new();
    for path in backup_paths {
        let directory = restore_to_temp_dir(&path)?;
        backups.push(RestoredBackup { path, directory });
    }
    if let [only] = &backups[..] {
        match StateCopy::copy(only.directory.path()) {
            Ok(copy) => return Ok((TestedState::Backup(only.path.clone()), copy)),
            Err(error) if lacks_quorum(&error) => {}
            Err(error) => {
                let temp_path = only.directory.path().to_string_lossy();
                return Err(state_failure(&error, |text| {
                    text.replace(&*temp_path, &only.path.to_string_lossy())
                }));
            }
        }
    }
    let copy = StateCopy::from_backups(path, &backups).map_err(|error| match error.downcast() {
        Ok(error) => state_failure(&error, str::to_owned),
        Err(error) => Failure::new(error).context("--state-dir"),
    })?;
    Ok((origin, copy))
}

fn lacks_quorum(error: &Error) -> bool {
    matches!(
        error,
        Error::QuorumMissing { .. } | Error::NoMemberDirectory { .. }
    )
}

/// Returns the failure for state that cannot be tested. `rewrite_paths` replaces temporary paths in
/// the message with those that the user gave.
pub(super) fn state_failure(error: &Error, rewrite_paths: impl Fn(&str) -> String) -> Failure {
    let message = rewrite_paths(&format!("--state-dir: {}", with_sources(error)));
    Failure::refused_if(error.is_refusal(), anyhow!(message)).optional_hint(error.hint())
}

/// Restores a backup to a new temporary directory.
fn restore_to_temp_dir(backup: &Path) -> Result<TempDir, Failure> {
    let directory = temp_dir("backup").map_err(Failure::new)?;
    let allow = CHECKS_SKIPPED_FOR_COPY.map(|id| id.code().to_owned());
    let options = RestoreOptions {
        allow: &allow,
        ..RestoreOptions::new(backup, directory.path())
    };
    let restore_failure = |error| Failure::from(error).context("--state-dir");

    let prepared =
        restore::prepare(&options, &ProgressBar::bytes("unpacking")).map_err(restore_failure)?;
    match prepared.apply() {
        Ok(_) => Ok(directory),
        Err(restore::Error::Refused {
            refused_by,
            mut findings,
        }) => {
            findings.retain(|finding| refused_by.contains(&finding.id));
            Err(unusable_backup(backup, &findings))
        }
        Err(error) => Err(restore_failure(error)),
    }
}
