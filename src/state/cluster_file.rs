//! cluster.json, as it lies beside the servers.

use std::path::Path;

pub(crate) use crate::cluster::CLUSTER_FILE;
use crate::cluster::ClusterFile;
use crate::durable::{IoError, ReadError, read_file};

/// Bytes of the longest cluster.json that is read: one of 10,000 servers with the longest names is shorter.
pub(crate) const MAX_CLUSTER_FILE_LEN: u64 = 16 << 20;

/// Reads the cluster.json `path`, or says why it is no description; none when it doesn't exist.
pub(crate) fn read_cluster_file(
    path: &Path,
) -> Result<Option<Result<ClusterFile, String>>, IoError> {
    match read_file(path, MAX_CLUSTER_FILE_LEN) {
        Ok(bytes) => Ok(Some(
            ClusterFile::decode(&bytes).map_err(|error| error.to_string()),
        )),
        Err(error) if error.is_not_found() => Ok(None),
        Err(ReadError::Io(error)) => Err(error),
        Err(too_long) => Ok(Some(Err(too_long.to_string()))),
    }
}

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use super::*;

    #[test]
    fn what_is_too_large_or_something_else_is_no_description() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cluster.json");
        assert!(read_cluster_file(&path).unwrap().is_none());
        fs::write(&path, "[]").unwrap();
        let reason = || read_cluster_file(&path).unwrap().unwrap().unwrap_err();
        assert!(reason().contains("line 1"), "{}", reason());
        File::create(&path)
            .unwrap()
            .set_len(MAX_CLUSTER_FILE_LEN + 1)
            .unwrap();
        assert!(
            reason().contains(path.to_str().unwrap()) && reason().contains("16777216"),
            "{}",
            reason()
        );
    }
}
