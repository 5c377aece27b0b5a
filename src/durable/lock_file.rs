//! A lock file, which excludes other hosts from a directory on a network file system.
//!
//! Network file systems forward the lock on a file to their server, but not the lock on a
//! directory. (flock(2), NFS details; Linux fs/fuse/file.c fuse_file_flock)

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::fs::{Mode, OFlags, fchmod, openat};
use rustix::io::Errno;

use super::directory::Directory;
use super::error::{Error, IoError};
use super::flock::{LockKind, RETRY_INTERVAL, flock_until, is_lock_unsupported};

/// The name of the lock file. The file exists only while the lock is held. A crash leaves it behind
/// unlocked, and the next process reuses it.
const LOCK_FILE: &str = ".op-conductor-init~lock";

/// A guard that holds the lock file of a directory, and removes the file when it is dropped.
#[derive(Debug)]
pub(super) struct LockFile {
    directory: Directory,
    _file: File,
}

impl LockFile {
    /// Waits for the lock file of `directory`. Returns `None` if no process can hold that lock,
    /// because the file system has no locks, or the file is absent and cannot be created.
    pub(super) fn acquire(
        directory: &Directory,
        lock_timeout: Duration,
    ) -> Result<Option<LockFile>, Error> {
        let deadline = Instant::now() + lock_timeout;
        let path = directory.path().join(LOCK_FILE);
        loop {
            let file = match open_or_create(directory) {
                Ok(Some(file)) => file,
                Ok(None) => return Ok(None),
                // The holder removes the file when it has finished.
                Err(_) if Instant::now() < deadline => {
                    sleep(RETRY_INTERVAL);
                    continue;
                }
                Err(source) => return Err(Error::LockFileInaccessible { path, source }),
            };
            match flock_until(&file, LockKind::Exclusive, deadline) {
                Ok(true) => {
                    // The previous holder removes the file, and a lock on a removed file excludes
                    // no other process. In that case, try again with a new file.
                    if is_current_lock_file(&file, directory).unwrap_or(false)
                        && let Ok(directory) = directory.try_clone()
                    {
                        return Ok(Some(LockFile {
                            directory,
                            _file: file,
                        }));
                    }
                }
                Ok(false) => {}
                // The previous holder was on another host, and has removed the file.
                Err(error) if Errno::from_io_error(&error) == Some(Errno::STALE) => {}
                Err(error) if is_lock_unsupported(&error) => return Ok(None),
                Err(error) => return Err(IoError::new("locking", &path, error).into()),
            }
            if Instant::now() >= deadline {
                return Err(Error::Locked {
                    path: directory.path().to_owned(),
                    lock_timeout,
                });
            }
        }
    }
}

impl Drop for LockFile {
    fn drop(&mut self) {
        // The file is removed while it is still locked, so it cannot be another process's lock.
        let _ = self.directory.remove_file(LOCK_FILE);
    }
}

/// Opens the lock file. Returns `None` if it is absent and nothing can be created in `directory`.
/// No state can be replaced there either, but a dry run is still possible.
fn open_or_create(directory: &Directory) -> io::Result<Option<File>> {
    let flags = OFlags::RDWR | OFlags::NOFOLLOW | OFlags::CLOEXEC | OFlags::NONBLOCK;
    // Every user must be able to reuse the file of a killed process, and NFS locks only a file that
    // is open for writing. Any user who can read the directory can lock the directory anyway.
    let mode = Mode::from_raw_mode(0o666);
    match openat(
        directory,
        LOCK_FILE,
        flags | OFlags::CREATE | OFlags::EXCL,
        mode,
    ) {
        Ok(fd) => {
            // This overrides the umask. Some file systems have no modes.
            let _ = fchmod(&fd, mode);
            Ok(Some(fd.into()))
        }
        Err(Errno::EXIST) => Ok(Some(openat(directory, LOCK_FILE, flags, mode)?.into())),
        Err(Errno::ACCESS | Errno::PERM | Errno::ROFS | Errno::NOSPC | Errno::DQUOT)
            if !directory.contains(LOCK_FILE)? =>
        {
            Ok(None)
        }
        Err(errno) => Err(errno.into()),
    }
}

/// Returns whether the lock file's name still refers to `file`. The name is opened again, because
/// a plain lookup could be answered from a stale cache.
fn is_current_lock_file(file: &File, directory: &Directory) -> io::Result<bool> {
    let current = directory.open_file(LOCK_FILE)?.metadata()?;
    let locked = file.metadata()?;
    Ok(current.dev() == locked.dev() && current.ino() == locked.ino())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn acquire(directory: &Directory, timeout_ms: u64) -> Result<Option<LockFile>, Error> {
        LockFile::acquire(directory, Duration::from_millis(timeout_ms))
    }

    #[test]
    fn lock_file_is_exclusive_and_removed_on_release() {
        let dir = tempfile::tempdir().unwrap();
        let directory = Directory::open(dir.path()).unwrap();
        let lock = acquire(&directory, 0).unwrap().unwrap();
        assert!(acquire(&directory, 0).is_err());

        std::thread::scope(|scope| {
            let waiter = scope.spawn(|| acquire(&directory, 5_000).unwrap().is_some());
            std::thread::sleep(Duration::from_millis(100));
            drop(lock);
            assert!(waiter.join().unwrap(), "the waiter locks a new file");
        });
        assert!(directory.entries().unwrap().is_empty());
    }

    #[test]
    fn lock_file_of_killed_process_is_reused() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join(LOCK_FILE), "").unwrap();
        let directory = Directory::open(dir.path()).unwrap();
        assert!(acquire(&directory, 0).unwrap().is_some());
        assert!(directory.entries().unwrap().is_empty());
    }

    #[test]
    fn lock_file_that_cannot_be_opened_is_an_error() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join(LOCK_FILE)).unwrap();
        let directory = Directory::open(dir.path()).unwrap();
        assert!(matches!(
            acquire(&directory, 0),
            Err(Error::LockFileInaccessible { .. })
        ));
    }
}
