//! Chooses the backup to restore from a path that may be a directory of backups.

use std::path::{Path, PathBuf};

use super::{Error, has_record, open_backup};
use crate::backup::{self, Catalog, SkipCause, SkippedBackup, Verification};

/// The result of [`choose_backup`].
#[derive(Debug)]
pub(crate) struct BackupChoice {
    pub latest: LatestBackup,
    /// The backups that the user may have expected instead.
    pub skipped: Vec<SkippedBackup>,
}

/// The latest intact backup of the servers to restore.
#[derive(Debug)]
pub(crate) enum LatestBackup {
    Restorable(PathBuf),
    /// Another backup has later blocks, so only the operator can decide to discard them.
    Outdated {
        latest: PathBuf,
        ahead: SkippedBackup,
    },
    /// Each host made a backup of its own server, at a different moment. These must not be restored
    /// together, because the older ones could elect a leader without the newest blocks.
    SplitByServer {
        backups: Vec<PathBuf>,
        /// An older backup of all servers, which the user may choose explicitly.
        complete: Option<PathBuf>,
    },
}

/// Returns `path` if it is a backup or replaced state. For a directory of backups, returns the
/// latest intact backup of `server_id`, or by default of all servers. Among several clusters, that
/// of the state in `destination` is preferred.
pub(crate) fn choose_backup(
    path: &Path,
    server_id: Option<&str>,
    destination: &Path,
) -> Result<BackupChoice, Error> {
    if !is_directory_of_backups(path)? {
        return Ok(BackupChoice {
            latest: LatestBackup::Restorable(path.to_owned()),
            skipped: Vec::new(),
        });
    }

    let catalog = Catalog::read(path)?;
    let verification = Verification::DuringSelection;
    let selection = backup::select(&catalog, server_id, Some(destination), verification)?;
    let latest = match (
        &selection.backups[..],
        selection.skipped_with_later_blocks(),
    ) {
        ([only], None) => LatestBackup::Restorable(only.clone()),
        ([only], Some(ahead)) => LatestBackup::Outdated {
            latest: only.clone(),
            ahead: ahead.clone(),
        },
        (backups, ahead) => LatestBackup::SplitByServer {
            // A recovery from the named backups must see the later blocks too.
            backups: backups
                .iter()
                .chain(
                    ahead
                        .filter(|ahead| ahead.cause == SkipCause::EarlierDate)
                        .map(|ahead| &ahead.backup),
                )
                .cloned()
                .collect(),
            // The complete backup is only a suggestion, so an error must not replace the refusal.
            complete: backups
                .first()
                .and_then(|latest| backup::select_complete(&catalog, latest).ok()?),
        },
    };
    Ok(BackupChoice {
        latest,
        skipped: selection.skipped,
    })
}

/// Returns the choice of [`choose_backup`] from a directory of backups, provided that the chosen
/// backup is intact. That backup is not read. Returns `None` in every other case, errors included.
pub(crate) fn choose_unverified(
    path: &Path,
    server_id: Option<&str>,
    destination: &Path,
) -> Option<(PathBuf, Vec<SkippedBackup>)> {
    if !is_directory_of_backups(path).ok()? {
        return None;
    }
    let catalog = Catalog::read(path).ok()?;
    let selection = backup::select(
        &catalog,
        server_id,
        Some(destination),
        Verification::Deferred,
    )
    .ok()?;
    if selection.skipped_with_later_blocks().is_some() {
        return None;
    }
    let [backup] = selection.backups.try_into().ok()?;
    Some((backup, selection.skipped))
}

/// Returns whether `path` contains backups. Fails if it is neither that nor restorable itself, or if
/// a subdirectory has a later backup.
fn is_directory_of_backups(path: &Path) -> Result<bool, Error> {
    if has_record(path) {
        return Ok(false);
    }
    match open_backup(path) {
        Ok(_) => Ok(false),
        Err(Error::Backup(backup::Error::Parent { .. })) => {
            backup::refuse_backup_subdirs(path)?;
            Ok(true)
        }
        Err(error) => Err(error),
    }
}
