//! Maps the servers and the files of a backup to their paths in the state directory.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::{Error, RestoreOptions};
use crate::cluster::CLUSTER_FILE;
use crate::durable::{self, IoError, Presence, REPLACED_PREFIX, list_replaced_dirs, presence};
use crate::state::dir::parent_and_name;
use crate::state::{PathKind, ReplacementTargets, RootKind, ServerDirs, StateDir, is_server};

/// The directories to which the selected servers are restored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Destinations {
    pub(super) targets: ReplacementTargets,
    /// Whether `cluster.json` is restored too.
    pub(super) restores_cluster_file: bool,
    pub(super) servers: Vec<ServerDestination>,
}

/// A server of the backup, and the directory to which it is restored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ServerDestination {
    pub(super) backup_id: String,
    pub(super) directory_name: String,
}

impl Destinations {
    /// Decides whether the state directory is one server's own directory, or the parent of the
    /// servers' directories. `member_ids` are the members of the backup's cluster.
    pub(super) fn resolve(
        options: &RestoreOptions<'_>,
        servers: Vec<ServerDestination>,
        member_ids: &[&str],
    ) -> Result<Destinations, Error> {
        let state_dir = options.state_dir;
        let is_server_dir = is_server(state_dir)?;
        let [server] = servers.as_slice() else {
            if is_server_dir {
                return Err(Error::OneDirectory {
                    path: state_dir.to_owned(),
                });
            }
            return Ok(Destinations::in_cluster_root(options, servers));
        };

        // op-conductor finds a server's directory by its id, so a directory without state and with
        // another name must be the parent.
        let inspect_error = IoError::context("inspecting", state_dir);
        let (parent, name) = parent_and_name(state_dir).map_err(&inspect_error)?;
        if !is_server_dir
            && (name != server.directory_name.as_str() || holds_cluster(state_dir, member_ids)?)
        {
            return Ok(Destinations::in_cluster_root(options, servers));
        }

        let directory_name = match name.into_string() {
            Ok(name) if !name.is_empty() => name,
            _ => return Err(inspect_error(ErrorKind::InvalidInput.into()).into()),
        };
        let replaces_contents = must_stay_in_place(state_dir)?;
        let root = if replaces_contents {
            state_dir.to_owned()
        } else {
            parent
        };
        Ok(Destinations {
            targets: ReplacementTargets {
                root,
                root_kind: if replaces_contents {
                    RootKind::Server
                } else {
                    RootKind::Cluster
                },
                names: vec![directory_name.clone()],
            },
            restores_cluster_file: false,
            servers: vec![ServerDestination {
                backup_id: server.backup_id.clone(),
                directory_name,
            }],
        })
    }

    /// Returns destinations with one subdirectory of the state directory per server.
    fn in_cluster_root(
        options: &RestoreOptions<'_>,
        servers: Vec<ServerDestination>,
    ) -> Destinations {
        let names = servers
            .iter()
            .map(|server| server.directory_name.clone())
            .collect();
        Destinations {
            targets: ReplacementTargets {
                root: options.state_dir.to_owned(),
                root_kind: RootKind::Cluster,
                names,
            },
            restores_cluster_file: options.node.is_none(),
            servers,
        }
    }

    /// Returns the destinations of an undo, which restores the servers `ids` to `root` under their
    /// own names.
    pub(super) fn for_undo(root: &Path, root_kind: RootKind, ids: Vec<String>) -> Destinations {
        let servers = ids
            .iter()
            .map(|id| ServerDestination {
                backup_id: id.clone(),
                directory_name: id.clone(),
            })
            .collect();
        Destinations {
            targets: ReplacementTargets {
                root: root.to_owned(),
                root_kind,
                names: ids,
            },
            // The undo stages cluster.json itself, like any other entry of the record.
            restores_cluster_file: false,
            servers,
        }
    }

    /// Returns the name of the directory for the server `backup_id`, or `None` if that server is
    /// not restored.
    pub(super) fn directory_name(&self, backup_id: &str) -> Option<&str> {
        let server = self
            .servers
            .iter()
            .find(|server| server.backup_id == backup_id)?;
        Some(&server.directory_name)
    }

    /// Converts the error for a mount point to [`Error::MountedInside`], unless the mount point is
    /// a server's directory.
    ///
    /// The two need different hints, because only a server's own volume can be restored by
    /// replacing its contents.
    pub(super) fn refine_mount_point_error(&self, error: Error) -> Error {
        match error {
            Error::Durable(durable::Error::MountPoint { path }) if !self.is_server_dir(&path) => {
                Error::MountedInside { path }
            }
            error => error,
        }
    }

    fn is_server_dir(&self, path: &Path) -> bool {
        self.targets.dirs().iter().any(|dir| dir.path() == path)
    }

    /// Returns the destination of a file of the backup, relative to the root. Returns `None` if the
    /// file is not selected or is not Raft's.
    pub(super) fn file_target(&self, backup_path: &str) -> Option<PathBuf> {
        match backup_path.split_once('/') {
            None if backup_path == CLUSTER_FILE && self.restores_cluster_file => {
                Some(PathBuf::from(CLUSTER_FILE))
            }
            Some((_, relative_path)) if PathKind::from_path(relative_path).is_state_file() => {
                self.target(backup_path)
            }
            _ => None,
        }
    }

    /// Returns the destination of a directory of the backup, as [`Self::file_target`] does for a
    /// file.
    pub(super) fn directory_target(&self, backup_path: &str) -> Option<PathBuf> {
        let (_, relative_path) = split_server_path(backup_path);
        if !PathKind::from_path(relative_path).is_state_directory() {
            return None;
        }
        self.target(backup_path)
    }

    fn target(&self, backup_path: &str) -> Option<PathBuf> {
        let (id, relative_path) = split_server_path(backup_path);
        let target = self.targets.path(self.directory_name(id)?, relative_path);
        // An empty path is the root itself, which stays when only its contents are replaced.
        if target.as_os_str().is_empty() {
            None
        } else {
            Some(target)
        }
    }
}

/// Returns whether `path` is a symbolic link to a directory, or a directory that cannot be renamed.
/// Only its contents can then be replaced.
fn must_stay_in_place(path: &Path) -> Result<bool, IoError> {
    if presence(path)? != Presence::Directory {
        return Ok(false);
    }
    // A trailing slash would make the system follow the link.
    let path = path.components().as_path();
    let inspect_error = IoError::context("inspecting", path);
    Ok(path.is_symlink()
        || !StateDir::new(path)
            .can_be_replaced()
            .map_err(inspect_error)?)
}

/// Returns whether `directory` has server state or a `cluster.json`. Fails if a member's directory
/// in it is unreadable, because that server would otherwise be replaced together with `directory`.
fn holds_cluster(directory: &Path, member_ids: &[&str]) -> Result<bool, Error> {
    if presence(directory)? == Presence::Absent {
        return Ok(false);
    }
    let servers = ServerDirs::find_any(directory)?;
    servers.refuse_uninspected_members(member_ids)?;
    Ok(!servers.dirs().is_empty() || presence(&directory.join(CLUSTER_FILE))? != Presence::Absent)
}

/// Returns whether `path` has the name of a directory that keeps replaced state.
pub(crate) fn is_replaced(path: &Path) -> bool {
    path.file_name().is_some_and(|name| {
        name.as_encoded_bytes()
            .starts_with(REPLACED_PREFIX.as_bytes())
    })
}

/// Refuses a destination in a `.replaced-*` directory, where op-conductor would never read the
/// restored state. A shell pattern that matches two such directories has this effect.
pub(super) fn refuse_replaced_directory(state_dir: &Path) -> Result<(), Error> {
    let absolute =
        std::path::absolute(state_dir).map_err(IoError::context("resolving", state_dir))?;
    // The destination need not exist, so links are resolved as far as possible.
    let resolved = absolute.ancestors().find_map(|ancestor| {
        let rest = absolute.strip_prefix(ancestor).ok()?;
        Some(ancestor.canonicalize().ok()?.join(rest))
    });
    let path = resolved.unwrap_or(absolute);
    let mut candidates = std::iter::once(state_dir).chain(path.ancestors());
    let Some(replaced) = candidates.find(|candidate| is_replaced(candidate)) else {
        return Ok(());
    };
    let mut undo_points = list_replaced_dirs(durable::parent(replaced)).unwrap_or_default();
    undo_points.sort();
    Err(Error::IntoReplaced {
        path: state_dir.to_owned(),
        undo_points,
    })
}

/// Splits a path of the backup into a server's id and the path inside that server's directory.
fn split_server_path(backup_path: &str) -> (&str, &str) {
    backup_path.split_once('/').unwrap_or((backup_path, ""))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns destinations that restore server `a` to `/state/b`.
    fn destinations() -> Destinations {
        let options = RestoreOptions::new(Path::new("/backup"), Path::new("/state"));
        let server = ServerDestination {
            backup_id: "a".to_owned(),
            directory_name: "b".to_owned(),
        };
        Destinations::in_cluster_root(&options, vec![server])
    }

    fn error_for_mount_point(path: &str) -> Error {
        destinations()
            .refine_mount_point_error(durable::Error::MountPoint { path: path.into() }.into())
    }

    #[test]
    fn mount_point_inside_server_directory_has_its_own_error() {
        assert!(matches!(
            error_for_mount_point("/state/b"),
            Error::Durable(durable::Error::MountPoint { .. })
        ));
        for path in [
            "/state/b/snapshots",
            "/state/b/raft-log.db",
            "/state/cluster.json",
        ] {
            let error = error_for_mount_point(path);
            assert!(
                matches!(&error, Error::MountedInside { path: found } if found == Path::new(path)),
                "{path}"
            );
            assert!(error.is_refusal() && error.hint().is_some());
        }
    }

    /// Every new volume has a `lost+found` directory, which only root may read.
    #[test]
    fn only_raft_directories_are_restored() {
        let destinations = destinations();
        let snapshot = destinations.directory_target("a/snapshots/1-2-3").unwrap();
        assert_eq!(snapshot.to_str(), Some("b/snapshots/1-2-3"));
        for path in ["a/snapshots/lost+found", "a/other", "c"] {
            assert_eq!(destinations.directory_target(path), None, "{path}");
        }
    }
}
