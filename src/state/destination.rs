//! Destination of servers' databases that are written anew.

use std::path::{Path, PathBuf};
use std::time::Duration;

use super::dir::{self, StateDir};
use super::replacement::{Places, Replacement};
use super::server_dirs::Servers;
use crate::durable::{self, IoError, Root};

/// Destination of the servers' new databases.
#[derive(Debug, Clone, Copy)]
pub enum Destination<'a> {
    /// They take the place of the old ones, which are kept beside them.
    InPlace,
    /// To a directory without any of the servers.
    Directory(&'a Path),
}

impl Destination<'_> {
    /// Locks the servers in `state_dir` and the directory that the new databases go to, and settles
    /// what was interrupted there. In place `refuse` is asked before: what is refused settles
    /// nothing.
    pub(crate) fn open(
        self,
        state_dir: &Path,
        lock_timeout: Duration,
        refuse: impl Fn(&Servers, &Root) -> Result<(), dir::Error>,
    ) -> Result<(Servers, Replacement), dir::Error> {
        let mut servers = Servers::find(state_dir)?;
        if let Destination::Directory(directory) = self {
            refuse_inside(directory, servers.dirs())?;
            refuse_interrupted(&servers, directory)?;
        }
        let mut replacement = Replacement::begin(self.places(&servers)?, None, lock_timeout)?;
        replacement.lock_dirs(servers.dirs().to_vec(), lock_timeout)?;
        if matches!(self, Destination::InPlace) && replacement.root().is_interrupted() {
            refuse(&servers, replacement.root())?;
        }
        if replacement.settle()? {
            // Some directories are others now.
            servers = Servers::find(state_dir)?;
            replacement.lock_dirs(servers.dirs().to_vec(), lock_timeout)?;
        }
        if let Destination::Directory(directory) = self {
            refuse_existing(directory, servers.dirs())?;
        }
        Ok((servers, replacement))
    }

    fn places(self, servers: &Servers) -> Result<Places, dir::Error> {
        if let Some(dir) = servers
            .dirs()
            .iter()
            .find(|dir| dir.id().contains(char::REPLACEMENT_CHARACTER))
        {
            return Err(dir::Error::Name {
                path: dir.path().to_owned(),
            });
        }
        let (root, is_within) = match self {
            Destination::InPlace if is_replaced_within(servers)? => {
                (servers.dirs()[0].path(), true)
            }
            Destination::InPlace => (servers.root(), false),
            Destination::Directory(directory) => (directory, false),
        };
        let names = servers
            .dirs()
            .iter()
            .map(|dir| dir.id().to_owned())
            .collect();
        Ok(Places {
            root: root.to_owned(),
            is_within,
            names,
        })
    }
}

/// Whether the only server's databases are replaced from within its directory: that is another file
/// system, or a link to one, or the directory above is not ours to write to.
fn is_replaced_within(servers: &Servers) -> Result<bool, dir::Error> {
    let [dir] = servers.dirs() else {
        return Ok(false);
    };
    let looking = IoError::when("inspecting", dir.path());
    Ok(servers.is_one() && (dir.target().is_some() || !dir.can_be_replaced().map_err(looking)?))
}

/// Refuses to copy what may be half old and half new.
fn refuse_interrupted(servers: &Servers, directory: &Path) -> Result<(), dir::Error> {
    let all = std::iter::once(servers.root()).chain(servers.dirs().iter().map(StateDir::path));
    match durable::interrupted(all.filter(|path| *path != directory))? {
        Some(stage) => Err(durable::Error::Pending { stage }.into()),
        None => Ok(()),
    }
}

/// A copy must not be inside a server's directory.
fn refuse_inside(directory: &Path, dirs: &[StateDir]) -> Result<(), dir::Error> {
    let looking = IoError::when("inspecting", directory);
    for dir in dirs {
        let copied: Vec<PathBuf> = dir.directories();
        if durable::is_within(directory, copied.iter().map(PathBuf::as_path)).map_err(&looking)? {
            return Err(dir::Error::Inside {
                path: directory.to_owned(),
                server: dir.path().to_owned(),
            });
        }
    }
    Ok(())
}

/// A copy must not replace anything.
fn refuse_existing(directory: &Path, dirs: &[StateDir]) -> Result<(), dir::Error> {
    match dirs
        .iter()
        .map(|dir| directory.join(dir.id()))
        .find(|path| path.symlink_metadata().is_ok())
    {
        Some(path) => Err(dir::Error::Existing { path }),
        None => Ok(()),
    }
}
