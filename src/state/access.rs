//! Keeps new state accessible to op-conductor, for all commands that write state.
//!
//! op-conductor reaches its files as their owner, or through their group, as on a volume with
//! Kubernetes' `fsGroup`. The `owner` module chooses the owner, which only root can set. This module
//! then applies one rule, before the commit:
//!
//! 1. A new entry keeps the mode and the group of the entry that it replaces.
//! 2. If the old databases were shared, or their owner cannot be kept, all new entries are shared.
//! 3. If sharing would not give the former owner access, the command is refused.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::process::{getegid, geteuid, getgroups};

use super::default_acl;
use super::dir::StateDir;
use super::owner::read_metadata;
use crate::durable::{self, IoError, Root, Staging};
use crate::host::UserAccount;
use crate::raft::SNAPSHOTS_DIR;

const OWNER_BITS: u32 = 0o700;
const GROUP_BITS: u32 = 0o070;
const OTHERS_BITS: u32 = 0o007;
const GROUP_WRITE: u32 = 0o020;
const OTHERS_WRITE: u32 = 0o002;
const SETGID: u32 = 0o2000;
const STICKY: u32 = 0o1000;

/// The users who need the same access to a server's new files as their owner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sharing {
    OwnerOnly,
    /// The members of the group with this id.
    Group(u32),
    AllUsers,
}

impl Sharing {
    /// Chooses the sharing for the state that `staging` writes to the server directory `dir`.
    ///
    /// # Errors
    /// Fails if the owner of the existing databases could not open the new ones, or cannot be
    /// determined.
    pub(super) fn choose(staging: &Staging, dir: &StateDir) -> Result<Sharing, IoError> {
        if staging.has_requested_owner() {
            return Ok(Sharing::OwnerOnly);
        }
        let creator_uid = staging.creator_uid()?;
        let directory = read_metadata(dir.path())?;
        let Some(database) = database_metadata(dir)? else {
            let volume = directory.or(read_metadata(staging.root().path())?);
            return Ok(volume.map_or(Sharing::OwnerOnly, |volume| {
                Sharing::from_volume(&volume, creator_uid)
            }));
        };
        if database.mode() & OTHERS_WRITE != 0 {
            return Ok(Sharing::AllUsers);
        }

        let gid = database.gid();
        let can_set_group = geteuid().is_root() || is_own_group(gid);
        let changes_owner = !geteuid().is_root() && ![0, creator_uid].contains(&database.uid());
        // The owner of the directory is the best guess for op-conductor's user, as in `verify`.
        let is_service_user = directory.is_some_and(|directory| directory.uid() == creator_uid);
        if changes_owner
            && !is_service_user
            && (!can_set_group || is_outside_group(database.uid(), gid))
        {
            // Only the databases' group counts, because a container lacks the owner's other groups.
            let owner_gid = account_groups(database.uid())
                .is_none_or(|groups| groups.contains(&gid))
                .then_some(gid);
            let parents = [staging.root().path(), dir.path()];
            if parents
                .iter()
                .all(|parent| default_acl::grants_access(parent, database.uid(), owner_gid))
            {
                // The new files inherit that entry, and their group permissions are its mask.
                return Ok(Sharing::Group(getegid().as_raw()));
            }
            return Err(IoError::owner_change_denied(dir.path()));
        }
        if can_set_group && (changes_owner || database.mode() & GROUP_WRITE != 0) {
            return Ok(Sharing::Group(gid));
        }
        Ok(Sharing::OwnerOnly)
    }

    /// Returns the sharing in a directory without databases. op-conductor may reach the directory
    /// through its group if the creator of the files does, or if it was assigned to another group
    /// than the creator's.
    fn from_volume(directory: &Metadata, creator_uid: u32) -> Sharing {
        let is_shared = directory.mode() & (GROUP_WRITE | STICKY) == GROUP_WRITE;
        let is_root = creator_uid == 0;
        let is_for_other_users = if directory.uid() == creator_uid {
            directory.gid() != getegid().as_raw()
        } else {
            // Root gives the files to the owner of the directory.
            !is_root
        };
        if is_shared && is_for_other_users && (is_root || is_own_group(directory.gid())) {
            Sharing::Group(directory.gid())
        } else {
            Sharing::OwnerOnly
        }
    }

    /// Sets the group and the mode of the staged `path`. `replaced` is the entry whose place it takes.
    pub(super) fn apply(
        self,
        staging: &mut Staging,
        path: &Path,
        replaced: Option<&Metadata>,
    ) -> Result<(), durable::Error> {
        let location = staging.staged_path(path);
        let staged = location
            .symlink_metadata()
            .map_err(IoError::context("inspecting", &location))?;
        let replaced = replaced.filter(|old| old.file_type() == staged.file_type());

        let mut mode = replaced.unwrap_or(&staged).mode() | (staged.mode() & OWNER_BITS);
        if staging.has_requested_owner() {
            // op-conductor is known to be the owner, so it needs no old permissions of other users.
            mode &= staged.mode() | !OTHERS_BITS;
        }
        let mut has_same_owner = false;
        if let Some(old) = replaced {
            if old.gid() == staged.gid() && staged.mode() & GROUP_WRITE != 0 {
                // A backup records that the group shared this entry. A manual copy may have lost that.
                mode |= staged.mode() & GROUP_BITS;
            }
            if try_keep_group(staging, path, &staged, old) {
                has_same_owner = old.uid() == staged.uid();
            } else {
                // The permissions of the old group are not meant for the new one.
                mode &= staged.mode() | !GROUP_BITS;
            }
        }

        if !has_same_owner {
            let owner_bits = mode & OWNER_BITS;
            match self {
                Sharing::OwnerOnly => {}
                Sharing::Group(gid) => {
                    staging.set_group(path, gid)?;
                    mode |= owner_bits >> 3;
                }
                Sharing::AllUsers => mode |= (owner_bits >> 3) | (owner_bits >> 6),
            }
        }

        mode &= if staged.is_dir() {
            SETGID | STICKY | 0o777
        } else {
            0o777
        };
        if mode == staged.mode() & 0o7777 {
            return Ok(());
        }
        staging.set_mode_only(path, mode)
    }
}

/// Returns the metadata of the entry that the staged `path` replaces in `root`, if there is one.
pub(super) fn replaced_metadata(root: &Root, path: &Path) -> Result<Option<Metadata>, IoError> {
    match read_metadata(&root.locate_after_recovery(&path.to_string_lossy())) {
        // A damaged or unreadable snapshot must not block the restore that replaces it.
        Err(_) if path.iter().any(|name| name == SNAPSHOTS_DIR) => Ok(None),
        result => result,
    }
}

/// Returns the metadata of a database in `dir`, or `None` if both are absent.
fn database_metadata(dir: &StateDir) -> Result<Option<Metadata>, IoError> {
    match read_metadata(&dir.log_path())? {
        Some(log) => Ok(Some(log)),
        None => read_metadata(&dir.stable_path()),
    }
}

/// Gives the staged `path` the group of the `old` entry, and returns whether it now has that group.
/// A new owner that `--owner` or root has chosen comes with a group of its own.
fn try_keep_group(staging: &mut Staging, path: &Path, staged: &Metadata, old: &Metadata) -> bool {
    let has_chosen_owner =
        staging.has_requested_owner() || (geteuid().is_root() && old.uid() != staged.uid());
    old.gid() == staged.gid() || (!has_chosen_owner && staging.set_group(path, old.gid()).is_ok())
}

/// Returns whether this process is a member of the group `gid`.
fn is_own_group(gid: u32) -> bool {
    getegid().as_raw() == gid
        || getgroups().is_ok_and(|groups| groups.iter().any(|group| group.as_raw() == gid))
}

/// Returns whether the user `uid` is known not to be in `gid`, which is a group of this process.
///
/// A container's runtime assigns groups that no account lists. The accounts therefore count only if
/// they explain the membership of this process.
fn is_outside_group(uid: u32, gid: u32) -> bool {
    account_groups(uid).is_some_and(|groups| !groups.contains(&gid))
        && account_groups(geteuid().as_raw()).is_some_and(|groups| groups.contains(&gid))
}

fn account_groups(uid: u32) -> Option<Vec<u32>> {
    UserAccount::find(&uid.to_string()).ok()??.group_ids().ok()
}
