//! The directory of one server: raft-log.db, raft-stable.db, snapshots/.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, io};

use rustix::fs::{Access, access};

use super::corruption::describe_damage;
use super::foreign_store::OtherStore;
use crate::durable::{self, IoError};
use crate::raft::Index;
pub use crate::raft::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE};
use crate::{bolt, report};

/// Directories within directories that are looked into.
const MOST_DEPTH: u32 = 64;
/// Mode of the directory. (op-conductor consensus/raft.go NewRaftConsensus)
pub const DIR_MODE: u32 = 0o755;
/// Mode of the two stores. (raft-boltdb v2/bolt_store.go dbFileMode)
pub const FILE_MODE: u32 = 0o600;

/// The directory of one server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StateDir {
    path: PathBuf,
    id: String,
    target: Option<PathBuf>,
}

/// Reasons why a server's directory can't be used, or its databases can't be written anew.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum Error {
    #[error(transparent)]
    Io(#[from] IoError),
    #[error(
        "{} is locked, probably by a running op-conductor (waited {lock_timeout:?}); stop the server first",
        .path.display()
    )]
    Locked {
        path: PathBuf,
        lock_timeout: Duration,
    },
    #[error("{} {}", .path.display(), in_use(by, *is_deleted))]
    InUse {
        path: PathBuf,
        by: String,
        is_deleted: bool,
    },
    #[error("cannot lock {} because its file system does not support locks", .path.display())]
    NoLocks {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("{} changed while this command was running", .path.display())]
    Changed { path: PathBuf },
    #[error(
        "found a Raft log in {store}, which this tool cannot read. Nothing was changed, because the bolt databases may be outdated"
    )]
    OtherStore { store: OtherStore },
    #[error("cannot write to {}, because {} is the directory of an existing server", path.display(), server.display())]
    Inside { path: PathBuf, server: PathBuf },
    #[error("{} is a backup, and backups cannot be modified", path.display())]
    Backup { path: PathBuf },
    #[error("the name of {} is not valid UTF-8", path.display())]
    Name { path: PathBuf },
    #[error("{} already exists", path.display())]
    Existing { path: PathBuf },
    #[error(transparent)]
    Durable(#[from] durable::Error),
    #[error(transparent)]
    Read(#[from] super::Error),
    #[error("{}", path.display())]
    Bolt { path: PathBuf, source: bolt::Error },
    #[error("{} is corrupt: {}", path.display(), describe_damage(problem))]
    Damaged {
        path: PathBuf,
        problem: Box<bolt::Problem>,
    },
    #[error("{} is not a Raft store, because its bucket {bucket:?} contains another bucket", path.display())]
    Nested { path: PathBuf, bucket: String },
    #[error("the rewritten copy of {} differs from the original, so nothing was replaced", path.display())]
    Differs { path: PathBuf },
    #[error("not enough disk space in {} ({needed} bytes required, {free} bytes free)", path.display())]
    NoSpace {
        path: PathBuf,
        needed: u64,
        free: u64,
    },
    #[error("{}: entries {first} to {last} are missing, and no snapshot covers them", path.display())]
    MissingEntries {
        path: PathBuf,
        first: Index,
        last: Index,
    },
}

fn in_use(by: &str, is_deleted: bool) -> String {
    if is_deleted {
        format!("was deleted, but {by} is still writing to it")
    } else {
        format!("is in use by {by}")
    }
}

impl Error {
    /// The user's next step, if one is known.
    pub fn hint(&self) -> Option<&'static str> {
        Some(match self {
            Error::Durable(error) => return error.hint(),
            Error::NoLocks { .. } => {
                "stop the server, copy the state to a local disk, change it there, and copy it back"
            }
            Error::Changed { .. } => {
                "stop the server that uses the directory, and run the command again"
            }
            Error::Inside { .. } => {
                "pass the directory that contains the server directories, or an empty directory outside them"
            }
            Error::Backup { .. } => {
                "restore the backup to another directory, and run the command on that directory"
            }
            Error::Existing { .. } => "pass an empty or new directory as --output-dir",
            Error::OtherStore { .. } => {
                "use the tools of the op-conductor fork that wrote that log. If the log is no longer needed, move it out of the server's directory"
            }
            Error::Io(error) => return error.hint(),
            Error::InUse {
                is_deleted: true, ..
            } => {
                "copy the deleted files back from /proc before you stop the process, because it holds the only copy"
            }
            Error::InUse { .. } => "stop that process first",
            Error::Bolt { .. } => {
                "run `verify` to see what is wrong with the file and how to fix it"
            }
            Error::Damaged { .. } | Error::MissingEntries { .. } => {
                "run `verify` to list all problems, and `salvage` to save the readable data"
            }
            Error::NoSpace { .. } => {
                "free some disk space, or pass an --output-dir on another disk"
            }
            _ => return None,
        })
    }

    /// Whether the call was refused for what is there, rather than failed.
    pub fn is_refusal(&self) -> bool {
        match self {
            Error::Durable(error) => error.is_refusal(),
            Error::Locked { .. }
            | Error::InUse { .. }
            | Error::NoLocks { .. }
            | Error::Changed { .. }
            | Error::OtherStore { .. }
            | Error::Inside { .. }
            | Error::Backup { .. }
            | Error::Existing { .. }
            | Error::Damaged { .. }
            | Error::MissingEntries { .. }
            | Error::Nested { .. } => true,
            _ => false,
        }
    }
}

/// The files that are in each backup of this tool, beside the servers' directories.
pub(crate) const OF_BACKUPS: [&str; 2] = ["manifest.json", "SHA256SUMS"];

/// Whether a directory is a backup.
pub(crate) fn is_backup(path: &Path) -> bool {
    OF_BACKUPS.iter().all(|file| path.join(file).is_file())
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
    /// The directory at `path`, whose last name is the id. That it exists is not checked, nor
    /// whether it is a link.
    pub fn new(path: impl Into<PathBuf>) -> StateDir {
        let path = path.into();
        let id = path
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();
        report::remember(&id);
        StateDir {
            path,
            id,
            target: None,
        }
    }

    /// The store of a fork of op-conductor in this directory, if there is one: then that has the
    /// server's log, not raft-log.db.
    pub fn other_store(&self) -> Option<OtherStore> {
        OtherStore::find(self.path())
    }

    /// The existing directory at `path`, which may end in `.` or `..` or be a symbolic link.
    ///
    /// # Errors
    /// Fails if there is none, or it may not be looked at.
    pub fn resolve(path: &Path) -> io::Result<StateDir> {
        let id = parent_and_name(path)?.1.to_string_lossy().into_owned();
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

    /// Path of the directory, as it was asked for.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The name by which op-conductor finds it, which must be the server's id. What isn't UTF-8 is
    /// replaced by U+FFFD.
    pub fn id(&self) -> &str {
        &self.id
    }

    /// The real path of the directory when `path` is a symbolic link to it.
    pub fn target(&self) -> Option<&Path> {
        self.target.as_deref()
    }

    /// The directory itself: the link's target, or the path.
    pub fn real(&self) -> &Path {
        self.target().unwrap_or(&self.path)
    }

    /// Whether the directory can be renamed: a mount point can't, nor one in a directory that we
    /// may not write to.
    pub fn can_be_replaced(&self) -> io::Result<bool> {
        let (above, name) = parent_and_name(&self.path)?;
        if access(&above, Access::WRITE_OK).is_err() {
            return Ok(false);
        }
        Ok(!durable::Directory::open_to_pass(&above)?.is_mount_point(&name)?)
    }

    /// Path of the log store.
    #[doc(hidden)]
    pub fn log_path(&self) -> PathBuf {
        self.path.join(LOG_FILE)
    }

    /// Path of the stable store.
    #[doc(hidden)]
    pub fn stable_path(&self) -> PathBuf {
        self.path.join(STABLE_FILE)
    }

    /// Path of the snapshots' directory.
    #[doc(hidden)]
    pub fn snapshots_path(&self) -> PathBuf {
        self.path.join(SNAPSHOTS_DIR)
    }

    /// The directories that a copy of it has: itself and those in it, and snapshots on another
    /// disk. What can't be read isn't copied either.
    pub(crate) fn directories(&self) -> Vec<PathBuf> {
        fn add(directory: PathBuf, depth: u32, found: &mut Vec<PathBuf>) {
            let entries = fs::read_dir(&directory).into_iter().flatten().flatten();
            let inner = entries
                .filter(|entry| depth > 0 && entry.file_type().is_ok_and(|kind| kind.is_dir()));
            inner.for_each(|entry| add(entry.path(), depth - 1, found));
            found.push(directory);
        }
        let mut found = Vec::new();
        add(self.path.clone(), MOST_DEPTH, &mut found);
        if self.snapshots_path().is_symlink() {
            add(self.snapshots_path(), MOST_DEPTH, &mut found);
        }
        found
    }

    /// Names of what is in the directory, sorted; none if there is no directory.
    #[doc(hidden)]
    pub fn contents(&self) -> Result<Option<Vec<String>>, Error> {
        let fail = |source| {
            Error::Io(IoError {
                doing: "reading",
                path: self.path.clone(),
                source,
            })
        };
        let entries = match fs::read_dir(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            other => other.map_err(fail)?,
        };
        let mut names = Vec::new();
        for entry in entries {
            names.push(
                entry
                    .map_err(fail)?
                    .file_name()
                    .to_string_lossy()
                    .into_owned(),
            );
        }
        names.sort();
        Ok(Some(names))
    }
}

/// The directory that has the entry `path`, which need not exist, and the entry's name: empty for
/// the root of the file system. A last name that is a symbolic link stays; `.` and `..` are
/// resolved.
///
/// # Errors
/// Fails if there is no working directory, or if `path` ends in `..` and can't be resolved.
pub(crate) fn parent_and_name(path: &Path) -> io::Result<(PathBuf, OsString)> {
    let path = match path.file_name() {
        None => path.canonicalize()?,
        // `a` is in the working directory.
        Some(_)
            if path
                .parent()
                .is_none_or(|parent| parent.as_os_str().is_empty()) =>
        {
            std::path::absolute(path)?
        }
        Some(_) => path.to_owned(),
    };
    let parent = path.parent().unwrap_or(&path).to_owned();
    Ok((parent, path.file_name().unwrap_or_default().to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::state::lock;

    const NO_TIME: Duration = Duration::ZERO;

    #[test]
    fn a_store_that_is_locked_is_named_with_its_cause() {
        let temp = tempfile::tempdir().unwrap();
        let dir = StateDir::new(temp.path());
        fs::write(dir.stable_path(), "").unwrap();
        let held = lock(std::slice::from_ref(&dir), NO_TIME).unwrap();
        let error = lock(std::slice::from_ref(&dir), NO_TIME).unwrap_err();
        let path = dir.stable_path();
        assert!(matches!(error, Error::Locked { path: locked, .. } if locked == path));
        drop(held);
        assert!(lock(&[dir], NO_TIME).is_ok());
    }

    #[test]
    fn locking_creates_nothing() {
        let temp = tempfile::tempdir().unwrap();
        let (absent, empty) = (
            StateDir::new(temp.path().join("absent")),
            StateDir::new(temp.path()),
        );
        let _locked = lock(&[absent, empty], NO_TIME).unwrap();
        assert_eq!(
            StateDir::new(temp.path()).contents().unwrap(),
            Some(Vec::new())
        );
    }

    #[test]
    fn what_is_no_file_is_not_locked() {
        let temp = tempfile::tempdir().unwrap();
        fs::create_dir(temp.path().join(STABLE_FILE)).unwrap();
        assert!(lock(&[StateDir::new(temp.path())], NO_TIME).is_ok());
    }

    #[test]
    fn a_copy_has_the_directories_down_to_a_depth() {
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

    #[test]
    fn an_entry_that_does_not_exist_yet_has_a_parent_and_a_name() {
        let here = std::env::current_dir().unwrap();
        let of = |path: &str| parent_and_name(Path::new(path)).unwrap();
        assert_eq!(of("/a/new"), ("/a".into(), "new".into()));
        assert_eq!(of("new"), (here.clone(), "new".into()));
        assert_eq!(of(".").1, here.file_name().unwrap());
        assert_eq!(of("/"), ("/".into(), OsString::new()));
    }

    #[test]
    fn contents_are_sorted_and_an_absent_directory_has_none() {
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
    fn what_is_there_refuses_and_what_the_system_says_fails() {
        let (path, source) = (PathBuf::new(), || io::Error::from(io::ErrorKind::Other));
        let failed = Error::Io(IoError {
            doing: "reading",
            path: path.clone(),
            source: source(),
        });
        assert_eq!((failed.is_refusal(), failed.hint()), (false, None));
        let no_locks = Error::NoLocks {
            path: path.clone(),
            source: source(),
        };
        let changed = Error::Changed { path };
        assert_ne!(no_locks.hint(), changed.hint());
        for refused in [no_locks, changed] {
            assert!(refused.is_refusal() && refused.hint().is_some());
        }
    }
}
