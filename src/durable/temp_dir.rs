//! Directories in `TMPDIR`. Each is locked while it is in use, so that a later command can remove
//! those of a killed process.

use std::fs::Permissions;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};

use super::atomic_create::remove_abandoned_stages;
use super::directory::Directory;
use super::disk::Disk;
use super::error::IoError;
use super::flock::{LockKind, try_flock};

/// The prefix of the names. Earlier releases did not lock their directories, and used another one.
const PREFIX: &str = "op-conductor-init~tmp-";
/// The maximum number of attempts, if other processes remove a directory before it is locked.
const MAX_ATTEMPTS: u32 = 100;

/// The number of temporary directories that this process has.
static DIR_COUNT: AtomicUsize = AtomicUsize::new(0);

/// A temporary directory that no other user can enter, and that is removed on drop.
#[derive(Debug)]
pub(crate) struct TempDir {
    /// A directory inside the locked one, so that its users can take locks of their own.
    path: PathBuf,
    _dir: tempfile::TempDir,
    _lock: Directory,
}

impl TempDir {
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    fn new_in(parent: &Path, purpose: &str) -> io::Result<TempDir> {
        // A failed cleanup must not prevent the current command.
        if let Ok(parent) = Directory::open(parent) {
            let _ = remove_abandoned_stages(&mut Disk::default(), &parent, PREFIX);
        }
        for _ in 0..MAX_ATTEMPTS {
            let dir = tempfile::Builder::new()
                .prefix(&format!("{PREFIX}{purpose}-"))
                .permissions(Permissions::from_mode(0o700))
                .tempdir_in(parent)?;
            let lock = match Directory::open(dir.path()) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                result => result?,
            };
            // If the file system has no locks, no other process can lock and remove the directory.
            let is_ours = try_flock(&lock, LockKind::Exclusive).unwrap_or(true);
            if is_ours && dir.path().try_exists()? {
                let path = dir.path().join(purpose);
                std::fs::create_dir(&path)?;
                DIR_COUNT.fetch_add(1, Ordering::SeqCst);
                return Ok(TempDir {
                    path,
                    _dir: dir,
                    _lock: lock,
                });
            }
        }
        Err(io::Error::other("another process keeps removing it"))
    }
}

impl AsRef<Path> for TempDir {
    fn as_ref(&self) -> &Path {
        self.path()
    }
}

impl Drop for TempDir {
    fn drop(&mut self) {
        DIR_COUNT.fetch_sub(1, Ordering::SeqCst);
    }
}

/// Returns whether this process would leave a directory in `TMPDIR` if it were killed now.
pub(crate) fn has_temp_dirs() -> bool {
    DIR_COUNT.load(Ordering::SeqCst) > 0
}

/// Creates a directory in `TMPDIR`. `purpose` becomes part of its name.
pub(crate) fn temp_dir(purpose: &str) -> Result<TempDir, IoError> {
    let parent = std::env::temp_dir();
    TempDir::new_in(&parent, purpose).map_err(IoError::context(
        "creating a directory in TMPDIR, which is",
        &parent,
    ))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn other_users_cannot_reach_the_directory() {
        let dir = temp_dir("test").unwrap();
        let outer = dir.path().parent().unwrap().metadata().unwrap();
        assert_eq!(outer.permissions().mode() & 0o077, 0);
    }

    #[test]
    fn only_abandoned_directories_are_removed() {
        let parent = tempfile::tempdir().unwrap();
        let in_use = TempDir::new_in(parent.path(), "first").unwrap();
        let abandoned = parent.path().join(format!("{PREFIX}killed"));
        let foreign = parent.path().join("op-conductor-init-0.5.0");
        fs::create_dir_all(abandoned.join("a")).unwrap();
        fs::create_dir(&foreign).unwrap();

        TempDir::new_in(parent.path(), "second").unwrap();
        assert!(!abandoned.exists());
        assert!(in_use.path().exists() && foreign.exists());
    }
}
