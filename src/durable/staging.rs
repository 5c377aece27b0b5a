//! The first half of a replacement: building new entries in a stage, up to the commit point.

use std::fs::{File, Metadata};
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use super::directory::Directory;
use super::disk::{Disk, EntryRef, Owner};
use super::error::{Error, IoError};
use super::file_access::FileAccess;
use super::fingerprint::EntryFingerprint;
use super::journal::{Journal, JournalEntry};
use super::names::{
    JOURNAL_FILE, JOURNAL_TEMP_FILE, NEW_DIR, RECORD_FILE, STAGE_PREFIX, new_replaced_dir_name,
};
use super::owner::Owners;
use super::replaceable::reject_link_or_mount;
use super::staged_tree::StagedTree;
use super::swap::{Swap, SwapOutcome};
use super::{DIRECTORY_MODE, LockRequest, Recovery, Root};

/// The mode of the record. It holds no secret, and every user who can read the old state needs it.
const RECORD_MODE: u32 = 0o644;
/// The mode of a stage. Other users can test whether it has a journal, so that a command of root
/// that is killed before its commit point does not block them. `new/` is closed to them.
const STAGE_MODE: u32 = 0o711;

/// A replacement that is being prepared.
///
/// Paths are relative to the output directory, and the first component of a path names the entry
/// that will be replaced. The existing entries are untouched until [`Staging::commit`]. Dropping
/// this value without a commit removes the stage.
#[derive(Debug)]
pub struct Staging {
    root: Root,
    stage: Directory,
    /// The `new/` directory of the stage.
    new_tree: StagedTree,
    /// The subdirectories that stay in place while entries inside them are replaced.
    retained_dirs: Vec<String>,
    entries: Vec<StagedEntry>,
    /// Whether the journal is durable. If so, recovery needs the stage, and `drop` must keep it.
    is_committed: bool,
}

/// An entry that the commit will replace, create or remove.
#[derive(Debug)]
struct StagedEntry {
    name: String,
    /// The inode of the old version at the time when the entry was staged.
    old_inode: Option<u64>,
    is_removal: bool,
}

/// The outcome of a successful commit.
#[derive(Debug)]
#[non_exhaustive]
pub struct Committed {
    /// The directory that preserves the old entries, if there were any.
    pub replaced: Option<PathBuf>,
    /// The interrupted replacements that were recovered before the commit.
    pub interrupted: Vec<Recovery>,
}

impl Staging {
    /// Creates an empty stage in `root`.
    pub(super) fn begin(mut root: Root) -> Result<Staging, Error> {
        let owners = Owners::new(&root.directory, root.owner)?;
        let stage = root
            .disk
            .create_temp_dir(&root.directory, STAGE_PREFIX, STAGE_MODE)?;
        let new_dir = root
            .disk
            .create_dir(EntryRef::new(&stage, NEW_DIR))
            .inspect_err(|_| discard_stage(&mut root, &stage))?;
        let new_tree = StagedTree::new(new_dir, owners);
        Ok(Staging {
            root,
            stage,
            new_tree,
            retained_dirs: Vec::new(),
            entries: Vec::new(),
            is_committed: false,
        })
    }

    /// Returns the output directory.
    pub fn root(&self) -> &Root {
        &self.root
    }

    /// Makes `owner` the default for what is staged at or below `path` from now on. Returns whether
    /// that has any effect.
    pub(crate) fn set_default_owner(&mut self, path: PathBuf, owner: Owner) -> bool {
        self.new_tree.owners.set_default(path, owner)
    }

    /// Returns whether an owner was passed to [`Root::open`].
    pub(crate) fn has_requested_owner(&self) -> bool {
        self.root.owner.is_some()
    }

    /// Returns the user to whom the file system gives new files. On a share, that need not be the
    /// user of this process.
    pub(crate) fn creator_uid(&self) -> Result<u32, IoError> {
        Ok(self.stage.stat()?.st_uid)
    }

    /// Lets a user other than root own the copies of other users' files. The caller must keep the
    /// copies accessible to those users.
    pub(crate) fn allow_taking_over_copies(&mut self) {
        self.new_tree.owners.may_take_over_copies = true;
    }

    /// Returns the files and directories that the commit will install, children before their parents.
    pub(crate) fn new_paths(&self) -> Result<Vec<PathBuf>, Error> {
        let mut paths = self.new_tree.paths()?;
        paths.retain(|path| {
            self.retained_dirs
                .iter()
                .all(|name| path != Path::new(name))
        });
        Ok(paths)
    }

    /// Sets the group of a staged path, and keeps its user.
    pub(crate) fn set_group(&mut self, path: &Path, gid: u32) -> Result<(), Error> {
        let (parent, name) = self.new_tree.top().open_parent(path)?;
        if let Some(stat) = parent.lstat(name)?
            && stat.st_gid != gid
        {
            let owner = Owner {
                uid: stat.st_uid,
                gid,
            };
            self.root
                .disk
                .set_owner(EntryRef::new(&parent, name), owner)?;
        }
        Ok(())
    }

    /// Sets the mode of a staged path, and keeps its owner.
    pub(crate) fn set_mode_only(&mut self, path: &Path, mode: u32) -> Result<(), Error> {
        let (parent, name) = self.new_tree.top().open_parent(path)?;
        self.root.disk.set_mode(EntryRef::new(&parent, name), mode)
    }

    /// Sets the access control lists of a staged path, which also sets its permission bits.
    pub(crate) fn set_acls(&mut self, path: &Path, access: &FileAccess) -> Result<(), Error> {
        let (parent, name) = self.new_tree.top().open_parent(path)?;
        self.root
            .disk
            .change_permissions(EntryRef::new(&parent, name), |file| access.write_acls(file))
    }

    /// Keeps the subdirectory `name` in place. From now on, a path that starts with `name` replaces
    /// an entry inside that subdirectory.
    ///
    /// # Errors
    /// Fails with [`Error::Symlink`] or [`Error::MountPoint`] if entries cannot be renamed between
    /// the stage and the subdirectory.
    pub(crate) fn replace_within(&mut self, name: &str) -> Result<(), Error> {
        reject_link_or_mount(&self.root.directory, name.as_ref())?;
        let entry = EntryRef::new(self.new_tree.top(), name);
        let directory = self.root.disk.create_dir(entry)?;
        self.root
            .disk
            .set_mode_by_handle(&directory, entry, DIRECTORY_MODE)?;
        self.retained_dirs.push(name.to_owned());
        Ok(())
    }

    /// Stages a directory with the given mode, regardless of the umask.
    pub fn create_dir(&mut self, path: impl AsRef<Path>, mode: u32) -> Result<(), Error> {
        self.register_entry(path.as_ref())?;
        self.new_tree
            .create_dir(&mut self.root.disk, path.as_ref(), mode)
    }

    /// Stages a file with the given content and mode, regardless of the umask.
    pub fn write_file(
        &mut self,
        path: impl AsRef<Path>,
        bytes: &[u8],
        mode: u32,
    ) -> Result<(), Error> {
        self.register_entry(path.as_ref())?;
        self.new_tree
            .write_file(&mut self.root.disk, path.as_ref(), bytes, mode)?;
        Ok(())
    }

    /// Stages an empty file. The caller writes it, and then sets its mode and owner.
    pub fn create_file(&mut self, path: impl AsRef<Path>) -> Result<File, Error> {
        self.register_entry(path.as_ref())?;
        let (parent, name) = self.new_tree.top().open_parent(path.as_ref())?;
        self.root.disk.write_new(EntryRef::new(&parent, name), &[])
    }

    /// Stages a symbolic link. It belongs to the owner that was passed to [`Root::open`], or
    /// otherwise to `fallback_owner`.
    pub(crate) fn create_symlink(
        &mut self,
        path: &Path,
        target: &Path,
        fallback_owner: Option<Owner>,
    ) -> Result<(), Error> {
        self.register_entry(path)?;
        let (parent, name) = self.new_tree.top().open_parent(path)?;
        let link = EntryRef::new(&parent, name);
        self.root.disk.create_symlink(link, target)?;
        self.new_tree
            .owners
            .assign(&mut self.root.disk, link, path, fallback_owner)
    }

    /// Makes the commit remove the entry `name`, if it exists. The removed entry is preserved like
    /// a replaced one.
    pub(crate) fn remove(&mut self, name: &str) -> Result<(), Error> {
        let name = self.entry_name(Path::new(name))?;
        let old_inode = self.root.inode_after_recovery(&name)?;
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
        let current = self.root.locate_after_recovery(name);
        let target =
            std::path::absolute(&current).map_err(IoError::context("resolving", &current))?;
        let (parent, file_name) = self.new_tree.top().open_parent(Path::new(name))?;
        self.root
            .disk
            .create_symlink(EntryRef::new(&parent, file_name), &target)
    }

    /// Returns the names of the entries that the commit will replace, create or remove.
    pub(crate) fn entry_names(&self) -> impl Iterator<Item = &str> {
        self.entries.iter().map(|entry| entry.name.as_str())
    }

    /// Returns whether the commit writes or removes the entry `name`.
    pub(crate) fn changes_entry(&self, name: &str) -> bool {
        self.entry_names().any(|entry| entry == name)
    }

    /// Returns the location of `path` in the stage, where it can be read until the commit.
    pub fn staged_path(&self, path: impl AsRef<Path>) -> PathBuf {
        self.new_tree.top().path().join(path)
    }

    /// Returns the location of `path` in the stage, in a form that stays valid if the output
    /// directory is renamed. Use it for writing. Without `/proc`, this is [`Staging::staged_path`].
    pub fn pinned_path(&self, path: impl AsRef<Path>) -> PathBuf {
        let new_dir = self.new_tree.top();
        // This link leads to the open directory itself. (proc(5), /proc/pid/fd)
        let fd_link = PathBuf::from(format!("/proc/self/fd/{}", new_dir.as_fd().as_raw_fd()));
        if let Ok(target) = fd_link.metadata()
            && new_dir
                .id()
                .is_ok_and(|id| id.device == target.dev() && id.inode == target.ino())
        {
            return fd_link.join(path);
        }
        self.staged_path(path)
    }

    /// Sets the mode of a staged path, and gives it to the owner that was passed to [`Root::open`].
    pub fn set_mode(&mut self, path: impl AsRef<Path>, mode: u32) -> Result<(), Error> {
        self.set_attributes(path, mode, None)
    }

    /// Sets the mode of a staged path, and gives it to the owner that was passed to [`Root::open`],
    /// or otherwise to `fallback_owner`.
    pub(crate) fn set_attributes(
        &mut self,
        path: impl AsRef<Path>,
        mode: u32,
        fallback_owner: Option<Owner>,
    ) -> Result<(), Error> {
        let path = path.as_ref();
        self.register_entry(path)?;
        let (parent, name) = self.new_tree.top().open_parent(path)?;
        let entry = EntryRef::new(&parent, name);
        // The owner is set first, because changing it can clear mode bits.
        self.new_tree
            .owners
            .assign(&mut self.root.disk, entry, path, fallback_owner)?;
        self.root.disk.set_mode(entry, mode)
    }

    /// Gives a staged path the mode and the owner of `original`.
    pub(crate) fn copy_attributes(
        &mut self,
        path: impl AsRef<Path>,
        original: &Metadata,
    ) -> Result<(), Error> {
        // The copy may belong to another user, as whom it must not be executed.
        let mode = if original.is_dir() {
            original.mode()
        } else {
            original.mode() & 0o777
        };
        self.set_attributes(path, mode, Some(Owner::from_metadata(original)))
    }

    /// Syncs the stage, recovers interrupted replacements, writes the journal, and swaps the
    /// entries in.
    ///
    /// `lock_entries` is called before anything is moved. It must lock the stores in the entries
    /// that will move, and keep them locked until this method returns. If it fails, nothing is
    /// committed.
    pub fn commit<E: From<Error>>(
        self,
        lock_entries: &mut dyn FnMut(LockRequest<'_>) -> Result<(), E>,
    ) -> Result<Committed, E> {
        self.commit_with_record(lock_entries, |_| Ok(None))
    }

    /// Commits like [`Staging::commit`], and stores the bytes that `build_record` returns with the
    /// replaced entries.
    ///
    /// `build_record` runs while the old entries are in place and locked. It is not called if there
    /// are none.
    pub(crate) fn commit_with_record<E: From<Error>>(
        mut self,
        lock_entries: &mut dyn FnMut(LockRequest<'_>) -> Result<(), E>,
        build_record: impl FnOnce(&Staging) -> Result<Option<Vec<u8>>, E>,
    ) -> Result<Committed, E> {
        // A crash during these steps leaves a stage without a journal, which is discarded.
        self.sync_stage()?;
        let interrupted = self.root.recover(lock_entries)?;
        lock_entries(LockRequest::Entries)?;
        let has_old_entries = self.entries.iter().any(|entry| entry.old_inode.is_some());
        if has_old_entries && let Some(record) = build_record(&self)? {
            self.write_record(&record)?;
        }

        // This is the commit point. After a crash from here on, the next command resumes the swap.
        let journal = self.commit_journal()?;
        let outcome =
            Swap::new(&self.root.directory, &self.stage, &journal).run(&mut self.root.disk);
        if let Ok(SwapOutcome {
            rollback_cause: Some(cause),
            ..
        }) = outcome
        {
            return Err(Error::Undone {
                cause: Box::new(cause),
            }
            .into());
        }

        // The output directory must stay even if the swap failed, because it holds the journal.
        self.root.created_dirs.keep();
        Ok(Committed {
            replaced: outcome?.replaced_dir,
            interrupted,
        })
    }

    /// Adds the entry that `path` belongs to, unless it is already part of the replacement.
    fn register_entry(&mut self, path: &Path) -> Result<(), Error> {
        let name = self.entry_name(path)?;
        // Consecutive paths usually belong to the same entry, so the search starts at the end.
        if !self.entries.iter().rev().any(|entry| entry.name == name) {
            let old_inode = self.root.inode_after_recovery(&name)?;
            self.entries.push(StagedEntry {
                name,
                old_inode,
                is_removal: false,
            });
        }
        Ok(())
    }

    /// Returns the name of the entry that `path` belongs to: its first component, or its first two
    /// inside a retained directory. Fails if `path` could escape from the stage.
    fn entry_name(&self, path: &Path) -> Result<String, Error> {
        let is_in_retained_dir = self.retained_dirs.iter().any(|name| path.starts_with(name));
        let component_count = if is_in_retained_dir { 2 } else { 1 };
        let entry: PathBuf = path.components().take(component_count).collect();

        let is_below_root = path
            .components()
            .all(|component| matches!(component, Component::Normal(_)));
        match entry.to_str() {
            Some(name) if is_below_root && !name.is_empty() => Ok(name.to_owned()),
            _ => Err(IoError::new("staging", path, io::ErrorKind::InvalidInput.into()).into()),
        }
    }

    /// Makes the new entries durable, and every directory name that leads to them. A journal must
    /// never refer to data that a power failure can lose.
    fn sync_stage(&mut self) -> Result<(), Error> {
        let disk = &mut self.root.disk;
        self.new_tree.sync(disk)?;
        disk.sync_directory(&self.stage)?;
        disk.sync_directory(&self.root.directory)?;
        self.root.created_dirs.sync(disk)
    }

    /// Writes the record to the stage. It must be durable before the journal, which commits it.
    fn write_record(&mut self, record: &[u8]) -> Result<(), Error> {
        let disk = &mut self.root.disk;
        let entry = EntryRef::new(&self.stage, RECORD_FILE);
        let file = disk.write_new(entry, record)?;
        disk.set_mode_by_handle(&file, entry, RECORD_MODE)?;
        disk.sync_entry(entry)?;
        disk.sync_directory(&self.stage)
    }

    /// Builds the journal and makes it durable, which commits the replacement.
    fn commit_journal(&mut self) -> Result<Journal, Error> {
        let journal = Journal::new(new_replaced_dir_name(), self.journal_entries()?);
        if let Err(error) = write_journal(&mut self.root.disk, &self.stage, &journal) {
            // The rename may have succeeded although the sync failed. The caller is about to report
            // a failure, so the next command must not find a journal and roll it forward.
            if self.stage.contains(JOURNAL_FILE).unwrap_or(true) {
                self.root
                    .disk
                    .remove_file(EntryRef::new(&self.stage, JOURNAL_FILE))?;
            }
            return Err(error);
        }
        self.is_committed = true;
        Ok(journal)
    }

    /// Fingerprints both versions of each entry. Fails if a version has appeared, disappeared or
    /// been replaced since the entry was staged.
    fn journal_entries(&self) -> Result<Vec<JournalEntry>, Error> {
        let mut entries = Vec::new();
        for staged in &self.entries {
            let new = fingerprint_entry(self.new_tree.top(), &staged.name)?;
            let expects_new_version = !staged.is_removal;
            if new.is_some() != expects_new_version {
                return Err(Error::Changed {
                    path: self.staged_path(&staged.name),
                });
            }
            let old = fingerprint_entry(&self.root.directory, &staged.name)?;
            if old.as_ref().map(|old| old.inode) != staged.old_inode {
                return Err(Error::Changed {
                    path: self.root.path().join(&staged.name),
                });
            }
            entries.push(JournalEntry {
                name: staged.name.clone(),
                new,
                old,
            });
        }
        Ok(entries)
    }
}

impl Drop for Staging {
    fn drop(&mut self) {
        if !self.is_committed {
            discard_stage(&mut self.root, &self.stage);
        }
    }
}

/// Removes an uncommitted stage. A failure is ignored, because it would hide the error that led
/// here, and the next command removes what is left.
fn discard_stage(root: &mut Root, stage: &Directory) {
    let _ = root
        .disk
        .remove_tree(EntryRef::new(&root.directory, stage.name()));
}

/// Returns the fingerprint of the entry `name` below `top`, if the entry exists.
fn fingerprint_entry(top: &Directory, name: &str) -> Result<Option<EntryFingerprint>, Error> {
    let Ok((parent, file_name)) = top.open_parent(Path::new(name)) else {
        return Err(Error::Changed {
            path: top.path().join(name),
        });
    };
    EntryFingerprint::compute(EntryRef::new(&parent, file_name))
}

/// Writes the journal atomically. Its content is synced before the rename, so a crash leaves either
/// no journal or a complete one.
fn write_journal(disk: &mut Disk, stage: &Directory, journal: &Journal) -> Result<(), Error> {
    let temporary = EntryRef::new(stage, JOURNAL_TEMP_FILE);
    // A process that was killed here may have left the temporary file.
    disk.remove_tree(temporary)?;
    disk.write_new(temporary, &journal.encode())?;
    disk.sync_entry(temporary)?;
    disk.rename(temporary, EntryRef::new(stage, JOURNAL_FILE))?;
    disk.sync_directory(stage)
}
