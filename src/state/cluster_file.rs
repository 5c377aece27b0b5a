//! Reads the cluster.json that is stored next to the server directories.

use std::path::Path;

pub(crate) use crate::cluster::CLUSTER_FILE;
use crate::cluster::ClusterFile;
use crate::durable::{IoError, ReadError, read_file};

/// Maximum length of cluster.json. A file for 10,000 servers with the longest names is shorter.
pub(crate) const MAX_CLUSTER_FILE_LEN: u64 = 16 << 20;

/// Reads the cluster.json at `path`.
///
/// Returns `None` if the file does not exist, and `Some(Err(reason))` if it is invalid or too
/// large.
pub(crate) fn read_cluster_file(
    path: &Path,
) -> Result<Option<Result<ClusterFile, String>>, IoError> {
    match read_file(path, MAX_CLUSTER_FILE_LEN) {
        Ok(bytes) => Ok(Some(
            ClusterFile::decode(&bytes).map_err(|error| error.to_string()),
        )),
        Err(error) if error.is_not_found() => Ok(None),
        Err(ReadError::Io(error)) => Err(error),
        Err(too_large) => Ok(Some(Err(too_large.to_string()))),
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;

    fn rejection_reason(path: &Path) -> String {
        read_cluster_file(path).unwrap().unwrap().unwrap_err()
    }

    #[test]
    fn invalid_or_oversized_file_is_rejected_with_a_reason() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cluster.json");
        assert!(read_cluster_file(&path).unwrap().is_none());

        fs::write(&path, "[]").unwrap();
        let reason = rejection_reason(&path);
        assert!(reason.contains("line 1"), "{reason}");

        File::create(&path)
            .unwrap()
            .set_len(MAX_CLUSTER_FILE_LEN + 1)
            .unwrap();
        let reason = rejection_reason(&path);
        assert!(reason.contains(path.to_str().unwrap()), "{reason}");
        assert!(reason.contains("16777216"), "{reason}");
    }
}
