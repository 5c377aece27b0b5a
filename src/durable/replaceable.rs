//! Checks for symbolic links and mount points, which a rename cannot replace correctly.

use std::ffi::OsStr;
use std::io;

use rustix::fs::FileType;

use super::directory::Directory;
use super::error::{Error, IoError};

/// A predicate that receives the name of a symbolic link, and returns whether the link leads to
/// state. Replacing the directory that contains such a link would leave that state behind.
pub(crate) type StateLinkFilter = fn(&OsStr) -> bool;

/// Checks that the entry `name` can be replaced as a unit.
///
/// The entry must not be a symbolic link or a mount point, and must not directly contain a mount
/// point or a link to state. The rename would move these away with the directory, but the next
/// mount, or whoever created the link, would put the old state back on top of the new state.
pub(super) fn check_replaceable(
    parent: &Directory,
    name: &OsStr,
    is_state_link: StateLinkFilter,
) -> Result<(), Error> {
    reject_link_or_mount(parent, name)?;

    let directory = match parent.child(name) {
        Ok(directory) => directory,
        Err(error)
            if matches!(
                error.kind(),
                io::ErrorKind::NotFound | io::ErrorKind::NotADirectory
            ) =>
        {
            return Ok(());
        }
        Err(error) => return Err(error.into()),
    };
    for (child_name, file_type) in directory.entries()? {
        let is_harmless_link = file_type == FileType::Symlink && !is_state_link(&child_name);
        if is_harmless_link {
            continue;
        }
        reject_link_or_mount(&directory, &child_name)?;
    }
    Ok(())
}

/// Fails if the entry `name` is a symbolic link or a mount point.
pub(super) fn reject_link_or_mount(parent: &Directory, name: &OsStr) -> Result<(), Error> {
    let Some(stat) = parent.lstat(name)? else {
        return Ok(());
    };
    let path = parent.path().join(name);
    if FileType::from_raw_mode(stat.st_mode) == FileType::Symlink {
        return Err(Error::Symlink { path });
    }
    if parent
        .is_mount_point(name)
        .map_err(IoError::context("inspecting", &path))?
    {
        return Err(Error::MountPoint { path });
    }
    Ok(())
}
