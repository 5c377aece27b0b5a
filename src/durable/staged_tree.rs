//! A tree of files and directories that is being made.

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};

use rustix::fs::FileType;

use super::directory::Directory;
use super::disk::{At, Disk, Owner};
use super::error::Error;

/// The directory below which all is made. All paths are relative to it.
#[derive(Debug)]
pub(super) struct NewTree {
    top: Directory,
    /// Owner of all of it, if not this user.
    owner: Option<Owner>,
    /// Paths of all that was made and not removed again.
    made: BTreeSet<PathBuf>,
}

impl NewTree {
    pub(super) fn new(top: Directory, owner: Option<Owner>) -> NewTree {
        NewTree {
            top,
            owner,
            made: BTreeSet::new(),
        }
    }

    pub(super) fn top(&self) -> &Directory {
        &self.top
    }

    /// Makes a directory, of exactly this mode.
    pub(super) fn create_dir(
        &mut self,
        disk: &mut Disk,
        path: &Path,
        mode: u32,
    ) -> Result<(), Error> {
        let (parent, name) = self.top.parent_of(path)?;
        let at = At::new(&parent, name);
        let made = disk.create_dir(at)?;
        // The owner first: changing it may clear bits of the mode.
        disk.set_owner(at, self.owner)?;
        disk.set_mode_of(&made, at, mode)?;
        self.made.insert(path.to_owned());
        Ok(())
    }

    /// Writes a file, of exactly this mode.
    pub(super) fn write_file(
        &mut self,
        disk: &mut Disk,
        path: &Path,
        bytes: &[u8],
        mode: u32,
    ) -> Result<File, Error> {
        let (parent, name) = self.top.parent_of(path)?;
        let at = At::new(&parent, name);
        let file = disk.write_new(at, bytes)?;
        disk.set_owner(at, self.owner)?;
        disk.set_mode_of(&file, at, mode)?;
        self.made.insert(path.to_owned());
        Ok(file)
    }

    /// Removes something with all that is in it.
    pub(super) fn remove(&mut self, disk: &mut Disk, path: &Path) -> Result<(), Error> {
        let (parent, name) = self.top.parent_of(path)?;
        self.made.retain(|made| !made.starts_with(path));
        disk.remove_tree(At::new(&parent, name))
    }

    /// Makes all of it durable.
    ///
    /// # Errors
    /// [`Error::Vanished`] when something that was made isn't there any more, whoever removed it.
    pub(super) fn sync(&self, disk: &mut Disk) -> Result<(), Error> {
        let mut paths = Vec::new();
        list(&self.top, Path::new(""), &mut paths)?;
        disk.sync_all(&self.top, &paths)?;
        disk.sync_directory(&self.top)?;
        let there: BTreeSet<PathBuf> = paths.into_iter().collect();
        match self.made.difference(&there).next() {
            Some(path) => Err(Error::Vanished {
                path: self.top.path().join(path),
            }),
            None => Ok(()),
        }
    }
}

/// Adds the paths of the files and directories below `directory`, which is at `path` itself.
fn list(directory: &Directory, path: &Path, paths: &mut Vec<PathBuf>) -> Result<(), Error> {
    for (name, kind) in directory.entries()? {
        let path = path.join(&name);
        if kind == FileType::Directory {
            list(&directory.child(&name)?, &path, paths)?;
        }
        // A symbolic link cannot be opened. It becomes durable with its directory.
        if kind != FileType::Symlink {
            paths.push(path);
        }
    }
    Ok(())
}
