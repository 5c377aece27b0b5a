//! State that a command only looks at: servers' directories, a backup, or the newest in a directory of backups.

use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use tempfile::TempDir;

use crate::backup::{
    Backup, EXTENSION, {self},
};
use crate::cli::failure::Failure;
use crate::cli::render::progress::Bar;
use crate::cli::render::text::path_word;
use crate::durable::temp_dir;
use crate::report::FindingId;
use crate::restore::{
    RestoreOptions, {self},
};
use crate::state::{Error, Node, Servers};

/// The state that `--state-dir` names.
pub(crate) struct Source {
    /// The directory that was named, or the backup.
    pub(crate) name: PathBuf,
    /// A copy of what is in the backup.
    unpacked: Option<TempDir>,
}

impl Source {
    /// Unpacks a backup; other paths are taken as they are, whatever is there.
    ///
    /// # Errors
    /// The backup can't be restored, the newest of several too: an older one would hide that.
    #[cfg(feature = "gate")]
    pub(crate) fn open(path: &Path) -> Result<Source, Failure> {
        backup_at(path).map_or_else(|| Source::open_to_read(path), Source::unpacked)
    }

    /// Unpacks an archive; a backup that is none is read where it is.
    ///
    /// # Errors
    /// As for [`Source::open`].
    pub(crate) fn open_to_read(path: &Path) -> Result<Source, Failure> {
        match backup_at(path) {
            Some(backup) if !backup.is_dir() => Source::unpacked(backup),
            found => Ok(Source {
                name: found.unwrap_or_else(|| path.to_owned()),
                unpacked: None,
            }),
        }
    }

    fn unpacked(backup: PathBuf) -> Result<Source, Failure> {
        Ok(Source {
            unpacked: Some(unpack(&backup)?),
            name: backup,
        })
    }

    /// The directory to look at.
    pub(crate) fn path(&self) -> &Path {
        self.unpacked.as_ref().map_or(&self.name, TempDir::path)
    }

    /// Whether it is a copy of what is in a backup.
    pub(crate) fn is_unpacked(&self) -> bool {
        self.unpacked.is_some()
    }

    /// A text with the backup's name in place of the directory that it was unpacked to.
    #[cfg(feature = "gate")]
    pub(crate) fn named(&self, text: &str) -> String {
        text.replace(
            &*self.path().to_string_lossy(),
            &self.name.to_string_lossy(),
        )
    }

    /// Gives servers of a backup the paths that they have there.
    pub(crate) fn name_nodes(&self, nodes: &mut [Node]) {
        let Some(unpacked) = &self.unpacked else {
            return;
        };
        for node in nodes {
            if let Ok(inside) = node.path.strip_prefix(unpacked) {
                node.path = self.name.join(inside);
            }
        }
    }
}

/// The archive at `path`, or the newest backup in it when no server's directory is there.
fn backup_at(path: &Path) -> Option<PathBuf> {
    if path.is_file() {
        // One that was renamed opens too, and one that is damaged has its name.
        let is_archive = path.as_os_str().as_bytes().ends_with(EXTENSION.as_bytes())
            || Backup::open(path).is_ok();
        return is_archive.then(|| path.to_owned());
    }
    let Err(Error::NoState { .. }) = Servers::find(path) else {
        return None;
    };
    let newest = backup::list(path).ok()?.pop()?;
    Some(path.join(newest.name))
}

fn unpack(backup: &Path) -> Result<TempDir, Failure> {
    let directory = temp_dir("backup").map_err(Failure::unable)?;
    let fail = |error: restore::Error| Failure::from(error).at("--state-dir");
    // Nothing is started on this copy, and who looks at it reports what its state lacks.
    let allow = [
        FindingId::RestoreSingleServer,
        FindingId::RestoreDirectoryNameMismatch,
        FindingId::RestoreLogStartUncovered,
    ]
    .map(|id| id.code().to_owned());
    let options = RestoreOptions {
        allow: &allow,
        ..RestoreOptions::new(backup, directory.path())
    };
    let prepared = restore::prepare(&options, &Bar::bytes("unpacking"));
    let (plan, committed) = prepared.map_err(fail)?.commit();
    committed.map_err(fail)?;
    if plan.refused_by.is_empty() {
        return Ok(directory);
    }
    let refusing = plan
        .findings
        .iter()
        .filter(|finding| plan.refused_by.contains(&finding.id));
    let reasons: Vec<String> = refusing
        .map(|finding| format!("{}: {}", finding.id, finding.message))
        .collect();
    let reasons = reasons.join("; ");
    let hint = format!(
        "for details, run `op-conductor-init backups verify {}`",
        path_word(backup)
    );
    let error = anyhow::anyhow!(
        "--state-dir: the backup {} cannot be restored: {reasons}",
        backup.display()
    );
    Err(Failure::refused(error).hint(hint))
}
