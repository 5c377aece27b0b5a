//! Compares a directory that was verified as state with the manifest that it may have.
//!
//! In a backup, a mismatch is corruption. But operators also copy a backup into the storage
//! directory manually, and op-conductor then changes the files while the manifest stays.
//!
//! A renamed directory may be such a copy, so a mismatch in it is only a warning (BACKUP-008). It
//! remains an error if the command selected the directory from a directory of backups.

use std::path::Path;

use super::error::{Error, NoBackup};
use super::manifest::{MANIFEST_FILE, NodeInfo, SUMS_FILE};
use super::open::Backup;
use super::verification::corrupt_file_finding;
use crate::durable::{IoError, parent};
use crate::report::{Finding, FindingId, Progress, with_sources};
use crate::state::origin::{has_backup_markers, has_backup_name};
use crate::state::{ServerDirs, Validity};
use crate::verify::Report;

/// What the caller knows about a directory, apart from its name and its files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DirectoryUse {
    /// The directory was selected from a directory of backups.
    Backup,
    /// An op-conductor is running on the directory.
    Running,
    Unknown,
}

/// Adds to `report` how the state at `path` differs from its manifest, if it is a backup or a
/// server in one.
///
/// # Errors
/// Fails if a file of a backup cannot be read.
pub(crate) fn compare_with_manifest(
    path: &Path,
    usage: DirectoryUse,
    report: &mut Report,
    progress: &dyn Progress,
) -> Result<(), Error> {
    let real_path = path
        .canonicalize()
        .map_err(IoError::context("resolving", path))?;
    let is_one_server = ServerDirs::find_any(path)?.is_single_server();
    let root = if is_one_server {
        parent(&real_path)
    } else {
        &real_path
    };

    let is_backup = has_backup_name(root)
        || (!is_one_server && (usage == DirectoryUse::Backup || has_backup_name(path)));
    if !is_backup {
        if usage != DirectoryUse::Running && has_backup_markers(root) {
            let mismatch = find_unexplained_mismatch(root, report, progress)
                .unwrap_or_else(|error| Some(with_sources(&error)));
            report.add(mismatch.as_deref().map(changed_copy_warning));
        }
        return Ok(());
    }

    match check_files(root, progress) {
        Ok(None) => {}
        // `restore` also refuses one server of a backup in which another one is corrupt.
        Ok(Some((_, findings))) if is_one_server => report.add(findings),
        Ok(Some((backup, findings))) => backup.complete_report(report, &findings),
        Err(error) if error.is_corruption() => report.add([unusable_backup_error(&error)]),
        Err(error) => return Err(error),
    }
    Ok(())
}

/// Checks the files of the backup in `root`. Returns `None` if it has no checksums.
fn check_files(
    root: &Path,
    progress: &dyn Progress,
) -> Result<Option<(Backup, Vec<Finding>)>, Error> {
    let backup = Backup::open(root)?;
    if !backup.has_checksums() {
        return Ok(None);
    }
    let findings = backup.check_files_in_place(progress)?;
    Ok(Some((backup, findings)))
}

/// Describes the first difference between `root` and its manifest, unless a server has run there.
fn find_unexplained_mismatch(
    root: &Path,
    report: &Report,
    progress: &dyn Progress,
) -> Result<Option<String>, Error> {
    let backup = Backup::open(root)?;
    if has_advanced(&backup, report) {
        return Ok(None);
    }
    let findings = backup.check_files_in_place(progress)?;
    let corruption = Validity::new(&findings).corruption();
    Ok(corruption.map(|finding| format!("{}: {}", finding.place, finding.message)))
}

/// Returns whether an intact server has a later entry or a later vote than the manifest records.
fn has_advanced(backup: &Backup, report: &Report) -> bool {
    backup.manifest().nodes.iter().any(|recorded| {
        let Some(node) = report.nodes.iter().find(|node| node.id == recorded.id) else {
            return false;
        };
        let now = NodeInfo::from(node);
        // A higher term alone can be a flipped bit.
        let has_voted =
            now.current_term > recorded.info.current_term && now.vote != recorded.info.vote;
        node.is_intact() && (has_voted || now.highest_index() > recorded.info.highest_index())
    })
}

fn changed_copy_warning(mismatch: &str) -> Finding {
    let message = format!(
        "either this backup is corrupt, or it was copied manually and op-conductor has used it \
         since ({mismatch})"
    );
    let hint = format!(
        "if this is a backup, use another one. If it is op-conductor's storage directory, remove \
         {MANIFEST_FILE} and {SUMS_FILE}"
    );
    Finding::warning(FindingId::BackupCopyChanged, message).hint(hint)
}

/// Returns the finding for a backup whose files cannot be checked.
fn unusable_backup_error(error: &Error) -> Finding {
    if let Error::NoBackup {
        reason: NoBackup::NoManifest,
        ..
    } = error
    {
        let message = "the file is missing, so this directory is either a plain copy of state or \
                       an incomplete backup";
        return Finding::error(FindingId::BackupFileMissing, message).in_file(MANIFEST_FILE);
    }
    corrupt_file_finding(
        FindingId::BackupFileChanged,
        MANIFEST_FILE,
        with_sources(error),
    )
}
