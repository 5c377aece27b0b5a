//! The second half of a replacement: swapping all entries in after the commit point, or rolling
//! all of them back.
//!
//! The same code runs for a commit and for recovery after a crash. It relies on three invariants:
//!
//! - Each step starts by inspecting the disk, so it can be repeated after a crash at any point.
//! - Entries are only exchanged, or renamed to a free name, so no version is ever overwritten.
//! - The journal is removed only after all renames are durable.

use std::path::{Path, PathBuf};

use rustix::io::Errno;

use super::DIRECTORY_MODE;
use super::directory::{Directory, is_directory};
use super::disk::{Disk, EntryRef};
use super::error::{Error, IoError};
use super::fingerprint::EntryFingerprint;
use super::journal::{Journal, JournalEntry};
use super::names::{ASIDE_DIR, JOURNAL_FILE, NEW_DIR, OLD_DIR, RECORD_FILE};
use super::swap_state::{EntryLocations, Occupant, SwapState};

/// A committed replacement, at any point of its execution.
#[derive(Debug)]
pub(super) struct Swap<'a> {
    root: &'a Directory,
    stage: &'a Directory,
    journal: &'a Journal,
}

/// The result of a swap that left all entries new, or all entries old.
#[derive(Debug)]
pub(super) struct SwapOutcome {
    /// The directory that preserves the old entries, or whatever was in the way of a rollback.
    pub(super) replaced_dir: Option<PathBuf>,
    /// The reason why the swap was rolled back, or `None` if it was completed.
    pub(super) rollback_cause: Option<Error>,
}

/// The direction in which a swap moves the entries.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SwapDirection {
    RollForward,
    RollBack,
}

/// A subdirectory of the stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum StageArea {
    /// Holds the new versions until they are swapped in.
    New,
    /// Receives the old versions.
    Old,
    /// Receives foreign or modified entries that occupy a path to which an old version returns.
    Aside,
}

impl StageArea {
    fn dir_name(self) -> &'static str {
        match self {
            StageArea::New => NEW_DIR,
            StageArea::Old => OLD_DIR,
            StageArea::Aside => ASIDE_DIR,
        }
    }
}

impl<'a> Swap<'a> {
    pub(super) fn new(root: &'a Directory, stage: &'a Directory, journal: &'a Journal) -> Swap<'a> {
        Swap {
            root,
            stage,
            journal,
        }
    }

    /// Completes the swap from its current state, or rolls it back if it cannot be completed.
    ///
    /// # Errors
    /// Fails with [`Error::Altered`], without changing anything, if neither direction is possible.
    /// Fails with [`Error::Unfinished`] if the journal remains for the next command.
    pub(super) fn run(&self, disk: &mut Disk) -> Result<SwapOutcome, Error> {
        let rollback_cause = match self.choose_direction()? {
            SwapDirection::RollForward => match self.roll_forward(disk) {
                Ok(()) => return self.finish_completed(disk),
                Err(error) => error,
            },
            SwapDirection::RollBack => Error::Changed {
                path: self.find_obstacle()?,
            },
        };
        self.roll_back_and_finish(disk, rollback_cause)
    }

    /// Cleans up after all entries have been swapped in.
    fn finish_completed(&self, disk: &mut Disk) -> Result<SwapOutcome, Error> {
        match self.clean_up(disk, SwapDirection::RollForward) {
            Ok(replaced_dir) => Ok(SwapOutcome {
                replaced_dir,
                rollback_cause: None,
            }),
            Err(error) => Err(self.unfinished_error(error)),
        }
    }

    /// Rolls all entries back and cleans up. `cause` is the reason why the swap cannot be
    /// completed.
    fn roll_back_and_finish(&self, disk: &mut Disk, cause: Error) -> Result<SwapOutcome, Error> {
        let rollback = self
            .roll_back(disk)
            .and_then(|()| self.clean_up(disk, SwapDirection::RollBack));
        match rollback {
            Ok(replaced_dir) => Ok(SwapOutcome {
                replaced_dir,
                rollback_cause: Some(cause),
            }),
            // The original failure is more useful to the user than that of the rollback.
            Err(_) => Err(self.unfinished_error(cause)),
        }
    }

    fn unfinished_error(&self, cause: Error) -> Error {
        Error::Unfinished {
            stage: self.stage.path().to_owned(),
            cause: Box::new(cause),
        }
    }

    /// Chooses to roll forward if every entry allows that, and otherwise to roll back if every
    /// entry allows that. Fails with [`Error::Altered`] if neither holds.
    pub(super) fn choose_direction(&self) -> Result<SwapDirection, Error> {
        let mut missing_new = Vec::new();
        let mut missing_old = Vec::new();
        for entry in &self.journal.entries {
            let state = self.inspect_entry(entry)?;
            if !state.can_roll_forward() {
                missing_new.push(self.area_path(StageArea::New, entry));
            }
            if !state.can_roll_back() {
                let path = if state.in_old.is_some() {
                    self.area_path(StageArea::Old, entry)
                } else {
                    self.live_path(entry)
                };
                missing_old.push(path);
            }
        }

        if missing_new.is_empty() {
            Ok(SwapDirection::RollForward)
        } else if missing_old.is_empty() {
            Ok(SwapDirection::RollBack)
        } else {
            Err(Error::altered(
                self.stage.path(),
                [missing_new, missing_old].concat(),
            ))
        }
    }

    /// Returns the path that prevents the swap from rolling forward: a foreign entry if there is
    /// one, and otherwise the staged path of the first entry that cannot be completed.
    fn find_obstacle(&self) -> Result<PathBuf, Error> {
        if let Some(entry) = self.find_entry(|state| state.occupant() == Occupant::Foreign)? {
            return Ok(self.live_path(entry));
        }
        let blocked = self.find_entry(|state| !state.can_roll_forward())?;
        let name = blocked.map_or("", |entry| &entry.name);
        Ok(self.stage.path().join(NEW_DIR).join(name))
    }

    /// Finds the version of `entry` that running the swap in `direction` would leave in
    /// place. If there is no such version, the returned path does not exist.
    pub(super) fn locate_surviving_version(
        &self,
        entry: &JournalEntry,
        direction: SwapDirection,
    ) -> Result<PathBuf, Error> {
        let state = self.inspect_entry(entry)?;
        let is_new_live = state.occupant() == Occupant::New;
        let is_old_moved = state.in_old.is_some();

        let path = match direction {
            SwapDirection::RollForward if is_new_live || (entry.is_removal() && is_old_moved) => {
                self.live_path(entry)
            }
            SwapDirection::RollForward => self.area_path(StageArea::New, entry),
            SwapDirection::RollBack if state.is_exchanged() => {
                self.area_path(StageArea::New, entry)
            }
            SwapDirection::RollBack if is_new_live || is_old_moved => {
                self.area_path(StageArea::Old, entry)
            }
            SwapDirection::RollBack => self.live_path(entry),
        };
        Ok(path)
    }

    /// Swaps in all entries and makes the renames durable.
    fn roll_forward(&self, disk: &mut Disk) -> Result<(), Error> {
        for entry in &self.journal.entries {
            let state = self.inspect_entry(entry)?;
            if !state.can_roll_forward() {
                return Err(Error::Changed {
                    path: self.live_path(entry),
                });
            }
            if entry.is_removal() {
                self.move_removed_entry(disk, entry, &state)?;
            } else {
                self.swap_in_entry(disk, entry, &state)?;
            }
        }
        self.sync_renames(disk)
    }

    /// Moves the new version of `entry` to its live path and the old version to `old/`, skipping
    /// the renames that have already happened.
    fn swap_in_entry(
        &self,
        disk: &mut Disk,
        entry: &JournalEntry,
        state: &SwapState,
    ) -> Result<(), Error> {
        if state.in_new.is_none() {
            return Ok(());
        }
        // Both areas are created before an error of either is reported.
        let new_parent = self.ensure_area_parent(disk, StageArea::New, entry);
        let old_parent = self.ensure_area_parent(disk, StageArea::Old, entry);
        let new_parent = new_parent?;
        let live_parent = self.open_live_parent(entry)?;
        let old_parent = old_parent?;
        let in_new = EntryRef::new(&new_parent, entry.file_name());
        let live = EntryRef::new(&live_parent, entry.file_name());
        let in_old = EntryRef::new(&old_parent, entry.file_name());

        match state.occupant() {
            Occupant::Old => replace_live_version(disk, in_new, live, in_old),
            Occupant::Vacant => disk.rename_no_replace(in_new, live),
            // The exchange has already happened, so `new/` holds the old version.
            Occupant::New | Occupant::Foreign => disk.rename_no_replace(in_new, in_old),
        }
    }

    /// Moves an entry that has no new version to `old/`, unless that has already happened.
    fn move_removed_entry(
        &self,
        disk: &mut Disk,
        entry: &JournalEntry,
        state: &SwapState,
    ) -> Result<(), Error> {
        if state.in_old.is_some() || state.live.is_none() {
            return Ok(());
        }
        let live_parent = self.open_live_parent(entry)?;
        let old_parent = self.ensure_area_parent(disk, StageArea::Old, entry)?;
        let live = EntryRef::new(&live_parent, entry.file_name());
        let in_old = EntryRef::new(&old_parent, entry.file_name());
        disk.rename_no_replace(live, in_old)
            .map_err(classify_rename_error)
    }

    /// Restores all old entries in reverse order, and makes the renames durable. Moves nothing
    /// unless every entry can be restored.
    fn roll_back(&self, disk: &mut Disk) -> Result<(), Error> {
        if let Some(entry) = self.find_entry(|state| !state.can_roll_back())? {
            return Err(Error::Changed {
                path: self.live_path(entry),
            });
        }
        for entry in self.journal.entries.iter().rev() {
            self.roll_back_entry(disk, entry)?;
        }
        self.sync_renames(disk)
    }

    /// Vacates the live path of `entry` and moves the old version back, if there was one.
    fn roll_back_entry(&self, disk: &mut Disk, entry: &JournalEntry) -> Result<(), Error> {
        let state = self.inspect_entry(entry)?;
        let is_old_in_stage = state.is_exchanged() || state.in_old.is_some();
        let is_new_live = state.occupant() == Occupant::New;
        if !is_old_in_stage && !is_new_live {
            return Ok(());
        }
        let name = entry.file_name();
        let live_parent = self.open_live_parent(entry)?;
        let old_parent = self.ensure_area_parent(disk, StageArea::Old, entry)?;
        let new_parent = self.ensure_area_parent(disk, StageArea::New, entry)?;
        let live = EntryRef::new(&live_parent, name);
        let in_old = EntryRef::new(&old_parent, name);

        // Free the name in `new/`. A crash after this looks like a completed swap of the entry.
        if state.is_exchanged() {
            disk.rename_no_replace(EntryRef::new(&new_parent, name), in_old)?;
        }

        // `new/` is deleted with the stage, so only an unmodified new version may return there.
        // Anything else goes to `aside/`, which is preserved.
        if let Some(occupant) = state.live {
            let is_free_in_new = state.in_new.is_none() || state.is_exchanged();
            let destination = if is_new_live && occupant.is_unchanged && is_free_in_new {
                new_parent
            } else {
                self.ensure_area_parent(disk, StageArea::Aside, entry)?
            };
            disk.rename_no_replace(live, EntryRef::new(&destination, name))?;
        }

        // A crash here leaves the live path vacant, and both versions in the stage.
        if is_old_in_stage {
            disk.rename_no_replace(in_old, live)?;
        }
        Ok(())
    }

    /// Syncs every directory that the renames may have changed. Without this, a power failure could
    /// revert a rename after the journal is gone, and nothing would detect the mixed state.
    fn sync_renames(&self, disk: &mut Disk) -> Result<(), Error> {
        let mut retained_dirs: Vec<PathBuf> = self
            .journal
            .entries
            .iter()
            .filter_map(JournalEntry::parent_name)
            .map(PathBuf::from)
            .collect();
        retained_dirs.dedup();
        disk.sync_paths(self.root, &retained_dirs)?;

        let mut stage_dirs = Vec::new();
        for area in [StageArea::New, StageArea::Old, StageArea::Aside] {
            let Some(area_dir) = open_subdir(self.stage, area.dir_name())? else {
                continue;
            };
            let area_path = Path::new(area.dir_name());
            for subdir in &retained_dirs {
                if area_dir.lstat(subdir)?.as_ref().is_some_and(is_directory) {
                    stage_dirs.push(area_path.join(subdir));
                }
            }
            stage_dirs.push(area_path.to_owned());
        }
        disk.sync_paths(self.stage, &stage_dirs)?;

        disk.sync_directory(self.root)?;
        disk.sync_directory(self.stage)
    }

    /// Moves the displaced entries to `.replaced-*` directories, and then removes the journal and
    /// the stage. Returns the first of those directories.
    ///
    /// The entries are already all new or all old. After a crash, the next command finds the
    /// journal, has nothing left to swap, and repeats the cleanup.
    fn clean_up(
        &self,
        disk: &mut Disk,
        direction: SwapDirection,
    ) -> Result<Option<PathBuf>, Error> {
        let old_dir = self.preserve_area(disk, StageArea::Old, direction)?;
        let aside_dir = self.preserve_area(disk, StageArea::Aside, direction)?;
        disk.remove_file(EntryRef::new(self.stage, JOURNAL_FILE))?;

        // Errors no longer matter, because the state is consistent. If the journal reappears or the
        // stage remains, the next command removes it.
        if disk.sync_directory(self.stage).is_ok() {
            let _ = disk.remove_tree(EntryRef::new(self.root, self.stage.name()));
            // A power cut would otherwise bring the empty stage back, and `verify` would warn.
            let _ = disk.sync_directory(self.root);
        }
        Ok(old_dir.or(aside_dir))
    }

    /// Renames an area of the stage to a `.replaced-*` directory, and returns the new path. An area
    /// that holds only empty directories is removed instead.
    fn preserve_area(
        &self,
        disk: &mut Disk,
        area: StageArea,
        direction: SwapDirection,
    ) -> Result<Option<PathBuf>, Error> {
        let Some(area_dir) = open_subdir(self.stage, area.dir_name())? else {
            return Ok(None);
        };
        let content = remove_empty_subdirs(disk, &area_dir)?;

        // The record describes a completed replacement, and must be durable inside the area before
        // the area is renamed. An interrupted process may have moved it here before a rollback.
        let needs_record = content.has_entries
            && area == StageArea::Old
            && direction == SwapDirection::RollForward;
        let record = EntryRef::new(&area_dir, RECORD_FILE);
        if needs_record {
            if !content.has_record && self.stage.contains(RECORD_FILE)? {
                disk.rename_no_replace(EntryRef::new(self.stage, RECORD_FILE), record)?;
            }
            disk.sync_directory(&area_dir)?;
        } else if content.has_record {
            disk.remove_file(record)?;
        }

        let area_entry = EntryRef::new(self.stage, area.dir_name());
        if !content.has_entries {
            disk.remove_dir(area_entry)?;
            return Ok(None);
        }
        let name = self.unused_replaced_name()?;
        let replaced = EntryRef::new(self.root, &name);
        disk.rename_no_replace(area_entry, replaced)?;
        disk.sync_directory(self.root)?;
        Ok(Some(replaced.path()))
    }

    /// Returns the journal's `.replaced-*` name, with the suffix `-2`, `-3`, ... if it is taken.
    fn unused_replaced_name(&self) -> Result<String, Error> {
        let mut name = self.journal.replaced.clone();
        for suffix in 2_u32.. {
            if !self.root.contains(&name)? {
                break;
            }
            name = format!("{}-{suffix}", self.journal.replaced);
        }
        Ok(name)
    }

    /// Returns the first entry whose state satisfies `predicate`.
    fn find_entry(
        &self,
        predicate: impl Fn(&SwapState) -> bool,
    ) -> Result<Option<&JournalEntry>, Error> {
        for entry in &self.journal.entries {
            if predicate(&self.inspect_entry(entry)?) {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    /// Inspects the three locations at which a version of `entry` may be.
    fn inspect_entry(&self, entry: &JournalEntry) -> Result<SwapState, Error> {
        let in_new = self.fingerprint_in_area(StageArea::New, entry)?;
        let live = EntryFingerprint::compute(EntryRef::new(
            &self.open_live_parent(entry)?,
            entry.file_name(),
        ))?;
        let in_old = self.fingerprint_in_area(StageArea::Old, entry)?;
        Ok(SwapState::new(
            entry,
            EntryLocations {
                in_new,
                live,
                in_old,
            },
        ))
    }

    /// Returns the fingerprint of whatever has the name of `entry` in an area of the stage.
    fn fingerprint_in_area(
        &self,
        area: StageArea,
        entry: &JournalEntry,
    ) -> Result<Option<EntryFingerprint>, Error> {
        let Some(area_dir) = open_subdir(self.stage, area.dir_name())? else {
            return Ok(None);
        };
        let Some(parent) = open_entry_parent(area_dir, entry)? else {
            return Ok(None);
        };
        EntryFingerprint::compute(EntryRef::new(&parent, entry.file_name()))
    }

    /// Returns the path at which op-conductor reads `entry`.
    fn live_path(&self, entry: &JournalEntry) -> PathBuf {
        self.root.path().join(&entry.name)
    }

    /// Returns the path of `entry` in an area of the stage.
    fn area_path(&self, area: StageArea, entry: &JournalEntry) -> PathBuf {
        self.stage.path().join(area.dir_name()).join(&entry.name)
    }

    /// Opens the parent of the live path of `entry`. Fails with [`Error::Altered`] if it is gone.
    fn open_live_parent(&self, entry: &JournalEntry) -> Result<Directory, Error> {
        let Some(parent) = open_entry_parent(self.root.try_clone()?, entry)? else {
            let missing = self
                .root
                .path()
                .join(entry.parent_name().unwrap_or_default());
            return Err(Error::altered(self.stage.path(), vec![missing]));
        };
        Ok(parent)
    }

    /// Opens the parent of `entry` in an area of the stage, and creates it if it is missing.
    fn ensure_area_parent(
        &self,
        disk: &mut Disk,
        area: StageArea,
        entry: &JournalEntry,
    ) -> Result<Directory, Error> {
        let area_dir = ensure_subdir(disk, self.stage, area.dir_name())?;
        match entry.parent_name() {
            Some(name) => ensure_subdir(disk, &area_dir, name),
            None => Ok(area_dir),
        }
    }
}

/// Moves the old version from `live` to `in_old`, and the new version from `in_new` to `live`. If
/// the file system can exchange entries, `live` is never vacant.
fn replace_live_version(
    disk: &mut Disk,
    in_new: EntryRef<'_>,
    live: EntryRef<'_>,
    in_old: EntryRef<'_>,
) -> Result<(), Error> {
    let was_exchanged = disk
        .try_exchange(in_new, live)
        .map_err(classify_rename_error)?;
    if was_exchanged {
        // A crash here leaves the new version live, and the old version in `new/`.
        return disk.rename_no_replace(in_new, in_old);
    }

    disk.rename_no_replace(live, in_old)
        .map_err(classify_rename_error)?;
    // A crash here leaves the live path vacant, and both versions in the stage.
    disk.rename_no_replace(in_new, live)
}

/// The content of an area of the stage, apart from empty directories.
#[derive(Debug, Default)]
struct AreaContent {
    has_record: bool,
    has_entries: bool,
}

/// Removes the empty subdirectories of an area, and reports what remains.
fn remove_empty_subdirs(disk: &mut Disk, area_dir: &Directory) -> Result<AreaContent, Error> {
    let mut content = AreaContent::default();
    for (name, _) in area_dir.entries()? {
        if name == RECORD_FILE {
            content.has_record = true;
        } else if area_dir
            .child(&name)
            .and_then(|subdir| subdir.is_empty())
            .unwrap_or(false)
        {
            disk.remove_dir(EntryRef::new(area_dir, &name))?;
        } else {
            content.has_entries = true;
        }
    }
    Ok(content)
}

/// Opens the directory that directly contains `entry`, which is `top` or a subdirectory of it.
fn open_entry_parent(top: Directory, entry: &JournalEntry) -> Result<Option<Directory>, Error> {
    match entry.parent_name() {
        Some(name) => open_subdir(&top, name),
        None => Ok(Some(top)),
    }
}

/// Opens the subdirectory `name`, and creates it if it is missing.
fn ensure_subdir(disk: &mut Disk, parent: &Directory, name: &str) -> Result<Directory, Error> {
    if let Some(existing) = open_subdir(parent, name)? {
        return Ok(existing);
    }
    let entry = EntryRef::new(parent, name);
    let created = disk.create_dir(entry)?;
    disk.set_mode(entry, DIRECTORY_MODE)?;
    Ok(created)
}

/// Opens the subdirectory `name`. Returns `None` if it is missing, a file or a symbolic link.
fn open_subdir(parent: &Directory, name: &str) -> Result<Option<Directory>, Error> {
    match parent.child(name) {
        Ok(directory) => Ok(Some(directory)),
        Err(error) => match Errno::from_io_error(&error.source) {
            Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP) => Ok(None),
            _ => Err(error.into()),
        },
    }
}

/// Converts the error of a rename into a more specific one if the entry cannot be moved at all.
fn classify_rename_error(error: Error) -> Error {
    let Error::Io(IoError { path, source, .. }) = &error else {
        return error;
    };
    match Errno::from_io_error(source) {
        Some(Errno::BUSY) => Error::MountPoint { path: path.clone() },
        Some(Errno::XDEV) => Error::Immovable { path: path.clone() },
        _ => error,
    }
}
