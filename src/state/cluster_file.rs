//! Reads the cluster.json that is stored next to the server directories.

use std::path::Path;

pub(crate) use crate::cluster::CLUSTER_FILE;
use crate::cluster::{ClusterFile, NameOnlyFile};
use crate::durable::{IoError, ReadError, read_file};

/// Maximum length of cluster.json. A file for 10,000 servers with the longest names is shorter.
pub(crate) const MAX_CLUSTER_FILE_LEN: u64 = 16 << 20;

/// The content of the path at which a cluster.json is expected.
#[derive(Debug)]
pub(crate) enum StoredClusterFile {
    Missing,
    /// The file is malformed or too large, for the given reason.
    Invalid(String),
    Valid(ClusterFile),
    /// The file has only this name of a network.
    NameOnly(String),
}

/// Reads the cluster.json at `path`. Only an I/O error is an error.
pub(crate) fn read_cluster_file(path: &Path) -> Result<StoredClusterFile, IoError> {
    let bytes = match read_file(path, MAX_CLUSTER_FILE_LEN) {
        Ok(bytes) => bytes,
        Err(error) if error.is_not_found() => return Ok(StoredClusterFile::Missing),
        Err(ReadError::Io(error)) => return Err(error),
        Err(too_large) => return Ok(StoredClusterFile::Invalid(too_large.to_string())),
    };
    if let Some(file) = NameOnlyFile::decode(&bytes) {
        return Ok(StoredClusterFile::NameOnly(file.network));
    }
    Ok(match ClusterFile::decode(&bytes) {
        Ok(file) => StoredClusterFile::Valid(file),
        Err(error) => StoredClusterFile::Invalid(error.to_string()),
    })
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;

    fn rejection_reason(path: &Path) -> String {
        match read_cluster_file(path).unwrap() {
            StoredClusterFile::Invalid(reason) => reason,
            other => panic!("expected an invalid file, found {other:?}"),
        }
    }

    #[test]
    fn invalid_or_oversized_file_is_rejected_with_a_reason() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cluster.json");
        assert!(matches!(
            read_cluster_file(&path).unwrap(),
            StoredClusterFile::Missing
        ));

        fs::write(&path, "[]").unwrap();
        let reason = rejection_reason(&path);
        assert!(reason.contains("line 1"), "{reason}");

        for content in [
            r#"["one"]"#,
            r#"{"network": " "}"#,
            r#"{"network": "one", "leader": "a"}"#,
        ] {
            fs::write(&path, content).unwrap();
            rejection_reason(&path);
        }

        File::create(&path)
            .unwrap()
            .set_len(MAX_CLUSTER_FILE_LEN + 1)
            .unwrap();
        let reason = rejection_reason(&path);
        assert!(reason.contains(path.to_str().unwrap()), "{reason}");
        assert!(reason.contains("16 MiB"), "{reason}");
    }
}
