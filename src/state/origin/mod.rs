//! Where the state in a server's directory comes from.
//!
//! A server may have acknowledged more entries after a copy of its state was made, so a copy never
//! proves what was committed. The marks of a copy stay in place when a server starts on it. They
//! therefore expire once the cluster has built on the state, which makes it the server's own.
//!
//! The origin depends on where the files really are, not on the path by which they were named, and
//! not on whether the backup around them is intact. A plain copy has no mark, and passes as live.

pub(crate) mod copy_mark;

use std::fmt;
use std::path::{Path, PathBuf};

use serde::Deserialize;
use serde::de::IgnoredAny;

use super::dir::{BACKUP_MARKER_FILES, StateDir};
use super::node::Node;
use super::salvage_mark::is_unused_salvage;
use crate::durable::{Presence, is_internal_name, parse_time_prefix, presence, read_file};
use crate::payload::Hash;
use copy_mark::is_unused_copy;

/// The prefix of the name of a backup of this tool or of the Go tool.
pub(crate) const BACKUP_NAME_PREFIX: &str = "raft-backup-";
/// The file that the Go tool writes into each of its backups.
pub(crate) const GO_TOOL_FILE: &str = "backup-metadata.txt";
/// Largest manifest or checksum list that is examined. A larger one is assumed to be a backup's.
const MAX_MARKER_LEN: u64 = 16 << 20;

/// Where the state in a server's directory comes from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StateOrigin {
    /// The state that the server last ran on.
    Live,
    /// Live state that began as a backup, whose own files are still in the directory `storage_dir`.
    UnpackedBackup { storage_dir: PathBuf },
    /// A server in a backup or in an archive.
    Backup,
    /// State in an undo point, or in the staging area of an unfinished command.
    Replaced,
    /// The output of `restore`, `undo` or `compact --output-dir`, on which no leader has built.
    Restored,
    /// The output of `salvage`, if it may have lost data or no leader has built on it.
    Salvaged,
}

impl StateOrigin {
    /// Determines the origin of the state that was read as `node`.
    pub(crate) fn of(node: &Node) -> StateOrigin {
        let mut origin = StateOrigin::Live;
        for location in real_locations(&StateDir::new(&node.path)) {
            match StateOrigin::at(&location, node) {
                StateOrigin::Live => {}
                unpacked @ StateOrigin::UnpackedBackup { .. } => origin = unpacked,
                copy => return copy,
            }
        }
        origin
    }

    /// Returns whether the server may have newer state elsewhere.
    pub(crate) fn is_copy(&self) -> bool {
        !matches!(self, StateOrigin::Live | StateOrigin::UnpackedBackup { .. })
    }

    fn at(location: &Path, node: &Node) -> StateOrigin {
        let root = location.parent().unwrap_or(location);
        let has_markers = has_backup_markers(root);
        if is_unused_salvage(location, node.known_log()) {
            StateOrigin::Salvaged
        } else if location.iter().any(is_internal_name) {
            StateOrigin::Replaced
        } else if is_in_named_backup(location) || (has_markers && !has_outgrown(root, node)) {
            StateOrigin::Backup
        } else if is_unused_copy(location, node) {
            StateOrigin::Restored
        } else if has_markers {
            StateOrigin::UnpackedBackup {
                storage_dir: root.to_owned(),
            }
        } else {
            StateOrigin::Live
        }
    }
}

impl fmt::Display for StateOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            StateOrigin::Live | StateOrigin::UnpackedBackup { .. } => "live",
            StateOrigin::Backup => "backup",
            StateOrigin::Replaced => "replaced",
            StateOrigin::Restored => "restored",
            StateOrigin::Salvaged => "salvaged",
        })
    }
}

/// Returns the directories that hold the server's files, with symbolic links resolved.
///
/// There is more than one if a database or `snapshots` is itself a symbolic link.
pub(crate) fn real_locations(dir: &StateDir) -> Vec<PathBuf> {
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

/// Returns whether `path` ends in a name that this tool or the Go tool gives a backup.
pub(crate) fn has_backup_name(path: &Path) -> bool {
    let Some(name) = path.file_name().and_then(|name| name.to_str()) else {
        return false;
    };
    name.strip_prefix(BACKUP_NAME_PREFIX)
        .and_then(parse_time_prefix)
        .is_some()
}

/// Returns whether any of a server's files are in a backup, or in a copy of one.
pub(crate) fn is_in_backup(dir: &StateDir) -> bool {
    real_locations(dir).iter().any(|location| {
        is_in_named_backup(location) || location.parent().is_some_and(has_backup_markers)
    })
}

/// Returns whether the directory is in a backup that has its original name, or in one of the Go tool.
/// Neither expires, because a server that runs there is only a trial of the backup.
fn is_in_named_backup(location: &Path) -> bool {
    // The Go tool keeps each database's relative path, so its marker can be at any level above.
    let mut directories = location.ancestors();
    directories.take(2).any(has_backup_name)
        || directories.any(|directory| may_exist(&directory.join(GO_TOOL_FILE)))
}

/// Returns whether `root` has a backup's manifest or checksum list, in any condition.
///
/// Both file names are common, so either one by itself is ignored if it clearly belongs to
/// something else.
pub(crate) fn has_backup_markers(root: &Path) -> bool {
    let [manifest, sums] = BACKUP_MARKER_FILES.map(|name| root.join(name));
    match (may_exist(&manifest), may_exist(&sums)) {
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

/// Returns whether `node` has another unsafe head than every server in the manifest in `root`.
///
/// If an operator unpacks a backup into the storage directory and runs the cluster on it, the
/// manifest stays there. Only a new block shows that the state is live, because a trial of the
/// backup holds elections too. A trial that has produced blocks therefore passes as live. If the
/// manifest is unreadable or the state is corrupt, the state still counts as the backup's.
fn has_outgrown(root: &Path, node: &Node) -> bool {
    #[derive(Deserialize)]
    struct Manifest {
        nodes: Vec<Server>,
    }
    #[derive(Deserialize)]
    struct Server {
        info: Info,
    }
    #[derive(Deserialize)]
    struct Info {
        unsafe_head: Option<Block>,
    }
    #[derive(Deserialize)]
    struct Block {
        hash: Hash,
    }

    let bytes = read_file(&root.join(BACKUP_MARKER_FILES[0]), MAX_MARKER_LEN).unwrap_or_default();
    let (Ok(Manifest { nodes }), Some(stored)) = (serde_json::from_slice(&bytes), node.head) else {
        return false;
    };
    let heads: Vec<Block> = nodes
        .into_iter()
        .filter_map(|server| server.info.unsafe_head)
        .collect();
    // Corruption can change the head too.
    node.is_intact() && !heads.is_empty() && heads.iter().all(|head| head.hash != stored.head.hash)
}

fn may_exist(path: &Path) -> bool {
    !matches!(presence(path), Ok(Presence::Absent))
}

/// Returns whether `bytes` are a complete JSON document that is not a manifest of any release.
fn is_unrelated_json(bytes: &[u8]) -> bool {
    #[derive(Deserialize)]
    struct Header {
        format_version: Option<IgnoredAny>,
    }

    let Ok(text) = str::from_utf8(bytes) else {
        return false;
    };
    if text.trim_start().starts_with('{') {
        serde_json::from_str::<Header>(text).is_ok_and(|header| header.format_version.is_none())
    } else {
        serde_json::from_str::<IgnoredAny>(text).is_ok()
    }
}

/// Returns whether `bytes` are complete lines, none of which names a manifest as a backup's list
/// does.
fn is_unrelated_checksum_list(bytes: &[u8]) -> bool {
    bytes.ends_with(b"\n") && !String::from_utf8_lossy(bytes).contains(BACKUP_MARKER_FILES[0])
}
