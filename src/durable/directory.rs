//! A directory that is held open: what is done in it is done in this one, even if its path leads
//! elsewhere by then.

use std::ffi::{OsStr, OsString};
use std::fs::File;
use std::io;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::path::{Component, Path, PathBuf};

use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, Stat, fstat, openat, statat, unlinkat};
use rustix::io::Errno;

use super::error::IoError;
use super::read::regular;
use super::volume::full_sync;

const READ: OFlags = OFlags::RDONLY
    .union(OFlags::CLOEXEC)
    .union(OFlags::NONBLOCK);
/// Enough to open what is in a directory, even one that may not be read.
#[cfg(any(target_os = "linux", target_os = "android"))]
const PASS: OFlags = OFlags::PATH.union(OFlags::CLOEXEC);
#[cfg(not(any(target_os = "linux", target_os = "android")))]
const PASS: OFlags = READ;

/// A directory, and the path by which it was found, which is for messages and for reading only.
#[derive(Debug)]
pub(crate) struct Directory {
    fd: OwnedFd,
    path: PathBuf,
}

impl Directory {
    /// Opens a directory. This follows symbolic links: call it once, with what the user named.
    pub(crate) fn open(path: &Path) -> io::Result<Directory> {
        let fd = rustix::fs::open(path, READ | OFlags::DIRECTORY, Mode::empty())?;
        Ok(Directory {
            fd,
            path: path.to_owned(),
        })
    }

    /// Opens the directory `name` in this one, not through a symbolic link.
    pub(crate) fn child(&self, name: impl AsRef<OsStr>) -> Result<Directory, IoError> {
        self.enter(name.as_ref(), READ | OFlags::NOFOLLOW)
    }

    /// Opens what a part of a path means from here: `..` is the directory above, and a symbolic
    /// link is followed.
    pub(super) fn step(&self, part: Component<'_>) -> Result<Directory, IoError> {
        self.enter(part.as_os_str(), READ)
    }

    /// As [`Directory::open`], of a directory that only leads to others and need not be readable.
    pub(crate) fn open_to_pass(path: &Path) -> io::Result<Directory> {
        let fd = rustix::fs::open(path, PASS | OFlags::DIRECTORY, Mode::empty())?;
        Ok(Directory {
            fd,
            path: path.to_owned(),
        })
    }

    /// As [`Directory::step`], to a directory that only leads to others.
    pub(super) fn pass(&self, part: Component<'_>) -> Result<Directory, IoError> {
        self.enter(part.as_os_str(), PASS)
    }

    fn enter(&self, name: &OsStr, flags: OFlags) -> Result<Directory, IoError> {
        let fd = openat(&self.fd, name, flags | OFlags::DIRECTORY, Mode::empty());
        Ok(Directory {
            fd: fd.map_err(self.when("opening", name))?,
            path: self.path.join(name),
        })
    }

    /// For `map_err`: what was being done to the entry `name`, or with an empty one to this
    /// directory.
    fn when<E: Into<io::Error>>(&self, doing: &'static str, name: &OsStr) -> impl Fn(E) -> IoError {
        move |error| IoError {
            doing,
            path: self.path.iter().chain(Path::new(name)).collect(),
            source: error.into(),
        }
    }

    /// The directory that holds the last part of `path`, which has nothing but names, and that
    /// part.
    pub(super) fn parent_of<'a>(&self, path: &'a Path) -> Result<(Directory, &'a OsStr), IoError> {
        let name = path
            .file_name()
            .ok_or(io::ErrorKind::InvalidInput)
            .map_err(self.when("opening", path.as_ref()))?;
        let mut parents = path.parent().into_iter().flat_map(Path::components);
        Ok((
            parents.try_fold(self.try_clone()?, |parent, part| parent.child(part))?,
            name,
        ))
    }

    /// Whether it still has a name somewhere.
    pub(super) fn is_named(&self) -> bool {
        self.metadata().is_ok_and(|stat| stat.st_nlink > 0)
    }

    /// Another handle on the same directory.
    pub(super) fn try_clone(&self) -> Result<Directory, IoError> {
        Ok(Directory {
            fd: self
                .fd
                .try_clone()
                .map_err(self.when("opening", "".as_ref()))?,
            path: self.path.clone(),
        })
    }

    /// The path by which it was found.
    pub(crate) fn path(&self) -> &Path {
        &self.path
    }

    /// The last name of its path.
    pub(super) fn name(&self) -> &OsStr {
        self.path.file_name().unwrap_or_default()
    }

    pub(super) fn metadata(&self) -> Result<Stat, IoError> {
        fstat(&self.fd).map_err(self.when("inspecting", "".as_ref()))
    }

    /// Metadata of the entry `name`, if there is one; a symbolic link is itself.
    pub(super) fn look_at(&self, name: impl AsRef<OsStr>) -> Result<Option<Stat>, IoError> {
        match statat(&self.fd, name.as_ref(), AtFlags::SYMLINK_NOFOLLOW) {
            Err(Errno::NOENT | Errno::NOTDIR) => Ok(None),
            stat => stat
                .map(Some)
                .map_err(self.when("inspecting", name.as_ref())),
        }
    }

    /// The inode of what is called `name` in here.
    pub(super) fn inode(&self, name: impl AsRef<OsStr>) -> Result<Option<u64>, IoError> {
        Ok(self.look_at(name)?.map(|stat| stat.st_ino))
    }

    /// Opens a regular file in here for reading, not through a symbolic link and without waiting.
    pub(super) fn open_file(&self, name: impl AsRef<OsStr>) -> io::Result<File> {
        regular(File::from(openat(
            &self.fd,
            name.as_ref(),
            READ | OFlags::NOFOLLOW,
            Mode::empty(),
        )?))
    }

    /// Makes the file `name`, or the names in the directory `name`, durable. Not through a symbolic
    /// link.
    pub(super) fn sync(&self, name: impl AsRef<OsStr>) -> io::Result<()> {
        full_sync(openat(
            &self.fd,
            name.as_ref(),
            READ | OFlags::NOFOLLOW,
            Mode::empty(),
        )?)
    }

    /// Names and types of the entries, sorted by name.
    pub(crate) fn entries(&self) -> Result<Vec<(OsString, FileType)>, IoError> {
        let (mut entries, reading) = (Vec::new(), self.when("reading", "".as_ref()));
        for entry in Dir::read_from(&self.fd).map_err(&reading)? {
            let entry = entry.map_err(&reading)?;
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if name == "." || name == ".." {
                continue;
            }
            let kind = match entry.file_type() {
                // Some file systems don't say it here.
                FileType::Unknown => match self.look_at(name)? {
                    Some(stat) => FileType::from_raw_mode(stat.st_mode),
                    None => continue,
                },
                kind => kind,
            };
            entries.push((name.to_owned(), kind));
        }
        entries.sort_by(|a, b| a.0.cmp(&b.0));
        Ok(entries)
    }

    /// Removes a file of a replacement that is over.
    pub(crate) fn remove_file(&self, name: impl AsRef<OsStr>) -> Result<(), IoError> {
        unlinkat(&self.fd, name.as_ref(), AtFlags::empty())
            .map_err(self.when("removing", name.as_ref()))
    }

    /// Removes a directory if it is empty.
    pub(crate) fn remove_dir(&self, name: impl AsRef<OsStr>) -> Result<(), IoError> {
        unlinkat(&self.fd, name.as_ref(), AtFlags::REMOVEDIR)
            .map_err(self.when("removing", name.as_ref()))
    }

    pub(crate) fn is_empty(&self) -> Result<bool, IoError> {
        Ok(self.entries()?.is_empty())
    }

    /// Whether `name` is where another file system, or another part of this one, is mounted.
    pub(crate) fn is_mount_point(&self, name: impl AsRef<OsStr>) -> io::Result<bool> {
        let name = name.as_ref();
        let Some(stat) = self.look_at(name)? else {
            return Ok(false);
        };
        // The device alone is misleading both ways: a bind mount has the same, a file from a lower
        // layer of overlayfs another. (Linux Documentation/filesystems/overlayfs.rst, Inode
        // properties)
        Ok(is_mount_root(self.fd.as_fd(), name).unwrap_or(stat.st_dev != self.metadata()?.st_dev))
    }

    /// Whether this directory is one of `others`, which are named by device and inode, or is in one
    /// of them.
    pub(crate) fn is_within(&self, others: &[(u64, u64)]) -> io::Result<bool> {
        let mut at = self.try_clone()?;
        let mut last = None;
        loop {
            let id = at.id()?;
            if others.contains(&id) {
                return Ok(true);
            }
            // The directory above the root is the root.
            if last == Some(id) {
                return Ok(false);
            }
            last = Some(id);
            at = at.pass(Component::ParentDir)?;
        }
    }

    /// Device and inode: the same for the same directory, by whatever path or mount.
    #[allow(
        clippy::unnecessary_cast,
        reason = "their types differ between systems"
    )]
    pub(crate) fn id(&self) -> io::Result<(u64, u64)> {
        let stat = self.metadata()?;
        Ok((stat.st_dev as u64, stat.st_ino as u64))
    }
}

impl AsFd for Directory {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.fd.as_fd()
    }
}

/// Whether a file system is mounted there, by the kernel: that needs Linux 5.8.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn is_mount_root(directory: BorrowedFd<'_>, name: &OsStr) -> Option<bool> {
    use rustix::fs::{StatxAttributes, StatxFlags, statx};
    let statx = statx(
        directory,
        name,
        AtFlags::SYMLINK_NOFOLLOW,
        StatxFlags::BASIC_STATS,
    )
    .ok()?;
    let is_known = statx
        .stx_attributes_mask
        .contains(StatxAttributes::MOUNT_ROOT);
    is_known.then(|| statx.stx_attributes.contains(StatxAttributes::MOUNT_ROOT))
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn is_mount_root(_directory: BorrowedFd<'_>, _name: &OsStr) -> Option<bool> {
    None
}
