//! Builds new entries in a staging directory and swaps them in.

use std::fs::{File, Metadata};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::directory::Directory;
use super::disk::{At, Disk, Owner};
use super::error::{Error, IoError};
use super::identity::Identity;
use super::journal::{Entry, JOURNAL, Journal, REPLACED_PREFIX, STAGE_PREFIX, is_one_name};
use super::new_tree::NewTree;
use super::replaceable::check_itself;
use super::swap::{Settled, Swap};
use super::{Moved, ROOT_MODE, Recovery, Root, utc_now};

/// New entries of the output directory. Dropped without [`Staging::commit`], it leaves nothing behind.
#[derive(Debug)]
pub struct Staging {
    root: Root,
    stage: Directory,
    /// The new entries.
    new: NewTree,
    /// Names of directories of the output directory that stay, and in which entries are replaced.
    staying: Vec<String>,
    /// Names of the entries, and the inode of what was in their place when they were begun.
    entries: Vec<(String, Option<u64>)>,
    /// After the commit point the stage is the journal's, and no more ours to remove.
    decided: bool,
}

/// Outcome of a commit.
#[derive(Debug)]
#[non_exhaustive]
pub struct Committed {
    /// Directory that has the entries from before, if there were any.
    pub replaced: Option<PathBuf>,
    /// Replacements that earlier calls had left unfinished; they were settled first.
    pub recovered: Vec<Recovery>,
}

impl Staging {
    pub(super) fn begin(mut root: Root) -> Result<Staging, Error> {
        let stage = root.disk.create_temp_dir(&root.directory, STAGE_PREFIX)?;
        let made = root.disk.create_dir(At::new(&stage, "new"));
        let made = made.and_then(|new| root.disk.set_mode(At::new(&stage, "new"), ROOT_MODE).map(|()| new));
        // The error that led here matters more; what is left is removed by the next command.
        let new = made.inspect_err(|_| _ = root.disk.remove_tree(At::new(&root.directory, stage.name())))?;
        let new = NewTree::new(new, root.owner);
        Ok(Staging { root, stage, new, staying: Vec::new(), entries: Vec::new(), decided: false })
    }

    /// The output directory.
    pub fn root(&self) -> &Root {
        &self.root
    }

    /// From now on the directory `name` of the output directory stays, and entries in it are replaced: paths that begin
    /// with `name` name these.
    ///
    /// # Errors
    /// [`Error::Symlink`] and [`Error::MountPoint`] for what can't hold entries of the same replacement.
    pub(crate) fn replace_within(&mut self, name: &str) -> Result<(), Error> {
        check_itself(&self.root.directory, name.as_ref())?;
        let at = At::new(self.new.top(), name);
        let made = self.root.disk.create_dir(at)?;
        self.root.disk.set_mode_of(&made, at, ROOT_MODE)?;
        self.staying.push(name.to_owned());
        Ok(())
    }

    /// Makes a directory, of exactly this mode.
    ///
    /// `path` is relative to the output directory; its first part is the entry that will be replaced.
    pub fn create_dir(&mut self, path: impl AsRef<Path>, mode: u32) -> Result<(), Error> {
        self.enter(path.as_ref())?;
        self.new.create_dir(&mut self.root.disk, path.as_ref(), mode)
    }

    /// Writes a file, of exactly this mode. As for `path`, see [`Staging::create_dir`].
    pub fn write_file(&mut self, path: impl AsRef<Path>, bytes: &[u8], mode: u32) -> Result<(), Error> {
        self.enter(path.as_ref())?;
        self.new.write_file(&mut self.root.disk, path.as_ref(), bytes, mode).map(drop)
    }

    /// Makes a file that the caller writes, and whose mode and owner it sets at the end. As for `path`, see
    /// [`Staging::create_dir`].
    pub fn create_file(&mut self, path: impl AsRef<Path>) -> Result<File, Error> {
        self.enter(path.as_ref())?;
        let (directory, name) = self.new.top().parent_of(path.as_ref())?;
        self.root.disk.write_new(At::new(&directory, name), &[])
    }

    /// Path at which an entry of the output directory is staged: what is there may be read until the commit.
    pub fn staged(&self, path: impl AsRef<Path>) -> PathBuf {
        self.new.top().path().join(path)
    }

    /// As [`Staging::staged`], by the handle where the system has a path for that: what is written there is written to the
    /// stage, even if somebody renames the directory.
    pub fn held(&self, path: impl AsRef<Path>) -> PathBuf {
        // proc(5) /proc/pid/fd: the link leads to the directory itself.
        let by_handle = PathBuf::from(format!("/proc/self/fd/{}", self.new.top().as_fd().as_raw_fd()));
        let is_there = by_handle
            .metadata()
            .is_ok_and(|metadata| self.new.top().id().is_ok_and(|id| id == (metadata.dev(), metadata.ino())));
        if is_there { by_handle.join(path) } else { self.staged(path) }
    }

    /// Sets exactly this mode, and the owner of all that is staged.
    pub fn set_mode(&mut self, path: impl AsRef<Path>, mode: u32) -> Result<(), Error> {
        self.set_attributes(path, mode, None)
    }

    /// Sets exactly this mode, and the owner of all that is staged, or else `owner`.
    pub(crate) fn set_attributes(
        &mut self,
        path: impl AsRef<Path>,
        mode: u32,
        owner: Option<Owner>,
    ) -> Result<(), Error> {
        self.change_attributes(path.as_ref(), mode, self.root.owner.or(owner))
    }

    /// Sets the mode and the owner of what is replaced.
    pub(crate) fn copy_attributes(&mut self, path: impl AsRef<Path>, like: &Metadata) -> Result<(), Error> {
        self.change_attributes(path.as_ref(), like.mode(), Some(Owner { uid: like.uid(), gid: like.gid() }))
    }

    /// Sets the owner where it is another, and the mode: not everybody may set what is so already.
    fn change_attributes(&mut self, path: &Path, mode: u32, owner: Option<Owner>) -> Result<(), Error> {
        self.enter(path)?;
        let (directory, name) = self.new.top().parent_of(path)?;
        let now = directory.look_at(name)?.map(|it| Owner { uid: it.st_uid, gid: it.st_gid });
        // The owner first: changing it may clear bits of the mode.
        self.root.disk.set_owner(At::new(&directory, name), owner.filter(|owner| now != Some(*owner)))?;
        self.root.disk.set_mode(At::new(&directory, name), mode)
    }

    /// Makes everything durable, settles what was interrupted, decides, and swaps the entries in.
    ///
    /// Before anything is moved `hold` is called: it locks the stores in what will move, or returns an error, and then
    /// nothing is decided. What it locks must stay locked until this returns.
    pub fn commit<E: From<Error>>(mut self, hold: &mut dyn FnMut(Moved<'_>) -> Result<(), E>) -> Result<Committed, E> {
        self.make_durable()?;
        let recovered = self.root.settle(hold)?;
        hold(Moved::Entries)?;
        let journal = self.decide()?;
        let swap = Swap::new(&self.root.directory, &self.stage, &journal);
        let settled = swap.settle(&mut self.root.disk);
        if let Ok(Settled { undone: Some(cause), .. }) = settled {
            return Err(Error::Undone { cause: Box::new(cause) }.into());
        }
        self.root.created.clear();
        Ok(Committed { replaced: settled?.replaced, recovered })
    }

    /// Makes the first part of a path one of the entries, or the second in a directory that stays.
    fn enter(&mut self, path: &Path) -> Result<(), Error> {
        let parts: Option<Vec<&str>> =
            path.components().map(|part| part.as_os_str().to_str().filter(|part| is_one_name(part))).collect();
        let parts = parts.unwrap_or_default();
        let entry = match parts.as_slice() {
            [] => return Err(IoError::when("staging", path)(std::io::ErrorKind::InvalidInput.into()).into()),
            [first, second, ..] if self.staying.iter().any(|name| name == first) => format!("{first}/{second}"),
            [first, ..] => (*first).to_owned(),
        };
        if !self.entries.iter().rev().any(|(known, _)| *known == entry) {
            let old = self.root.inode_after(&entry)?;
            self.entries.push((entry, old));
        }
        Ok(())
    }

    fn make_durable(&mut self) -> Result<(), Error> {
        self.new.sync(&mut self.root.disk)?;
        self.root.disk.sync_directory(&self.stage)?;
        self.root.disk.sync_directory(&self.root.directory)?;
        for (parent, _) in &self.root.created {
            self.root.disk.sync_directory(parent)?;
        }
        Ok(())
    }

    /// The way to the commit point.
    fn decide(&mut self) -> Result<Journal, Error> {
        let journal = Journal::new(replaced_name(), self.journal_entries()?);
        let synced = write_journal(&mut self.root.disk, &self.stage, &journal);
        if let Err(error) = synced {
            // Not surely durable, so it must not stay decided, either.
            if self.stage.look_at(JOURNAL).is_ok_and(|stat| stat.is_some()) {
                self.root.disk.remove_file(At::new(&self.stage, JOURNAL))?;
            }
            return Err(error);
        }
        self.decided = true;
        Ok(journal)
    }

    fn journal_entries(&self) -> Result<Vec<Entry>, Error> {
        let changed = |path: PathBuf| Error::Changed { path };
        let identity = |top: &Directory, name: &str| {
            let (directory, last) = top.parent_of(Path::new(name)).map_err(|_| changed(top.path().join(name)))?;
            Identity::of(At::new(&directory, last))
        };
        let entry = |(name, seen): &(String, Option<u64>)| {
            let new = identity(self.new.top(), name)?.ok_or_else(|| changed(self.staged(name)))?;
            let old = identity(&self.root.directory, name)?;
            match old.as_ref().map(|old| old.inode) == *seen {
                true => Ok(Entry { name: name.clone(), new, old }),
                false => Err(changed(self.root.path().join(name))),
            }
        };
        self.entries.iter().map(entry).collect()
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        if !self.decided {
            // The error that led here matters more; what is left is removed by the next command.
            let _ = self.root.disk.remove_tree(At::new(&self.root.directory, self.stage.name()));
        }
    }
}

/// Writes a journal to its stage, in place of the one that may be there: durable before it has its name.
fn write_journal(disk: &mut Disk, stage: &Directory, journal: &Journal) -> Result<(), Error> {
    let (beside, at) = (At::new(stage, "journal.new"), At::new(stage, JOURNAL));
    // What a call left that was killed here.
    disk.remove_tree(beside)?;
    drop(disk.write_new(beside, &journal.encode())?);
    disk.sync(beside)?;
    disk.rename_over(beside, at)?;
    disk.sync_directory(stage)
}

fn replaced_name() -> String {
    format!("{REPLACED_PREFIX}{}", utc_now().strftime("%Y%m%d-%H%M%S"))
}
