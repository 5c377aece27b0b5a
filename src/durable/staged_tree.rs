//! A tree of new files and directories that is not yet visible under its final name.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};

use rustix::fs::FileType;

use super::directory::Directory;
use super::disk::{Disk, EntryRef};
use super::error::Error;
use super::owner::Owners;

/// A directory tree under construction. All paths are relative to its top directory.
#[derive(Debug)]
pub(super) struct StagedTree {
    top: Directory,
    pub(super) owners: Owners,
    /// The paths that were created and not removed again.
    created: BTreeSet<PathBuf>,
}

impl StagedTree {
    pub(super) fn new(top: Directory, owners: Owners) -> StagedTree {
        StagedTree {
            top,
            owners,
            created: BTreeSet::new(),
        }
    }

    /// Returns the top directory of the tree.
    pub(super) fn top(&self) -> &Directory {
        &self.top
    }

    /// Creates a directory with the given mode, regardless of the umask.
    pub(super) fn create_dir(
        &mut self,
        disk: &mut Disk,
        path: &Path,
        mode: u32,
    ) -> Result<(), Error> {
        let (parent, name) = self.top.open_parent(path)?;
        let entry = EntryRef::new(&parent, name);
        let directory = disk.create_dir(entry)?;
        // The owner is set first, because changing it can clear mode bits.
        self.owners.assign(disk, entry, path, None)?;
        disk.set_mode_by_handle(&directory, entry, mode)?;
        self.created.insert(path.to_owned());
        Ok(())
    }

    /// Creates a file with the given content and mode, regardless of the umask.
    pub(super) fn write_file(
        &mut self,
        disk: &mut Disk,
        path: &Path,
        bytes: &[u8],
        mode: u32,
    ) -> Result<File, Error> {
        let (parent, name) = self.top.open_parent(path)?;
        let entry = EntryRef::new(&parent, name);
        let file = disk.write_new(entry, bytes)?;
        self.owners.assign(disk, entry, path, None)?;
        disk.set_mode_by_handle(&file, entry, mode)?;
        self.created.insert(path.to_owned());
        Ok(file)
    }

    /// Removes a file, or a directory with its content.
    pub(super) fn remove(&mut self, disk: &mut Disk, path: &Path) -> Result<(), Error> {
        let (parent, name) = self.top.open_parent(path)?;
        self.created.retain(|created| !created.starts_with(path));
        disk.remove_tree(EntryRef::new(&parent, name))
    }

    /// Assigns `owners` to everything that has been created.
    pub(super) fn reassign(&self, disk: &mut Disk, owners: &Owners) -> Result<(), Error> {
        for path in self.created.iter().rev() {
            let (parent, name) = self.top.open_parent(path)?;
            owners.assign(disk, EntryRef::new(&parent, name), path, None)?;
        }
        Ok(())
    }

    /// Returns the paths of all files and directories, children before their parents.
    pub(super) fn paths(&self) -> Result<Vec<PathBuf>, Error> {
        let mut paths = Vec::new();
        collect_paths(&self.top, Path::new(""), &mut paths)?;
        Ok(paths)
    }

    /// Syncs every file and directory in the tree, children before their parents.
    ///
    /// # Errors
    /// Fails with [`Error::Vanished`] if another program has removed something that was created.
    pub(super) fn sync(&self, disk: &mut Disk) -> Result<(), Error> {
        let paths = self.paths()?;
        disk.sync_paths(&self.top, &paths)?;
        disk.sync_directory(&self.top)?;

        let present: BTreeSet<PathBuf> = paths.into_iter().collect();
        if let Some(missing) = self.created.difference(&present).next() {
            return Err(Error::Vanished {
                path: self.top.path().join(missing),
            });
        }
        Ok(())
    }
}

/// Appends the paths of everything below `directory` to `paths`, children before their parents.
/// `prefix` is the path of `directory` in the tree.
fn collect_paths(
    directory: &Directory,
    prefix: &Path,
    paths: &mut Vec<PathBuf>,
) -> Result<(), Error> {
    for (name, file_type) in directory.entries()? {
        let path = prefix.join(&name);
        if file_type == FileType::Directory {
            collect_paths(&directory.child(&name)?, &path, paths)?;
        }
        // A symbolic link cannot be opened. It becomes durable with its directory.
        if file_type != FileType::Symlink {
            paths.push(path);
        }
    }
    Ok(())
}
