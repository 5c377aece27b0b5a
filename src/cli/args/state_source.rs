//! Resolves the `--state-dir` of a read-only subcommand, which may also name a backup or a
//! directory of backups.

use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::backup::{
    self, Backup, BackupContent, Catalog, DirectoryUse, EXTENSION, Selection, SkipCause,
    SkippedBackup,
};
use crate::cli::failure::Failure;
use crate::cli::render::output::notice;
use crate::cli::render::progress::ProgressBar;
use crate::cli::render::skipped_backups::report_skipped;
use crate::cli::render::text::shell_quote_path;
use crate::durable::TempDir;
use crate::report::{Finding, Severity};
use crate::state::origin::has_backup_name;
use crate::state::{Node, ServerDirs};
use crate::verify::Report;

/// The state that `--state-dir` names. For a directory of backups, this is the latest backup.
pub(crate) struct StateSource {
    /// The path that messages show: that of the state directory, or of the backup.
    pub(crate) display_path: PathBuf,
    /// The temporary directory to which the backup was unpacked, if it was.
    unpacked: Option<TempDir>,
    /// The archive that was unpacked, and the warnings about its files.
    archive: Option<(Backup, Vec<Finding>)>,
    /// The directory of backups from which the backup was selected, if it was.
    selected_from: Option<PathBuf>,
}

impl StateSource {
    /// Returns the source for `path`, which stands for `backup` if there is one.
    fn new(path: &Path, backup: Option<&Path>) -> StateSource {
        let display_path = backup.unwrap_or(path).to_owned();
        StateSource {
            selected_from: (display_path != path).then(|| path.to_owned()),
            display_path,
            unpacked: None,
            archive: None,
        }
    }

    /// Opens `path`, and unpacks only an archive. A backup that is a directory is read in place.
    ///
    /// # Errors
    /// Fails if the archive is corrupt. An older backup is not tried, because that would hide the
    /// problem. Also fails if the latest backup in a directory may be of a retired cluster.
    fn open_unpacking_archive(path: &Path) -> Result<StateSource, Failure> {
        let backup = match read_backup_dir(path)? {
            Some(catalog) => {
                let latest = catalog.latest().map_err(state_dir_failure)?;
                latest.map(|entry| entry.path.clone())
            }
            None => is_archive(path).then(|| path.to_owned()),
        };
        StateSource::open_backup(path, backup)
    }

    /// Opens `path`, which stands for `backup` if there is one, and unpacks only an archive.
    fn open_backup(path: &Path, backup: Option<PathBuf>) -> Result<StateSource, Failure> {
        let mut source = StateSource::new(path, backup.as_deref());
        if let Some(archive) = backup.filter(|backup| !backup.is_dir()) {
            let (archive, content) = unpack_archive(&archive)?;
            source.unpacked = content.unpacked;
            source.archive = Some((archive, content.findings));
        }
        Ok(source)
    }

    /// Opens `path` like [`Self::open_unpacking_archive`]. For a directory of backups, this opens
    /// the latest backup of each member instead, newest first.
    pub(crate) fn open_each_host(path: &Path) -> Result<Vec<StateSource>, Failure> {
        let Some(catalog) = read_backup_dir(path)? else {
            return Ok(vec![StateSource::open_unpacking_archive(path)?]);
        };
        let selection = backup::select_each_member(&catalog).map_err(state_dir_failure)?;
        accept_selection(selection)?
            .into_iter()
            .map(|backup| StateSource::open_backup(path, Some(backup)))
            .collect()
    }

    /// Returns whether this is certainly a backup. A renamed directory may be in use instead.
    pub(crate) fn is_backup(&self) -> bool {
        self.archive.is_some()
            || self.selected_from.is_some()
            || has_backup_name(&self.display_path)
    }

    /// Adds to `report` how the state differs from the manifest of its backup, if it has one.
    pub(crate) fn compare_with_manifest(
        &self,
        mut usage: DirectoryUse,
        report: &mut Report,
    ) -> Result<(), Failure> {
        if let Some((archive, findings)) = &self.archive {
            archive.complete_report(report, findings);
            return Ok(());
        }
        if self.selected_from.is_some() {
            usage = DirectoryUse::Backup;
        }
        let progress = ProgressBar::bytes("verify");
        Ok(backup::compare_with_manifest(
            self.path(),
            usage,
            report,
            &progress,
        )?)
    }

    /// Returns the directory that contains the state.
    pub(crate) fn path(&self) -> &Path {
        self.unpacked
            .as_ref()
            .map_or(&self.display_path, TempDir::path)
    }

    /// Returns whether [`Self::path`] is a temporary copy of a backup.
    pub(crate) fn is_unpacked(&self) -> bool {
        self.unpacked.is_some()
    }

    /// Replaces the temporary directory in `text` with the path of the backup.
    pub(crate) fn replace_temp_path(&self, text: &str) -> String {
        text.replace(
            &*self.path().to_string_lossy(),
            &self.display_path.to_string_lossy(),
        )
    }

    /// Replaces the temporary directory in the paths of `nodes` with the path of the backup.
    pub(crate) fn replace_temp_paths_in_nodes(&self, nodes: &mut [Node]) {
        let Some(temp_dir) = &self.unpacked else {
            return;
        };
        for node in nodes {
            if let Ok(relative) = node.path.strip_prefix(temp_dir) {
                node.path = self.display_path.join(relative);
            }
        }
    }
}

/// The state that `info` or `log` shows. An archive is read like a directory, so `ARCHIVE/ID` names
/// one of its servers.
pub(crate) struct ShownState {
    source: StateSource,
    /// The directory to read, which is that of `source` or one of its subdirectories.
    directory: PathBuf,
}

impl ShownState {
    /// Opens `path`. If it is a backup of a single server, the result is that server's directory.
    ///
    /// # Errors
    /// Fails with exit status 2 if an archive cannot be unpacked.
    pub(crate) fn open(path: &Path) -> Result<ShownState, Failure> {
        let (source_path, server_id) = match (path.parent(), path.file_name()) {
            (Some(archive), Some(id)) if archive.is_file() => (archive, Some(id)),
            _ => (path, None),
        };
        let source =
            StateSource::open_unpacking_archive(source_path).map_err(Failure::into_incomplete)?;
        let is_latest_backup = source.selected_from.is_some();
        if is_latest_backup {
            notice(format_args!(
                "note: reading the latest backup, {}",
                source.display_path.display()
            ));
        }

        let mut directory = source.path().to_owned();
        if let Some(id) = server_id {
            directory.push(id);
        } else if (is_latest_backup || source.is_unpacked())
            && let Ok(servers) = ServerDirs::find(&directory)
            && let [only] = servers.dirs()
        {
            directory = only.path().to_owned();
        }
        Ok(ShownState { source, directory })
    }

    /// Returns the directory to read.
    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns whether [`Self::directory`] is a temporary copy of an archive.
    pub(crate) fn is_unpacked(&self) -> bool {
        self.source.is_unpacked()
    }

    /// Returns how the output names `path`, which is [`Self::directory`] or a path below it.
    pub(crate) fn display_path(&self, path: &Path) -> PathBuf {
        match path.strip_prefix(self.source.path()) {
            Ok(relative) if self.is_unpacked() => {
                let mut shown = self.source.display_path.clone();
                // Unlike `join`, this adds no slash if `relative` is empty.
                shown.extend(relative);
                shown
            }
            _ => path.to_owned(),
        }
    }

    /// Makes `failure` name the archive instead of its temporary copy.
    pub(crate) fn replace_temp_path_in(&self, failure: Failure) -> Failure {
        if !self.is_unpacked() {
            return failure;
        }
        failure.map_text(|text| self.source.replace_temp_path(text))
    }
}

/// Returns whether `path` is the archive of a backup. A corrupt archive is recognized by its name, and
/// a renamed one by its content.
pub(crate) fn is_archive(path: &Path) -> bool {
    path.is_file()
        && (path.as_os_str().as_bytes().ends_with(EXTENSION.as_bytes())
            || Backup::open(path).is_ok())
}

/// Returns the catalog of `path`, if that is a directory with backups and no server.
///
/// A directory that cannot be listed has no backup here. The caller then reads it as a state
/// directory, and reports that error.
fn read_backup_dir(path: &Path) -> Result<Option<Catalog>, Failure> {
    let catalog = Catalog::read(path).ok();
    let catalog = catalog.filter(|catalog| catalog.has_only_backups().unwrap_or(false));
    if catalog.is_some() {
        backup::refuse_backup_subdirs(path).map_err(state_dir_failure)?;
    }
    Ok(catalog)
}

/// Returns the latest backup of each voter, newest first, or `None` if `path` is no directory of
/// backups. See [`accept_selection`].
#[cfg(feature = "gate")]
pub(crate) fn latest_backups(path: &Path) -> Result<Option<Vec<PathBuf>>, Failure> {
    let Some(catalog) = read_backup_dir(path)? else {
        return Ok(None);
    };
    let selection = backup::select(&catalog, None, None, backup::Verification::ByCheck);
    accept_selection(selection.map_err(state_dir_failure)?).map(Some)
}

/// Returns the chosen backups, and warns about the skipped ones.
///
/// # Errors
/// Fails if the latest backup of a server is corrupt. Another backup is not used in its place,
/// because that would hide the problem.
fn accept_selection(selection: Selection) -> Result<Vec<PathBuf>, Failure> {
    if let Some(skipped) = selection.skipped_latest() {
        return Err(skipped_backup_failure(skipped));
    }
    report_skipped(&selection.skipped);
    Ok(selection.backups)
}

/// Unpacks an archive to a temporary directory, which every command then takes for that backup.
fn unpack_archive(path: &Path) -> Result<(Backup, BackupContent), Failure> {
    let archive = Backup::open(path).map_err(state_dir_failure)?;
    let content = BackupContent::unpack_as_backup(&archive, &ProgressBar::bytes("unpacking"))
        .map_err(state_dir_failure)?;
    let mut errors = content.findings.clone();
    errors.retain(|finding| finding.severity == Severity::Error);
    if errors.is_empty() {
        Ok((archive, content))
    } else {
        Err(unusable_backup(path, &errors))
    }
}

/// Returns the failure for a backup that cannot be used because of `findings`.
pub(crate) fn unusable_backup(backup: &Path, findings: &[Finding]) -> Failure {
    let reasons: Vec<String> = findings
        .iter()
        .map(|finding| format!("{}: {}", finding.id, finding.message))
        .collect();
    let error = anyhow::anyhow!(
        "--state-dir: the backup {} cannot be restored: {}",
        backup.display(),
        reasons.join("; ")
    );
    Failure::refused(error).hint(format!(
        "for details, run `op-conductor-init backups verify {}`",
        shell_quote_path(backup)
    ))
}

fn state_dir_failure(error: backup::Error) -> Failure {
    Failure::from(error).context("--state-dir")
}

/// Returns the failure for a backup that is needed, but was skipped as corrupt or unreadable.
fn skipped_backup_failure(skipped: &SkippedBackup) -> Failure {
    let error = anyhow::anyhow!(
        "--state-dir: the backup {} cannot be restored: {}",
        skipped.backup.display(),
        skipped.reason
    );
    Failure::refused_if(skipped.cause == SkipCause::Corrupt, error)
        .hint("move that backup out of the directory, or pass the path of a valid one")
}
