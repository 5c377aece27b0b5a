//! Advisory locks (`flock`) on files and directories, with timeouts.

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::fs::{FlockOperation, flock};
use rustix::io::Errno;

use super::directory::Directory;
use super::error::{Error, IoError};

/// The time between attempts to acquire a lock. (bbolt bolt_unix.go flockRetryTimeout)
pub(super) const RETRY_INTERVAL: Duration = Duration::from_millis(50);

/// The kind of a lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockKind {
    /// A writer's lock, which excludes all other locks.
    Exclusive,
    /// A reader's lock, which other readers may hold at the same time.
    Shared,
}

/// A guard that unlocks a file when it is dropped.
///
/// Closing the file is not enough. A child process that another thread is just spawning holds
/// copies of all our descriptors, and those keep the lock alive. (flock(2))
#[derive(Debug)]
pub(crate) struct Flock<F: AsFd = File>(pub(crate) F);

impl<F: AsFd> Drop for Flock<F> {
    fn drop(&mut self) {
        unlock(&self.0);
    }
}

/// Releases the lock on `file`, if there is one.
pub(super) fn unlock(file: impl AsFd) {
    let _ = flock(file, FlockOperation::Unlock);
}

/// Returns whether an error of `flock` means that the file system does not support locks.
pub(crate) fn is_lock_unsupported(error: &io::Error) -> bool {
    // `EOPNOTSUPP` and `ENOTSUP` are the same number on Linux, but differ on macOS.
    let unsupported = [
        Errno::BADF,
        Errno::NOLCK,
        Errno::NOSYS,
        Errno::OPNOTSUPP,
        Errno::NOTSUP,
    ];
    Errno::from_io_error(error).is_some_and(|errno| unsupported.contains(&errno))
}

/// Tries to lock `file` without waiting. Returns whether the lock was acquired.
pub(crate) fn try_flock(file: impl AsFd, kind: LockKind) -> io::Result<bool> {
    let operation = match kind {
        LockKind::Exclusive => FlockOperation::NonBlockingLockExclusive,
        LockKind::Shared => FlockOperation::NonBlockingLockShared,
    };
    match flock(file, operation) {
        Ok(()) => Ok(true),
        Err(Errno::WOULDBLOCK | Errno::INTR) => Ok(false),
        Err(errno) => Err(errno.into()),
    }
}

/// Tries to lock `file` until `deadline`, and at least once. Returns whether the lock was acquired.
pub(crate) fn flock_until(file: impl AsFd, kind: LockKind, deadline: Instant) -> io::Result<bool> {
    loop {
        if try_flock(&file, kind)? {
            return Ok(true);
        }
        let remaining = deadline.saturating_duration_since(Instant::now());
        if remaining.is_zero() {
            return Ok(false);
        }
        sleep(remaining.min(RETRY_INTERVAL));
    }
}

/// Locks the directory `path` for reading, so that no other process of this tool replaces state in
/// it. The lock is on the directory itself, so nothing is written.
pub(crate) fn lock_shared(path: &Path, lock_timeout: Duration) -> Result<Flock<Directory>, Error> {
    lock_directory(path, LockKind::Shared, lock_timeout)
}

/// Locks the directory `path` against all other processes of this tool that lock it.
pub(crate) fn lock_exclusive(
    path: &Path,
    lock_timeout: Duration,
) -> Result<Flock<Directory>, Error> {
    lock_directory(path, LockKind::Exclusive, lock_timeout)
}

fn lock_directory(
    path: &Path,
    kind: LockKind,
    lock_timeout: Duration,
) -> Result<Flock<Directory>, Error> {
    let directory = Directory::open(path).map_err(IoError::context("opening", path))?;
    let deadline = Instant::now() + lock_timeout;
    let is_locked =
        flock_until(&directory, kind, deadline).map_err(IoError::context("locking", path))?;
    if !is_locked {
        return Err(Error::Locked {
            path: path.to_owned(),
            lock_timeout,
        });
    }
    Ok(Flock(directory))
}
