//! A handle to an open directory, and operations relative to that handle.

use std::ffi::{OsStr, OsString};
use std::fs::{File, Metadata};
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, Stat, fstat, openat, statat, unlinkat};
use rustix::io::Errno;

use super::error::IoError;
use super::read::require_regular_file;
use super::volume::full_sync;

/// Flags that open an entry for reading, without blocking if it is a pipe.
const READ_FLAGS: OFlags = OFlags::RDONLY
    .union(OFlags::CLOEXEC)
    .union(OFlags::NONBLOCK);

/// Flags that open a directory only to reach its entries. On Linux that needs no read permission.
#[cfg(any(target_os = "linux", target_os = "android"))]
const TRAVERSE_FLAGS: OFlags = OFlags::PATH.union(OFlags::CLOEXEC);
#[cfg(not(any(target_os = "linux", target_os = "android")))]
const TRAVERSE_FLAGS: OFlags = READ_FLAGS;

/// The device and inode numbers of a file or directory, which are the same through every path and
/// mount, and after a rename.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct FileId {
    pub(super) device: u64,
    pub(super) inode: u64,
}

impl From<&Metadata> for FileId {
    fn from(metadata: &Metadata) -> FileId {
        FileId {
            device: metadata.dev(),
            inode: metadata.ino(),
        }
    }
}

/// An open directory.
///
/// All operations go through the file descriptor, so they affect this directory even if its path
/// is renamed or redirected.
#[derive(Debug)]
pub(crate) struct Directory {
    fd: OwnedFd,
    /// The path by which the directory was opened. It is used only for messages and for reading.
    path: PathBuf,
}

impl Directory {
    /// Opens a directory. This follows symbolic links, so call it once, with the user's path.
    pub(crate) fn open(path: &Path) -> io::Result<Directory> {
        Directory::open_with_flags(path, READ_FLAGS)
    }

    /// Opens a directory that need not be readable, in order to reach its entries.
    pub(crate) fn open_for_traversal(path: &Path) -> io::Result<Directory> {
        Directory::open_with_flags(path, TRAVERSE_FLAGS)
    }

    fn open_with_flags(path: &Path, flags: OFlags) -> io::Result<Directory> {
        let fd = rustix::fs::open(path, flags | OFlags::DIRECTORY, Mode::empty())?;
        Ok(Directory {
            fd,
            path: path.to_owned(),
        })
    }

    /// Opens the subdirectory `name` without following a symbolic link.
    pub(crate) fn child(&self, name: impl AsRef<OsStr>) -> Result<Directory, IoError> {
        self.open_relative(name.as_ref(), READ_FLAGS | OFlags::NOFOLLOW)
    }

    /// Opens the directory that `component` leads to, following `..` and symbolic links.
    pub(super) fn follow(&self, component: Component<'_>) -> Result<Directory, IoError> {
        self.open_relative(component.as_os_str(), READ_FLAGS)
    }

    /// Opens a directory like [`Directory::follow`], but only in order to reach its entries.
    pub(super) fn traverse(&self, component: Component<'_>) -> Result<Directory, IoError> {
        self.open_relative(component.as_os_str(), TRAVERSE_FLAGS)
    }

    fn open_relative(&self, name: &OsStr, flags: OFlags) -> Result<Directory, IoError> {
        let fd = openat(&self.fd, name, flags | OFlags::DIRECTORY, Mode::empty())
            .map_err(|errno| self.entry_error("opening", name, errno))?;
        Ok(Directory {
            fd,
            path: self.path.join(name),
        })
    }

    /// Opens the parent of the relative `path` without following symbolic links. Returns that
    /// directory and the last component. The caller must ensure that `path` contains no `..`.
    pub(super) fn open_parent<'a>(
        &self,
        path: &'a Path,
    ) -> Result<(Directory, &'a OsStr), IoError> {
        let Some(name) = path.file_name() else {
            return Err(self.entry_error("opening", path.as_ref(), io::ErrorKind::InvalidInput));
        };
        let mut parent = self.try_clone()?;
        for component in path.parent().unwrap_or(Path::new("")).components() {
            parent = parent.child(component)?;
        }
        Ok((parent, name))
    }

    /// Returns another handle to the same directory.
    pub(super) fn try_clone(&self) -> Result<Directory, IoError> {
        let fd = self
            .fd
            .try_clone()
            .map_err(|error| self.error("opening", error))?;
        Ok(Directory {
            fd,
            path: self.path.clone(),
        })
    }

    /// Returns the path by which the directory was opened.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// Returns the last component of the directory's path.
    pub(super) fn name(&self) -> &OsStr {
        self.path.file_name().unwrap_or_default()
    }

    /// Returns the metadata of the directory itself.
    pub(super) fn stat(&self) -> Result<Stat, IoError> {
        fstat(&self.fd).map_err(|errno| self.error("inspecting", errno))
    }

    /// Returns the device and inode numbers of the directory.
    #[allow(
        clippy::unnecessary_cast,
        reason = "the field types differ between platforms"
    )]
    pub(crate) fn id(&self) -> io::Result<FileId> {
        let stat = self.stat()?;
        Ok(FileId {
            device: stat.st_dev as u64,
            inode: stat.st_ino as u64,
        })
    }

    /// Returns whether the directory has not been removed since it was opened.
    pub(super) fn is_linked(&self) -> bool {
        self.stat().is_ok_and(|stat| stat.st_nlink > 0)
    }

    /// Returns the metadata of the entry `name` if it exists, without following a symbolic link.
    pub(super) fn lstat(&self, name: impl AsRef<OsStr>) -> Result<Option<Stat>, IoError> {
        match statat(&self.fd, name.as_ref(), AtFlags::SYMLINK_NOFOLLOW) {
            Ok(stat) => Ok(Some(stat)),
            Err(Errno::NOENT | Errno::NOTDIR) => Ok(None),
            Err(errno) => Err(self.entry_error("inspecting", name.as_ref(), errno)),
        }
    }

    /// Returns whether the entry `name` exists. A dangling symbolic link counts as an entry.
    pub(super) fn contains(&self, name: impl AsRef<OsStr>) -> Result<bool, IoError> {
        Ok(self.lstat(name)?.is_some())
    }

    /// Returns the inode number of the entry `name` if it exists.
    pub(super) fn inode(&self, name: impl AsRef<OsStr>) -> Result<Option<u64>, IoError> {
        Ok(self.lstat(name)?.map(|stat| stat.st_ino))
    }

    /// Opens the regular file `name` for reading, without following a symbolic link or blocking.
    pub(super) fn open_file(&self, name: impl AsRef<OsStr>) -> io::Result<File> {
        let fd = openat(
            &self.fd,
            name.as_ref(),
            READ_FLAGS | OFlags::NOFOLLOW,
            Mode::empty(),
        )?;
        require_regular_file(File::from(fd))
    }

    /// Syncs the file or subdirectory `name` to disk, without following a symbolic link.
    pub(super) fn sync_entry(&self, name: impl AsRef<OsStr>) -> io::Result<()> {
        let fd = openat(
            &self.fd,
            name.as_ref(),
            READ_FLAGS | OFlags::NOFOLLOW,
            Mode::empty(),
        )?;
        full_sync(fd)
    }

    /// Returns the names and types of the entries, sorted by name.
    pub(crate) fn entries(&self) -> Result<Vec<(OsString, FileType)>, IoError> {
        let mut entries = Vec::new();
        for entry in Dir::read_from(&self.fd).map_err(|errno| self.error("reading", errno))? {
            let entry = entry.map_err(|errno| self.error("reading", errno))?;
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if name == "." || name == ".." {
                continue;
            }

            let mut file_type = entry.file_type();
            // Some file systems do not report the type in a listing.
            if file_type == FileType::Unknown {
                let Some(stat) = self.lstat(name)? else {
                    continue;
                };
                file_type = FileType::from_raw_mode(stat.st_mode);
            }
            entries.push((name.to_owned(), file_type));
        }
        entries.sort_by(|(left, _), (right, _)| left.cmp(right));
        Ok(entries)
    }

    /// Returns whether the directory has no entries.
    pub(crate) fn is_empty(&self) -> Result<bool, IoError> {
        Ok(self.entries()?.is_empty())
    }

    /// Removes the file `name`. The removal is neither journaled nor synced.
    pub(crate) fn remove_file(&self, name: impl AsRef<OsStr>) -> Result<(), IoError> {
        unlinkat(&self.fd, name.as_ref(), AtFlags::empty())
            .map_err(|errno| self.entry_error("removing", name.as_ref(), errno))
    }

    /// Removes the subdirectory `name`, which must be empty.
    pub(crate) fn remove_dir(&self, name: impl AsRef<OsStr>) -> Result<(), IoError> {
        unlinkat(&self.fd, name.as_ref(), AtFlags::REMOVEDIR)
            .map_err(|errno| self.entry_error("removing", name.as_ref(), errno))
    }

    /// Returns whether the entry `name` is a mount point. Bind mounts count.
    pub(crate) fn is_mount_point(&self, name: impl AsRef<OsStr>) -> io::Result<bool> {
        let name = name.as_ref();
        let Some(stat) = self.lstat(name)? else {
            return Ok(false);
        };
        let reported_by_kernel = is_mount_root(self.fd.as_fd(), name);
        // The device number is only a fallback, because it can be wrong both ways. A bind mount has
        // the same device, and a file from a lower layer of overlayfs has a different one.
        // (Linux Documentation/filesystems/overlayfs.rst, Inode properties)
        let is_on_other_device = stat.st_dev != self.stat()?.st_dev;
        Ok(reported_by_kernel.unwrap_or(is_on_other_device))
    }

    /// Returns whether the id of this directory, or of one of its ancestors, is among `ids`.
    pub(crate) fn is_within(&self, ids: &[FileId]) -> io::Result<bool> {
        let mut current = self.try_clone()?;
        let mut previous_id = None;
        loop {
            let id = current.id()?;
            if ids.contains(&id) {
                return Ok(true);
            }
            // The root directory is its own parent.
            if previous_id == Some(id) {
                return Ok(false);
            }
            previous_id = Some(id);
            current = current.traverse(Component::ParentDir)?;
        }
    }

    /// Returns the error for a failed operation on the directory itself.
    fn error(&self, operation: &'static str, source: impl Into<io::Error>) -> IoError {
        self.entry_error(operation, OsStr::new(""), source)
    }

    /// Returns the error for a failed operation on the entry `name`.
    fn entry_error(
        &self,
        operation: &'static str,
        name: &OsStr,
        source: impl Into<io::Error>,
    ) -> IoError {
        // Unlike `join`, collecting the components adds no trailing slash for an empty name.
        let path = self.path.iter().chain(Path::new(name)).collect();
        IoError {
            doing: operation,
            path,
            source: source.into(),
        }
    }
}

impl AsFd for Directory {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

/// Returns whether `stat` describes a directory.
pub(super) fn is_directory(stat: &Stat) -> bool {
    FileType::from_raw_mode(stat.st_mode) == FileType::Directory
}

/// Queries the kernel for whether `name` is the root of a mount. Returns `None` before Linux 5.8.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn is_mount_root(directory: BorrowedFd<'_>, name: &OsStr) -> Option<bool> {
    use rustix::fs::{StatxAttributes, StatxFlags, statx};

    let stat = statx(
        directory,
        name,
        AtFlags::SYMLINK_NOFOLLOW,
        StatxFlags::BASIC_STATS,
    )
    .ok()?;
    if !stat
        .stx_attributes_mask
        .contains(StatxAttributes::MOUNT_ROOT)
    {
        return None;
    }
    Some(stat.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn is_mount_root(_directory: BorrowedFd<'_>, _name: &OsStr) -> Option<bool> {
    None
}
