//! Where a new backup goes, and in which format.

use std::path::Path;

use super::archive::EXTENSION;
use super::error::Error;
use super::open::BackupFormat;
use crate::durable::{Presence, parent, presence};

/// The place and the format of a new backup.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Destination<'a> {
    pub(crate) directory: &'a Path,
    /// The file name that the user chose. By default, a backup is named after its time.
    pub(super) name: Option<&'a str>,
    pub(super) format: BackupFormat,
}

impl<'a> Destination<'a> {
    pub(super) fn in_directory(directory: &'a Path, format: BackupFormat) -> Destination<'a> {
        Destination {
            directory,
            name: None,
            format,
        }
    }

    /// Interprets a path that a user gave. If it ends in `.tar.zst` and is no directory, it names the
    /// archive itself. Otherwise it is the directory for a backup in `format`.
    ///
    /// # Errors
    /// Fails if the archive exists.
    pub(crate) fn resolve(path: &'a Path, format: BackupFormat) -> Result<Destination<'a>, Error> {
        if !path.to_string_lossy().ends_with(EXTENSION) {
            return Ok(Destination::in_directory(path, format));
        }
        match presence(path)? {
            Presence::Directory => Ok(Destination::in_directory(path, format)),
            Presence::File | Presence::Other => Err(Error::Exists {
                path: path.to_owned(),
            }),
            Presence::Absent => {
                let Some(name) = path.file_name().and_then(|name| name.to_str()) else {
                    return Err(Error::Name {
                        path: path.to_owned(),
                    });
                };
                Ok(Destination {
                    directory: parent(path),
                    name: Some(name),
                    format: BackupFormat::Archive,
                })
            }
        }
    }
}
