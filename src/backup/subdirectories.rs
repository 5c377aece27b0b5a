//! Backups that are not in a directory itself but below it, in one subdirectory for each host or
//! for each chain.
//!
//! A directory may also have backups of its own, which are left over from before that layout, and must
//! not hide later ones. A subdirectory to which retired backups were moved does not count. One
//! with a later but corrupt backup does, because that backup still shows that later blocks exist.

use std::collections::HashSet;
use std::path::{Path, PathBuf};

use super::advancement::most_advanced;
use super::catalog::Catalog;
use super::catalog_entry::CatalogEntry;
use super::clusters::assign_clusters;
use super::error::Error;
use super::names::{holds_live_state, sorted_entries};
use super::open::Backup;
use crate::durable::{Presence, presence};
use crate::state::LOST_FOUND;
use crate::state::origin::has_backup_name;

/// The number of directory levels that are searched, which allows for CHAIN/HOST.
const MAX_DEPTH: u32 = 2;

/// Returns whether `path` contains backups, as opposed to being one.
pub(crate) fn holds_backups(path: &Path) -> bool {
    matches!(Backup::open(path), Err(Error::Parent { .. }))
}

/// Fails if the latest backups are in directories below `path`.
pub(crate) fn refuse_backup_subdirs(path: &Path) -> Result<(), Error> {
    let subdirs = find_backup_subdirs(path);
    if subdirs.is_empty() {
        return Ok(());
    }
    let path = path.to_owned();
    Err(Error::InSubdirectories { path, subdirs })
}

/// Returns the directories below `path` that hold backups. There are none if `path` has state or the
/// latest backup itself, or cannot be read.
pub(crate) fn find_backup_subdirs(path: &Path) -> Vec<PathBuf> {
    let subdirs = find_below(path, MAX_DEPTH);
    if subdirs.is_empty() || !holds_backups(path) {
        return subdirs;
    }
    let own = Catalog::read(path)
        .map(|catalog| catalog.entries)
        .unwrap_or_default();
    let catalogs = subdirs.iter().flat_map(|subdir| Catalog::read(subdir));
    let mut below = catalogs.flat_map(|catalog| catalog.entries);
    if below.any(|entry| is_later_than_all(&entry, &own)) {
        return subdirs;
    }
    Vec::new()
}

/// Returns whether `entry` is later than all `others`. On one chain, the blocks decide, because the
/// backup of a retired host may have the latest date.
fn is_later_than_all(entry: &CatalogEntry, others: &[CatalogEntry]) -> bool {
    let leading = most_advanced(others, |other| other.advancement(None));
    if let Some(reached) = leading.and_then(|leading| leading.leading_position(None))
        && let Some(own) = entry.leading_position(None)
        && own.may_share_chain_with(reached)
    {
        return own > reached;
    }
    let mut dated = others.iter().filter(|other| !other.is_from_future);
    dated.all(|other| other.date() < entry.date())
}

fn find_below(path: &Path, depth: u32) -> Vec<PathBuf> {
    if depth == 0 || holds_live_state(path, &[]).unwrap_or(true) {
        return Vec::new();
    }
    let mut subdirs = Vec::new();
    for (name, entry) in sorted_entries(path).unwrap_or_default() {
        let subdir = entry.path();
        // A hidden directory may be the stage of a backup.
        let is_excluded = name.starts_with('.') || name == LOST_FOUND || has_backup_name(&subdir);
        if is_excluded || !matches!(presence(&subdir), Ok(Presence::Directory)) {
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
