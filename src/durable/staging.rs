//! Builds new entries in a staging directory and swaps them in.

use std::fs::{File, Metadata};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use super::directory::Directory;
use super::disk::{At, Disk, Owner};
use super::error::{Error, IoError};
use super::fingerprint::Identity;
use super::journal::{Entry, JOURNAL, Journal, RECORD_FILE, REPLACED_PREFIX, STAGE_PREFIX};
use super::replaceable::check_itself;
use super::staged_tree::NewTree;
use super::swap::{Settled, Swap};
use super::{Moved, ROOT_MODE, Recovery, Root, utc_now};

/// Mode of the record. It holds no secret, and every user who can read the old state needs it.
const RECORD_MODE: u32 = 0o644;

/// New entries of the output directory. Dropped without [`Staging::commit`], it leaves nothing
/// behind.
#[derive(Debug)]
pub struct Staging {
    root: Root,
    stage: Directory,
    /// The new entries.
    new: NewTree,
    /// Names of directories of the output directory that stay, and in which entries are replaced.
    staying: Vec<String>,
    entries: Vec<StagedEntry>,
    /// After the commit point the stage is the journal's, and no more ours to remove.
    decided: bool,
}

/// An entry that the commit will replace, create or remove.
#[derive(Debug)]
struct StagedEntry {
    name: String,
    /// Inode of the entry that had this name when staging began.
    old_inode: Option<u64>,
    is_removal: bool,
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
        let made = made.and_then(|new| {
            root.disk
                .set_mode(At::new(&stage, "new"), ROOT_MODE)
                .map(|()| new)
        });
        // The error that led here matters more; what is left is removed by the next command.
        let new = made.inspect_err(|_| {
            _ = root
                .disk
                .remove_tree(At::new(&root.directory, stage.name()))
        })?;
        let new = NewTree::new(new, root.owner);
        Ok(Staging {
            root,
            stage,
            new,
            staying: Vec::new(),
            entries: Vec::new(),
            decided: false,
        })
    }

    /// The output directory.
    pub fn root(&self) -> &Root {
        &self.root
    }

    /// From now on the directory `name` of the output directory stays, and entries in it are
    /// replaced: paths that begin with `name` name these.
    ///
    /// # Errors
    /// [`Error::Symlink`] and [`Error::MountPoint`] for what can't hold entries of the same
    /// replacement.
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
    /// `path` is relative to the output directory; its first part is the entry that will be
    /// replaced.
    pub fn create_dir(&mut self, path: impl AsRef<Path>, mode: u32) -> Result<(), Error> {
        self.enter(path.as_ref())?;
        self.new
            .create_dir(&mut self.root.disk, path.as_ref(), mode)
    }

    /// Writes a file, of exactly this mode. As for `path`, see [`Staging::create_dir`].
    pub fn write_file(
        &mut self,
        path: impl AsRef<Path>,
        bytes: &[u8],
        mode: u32,
    ) -> Result<(), Error> {
        self.enter(path.as_ref())?;
        self.new
            .write_file(&mut self.root.disk, path.as_ref(), bytes, mode)
            .map(drop)
    }

    /// Makes a file that the caller writes, and whose mode and owner it sets at the end. As for
    /// `path`, see [`Staging::create_dir`].
    pub fn create_file(&mut self, path: impl AsRef<Path>) -> Result<File, Error> {
        self.enter(path.as_ref())?;
        let (directory, name) = self.new.top().parent_of(path.as_ref())?;
        self.root.disk.write_new(At::new(&directory, name), &[])
    }

    /// Creates a symbolic link. It belongs to the owner of the whole stage if there is one, and
    /// otherwise to `owner`.
    pub(crate) fn create_symlink(
        &mut self,
        path: &Path,
        target: &Path,
        owner: Option<Owner>,
    ) -> Result<(), Error> {
        self.enter(path)?;
        let (directory, name) = self.new.top().parent_of(path)?;
        self.root
            .disk
            .create_symlink(At::new(&directory, name), target)?;
        self.root
            .disk
            .set_owner(At::new(&directory, name), self.root.owner.or(owner))
    }

    /// Makes the commit remove the entry `name`, which is then kept like a replaced entry. The
    /// entry need not exist.
    pub(crate) fn remove(&mut self, name: &str) -> Result<(), Error> {
        let name = self.entry_name(Path::new(name))?;
        let old_inode = self.root.inode_after(&name)?;
        if old_inode.is_some() {
            self.entries.push(StagedEntry {
                name,
                old_inode,
                is_removal: true,
            });
        }
        Ok(())
    }

    /// Links an entry that is not replaced into the stage, so that the stage can be read as the
    /// complete future state. The link is not committed.
    pub(crate) fn link_unchanged(&mut self, name: &str) -> Result<(), Error> {
        let current = self.root.path_after(name);
        let target = std::path::absolute(&current).map_err(IoError::when("resolving", &current))?;
        let (directory, last) = self.new.top().parent_of(Path::new(name))?;
        self.root
            .disk
            .create_symlink(At::new(&directory, last), &target)
    }

    /// Returns the names of the entries that the commit will replace, create or remove.
    pub(crate) fn entry_names(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().map(|entry| entry.name.as_str())
    }

    /// Path at which an entry of the output directory is staged: what is there may be read until
    /// the commit.
    pub fn staged(&self, path: impl AsRef<Path>) -> PathBuf {
        self.new.top().path().join(path)
    }

    /// As [`Staging::staged`], by the handle where the system has a path for that: what is written
    /// there is written to the stage, even if somebody renames the directory.
    pub fn held(&self, path: impl AsRef<Path>) -> PathBuf {
        // proc(5) /proc/pid/fd: the link leads to the directory itself.
        let by_handle = PathBuf::from(format!(
            "/proc/self/fd/{}",
            self.new.top().as_fd().as_raw_fd()
        ));
        let is_there = by_handle.metadata().is_ok_and(|metadata| {
            self.new
                .top()
                .id()
                .is_ok_and(|id| id == (metadata.dev(), metadata.ino()))
        });
        if is_there {
            by_handle.join(path)
        } else {
            self.staged(path)
        }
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
    pub(crate) fn copy_attributes(
        &mut self,
        path: impl AsRef<Path>,
        like: &Metadata,
    ) -> Result<(), Error> {
        self.change_attributes(
            path.as_ref(),
            like.mode(),
            Some(Owner {
                uid: like.uid(),
                gid: like.gid(),
            }),
        )
    }

    /// Sets the owner where it is another, and the mode: not everybody may set what is so already.
    fn change_attributes(
        &mut self,
        path: &Path,
        mode: u32,
        owner: Option<Owner>,
    ) -> Result<(), Error> {
        self.enter(path)?;
        let (directory, name) = self.new.top().parent_of(path)?;
        let now = directory.look_at(name)?.map(|it| Owner {
            uid: it.st_uid,
            gid: it.st_gid,
        });
        // The owner first: changing it may clear bits of the mode.
        self.root.disk.set_owner(
            At::new(&directory, name),
            owner.filter(|owner| now != Some(*owner)),
        )?;
        self.root.disk.set_mode(At::new(&directory, name), mode)
    }

    /// Makes everything durable, settles what was interrupted, decides, and swaps the entries in.
    ///
    /// Before anything is moved `hold` is called: it locks the stores in what will move, or returns
    /// an error, and then nothing is decided. What it locks must stay locked until this
    /// returns.
    pub fn commit<E: From<Error>>(
        self,
        hold: &mut dyn FnMut(Moved<'_>) -> Result<(), E>,
    ) -> Result<Committed, E> {
        self.commit_with_record(hold, |_| Ok(None))
    }

    /// Commits like [`Staging::commit`], and stores the bytes that `describe` returns with the
    /// replaced entries.
    ///
    /// `describe` runs while the old entries are in place and locked. It is not called if there are
    /// none.
    pub(crate) fn commit_with_record<E: From<Error>>(
        mut self,
        hold: &mut dyn FnMut(Moved<'_>) -> Result<(), E>,
        describe: impl FnOnce(&Staging) -> Result<Option<Vec<u8>>, E>,
    ) -> Result<Committed, E> {
        self.make_durable()?;
        let recovered = self.root.settle(hold)?;
        hold(Moved::Entries)?;
        let has_old_entries = self.entries.iter().any(|entry| entry.old_inode.is_some());
        if has_old_entries && let Some(record) = describe(&self)? {
            self.write_record(&record)?;
        }
        let journal = self.decide()?;
        let swap = Swap::new(&self.root.directory, &self.stage, &journal);
        let settled = swap.settle(&mut self.root.disk);
        if let Ok(Settled {
            undone: Some(cause),
            ..
        }) = settled
        {
            return Err(Error::Undone {
                cause: Box::new(cause),
            }
            .into());
        }
        self.root.created.clear();
        Ok(Committed {
            replaced: settled?.replaced,
            recovered,
        })
    }

    /// Registers the entry that `path` belongs to.
    fn enter(&mut self, path: &Path) -> Result<(), Error> {
        let name = self.entry_name(path)?;
        if !self.entries.iter().rev().any(|entry| entry.name == name) {
            let old_inode = self.root.inode_after(&name)?;
            self.entries.push(StagedEntry {
                name,
                old_inode,
                is_removal: false,
            });
        }
        Ok(())
    }

    /// Returns the name of the entry that `path` belongs to: its first component, or its first two
    /// in a directory that stays.
    fn entry_name(&self, path: &Path) -> Result<String, Error> {
        let is_in_staying = self.staying.iter().any(|name| path.starts_with(name));
        let entry: PathBuf = path
            .components()
            .take(if is_in_staying { 2 } else { 1 })
            .collect();
        let is_below_root = path
            .components()
            .all(|part| matches!(part, Component::Normal(_)));
        match entry.to_str() {
            Some(name) if is_below_root && !name.is_empty() => Ok(name.to_owned()),
            _ => {
                Err(IoError::when("staging", path)(std::io::ErrorKind::InvalidInput.into()).into())
            }
        }
    }

    /// Writes the record to the stage. It must be durable before the journal, because the journal
    /// commits it.
    fn write_record(&mut self, record: &[u8]) -> Result<(), Error> {
        let at = At::new(&self.stage, RECORD_FILE);
        let file = self.root.disk.write_new(at, record)?;
        self.root.disk.set_mode_of(&file, at, RECORD_MODE)?;
        self.root.disk.sync(at)?;
        self.root.disk.sync_directory(&self.stage)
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

    /// Identifies the old and the new version of each entry, and fails if one has changed since it
    /// was staged.
    fn journal_entries(&self) -> Result<Vec<Entry>, Error> {
        let mut entries = Vec::new();
        for StagedEntry {
            name,
            old_inode,
            is_removal,
        } in &self.entries
        {
            let new = identity_below(self.new.top(), name)?;
            if new.is_none() != *is_removal {
                return Err(Error::Changed {
                    path: self.staged(name),
                });
            }
            let old = identity_below(&self.root.directory, name)?;
            if old.as_ref().map(|old| old.inode) != *old_inode {
                return Err(Error::Changed {
                    path: self.root.path().join(name),
                });
            }
            entries.push(Entry {
                name: name.clone(),
                new,
                old,
            });
        }
        Ok(entries)
    }
}

/// Returns the identity of the entry `name` below `top`, if the entry exists.
fn identity_below(top: &Directory, name: &str) -> Result<Option<Identity>, Error> {
    let Ok((directory, last)) = top.parent_of(Path::new(name)) else {
        return Err(Error::Changed {
            path: top.path().join(name),
        });
    };
    Identity::of(At::new(&directory, last))
}

impl Drop for Staging {
    fn drop(&mut self) {
        if !self.decided {
            // The error that led here matters more; what is left is removed by the next command.
            let _ = self
                .root
                .disk
                .remove_tree(At::new(&self.root.directory, self.stage.name()));
        }
    }
}

/// Writes a journal to its stage, in place of the one that may be there: durable before it has its
/// name.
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
