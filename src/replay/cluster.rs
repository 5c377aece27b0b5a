//! The addresses of the cluster, which follow the members file as servers are replaced.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::{fmt, fs};

use crate::status::observe::{ClusterAccess, NamedCluster};

/// A function that returns the servers in a members file, or a message that has no secret.
pub(crate) type MembersReader = Box<dyn Fn(&Path) -> Result<NamedCluster, String> + Send>;

/// The way to the cluster, according to the last valid version of the members file if there is one.
#[derive(Debug)]
pub(crate) struct ClusterSource(Mutex<State>);

#[derive(Debug)]
struct State {
    access: ClusterAccess,
    file: Option<WatchedFile>,
}

struct WatchedFile {
    path: PathBuf,
    read: MembersReader,
    /// The version that `access` has been taken from, if it is known.
    version: Option<FileVersion>,
    last_error: Option<String>,
}

impl fmt::Debug for WatchedFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.fmt(f)
    }
}

/// The metadata that changes if a file is edited or replaced.
#[derive(Clone, Copy, PartialEq, Eq)]
struct FileVersion {
    inode: u64,
    len: u64,
    changed_at: (i64, i64),
}

impl ClusterSource {
    pub(crate) fn new(access: ClusterAccess) -> ClusterSource {
        ClusterSource(Mutex::new(State { access, file: None }))
    }

    /// Makes [`ClusterSource::refresh`] take the servers from the regular file at `path`.
    pub(crate) fn follow_file(&self, path: PathBuf, read: MembersReader) {
        self.lock().file = Some(WatchedFile {
            path,
            read,
            version: None,
            last_error: None,
        });
    }

    pub(super) fn access(&self) -> ClusterAccess {
        self.lock().access.clone()
    }

    /// Reads the members file if it has changed. An error that persists is returned only once.
    pub(super) fn refresh(&self) -> Result<(), String> {
        let State {
            access,
            file: Some(file),
        } = &mut *self.lock()
        else {
            return Ok(());
        };
        let version = fs::metadata(&file.path).ok().map(|metadata| FileVersion {
            inode: metadata.ino(),
            len: metadata.len(),
            changed_at: (metadata.ctime(), metadata.ctime_nsec()),
        });
        if version.is_some() && version == file.version {
            return Ok(());
        }
        match (file.read)(&file.path) {
            Ok(cluster) => {
                *access = ClusterAccess::Named(cluster);
                file.version = version;
                file.last_error = None;
                Ok(())
            }
            Err(message) if file.last_error.as_ref() == Some(&message) => Ok(()),
            Err(message) => {
                file.last_error = Some(message.clone());
                Err(message)
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::RpcAddress;
    use crate::status::observe::RpcTarget;

    /// Reads a file that holds a number of servers. Any other text is the error message.
    fn read_members(path: &Path) -> Result<NamedCluster, String> {
        let text = fs::read_to_string(path).unwrap();
        let count: usize = text.parse().map_err(|_| text)?;
        let target = RpcTarget::from_address(RpcAddress::new("127.0.0.1", 0));
        Ok(NamedCluster::from_targets(vec![target; count]))
    }

    #[test]
    fn last_valid_members_stay_in_use_and_a_lasting_error_is_returned_once() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let source = ClusterSource::new(ClusterAccess::Named(NamedCluster::default()));
        source.follow_file(file.path().to_owned(), Box::new(read_members));

        // The lengths differ, because two writes can get the same file time.
        for (text, error, count) in [
            ("3", None, 3),
            ("invalid", Some("invalid"), 3),
            ("truncated", Some("truncated"), 3),
            ("10", None, 10),
            ("truncated", Some("truncated"), 10),
        ] {
            fs::write(file.path(), text).unwrap();
            assert_eq!(source.refresh().err().as_deref(), error);
            assert_eq!(source.refresh(), Ok(()), "{text}");
            let ClusterAccess::Named(cluster) = source.access() else {
                panic!("the members file is not used");
            };
            assert_eq!(cluster.targets.len(), count, "{text}");
        }
    }
}
