//! The directory of one server, which contains raft-log.db, raft-stable.db and snapshots/.

mod error;
pub(super) mod foreign_store;
pub(crate) mod lock;
pub(crate) mod path_kind;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::{fs, io};

use rustix::fs::{Access, access};

pub use self::error::Error;
use crate::durable::{self, IoError};
pub use crate::raft::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use foreign_store::ForeignStore;
use path_kind::readable_entries;

/// Maximum depth to which subdirectories are listed.
const MAX_DIRECTORY_DEPTH: u32 = 64;
/// Permissions of a server directory. (op-conductor consensus/raft.go NewRaftConsensus)
pub const DIR_MODE: u32 = 0o755;
/// Permissions of the two databases. (raft-boltdb v2/bolt_store.go dbFileMode)
pub const FILE_MODE: u32 = 0o600;

/// The directory of one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateDir {
    path: PathBuf,
    id: String,
    /// The canonical path of the directory, if `path` is a symbolic link.
    target: Option<PathBuf>,
}

/// The files that every backup of this tool has next to its server directories.
pub(crate) const BACKUP_MARKER_FILES: [&str; 2] = ["manifest.json", "SHA256SUMS"];

/// Returns whether the directory `path` is a backup. Its marker files need not be readable.
pub(crate) fn is_backup(path: &Path) -> bool {
    BACKUP_MARKER_FILES
        .iter()
        .all(|file| path.join(file).symlink_metadata().is_ok())
}

impl From<&StateDir> for StateDir {
    fn from(dir: &StateDir) -> StateDir {
        dir.clone()
    }
}

impl<P: AsRef<Path> + ?Sized> From<&P> for StateDir {
    fn from(path: &P) -> StateDir {
        StateDir::new(path.as_ref())
    }
}

impl StateDir {
    /// Creates a handle for the directory at `path`, whose last component is the server id. This
    /// does not check whether the path exists or is a symbolic link.
    pub fn new(path: impl Into<PathBuf>) -> StateDir {
        let path = path.into();
        let id = path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();

        StateDir {
            path,
            id,
            target: None,
        }
    }

    /// Sets the server id of a directory that does not have its final name yet.
    pub(crate) fn with_id(mut self, id: &str) -> StateDir {
        id.clone_into(&mut self.id);
        self
    }

    /// Returns the log store of an op-conductor fork, if this directory has one. In that case the
    /// server's log is in that store and not in raft-log.db.
    pub fn foreign_store(&self) -> Option<ForeignStore> {
        ForeignStore::find(self.path())
    }

    /// Creates a handle for the existing directory at `path`, which may end in `.` or `..` or be a
    /// symbolic link.
    ///
    /// # Errors
    /// Fails if the path does not exist or cannot be inspected.
    pub fn resolve(path: &Path) -> io::Result<StateDir> {
        let (_, name) = parent_and_name(path)?;
        let id = name.to_string_lossy().into_owned();
        let is_link = path.symlink_metadata()?.is_symlink();
        let target = if is_link {
            Some(path.canonicalize()?)
        } else {
            None
        };
        Ok(StateDir {
            path: path.to_owned(),
            id,
            target,
        })
    }

    /// Returns the path of the directory as the caller gave it.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the name of the directory, which op-conductor requires to be the server id. Invalid
    /// UTF-8 is replaced with U+FFFD.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// Returns the canonical path of the directory, if its path is a symbolic link.
    pub fn target(&self) -> Option<&Path> {
        self.target.as_deref()
    }

    /// Returns the target if the path is a symbolic link, and the path itself otherwise.
    pub fn real_path(&self) -> &Path {
        self.target().unwrap_or(&self.path)
    }

    /// Returns whether the directory can be renamed. That is impossible for a mount point, and
    /// without write access to the parent directory.
    pub fn can_be_replaced(&self) -> io::Result<bool> {
        let (parent, name) = parent_and_name(&self.path)?;
        if access(&parent, Access::WRITE_OK).is_err() {
            return Ok(false);
        }
        Ok(!durable::Directory::open_for_traversal(&parent)?.is_mount_point(&name)?)
    }

    /// Returns the path of the log store.
    pub fn log_path(&self) -> PathBuf {
        self.path.join(LOG_FILE)
    }

    /// Returns the path of the stable store.
    pub fn stable_path(&self) -> PathBuf {
        self.path.join(STABLE_FILE)
    }

    /// Returns the path of the snapshots directory.
    pub fn snapshots_path(&self) -> PathBuf {
        self.path.join(SNAPSHOTS_DIR)
    }

    /// Returns this directory and its readable subdirectories, including snapshots that are linked
    /// from another disk. These are the directories that a copy reads.
    pub(crate) fn directories(&self) -> Vec<PathBuf> {
        let mut directories = Vec::new();
        collect_directories(self.path.clone(), MAX_DIRECTORY_DEPTH, &mut directories);
        if self.snapshots_path().is_symlink() {
            collect_directories(self.snapshots_path(), MAX_DIRECTORY_DEPTH, &mut directories);
        }
        directories
    }

    /// Returns the sorted names in the directory, or `None` if the directory does not exist.
    pub(crate) fn contents(&self) -> Result<Option<Vec<String>>, Error> {
        let read_error = IoError::context("reading", &self.path);
        let entries = match fs::read_dir(&self.path) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(read_error(error).into()),
        };

        let mut names = Vec::new();
        for entry in entries {
            let name = entry.map_err(&read_error)?.file_name();
            names.push(name.to_string_lossy().into_owned());
        }
        names.sort();
        Ok(Some(names))
    }
}

/// Appends the subdirectories of `directory` down to `max_depth` levels, and then `directory`
/// itself.
fn collect_directories(directory: PathBuf, max_depth: u32, directories: &mut Vec<PathBuf>) {
    for entry in readable_entries(&directory) {
        if max_depth > 0 && entry.file_type().is_ok_and(|file_type| file_type.is_dir()) {
            collect_directories(entry.path(), max_depth - 1, directories);
        }
    }
    directories.push(directory);
}

/// Splits `path`, which need not exist, into its parent directory and its name.
///
/// A trailing `.` or `..` is resolved, but a trailing symbolic link is not. The name is empty for
/// the root of the file system.
///
/// # Errors
/// Fails if there is no working directory, or if `path` ends in `..` and cannot be resolved.
pub(crate) fn parent_and_name(path: &Path) -> io::Result<(PathBuf, OsString)> {
    let is_bare_name = path
        .parent()
        .is_none_or(|parent| parent.as_os_str().is_empty());
    let path = if path.file_name().is_none() {
        path.canonicalize()?
    } else if is_bare_name {
        std::path::absolute(path)?
    } else {
        path.to_owned()
    };
    let parent = path.parent().unwrap_or(&path).to_owned();
    Ok((parent, path.file_name().unwrap_or_default().to_owned()))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::state::lock;

    const NO_WAIT: Duration = Duration::ZERO;

    #[test]
    fn lock_error_names_the_locked_database() {
        let temp = tempfile::tempdir().unwrap();
        let dir = StateDir::new(temp.path());
        fs::write(dir.stable_path(), "").unwrap();
        let held = lock(std::slice::from_ref(&dir), NO_WAIT).unwrap();
        let error = lock(std::slice::from_ref(&dir), NO_WAIT).unwrap_err();
        let path = dir.stable_path();
        assert!(matches!(error, Error::Locked { path: locked, .. } if locked == path));
        drop(held);
        assert!(lock(&[dir], NO_WAIT).is_ok());
    }

    #[test]
    fn locking_creates_nothing() {
        let temp = tempfile::tempdir().unwrap();
        let absent = StateDir::new(temp.path().join("absent"));
        let empty = StateDir::new(temp.path());
        let _locked = lock(&[absent, empty], NO_WAIT).unwrap();
        assert_eq!(
            StateDir::new(temp.path()).contents().unwrap(),
            Some(Vec::new())
        );
    }

    #[test]
    fn lock_skips_non_regular_files() {
        let temp = tempfile::tempdir().unwrap();
        fs::create_dir(temp.path().join(STABLE_FILE)).unwrap();
        assert!(lock(&[StateDir::new(temp.path())], NO_WAIT).is_ok());
    }

    #[test]
    fn directories_are_listed_to_a_limited_depth() {
        let temp = tempfile::tempdir().unwrap();
        fs::create_dir_all(temp.path().join("snapshots/1-1-1")).unwrap();
        fs::write(temp.path().join("snapshots/file"), "x").unwrap();
        let found = StateDir::new(temp.path()).directories();
        assert_eq!(
            found,
            ["snapshots/1-1-1", "snapshots", ""].map(|path| temp.path().join(path))
        );
        let deep: PathBuf = std::iter::repeat_n("d", 100).collect();
        fs::create_dir_all(temp.path().join(deep)).unwrap();
        assert!(StateDir::new(temp.path()).directories().len() < 100);
    }

    #[test]
    fn a_mount_point_cannot_be_replaced() {
        let temp = tempfile::tempdir().unwrap();
        assert!(
            StateDir::new(temp.path().join("new"))
                .can_be_replaced()
                .unwrap()
        );
        assert!(!StateDir::new("/dev").can_be_replaced().unwrap());
    }

    fn split(path: &str) -> (PathBuf, OsString) {
        parent_and_name(Path::new(path)).unwrap()
    }

    #[test]
    fn missing_path_is_split_into_parent_and_name() {
        let working_dir = std::env::current_dir().unwrap();
        assert_eq!(split("/a/new"), ("/a".into(), "new".into()));
        assert_eq!(split("new"), (working_dir.clone(), "new".into()));
        assert_eq!(split(".").1, working_dir.file_name().unwrap());
        assert_eq!(split("/"), ("/".into(), OsString::new()));
    }

    #[test]
    fn contents_are_sorted_and_none_for_a_missing_directory() {
        let temp = tempfile::tempdir().unwrap();
        let dir = StateDir::new(temp.path());
        fs::write(dir.stable_path(), "").unwrap();
        fs::write(dir.log_path(), "").unwrap();
        assert_eq!(dir.contents().unwrap().unwrap(), [LOG_FILE, STABLE_FILE]);
        assert_eq!(
            StateDir::new(temp.path().join("absent"))
                .contents()
                .unwrap(),
            None
        );
        assert!(
            StateDir::new(dir.log_path()).contents().is_err(),
            "a file is not a directory without files"
        );
    }

    /// The exit status is 1 for a refusal, and 2 for a failure.
    #[test]
    fn state_errors_are_refusals_and_io_errors_are_failures() {
        let path = PathBuf::new();
        let failed = Error::Io(IoError {
            doing: "reading",
            path: path.clone(),
            source: io::ErrorKind::Other.into(),
        });
        assert_eq!((failed.is_refusal(), failed.hint()), (false, None));
        let no_locks = Error::NoLocks {
            path: path.clone(),
            source: io::ErrorKind::Other.into(),
        };
        let changed = Error::Changed { path };
        assert_ne!(no_locks.hint(), changed.hint());
        for refused in [no_locks, changed] {
            assert!(refused.is_refusal() && refused.hint().is_some());
        }
    }
}
