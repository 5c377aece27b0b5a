//! Entries that can't be replaced by renaming, or would be left behind by it.

use std::ffi::OsStr;
use std::io;

use rustix::fs::FileType;

use super::directory::Directory;
use super::error::{Error, IoError};

/// Whether a link of this name, in an entry that is replaced, leads to something that must not stay behind.
pub(crate) type Guarded = fn(&OsStr) -> bool;

/// Checks that an entry can be replaced as a whole: it is itself no link or mount point, and has neither a mount point nor a link of a
/// guarded name.
pub(super) fn check_replaceable(
    directory: &Directory,
    name: &OsStr,
    is_guarded: Guarded,
) -> Result<(), Error> {
    check_itself(directory, name)?;
    let inside = match directory.child(name) {
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
            ) =>
        {
            return Ok(());
        }
        inside => inside?,
    };
    // Gone with the directory, a link or a mount would come back over other state: at the next mount, or by who made it.
    for (name, kind) in inside.entries()? {
        if kind != FileType::Symlink || is_guarded(&name) {
            check_itself(&inside, &name)?;
        }
    }
    Ok(())
}

/// Checks that what is called `name` is neither a link nor a mount point.
pub(super) fn check_itself(directory: &Directory, name: &OsStr) -> Result<(), Error> {
    let path = directory.path().join(name);
    match directory.look_at(name)? {
        Some(stat) if FileType::from_raw_mode(stat.st_mode) == FileType::Symlink => {
            Err(Error::Symlink { path })
        }
        Some(_)
            if directory
                .is_mount_point(name)
                .map_err(IoError::when("inspecting", &path))? =>
        {
            Err(Error::MountPoint { path })
        }
        _ => Ok(()),
    }
}
