//! A lock file, which excludes other hosts from a directory on a network file system.
//!
//! Network file systems forward the lock on a file to their server, but not the lock on a
//! directory. (flock(2), NFS details; Linux fs/fuse/file.c fuse_file_flock)

use std::fs::File;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::time::Instant;

use rustix::fs::{Mode, OFlags, openat};
use rustix::io::Errno;

use super::directory::Directory;
use super::flock::{LockKind, flock_until};

/// The name of the lock file. The file exists only while the lock is held. A crash leaves it behind
/// unlocked, and the next process reuses it.
const LOCK_FILE: &str = ".op-conductor-init~lock";

/// A guard that holds the lock file of a directory, and removes the file when it is dropped.
#[derive(Debug)]
pub(super) struct LockFile {
    directory: Directory,
    _file: File,
}

/// Another process held the lock until the deadline.
#[derive(Debug)]
pub(super) struct LockTimedOut;

impl LockFile {
    /// Waits until `deadline` for the lock file of `directory`. Returns `None` if files cannot be
    /// created or locked there.
    pub(super) fn acquire(
        directory: &Directory,
        deadline: Instant,
    ) -> Result<Option<LockFile>, LockTimedOut> {
        loop {
            let Ok(file) = open_or_create(directory) else {
                return Ok(None);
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
                Ok(false) => return Err(LockTimedOut),
                // The previous holder was on another host, and has removed the file.
                Err(error) if Errno::from_io_error(&error) == Some(Errno::STALE) => {}
                Err(_) => return Ok(None),
            }
            if Instant::now() > deadline {
                return Err(LockTimedOut);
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

fn open_or_create(directory: &Directory) -> io::Result<File> {
    let flags =
        OFlags::RDWR | OFlags::CREATE | OFlags::NOFOLLOW | OFlags::CLOEXEC | OFlags::NONBLOCK;
    let fd = openat(directory, LOCK_FILE, flags, Mode::RUSR | Mode::WUSR)?;
    Ok(File::from(fd))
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
    use std::time::Duration;

    use super::*;

    fn acquire(directory: &Directory, timeout_ms: u64) -> Result<Option<LockFile>, LockTimedOut> {
        LockFile::acquire(
            directory,
            Instant::now() + Duration::from_millis(timeout_ms),
        )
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
    fn no_lock_is_taken_if_file_cannot_be_created() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join(LOCK_FILE)).unwrap();
        let directory = Directory::open(dir.path()).unwrap();
        assert!(acquire(&directory, 0).unwrap().is_none());
    }
}
