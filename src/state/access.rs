//! Keeps new state accessible to op-conductor, for all commands that write state.
//!
//! The `owner` module chooses the owner, which only root can set. This module then applies one rule:
//! new files keep the access that the old ones gave, through their mode, their group and their
//! access control list. They give more only where the former owner needs it, or the group of a shared
//! volume, as with Kubernetes' `fsGroup`. A group or a list that cannot be set is left out, unless
//! the former owner depends on it. The command is then refused. If only other users lose access, a
//! warning is logged, because op-conductor may be one of them.
//!
//! The rule has these limits:
//!
//! - Only replaced files pass on their lists. A backup, a copy in another directory and the undo
//!   record of an empty directory have just the mode, whose group bits were the list's mask.
//! - Such a copy keeps its mode even if it cannot get the group of its original.
//! - If a list cannot be set, the inherited list applies, and may admit other users than the old one.
//! - In a directory without databases, mode 0600 masks the entries of an inherited list.
//! - If only the server's directory has a list, a new snapshot is not shared with the group.
//! - A user who owns the server's directory is taken for op-conductor's user, and is never refused.

use std::fs::Metadata;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use rustix::process::{getegid, geteuid, getgroups};

use super::dir::StateDir;
use super::owner::read_metadata;
use crate::durable::{self, FileAccess, IoError, Owner, Root, Staging};
use crate::host::UserAccount;
use crate::raft::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};

const OWNER_BITS: u32 = 0o700;
const GROUP_BITS: u32 = 0o070;
const OTHERS_BITS: u32 = 0o007;
const GROUP_WRITE: u32 = 0o020;
const OTHERS_WRITE: u32 = 0o002;
const SETGID: u32 = 0o2000;
const STICKY: u32 = 0o1000;

/// The users who need the same access to a server's new files as their owner.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Sharing {
    #[default]
    OwnerOnly,
    /// The user with this id, through an access control list.
    User(u32),
    /// The members of the group with this id.
    Group(u32),
    AllUsers,
}

impl Sharing {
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

    /// Extends the owner's permissions in `access` to these users.
    fn extend(self, access: &mut FileAccess) {
        let owner_bits = access.mode & OWNER_BITS;
        match self {
            Sharing::OwnerOnly => {}
            Sharing::User(uid) => _ = access.users.insert(uid, owner_bits >> 6),
            Sharing::Group(gid) => {
                access.owner.gid = gid;
                access.mode |= owner_bits >> 3;
            }
            Sharing::AllUsers => access.mode |= (owner_bits >> 3) | (owner_bits >> 6),
        }
    }
}

/// The access that the new state of one server must give.
#[derive(Debug, Clone, Default)]
pub(super) struct AccessPlan {
    sharing: Sharing,
    /// The owner of the old databases, if that user depends on `sharing`.
    former_uid: Option<u32>,
    /// The access of the old databases, if they have a list. An entry that replaces nothing, such as
    /// a new snapshot, needs that list too.
    listed_database: Option<FileAccess>,
}

impl AccessPlan {
    /// Plans the access to the state that `staging` writes to the server directory `dir`.
    ///
    /// # Errors
    /// Fails if the owner of the existing databases could not open the new ones, or cannot be
    /// determined.
    pub(super) fn new(staging: &Staging, dir: &StateDir) -> Result<AccessPlan, IoError> {
        let database = read_database_access(dir)?;
        let mut plan = AccessPlan {
            listed_database: database.clone().filter(FileAccess::has_list),
            ..AccessPlan::default()
        };
        if staging.has_requested_owner() {
            return Ok(plan);
        }
        let creator_uid = staging.creator_uid()?;
        let Some(database) = database else {
            if let Some(volume) =
                read_metadata(dir.path())?.or(read_metadata(staging.root().path())?)
            {
                plan.sharing = Sharing::from_volume(&volume, creator_uid);
            }
            return Ok(plan);
        };

        let Owner { uid, gid } = database.owner;
        let directory = read_access(dir.path())?;
        let uses_lists =
            database.has_list() || directory.as_ref().is_some_and(FileAccess::has_list);
        let changes_owner = !geteuid().is_root() && ![0, creator_uid].contains(&uid);
        if changes_owner && directory.is_none_or(|directory| directory.owner.uid != creator_uid) {
            plan.former_uid = Some(uid);
        }
        plan.sharing = if database.mode & OTHERS_WRITE != 0 {
            Sharing::AllUsers
        } else if changes_owner && uses_lists {
            Sharing::User(uid)
        } else if plan.former_uid.is_some() && (!is_own_group(gid) || is_outside_group(uid, gid)) {
            let reason = format!("you and that user are not both in the files' group {gid}");
            return Err(IoError::owner_locked_out(dir.path(), uid, &reason));
        } else if changes_owner || database.mode & GROUP_WRITE != 0 {
            Sharing::Group(gid)
        } else {
            Sharing::OwnerOnly
        };
        Ok(plan)
    }

    /// Returns whether other users than the new owner get full access.
    pub(super) fn is_shared(&self) -> bool {
        self.sharing != Sharing::OwnerOnly
    }

    /// Sets the group, the mode and the lists of the staged `path`. `old` is the access to keep.
    pub(super) fn apply(
        &self,
        staging: &mut Staging,
        path: &Path,
        old: Option<FileAccess>,
    ) -> Result<(), durable::Error> {
        let location = staging.staged_path(path);
        let metadata = location
            .symlink_metadata()
            .map_err(IoError::context("inspecting", &location))?;
        let staged = FileAccess::from_mode(&metadata);
        let old = match (old, &self.listed_database) {
            (Some(old), _) if old.is_dir == staged.is_dir => Some(old),
            (_, Some(database)) if staged.is_dir => Some(database.for_directory()),
            (_, database) => database.clone(),
        };

        let mut new = match &old {
            Some(old) => inherit_access(staging, &staged, old),
            None => staged.clone(),
        };
        if old.as_ref().is_none_or(|old| old.owner != new.owner) {
            self.sharing.extend(&mut new);
        }

        if was_denied(staging.set_group(path, new.owner.gid))? {
            if let Sharing::Group(gid) = self.sharing {
                self.refuse_lockout(
                    staging,
                    path,
                    &format!("their group cannot be set to {gid}"),
                )?;
            }
            if new.has_list() {
                *new.groups.entry(new.owner.gid).or_default() |= (new.mode & GROUP_BITS) >> 3;
            } else if old.is_some() && new.mode & (GROUP_WRITE | OTHERS_WRITE) == GROUP_WRITE {
                warn_of_lost_access(staging, path, "group");
            }
            // The members of the group that the entry has instead had only the access of others.
            new.mode &= (new.mode << 3) | !GROUP_BITS;
        }
        new.mode &= if new.is_dir {
            SETGID | STICKY | 0o777
        } else {
            0o777
        };
        if new.mode != staged.mode {
            staging.set_mode_only(path, new.mode)?;
        }

        // A list that the entry has inherited from its directory must give way to the old access.
        let needs_lists =
            new.has_list() || (old.is_some() && FileAccess::read(&location, &metadata)?.has_list());
        if needs_lists && was_denied(staging.set_lists(path, &new))? {
            if matches!(self.sharing, Sharing::User(_)) {
                self.refuse_lockout(staging, path, "their access control list cannot be set")?;
            }
            warn_of_lost_access(staging, path, "access control list");
            // The inherited list is the best substitute, and takes effect only within the mask.
            if FileAccess::read(&location, &metadata)?.has_list() {
                staging.set_mode_only(path, new.mode | (new.mask() << 3))?;
            }
        }
        Ok(())
    }

    /// Fails if a former owner depends on the sharing of `path`, which has failed for `reason`.
    fn refuse_lockout(&self, staging: &Staging, path: &Path, reason: &str) -> Result<(), IoError> {
        match self.former_uid {
            Some(uid) => Err(IoError::owner_locked_out(
                &staging.root().path().join(path),
                uid,
                reason,
            )),
            None => Ok(()),
        }
    }
}

/// Warns that `path` cannot keep its `attribute`. The databases stand for all files of a server.
fn warn_of_lost_access(staging: &Staging, path: &Path, attribute: &str) {
    if path.ends_with(LOG_FILE) || path.ends_with(STABLE_FILE) {
        log::warn!(
            "{} cannot keep its {attribute}. Before you start op-conductor, check that \
             op-conductor's user can read and write all of this server's files, and that no other \
             user has gained access",
            staging.root().path().join(path).display()
        );
    }
}

/// Returns the access of `old`, as it applies to the entry `staged` that takes its place.
fn inherit_access(staging: &Staging, staged: &FileAccess, old: &FileAccess) -> FileAccess {
    let mut new = old.clone();
    new.owner.uid = staged.owner.uid;
    new.mode |= staged.mode & OWNER_BITS;
    if staging.has_requested_owner() {
        // op-conductor is known to be the owner, so it needs no old permissions of other users.
        new.mode &= staged.mode | !OTHERS_BITS;
    }

    let changes_owner = old.owner.uid != staged.owner.uid;
    if staging.has_requested_owner() || (changes_owner && geteuid().is_root()) {
        // An owner that `--owner` or root has chosen comes with a group of its own.
        if old.owner.gid != staged.owner.gid {
            new.owner.gid = staged.owner.gid;
            new.mode &= staged.mode | !GROUP_BITS;
        }
    } else if old.has_list() {
        if changes_owner {
            Sharing::User(old.owner.uid).extend(&mut new);
        }
    } else if old.owner.is_superuser()
        && old.owner == staged.owner
        && staged.mode & GROUP_WRITE != 0
    {
        // A service reaches root's files only through their group. The backup records that access,
        // which a manual copy may have lost.
        new.mode |= staged.mode & GROUP_BITS;
    }
    new
}

/// Returns whether a change of a group or a list was denied. Any other error is passed on.
fn was_denied(result: Result<(), durable::Error>) -> Result<bool, durable::Error> {
    match result {
        Err(durable::Error::Io(error)) if error.is_denied() => Ok(true),
        result => result.map(|()| false),
    }
}

/// Returns the access of the entry that the staged `path` replaces in `root`, if there is one.
pub(super) fn read_replaced_access(
    root: &Root,
    path: &Path,
) -> Result<Option<FileAccess>, IoError> {
    match read_access(&root.locate_after_recovery(&path.to_string_lossy())) {
        // A damaged or unreadable snapshot must not block the restore that replaces it.
        Err(_) if path.iter().any(|name| name == SNAPSHOTS_DIR) => Ok(None),
        result => result,
    }
}

/// Returns the access of a database in `dir`, or `None` if both are absent.
fn read_database_access(dir: &StateDir) -> Result<Option<FileAccess>, IoError> {
    match read_access(&dir.log_path())? {
        Some(log) => Ok(Some(log)),
        None => read_access(&dir.stable_path()),
    }
}

/// Returns the access of `path`, or `None` if it is neither a regular file nor a directory.
fn read_access(path: &Path) -> Result<Option<FileAccess>, IoError> {
    match read_metadata(path)? {
        Some(metadata) if metadata.is_file() || metadata.is_dir() => {
            FileAccess::read(path, &metadata).map(Some)
        }
        _ => Ok(None),
    }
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
