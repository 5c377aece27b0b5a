//! Where a new backup goes, and in which format.

use std::path::{Path, PathBuf};

use super::archive::EXTENSION;
use super::error::Error;
use super::open::BackupFormat;
use crate::durable::{Presence, parent, presence};

/// The last extensions of the archive formats that `backup` does not write.
const OTHER_EXTENSIONS: [&str; 10] = [
    "7z", "bz2", "gz", "tar", "tgz", "tzst", "xz", "zip", "zst", "zstd",
];

/// The options of [`backup`](super::backup()). A [`BackupFormat`] converts into options
/// for one state directory.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct BackupOptions<'a> {
    /// How the backup is stored.
    pub format: BackupFormat,
    /// Further state directories, whose servers go into the same backup.
    pub other_state_dirs: &'a [PathBuf],
    /// The file name that the user chose. By default, a backup is named after its time.
    pub(super) name: Option<&'a str>,
}

impl From<BackupFormat> for BackupOptions<'_> {
    fn from(format: BackupFormat) -> Self {
        BackupOptions {
            format,
            other_state_dirs: &[],
            name: None,
        }
    }
}

/// The place and the format of a new backup.
#[derive(Debug, Clone, Copy)]
pub(crate) struct BackupDestination<'a> {
    pub(crate) directory: &'a Path,
    /// The file name that the user chose. By default, a backup is named after its time.
    pub(super) name: Option<&'a str>,
    pub(super) format: BackupFormat,
}

impl<'a> BackupDestination<'a> {
    fn in_directory(directory: &'a Path, format: BackupFormat) -> BackupDestination<'a> {
        BackupDestination {
            directory,
            name: None,
            format,
        }
    }

    /// Returns the options for a backup with this name and format.
    pub(crate) fn to_options(self, other_state_dirs: &'a [PathBuf]) -> BackupOptions<'a> {
        BackupOptions {
            format: self.format,
            other_state_dirs,
            name: self.name,
        }
    }

    /// Returns whether the user has named a directory like an archive of another format, and so
    /// probably expects a file.
    pub(crate) fn is_named_like_other_archive(&self) -> bool {
        let extension = self.directory.extension().unwrap_or_default();
        self.name.is_none()
            && !self.directory.to_string_lossy().ends_with(EXTENSION)
            && OTHER_EXTENSIONS
                .iter()
                .any(|other| extension.eq_ignore_ascii_case(other))
    }

    /// Interprets a path that a user gave. If it ends in `.tar.zst` and is no directory, it names the
    /// archive itself. Otherwise it is the directory for a backup in `format`.
    ///
    /// # Errors
    /// Fails if the archive exists.
    pub(crate) fn resolve(
        path: &'a Path,
        format: BackupFormat,
    ) -> Result<BackupDestination<'a>, Error> {
        if !path.to_string_lossy().ends_with(EXTENSION) {
            return Ok(BackupDestination::in_directory(path, format));
        }
        match presence(path)? {
            Presence::Directory => Ok(BackupDestination::in_directory(path, format)),
            Presence::File | Presence::Other => Err(Error::Exists {
                path: path.to_owned(),
            }),
            Presence::Absent => {
                let Some(name) = path.file_name().and_then(|name| name.to_str()) else {
                    return Err(Error::Name {
                        path: path.to_owned(),
                    });
                };
                Ok(BackupDestination {
                    directory: parent(path),
                    name: Some(name),
                    format: BackupFormat::Archive,
                })
            }
        }
    }
}
