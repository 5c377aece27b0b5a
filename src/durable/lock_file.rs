//! flock with a deadline, and the lock that other machines know: a flock on a file. File systems of networks pass that on to
//! their server, and one on a directory they don't. (flock(2), NFS details; Linux fs/fuse/file.c fuse_file_flock)

use std::fs::File;
use std::io;
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::thread::sleep;
use std::time::{Duration, Instant};

use rustix::fs::{FlockOperation, Mode, OFlags, flock, openat};
use rustix::io::Errno;

use super::directory::Directory;

/// It is there only while it is held, unless a call is killed; the next one uses it then.
const NAME: &str = ".op-conductor-init~lock";

/// Holds the lock of a directory until it is dropped.
#[derive(Debug)]
pub(super) struct LockFile {
    directory: Directory,
    _file: File,
}

/// Another call has the lock.
pub(super) struct Busy;

impl LockFile {
    /// Waits for the lock of `directory`; none where files can't be made or locked.
    pub(super) fn take(directory: &Directory, deadline: Instant) -> Result<Option<LockFile>, Busy> {
        loop {
            let flags = OFlags::RDWR
                | OFlags::CREATE
                | OFlags::NOFOLLOW
                | OFlags::CLOEXEC
                | OFlags::NONBLOCK;
            let Ok(file) = openat(directory, NAME, flags, Mode::RUSR | Mode::WUSR).map(File::from)
            else {
                return Ok(None);
            };
            let locked = flock_until(&file, LockKind::Exclusive, deadline);
            // Who had it has removed it, so others don't know this one.
            let is_current =
                matches!(locked, Ok(true)) && is_same(&file, directory).unwrap_or(false);
            let directory = directory.try_clone();
            match (locked, directory) {
                (Ok(true), Ok(directory)) if is_current => {
                    return Ok(Some(LockFile {
                        directory,
                        _file: file,
                    }));
                }
                (Ok(false), _) => return Err(Busy),
                (Err(error), _) if Errno::from_io_error(&error) != Some(Errno::STALE) => {
                    return Ok(None);
                }
                _ if Instant::now() > deadline => return Err(Busy),
                _ => {}
            }
        }
    }
}

/// Whether the file still has its name. Opened anew, because what is known of names may be old.
fn is_same(file: &File, directory: &Directory) -> io::Result<bool> {
    let named = directory.open_file(NAME)?.metadata()?;
    let held = file.metadata()?;
    Ok((named.dev(), named.ino()) == (held.dev(), held.ino()))
}

impl Drop for LockFile {
    fn drop(&mut self) {
        // While it is held: nobody else can have it yet.
        let _ = self.directory.remove_file(NAME);
    }
}

/// Time between attempts to get a lock. (bbolt bolt_unix.go flockRetryTimeout)
pub(super) const POLL: Duration = Duration::from_millis(50);

/// Others who may hold a lock at the same time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LockKind {
    /// Nobody.
    Exclusive,
    /// Others who only read.
    Shared,
}

/// A file whose flock ends when this is dropped. Closing it isn't enough: a program that another thread is just starting has all open
/// files of this process, and with them their locks. (flock(2))
#[derive(Debug)]
pub(crate) struct Flock<F: AsFd = File>(pub(crate) F);

impl<F: AsFd> Drop for Flock<F> {
    fn drop(&mut self) {
        unlock(&self.0);
    }
}

/// Ends the flock on `file`, if there is one.
pub(super) fn unlock(file: impl AsFd) {
    let _ = flock(file, FlockOperation::Unlock);
}

/// Whether an error of a flock says that the file system has none.
pub(crate) fn has_no_locks(error: &io::Error) -> bool {
    // The last two are one number on Linux and two on macOS.
    let unsupported = [
        Errno::BADF,
        Errno::NOLCK,
        Errno::NOSYS,
        Errno::OPNOTSUPP,
        Errno::NOTSUP,
    ];
    Errno::from_io_error(error).is_some_and(|errno| unsupported.contains(&errno))
}

/// Takes the flock if it is free, and says so.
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

/// Takes the flock, asking at least once; says whether it was had before `deadline`.
pub(crate) fn flock_until(file: impl AsFd, kind: LockKind, deadline: Instant) -> io::Result<bool> {
    loop {
        if try_flock(&file, kind)? {
            return Ok(true);
        }
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Ok(false);
        }
        sleep(left.min(POLL));
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn one_call_at_a_time_has_the_lock_and_leaves_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let directory = Directory::open(dir.path()).unwrap();
        let take = |wait| LockFile::take(&directory, Instant::now() + Duration::from_millis(wait));
        let held = take(0).ok().flatten().unwrap();
        assert!(take(0).is_err());
        std::thread::scope(|scope| {
            let next = scope.spawn(|| take(5_000).ok().flatten().is_some());
            std::thread::sleep(Duration::from_millis(100));
            drop(held);
            assert!(next.join().unwrap(), "who waited takes a new one");
        });
        assert!(directory.entries().unwrap().is_empty());
        std::fs::write(dir.path().join(NAME), "").unwrap();
        assert!(
            take(0).ok().flatten().is_some(),
            "one that a killed call left is used"
        );
        std::fs::create_dir(dir.path().join(NAME)).unwrap();
        assert!(
            take(0).is_ok_and(|lock| lock.is_none()),
            "no file can be made"
        );
    }
}
