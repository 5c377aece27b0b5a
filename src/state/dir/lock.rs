//! The file locks that bbolt takes on a server's databases.
//!
//! A running server holds these locks, and no server can start while this tool holds them.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rustix::fs::{Mode, OFlags};
use rustix::io::Errno;

use super::path_kind::PathKind;
use super::{Error, StateDir};
use crate::durable::{
    FileId, Flock, IoError, LockKind, LockRequest, flock_until, is_lock_unsupported, open_file,
    try_flock,
};

/// Locks on the databases of some servers. Dropping this value releases them.
#[derive(Debug)]
#[must_use]
pub struct StateLock {
    held: Vec<HeldLock>,
    lock_timeout: Duration,
}

/// The lock on one database.
#[derive(Debug)]
struct HeldLock {
    file_id: FileId,
    _lock: Flock,
}

/// The result of a successful call to [`StateLock::lock_database`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LockOutcome {
    Acquired,
    AlreadyHeld,
    NoDatabase,
}

/// Locks the existing databases of all `dirs` exclusively, as bbolt does, and waits at most
/// `lock_timeout` in total.
///
/// No file is created. Only commands that write call this function, because reading never waits.
///
/// # Errors
/// Returns [`Error::Locked`] if a server is running. Returns [`Error::OtherStore`] if a server
/// keeps its log in a foreign store, because the locks then do not show whether it is running.
pub fn lock(dirs: &[StateDir], lock_timeout: Duration) -> Result<StateLock, Error> {
    let deadline = Instant::now() + lock_timeout;
    for dir in dirs {
        refuse_foreign_store(dir)?;
    }
    let mut lock = StateLock {
        held: Vec::new(),
        lock_timeout,
    };
    for dir in dirs {
        lock.lock_server(dir, deadline)?;
    }
    Ok(lock)
}

impl StateLock {
    /// Locks the databases that a commit is about to move. `dirs` are the server directories that
    /// the commit affects. See [`crate::durable::Staging::commit`].
    ///
    /// # Errors
    /// Returns [`Error::Locked`] if a server has started since the locks were taken, and
    /// [`Error::Changed`] if one has started and stopped again.
    pub fn lock_before_move(
        &mut self,
        dirs: &[StateDir],
        moved: LockRequest<'_>,
    ) -> Result<(), Error> {
        let deadline = Instant::now() + self.lock_timeout;
        match moved {
            LockRequest::Interrupted(paths) => self.lock_paths(paths, deadline),
            LockRequest::Entries => self.refuse_new_databases(dirs, deadline),
        }
    }

    /// Locks each of `paths`, which is either a database or a server directory.
    fn lock_paths(&mut self, paths: &[PathBuf], deadline: Instant) -> Result<(), Error> {
        for path in paths {
            if has_database_name(path) {
                self.lock_database(path, deadline)?;
            } else {
                self.lock_server(&StateDir::new(path), deadline)?;
            }
        }
        Ok(())
    }

    /// Fails if one of `dirs` has a database that is not locked yet. Only a server that started in
    /// the meantime can have created it.
    fn refuse_new_databases(&mut self, dirs: &[StateDir], deadline: Instant) -> Result<(), Error> {
        for path in dirs
            .iter()
            .flat_map(|dir| [dir.log_path(), dir.stable_path()])
        {
            if self.lock_database(&path, deadline)? == LockOutcome::Acquired {
                return Err(Error::Changed { path });
            }
        }
        Ok(())
    }

    fn lock_server(&mut self, dir: &StateDir, deadline: Instant) -> Result<(), Error> {
        self.lock_database(&dir.log_path(), deadline)?;
        self.lock_database(&dir.stable_path(), deadline)?;
        Ok(())
    }

    /// Locks the database at `path` exclusively, and waits for that until `deadline`.
    fn lock_database(&mut self, path: &Path, deadline: Instant) -> Result<LockOutcome, Error> {
        let lock_error = IoError::context("locking", path);
        let Some(file) = open_for_locking(path).map_err(&lock_error)? else {
            return Ok(LockOutcome::NoDatabase);
        };
        let id = FileId::from(&file.metadata().map_err(&lock_error)?);
        if self.held.iter().any(|held| held.file_id == id) {
            return Ok(LockOutcome::AlreadyHeld);
        }

        match flock_until(&file, LockKind::Exclusive, deadline) {
            Ok(true) => {
                self.held.push(HeldLock {
                    file_id: id,
                    _lock: Flock(file),
                });
                Ok(LockOutcome::Acquired)
            }
            Ok(false) => Err(Error::Locked {
                path: path.to_owned(),
                lock_timeout: self.lock_timeout,
            }),
            Err(source) if is_lock_unsupported(&source) => Err(Error::NoLocks {
                path: path.to_owned(),
                source,
            }),
            Err(source) => Err(lock_error(source).into()),
        }
    }
}

/// Takes shared locks that keep a server from starting while its databases are read. Never waits.
///
/// Returns `None` if the server is running, or if that is unknown because the file system does not
/// support locks.
///
/// # Errors
/// Returns [`Error::OtherStore`] if the server's log is not in these databases. Also fails on I/O
/// errors.
pub(crate) fn lock_shared(dir: &StateDir) -> Result<Option<StateLock>, Error> {
    refuse_foreign_store(dir)?;
    let mut held = Vec::new();
    for path in [dir.log_path(), dir.stable_path()] {
        let lock_error = IoError::context("locking", &path);
        let file = match open_file(&path) {
            Ok(file) => file,
            Err(error) if means_no_database(&error) => continue,
            Err(error) => return Err(lock_error(error).into()),
        };
        let id = FileId::from(&file.metadata().map_err(&lock_error)?);
        match try_flock(&file, LockKind::Shared) {
            Ok(true) => held.push(HeldLock {
                file_id: id,
                _lock: Flock(file),
            }),
            Err(source) if !is_lock_unsupported(&source) => return Err(lock_error(source).into()),
            Ok(false) | Err(_) => return Ok(None),
        }
    }
    Ok(Some(StateLock {
        held,
        lock_timeout: Duration::ZERO,
    }))
}

fn refuse_foreign_store(dir: &StateDir) -> Result<(), Error> {
    match dir.foreign_store() {
        Some(store) => Err(Error::OtherStore { store }),
        None => Ok(()),
    }
}

/// Opens a database in order to lock it, or returns `None` if `path` is not a regular file.
///
/// The file is opened for writing if possible, because an exclusive lock on NFS requires that.
/// (Linux fs/nfs/file.c nfs_flock, fs/locks.c)
fn open_for_locking(path: &Path) -> io::Result<Option<File>> {
    match path.metadata() {
        Ok(metadata) if metadata.is_file() => {}
        Ok(_) => return Ok(None),
        Err(error) if means_no_database(&error) => return Ok(None),
        Err(error) => return Err(error),
    }
    let flags = OFlags::RDWR | OFlags::CLOEXEC | OFlags::NONBLOCK;
    match rustix::fs::open(path, flags, Mode::empty()) {
        Ok(file) => Ok(Some(File::from(file))),
        Err(Errno::ACCESS | Errno::PERM | Errno::ROFS | Errno::TXTBSY) => open_file(path).map(Some),
        Err(Errno::NOENT) => Ok(None),
        Err(errno) => Err(errno.into()),
    }
}

fn has_database_name(path: &Path) -> bool {
    path.file_name()
        .is_some_and(|name| PathKind::from_path(name).is_database())
}

/// Returns whether `error` shows that a path is missing, is not in a directory, or is not a regular
/// file.
fn means_no_database(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::NotFound | io::ErrorKind::NotADirectory | io::ErrorKind::InvalidInput
    )
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::symlink;

    use tempfile::TempDir;

    use super::*;
    use crate::state::dir::STABLE_FILE;

    /// Creates a server directory with two empty databases.
    fn create_server() -> (TempDir, StateDir) {
        let temp = tempfile::tempdir().unwrap();
        let dir = StateDir::new(temp.path());
        fs::write(dir.log_path(), "").unwrap();
        fs::write(dir.stable_path(), "").unwrap();
        (temp, dir)
    }

    #[test]
    fn shared_locks_coexist_and_exclude_a_server() {
        let (_temp, dir) = create_server();
        let dirs = std::slice::from_ref(&dir);
        let readers = [(); 2].map(|()| lock_shared(&dir).unwrap().expect("no node runs"));
        assert!(matches!(
            lock(dirs, Duration::ZERO),
            Err(Error::Locked { .. })
        ));
        drop(readers);
        let _node = lock(dirs, Duration::ZERO).unwrap();
        assert!(lock_shared(&dir).unwrap().is_none(), "a node runs");
    }

    #[test]
    fn missing_database_is_skipped_but_inaccessible_one_is_an_error() {
        let temp = tempfile::tempdir().unwrap();
        let dir = StateDir::new(temp.path());
        assert!(lock_shared(&dir).unwrap().is_some());
        symlink(STABLE_FILE, dir.stable_path()).unwrap();
        assert!(lock_shared(&dir).is_err() && lock(&[dir], Duration::ZERO).is_err());
    }

    /// Locks `path` as the recovery of an interrupted replacement does.
    fn lock_interrupted(path: &Path) -> Result<(), Error> {
        let mut lock = StateLock {
            held: Vec::new(),
            lock_timeout: Duration::ZERO,
        };
        lock.lock_before_move(&[], LockRequest::Interrupted(&[path.to_owned()]))
    }

    #[test]
    fn interrupted_replacement_cannot_move_files_of_a_running_server() {
        let (_temp, dir) = create_server();
        let server_lock = lock(std::slice::from_ref(&dir), Duration::ZERO).unwrap();
        // A replacement moves either server directories or the files in one.
        let moved = [dir.path().to_owned(), dir.log_path(), dir.stable_path()];
        for path in &moved {
            assert!(matches!(lock_interrupted(path), Err(Error::Locked { .. })));
        }

        drop(server_lock);
        for path in &moved {
            assert!(lock_interrupted(path).is_ok());
        }
    }

    #[test]
    fn database_created_after_locking_is_not_moved() {
        let (_temp, dir) = create_server();
        let dirs = std::slice::from_ref(&dir);
        fs::remove_file(dir.log_path()).unwrap();
        let mut held = lock(dirs, Duration::ZERO).unwrap();

        fs::write(dir.log_path(), "run").unwrap();
        let server_lock = Flock(File::open(dir.log_path()).unwrap());
        assert!(try_flock(&server_lock.0, LockKind::Exclusive).unwrap());
        let while_running = held.lock_before_move(dirs, LockRequest::Entries);
        assert!(matches!(while_running, Err(Error::Locked { .. })));

        drop(server_lock);
        let after_stop = held.lock_before_move(dirs, LockRequest::Entries);
        assert!(matches!(after_stop, Err(Error::Changed { path }) if path == dir.log_path()));
    }

    /// Some NFS mounts and other file systems do not support locks.
    #[test]
    fn missing_lock_support_is_recognized_by_errno() {
        assert!(
            [Errno::NOLCK, Errno::OPNOTSUPP]
                .iter()
                .all(|errno| is_lock_unsupported(&(*errno).into()))
        );
        assert!(!is_lock_unsupported(&Errno::IO.into()));
    }
}
