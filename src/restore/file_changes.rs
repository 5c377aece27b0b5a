//! Lists the files that a restore would write or remove.

use std::fs;
use std::path::{Path, PathBuf};

use super::FileChange;
use crate::raft::{META_FILE, STATE_FILE};
use crate::state::dir::SNAPSHOTS_DIR;
use crate::state::{ReplacementTargets, Stage, StateDir};

/// A file that a restore writes.
pub(super) struct RestoredFile {
    /// The path relative to the directory whose entries are replaced.
    pub(super) path: PathBuf,
    pub(super) len: u64,
}

/// Returns the number of bytes in all `files`.
pub(super) fn total_len(files: &[RestoredFile]) -> u64 {
    files
        .iter()
        .map(|file| file.len)
        .fold(0, u64::saturating_add)
}

/// Returns a change for each file in `written` and for each other existing Raft file, sorted by
/// path.
pub(super) fn list_file_changes(
    written: Vec<RestoredFile>,
    targets: &ReplacementTargets,
    stage: &Stage,
) -> Vec<FileChange> {
    let mut changes = Vec::new();
    for RestoredFile { path, len } in written {
        changes.push(FileChange {
            now: regular_file_len(&targets.root.join(&path)),
            after: Some(len),
            path,
        });
    }

    for existing in targets.dirs().iter().flat_map(raft_file_paths) {
        let Ok(path) = existing.strip_prefix(&targets.root) else {
            continue;
        };
        let Some(current_len) = regular_file_len(&targets.root.join(path)) else {
            continue;
        };
        if changes.iter().any(|change| change.path == path) {
            continue;
        }
        // An undo keeps some files by linking them into the stage. All others are removed.
        let staged_len = stage
            .files
            .staged_path(path)
            .metadata()
            .ok()
            .map(|metadata| metadata.len());
        changes.push(FileChange {
            path: path.to_owned(),
            now: Some(current_len),
            after: staged_len,
        });
    }

    changes.sort_by(|left, right| left.path.cmp(&right.path));
    changes
}

/// Returns the paths of a server's databases and snapshot files, which need not exist.
///
/// Snapshots that cannot be listed are omitted. The paths are only shown to the user, and do not
/// decide what is replaced.
fn raft_file_paths(dir: &StateDir) -> Vec<PathBuf> {
    let mut paths = vec![dir.log_path(), dir.stable_path()];
    if let Ok(snapshots) = fs::read_dir(dir.path().join(SNAPSHOTS_DIR)) {
        for snapshot in snapshots.flatten() {
            paths.push(snapshot.path().join(META_FILE));
            paths.push(snapshot.path().join(STATE_FILE));
        }
    }
    paths
}

fn regular_file_len(path: &Path) -> Option<u64> {
    let metadata = path.metadata().ok()?;
    metadata.is_file().then_some(metadata.len())
}
