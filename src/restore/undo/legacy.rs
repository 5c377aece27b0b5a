//! `.replaced-*` directories without a record, as releases up to 0.4.0 left them.
//!
//! Such a directory does not say whether a server's whole directory was replaced or only its
//! databases, nor what took their place. Both are inferred here, the latter from file times and
//! entry times, which are all that exists.

use std::fs;
use std::path::Path;
use std::time::SystemTime;

use super::{KeptState, Provenance, directory_name, has_entry};
use crate::backup::{Backup, Layout};
use crate::durable::{
    IoError, Presence, RECORD_FILE, REPLACED_PREFIX, list_replaced_dirs, parent, parse_time_prefix,
    presence,
};
use crate::raft::{Index, LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE, Term};
use crate::restore::Error;
use crate::restore::safety_checks::UndoStatus;
use crate::state::entries::Entries;
use crate::state::replacement::fingerprint::STATE_PARTS;
use crate::state::replacement::replacement_record::{
    Attributes, OldEntry, ReplacedEntry, is_replaced_by,
};
use crate::state::{
    CLUSTER_FILE, CheckLevel, Node, PathKind, ReplacementTargets, RootKind, StateDir,
};

/// Infers the entries that a replacement moved to the directory `path`.
pub(super) fn infer_kept_state(path: &Path, provenance: Provenance) -> Result<KeptState, Error> {
    let backup = Backup::open_replaced(path)?;
    let root = parent(path);
    let root_kind = match backup.manifest().layout {
        Layout::Node => RootKind::Server,
        Layout::Nodes => RootKind::Cluster,
    };
    let ids = if root_kind == RootKind::Server {
        vec![directory_name(root)?]
    } else {
        backup
            .manifest()
            .nodes
            .iter()
            .map(|node| node.id.clone())
            .collect()
    };
    let targets = ReplacementTargets {
        root: root.to_owned(),
        root_kind,
        names: ids.clone(),
    };

    let mut entries = Vec::new();
    for id in &ids {
        entries.extend(infer_server_entries(path, &targets, id)?);
    }
    if root_kind == RootKind::Cluster && presence(&path.join(CLUSTER_FILE))? == Presence::File {
        entries.push(ReplacedEntry {
            name: CLUSTER_FILE.to_owned(),
            old: OldEntry::Kept,
        });
    }
    Ok(KeptState {
        path: path.to_owned(),
        root_kind,
        ids,
        entries,
        provenance,
        command: None,
    })
}

/// Infers whether the directory of the server `id` was replaced entirely or in parts, and returns
/// the replaced entries.
///
/// `compact` keeps only the old databases, whereas a restore also keeps `snapshots/` and any other
/// files. A whole directory that had nothing but databases looks like the first case, so
/// [`snapshots_belong_to`] then decides whether the current snapshots stay.
fn infer_server_entries(
    kept: &Path,
    targets: &ReplacementTargets,
    id: &str,
) -> Result<Vec<ReplacedEntry>, IoError> {
    let old = StateDir::new(kept.join(targets.path(id, "")));
    let read_error = IoError::context("reading", old.path());
    let mut has_only_databases = true;
    for entry in fs::read_dir(old.path()).map_err(&read_error)? {
        let name = entry.map_err(&read_error)?.file_name();
        has_only_databases &= PathKind::from_path(&name).is_database() || name == RECORD_FILE;
    }
    if !has_only_databases && targets.root_kind == RootKind::Cluster {
        return Ok(vec![ReplacedEntry {
            name: id.to_owned(),
            old: OldEntry::Kept,
        }]);
    }

    // `compact`, `salvage` and `log cut` replace only databases. The other parts then still belong
    // to the old state. If in doubt, `salvage.json` stays: a needless warning is safer than a
    // lost one.
    let keeps_snapshots = has_only_databases && snapshots_belong_to(&old, &targets.dir(id));
    let mut entries = Vec::new();
    for part in STATE_PARTS {
        let old_entry = if has_entry(&old.path().join(part))? {
            OldEntry::Kept
        } else if part == SNAPSHOTS_DIR && !keeps_snapshots {
            missing_snapshots_entry(targets)
        } else if !has_only_databases {
            OldEntry::Absent
        } else {
            continue;
        };
        entries.push(ReplacedEntry {
            name: targets.entry_name(id, part),
            old: old_entry,
        });
    }
    Ok(entries)
}

/// Returns what a `snapshots/` directory was that is not in the kept directory. A replacement
/// inside a server's directory does not keep an empty one, and op-conductor always creates it.
fn missing_snapshots_entry(targets: &ReplacementTargets) -> OldEntry {
    match targets.root.join(SNAPSHOTS_DIR).metadata() {
        Ok(metadata) if targets.root_kind == RootKind::Server => {
            OldEntry::EmptyDirectory(Attributes::from(&metadata))
        }
        _ => OldEntry::Absent,
    }
}

/// Returns whether the snapshots of the `current` directory can belong to the log in the `old` one.
///
/// After `compact`, both logs end with the same entry, and the old log needs the snapshots that
/// stayed in place. After a recovery, the snapshot is of a term that the old log never reached, and
/// must not end up beside that log. If either state cannot be loaded, or the end of the old log is
/// unknown, the snapshots are assumed to belong to it.
fn snapshots_belong_to(old: &StateDir, current: &StateDir) -> bool {
    let Ok(current_node) = Node::load(current, CheckLevel::Content) else {
        return true;
    };
    let Ok(old_node) = Node::load(old, CheckLevel::Content) else {
        return true;
    };
    let Some(old_last) = last_entry(&old_node) else {
        return true;
    };
    let current_last = last_entry(&current_node);
    if current_last == Some(old_last) {
        return true;
    }
    // No command that replaces only databases makes the log longer.
    if current_last > Some(old_last) {
        return false;
    }
    current_node
        .snapshots
        .listed
        .iter()
        .all(|snapshot| log_continues(old, snapshot.index, snapshot.term))
}

fn last_entry(node: &Node) -> Option<(Index, Term)> {
    node.known_log()?.last
}

/// Returns whether the log of `dir` has the entry that a snapshot ends with, or begins after it.
fn log_continues(dir: &StateDir, index: Index, term: Term) -> bool {
    let Ok(mut entries) =
        Entries::open(dir.path(), index).map(Entries::with_single_entry_first_chunk)
    else {
        return false;
    };
    match entries.next_log() {
        Ok(Some(entry)) if entry.index == index => entry.term == term,
        Ok(Some(entry)) => entry.term >= term,
        Ok(None) | Err(_) => false,
    }
}

/// Estimates what has happened to the `current` state since the replacement that left the directory
/// `kept`.
pub(super) fn server_status(kept: &Path, current: &StateDir) -> UndoStatus {
    match has_changed(kept, current) {
        Some(true) => UndoStatus::Changed,
        Some(false) => UndoStatus::Unchanged,
        None => UndoStatus::Unknown,
    }
}

/// Returns whether a database or an entry is later than the replacement, or `None` if the evidence
/// is unreadable or a later replacement has obscured it.
///
/// A server that starts after the replacement writes to its databases, which makes them newer than
/// `kept`. A copy that does not preserve file times can put them in either order. Unused state can
/// then appear changed, and a server that has voted but stored no entry can appear unchanged.
fn has_changed(kept: &Path, current: &StateDir) -> Option<bool> {
    let written_at =
        modified_time(&current.log_path())?.max(modified_time(&current.stable_path())?);
    // The kept directory was last modified when the old state was moved into it.
    let replaced_at = modified_time(kept)?;
    let root = parent(kept);
    for other in list_replaced_dirs(root).ok()? {
        // After a later replacement, file times do not show whether the server has been used.
        if modified_time(&root.join(other))? > replaced_at {
            return None;
        }
    }
    if written_at > replaced_at {
        return Some(true);
    }

    // The times of the entries also hold on a copy of the volume, whose file times may differ.
    let node = Node::load(current, CheckLevel::Content).ok()?;
    let appended_at = node.known_log()?.times.map(|(_, last)| last);
    let time_in_name = kept
        .file_name()
        .and_then(|name| parse_time_prefix(name.to_str()?.strip_prefix(REPLACED_PREFIX)?));
    Some(appended_at.map(jiff::Timestamp::as_second) > time_in_name.map(jiff::Timestamp::as_second))
}

fn modified_time(path: &Path) -> Option<SystemTime> {
    path.metadata()
        .and_then(|metadata| metadata.modified())
        .ok()
}

/// Returns the databases that the server `id` would lack after the undo. They may have been deleted
/// from `kept`.
pub(super) fn missing_databases(
    kept: &KeptState,
    targets: &ReplacementTargets,
    id: &str,
) -> Vec<String> {
    let mut missing = Vec::new();
    for database in [LOG_FILE, STABLE_FILE] {
        let name = targets.entry_name(id, database);
        let source = if is_replaced_by(&kept.entries, &name) {
            &kept.path
        } else {
            &targets.root
        };
        if !matches!(presence(&source.join(name)), Ok(Presence::File)) {
            missing.push(database.to_owned());
        }
    }
    missing
}
