//! Tells whether a path still leads to the database that a process has open.
//!
//! /proc marks a deleted file, but not one that was renamed, or hidden by a mount or a changed link.
//! op-conductor keeps writing to such a file, and would open another one after a restart.
//!
//! The check needs openat2(2) from Linux 5.6, and finds nothing without it. It misreads a relative
//! storage directory in a chroot that has no mount namespace of its own.

use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::processes::ProcessDir;

/// Returns whether `process` is known to find no file at `path`, or another one than it has open as
/// `fd`. `path` is absolute in the file system of that process.
pub(super) fn is_moved(process: &ProcessDir, fd: u32, path: &Path) -> bool {
    let Ok(root) = File::open(process.join("root")) else {
        return false;
    };
    let found = open_in_root(&root, path).and_then(|file| file.metadata());
    // The descriptor is inspected last, because the mounts of a process that exits disappear.
    let Ok(open) = process.join(&format!("fd/{fd}")).metadata() else {
        return false;
    };
    match found {
        Ok(found) => found.dev() != open.dev() || found.ino() != open.ino(),
        Err(error) => error.kind() == ErrorKind::NotFound,
    }
}

/// Opens `path` for inspection. Absolute links start at `root`, as they do inside a container.
#[cfg(target_os = "linux")]
fn open_in_root(root: &File, path: &Path) -> io::Result<File> {
    use rustix::fs::{Mode, OFlags, ResolveFlags, openat2};

    let flags = OFlags::PATH | OFlags::CLOEXEC;
    Ok(openat2(root, path, flags, Mode::empty(), ResolveFlags::IN_ROOT)?.into())
}

#[cfg(not(target_os = "linux"))]
fn open_in_root(_root: &File, _path: &Path) -> io::Result<File> {
    Err(ErrorKind::Unsupported.into())
}
