//! The destination of rewritten databases: in place, or another directory.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::replacement_record::RootKind;
use super::{Replacement, ReplacementTargets, RunMode};
use crate::durable::{self, IoError, Presence, Root, presence};
use crate::state::dir::{self, StateDir};
use crate::state::server_dirs::ServerDirs;

/// The location to which the new databases of servers are written.
#[derive(Debug, Clone, Copy)]
pub enum Destination<'a> {
    /// The new databases replace the old ones, which are kept in `.replaced-<time>`.
    InPlace,
    /// The servers are written to this directory, which must not contain any of them yet.
    Directory(&'a Path),
}

impl Destination<'_> {
    /// Locks the servers in `state_dir` and the destination, and completes or rolls back any
    /// interrupted replacement there.
    ///
    /// If an in-place replacement was interrupted, `precheck` runs first, so that a refused command
    /// changes nothing.
    pub(crate) fn open(
        self,
        state_dir: &Path,
        mode: RunMode,
        lock_timeout: Duration,
        precheck: impl Fn(&ServerDirs, &Root) -> Result<(), dir::Error>,
    ) -> Result<(ServerDirs, Replacement), dir::Error> {
        let servers = ServerDirs::find(state_dir)?;
        match self {
            Destination::InPlace => {
                let replacement = self.begin_and_lock(&servers, mode, lock_timeout)?;
                if replacement.root().is_interrupted() {
                    precheck(&servers, replacement.root())?;
                }
                recover_and_rescan(state_dir, servers, replacement, lock_timeout)
            }
            Destination::Directory(directory) => {
                refuse_output_inside_server(directory, servers.dirs())?;
                refuse_interrupted_source(&servers, directory)?;

                let replacement = self.begin_and_lock(&servers, mode, lock_timeout)?;
                let (servers, replacement) =
                    recover_and_rescan(state_dir, servers, replacement, lock_timeout)?;
                refuse_existing_servers(directory, servers.dirs())?;
                Ok((servers, replacement.for_copy()))
            }
        }
    }

    /// Locks this destination, and then the databases of `servers`.
    fn begin_and_lock(
        self,
        servers: &ServerDirs,
        mode: RunMode,
        lock_timeout: Duration,
    ) -> Result<Replacement, dir::Error> {
        let mut replacement =
            Replacement::begin(self.targets(servers)?, None, lock_timeout)?.with_mode(mode);
        replacement.lock_dirs(servers.dirs().to_vec(), lock_timeout)?;
        Ok(replacement)
    }

    /// Returns the directories that receive the new state of `servers`.
    fn targets(self, servers: &ServerDirs) -> Result<ReplacementTargets, dir::Error> {
        for dir in servers.dirs() {
            // An id contains this character if the name of its directory is not valid UTF-8.
            if dir.id().contains(char::REPLACEMENT_CHARACTER) {
                return Err(dir::Error::Name {
                    path: dir.path().to_owned(),
                });
            }
        }

        let (root, root_kind) = match self {
            Destination::InPlace if must_keep_directory(servers)? => {
                (servers.dirs()[0].path(), RootKind::Server)
            }
            Destination::InPlace => (servers.root(), RootKind::Cluster),
            Destination::Directory(directory) => (directory, RootKind::Cluster),
        };
        let names = servers
            .dirs()
            .iter()
            .map(|dir| dir.id().to_owned())
            .collect();
        Ok(ReplacementTargets {
            root: root.to_owned(),
            root_kind,
            names,
        })
    }
}

/// Recovers interrupted replacements. If there were any, finds and locks the servers in `state_dir`
/// again, because the recovery may have replaced their directories.
fn recover_and_rescan(
    state_dir: &Path,
    mut servers: ServerDirs,
    mut replacement: Replacement,
    lock_timeout: Duration,
) -> Result<(ServerDirs, Replacement), dir::Error> {
    let was_interrupted = replacement.recover_interrupted()?;
    if was_interrupted {
        servers = ServerDirs::find(state_dir)?;
        replacement.lock_dirs(servers.dirs().to_vec(), lock_timeout)?;
    }
    Ok((servers, replacement))
}

/// Returns whether a single server's databases must be replaced from inside its directory. That is
/// necessary if the directory is a mount point or a symbolic link, or if its parent is not
/// writable.
fn must_keep_directory(servers: &ServerDirs) -> Result<bool, dir::Error> {
    let [dir] = servers.dirs() else {
        return Ok(false);
    };
    let inspect_error = IoError::context("inspecting", dir.path());
    Ok(servers.is_single_server()
        && (dir.target().is_some() || !dir.can_be_replaced().map_err(inspect_error)?))
}

/// Fails if a replacement of the source was interrupted, because its state may be partly old and
/// partly new.
fn refuse_interrupted_source(servers: &ServerDirs, directory: &Path) -> Result<(), dir::Error> {
    let sources = std::iter::once(servers.root()).chain(servers.dirs().iter().map(StateDir::path));
    match durable::find_interrupted_stage(sources.filter(|path| *path != directory))? {
        Some(stage) => Err(durable::Error::Pending { stage }.into()),
        None => Ok(()),
    }
}

/// Fails if the output `directory` is inside one of the server directories.
fn refuse_output_inside_server(directory: &Path, dirs: &[StateDir]) -> Result<(), dir::Error> {
    for dir in dirs {
        let copied: Vec<PathBuf> = dir.directories();
        if durable::is_within(directory, copied.iter().map(PathBuf::as_path))? {
            return Err(dir::Error::Inside {
                path: directory.to_owned(),
                server: dir.path().to_owned(),
            });
        }
    }
    Ok(())
}

/// Fails if the output `directory` already contains the name of one of the servers.
fn refuse_existing_servers(directory: &Path, dirs: &[StateDir]) -> Result<(), dir::Error> {
    for dir in dirs {
        let path = directory.join(dir.id());
        if path.is_symlink() || presence(&path)? != Presence::Absent {
            return Err(dir::Error::Existing { path });
        }
    }
    Ok(())
}
