//! Finds the server directories that a path refers to.
//!
//! A path is either one server's directory, or a cluster directory that contains server
//! directories.
//!
//! A cluster directory is often a volume that other programs use too. A subdirectory that cannot be
//! inspected is therefore an error only if it is named after a member.
//!
//! A subdirectory is a server if it contains a Raft database or a Raft snapshot. If a command needs
//! state and finds none, a subdirectory that cannot be inspected is an error whatever its name.

use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::{fs, io};

use super::cluster_file::{StoredClusterFile, read_cluster_file};
use super::dir::foreign_store::{ForeignStore, has_named_store, is_named_store};
use super::dir::path_kind::{LOST_FOUND, is_empty_dir, readable_entries};
use super::dir::{self, LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE, StateDir, parent_and_name};
use super::entries::Entries;
use super::{CheckLevel, Error, Node, snapshots};
use crate::cluster::CLUSTER_FILE;
use crate::durable::{IoError, Presence, presence};
use crate::raft::codec::decode_configuration;
use crate::raft::{Configuration, Index, LogType, META_FILE};

/// The names under which Raft stores its state in a server directory.
const RAFT_STORAGE: [&str; 3] = [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR];
/// The number of entries at the start of a log that are searched for a configuration. In a new
/// cluster it is the first entry.
const MAX_SEARCHED_ENTRIES: usize = 16;

/// The server directories that a path refers to.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerDirs {
    root: PathBuf,
    is_single_server: bool,
    dirs: Vec<StateDir>,
    /// The entries of `root` that may have state: unreadable directories and dangling links.
    uninspected: Vec<StateDir>,
}

impl ServerDirs {
    /// Finds the server whose directory is `path`, or the servers whose directories are in `path`.
    ///
    /// # Errors
    /// Returns [`Error::NoState`] if there are none, and [`Error::Io`] if the directory of a
    /// member cannot be read.
    pub fn find(path: &Path) -> Result<ServerDirs, Error> {
        let servers = ServerDirs::find_any(path)?;
        if servers.dirs.is_empty() {
            servers.refuse_hidden_state()?;
            return Err(Error::NoState {
                path: path.to_owned(),
            });
        }
        Ok(servers)
    }

    /// Finds servers like [`ServerDirs::find`], but succeeds if there are none.
    pub(crate) fn find_any(path: &Path) -> Result<ServerDirs, Error> {
        let inspect_error = IoError::context("inspecting", path);
        if matches!(presence(path), Ok(Presence::File)) {
            let message = "expected a server directory, but found a file";
            return Err(
                inspect_error(io::Error::new(io::ErrorKind::NotADirectory, message)).into(),
            );
        }
        if is_server(path)? {
            let (root, _) = parent_and_name(path).map_err(&inspect_error)?;
            let dir = StateDir::resolve(path).map_err(&inspect_error)?;
            return Ok(ServerDirs {
                root,
                is_single_server: true,
                dirs: vec![dir],
                uninspected: Vec::new(),
            });
        }

        let mut dirs = Vec::new();
        let mut uninspected = Vec::new();
        for entry in fs::read_dir(path).map_err(&inspect_error)? {
            let child = entry.map_err(&inspect_error)?.path();
            if !has_server_name(&child) {
                continue;
            }
            match has_state(&child) {
                Ok(true) => dirs.push(StateDir::resolve(&child).map_err(&inspect_error)?),
                Ok(false) if presence(&child).is_ok() => {}
                Ok(false) | Err(_) => uninspected.push(StateDir::new(child)),
            }
        }
        dirs.sort_by(|a, b| a.path().cmp(b.path()));
        uninspected.sort_by(|a, b| a.path().cmp(b.path()));
        let servers = ServerDirs {
            root: path.to_owned(),
            is_single_server: false,
            dirs,
            uninspected,
        };
        // A dangling link passes, because a cluster that has lost a disk must remain recoverable.
        for dir in servers.uninspected_members(&[]) {
            confirm_no_state(dir.path())?;
        }
        Ok(servers)
    }

    /// Fails if the directory of a member is unreadable or is a dangling link. `known_ids` are
    /// members that the caller knows in addition to the stored ones.
    pub(crate) fn refuse_uninspected_members(&self, known_ids: &[&str]) -> Result<(), Error> {
        for dir in self.uninspected_members(known_ids) {
            presence(dir.path())?;
            confirm_no_state(dir.path())?;
        }
        Ok(())
    }

    /// Fails if no server was found and a directory is unreadable. It would be wrong to report
    /// that there is no state.
    pub(crate) fn refuse_hidden_state(&self) -> Result<(), Error> {
        if self.dirs.is_empty() {
            for dir in &self.uninspected {
                confirm_no_state(dir.path())?;
            }
        }
        Ok(())
    }

    /// Returns the uninspected entries that are named after a stored member or one of `known_ids`.
    fn uninspected_members(&self, known_ids: &[&str]) -> Vec<&StateDir> {
        if self.uninspected.is_empty() {
            return Vec::new();
        }
        let mut ids = HashSet::new();
        for dir in &self.dirs {
            // The entire log is read, because any entry may have added a server.
            let node = Node::load(dir, CheckLevel::Content).ok();
            match node.as_ref().and_then(Node::members) {
                Some(latest) => ids.extend(
                    latest
                        .configuration
                        .servers
                        .iter()
                        .map(|server| server.id.clone()),
                ),
                None => ids.extend(member_ids(dir.path())),
            }
        }
        if ids.is_empty()
            && let Ok(StoredClusterFile::Valid(file)) =
                read_cluster_file(&self.root.join(CLUSTER_FILE))
        {
            ids.extend(file.servers.iter().map(|server| server.id.clone()));
        }
        self.uninspected
            .iter()
            .filter(|dir| ids.contains(dir.id()) || known_ids.contains(&dir.id()))
            .collect()
    }

    /// Returns the sorted names of Raft files that are directly in the cluster directory, where
    /// op-conductor never reads them.
    pub(crate) fn stray_files(&self) -> Vec<String> {
        if self.is_single_server {
            return Vec::new();
        }
        let mut names: Vec<String> = readable_entries(&self.root)
            .filter_map(|entry| entry.file_name().into_string().ok())
            .filter(|name| holds_raft_data(&self.root, name))
            .collect();
        names.sort();
        names
    }

    /// Returns the directory that contains the server directories. For a single server, this is the
    /// parent of the given path.
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Returns whether the given path is itself a server directory.
    pub fn is_single_server(&self) -> bool {
        self.is_single_server
    }

    /// Returns the server directories, sorted by name.
    pub fn dirs(&self) -> &[StateDir] {
        &self.dirs
    }
}

/// Inspects a directory again that was left out after an error. If that error has passed and the
/// directory has state, the list of servers is incomplete.
fn confirm_no_state(directory: &Path) -> Result<(), Error> {
    if has_state(directory)? {
        let source = io::Error::other("it was temporarily unreadable. Run the command again");
        return Err(IoError::new("inspecting", directory, source).into());
    }
    Ok(())
}

/// Returns whether `name` in `directory` is a database, a directory with Raft's snapshots or a
/// non-empty foreign store.
fn holds_raft_data(directory: &Path, name: &str) -> bool {
    let path = directory.join(name);
    match name {
        LOG_FILE | STABLE_FILE => true,
        SNAPSHOTS_DIR => has_raft_snapshot(&path).unwrap_or(true),
        _ => is_named_store(&path) && !is_empty_dir(&path),
    }
}

/// Returns the visible names in the cluster directory `root` that belong neither to the servers
/// `ids` nor to this tool.
pub(crate) fn unrelated_names<'a>(
    root: &Path,
    ids: impl Iterator<Item = &'a str>,
) -> Result<Vec<String>, dir::Error> {
    let expected: HashSet<&str> = ids.chain([CLUSTER_FILE, LOST_FOUND]).collect();
    let mut names = StateDir::new(root).contents()?.unwrap_or_default();
    names.retain(|name| !name.starts_with('.') && !expected.contains(name.as_str()));
    Ok(names)
}

/// Returns whether `path` is a server directory with state. A cluster directory is not one, even if
/// it has stray Raft files.
pub(crate) fn is_server(path: &Path) -> Result<bool, Error> {
    let has_own_state = has_state(path);
    if matches!(has_own_state, Ok(false)) {
        return Ok(false);
    }
    let children: Vec<StateDir> = possible_servers(path)
        .filter_map(|child| StateDir::resolve(&child).ok())
        .collect();
    if is_cluster_root(path, &children) {
        return Ok(false);
    }
    has_own_state
}

/// Returns whether a server next to the directory `dir` has a member with the name of `dir`.
///
/// An empty directory can be a server directory or a cluster directory, and its name alone does not
/// show which.
pub(crate) fn is_member_of_sibling(dir: &StateDir) -> bool {
    let Ok((root, _)) = parent_and_name(dir.path()) else {
        return false;
    };
    possible_servers(&root).any(|sibling| member_ids(&sibling).iter().any(|id| id == dir.id()))
}

/// Returns the paths in `directory` that have state or cannot be inspected.
pub(super) fn possible_servers(directory: &Path) -> impl Iterator<Item = PathBuf> {
    readable_entries(directory)
        .map(|entry| entry.path())
        .filter(|path| has_server_name(path) && has_state(path).unwrap_or(true))
}

/// Returns whether the last component of `path` is a possible name for a server directory.
fn has_server_name(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default();
    !name.as_encoded_bytes().starts_with(b".") && name != LOST_FOUND
}

/// Returns whether `directory` contains Raft state.
///
/// # Errors
/// Fails if the directory cannot be inspected, because it could then belong to a server.
pub(crate) fn has_state(directory: &Path) -> Result<bool, Error> {
    for name in RAFT_STORAGE {
        let path = directory.join(name);
        match path.metadata() {
            Ok(_) if name == SNAPSHOTS_DIR && !has_raft_snapshot(&path)? => {}
            Ok(_) => return Ok(true),
            // A link to a volume that is not mounted still marks a server directory.
            Err(error) if error.kind() == io::ErrorKind::NotFound && path.is_symlink() => {
                return Ok(true);
            }
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
                ) => {}
            Err(source) => return Err(IoError::context("inspecting", &path)(source).into()),
        }
    }
    // Other programs use the same databases as forks do, but only Raft adds an empty `snapshots`.
    let is_fork =
        is_empty_dir(&directory.join(SNAPSHOTS_DIR)) && ForeignStore::find(directory).is_some();
    Ok(is_fork || has_named_store(directory))
}

/// Returns whether `directory` contains something that Raft's snapshot store wrote. Its name alone
/// proves nothing, because Erigon, restic and others have a `snapshots` directory too.
fn has_raft_snapshot(directory: &Path) -> Result<bool, IoError> {
    if presence(directory)? != Presence::Directory {
        return Ok(false);
    }
    let read_error = IoError::context("reading", directory);
    for entry in fs::read_dir(directory).map_err(&read_error)? {
        let entry = entry.map_err(&read_error)?;
        let name = entry.file_name().to_string_lossy().into_owned();
        // A date such as 2026-10-31 consists of three numbers too.
        let has_snapshot_name = snapshots::parse_snapshot_name(name.trim_end_matches(".tmp"))
            .is_some()
            && name.parse::<jiff::civil::Date>().is_err();
        // Raft also lists a snapshot that was renamed. (file_snapshot.go getSnapshots)
        let has_meta = matches!(presence(&entry.path().join(META_FILE)), Ok(Presence::File));
        if has_snapshot_name || has_meta {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Fails with [`dir::Error::Inside`] if `path` is inside a server directory, where op-conductor
/// would never find another server.
pub(crate) fn refuse_inside_server(path: &Path) -> Result<(), dir::Error> {
    match enclosing_server(path) {
        Some(server) => Err(dir::Error::Inside {
            path: path.to_owned(),
            server,
        }),
        None => Ok(()),
    }
}

/// Returns the server directory that is a proper ancestor of `path`, which need not exist.
fn enclosing_server(path: &Path) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok()?;
    let (existing, canonical) = path
        .ancestors()
        .find_map(|ancestor| Some((ancestor, ancestor.canonicalize().ok()?)))?;
    let nearest_ancestor = if existing == path {
        canonical.parent()?
    } else {
        &canonical
    };

    for ancestor in nearest_ancestor.ancestors() {
        // A single Raft file may be a stray copy, so at least two are required.
        let storage_count = RAFT_STORAGE
            .iter()
            .filter(|name| ancestor.join(name).symlink_metadata().is_ok())
            .count();
        if storage_count > 1 && is_server(ancestor).unwrap_or(true) {
            return Some(ancestor.to_owned());
        }
    }
    None
}

/// Decides whether `path`, which has Raft files and `children` with state, is a cluster directory
/// with stray files. The alternative is a server directory that contains old copies of itself.
fn is_cluster_root(path: &Path, children: &[StateDir]) -> bool {
    if children.is_empty() {
        return false;
    }
    let own_name = StateDir::resolve(path)
        .map(|dir| dir.id().to_owned())
        .unwrap_or_default();
    let mut members: HashSet<String> = member_ids(path).into_iter().collect();
    for child in children {
        members.extend(member_ids(child.path()));
    }
    let member_child_count = children
        .iter()
        .filter(|child| members.contains(child.id()))
        .count();

    if members.contains(&own_name) {
        // A cluster directory can have the name of a member. It then contains that member and at
        // least one other.
        return member_child_count > 1 && children.iter().any(|child| child.id() == own_name);
    }
    if members.is_empty() {
        // No configuration is readable, so only several complete servers suggest a cluster.
        let with_databases = children.iter().filter(|child| {
            [child.log_path(), child.stable_path()]
                .iter()
                .all(|path| matches!(presence(path), Ok(Presence::File)))
        });
        return with_databases.count() > 1;
    }
    member_child_count > 0
}

/// Returns the member ids that the server in `directory` knows, or an empty list if they cannot be
/// read.
pub(crate) fn member_ids(directory: &Path) -> Vec<String> {
    match read_any_configuration(directory) {
        Some(configuration) => configuration
            .servers
            .iter()
            .map(|server| server.id.clone())
            .collect(),
        None => Vec::new(),
    }
}

/// Reads a configuration that is cheap to find: that of the newest snapshot, or else the first one
/// in the log.
fn read_any_configuration(directory: &Path) -> Option<Configuration> {
    if let Ok(snapshots) = snapshots::list(&directory.join(SNAPSHOTS_DIR))
        && let Some(newest) = snapshots.listed.into_iter().next()
    {
        return Some(newest.configuration);
    }
    let mut entries = Entries::open(directory, Index(0))
        .ok()?
        .with_small_first_chunk();
    for _ in 0..MAX_SEARCHED_ENTRIES {
        let log = entries.next_log().ok()??;
        if log.kind == LogType::Configuration {
            return decode_configuration(log.data.as_deref()?).ok();
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use super::*;

    /// Creates a directory with the servers `a` and `b`, and some entries that are not servers.
    fn create_cluster() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for name in ["b", "a", ".hidden", LOST_FOUND] {
            fs::create_dir(dir.path().join(name)).unwrap();
            fs::write(dir.path().join(name).join(STABLE_FILE), "").unwrap();
        }
        fs::create_dir(dir.path().join("other")).unwrap();
        fs::write(dir.path().join("file"), "").unwrap();
        dir
    }

    fn ids(servers: &ServerDirs) -> Vec<&str> {
        servers.dirs().iter().map(StateDir::id).collect()
    }

    #[test]
    fn member_that_was_unreadable_for_a_moment_is_not_left_out() {
        let dir = create_cluster();
        let link = dir.path().join("c");
        symlink("c", &link).unwrap();
        let servers = ServerDirs::find(dir.path()).unwrap();
        assert_eq!(ids(&servers), ["a", "b"]);

        fs::remove_file(&link).unwrap();
        fs::create_dir(&link).unwrap();
        servers.refuse_uninspected_members(&["c"]).unwrap();
        fs::write(link.join(STABLE_FILE), "").unwrap();
        servers.refuse_uninspected_members(&["c"]).unwrap_err();
    }

    #[test]
    fn cluster_directory_yields_its_servers_sorted_by_name() {
        let dir = create_cluster();
        let servers = ServerDirs::find(dir.path()).unwrap();
        assert_eq!(
            (ids(&servers), servers.is_single_server()),
            (vec!["a", "b"], false)
        );
        assert_eq!(servers.root(), dir.path());
        assert_eq!(servers.dirs()[1].path(), dir.path().join("b"));
    }

    #[test]
    fn server_id_is_resolved_from_any_form_of_its_path() {
        let dir = create_cluster();
        fs::create_dir(dir.path().join("a").join(SNAPSHOTS_DIR)).unwrap();
        let real = dir.path().canonicalize().unwrap();
        for path in ["a", "a/", "a/.", "b/../a", "a/snapshots/.."] {
            let servers = ServerDirs::find(&dir.path().join(path)).unwrap();
            assert_eq!(
                (ids(&servers), servers.is_single_server()),
                (vec!["a"], true),
                "{path}"
            );
            assert_eq!(servers.root().canonicalize().unwrap(), real, "{path}");
            assert_eq!(servers.dirs()[0].path(), dir.path().join(path), "{path}");
        }
    }

    #[test]
    fn a_symbolic_link_keeps_its_name_and_remembers_its_target() {
        let dir = create_cluster();
        let disk = tempfile::tempdir().unwrap();
        let target = disk.path().canonicalize().unwrap().join("data");
        fs::rename(dir.path().join("a"), &target).unwrap();
        symlink(&target, dir.path().join("a")).unwrap();
        let all = ServerDirs::find(dir.path()).unwrap();
        assert_eq!(ids(&all), ["a", "b"]);
        assert_eq!(
            (all.dirs()[0].target(), all.dirs()[1].target()),
            (Some(target.as_path()), None)
        );
        let one = ServerDirs::find(&dir.path().join("a")).unwrap();
        assert_eq!((ids(&one), one.root()), (vec!["a"], dir.path()));
        assert_eq!(one.dirs()[0].real_path(), target);
    }

    #[test]
    fn a_directory_without_servers_is_an_error_that_names_it() {
        let dir = tempfile::tempdir().unwrap();
        let error = ServerDirs::find(dir.path()).unwrap_err();
        assert!(
            matches!(&error, Error::NoState { path } if path == dir.path()),
            "{error}"
        );
        assert_eq!(ids(&ServerDirs::find_any(dir.path()).unwrap()), [""; 0]);
        assert!(matches!(
            ServerDirs::find(&dir.path().join("absent")),
            Err(Error::Io(_))
        ));
    }

    #[test]
    fn path_of_a_file_is_rejected() {
        let temp = create_cluster();
        let file = temp.path().join("file");
        std::fs::write(&file, "").unwrap();
        let Err(Error::Io(error)) = ServerDirs::find(&file) else {
            panic!("expected an I/O error")
        };
        assert_eq!(
            (error.source.kind(), error.source.raw_os_error()),
            (io::ErrorKind::NotADirectory, None)
        );
    }

    #[test]
    fn only_paths_below_a_server_directory_are_refused() {
        let temp = tempfile::tempdir().unwrap();
        let server_dir = temp.path().join("a");
        fs::create_dir_all(server_dir.join(SNAPSHOTS_DIR)).unwrap();
        fs::write(server_dir.join(LOG_FILE), "").unwrap();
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
    fn snapshots_directory_is_state_only_with_a_snapshot_of_raft() {
        let temp = tempfile::tempdir().unwrap();
        let snapshots = temp.path().join(SNAPSHOTS_DIR);
        fs::create_dir_all(snapshots.join(LOST_FOUND)).unwrap();
        fs::create_dir(snapshots.join("2026-10-31")).unwrap();
        fs::write(snapshots.join("v1-headers.seg"), "").unwrap();
        assert!(!has_state(temp.path()).unwrap());
        fs::create_dir(snapshots.join("1-2-3")).unwrap();
        assert!(has_state(temp.path()).unwrap());
    }
}
