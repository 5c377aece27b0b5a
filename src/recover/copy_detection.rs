//! Recognizes server directories that are copies: backups, and state that was replaced, salvaged,
//! restored or compacted to another directory.
//!
//! A server may have acknowledged more entries after a copy was made, so a copy never proves what
//! was committed. The decision depends on where the files really are, not on the path by which they
//! were named, and not on whether the backup around them is intact.

use std::path::{Path, PathBuf};

use crate::backup::{
    ANCESTORS_FILE as GO_TOOL_FILE, MANIFEST_FILE, Manifest, SUMS_FILE, has_backup_name,
};
use crate::durable::{Presence, is_internal_name, presence, read_file};
use crate::state::copy_mark::is_unused_copy;
use crate::state::{SalvageMark, StateDir};

/// Largest manifest or checksum list that is examined. A larger one is assumed to be a backup's.
const MAX_MARKER_LEN: u64 = 16 << 20;

/// Returns whether the state in `dir` is a copy rather than the state that the server last ran on.
pub(super) fn is_copy(dir: &StateDir) -> bool {
    real_locations(dir).iter().any(|location| {
        is_salvaged(location)
            || is_set_aside(location)
            || is_in_backup(location)
            || is_unused_copy(&StateDir::new(location))
    })
}

/// Returns the directories that hold the server's files, with symbolic links resolved.
///
/// There is more than one if a database or `snapshots` is itself a symbolic link.
pub(super) fn real_locations(dir: &StateDir) -> Vec<PathBuf> {
    let mut locations = vec![
        dir.path()
            .canonicalize()
            .unwrap_or_else(|_| dir.path().to_owned()),
    ];
    for path in [dir.log_path(), dir.stable_path(), dir.snapshots_path()] {
        if let Ok(target) = path.canonicalize()
            && let Some(location) = target.parent()
            && !locations.iter().any(|known| known == location)
        {
            locations.push(location.to_owned());
        }
    }
    locations
}

/// Returns whether `salvage` wrote this directory. A mark that cannot be read counts as a mark.
pub(super) fn is_salvaged(location: &Path) -> bool {
    !matches!(SalvageMark::read(location), Ok(None))
}

/// Returns whether the directory is in a `.replaced-<time>` directory or in an unfinished
/// operation's staging area.
fn is_set_aside(location: &Path) -> bool {
    location.iter().any(is_internal_name)
}

/// Returns whether the directory is part of a backup of this tool or of the Go tool.
fn is_in_backup(location: &Path) -> bool {
    // The Go tool keeps each database's relative path, so its marker can be at any level above.
    if location
        .ancestors()
        .any(|directory| may_exist(&directory.join(GO_TOOL_FILE)))
    {
        return true;
    }
    let Some(root) = location.parent() else {
        return false;
    };
    has_backup_name(location) || has_backup_name(root) || has_backup_markers(root)
}

/// Returns whether `root` has a backup's manifest or checksum list, in any condition.
///
/// Both file names are common, so either one by itself is ignored if it clearly belongs to
/// something else.
fn has_backup_markers(root: &Path) -> bool {
    let manifest = root.join(MANIFEST_FILE);
    let sums = root.join(SUMS_FILE);
    let has_manifest = may_exist(&manifest);
    let has_sums = may_exist(&sums);
    match (has_manifest, has_sums) {
        (true, true) => true,
        (true, false) => {
            !read_file(&manifest, MAX_MARKER_LEN).is_ok_and(|bytes| is_unrelated_json(&bytes))
        }
        (false, true) => {
            !read_file(&sums, MAX_MARKER_LEN).is_ok_and(|bytes| is_unrelated_checksum_list(&bytes))
        }
        (false, false) => false,
    }
}

fn may_exist(path: &Path) -> bool {
    !matches!(presence(path), Ok(Presence::Absent))
}

/// Returns whether `bytes` are a complete JSON document that is not a manifest of any release.
fn is_unrelated_json(bytes: &[u8]) -> bool {
    let Ok(document) = serde_json::from_slice::<serde_json::Value>(bytes) else {
        return false;
    };
    document.get("format_version").is_none() && Manifest::decode(bytes).is_err()
}

/// Returns whether `bytes` are complete lines, none of which names a manifest as a backup's list
/// does.
fn is_unrelated_checksum_list(bytes: &[u8]) -> bool {
    bytes.ends_with(b"\n") && !String::from_utf8_lossy(bytes).contains(MANIFEST_FILE)
}
