//! Rebuilds the old state in a stage: every kept file, directory and symbolic link, with its mode,
//! its owner and its access control lists.

use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{Access, access};
use rustix::process::geteuid;

use super::{KeptState, has_entry};
use crate::durable::{FileAccess, IoError, Owner, Presence, Root, open_file_no_follow, presence};
use crate::raft::SNAPSHOTS_DIR;
use crate::report::Progress;
use crate::restore::Error;
use crate::restore::plan::{self, RestoredFile};
use crate::restore::stage::WRITABLE_DIR_MODE;
use crate::state::dir::DIR_MODE;
use crate::state::replacement::fingerprint::{STATE_PARTS, StateFingerprint};
use crate::state::replacement::replacement_record::{Attributes, OldEntry, is_replaced_by};
use crate::state::{PathKind, ReplacementTargets, RootKind, Stage};

/// Maximum number of components in the path of an entry that is copied.
const MAX_DEPTH: usize = 32;
/// Permission bits that a restored file can have. As with a backup, no file becomes set-user-id or
/// set-group-id.
const FILE_PERMISSIONS: u32 = 0o777;

/// Everything that an undo puts into its stage. Paths are relative to the directory whose entries
/// are replaced.
#[derive(Debug, Default)]
pub(super) struct StagePlan {
    /// The kind of directory in which the entries were replaced.
    root_kind: RootKind,
    /// Server directories that stay, and in which single entries are replaced.
    retained_directories: Vec<String>,
    /// Server directories that have gone missing, and of which only single entries were kept.
    missing_directories: Vec<(String, Attributes)>,
    /// The files, directories and links to create, parents before their children.
    entries: Vec<PlannedEntry>,
    /// The access to restore. A user other than root cannot restore the owner, so an entry without an
    /// access control list then keeps the access of the entry that it replaces.
    accesses: Vec<(PathBuf, FileAccess)>,
    /// Entries that did not exist in the old state.
    removals: Vec<String>,
    /// Parts of the old state that were never replaced. They stay, and are verified together with
    /// the restored parts.
    unchanged: Vec<String>,
    /// Kept entries that are not Raft's and cannot be copied: sockets, devices, and what this user
    /// may not read.
    left_out: Vec<String>,
}

/// A file, directory or symbolic link to create in the stage.
#[derive(Debug)]
struct PlannedEntry {
    path: PathBuf,
    content: EntryContent,
    attributes: Attributes,
}

#[derive(Debug)]
enum EntryContent {
    Directory,
    File { source: PathBuf, len: u64 },
    Symlink { target: PathBuf },
}

impl StagePlan {
    /// Plans to reverse each entry of the replacement.
    pub(super) fn from_kept_entries(kept: &KeptState) -> Result<StagePlan, IoError> {
        let mut plan = StagePlan {
            root_kind: kept.root_kind,
            ..StagePlan::default()
        };
        for entry in &kept.entries {
            let path = PathBuf::from(&entry.name);
            match entry.old {
                OldEntry::Absent => plan.removals.push(entry.name.clone()),
                OldEntry::EmptyDirectory(attributes) => {
                    plan.entries.push(PlannedEntry {
                        path,
                        content: EntryContent::Directory,
                        attributes,
                    });
                }
                OldEntry::Kept => {
                    match plan.add_tree(&kept.path.join(&path), path) {
                        // The safety checks report an entry that was deleted from the kept
                        // directory.
                        Err(error) if error.is_not_found() => {
                            plan.removals.push(entry.name.clone());
                        }
                        added => added?,
                    }
                }
            }
        }
        Ok(plan)
    }

    /// Plans for the servers of which only some parts were replaced. The servers must be locked.
    pub(super) fn add_unreplaced_parts(
        &mut self,
        kept: &KeptState,
        targets: &ReplacementTargets,
        root: &Root,
    ) -> Result<(), IoError> {
        for id in &targets.names {
            if targets.root_kind == RootKind::Cluster {
                if is_replaced_by(&kept.entries, id) {
                    continue;
                }
                if presence(targets.dir_after_recovery(root, id).path())? != Presence::Directory {
                    self.add_missing_directory(id);
                    continue;
                }
                self.retained_directories.push(id.clone());
            }
            for part in STATE_PARTS {
                let name = targets.entry_name(id, part);
                let current = root.locate_after_recovery(&name);
                if is_replaced_by(&kept.entries, &name) || !has_entry(&current)? {
                    continue;
                }
                match kept.server_record(id) {
                    Some(record) if part == SNAPSHOTS_DIR => {
                        self.add_snapshots(name, &current, &record.before)?;
                    }
                    _ => self.unchanged.push(name),
                }
            }
        }
        Ok(())
    }

    /// Neither restores nor removes the file `name`, so that the caller can stage its own.
    pub(super) fn omit(&mut self, name: &str) {
        self.entries.retain(|entry| entry.path != Path::new(name));
        self.removals.retain(|removal| removal != name);
    }

    /// Returns the number of bytes to copy.
    pub(super) fn total_len(&self) -> u64 {
        plan::total_len(&self.files())
    }

    /// Returns the files to copy.
    pub(super) fn files(&self) -> Vec<RestoredFile> {
        let mut files = Vec::new();
        for entry in &self.entries {
            if let EntryContent::File { len, .. } = entry.content {
                files.push(RestoredFile {
                    path: entry.path.clone(),
                    len,
                });
            }
        }
        files
    }

    pub(super) fn into_left_out(self) -> Vec<String> {
        self.left_out
    }

    /// Creates all planned entries in `stage`, and registers the removals and the unchanged parts.
    pub(super) fn write(&self, stage: &mut Stage, progress: &dyn Progress) -> Result<(), Error> {
        for id in &self.retained_directories {
            stage.keep_directory(id)?;
        }
        for (id, attributes) in &self.missing_directories {
            stage.create_directory(id)?;
            stage
                .files
                .set_attributes(id, attributes.mode, owner_to_set(*attributes))?;
        }
        for entry in &self.entries {
            entry.create(stage, progress)?;
        }
        // Children come first, because the mode of a directory may forbid changes inside it.
        for entry in self.entries.iter().rev() {
            entry.set_attributes(stage)?;
        }
        for (path, access) in &self.accesses {
            stage.restore_access(path.clone(), access.clone());
        }
        for name in &self.removals {
            stage.files.remove(name)?;
        }
        for name in &self.unchanged {
            stage.files.link_unchanged(name)?;
        }
        Ok(())
    }

    /// Plans to create the directory of the server `id`, with the owner of its kept files.
    fn add_missing_directory(&mut self, id: &str) {
        if let Some(entry) = self.entries.iter().find(|entry| entry.path.starts_with(id)) {
            self.missing_directories.push((
                id.to_owned(),
                Attributes {
                    mode: DIR_MODE,
                    ..entry.attributes
                },
            ));
        }
        self.removals
            .retain(|name| !Path::new(name).starts_with(id));
    }

    /// Plans for a `snapshots/` directory that was not replaced. Snapshots that were added since
    /// belong to another log, so if there are any, the directory is rebuilt without them.
    fn add_snapshots(
        &mut self,
        name: String,
        current: &Path,
        before: &StateFingerprint,
    ) -> Result<(), IoError> {
        let later_snapshots = before.later_snapshots(current);
        if later_snapshots.is_empty() {
            self.unchanged.push(name);
            return Ok(());
        }
        let path = PathBuf::from(name);
        self.add_tree(current, path.clone())?;
        self.entries.retain(|entry| {
            !later_snapshots
                .iter()
                .any(|snapshot| entry.path.starts_with(path.join(snapshot)))
        });
        Ok(())
    }

    /// Plans to copy `source`, with everything below it, to `path`. Symbolic links are copied and
    /// not followed.
    fn add_tree(&mut self, source: &Path, path: PathBuf) -> Result<(), IoError> {
        let read_error = IoError::context("reading", source);
        let metadata = source.symlink_metadata().map_err(&read_error)?;
        let attributes = Attributes::from(&metadata);
        if metadata.is_symlink() {
            let target = source.read_link().map_err(&read_error)?;
            self.entries.push(PlannedEntry {
                path,
                content: EntryContent::Symlink { target },
                attributes,
            });
            return Ok(());
        }

        if self.is_left_out(source, &metadata, &path) {
            self.left_out.push(path.display().to_string());
            return Ok(());
        }
        let access = FileAccess::read(source, &metadata)?;
        if access.has_acl() || geteuid().is_root() {
            self.accesses.push((path.clone(), access));
        }
        if metadata.is_file() {
            let content = EntryContent::File {
                source: source.to_owned(),
                len: metadata.len(),
            };
            self.entries.push(PlannedEntry {
                path,
                content,
                attributes,
            });
            return Ok(());
        }

        self.entries.push(PlannedEntry {
            path: path.clone(),
            content: EntryContent::Directory,
            attributes,
        });
        let mut names = Vec::new();
        for entry in fs::read_dir(source).map_err(&read_error)? {
            names.push(entry.map_err(&read_error)?.file_name());
        }
        names.sort();
        for name in names {
            self.add_tree(&source.join(&name), path.join(&name))?;
        }
        Ok(())
    }

    /// Returns whether the entry at `source`, which would be restored to `path`, is skipped.
    ///
    /// Special files and very deep trees are skipped. So is an unreadable entry that is not Raft's,
    /// whereas unreadable Raft state must fail the undo.
    fn is_left_out(&self, source: &Path, metadata: &fs::Metadata, path: &Path) -> bool {
        let is_special = !metadata.is_file() && !metadata.is_dir();
        if is_special || path.iter().count() > MAX_DEPTH {
            return true;
        }
        !self.is_raft_state(path) && access(source, Access::READ_OK).is_err()
    }

    /// Returns whether `path` names one of Raft's files, or a directory that holds them.
    fn is_raft_state(&self, path: &Path) -> bool {
        let mut path_in_server = path.iter();
        if self.root_kind == RootKind::Cluster {
            // Skip the name of the server's directory.
            path_in_server.next();
        }
        let kind = PathKind::from_path(path_in_server.as_path());
        kind.is_state_file() || kind.is_state_directory()
    }
}

impl PlannedEntry {
    /// Creates the entry. Its final mode is set later, by [`Self::set_attributes`].
    fn create(&self, stage: &mut Stage, progress: &dyn Progress) -> Result<(), Error> {
        match &self.content {
            EntryContent::Directory => stage.files.create_dir(&self.path, WRITABLE_DIR_MODE)?,
            EntryContent::Symlink { target } => {
                stage
                    .files
                    .create_symlink(&self.path, target, owner_to_set(self.attributes))?;
            }
            EntryContent::File { source, .. } => {
                let copy_error = IoError::context("copying", source);
                let mut file = open_file_no_follow(source).map_err(&copy_error)?;
                let len = io::copy(&mut file, &mut stage.files.create_file(&self.path)?)
                    .map_err(copy_error)?;
                progress.advance(len);
            }
        }
        Ok(())
    }

    fn set_attributes(&self, stage: &mut Stage) -> Result<(), Error> {
        let mode = match self.content {
            EntryContent::Directory => self.attributes.mode,
            EntryContent::File { .. } => self.attributes.mode & FILE_PERMISSIONS,
            EntryContent::Symlink { .. } => return Ok(()),
        };
        Ok(stage
            .files
            .set_attributes(&self.path, mode, owner_to_set(self.attributes))?)
    }
}

/// Returns the old owner if this process can restore it, which only root can.
fn owner_to_set(attributes: Attributes) -> Option<Owner> {
    if geteuid().is_root() {
        Some(Owner {
            uid: attributes.uid,
            gid: attributes.gid,
        })
    } else {
        None
    }
}
