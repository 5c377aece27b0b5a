//! Keeps new state accessible to op-conductor, for all commands that write state.
//!
//! The `owner` module chooses the owner, which only root can set. This module then applies one rule,
//! which tests/it/host/permission_matrix.rs holds against the kernel: new files keep the access that the
//! old ones gave, through their mode, their group and their access control list (ACL). A server
//! without databases takes that access from another server in the state directory.
//!
//! New files give more access only where the former owner needs it, or the group of a shared volume,
//! as with Kubernetes' `fsGroup`. A group or an ACL that cannot be set is left out, unless the former
//! owner depends on it. The command is then refused. Finally, the result is compared with the old
//! access. If other users lose any, a warning is logged, because op-conductor may be one of them.
//!
//! These are the cases in which a user gains access:
//!
//! - The former owner is the user who owns the databases or, if there are none, the server's
//!   directory. A caller other than root or the former owner becomes the owner, and the former owner
//!   gets an entry in the ACL. If the old files had no ACL and both users are in their group, that
//!   group also gets write access.
//! - A server without databases gets the permissions of the first other server, by name, that has
//!   databases. That does not apply in a sticky directory, such as `/tmp`, or if the server's
//!   directory belongs neither to root nor to the owner of that other server's directory.
//! - If no server has databases, the owner of the directory gets access, and so does the group of a
//!   shared volume. `restore` then uses the modes in the backup.
//! - If a server's directory and its databases have different owners, the new directory gets the
//!   owner of the databases, without a warning.
//!
//! The rule has these limits:
//!
//! - Only replaced files pass on their ACLs. A backup, a copy in another directory and the undo
//!   record of an empty directory have just the mode, whose group bits were the ACL's mask.
//! - Such a copy keeps its mode even if it cannot get the group of its original.
//! - If an ACL cannot be set, the inherited ACL applies, and may admit other users than the old one.
//! - If no server has databases, mode 0600 masks the entries of an inherited ACL.
//! - On a file system without ACLs, a former owner without an account is assumed to be in the
//!   files' group.
//! - A missing server is assumed to have had the same users as the other servers.

use std::fs::Metadata;
use std::path::Path;

use rustix::process::{getegid, geteuid, getgroups};

use super::owner::read_metadata;
use crate::durable::{self, FileAccess, IoError, Owner, Root, Staging};
use crate::host::UserAccount;
use crate::raft::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::state::dir::StateDir;
use crate::state::server_dirs::possible_servers;

const OWNER_BITS: u32 = 0o700;
const GROUP_BITS: u32 = 0o070;
const OTHERS_BITS: u32 = 0o007;
const GROUP_WRITE: u32 = 0o020;
const OTHERS_READ: u32 = 0o004;
const OTHERS_WRITE: u32 = 0o002;
const READ_WRITE: u32 = 0o6;
const SETGID: u32 = 0o2000;
const STICKY: u32 = 0o1000;

/// The users to whom the mode of a server's new files gives the same access as to their owner.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Sharing {
    #[default]
    OwnerOnly,
    /// The members of the group with this id.
    Group(u32),
    AllUsers,
}

impl Sharing {
    /// Returns the sharing in a directory without databases. op-conductor may reach the directory
    /// through its group if the creator of the files does, or if it was assigned to another group
    /// than the creator's.
    fn from_volume(directory: &FileAccess, creator_uid: u32) -> Sharing {
        let is_shared = directory.mode & (GROUP_WRITE | STICKY) == GROUP_WRITE;
        let is_root = creator_uid == 0;
        let is_for_other_users = if directory.owner.uid == creator_uid {
            directory.owner.gid != getegid().as_raw()
        } else {
            // Root gives the files to the owner of the directory.
            !is_root
        };
        if is_shared && is_for_other_users && (is_root || is_own_group(directory.owner.gid)) {
            Sharing::Group(directory.owner.gid)
        } else {
            Sharing::OwnerOnly
        }
    }

    /// Extends the owner's permissions in `access` to these users.
    fn extend(self, access: &mut FileAccess) {
        let owner_bits = access.mode & OWNER_BITS;
        match self {
            Sharing::OwnerOnly => {}
            Sharing::Group(gid) => {
                access.owner.gid = gid;
                access.mode |= owner_bits >> 3;
            }
            Sharing::AllUsers => access.mode |= (owner_bits >> 3) | (owner_bits >> 6),
        }
    }
}

/// The access that the existing state of one server gives.
#[derive(Debug, Clone, Default)]
pub(super) struct ServerAccess {
    directory: Option<FileAccess>,
    /// The access of either database.
    database: Option<FileAccess>,
}

impl ServerAccess {
    pub(crate) fn read(dir: &StateDir) -> Result<ServerAccess, IoError> {
        let database = match read_access(&dir.log_path())? {
            Some(log) => Some(log),
            None => read_access(&dir.stable_path())?,
        };
        Ok(ServerAccess {
            directory: read_access(dir.path())?,
            database,
        })
    }

    /// Returns the access of the first server in `root` that has a database. A server that cannot be
    /// inspected is skipped, because its failed disk must not block the command. The entries of a
    /// sticky directory, such as /tmp, belong to unrelated users, and are ignored.
    pub(crate) fn find_in(root: &Path) -> Option<ServerAccess> {
        if read_access(root).ok()??.mode & STICKY != 0 {
            return None;
        }
        let mut servers: Vec<_> = possible_servers(root).collect();
        servers.sort();
        servers
            .iter()
            .filter_map(|path| ServerAccess::read(&StateDir::new(path)).ok())
            .find(ServerAccess::has_database)
    }

    pub(crate) fn has_database(&self) -> bool {
        self.database.is_some()
    }

    /// Returns the access of the server's directory, or else of the directory that will contain it.
    fn read_volume(&self, staging: &Staging) -> Result<Option<FileAccess>, IoError> {
        match &self.directory {
            Some(directory) => Ok(Some(directory.clone())),
            None => read_access(staging.root().path()),
        }
    }

    fn directory_uid(&self) -> Option<u32> {
        Some(self.directory.as_ref()?.owner.uid)
    }

    fn database_uid(&self) -> Option<u32> {
        Some(self.database.as_ref()?.owner.uid)
    }

    fn has_acl(&self) -> bool {
        self.directory
            .iter()
            .chain(&self.database)
            .any(FileAccess::has_acl)
    }

    /// Takes the access of the missing parts from `sibling`, unless this server's directory belongs
    /// to another user. A directory of root, such as a new mount point, suggests no user.
    fn complete_from(&mut self, sibling: &ServerAccess) {
        if self.directory.is_none() {
            self.directory.clone_from(&sibling.directory);
        }
        let has_same_users = [Some(0), sibling.directory_uid()].contains(&self.directory_uid());
        if self.database.is_none() && has_same_users {
            self.database.clone_from(&sibling.database);
        }
    }
}

/// The user who has owned the state of a server, and who is neither root nor the creator of the new
/// files.
#[derive(Debug, Clone, Copy)]
struct FormerOwner {
    uid: u32,
    /// Whether the server's directory is missing, so that only its surroundings suggest this user.
    is_guess: bool,
}

/// The access that the new state of one server must give.
#[derive(Debug, Clone, Default)]
pub(super) struct AccessPlan {
    sharing: Sharing,
    former_owner: Option<FormerOwner>,
    /// The owner of another server's databases. If the caller has created this server's directory
    /// again, that user may be op-conductor's.
    sibling_uid: Option<u32>,
    /// The access of the old state, which also applies to entries that replace nothing.
    old: ServerAccess,
}

impl AccessPlan {
    /// Plans the access to the state that `staging` writes to the server directory `dir`, which gives
    /// the access `own`. `sibling` is the access of another server that has databases.
    ///
    /// # Errors
    /// Fails if the owner of the existing databases could not open the new ones, or cannot be
    /// determined.
    pub(crate) fn new(
        staging: &Staging,
        dir: &StateDir,
        own: &ServerAccess,
        sibling: Option<&ServerAccess>,
    ) -> Result<AccessPlan, IoError> {
        let mut plan = AccessPlan {
            old: own.clone(),
            ..AccessPlan::default()
        };
        if let Some(sibling) = sibling
            && !own.has_database()
        {
            plan.old.complete_from(sibling);
            plan.sibling_uid = sibling.database_uid();
        }
        if staging.has_requested_owner() {
            return Ok(plan);
        }
        let creator_uid = staging.creator_uid()?;
        let mut former_uid = own.database_uid();
        if !own.has_database() {
            let volume = own.read_volume(staging)?;
            if let Some(volume) = &volume {
                plan.sharing = Sharing::from_volume(volume, creator_uid);
            }
            // The owner of a sticky directory, such as /tmp, has no claim on the files in it.
            let volume_uid = volume
                .filter(|volume| volume.mode & STICKY == 0)
                .map(|volume| volume.owner.uid);
            former_uid = [own.directory_uid(), plan.old.database_uid(), volume_uid]
                .into_iter()
                .flatten()
                .find(|uid| *uid != 0);
        }
        plan.former_owner = former_uid
            .filter(|uid| ![0, creator_uid].contains(uid))
            .map(|uid| FormerOwner {
                uid,
                is_guess: own.directory.is_none(),
            });

        let Some(database) = &plan.old.database else {
            return Ok(plan);
        };
        let Owner { uid, gid } = database.owner;
        let changes_owner = !geteuid().is_root() && ![0, creator_uid].contains(&uid);
        if database.mode & OTHERS_WRITE != 0 {
            plan.sharing = Sharing::AllUsers;
        } else if !changes_owner {
            if database.mode & GROUP_WRITE != 0 {
                plan.sharing = Sharing::Group(gid);
            }
        } else if !plan.old.has_acl() {
            if is_own_group(gid) && !is_outside_group(uid, gid) {
                plan.sharing = Sharing::Group(gid);
            } else if own.has_database() && own.directory_uid() != Some(creator_uid) {
                let reason = format!("you and that user are not both in the files' group {gid}");
                return Err(IoError::owner_locked_out(dir.path(), uid, &reason));
            }
        }
        Ok(plan)
    }

    /// Plans the access to a copy of a server, whose destination gives the access `own`. A copy has
    /// the owner and the mode of its original, whoever owns its new surroundings.
    pub(super) fn for_copy(staging: &Staging, own: &ServerAccess) -> Result<AccessPlan, IoError> {
        let mut plan = AccessPlan::default();
        if let Some(volume) = own.read_volume(staging)? {
            plan.sharing = Sharing::from_volume(&volume, staging.creator_uid()?);
        }
        Ok(plan)
    }

    /// Returns whether the owners of the old files keep their access if another user owns the new ones.
    pub(super) fn is_shared(&self) -> bool {
        self.sharing != Sharing::OwnerOnly
            || (self.old.has_database() && (self.former_owner.is_some() || self.old.has_acl()))
    }

    /// Sets the group, the mode and the ACLs of the staged `path`. `old` is the access to keep.
    /// Returns the attribute through which other users lose access to the server's databases, if any.
    pub(super) fn apply(
        &self,
        staging: &mut Staging,
        path: &Path,
        old: Option<FileAccess>,
    ) -> Result<Option<LostAttribute>, durable::Error> {
        let staged = FileAccess::from_mode(&inspect_staged(staging, path)?);
        let old = old
            .filter(|old| old.is_dir == staged.is_dir)
            .or_else(|| self.access_of_new_entry(path, &staged));
        let mut new = self.choose_access(staging, &staged, old.as_ref());

        let is_group_denied = was_denied(staging.set_group(path, new.owner.gid))?;
        if is_group_denied {
            if new.has_acl() {
                *new.groups.entry(new.owner.gid).or_default() |= (new.mode & GROUP_BITS) >> 3;
            }
            // The members of the group that the entry has instead had only the access of others.
            new.mode &= (new.mode << 3) | !GROUP_BITS;
        }
        if new.mode != staged.mode {
            staging.set_mode_only(path, new.mode)?;
        }

        // An ACL that the entry has inherited from its directory must give way to the old access.
        let needs_acls = new.has_acl() || (old.is_some() && read_staged(staging, path)?.has_acl());
        if needs_acls && was_denied(staging.set_acls(path, &new))? {
            // Without an entry in the ACL, the former owner depends on the sharing.
            match self.sharing {
                Sharing::OwnerOnly => {
                    self.refuse_lockout(staging, path, "their access control list cannot be set")?;
                }
                Sharing::Group(gid) if is_group_denied => {
                    let reason = format!("their group cannot be set to {gid}");
                    self.refuse_lockout(staging, path, &reason)?;
                }
                Sharing::Group(_) | Sharing::AllUsers => {}
            }
            // The inherited ACL is the best substitute, and takes effect only within the mask.
            if read_staged(staging, path)?.has_acl() {
                staging.set_mode_only(path, new.mode | (new.mask() << 3))?;
                return Ok(Some(LostAttribute::Acl));
            }
        }

        // The group of a directory matters only for databases that every user may read.
        let is_public = (self.old.database.iter()).any(|database| database.mode & OTHERS_READ != 0);
        let gives_access = is_database(path) || (is_public && is_server_directory(path, &staged));
        if !gives_access {
            return Ok(None);
        }
        let result = read_staged(staging, path)?;
        Ok(self.find_lost_attribute(staging, old.as_ref(), &result))
    }

    /// Returns the access to keep for the entry `staged` at `path`, which replaces nothing.
    fn access_of_new_entry(&self, path: &Path, staged: &FileAccess) -> Option<FileAccess> {
        if is_database(path) {
            return self.old.database.clone();
        }
        if is_server_directory(path, staged) {
            return self.old.directory.clone();
        }
        let with_acl = self.old.database.clone().filter(FileAccess::has_acl)?;
        Some(if staged.is_dir {
            with_acl.for_directory()
        } else {
            with_acl
        })
    }

    /// Returns the access that the entry `staged` must get in place of `old`.
    fn choose_access(
        &self,
        staging: &Staging,
        staged: &FileAccess,
        old: Option<&FileAccess>,
    ) -> FileAccess {
        let is_owner_chosen = staging.has_requested_owner() || geteuid().is_root();
        let mut new = match old {
            Some(old) => inherit_access(staging, staged, old),
            None => staged.clone(),
        };
        // If root gives the entry to another user, the entry also gets the group chosen for that user.
        let is_group_chosen =
            staging.has_requested_owner() || (geteuid().is_root() && !staged.owner.is_superuser());
        if old.is_none()
            && !is_group_chosen
            && let Some(database) = &self.old.database
        {
            new.owner.gid = database.owner.gid;
        }
        if old.is_none_or(|old| old.owner != new.owner) {
            self.sharing.extend(&mut new);
        }
        // Sharing is not enough, because nothing proves that op-conductor runs with the files' group.
        if let Some(former_owner) = self.former_owner
            && !is_owner_chosen
        {
            share_with_user(&mut new, former_owner.uid);
        }
        new.mode &= if new.is_dir {
            SETGID | STICKY | 0o777
        } else {
            0o777
        };
        new
    }

    /// Fails if a former owner depends on the sharing of `path`, which has failed for `reason`. Root
    /// gives the files to that user instead.
    fn refuse_lockout(&self, staging: &Staging, path: &Path, reason: &str) -> Result<(), IoError> {
        match self.former_owner {
            Some(owner) if !owner.is_guess && !geteuid().is_root() => Err(
                IoError::owner_locked_out(&staging.root().path().join(path), owner.uid, reason),
            ),
            _ => Ok(()),
        }
    }

    /// Compares the finished entry `new` with `old`, without regard to how its access was chosen.
    fn find_lost_attribute(
        &self,
        staging: &Staging,
        old: Option<&FileAccess>,
        new: &FileAccess,
    ) -> Option<LostAttribute> {
        let owner_uid = match old {
            Some(old) => Some(old.owner.uid),
            None => self
                .former_owner
                .map(|owner| owner.uid)
                .or(self.sibling_uid),
        };
        let is_shared_by_caller = self.sharing != Sharing::OwnerOnly && !geteuid().is_root();
        if let Some(uid) = owner_uid
            && uid != 0
            && !staging.has_requested_owner()
            && !is_shared_by_caller
            && !includes(new.user_bits(uid), READ_WRITE)
        {
            return Some(LostAttribute::Owner);
        }

        let old = old?;
        let keeps_users =
            (old.users.iter()).all(|(&uid, &bits)| includes(new.user_bits(uid), bits));
        let keeps_groups =
            (old.groups.iter()).all(|(&gid, &bits)| includes(new.group_bits(gid), bits));
        if !keeps_users || !keeps_groups {
            Some(LostAttribute::Acl)
        } else if !includes(new.mode, old.mode & OTHERS_BITS) {
            Some(LostAttribute::Mode)
        } else if !includes(new.group_bits(old.owner.gid), (old.mode & GROUP_BITS) >> 3) {
            Some(LostAttribute::Group)
        } else {
            None
        }
    }
}

/// An attribute of the old files that has given access, and that the new files lack.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum LostAttribute {
    Owner,
    Group,
    Mode,
    Acl,
}

impl LostAttribute {
    /// Logs the warning for the server whose directory is `server_dir`.
    pub(crate) fn warn(self, server_dir: &Path) {
        let attribute = match self {
            LostAttribute::Owner => "owner",
            LostAttribute::Group => "group",
            LostAttribute::Mode => "mode",
            LostAttribute::Acl => "access control list",
        };
        log::warn!(
            "the new state in {} does not keep its {attribute}, so some users may lose access. \
             Before you start op-conductor, check that its user can read and write all of this \
             server's files, that your backup job can read them, and that no other user has gained \
             access",
            server_dir.display()
        );
    }
}

fn is_database(path: &Path) -> bool {
    path.ends_with(LOG_FILE) || path.ends_with(STABLE_FILE)
}

/// Returns whether the entry `staged` at `path` is a server's directory and not a part of it.
fn is_server_directory(path: &Path, staged: &FileAccess) -> bool {
    staged.is_dir && !is_snapshot(path)
}

fn is_snapshot(path: &Path) -> bool {
    path.iter().any(|name| name == SNAPSHOTS_DIR)
}

/// Returns whether the permission bits `granted` include all of `required`.
fn includes(granted: u32, required: u32) -> bool {
    granted & required == required
}

/// Gives the user `uid` the owner's permissions, through an access control list.
fn share_with_user(access: &mut FileAccess, uid: u32) {
    access.users.insert(uid, (access.mode & OWNER_BITS) >> 6);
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
    } else if changes_owner && !old.owner.is_superuser() {
        share_with_user(&mut new, old.owner.uid);
    } else if !old.has_acl()
        && old.owner.is_superuser()
        && old.owner == staged.owner
        && staged.mode & GROUP_WRITE != 0
    {
        // A service reaches root's files only through their group. The backup records that access,
        // which a manual copy may have lost.
        new.mode |= staged.mode & GROUP_BITS;
    }
    new
}

fn inspect_staged(staging: &Staging, path: &Path) -> Result<Metadata, IoError> {
    let location = staging.staged_path(path);
    location
        .symlink_metadata()
        .map_err(IoError::context("inspecting", &location))
}

/// Returns the present access of the staged `path`.
fn read_staged(staging: &Staging, path: &Path) -> Result<FileAccess, IoError> {
    FileAccess::read(&staging.staged_path(path), &inspect_staged(staging, path)?)
}

/// Returns whether a change of a group or an ACL was denied. Any other error is passed on.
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
        Err(_) if is_snapshot(path) => Ok(None),
        result => result,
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
