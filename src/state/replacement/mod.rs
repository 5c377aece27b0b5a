//! The only way in which commands replace the state of servers. It has three steps:
//!
//! 1. [`ReplacementTargets`] names the server directories.
//! 2. [`Replacement`] locks them, and recovers any interrupted replacement.
//! 3. [`Stage`] collects the new files and commits them atomically. Dropping it discards them.

mod access;
pub(super) mod delete_replaced;
pub(super) mod destination;
pub(crate) mod fingerprint;
mod owner;
pub(super) mod replaced_state;
pub(crate) mod replacement_record;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::process::geteuid;

use super::copy::{CopiedAs, visit_state_files};
use super::dir::lock::{StateLock, lock};
use super::dir::path_kind::{PathKind, SALVAGE_FILE, is_raft_storage};
use super::dir::{self, StateDir, is_backup, parent_and_name};
use super::server_dirs::refuse_inside_server;
use crate::cluster::CLUSTER_FILE;
use crate::durable::{
    self, Committed, FileAccess, IoError, LockRequest, Owner, Presence, Recovery, Root, Staging,
    open_file_no_follow, presence,
};
use crate::host::Processes;
use access::{AccessPlan, ServerAccess, read_replaced_access};
use fingerprint::StateFingerprint;
use owner::{cluster_owner, restored_owner, server_owner};
use replacement_record::{
    OldEntry, Operation, ReplacedEntry, ReplacementRecord, RootKind, ServerRecord, is_replaced_by,
};

/// The interval between checks for a process that has a database open.
const WRITER_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Whether a replacement takes effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RunMode {
    Real,
    /// The new state is staged and checked as usual, but the commit discards it. What earlier
    /// commands have left behind is not touched either.
    DryRun,
}

impl RunMode {
    /// Returns the mode that the value of a `dry_run` option selects.
    pub(crate) fn from_dry_run(dry_run: bool) -> RunMode {
        if dry_run {
            RunMode::DryRun
        } else {
            RunMode::Real
        }
    }
}

/// The server directories whose state a command replaces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ReplacementTargets {
    /// The directory whose entries are replaced.
    pub root: PathBuf,
    pub root_kind: RootKind,
    /// The names of the server directories.
    pub names: Vec<String>,
}

impl ReplacementTargets {
    /// Returns the directory of the server `name`.
    pub(crate) fn dir(&self, name: &str) -> StateDir {
        StateDir::new(if self.root_kind == RootKind::Server {
            self.root.clone()
        } else {
            self.root.join(name)
        })
    }

    /// Returns the directories of all servers.
    pub(crate) fn dirs(&self) -> Vec<StateDir> {
        self.names.iter().map(|name| self.dir(name)).collect()
    }

    /// Returns the current location of the directory that will be the server's after the
    /// interrupted replacements in `root` have been recovered.
    pub(crate) fn dir_after_recovery(&self, root: &Root, name: &str) -> StateDir {
        if self.root_kind == RootKind::Server {
            self.dir(name)
        } else {
            StateDir::new(root.locate_after_recovery(name))
        }
    }

    /// Converts the path `inside` the directory of the server `name` to a path relative to the
    /// root.
    pub(crate) fn path(&self, name: &str, inside: impl AsRef<Path>) -> PathBuf {
        let name = if self.root_kind == RootKind::Server {
            ""
        } else {
            name
        };
        // Joining an empty path would add a slash.
        Path::new(name).iter().chain(inside.as_ref()).collect()
    }

    /// Returns the name of the entry `part` of a server's directory, relative to the root.
    pub(crate) fn entry_name(&self, name: &str, part: &str) -> String {
        if self.root_kind == RootKind::Server {
            part.to_owned()
        } else {
            format!("{name}/{part}")
        }
    }

    /// Returns the directory of the server that has `path`, which is relative to the root.
    fn server_dir_of(&self, path: &Path) -> PathBuf {
        match path.iter().next() {
            Some(name) if self.root_kind == RootKind::Cluster => self.root.join(name),
            _ => self.root.clone(),
        }
    }

    /// Fails if the server directories belong to a backup.
    fn refuse_backup(&self) -> Result<(), dir::Error> {
        if is_backup(&self.root) {
            return Err(dir::Error::Backup {
                path: self.root.clone(),
            });
        }
        let parent = durable::parent(&self.root);
        if self.root_kind == RootKind::Server && is_backup(parent) {
            return Err(dir::Error::Backup {
                path: parent.to_owned(),
            });
        }
        Ok(())
    }

    /// Fails if a replacement of these servers was interrupted in a directory other than the root.
    /// Only the command that started that replacement can recover it.
    fn refuse_interrupted(&self) -> Result<(), dir::Error> {
        let mut paths: Vec<PathBuf> = self
            .dirs()
            .iter()
            .map(|dir| dir.path().to_owned())
            .collect();
        if self.root_kind == RootKind::Server {
            let (parent, _) =
                parent_and_name(&self.root).map_err(IoError::context("inspecting", &self.root))?;
            paths.push(parent);
        }
        paths.retain(|path| *path != self.root);

        match durable::find_interrupted_stage(paths.iter().map(PathBuf::as_path))? {
            Some(stage) => Err(durable::Error::Pending { stage }.into()),
            None => Ok(()),
        }
    }
}

/// A replacement that is being prepared. It holds the locks on the root directory and the servers.
#[derive(Debug)]
pub(crate) struct Replacement {
    targets: ReplacementTargets,
    root: Root,
    locks: ServerLocks,
    /// The interrupted replacements of earlier commands that have been recovered.
    interrupted: Vec<Recovery>,
    mode: RunMode,
    /// Whether the new state is a copy of servers that stay in another directory.
    is_copy: bool,
}

/// The locks on the servers' databases, which are held until the commit is complete.
#[derive(Debug, Default)]
struct ServerLocks {
    dirs: Vec<StateDir>,
    /// `None` if the servers have not been locked, because the command allows them to be running.
    lock: Option<StateLock>,
}

impl ServerLocks {
    /// Extends the locks to the paths that are about to be moved.
    fn lock_before_move(&mut self, moved: LockRequest<'_>) -> Result<(), dir::Error> {
        match &mut self.lock {
            Some(lock) => lock.lock_before_move(&self.dirs, moved),
            None => Ok(()),
        }
    }
}

impl Replacement {
    /// Opens the root directory, and creates it if it is missing. The servers are not locked yet.
    ///
    /// # Errors
    /// Fails if the targets are inside a server directory, or if another command must first recover
    /// an interrupted replacement.
    pub(crate) fn begin(
        targets: ReplacementTargets,
        owner: Option<Owner>,
        lock_timeout: Duration,
    ) -> Result<Replacement, dir::Error> {
        // All targets have the same parent, so checking the first one is enough.
        if let Some(name) = targets.names.first() {
            refuse_inside_server(targets.dir(name).path())?;
        }
        let root = Root::open(&targets.root, owner, lock_timeout)?;
        targets.refuse_interrupted()?;
        Ok(Replacement::from_root(root, targets))
    }

    /// Begins a replacement in a `root` that is already open.
    pub(crate) fn from_root(mut root: Root, targets: ReplacementTargets) -> Replacement {
        root.set_state_link_filter(is_raft_storage);
        Replacement {
            targets,
            root,
            locks: ServerLocks::default(),
            interrupted: Vec::new(),
            mode: RunMode::Real,
            is_copy: false,
        }
    }

    /// Chooses whether the replacement takes effect. By default, it does.
    pub(crate) fn with_mode(mut self, mode: RunMode) -> Replacement {
        if mode == RunMode::DryRun {
            self.root.keep_abandoned_stages();
        }
        Replacement { mode, ..self }
    }

    /// Declares that the new state is a copy of servers that stay in another directory.
    pub(crate) fn for_copy(self) -> Replacement {
        Replacement {
            is_copy: true,
            ..self
        }
    }

    /// Returns the directory whose entries are replaced.
    pub(crate) fn root(&self) -> &Root {
        &self.root
    }

    /// Returns the current location of the directory that will be the server's after recovery.
    pub(crate) fn dir_after_recovery(&self, name: &str) -> StateDir {
        self.targets.dir_after_recovery(&self.root, name)
    }

    /// Locks the current databases of the targets, and those that they will have after recovery.
    pub(crate) fn lock(&mut self, lock_timeout: Duration) -> Result<(), dir::Error> {
        self.lock_dirs(self.targets.dirs(), lock_timeout)
    }

    /// Locks the databases in `dirs`, which need not be the targets, and those that the targets
    /// will have after recovery.
    pub(crate) fn lock_dirs(
        &mut self,
        dirs: Vec<StateDir>,
        lock_timeout: Duration,
    ) -> Result<(), dir::Error> {
        self.targets.refuse_backup()?;
        // Earlier locks are released first, because they would block the new ones.
        self.locks.lock = None;

        let mut all_dirs = dirs.clone();
        for name in &self.targets.names {
            all_dirs.push(self.dir_after_recovery(name));
        }
        let deadline = Instant::now() + lock_timeout;
        let result = lock(&all_dirs, lock_timeout);
        // A writer is looked for even if a lock is taken, because that error names the process.
        if matches!(result, Ok(_) | Err(dir::Error::Locked { .. })) {
            wait_until_no_writer(&all_dirs, deadline)?;
        }
        self.locks.lock = Some(result?);
        self.locks.dirs = dirs;
        Ok(())
    }

    /// Fails unless `needed` bytes of new state fit next to the old state.
    pub(crate) fn check_free_space(&self, needed: u64) -> Result<(), dir::Error> {
        let root = &self.targets.root;
        durable::ensure_free_space(root, needed, |free| dir::Error::NoSpace {
            path: root.clone(),
            needed,
            free,
        })
    }

    /// Completes or rolls back all interrupted replacements, and returns whether there were any.
    ///
    /// # Errors
    /// A dry run fails if there are any, because the caller would then check half-replaced state.
    pub(crate) fn recover_interrupted(&mut self) -> Result<bool, dir::Error> {
        if self.mode == RunMode::DryRun && self.root.is_interrupted() {
            return Err(dir::Error::DryRunAfterInterruption {
                path: self.targets.root.clone(),
            });
        }
        let interrupted = self
            .root
            .recover(&mut |moved| self.locks.lock_before_move(moved))?;
        let was_interrupted = !interrupted.is_empty();
        self.interrupted.extend(interrupted);
        Ok(was_interrupted)
    }

    /// Recovers interrupted replacements, and changes nothing else.
    pub(crate) fn finish_unchanged(mut self) -> Result<Committed, dir::Error> {
        self.recover_interrupted()?;
        Ok(Committed {
            replaced: None,
            interrupted: self.interrupted,
        })
    }

    /// Creates the staging area for the new state.
    ///
    /// # Errors
    /// Fails if this user cannot write state that op-conductor could open.
    pub(crate) fn stage(self) -> Result<Stage, durable::Error> {
        let Replacement {
            targets,
            root,
            locks,
            interrupted,
            mode,
            is_copy,
        } = self;
        let dirs: Vec<StateDir> = targets
            .names
            .iter()
            .map(|name| targets.dir_after_recovery(&root, name))
            .collect();
        let mut files = root.stage()?;
        if let Some(owner) = cluster_owner(&targets.root, &dirs)? {
            files.set_default_owner(PathBuf::new(), owner);
        }
        let accesses: Vec<ServerAccess> = dirs
            .iter()
            .map(ServerAccess::read)
            .collect::<Result<_, _>>()?;
        let sibling = if is_copy || accesses.iter().all(ServerAccess::has_database) {
            None
        } else {
            ServerAccess::find_in(&targets.root)
        };
        let mut access_plans = BTreeMap::new();
        for ((name, dir), own) in targets.names.iter().zip(&dirs).zip(&accesses) {
            let plan = if is_copy {
                AccessPlan::for_copy(&files, own)?
            } else {
                AccessPlan::new(&files, dir, own, sibling.as_ref())?
            };
            access_plans.insert(targets.path(name, ""), plan);
            if let Some(owner) = server_owner(dir)? {
                files.set_default_owner(targets.path(name, ""), owner);
            }
        }
        if access_plans.values().all(AccessPlan::is_shared) {
            files.allow_taking_over_copies();
        }
        if access_plans.is_empty() {
            // cluster.json keeps its access even if no server is replaced with it.
            access_plans.insert(CLUSTER_FILE.into(), AccessPlan::default());
        }
        Ok(Stage {
            files,
            access_plans,
            restored_access: BTreeMap::new(),
            targets,
            locks,
            interrupted,
            mode,
        })
    }
}

/// Waits until no other process writes to the databases in `dirs`, and fails if one still does at
/// the `deadline`. Locks cannot detect a process that writes to a deleted file.
fn wait_until_no_writer(dirs: &[StateDir], deadline: Instant) -> Result<(), dir::Error> {
    while let Some(writer) = Processes::local().find_writer(dirs.iter().map(StateDir::path)) {
        if Instant::now() >= deadline {
            return Err(dir::Error::from_writer(writer));
        }
        sleep(WRITER_POLL_INTERVAL);
    }
    Ok(())
}

/// The new state of the servers, until it is committed.
#[derive(Debug)]
pub(crate) struct Stage {
    /// The staged files, by their paths relative to the root.
    pub files: Staging,
    /// The plans that are yet to be applied, by the path of the server's directory in `files`.
    access_plans: BTreeMap<PathBuf, AccessPlan>,
    /// The access that an undo has yet to restore, by path.
    restored_access: BTreeMap<PathBuf, FileAccess>,
    targets: ReplacementTargets,
    locks: ServerLocks,
    interrupted: Vec<Recovery>,
    mode: RunMode,
}

impl Stage {
    /// Converts the path `inside` the directory of the server `name` to its path in
    /// [`Stage::files`].
    pub(crate) fn path(&self, name: &str, inside: impl AsRef<Path>) -> PathBuf {
        self.targets.path(name, inside)
    }

    /// Gives the files that are staged for a copy of `source` the owner of that server.
    pub(crate) fn inherit_owner(&mut self, source: &StateDir) -> Result<(), durable::Error> {
        if let Some(owner) = server_owner(source)? {
            self.files
                .set_default_owner(self.path(source.id(), ""), owner);
        }
        Ok(())
    }

    /// Chooses the owner of the server `name`, whose backup has the `recorded` owner. Returns that
    /// choice, or `None` if the backup has no influence on it.
    pub(crate) fn restore_owner(
        &mut self,
        name: &str,
        recorded: Owner,
    ) -> Result<Option<Owner>, durable::Error> {
        let root = self.files.root();
        let dir = self.targets.dir_after_recovery(root, name);
        let Some(owner) = restored_owner(root, &dir, recorded)? else {
            return Ok(None);
        };
        if !owner.is_superuser() {
            self.files.set_default_owner(CLUSTER_FILE.into(), owner);
        }
        let has_effect = self.files.set_default_owner(self.path(name, ""), owner);
        Ok(has_effect.then_some(owner))
    }

    /// Keeps the directory of the server `name`, so that only the staged files in it are replaced.
    pub(crate) fn keep_directory(&mut self, name: &str) -> Result<(), durable::Error> {
        if self.targets.root_kind == RootKind::Server {
            Ok(())
        } else {
            self.files.replace_within(name)
        }
    }

    /// Stages a new directory that replaces that of the server `name`. Does nothing if that
    /// directory is the root.
    pub(crate) fn create_directory(&mut self, name: &str) -> Result<(), durable::Error> {
        if self.targets.root_kind == RootKind::Server {
            Ok(())
        } else {
            self.files.create_dir(name, dir::DIR_MODE)
        }
    }

    /// Stages a copy of a file with its permissions and owner. A symbolic link is not followed.
    pub(crate) fn copy_file(&mut self, from: &Path, to: &Path) -> Result<(), dir::Error> {
        let copy_error = IoError::context("copying", from);
        let mut source = open_file_no_follow(from).map_err(&copy_error)?;
        io::copy(&mut source, &mut self.files.create_file(to)?).map_err(&copy_error)?;
        let metadata = source.metadata().map_err(copy_error)?;
        Ok(self.files.copy_attributes(to, &metadata)?)
    }

    /// Stages for the server `name` a copy of each state file in `dir` that `is_wanted` accepts and
    /// that is not staged yet. The salvage mark is never copied.
    pub(crate) fn copy_unchanged(
        &mut self,
        dir: &StateDir,
        name: &str,
        is_wanted: impl Fn(&Path) -> bool,
    ) -> Result<(), dir::Error> {
        visit_state_files(dir, &mut |kind, from, relative_path| {
            let to = self.path(name, relative_path);
            if !is_wanted(relative_path)
                || kind == CopiedAs::Other
                || relative_path == SALVAGE_FILE
                || presence(&self.files.staged_path(&to))? != Presence::Absent
                || presence(from)? == Presence::Absent
            {
                return Ok(());
            }

            match kind {
                CopiedAs::Directory => {
                    let metadata = from
                        .metadata()
                        .map_err(IoError::context("inspecting", from))?;
                    let owner = Owner::from_metadata(&metadata);
                    self.files.create_dir(&to, dir::DIR_MODE)?;
                    // The directory has yet to be filled.
                    let mode = metadata.mode() | 0o700;
                    Ok(self.files.set_attributes(to, mode, Some(owner))?)
                }
                CopiedAs::Database | CopiedAs::File => self.copy_file(from, &to),
                CopiedAs::Other => Ok(()),
            }
        })
    }

    /// Makes an undo give the staged `path` the access that it had.
    pub(crate) fn restore_access(&mut self, path: PathBuf, access: FileAccess) {
        self.restored_access.insert(path, access);
    }

    /// Gives the complete staged state the permissions with which op-conductor keeps its access, and
    /// logs a warning for each server to which other users lose theirs. The commit does so too, but a
    /// caller with a preview or with several stages must see a refusal earlier.
    pub(crate) fn keep_accessible(&mut self, operation: Operation) -> Result<(), durable::Error> {
        // An undo by root brings back the old owners, so the current ones need no access.
        if operation == Operation::Undo && geteuid().is_root() {
            self.access_plans.clear();
        }
        let mut losses = BTreeSet::new();
        for path in self.files.new_paths()? {
            let plan = self.access_plan_of(&path).cloned();
            let old = match self.restored_access.remove(&path) {
                Some(kept) => Some(kept),
                None if plan.is_some() => read_replaced_access(self.files.root(), &path)?,
                None => continue,
            };
            let lost = plan
                .unwrap_or_default()
                .apply(&mut self.files, &path, old)?;
            if let Some(attribute) = lost
                && path != Path::new(CLUSTER_FILE)
            {
                losses.insert((self.targets.server_dir_of(&path), attribute));
            }
        }
        for (server_dir, attribute) in losses {
            attribute.warn(&server_dir);
        }
        self.access_plans.clear();
        Ok(())
    }

    /// Returns the plan for a staged path, unless neither op-conductor nor its start check needs it.
    fn access_plan_of(&self, path: &Path) -> Option<&AccessPlan> {
        if path == CLUSTER_FILE {
            return self.access_plans.values().next();
        }
        let (server_dir, plan) = path
            .ancestors()
            .find_map(|dir| self.access_plans.get_key_value(dir))?;
        let kind = PathKind::from_path(path.strip_prefix(server_dir).ok()?);
        (kind.is_state_file() || kind.is_state_directory()).then_some(plan)
    }

    /// Discards the staged files. Returns the interrupted replacements that were recovered before
    /// staging.
    pub(crate) fn abort(self) -> Vec<Recovery> {
        self.interrupted
    }

    /// Installs all staged files atomically. The old state is kept together with a
    /// [`ReplacementRecord`] that names `operation`. A dry run discards the files instead.
    ///
    /// # Errors
    /// Fails if a server has started since it was locked, if another process has changed the old
    /// state, or on I/O errors.
    pub(crate) fn commit(mut self, operation: Operation) -> Result<Committed, dir::Error> {
        self.keep_accessible(operation)?;
        if self.mode == RunMode::DryRun {
            return Ok(Committed {
                replaced: None,
                interrupted: self.abort(),
            });
        }
        let Committed {
            replaced,
            interrupted,
        } = self.files.commit_with_record(
            &mut |moved| self.locks.lock_before_move(moved),
            |staging| {
                Ok(Some(
                    describe_replacement(operation, staging, &self.targets)?.encode(),
                ))
            },
        )?;
        self.interrupted.extend(interrupted);
        Ok(Committed {
            replaced,
            interrupted: self.interrupted,
        })
    }
}

/// Describes the replacement that `staging` is about to commit. The old entries must not have been
/// moved yet.
fn describe_replacement(
    operation: Operation,
    staging: &Staging,
    targets: &ReplacementTargets,
) -> Result<ReplacementRecord, IoError> {
    let root = staging.root().path();
    let mut entries = Vec::new();
    for name in staging.entry_names() {
        let path = root.join(name);
        let old = OldEntry::read(&path).map_err(IoError::context("reading", &path))?;
        entries.push(ReplacedEntry {
            name: name.to_owned(),
            old,
        });
    }
    let mut servers = Vec::new();
    for id in &targets.names {
        let before = StateFingerprint::read(|part| root.join(targets.entry_name(id, part)));
        let after = StateFingerprint::read(|part| {
            let name = targets.entry_name(id, part);
            if is_replaced_by(&entries, &name) {
                staging.staged_path(name)
            } else {
                root.join(name)
            }
        });
        servers.push(ServerRecord {
            id: id.clone(),
            before,
            after,
        });
    }
    Ok(ReplacementRecord::new(
        operation,
        targets.root_kind,
        entries,
        servers,
    ))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;
    use crate::state::dir::LOG_FILE;

    const NO_WAIT: Duration = Duration::ZERO;

    /// Returns the targets for the server `a`, whose directory is in `root`.
    fn targets_in(root: &Path) -> ReplacementTargets {
        ReplacementTargets {
            root: root.to_owned(),
            root_kind: RootKind::Cluster,
            names: vec!["a".to_owned()],
        }
    }

    #[test]
    fn paths_are_relative_to_the_root() {
        let mut targets = targets_in(Path::new("/state/a"));
        assert_eq!(targets.path("a", "raft-log.db"), Path::new("a/raft-log.db"));
        assert_eq!(targets.path("a", ""), Path::new("a"));

        targets.root_kind = RootKind::Server;
        assert_eq!(targets.path("a", "raft-log.db"), Path::new("raft-log.db"));
        assert_eq!(targets.path("a", ""), Path::new(""));
    }

    #[test]
    fn unstaged_files_stay_only_if_the_directory_is_kept() {
        let temp = tempfile::tempdir().unwrap();
        let server_dir = temp.path().join("a");
        for (keep_directory, expected_file_count) in [(true, 2), (false, 1)] {
            fs::create_dir_all(&server_dir).unwrap();
            fs::write(server_dir.join(LOG_FILE), "old").unwrap();
            fs::write(server_dir.join("jwt.hex"), "secret").unwrap();

            let mut replacement =
                Replacement::begin(targets_in(temp.path()), None, NO_WAIT).unwrap();
            replacement.lock(NO_WAIT).unwrap();
            let mut stage = replacement.stage().unwrap();
            if keep_directory {
                stage.keep_directory("a").unwrap();
            } else {
                stage.create_directory("a").unwrap();
            }
            let log = stage.path("a", LOG_FILE);
            stage.files.write_file(log, b"new", 0o600).unwrap();
            let replaced = stage.commit(Operation::Restore).unwrap().replaced.unwrap();

            assert_eq!(fs::read(server_dir.join(LOG_FILE)).unwrap(), b"new");
            assert_eq!(fs::read(replaced.join("a").join(LOG_FILE)).unwrap(), b"old");
            assert_eq!(
                fs::read_dir(&server_dir).unwrap().count(),
                expected_file_count
            );
        }
    }

    #[test]
    fn running_server_is_not_replaced() {
        let temp = tempfile::tempdir().unwrap();
        fs::create_dir(temp.path().join("a")).unwrap();
        fs::write(temp.path().join("a").join(LOG_FILE), "old").unwrap();
        let _server_lock = lock(&targets_in(temp.path()).dirs(), NO_WAIT).unwrap();

        let mut replacement = Replacement::begin(targets_in(temp.path()), None, NO_WAIT).unwrap();
        assert!(matches!(
            replacement.lock(NO_WAIT),
            Err(dir::Error::Locked { .. })
        ));
    }
}
