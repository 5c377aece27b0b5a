//! Assigns an owner to each new file and directory.
//!
//! Root often runs this tool on the state of a service user, who must be able to use the result.
//! An entry gets the first of these owners:
//!
//! 1. The owner that the user requested.
//! 2. The owner of the file of which the entry is a copy.
//! 3. The owner of the server to which the entry belongs, which `state::owner` chooses.
//! 4. The owner of the output directory.
//!
//! Only root can give a file away, so the last two apply only to root. For other users,
//! `state::access` keeps the state accessible to its former owner.
//!
//! A backup belongs to the owner of the backup directory if that user owns all the copied files.

use std::collections::HashMap;
use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::Stat;
use rustix::process::geteuid;

use super::directory::Directory;
use super::disk::{Disk, EntryRef, Owner};
use super::error::Error;

impl Owner {
    pub(crate) fn from_metadata(metadata: &Metadata) -> Owner {
        Owner {
            uid: metadata.uid(),
            gid: metadata.gid(),
        }
    }

    fn from_stat(stat: &Stat) -> Owner {
        Owner {
            uid: stat.st_uid,
            gid: stat.st_gid,
        }
    }

    pub(crate) fn is_superuser(self) -> bool {
        self.uid == 0
    }
}

/// The owners of the new entries of one output directory. By default, none is assigned.
#[derive(Debug, Default)]
pub(super) struct Owners {
    requested: Option<Owner>,
    /// The owner of everything at or below each path. The longest path applies.
    by_path: HashMap<PathBuf, Owner>,
    of_directory: Option<Owner>,
    /// Whether a user other than root may keep a copy that cannot get its original's owner.
    pub(super) may_take_over_copies: bool,
}

impl Owners {
    pub(super) fn new(directory: &Directory, requested: Option<Owner>) -> Result<Owners, Error> {
        let owner = Owner::from_stat(&directory.stat()?);
        let is_inherited = geteuid().is_root() && !owner.is_superuser();
        Ok(Owners {
            requested,
            by_path: HashMap::new(),
            of_directory: is_inherited.then_some(owner),
            may_take_over_copies: false,
        })
    }

    /// Makes `owner` the default at and below `path`. Returns whether defaults have any effect.
    pub(super) fn set_default(&mut self, path: PathBuf, owner: Owner) -> bool {
        let has_effect = self.requested.is_none() && geteuid().is_root();
        if has_effect {
            self.by_path.insert(path, owner);
        }
        has_effect
    }

    /// Sets the owner of `entry`, which will be at `path` in the output directory. If the entry is
    /// a copy, `original` is the owner of its source.
    pub(super) fn assign(
        &self,
        disk: &mut Disk,
        entry: EntryRef<'_>,
        path: &Path,
        original: Option<Owner>,
    ) -> Result<(), Error> {
        let default = path.ancestors().find_map(|path| self.by_path.get(path));
        let required = self.requested.or(original).or(default.copied());
        let Some(owner) = required.or(self.of_directory) else {
            return Ok(());
        };
        // `chown` can be denied even if it would change nothing, so it is skipped in that case.
        let current = entry.directory.lstat(entry.name)?;
        if current.as_ref().map(Owner::from_stat) == Some(owner) {
            return Ok(());
        }
        let may_take_over =
            self.may_take_over_copies && self.requested.is_none() && !geteuid().is_root();
        let lacks_only_group =
            self.requested.is_none() && current.is_some_and(|stat| stat.st_uid == owner.uid);
        // The directory's owner is only a guess. Root in a container may lack CAP_CHOWN or a mapping
        // for that user, and must still be able to write to a shared directory.
        let is_optional = required.is_none() || lacks_only_group || may_take_over;
        match disk.set_owner(entry, owner) {
            Err(Error::Io(error)) if is_optional && error.is_denied() => Ok(()),
            result => result,
        }
    }
}
