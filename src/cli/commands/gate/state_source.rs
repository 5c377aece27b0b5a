//! The origin of the state that `gate` tests, and the copying of existing state.

use std::fmt;
use std::path::{Path, PathBuf};

use anyhow::anyhow;

use crate::backup::Backup;
use crate::cli::args::state_source::{self, latest_backups, unusable_backup};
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
    /// A directory of backups, whose latest backup holds no quorum.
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

/// Copies the state directory or the backup at `path` to a temporary directory.
pub(super) fn copy_state(path: &Path) -> Result<(TestedState, StateCopy), Failure> {
    let source = state_source::StateSource::open(path, restore_to_temp_dir)?;
    let copy = match StateCopy::copy(source.path()) {
        Ok(copy) => copy,
        Err(Error::QuorumMissing { .. } | Error::NoMemberDirectory { .. })
            if Backup::open(&source.display_path).is_ok() =>
        {
            let latest = source
                .into_unpacked()
                .map(|(path, directory)| RestoredBackup { path, directory });
            return copy_host_backups(path, latest);
        }
        Err(error) => return Err(state_failure(&error, |text| source.replace_temp_path(text))),
    };
    let origin = if source.is_unpacked() {
        TestedState::Backup(source.display_path)
    } else {
        TestedState::Directory(source.display_path)
    };
    Ok((origin, copy))
}

/// Builds a cluster from a backup without a quorum, or from a directory of such backups. `latest`
/// has been restored already.
fn copy_host_backups(
    path: &Path,
    mut latest: Option<RestoredBackup>,
) -> Result<(TestedState, StateCopy), Failure> {
    let (origin, backup_paths) = if Backup::open(path).is_ok() {
        (TestedState::Backup(path.to_owned()), vec![path.to_owned()])
    } else {
        (TestedState::Backups(path.to_owned()), latest_backups(path)?)
    };
    let mut backups = Vec::new();
    for path in backup_paths {
        if let Some(restored) = latest.take_if(|latest| latest.path == path) {
            backups.push(restored);
        } else {
            let directory = restore_to_temp_dir(&path)?;
            backups.push(RestoredBackup { path, directory });
        }
    }
    let copy = StateCopy::from_backups(path, &backups).map_err(|error| match error.downcast() {
        Ok(error) => state_failure(&error, str::to_owned),
        Err(error) => Failure::new(error).context("--state-dir"),
    })?;
    Ok((origin, copy))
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
