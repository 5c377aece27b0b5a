//! Creation of missing directories, like `mkdir -p`, in a way that can be reverted.

use std::ffi::OsString;
use std::io;
use std::path::{Component, Path, PathBuf};

use rustix::io::Errno;

use super::DIRECTORY_MODE;
use super::directory::Directory;
use super::disk::{Disk, EntryRef, Owner};
use super::error::{Error, IoError};
use super::owner::Owners;

/// The directories that were created to reach a path, outermost first.
#[derive(Debug, Default)]
pub(super) struct CreatedDirs(Vec<CreatedDir>);

#[derive(Debug)]
struct CreatedDir {
    parent: Directory,
    name: OsString,
}

impl CreatedDirs {
    /// Opens the directory `path`. Missing components are created for `owner`, and are recorded
    /// even if a later step fails.
    pub(super) fn open_or_create(
        &mut self,
        disk: &mut Disk,
        path: &Path,
        owner: Option<Owner>,
    ) -> Result<Directory, Error> {
        match Directory::open(path) {
            Ok(directory) => return Ok(directory),
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(open_error(path, error)),
        }

        // The existing prefix is opened in one step, because its ancestors may be unreadable.
        let components: Vec<Component<'_>> = path.components().collect();
        let (existing, missing) = components.split_at(count_existing(&components));
        let start: PathBuf = if existing.is_empty() {
            PathBuf::from(".")
        } else {
            existing.iter().collect()
        };
        let mut directory = Directory::open(&start).map_err(|error| open_error(path, error))?;

        for &component in missing {
            if let Component::Normal(name) = component
                && let Some(created) =
                    self.create_if_absent(disk, EntryRef::new(&directory, name), owner)?
            {
                directory = created;
            } else {
                directory = directory
                    .follow(component)
                    .map_err(|error| open_error(path, error.source))?;
            }
        }
        Ok(directory)
    }

    /// Creates and records one directory. Returns `None` if another process has created it first.
    fn create_if_absent(
        &mut self,
        disk: &mut Disk,
        entry: EntryRef<'_>,
        owner: Option<Owner>,
    ) -> Result<Option<Directory>, Error> {
        let directory = match disk.create_dir(entry) {
            Ok(directory) => directory,
            Err(error) if error.has_io_kind(io::ErrorKind::AlreadyExists) => return Ok(None),
            Err(error) => return Err(error),
        };
        self.0.push(CreatedDir {
            parent: entry.directory.try_clone()?,
            name: entry.name.to_owned(),
        });
        Owners::new(entry.directory, owner)?.assign(disk, entry, Path::new(entry.name), None)?;
        disk.set_mode(entry, DIRECTORY_MODE)?;
        Ok(Some(directory))
    }

    /// Makes the names of the directories durable. Otherwise a power failure could lose them,
    /// together with everything that was committed inside.
    pub(super) fn sync(&self, disk: &mut Disk) -> Result<(), Error> {
        for created in &self.0 {
            disk.sync_directory(&created.parent)?;
        }
        Ok(())
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Forgets the directories, so that [`CreatedDirs::remove`] leaves them in place.
    pub(super) fn keep(&mut self) {
        self.0.clear();
    }

    /// Removes those of the directories that are empty, innermost first.
    pub(super) fn remove(&self, disk: &mut Disk) {
        for created in self.0.iter().rev() {
            // The removal fails if another process has started to use the directory.
            let _ = disk.remove_dir(EntryRef::new(&created.parent, &created.name));
        }
    }
}

/// Returns the length of the longest proper prefix of `components` that exists.
fn count_existing(components: &[Component<'_>]) -> usize {
    for len in (1..components.len()).rev() {
        let prefix: PathBuf = components[..len].iter().collect();
        if prefix.symlink_metadata().is_ok() {
            return len;
        }
    }
    0
}

/// Returns the error for a failure to open `path`. If a component is not a directory, the error
/// names that component.
fn open_error(path: &Path, source: io::Error) -> Error {
    if Errno::from_io_error(&source) != Some(Errno::NOTDIR) {
        return IoError::new("opening", path, source).into();
    }
    let existing = path
        .ancestors()
        .find(|ancestor| ancestor.symlink_metadata().is_ok());
    Error::NotADirectory {
        path: existing.unwrap_or(path).to_owned(),
    }
}
