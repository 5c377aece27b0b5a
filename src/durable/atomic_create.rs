//! Atomic creation and removal of a single file or directory, such as a backup.
//!
//! Nothing is replaced, so no journal is needed. The new entry is built in a hidden stage and gets
//! its name by one rename, after it is durable. A crash leaves the complete entry or no entry, and
//! possibly an abandoned stage, which the next process removes.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};

use rustix::fs::FileType;
use rustix::process::geteuid;

use super::create_dirs::CreatedDirs;
use super::creator_process::{CreatorProcess, STAGING_IDLE_TIMEOUT, may_be_in_use};
use super::directory::{Directory, is_directory};
use super::disk::{Disk, EntryRef};
use super::error::{Error, IoError};
use super::flock::{Flock, LockKind, try_flock};
use super::names::has_prefix;
use super::owner::Owners;
use super::staged_tree::StagedTree;

/// The prefix of the name of a hidden stage.
const HIDDEN_PREFIX: &str = ".op-conductor-init~new-";
/// The maximum number of retries if other processes remove the directories that we have created.
const MAX_RETRIES: u32 = 100;

/// A new file or directory under construction.
///
/// Paths are relative to [`AtomicCreate::path`]. Dropping this value without calling
/// [`AtomicCreate::publish`] leaves nothing behind.
#[derive(Debug)]
pub(crate) struct AtomicCreate {
    /// The directory in which the new entry will appear.
    destination: Directory,
    /// The hidden stage. It is locked, so that other processes do not treat it as abandoned.
    /// Processes that cannot see the lock leave it alone as long as it keeps changing.
    stage: StagedTree,
    /// The directories that were created to reach `destination`.
    created_dirs: CreatedDirs,
    disk: Disk,
}

impl AtomicCreate {
    /// Creates `destination` if it is missing, removes abandoned stages from it, and creates a new
    /// stage in it. Modes are set only where that is possible, because a backup's manifest has them.
    pub(crate) fn begin(destination: &Path) -> Result<AtomicCreate, Error> {
        AtomicCreate::begin_with_disk(Disk::with_optional_modes(), destination)
    }

    /// Begins like [`AtomicCreate::begin`], and makes all changes through `disk`.
    pub(super) fn begin_with_disk(mut disk: Disk, path: &Path) -> Result<AtomicCreate, Error> {
        let mut created_dirs = CreatedDirs::default();
        let mut retry_count = 0;
        loop {
            match prepare_destination(&mut disk, path, &mut created_dirs) {
                Ok((destination, stage)) => {
                    let stage = StagedTree::new(stage, Owners::default());
                    return Ok(AtomicCreate {
                        destination,
                        stage,
                        created_dirs,
                        disk,
                    });
                }
                // Another process has created the directory, failed, and removed it again.
                Err(error)
                    if error.has_io_kind(io::ErrorKind::NotFound) && retry_count < MAX_RETRIES =>
                {
                    retry_count += 1;
                }
                Err(error) => {
                    created_dirs.remove(&mut disk);
                    return Err(error);
                }
            }
        }
    }

    /// Returns the path of the stage. Any entry directly inside it can be published.
    pub(crate) fn path(&self) -> &Path {
        self.stage.top().path()
    }

    /// Creates a directory with the given mode, regardless of the umask.
    pub(crate) fn create_dir(&mut self, path: impl AsRef<Path>, mode: u32) -> Result<(), Error> {
        self.stage.create_dir(&mut self.disk, path.as_ref(), mode)
    }

    /// Creates an empty file with the given mode, for the caller to write.
    pub(crate) fn create_file(&mut self, path: impl AsRef<Path>, mode: u32) -> Result<File, Error> {
        self.stage
            .write_file(&mut self.disk, path.as_ref(), &[], mode)
    }

    /// Creates a file with the given content and mode.
    pub(crate) fn write_file(
        &mut self,
        path: impl AsRef<Path>,
        bytes: &[u8],
        mode: u32,
    ) -> Result<(), Error> {
        self.stage
            .write_file(&mut self.disk, path.as_ref(), bytes, mode)?;
        Ok(())
    }

    /// Removes a file, or a directory with its content, from the stage.
    pub(crate) fn remove(&mut self, path: impl AsRef<Path>) -> Result<(), Error> {
        self.stage.remove(&mut self.disk, path.as_ref())
    }

    /// Gives the content of the stage to the owner of the destination, if that user owns all the
    /// files that were copied. Otherwise root could disclose a file that the user may not read.
    pub(crate) fn inherit_owner(
        &mut self,
        mut source_uids: impl Iterator<Item = u32>,
    ) -> Result<(), Error> {
        let destination_uid = self.destination.stat()?.st_uid;
        if source_uids.all(|uid| uid == destination_uid) {
            let owners = Owners::new(&self.destination, None)?;
            self.stage.reassign(&mut self.disk, &owners)?;
        }
        Ok(())
    }

    /// Syncs the stage, and moves its entry `staged_name` to the first of `candidate_names` that is
    /// free in the destination. Returns the final path.
    pub(crate) fn publish(
        mut self,
        staged_name: &str,
        candidate_names: impl IntoIterator<Item = String>,
    ) -> Result<PathBuf, Error> {
        // The content must be durable before the name is, or a crash could expose a partial entry.
        self.stage.sync(&mut self.disk)?;
        self.created_dirs.sync(&mut self.disk)?;

        let staged = EntryRef::new(self.stage.top(), staged_name);
        for name in candidate_names {
            let target = EntryRef::new(&self.destination, &name);
            match self.disk.rename_no_replace(staged, target) {
                Ok(()) => {
                    self.created_dirs.keep();
                    self.disk.sync_directory(&self.destination)?;
                    return Ok(target.path());
                }
                Err(error) if error.has_io_kind(io::ErrorKind::AlreadyExists) => {}
                Err(error) => return Err(error),
            }
        }
        Err(IoError::new(
            "naming",
            &staged.path(),
            io::ErrorKind::AlreadyExists.into(),
        )
        .into())
    }

    /// Returns the names of the stages that killed processes left in `directory`.
    pub(crate) fn list_abandoned(directory: &Path) -> Result<Vec<String>, Error> {
        let stages = lock_abandoned_stages(&open_directory(directory)?, HIDDEN_PREFIX)?;
        Ok(stages
            .into_iter()
            .map(|stage| stage.name.to_string_lossy().into_owned())
            .collect())
    }

    /// Removes the stages that killed processes left in `directory`, and returns their names.
    pub(crate) fn remove_abandoned(directory: &Path) -> Result<Vec<String>, Error> {
        remove_abandoned_stages(
            &mut Disk::default(),
            &open_directory(directory)?,
            HIDDEN_PREFIX,
        )
    }

    /// Removes the entry `name` from `directory` atomically. A crash leaves either the complete
    /// entry, or a hidden remainder that counts as an abandoned stage. After an error, the entry has
    /// its name again unless a part of it was deleted.
    pub(crate) fn remove_published(directory: &Path, name: &str) -> Result<(), Error> {
        let mut disk = Disk::default();
        let parent = open_directory(directory)?;
        let entry = EntryRef::new(&parent, name);
        if !parent.lstat(name)?.is_some_and(|stat| is_directory(&stat)) {
            disk.remove_file(entry)?;
            return disk.sync_directory(&parent);
        }

        // The lock keeps other processes from treating the hidden directory as abandoned.
        let locked = parent.child(name)?;
        try_flock(&locked, LockKind::Exclusive)
            .map_err(IoError::context("locking", locked.path()))?;

        // The entry is renamed in place, because a full disk has no space for a new stage.
        let hidden_name = format!("{HIDDEN_PREFIX}{name}");
        let hidden = EntryRef::new(&parent, &hidden_name);
        disk.rename_no_replace(entry, hidden)?;
        let mut removed_count = 0;
        let result = disk
            .sync_directory(&parent)
            .and_then(|()| disk.remove_tree_counting(hidden, &mut removed_count));
        if result.is_err() && removed_count == 0 {
            // If this fails too, the entry is a remainder, which the next run reports.
            let _ = disk
                .rename_no_replace(hidden, entry)
                .and_then(|()| disk.sync_directory(&parent));
        }
        result
    }

    /// Returns the names of the hidden remainders that [`Self::remove_published`] has left of entries
    /// whose names begin with `prefix`, whoever owns them.
    pub(crate) fn list_remainders(directory: &Path, prefix: &str) -> Result<Vec<String>, Error> {
        let hidden_prefix = format!("{HIDDEN_PREFIX}{prefix}");
        let mut names = Vec::new();
        for (name, file_type) in open_directory(directory)?.entries()? {
            if file_type == FileType::Directory && has_prefix(&name, &hidden_prefix) {
                names.push(name.to_string_lossy().into_owned());
            }
        }
        Ok(names)
    }

    /// Removes one of [`Self::list_remainders`]. Another process may be removing it too, so a file
    /// that disappears is no error.
    pub(crate) fn remove_remainder(directory: &Path, name: &str) -> Result<(), Error> {
        let parent = open_directory(directory)?;
        match Disk::default().remove_tree(EntryRef::new(&parent, name)) {
            Err(error)
                if error.has_io_kind(io::ErrorKind::NotFound)
                    || error.has_io_kind(io::ErrorKind::StaleNetworkFileHandle) =>
            {
                Ok(())
            }
            result => result,
        }
    }
}

impl Drop for AtomicCreate {
    fn drop(&mut self) {
        // A failure is ignored, because the next process removes what is left.
        let _ = self
            .disk
            .remove_tree(EntryRef::new(&self.destination, self.stage.top().name()));
        self.created_dirs.remove(&mut self.disk);
    }
}

fn open_directory(path: &Path) -> Result<Directory, IoError> {
    Directory::open(path).map_err(IoError::context("opening", path))
}

/// Opens or creates the destination and cleans it up. Returns it together with a new stage.
fn prepare_destination(
    disk: &mut Disk,
    path: &Path,
    created_dirs: &mut CreatedDirs,
) -> Result<(Directory, Directory), Error> {
    let destination = created_dirs.open_or_create(disk, path, None)?;
    remove_abandoned_stages(disk, &destination, HIDDEN_PREFIX)?;
    let stage = create_locked_stage(disk, &destination)?;
    Ok((destination, stage))
}

/// Creates a stage and locks it. Between those two steps, another process may treat the stage as
/// abandoned and remove it. In that case a new stage is created.
fn create_locked_stage(disk: &mut Disk, destination: &Directory) -> Result<Directory, Error> {
    for _ in 0..MAX_RETRIES {
        let stage = match disk.create_temp_dir(destination, HIDDEN_PREFIX, 0o700) {
            Ok(stage) => stage,
            Err(error) if error.has_io_kind(io::ErrorKind::NotFound) && destination.is_linked() => {
                continue;
            }
            Err(error) => return Err(error),
        };
        let is_locked = try_flock(&stage, LockKind::Exclusive)
            .map_err(IoError::context("locking", stage.path()))?;
        if is_locked && destination.contains(stage.name()).unwrap_or(false) {
            return Ok(stage);
        }
    }
    Err(Error::Changed {
        path: destination.path().to_owned(),
    })
}

/// A stage whose creator has exited, locked by the current process.
struct AbandonedStage {
    name: OsString,
    _lock: Flock<Directory>,
}

/// Finds and locks the abandoned stages in `directory`. Stages of other users are ignored.
fn lock_abandoned_stages(
    directory: &Directory,
    prefix: &str,
) -> Result<Vec<AbandonedStage>, Error> {
    let current = CreatorProcess::current(directory)
        .map_err(IoError::context("reading", directory.path()))?;
    let mut abandoned = Vec::new();
    for (name, file_type) in directory.entries()? {
        if file_type != FileType::Directory || !has_prefix(&name, prefix) {
            continue;
        }
        // A stage that cannot be inspected is skipped, because another process may have removed it.
        let Ok(stage) = directory.child(&name) else {
            continue;
        };
        let is_ours = stage
            .stat()
            .is_ok_and(|stat| stat.st_uid == geteuid().as_raw());
        let is_locked_by_us = is_ours && try_flock(&stage, LockKind::Exclusive).unwrap_or(false);
        if is_locked_by_us && !may_be_in_use(&stage, &current, STAGING_IDLE_TIMEOUT).unwrap_or(true)
        {
            abandoned.push(AbandonedStage {
                name,
                _lock: Flock(stage),
            });
        }
    }
    Ok(abandoned)
}

/// Removes the abandoned stages in `directory`. Returns the names of those that could be removed.
pub(super) fn remove_abandoned_stages(
    disk: &mut Disk,
    directory: &Directory,
    prefix: &str,
) -> Result<Vec<String>, Error> {
    let mut removed = Vec::new();
    for stage in lock_abandoned_stages(directory, prefix)? {
        if disk
            .remove_tree(EntryRef::new(directory, &stage.name))
            .is_ok()
        {
            removed.push(stage.name.to_string_lossy().into_owned());
        }
    }
    Ok(removed)
}
