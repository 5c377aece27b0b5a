//! Identifies a directory independently of the path by which it is reached.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf, absolute};

/// The identity of a directory that need not exist: the device and inode of its nearest existing
/// ancestor (or of the directory itself), and the path from there.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct DirectoryId {
    device: u64,
    inode: u64,
    missing_suffix: PathBuf,
}

impl DirectoryId {
    /// Returns the identity of `path`, or `None` if none of its ancestors can be inspected.
    pub(super) fn from_path(path: &Path) -> Option<DirectoryId> {
        let path = absolute(path).ok()?;
        path.ancestors().find_map(|ancestor| {
            let metadata = ancestor.metadata().ok()?;
            Some(DirectoryId {
                device: metadata.dev(),
                inode: metadata.ino(),
                missing_suffix: path.strip_prefix(ancestor).ok()?.to_owned(),
            })
        })
    }
}
