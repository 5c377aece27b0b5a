//! Backups that are not in a directory itself but below it, in one subdirectory for each host or
//! for each chain.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use super::audit::holds_backups;
use super::catalog::Catalog;
use super::clusters::assign_clusters;
use super::names::{holds_live_state, sorted_entries};
use crate::durable::{Presence, presence};

/// The number of directory levels that are searched, which allows for CHAIN/HOST.
const MAX_DEPTH: u32 = 2;

/// Returns the directories below `path` that hold backups. There are none if `path` has backups or
/// state of its own, or cannot be read.
pub(crate) fn find_backup_subdirs(path: &Path) -> Vec<PathBuf> {
    if holds_backups(path) {
        return Vec::new();
    }
    find_below(path, MAX_DEPTH)
}

fn find_below(path: &Path, depth: u32) -> Vec<PathBuf> {
    if depth == 0 || holds_live_state(path, &[]).unwrap_or(true) {
        return Vec::new();
    }
    let mut subdirs = Vec::new();
    for (name, entry) in sorted_entries(path).unwrap_or_default() {
        let subdir = entry.path();
        // A hidden directory may be the stage of a backup.
        if name.starts_with('.') || !matches!(presence(&subdir), Ok(Presence::Directory)) {
            continue;
        }
        if holds_backups(&subdir) {
            subdirs.push(subdir);
        } else {
            subdirs.extend(find_below(&subdir, depth - 1));
        }
    }
    subdirs
}

/// Returns whether `directories` hold the backups of different servers of one cluster.
///
/// Chains can have the same ids and addresses, so a server that appears in two directories may be
/// two servers.
pub(crate) fn are_hosts_of_one_cluster(directories: &[PathBuf]) -> bool {
    let mut entries = Vec::new();
    let mut seen_ids = HashSet::new();
    for directory in directories {
        let Ok(catalog) = Catalog::read(directory) else {
            return false;
        };
        let servers = catalog.entries.iter().flat_map(|entry| &entry.servers);
        let ids: HashSet<String> = servers.map(|server| server.id.clone()).collect();
        if !ids.is_disjoint(&seen_ids) {
            return false;
        }
        seen_ids.extend(ids);
        entries.extend(catalog.entries);
    }
    assign_clusters(&mut entries);
    let clusters: HashSet<_> = entries.iter().filter_map(|entry| entry.cluster).collect();
    clusters.len() <= 1
}
