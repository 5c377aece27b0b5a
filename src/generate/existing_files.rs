//! Compares the files in the output directory with those that a plan would write.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use super::{Error, WriteOptions, build_databases};
use crate::cluster::{CLUSTER_FILE, ClusterFile};
use crate::durable::{IoError, Owner};
use crate::plan::NodePlan;
use crate::state::dir::{self, StateDir};
use crate::state::{COPY_MARK_FILE, PathKind, StoredClusterFile, is_empty_dir, read_cluster_file};

/// How the content of a path compares with the plan.
pub(super) enum Comparison {
    /// There are no files.
    Absent,
    /// All planned files exist, and nothing else.
    Identical,
    /// Some of the planned files exist, and nothing else.
    Incomplete,
    /// These paths are not in the plan, or have other content.
    Different(Vec<PathBuf>),
}

/// Compares a server's directory with the databases of `planned`.
pub(super) fn compare_server_dir(
    directory: &Path,
    planned: &NodePlan<'_>,
    options: &WriteOptions<'_>,
) -> Result<Comparison, Error> {
    let dir = StateDir::new(directory);
    match fs::symlink_metadata(dir.path()) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Comparison::Absent),
        Ok(metadata) if !metadata.is_dir() => {
            return Ok(Comparison::Different(vec![dir.path().to_owned()]));
        }
        _ => {}
    }

    let mut names = dir.contents()?.unwrap_or_default();
    // Every new volume has lost+found, and an empty volume may be mounted for the snapshots.
    names.retain(|name| match PathKind::from_path(name) {
        PathKind::LostFound => false,
        PathKind::Snapshots => !is_empty_dir(&dir.snapshots_path()),
        _ => name != COPY_MARK_FILE,
    });
    if names.is_empty() {
        return Ok(Comparison::Absent);
    }

    let databases = build_databases(planned, options)?;
    let mut different = Vec::new();
    for name in &names {
        let path = dir.path().join(name);
        let is_as_planned = match PathKind::from_path(name) {
            PathKind::Log => file_equals(&path, &databases.log)?,
            PathKind::Stable => file_equals(&path, &databases.stable)?,
            _ => false,
        };
        if !is_as_planned {
            different.push(path);
        }
    }

    let has_both_databases = names.len() == 2;
    if !different.is_empty() {
        Ok(Comparison::Different(different))
    } else if has_both_databases {
        Ok(Comparison::Identical)
    } else {
        Ok(Comparison::Incomplete)
    }
}

/// Compares the cluster.json at `path` with the `accepted` versions. It is identical if it
/// describes the same state as one of them.
pub(super) fn compare_cluster_file(
    path: &Path,
    accepted: &[ClusterFile],
) -> Result<Comparison, Error> {
    match read_cluster_file(path) {
        Ok(StoredClusterFile::Missing) => Ok(Comparison::Absent),
        Ok(StoredClusterFile::Valid(existing))
            if accepted
                .iter()
                .any(|planned| existing.is_same_state(planned)) =>
        {
            Ok(Comparison::Identical)
        }
        // A file with only a name stays if the plan has none, and is completed if the plan has the same.
        Ok(StoredClusterFile::NameOnly(name)) => Ok(
            match accepted.iter().find_map(|file| file.network.as_ref()) {
                None => Comparison::Identical,
                Some(planned) if *planned == name => Comparison::Incomplete,
                Some(_) => Comparison::Different(vec![path.to_owned()]),
            },
        ),
        Err(error) if error.source.kind() != ErrorKind::InvalidInput => {
            Err(dir::Error::Io(error).into())
        }
        _ => Ok(Comparison::Different(vec![path.to_owned()])),
    }
}

/// Returns the paths in `root` that do not belong to `owner`, among cluster.json and the directories
/// of the servers `ids`. A directory is also returned if only one of its databases differs.
pub(crate) fn find_paths_of_other_owner(root: &Path, ids: &[&str], owner: Owner) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for id in ids {
        let dir = StateDir::new(root.join(id));
        let used_paths = [dir.path().to_owned(), dir.log_path(), dir.stable_path()];
        if used_paths.iter().any(|path| has_other_owner(path, owner)) {
            paths.push(dir.path().to_owned());
        }
    }
    let cluster_file = root.join(CLUSTER_FILE);
    if has_other_owner(&cluster_file, owner) {
        paths.push(cluster_file);
    }
    paths
}

/// Compares only the users, because Kubernetes' `fsGroup` changes the group at every start.
fn has_other_owner(path: &Path, owner: Owner) -> bool {
    fs::metadata(path).is_ok_and(|metadata| Owner::from_metadata(&metadata).uid != owner.uid)
}

/// Returns whether `path` is a regular file with exactly these bytes. A file of another size is not
/// read, because a database that has been used can be large.
fn file_equals(path: &Path, expected: &[u8]) -> Result<bool, dir::Error> {
    let metadata = fs::symlink_metadata(path).map_err(IoError::context("reading", path))?;
    if !metadata.is_file() || metadata.len() != expected.len() as u64 {
        return Ok(false);
    }
    let content = fs::read(path).map_err(IoError::context("reading", path))?;
    Ok(content == expected)
}
