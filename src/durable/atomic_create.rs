//! Something new in a directory, which replaces nothing: made out of sight, and there by one rename
//! when it is complete.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::FileType;
use rustix::process::geteuid;

use super::directory::Directory;
use super::disk::{At, Disk, is_directory};
use super::error::{Error, IoError};
use super::lock_file::{Flock, LockKind, try_flock};
use super::root::{Created, make_directories, remove_directories};
use super::stage_creator::{COPYING, Maker, may_be_at_work};
use super::staged_tree::NewTree;

/// Prefix of the name of the temporary directory.
const PREFIX: &str = ".op-conductor-init~new-";
/// Attempts to begin while others begin and end in the same directory.
const TRIES: u32 = 100;

/// A new file or directory. Dropped without [`Publication::publish`], it leaves nothing behind.
#[derive(Debug)]
pub(crate) struct Publication {
    directory: Directory,
    /// Directory in which it is made. The lock is on it, for those whom that reaches; others leave
    /// it alone while it changes.
    stage: NewTree,
    /// Directories that were made to reach `directory`, outermost first.
    created: Vec<Created>,
    disk: Disk,
}

impl Publication {
    /// Begins in `directory`, which is made where it is missing. What a process left there that
    /// didn't come to its end is removed.
    pub(crate) fn begin(directory: &Path) -> Result<Publication, Error> {
        Publication::begin_on(Disk::default(), directory)
    }

    pub(super) fn begin_on(mut disk: Disk, directory: &Path) -> Result<Publication, Error> {
        let mut created = Vec::new();
        let mut begin = || {
            let directory = make_directories(&mut disk, directory, None, &mut created)?;
            remove_left_over(&mut disk, &directory)?;
            let stage = make_stage(&mut disk, &directory)?;
            Ok((directory, stage))
        };
        let mut begun = begin();
        for _ in 0..TRIES {
            // Who made the directory, and then failed, has removed it again.
            match &begun {
                Err(error) if is_not_found(error) => begun = begin(),
                _ => break,
            }
        }
        let (directory, stage) = begun.inspect_err(|_| remove_directories(&mut disk, &created))?;
        Ok(Publication {
            directory,
            stage: NewTree::new(stage, None),
            created,
            disk,
        })
    }

    /// Path at which it is being made: whatever has a name in there can be published.
    pub(crate) fn path(&self) -> &Path {
        self.stage.top().path()
    }

    /// Makes a directory, of exactly this mode. `path` is relative to [`Publication::path`].
    pub(crate) fn create_dir(&mut self, path: impl AsRef<Path>, mode: u32) -> Result<(), Error> {
        self.stage.create_dir(&mut self.disk, path.as_ref(), mode)
    }

    /// Makes a file for the caller to write, of exactly this mode. As for `path`, see
    /// [`Publication::create_dir`].
    pub(crate) fn create_file(&mut self, path: impl AsRef<Path>, mode: u32) -> Result<File, Error> {
        self.stage
            .write_file(&mut self.disk, path.as_ref(), &[], mode)
    }

    /// Writes a file, of exactly this mode. As for `path`, see [`Publication::create_dir`].
    pub(crate) fn write_file(
        &mut self,
        path: impl AsRef<Path>,
        bytes: &[u8],
        mode: u32,
    ) -> Result<(), Error> {
        self.stage
            .write_file(&mut self.disk, path.as_ref(), bytes, mode)
            .map(drop)
    }

    /// Removes a directory with all that is in it.
    pub(crate) fn remove(&mut self, path: impl AsRef<Path>) -> Result<(), Error> {
        self.stage.remove(&mut self.disk, path.as_ref())
    }

    /// Removes a file.
    pub(crate) fn remove_file(&mut self, path: impl AsRef<Path>) -> Result<(), Error> {
        self.stage.remove(&mut self.disk, path.as_ref())
    }

    /// Makes all durable, and renames what is called `made` to the first of the `names` that is
    /// free.
    pub(crate) fn publish(
        mut self,
        made: &str,
        names: impl IntoIterator<Item = String>,
    ) -> Result<PathBuf, Error> {
        self.stage.sync(&mut self.disk)?;
        for (parent, _) in &self.created {
            self.disk.sync_directory(parent)?;
        }
        let made = At::new(self.stage.top(), made);
        for name in names {
            let place = At::new(&self.directory, &name);
            match self.disk.rename_new(made, place) {
                Err(Error::Io(IoError { source, .. }))
                    if source.kind() == io::ErrorKind::AlreadyExists => {}
                renamed => {
                    renamed?;
                    self.created.clear();
                    self.disk.sync_directory(&self.directory)?;
                    return Ok(place.path());
                }
            }
        }
        Err(Error::Io(IoError {
            doing: "naming",
            path: made.path(),
            source: io::ErrorKind::AlreadyExists.into(),
        }))
    }

    /// Names of what calls that were killed left in `directory`.
    pub(crate) fn left_over(directory: &Path) -> Result<Vec<String>, Error> {
        let found = left_over(&open(directory)?)?;
        Ok(found
            .into_iter()
            .map(|(name, _)| name.to_string_lossy().into_owned())
            .collect())
    }

    /// Removes what calls that were killed left in `directory`; its names.
    pub(crate) fn remove_left_over(directory: &Path) -> Result<Vec<String>, Error> {
        remove_left_over(&mut Disk::default(), &open(directory)?)
    }

    /// Removes an entry of `directory`: it is gone at once, and whole until then.
    pub(crate) fn retire(directory: &Path, name: &str) -> Result<(), Error> {
        let (mut disk, directory) = (Disk::default(), open(directory)?);
        let entry = At::new(&directory, name);
        if !directory
            .look_at(name)?
            .is_some_and(|stat| is_directory(&stat))
        {
            disk.remove_file(entry)?;
            return disk.sync_directory(&directory);
        }
        // Renamed in its place, because a full disk has no room for a directory to move it to. The
        // lock says that it isn't left over.
        let old = directory.child(name)?;
        try_flock(&old, LockKind::Exclusive).map_err(IoError::when("locking", old.path()))?;
        let hidden = format!("{PREFIX}{name}");
        disk.rename_new(entry, At::new(&directory, &hidden))?;
        disk.sync_directory(&directory)?;
        disk.remove_tree(At::new(&directory, &hidden))
    }
}

impl Drop for Publication {
    fn drop(&mut self) {
        // The error that led here matters more; what is left is removed by the next call.
        let _ = self
            .disk
            .remove_tree(At::new(&self.directory, self.stage.top().name()));
        remove_directories(&mut self.disk, &self.created);
    }
}

fn open(directory: &Path) -> Result<Directory, Error> {
    Ok(Directory::open(directory).map_err(IoError::when("opening", directory))?)
}

fn is_not_found(error: &Error) -> bool {
    matches!(error, Error::Io(error) if error.is_not_found())
}

/// Makes a directory and locks it. Another process may take it for left over in between, and remove
/// it.
fn make_stage(disk: &mut Disk, directory: &Directory) -> Result<Directory, Error> {
    for _ in 0..TRIES {
        let stage = match disk.create_temp_dir(directory, PREFIX) {
            Err(error) if is_not_found(&error) && directory.is_named() => continue,
            stage => stage?,
        };
        let is_locked = try_flock(&stage, LockKind::Exclusive)
            .map_err(IoError::when("locking", stage.path()))?;
        if is_locked && directory.look_at(stage.name()).is_ok_and(|it| it.is_some()) {
            return Ok(stage);
        }
    }
    Err(Error::Changed {
        path: directory.path().to_owned(),
    })
}

/// Stages whose calls have ended, with their locks. Another user's isn't ours to remove.
fn left_over(directory: &Directory) -> Result<Vec<(OsString, Flock<Directory>)>, Error> {
    let here = Maker::here(directory).map_err(IoError::when("reading", directory.path()))?;
    let mut found = Vec::new();
    for (name, kind) in directory.entries()? {
        if kind != FileType::Directory || !name.as_encoded_bytes().starts_with(PREFIX.as_bytes()) {
            continue;
        }
        let Ok(stage) = directory.child(&name) else {
            continue;
        };
        let is_ours = stage
            .metadata()
            .is_ok_and(|stat| stat.st_uid == geteuid().as_raw());
        let is_free = is_ours && try_flock(&stage, LockKind::Exclusive).unwrap_or(false);
        // What can't be looked at any more was removed by another call.
        if is_free && !may_be_at_work(&stage, &here, COPYING).unwrap_or(true) {
            found.push((name, Flock(stage)));
        }
    }
    Ok(found)
}

/// Removes abandoned stages, as far as they can be removed; returns their names.
fn remove_left_over(disk: &mut Disk, directory: &Directory) -> Result<Vec<String>, Error> {
    let mut removed = Vec::new();
    for (name, _lock) in left_over(directory)? {
        if disk.remove_tree(At::new(directory, &name)).is_ok() {
            removed.push(name.to_string_lossy().into_owned());
        }
    }
    Ok(removed)
}
