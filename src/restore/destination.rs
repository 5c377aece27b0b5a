//! Destination of each server of a backup.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use super::{Error, RestoreOptions};
use crate::cluster::CLUSTER_FILE;
use crate::durable::{self, IoError, Owner};
use crate::state::dir::parent_and_name;
use crate::state::{Part, Places, Servers, StateDir, is_server};

/// Destinations of the servers of one call.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Destinations {
    pub(super) places: Places,
    /// Whether their root is what the user named, and so holds the cluster.
    pub(super) is_state_dir: bool,
    /// Whether cluster.json is restored too.
    pub(super) has_cluster_file: bool,
    /// For each server its id in the backup, and the name of its directory.
    pub(super) nodes: Vec<(String, String)>,
}

impl Destinations {
    /// `ids` are those in the backup, with the ids that they will have.
    pub(super) fn find(
        options: &RestoreOptions<'_>,
        ids: &[(String, String)],
    ) -> Result<Destinations, Error> {
        let state_dir = options.state_dir;
        let looking = IoError::when("inspecting", state_dir);
        let all =
            || Destinations::new(state_dir, false, ids.to_vec(), Some(options.node.is_none()));
        let is_one = is_server(state_dir)?;
        let [(old_id, new_id)] = ids else {
            return if is_one {
                Err(Error::OneDirectory {
                    path: state_dir.to_owned(),
                })
            } else {
                Ok(all())
            };
        };
        let (above, name) = parent_and_name(state_dir).map_err(&looking)?;
        let is_named = name == new_id.as_str();
        let holds_nodes = match Servers::find_any(state_dir) {
            Ok(servers) => !servers.dirs().is_empty() || state_dir.join(CLUSTER_FILE).exists(),
            Err(_) if !state_dir.exists() => false,
            Err(error) => return Err(error.into()),
        };
        // op-conductor looks for a server's directory by its id, so one of another name is the one
        // above.
        if !is_one && (holds_nodes || !is_named) {
            return Ok(all());
        }
        let invalid = || looking(std::io::ErrorKind::InvalidInput.into());
        let name = name
            .into_string()
            .ok()
            .filter(|name| !name.is_empty())
            .ok_or_else(invalid)?;
        let nodes = vec![(old_id.clone(), name)];
        let dir = StateDir::new(state_dir);
        // A link stays one, and what it leads to is changed from within.
        let stays = state_dir.is_symlink();
        let inside = state_dir.is_dir() && (stays || !dir.can_be_replaced().map_err(looking)?);
        Ok(Destinations::new(
            if inside { state_dir } else { &above },
            inside,
            nodes,
            None,
        ))
    }

    /// Returns the destinations of an undo, which restores the servers `ids` to `root` under their
    /// own names.
    pub(super) fn for_undo(root: &Path, is_inside_server: bool, ids: Vec<String>) -> Destinations {
        let nodes = ids.iter().map(|id| (id.clone(), id.clone())).collect();
        let places = Places {
            root: root.to_owned(),
            is_within: is_inside_server,
            names: ids,
        };
        // The undo stages cluster.json itself, like any other entry of the record.
        Destinations {
            places,
            is_state_dir: !is_inside_server,
            has_cluster_file: false,
            nodes,
        }
    }

    /// `cluster` says whether cluster.json is restored, when `root` holds the cluster.
    fn new(
        root: &Path,
        is_within: bool,
        nodes: Vec<(String, String)>,
        cluster: Option<bool>,
    ) -> Destinations {
        let names = nodes.iter().map(|(_, name)| name.clone()).collect();
        let places = Places {
            root: root.to_owned(),
            is_within,
            names,
        };
        let (is_state_dir, has_cluster_file) = (cluster.is_some(), cluster.unwrap_or_default());
        Destinations {
            places,
            is_state_dir,
            has_cluster_file,
            nodes,
        }
    }

    /// The owner of what comes from `path` of the backup, when none was named: that of what it
    /// replaces, else of the directory that it comes to unless that is root; none for the one
    /// that the backup recorded.
    pub(super) fn owner(&self, path: &str) -> Option<Owner> {
        let of = |path: &Path| {
            path.metadata().ok().map(|it| Owner {
                uid: it.uid(),
                gid: it.gid(),
            })
        };
        let (id, inside) = path.split_once('/').unwrap_or((path, ""));
        let replaced = match self.nodes.iter().find(|(old, _)| old == id) {
            Some((_, name)) => {
                let dir = self.places.dir(name);
                // op-conductor owns what it writes; the directory may be the system's.
                let log = of(&dir.log_path());
                let directory = of(dir.path()).filter(|owner| owner.uid != 0 || log.is_some());
                if Part::of(inside) == Part::Server {
                    directory
                } else {
                    log.or(directory)
                }
            }
            None => of(&self.places.root.join(path)),
        };
        replaced.or_else(|| of(&self.places.root).filter(|owner| owner.uid != 0))
    }

    /// The error for a replacement that is refused here. A server's directory that is a volume can
    /// be filled from within, but not one in it.
    pub(super) fn refusal(&self, error: Error) -> Error {
        let holds = |path: &Path| self.places.dirs().iter().all(|dir| dir.path() != path);
        match error {
            Error::Durable(durable::Error::MountPoint { path }) if holds(&path) => {
                Error::MountedInside { path }
            }
            error => error,
        }
    }

    /// Destination of a file of the backup, relative to the root; none when it isn't asked for, or
    /// isn't raft's.
    pub(super) fn file_target(&self, path: &str) -> Option<PathBuf> {
        match path.split_once('/') {
            None if path == CLUSTER_FILE => {
                self.has_cluster_file.then(|| PathBuf::from(CLUSTER_FILE))
            }
            Some((_, inside)) if Part::of(inside).is_file() => self.target(path),
            _ => None,
        }
    }

    /// The same for a directory.
    pub(super) fn directory_target(&self, path: &str) -> Option<PathBuf> {
        let inside = path.split_once('/').map_or("", |(_, inside)| inside);
        self.target(path)
            .filter(|_| Part::of(inside).is_directory())
    }

    fn target(&self, path: &str) -> Option<PathBuf> {
        let (id, rest) = path.split_once('/').unwrap_or((path, ""));
        let (_, name) = self.nodes.iter().find(|(old, _)| old == id)?;
        // The directory stays that is changed from within.
        Some(self.places.path(name, rest)).filter(|path| path != Path::new(""))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place() -> Destinations {
        Destinations::new(
            Path::new("/state"),
            false,
            vec![("a".to_owned(), "b".to_owned())],
            Some(true),
        )
    }

    #[test]
    fn a_volume_in_a_server_is_another_refusal_than_one_that_is_the_server() {
        let refusal =
            |path: &str| place().refusal(durable::Error::MountPoint { path: path.into() }.into());
        assert!(matches!(
            refusal("/state/b"),
            Error::Durable(durable::Error::MountPoint { .. })
        ));
        for path in [
            "/state/b/snapshots",
            "/state/b/raft-log.db",
            "/state/cluster.json",
        ] {
            let refused = refusal(path);
            assert!(
                matches!(&refused, Error::MountedInside { path: found } if found == Path::new(path)),
                "{path}"
            );
            assert!(refused.is_refusal() && refused.hint().is_some());
        }
    }

    /// `lost+found` is in each new volume, and only root may look into it.
    #[test]
    fn only_directories_that_raft_reads_have_a_place() {
        let place = place();
        let target = |path| {
            place
                .directory_target(path)
                .map(|path| path.to_str().unwrap().to_owned())
        };
        assert_eq!(
            target("a/snapshots/1-2-3").as_deref(),
            Some("b/snapshots/1-2-3")
        );
        assert_eq!(
            [
                target("a/snapshots/lost+found"),
                target("a/other"),
                target("c")
            ],
            [None, None, None]
        );
    }
}
