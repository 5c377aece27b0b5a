//! The servers that a path means: itself one server's directory, or a directory of them.
//!
//! Resolved once, here: no other file takes an id from a path.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::dir::{self, LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE, StateDir, parent_and_name};
use super::entries::Entries;
use super::foreign_store::{has_named_store, is_named_store};
use super::path_kind::{LOST_FOUND, is_empty};
use super::{Error, snapshots};
use crate::cluster::CLUSTER_FILE;
use crate::durable::IoError;
use crate::raft::codec::decode_configuration;
use crate::raft::{Index, LogType};

/// The servers that a path means.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Servers {
    root: PathBuf,
    is_one: bool,
    dirs: Vec<StateDir>,
}

/// Names in the directory `root` of a cluster's servers that are neither those of the servers `ids`
/// nor this tool's.
pub(crate) fn others_in<'a>(
    root: &Path,
    ids: impl Iterator<Item = &'a str>,
) -> Result<Vec<String>, dir::Error> {
    let ids: HashSet<&str> = ids.chain([CLUSTER_FILE, LOST_FOUND]).collect();
    let mut names = StateDir::new(root).contents()?.unwrap_or_default();
    names.retain(|name| !name.starts_with('.') && !ids.contains(name.as_str()));
    Ok(names)
}

impl Servers {
    /// The server whose directory is `path`, or those whose directories are in it.
    ///
    /// # Errors
    /// [`Error::NoState`] when there are none, and [`Error::Io`] when a directory that could be a
    /// server's can't be looked into.
    pub fn find(path: &Path) -> Result<Servers, Error> {
        let servers = Servers::find_any(path)?;
        if servers.dirs.is_empty() {
            Err(Error::NoState {
                path: path.to_owned(),
            })
        } else {
            Ok(servers)
        }
    }

    /// As [`Servers::find`], but there may be none in `path`.
    pub(crate) fn find_any(path: &Path) -> Result<Servers, Error> {
        let fail = IoError::when("inspecting", path);
        if path.is_file() {
            let message = "expected a server directory, but found a file";
            return Err(fail(io::Error::new(io::ErrorKind::NotADirectory, message)).into());
        }
        if is_server(path)? {
            let (root, _) = parent_and_name(path).map_err(&fail)?;
            return Ok(Servers {
                root,
                is_one: true,
                dirs: vec![StateDir::resolve(path).map_err(&fail)?],
            });
        }
        let mut dirs = Vec::new();
        for entry in std::fs::read_dir(path).map_err(&fail)? {
            let path = entry.map_err(&fail)?.path();
            if may_be_server(&path) && has_state(&path)? {
                dirs.push(StateDir::resolve(&path).map_err(&fail)?);
            }
        }
        dirs.sort_by(|a, b| a.path().cmp(b.path()));
        Ok(Servers {
            root: path.to_owned(),
            is_one: false,
            dirs,
        })
    }

    /// Names of raft's files beside the servers' directories. op-conductor never reads them there.
    pub(crate) fn strays(&self) -> Vec<String> {
        if self.is_one {
            Vec::new()
        } else {
            stray_names(&self.root)
        }
    }

    /// The directory that holds the servers' directories, by the path that was asked for: of one
    /// server, the directory in which its id is found.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Whether the path itself is one server's directory.
    pub fn is_one(&self) -> bool {
        self.is_one
    }

    /// The servers' directories, by name.
    pub fn dirs(&self) -> &[StateDir] {
        &self.dirs
    }
}

/// Whether `path` is one server's directory with state. That around servers is none, though raft's
/// files may be in it.
pub(crate) fn is_server(path: &Path) -> Result<bool, Error> {
    if !has_state(path)? {
        return Ok(false);
    }
    // Entries that can't be looked at don't matter here.
    let entries = std::fs::read_dir(path)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    let below = entries.filter(|path| may_be_server(path) && has_state(path).unwrap_or_default());
    let below: Vec<StateDir> = below
        .filter_map(|path| StateDir::resolve(&path).ok())
        .collect();
    Ok(!is_around(path, &below))
}

/// Returns whether a server beside the directory `dir` has a member with the name of `dir`.
///
/// An empty directory can be a server's own or the storage directory above it, and its name alone
/// does not tell which.
pub(crate) fn is_member_beside(dir: &StateDir) -> bool {
    let Ok((root, _)) = parent_and_name(dir.path()) else {
        return false;
    };
    let siblings = fs::read_dir(root)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path());
    siblings
        .filter(|path| may_be_server(path) && has_state(path).unwrap_or_default())
        .any(|path| members(&path).iter().any(|id| id == dir.id()))
}

/// Whether an entry of a directory has a name that a server's directory can have.
fn may_be_server(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    !name.as_encoded_bytes().starts_with(b".") && name != LOST_FOUND
}

/// Whether a server's state is there. An empty `snapshots/` is none: a volume may be mounted there.
/// A directory that we may not look into could be a server's: that is an error.
pub(crate) fn has_state(path: &Path) -> Result<bool, Error> {
    for path in [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR].map(|name| path.join(name)) {
        match path.metadata() {
            Ok(_) if path.ends_with(SNAPSHOTS_DIR) && is_empty(&path) => {}
            Ok(_) => return Ok(true),
            // The link to a volume that isn't mounted is a server's all the same.
            Err(error) if error.kind() == io::ErrorKind::NotFound && path.is_symlink() => {
                return Ok(true);
            }
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
                ) => {}
            Err(source) => return Err(IoError::when("inspecting", &path)(source).into()),
        }
    }
    Ok(has_named_store(path))
}

/// Refuses a place for servers' directories that is somewhere inside of one: op-conductor would
/// never look there.
///
/// # Errors
/// [`dir::Error::Inside`].
pub(crate) fn refuse_inside_server(path: &Path) -> Result<(), dir::Error> {
    server_above(path).map_or(Ok(()), |server| {
        Err(dir::Error::Inside {
            path: path.to_owned(),
            server,
        })
    })
}

/// The server's directory that `path`, of which the end need not exist, is inside of.
fn server_above(path: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok()?;
    let there = path.ancestors().find(|path| path.exists())?;
    // Above what isn't there yet, the last directory that is may be the server's own.
    let skipped = usize::from(there == path);
    let there = there.canonicalize().ok()?;
    // One alone may have been put there by somebody.
    let parts = |path: &Path| {
        [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR]
            .iter()
            .filter(|name| path.join(name).exists())
            .count()
    };
    let is_one = |path: &Path| parts(path) > 1 && is_server(path).unwrap_or(true);
    there
        .ancestors()
        .skip(skipped)
        .find(|path| is_one(path))
        .map(Path::to_owned)
}

/// Entries of a log among which its first configuration is searched: it is the first of a new
/// cluster.
const MOST_ENTRIES: usize = 16;

/// Whether a directory with raft's files is no server's own, but that around the servers `below`,
/// which have state too. A server's own can have old copies in it.
fn is_around(path: &Path, below: &[StateDir]) -> bool {
    if below.is_empty() {
        return false;
    }
    let own = StateDir::resolve(path)
        .map(|dir| dir.id().to_owned())
        .unwrap_or_default();
    let members: HashSet<String> = std::iter::once(path)
        .chain(below.iter().map(StateDir::path))
        .flat_map(members)
        .collect();
    let is_member = |dir: &&StateDir| members.contains(dir.id());
    if members.contains(&own) {
        // A server's copy in itself is another thing than a storage directory that has a server's
        // name.
        return below.iter().any(|dir| dir.id() == own)
            && below.iter().filter(is_member).count() > 1;
    }
    let has_databases = |dir: &&StateDir| dir.log_path().exists() && dir.stable_path().exists();
    below.iter().any(|dir| is_member(&dir))
        || members.is_empty() && below.iter().filter(has_databases).count() > 1
}

/// Ids in one configuration of a server: that of its newest snapshot, or the first of its log. None
/// when they can't be read.
fn members(path: &Path) -> Vec<String> {
    let snapshot = snapshots::list(&path.join(SNAPSHOTS_DIR))
        .ok()
        .and_then(|found| found.listed.into_iter().next());
    let configuration = snapshot.map(|meta| meta.configuration).or_else(|| {
        let mut entries = Entries::open(path, Index(0)).ok()?.few();
        for _ in 0..MOST_ENTRIES {
            let log = entries.next_log().ok()??;
            if log.kind == LogType::Configuration {
                return decode_configuration(log.data.as_deref()?).ok();
            }
        }
        None
    });
    configuration
        .into_iter()
        .flat_map(|it| it.servers)
        .map(|server| server.id.clone())
        .collect()
}

/// Names of raft's files in the directory `root` around servers.
fn stray_names(root: &Path) -> Vec<String> {
    let names = fs::read_dir(root)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.file_name());
    let is_stray = |name: &String| {
        let path = root.join(name);
        match name.as_str() {
            LOG_FILE | STABLE_FILE => true,
            SNAPSHOTS_DIR => !is_empty(&path),
            _ => is_named_store(&path) && !is_empty(&path),
        }
    };
    let mut names: Vec<String> = names
        .filter_map(|name| name.into_string().ok())
        .filter(is_stray)
        .collect();
    names.sort();
    names
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    /// A directory with the servers `a` and `b`, and other things.
    fn cluster() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for name in ["b", "a", ".hidden", LOST_FOUND] {
            fs::create_dir(dir.path().join(name)).unwrap();
            fs::write(dir.path().join(name).join(STABLE_FILE), "").unwrap();
        }
        fs::create_dir(dir.path().join("other")).unwrap();
        fs::write(dir.path().join("file"), "").unwrap();
        dir
    }

    fn ids(servers: &Servers) -> Vec<&str> {
        servers.dirs().iter().map(StateDir::id).collect()
    }

    #[test]
    fn a_directory_of_servers_means_all_of_them_by_name() {
        let dir = cluster();
        let servers = Servers::find(dir.path()).unwrap();
        assert_eq!((ids(&servers), servers.is_one()), (vec!["a", "b"], false));
        assert_eq!(servers.root(), dir.path());
        assert_eq!(servers.dirs()[1].path(), dir.path().join("b"));
    }

    #[test]
    fn a_server_is_found_by_its_name_through_any_path() {
        let dir = cluster();
        fs::create_dir(dir.path().join("a").join(SNAPSHOTS_DIR)).unwrap();
        let real = dir.path().canonicalize().unwrap();
        for path in ["a", "a/", "a/.", "b/../a", "a/snapshots/.."] {
            let servers = Servers::find(&dir.path().join(path)).unwrap();
            assert_eq!(
                (ids(&servers), servers.is_one()),
                (vec!["a"], true),
                "{path}"
            );
            assert_eq!(servers.root().canonicalize().unwrap(), real, "{path}");
            assert_eq!(servers.dirs()[0].path(), dir.path().join(path), "{path}");
        }
    }

    #[test]
    fn a_symbolic_link_keeps_its_name_and_remembers_its_target() {
        let (dir, disk) = (cluster(), tempfile::tempdir().unwrap());
        let target = disk.path().canonicalize().unwrap().join("data");
        fs::rename(dir.path().join("a"), &target).unwrap();
        symlink(&target, dir.path().join("a")).unwrap();
        let all = Servers::find(dir.path()).unwrap();
        assert_eq!(ids(&all), ["a", "b"]);
        assert_eq!(
            (all.dirs()[0].target(), all.dirs()[1].target()),
            (Some(target.as_path()), None)
        );
        let one = Servers::find(&dir.path().join("a")).unwrap();
        assert_eq!((ids(&one), one.root()), (vec!["a"], dir.path()));
        assert_eq!(one.dirs()[0].real(), target);
    }

    #[test]
    fn a_directory_without_servers_is_an_error_that_names_it() {
        let dir = tempfile::tempdir().unwrap();
        let error = Servers::find(dir.path()).unwrap_err();
        assert!(
            matches!(&error, Error::NoState { path } if path == dir.path()),
            "{error}"
        );
        assert_eq!(ids(&Servers::find_any(dir.path()).unwrap()), [""; 0]);
        assert!(matches!(
            Servers::find(&dir.path().join("absent")),
            Err(Error::Io(_))
        ));
    }

    #[test]
    fn a_file_of_a_server_is_told_from_its_directory() {
        let temp = cluster();
        let file = temp.path().join("file");
        std::fs::write(&file, "").unwrap();
        let Err(Error::Io(error)) = Servers::find(&file) else {
            panic!("a file is no directory")
        };
        assert_eq!(
            (error.source.kind(), error.source.raw_os_error()),
            (io::ErrorKind::NotADirectory, None)
        );
    }

    #[test]
    fn a_place_inside_of_a_server_is_refused_and_the_server_itself_is_none() {
        let temp = tempfile::tempdir().unwrap();
        let a = temp.path().join("a");
        fs::create_dir_all(a.join(SNAPSHOTS_DIR)).unwrap();
        fs::write(a.join(LOG_FILE), "").unwrap();
        for path in ["", "a", "b", "b/c"] {
            assert!(
                refuse_inside_server(&temp.path().join(path)).is_ok(),
                "{path}"
            );
        }
        for path in ["a/snapshots", "a/b", "a/snapshots/b/c"] {
            let refused = refuse_inside_server(&temp.path().join(path));
            assert!(
                matches!(refused, Err(dir::Error::Inside { server, .. }) if server.ends_with("a")),
                "{path}"
            );
        }
    }

    #[test]
    fn snapshots_without_any_are_no_state() {
        let temp = tempfile::tempdir().unwrap();
        let snapshots = temp.path().join(SNAPSHOTS_DIR);
        fs::create_dir_all(snapshots.join(LOST_FOUND)).unwrap();
        assert!(!has_state(temp.path()).unwrap());
        fs::create_dir(snapshots.join("1-2-3")).unwrap();
        assert!(has_state(temp.path()).unwrap());
    }
}
