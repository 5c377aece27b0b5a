//! Checks the layout of the storage directory.
//!
//! op-conductor reads only `<storage directory>/<server id>/`. It ignores state anywhere else, and
//! starts as an empty server if it finds none there.

use std::collections::HashSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::durable::parent;
use crate::raft::Configuration;
use crate::report::{Finding, FindingId};
use crate::state::dir::BACKUP_MARKER_FILES;
use crate::state::{Node, ServerDirs, StateDir, StateOrigin, has_state, is_empty_dir};

/// Reports Raft files that are one level too high or too low for op-conductor to find them.
pub(crate) fn check_misplaced_state(
    path: &Path,
    servers: &ServerDirs,
    nodes: &[Node],
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut stray_files = servers.stray_files();
    for dir in servers.dirs() {
        let is_empty = nodes
            .iter()
            .any(|node| node.id == dir.id() && node.is_empty());
        if is_empty && let Some(location) = find_misplaced_copy(servers.root(), dir) {
            findings.push(misplaced_copy_warning(dir, &location));
            // The advice for stray files is to move them away, but these may be the only state.
            if location == servers.root() {
                stray_files.clear();
            }
        }
    }
    findings.extend(stray_files_warning(&stray_files));
    for id in nested_server_ids(path, servers) {
        findings.push(nested_directory_warning(&id));
    }
    findings
}

/// Reports each storage directory that still has the files of the backup from which it was unpacked.
pub(crate) fn check_unpacked_backups(origins: &[StateOrigin]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for origin in origins {
        if let StateOrigin::UnpackedBackup { storage_dir } = origin {
            let message = format!(
                "servers have run on a backup that was unpacked into {}. Commands that replace \
                 state take that directory for a backup, and refuse to change it",
                storage_dir.display()
            );
            let hint = format!("remove {} there", BACKUP_MARKER_FILES.join(" and "));
            findings.push(Finding::warning(FindingId::BackupInService, message).hint(hint));
        }
    }
    findings
}

/// Returns a directory whose Raft files may have been meant for the server directory `dir`.
///
/// `rsync -a raft-state/ID/ ROOT` puts the files into `root` itself. A copy of all of `raft-state`
/// puts them into `raft-state/ID` below `root` or `dir`. Whether they are current is not checked.
fn find_misplaced_copy(root: &Path, dir: &StateDir) -> Option<PathBuf> {
    let mut candidates = vec![root.to_owned()];
    for base in [root, dir.path()] {
        let mut names = visible_names(base);
        // `ID/ID` has a finding of its own.
        names.retain(|name| name != dir.id());
        names.sort();
        candidates.extend(names.iter().map(|name| base.join(name).join(dir.id())));
    }
    candidates.into_iter().find(|path| contains_state(path))
}

fn misplaced_copy_warning(dir: &StateDir, location: &Path) -> Finding {
    let location = location.display();
    let destination = dir.path().display();
    let message = format!(
        "this server is empty, and op-conductor ignores the Raft files in {location} because it \
         reads only {destination}"
    );
    let hint = format!(
        "if the Raft files in {location} are this server's latest state, stop op-conductor, and \
         move them into {destination} in place of the empty databases. Generated state is the \
         latest only if the server has never received an entry from a leader. If the files are an \
         old copy, move them out of the storage directory"
    );
    Finding::warning(FindingId::FilesOutsideServerDirectory, message)
        .in_node(dir.id())
        .hint(hint)
}

/// Returns the ids of the servers that have state in a nested directory such as `n1/n1`.
///
/// Such a directory results from copying `n1` to a place where `n1` exists, or from using `n1` as
/// op-conductor's storage directory.
fn nested_server_ids(path: &Path, servers: &ServerDirs) -> Vec<String> {
    if let [only] = servers.dirs() {
        let id = only.id();
        if servers.is_single_server() {
            // `path` is the outer directory of the server.
            if contains_state(&path.join(id)) {
                return vec![id.to_owned()];
            }
            return Vec::new();
        }
        // A storage directory may be named like its only server, unless other servers are beside
        // it.
        let real_path = path.canonicalize().unwrap_or_default();
        if real_path.ends_with(id) {
            if contains_other_server(parent(&real_path), id) {
                return vec![id.to_owned()];
            }
            return Vec::new();
        }
    }
    let mut ids = visible_names(path);
    ids.retain(|id| contains_state(&path.join(id).join(id)));
    ids
}

/// Returns whether `dir` has a subdirectory with Raft state that is not named `id`.
fn contains_other_server(dir: &Path, id: &str) -> bool {
    visible_names(dir)
        .iter()
        .any(|name| name != id && contains_state(&dir.join(name)))
}

/// Returns the warning about Raft files outside any server directory, unless `names` is empty.
fn stray_files_warning(names: &[String]) -> Option<Finding> {
    let names = names.join(", ");
    if names.is_empty() {
        return None;
    }
    let message = format!(
        "op-conductor ignores these Raft files because they are outside any server directory: \
         {names}. They may have been copied from a server's directory, for example by `rsync -a \
         ID/ .`"
    );
    let hint = "check that all servers pass `verify`, and then move these files away";
    Some(Finding::warning(FindingId::FilesOutsideServerDirectory, message).hint(hint))
}

fn nested_directory_warning(id: &str) -> Finding {
    let message = format!(
        "the nested directory {id}/{id} contains Raft state, which op-conductor ignores unless \
         its storage directory is {id}"
    );
    let hint = "if --raft.storage.dir is the parent of the outer directory and the nested state \
                is the correct one, stop op-conductor and move that state up one level";
    Finding::warning(FindingId::NestedDirectory, message)
        .in_node(id)
        .hint(hint)
}

/// Returns whether `path` contains Raft state. An unreadable directory counts as having none.
fn contains_state(path: &Path) -> bool {
    has_state(path).unwrap_or(false)
}

/// Returns the names in a directory, except hidden ones and those that cannot be read.
fn visible_names(path: &Path) -> Vec<String> {
    let Ok(entries) = fs::read_dir(path) else {
        return Vec::new();
    };
    entries
        .flatten()
        .filter_map(|entry| entry.file_name().into_string().ok())
        .filter(|name| !name.starts_with('.'))
        .collect()
}

/// Reports members whose path exists beside `servers` but has no state, as when a volume is not
/// mounted.
///
/// Non-members are not reported, because a new server is empty until the leader sends it the log.
pub(crate) fn check_unmounted_volumes(
    servers: &ServerDirs,
    nodes: &[Node],
    members: &Configuration,
) -> Vec<Finding> {
    if servers.is_single_server() {
        return Vec::new();
    }
    let checked_ids: HashSet<&str> = nodes.iter().map(|node| node.id.as_str()).collect();
    let mut errors = Vec::new();
    for member in &members.servers {
        if !checked_ids.contains(member.id.as_str())
            && let Some(error) = missing_state_error(&servers.root().join(&member.id))
        {
            errors.push(error.in_node(&member.id));
        }
    }
    errors
}

/// Describes what is at a member's `path` in place of its state. Returns `None` if nothing is
/// there.
fn missing_state_error(path: &Path) -> Option<Finding> {
    let is_symlink = path.symlink_metadata().ok()?.is_symlink();
    let (id, problem) = match path.metadata() {
        Ok(metadata) => {
            let problem = if !metadata.is_dir() {
                "the server's path is not a directory"
            } else if is_empty_dir(path) {
                "the server's directory is empty"
            } else {
                "the server's directory contains no Raft files"
            };
            (FindingId::MemberDirectoryEmpty, problem.to_owned())
        }
        Err(_) if is_symlink => {
            let target = fs::read_link(path).unwrap_or_default();
            let problem = format!(
                "the server's directory is a symbolic link to {}, which does not exist",
                target.display()
            );
            (FindingId::DanglingSymlink, problem)
        }
        Err(_) => return None,
    };
    let consequence = if path.is_dir() {
        "would start without its votes and log entries"
    } else {
        "cannot start on this path"
    };
    let message =
        format!("{problem}, possibly because a volume is not mounted. op-conductor {consequence}");
    let hint = "mount the volume before you start op-conductor. If the server runs on another \
                host, remove this path";
    Some(Finding::error(id, message).hint(hint))
}
