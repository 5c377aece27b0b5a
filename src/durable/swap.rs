//! From the commit point on: each entry swapped in, or all put back.

use std::path::{Path, PathBuf};

use rustix::io::Errno;

use super::ROOT_MODE;
use super::directory::Directory;
use super::disk::{At, Disk};
use super::error::{Error, IoError};
use super::fingerprint::Identity;
use super::journal::{Entry, JOURNAL, Journal, RECORD_FILE, altered};
use super::swap_state::{Holder, Whereabouts};

/// A decided replacement.
#[derive(Debug)]
pub(super) struct Swap<'a> {
    pub(super) root: &'a Directory,
    pub(super) stage: &'a Directory,
    pub(super) journal: &'a Journal,
}

/// Outcome of a decided replacement.
#[derive(Debug)]
pub(super) struct Settled {
    /// Directory that has what was replaced, or was in the way.
    pub(super) replaced: Option<PathBuf>,
    /// Reason why it was undone; none if it was finished.
    pub(super) undone: Option<Error>,
}

/// Direction of a replacement.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Finish,
    Undo,
}

/// A directory of the stage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Side {
    /// New entries.
    New,
    /// Entries that they replace.
    Old,
    /// Entries that somebody put or changed in a place to which an old entry returns.
    Aside,
}

impl Side {
    fn name(self) -> &'static str {
        match self {
            Side::New => "new",
            Side::Old => "old",
            Side::Aside => "aside",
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

    /// Finishes the replacement from wherever it is, or undoes it.
    ///
    /// # Errors
    /// [`Error::Altered`] when it can be neither; then nothing was changed.
    pub(super) fn settle(&self, disk: &mut Disk) -> Result<Settled, Error> {
        let finished = match self.direction()? {
            Direction::Finish => self.finish(disk),
            Direction::Undo => Err(self.obstacle()?),
        };
        let unfinished = |cause| Error::Unfinished {
            stage: self.stage.path().to_owned(),
            cause: Box::new(cause),
        };
        let undone = match finished {
            Ok(()) => None,
            Err(cause) => match self.undo(disk) {
                Ok(()) => Some(cause),
                Err(_) => return Err(unfinished(cause)),
            },
        };
        let direction = if undone.is_some() {
            Direction::Undo
        } else {
            Direction::Finish
        };
        match self
            .retire(disk, direction)
            .and_then(|replaced| self.clear(disk).map(|()| replaced))
        {
            Ok(replaced) => Ok(Settled { replaced, undone }),
            Err(error) => Err(unfinished(undone.unwrap_or(error))),
        }
    }

    /// Forward if all new entries are there, else back if all old ones are.
    pub(super) fn direction(&self) -> Result<Direction, Error> {
        let (mut no_new, mut no_old) = (Vec::new(), Vec::new());
        for entry in &self.journal.entries {
            let found = self.whereabouts(entry)?;
            if !found.can_finish() {
                no_new.push(self.staged(Side::New, &entry.name));
            }
            if !found.can_undo() {
                let is_kept = found.kept.is_some();
                no_old.push(if is_kept {
                    self.staged(Side::Old, &entry.name)
                } else {
                    self.root.path().join(&entry.name)
                });
            }
        }
        match (no_new.is_empty(), no_old.is_empty()) {
            (true, _) => Ok(Direction::Finish),
            (false, true) => Ok(Direction::Undo),
            (false, false) => Err(altered(self.stage.path(), [no_new, no_old].concat())),
        }
    }

    /// Present path of the entry that will be called `name` after this, before anything is moved.
    pub(super) fn path_after(&self, name: &str, direction: Direction) -> Option<PathBuf> {
        let entry = self
            .journal
            .entries
            .iter()
            .find(|entry| entry.name == name)?;
        let found = self.whereabouts(entry).ok()?;
        let staged = |side| self.staged(side, name);
        Some(match (direction, found.holder()) {
            (Direction::Finish, _) if entry.new.is_none() && found.kept.is_some() => {
                self.root.path().join(name)
            }
            (Direction::Finish, Holder::New) => self.root.path().join(name),
            (Direction::Finish, _) => staged(Side::New),
            (Direction::Undo, _) if found.is_exchanged() => staged(Side::New),
            // There is nothing where nothing was.
            (Direction::Undo, Holder::New) => staged(Side::Old),
            (Direction::Undo, _) if found.kept.is_some() => staged(Side::Old),
            (Direction::Undo, _) => self.root.path().join(name),
        })
    }

    fn staged(&self, side: Side, name: &str) -> PathBuf {
        self.stage.path().join(side.name()).join(name)
    }

    fn finish(&self, disk: &mut Disk) -> Result<(), Error> {
        self.journal
            .entries
            .iter()
            .try_for_each(|entry| self.finish_entry(disk, entry))?;
        self.sync(disk)
    }

    fn finish_entry(&self, disk: &mut Disk, entry: &Entry) -> Result<(), Error> {
        let found = self.whereabouts(entry)?;
        if !found.can_finish() {
            return Err(Error::Changed {
                path: self.root.path().join(&entry.name),
            });
        }
        if entry.new.is_none() {
            return self.finish_removal(disk, entry, &found);
        }
        if found.staged.is_none() {
            return Ok(());
        }
        let [new, old] = [Side::New, Side::Old].map(|side| self.room(disk, side, entry));
        let (new, place, old) = (new?, self.place(entry)?, old?);
        let [staged, place, kept] =
            [&new, &place, &old].map(|directory| At::new(directory, entry.last_name()));
        match found.holder() {
            Holder::Old if disk.exchange(staged, place).map_err(immovable)? => {
                disk.rename_new(staged, kept)
            }
            Holder::Old => {
                disk.rename_new(place, kept).map_err(immovable)?;
                disk.rename_new(staged, place)
            }
            Holder::Nobody => disk.rename_new(staged, place),
            Holder::New | Holder::Other => disk.rename_new(staged, kept),
        }
    }

    /// Moves an entry that has no new version to `old/`, unless that has happened already.
    fn finish_removal(
        &self,
        disk: &mut Disk,
        entry: &Entry,
        found: &Whereabouts,
    ) -> Result<(), Error> {
        if found.kept.is_some() || found.place.is_none() {
            return Ok(());
        }
        let place = self.place(entry)?;
        let old = self.room(disk, Side::Old, entry)?;
        disk.rename_new(
            At::new(&place, entry.last_name()),
            At::new(&old, entry.last_name()),
        )
        .map_err(immovable)
    }

    fn undo(&self, disk: &mut Disk) -> Result<(), Error> {
        // All or nothing here, too.
        if let Some(entry) = self.first(|found| !found.can_undo())? {
            return Err(Error::Changed {
                path: self.root.path().join(&entry.name),
            });
        }
        self.journal
            .entries
            .iter()
            .rev()
            .try_for_each(|entry| self.undo_entry(disk, entry))?;
        self.sync(disk)
    }

    fn undo_entry(&self, disk: &mut Disk, entry: &Entry) -> Result<(), Error> {
        let found = self.whereabouts(entry)?;
        let returns = found.is_exchanged() || found.kept.is_some();
        let is_new = found.holder() == Holder::New;
        if !returns && !is_new {
            return Ok(());
        }
        let place = self.place(entry)?;
        let (place, name) = (At::new(&place, entry.last_name()), entry.last_name());
        let old = self.room(disk, Side::Old, entry)?;
        let new = self.room(disk, Side::New, entry)?;
        if found.is_exchanged() {
            disk.rename_new(At::new(&new, name), At::new(&old, name))?;
        }
        if let Some(seen) = found.place {
            let is_as_staged =
                is_new && seen.is_unchanged && (found.staged.is_none() || found.is_exchanged());
            let room = if is_as_staged {
                new
            } else {
                self.room(disk, Side::Aside, entry)?
            };
            disk.rename_new(place, At::new(&room, name))?;
        }
        if returns {
            disk.rename_new(At::new(&old, name), place)
        } else {
            Ok(())
        }
    }

    /// The error that names the obstacle to finishing it.
    fn obstacle(&self) -> Result<Error, Error> {
        let is_taken = |found: &Whereabouts| found.holder() == Holder::Other;
        let path = match self.first(is_taken)? {
            Some(entry) => self.root.path().join(&entry.name),
            None => {
                let entry = self.first(|found| !found.can_finish())?;
                self.staged(Side::New, entry.map_or("", |entry| &entry.name))
            }
        };
        Ok(Error::Changed { path })
    }

    fn first(&self, is_it: impl Fn(&Whereabouts) -> bool) -> Result<Option<&Entry>, Error> {
        for entry in &self.journal.entries {
            if is_it(&self.whereabouts(entry)?) {
                return Ok(Some(entry));
            }
        }
        Ok(None)
    }

    /// Renames the replaced entries, and the entries that were in the way, to `.replaced-*`
    /// directories. Returns the first such directory.
    fn retire(&self, disk: &mut Disk, direction: Direction) -> Result<Option<PathBuf>, Error> {
        let old = self.retire_side(disk, Side::Old, direction)?;
        let aside = self.retire_side(disk, Side::Aside, direction)?;
        Ok(old.or(aside))
    }

    /// Renames one side of the stage to a `.replaced-*` directory, or removes it if it holds only
    /// empty directories.
    fn retire_side(
        &self,
        disk: &mut Disk,
        side: Side,
        direction: Direction,
    ) -> Result<Option<PathBuf>, Error> {
        let Some(directory) = find(self.stage, side.name())? else {
            return Ok(None);
        };
        let mut has_record = false;
        let mut has_entries = false;
        for (name, _) in directory.entries()? {
            if name == RECORD_FILE {
                has_record = true;
            } else if directory
                .child(&name)
                .and_then(|entry| entry.is_empty())
                .unwrap_or(false)
            {
                disk.remove_dir(At::new(&directory, &name))?;
            } else {
                has_entries = true;
            }
        }

        // The record describes a finished replacement. An interrupted call may have moved it here
        // before a rollback.
        let needs_record = has_entries && side == Side::Old && direction == Direction::Finish;
        let record = At::new(&directory, RECORD_FILE);
        if needs_record {
            if !has_record && self.stage.look_at(RECORD_FILE)?.is_some() {
                disk.rename_new(At::new(self.stage, RECORD_FILE), record)?;
            }
            disk.sync_directory(&directory)?;
        } else if has_record {
            disk.remove_file(record)?;
        }

        let from = At::new(self.stage, side.name());
        if !has_entries {
            disk.remove_dir(from)?;
            return Ok(None);
        }
        let name = self.free_name()?;
        let replaced = At::new(self.root, &name);
        disk.rename_new(from, replaced)?;
        disk.sync_directory(self.root)?;
        Ok(Some(replaced.path()))
    }

    fn free_name(&self) -> Result<String, Error> {
        let mut name = self.journal.replaced.clone();
        for suffix in 2_u32.. {
            if self.root.inode(&name)?.is_none() {
                break;
            }
            name = format!("{}-{suffix}", self.journal.replaced);
        }
        Ok(name)
    }

    /// Removes the journal, and with it all meaning of the stage, then the stage.
    fn clear(&self, disk: &mut Disk) -> Result<(), Error> {
        disk.remove_file(At::new(self.stage, JOURNAL))?;
        // Should the journal come back, or the stage stay, then the next command deals with it and
        // nothing is half.
        let _ = disk
            .sync_directory(self.stage)
            .and_then(|()| disk.remove_tree(At::new(self.root, self.stage.name())));
        Ok(())
    }

    fn sync(&self, disk: &mut Disk) -> Result<(), Error> {
        let mut within: Vec<PathBuf> = self
            .journal
            .entries
            .iter()
            .filter_map(|entry| Some(entry.directory()?.into()))
            .collect();
        within.dedup();
        disk.sync_all(self.root, &within)?;
        let mut staged = Vec::new();
        for side in [Side::New, Side::Old, Side::Aside] {
            if let Some(directory) = find(self.stage, side.name())? {
                let is_there = |name: &&PathBuf| directory.child(name.as_path()).is_ok();
                staged.extend(
                    within
                        .iter()
                        .filter(is_there)
                        .map(|name| Path::new(side.name()).join(name)),
                );
                staged.push(side.name().into());
            }
        }
        disk.sync_all(self.stage, &staged)?;
        disk.sync_directory(self.root)?;
        disk.sync_directory(self.stage)
    }

    fn whereabouts(&self, entry: &Entry) -> Result<Whereabouts, Error> {
        let identity = |directory: Directory| Identity::of(At::new(&directory, entry.last_name()));
        let staged = |side: Side| match find(self.stage, side.name())? {
            Some(side) => holding(side, entry)?.map_or(Ok(None), identity),
            None => Ok(None),
        };
        Ok(Whereabouts::new(
            entry,
            [
                staged(Side::New)?,
                identity(self.place(entry)?)?,
                staged(Side::Old)?,
            ],
        ))
    }

    /// The directory in which the entry has its place.
    fn place(&self, entry: &Entry) -> Result<Directory, Error> {
        let missing = || {
            altered(
                self.stage.path(),
                vec![self.root.path().join(entry.directory().unwrap_or_default())],
            )
        };
        holding(self.root.try_clone()?, entry)?.ok_or_else(missing)
    }

    /// The directory for the entry on a side of the stage, which is made where it is missing.
    fn room(&self, disk: &mut Disk, side: Side, entry: &Entry) -> Result<Directory, Error> {
        let side = make(disk, self.stage, side.name())?;
        entry
            .directory()
            .into_iter()
            .try_fold(side, |side, name| make(disk, &side, name))
    }
}

/// The directory that has an entry itself: `top`, or the one in it that stays.
fn holding(top: Directory, entry: &Entry) -> Result<Option<Directory>, Error> {
    match entry.directory() {
        None => Ok(Some(top)),
        Some(name) => find(&top, name),
    }
}

fn make(disk: &mut Disk, parent: &Directory, name: &str) -> Result<Directory, Error> {
    if let Some(there) = find(parent, name)? {
        return Ok(there);
    }
    let made = disk.create_dir(At::new(parent, name))?;
    disk.set_mode(At::new(parent, name), ROOT_MODE)?;
    Ok(made)
}

/// A directory, unless there is none: a link or a file in its place is none.
fn find(parent: &Directory, name: &str) -> Result<Option<Directory>, Error> {
    match parent.child(name) {
        Err(error)
            if matches!(
                Errno::from_io_error(&error.source),
                Some(Errno::NOENT | Errno::NOTDIR | Errno::LOOP)
            ) =>
        {
            Ok(None)
        }
        found => Ok(Some(found?)),
    }
}

/// The error of a rename, made specific where the entry can't be moved.
fn immovable(error: Error) -> Error {
    let Error::Io(IoError { path, source, .. }) = &error else {
        return error;
    };
    match Errno::from_io_error(source) {
        Some(Errno::BUSY) => Error::MountPoint { path: path.clone() },
        Some(Errno::XDEV) => Error::Immovable { path: path.clone() },
        _ => error,
    }
}
