//! The catalog of a directory of backups: which backups exist, to which cluster each belongs, in
//! which order they are, and which are valid. Every command that takes such a directory uses it.
//!
//! Backups are ordered by date, and not by their unsafe head, because a reorg or a recovery can
//! move a chain back. A date can be wrong too, so the catalog also knows how far each backup has
//! advanced. `prune` keeps the most advanced one, and a command that chooses another says so.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use jiff::Timestamp;

use super::catalog_entry::{CatalogEntry, ManifestStatus, was_removed};
use super::error::Error;
use super::info::BackupInfo;
use super::names::{find_backup_names, holds_live_state, time_from_name};
use crate::cluster::have_common_member;
use crate::raft::Configuration;

/// The backups in one directory.
#[derive(Debug)]
pub(crate) struct Catalog {
    pub(crate) directory: PathBuf,
    /// The backups, oldest first.
    pub(crate) entries: Vec<CatalogEntry>,
}

/// Identifies a cluster within one catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct ClusterId(usize);

/// The time of the latest backup of one server of one cluster.
#[derive(Debug)]
pub(crate) struct LatestBackupTime<'a> {
    pub(crate) server_id: &'a str,
    pub(crate) created: Timestamp,
    /// The Unix time of the server's unsafe head, if the manifest records it.
    pub(crate) head_timestamp: Option<u64>,
    /// The address of the cluster's first member, if another cluster has a later backup of a
    /// server with the same id.
    pub(crate) other_cluster: Option<&'a str>,
}

/// Lists the backups in `directory`, oldest first, without verifying them.
///
/// A backup that cannot be opened is sorted by the time in its name, and one that is dated in the
/// future by its unsafe head. A backup that a user has renamed is listed too.
/// [`prune`](super::prune) never removes a renamed backup or a symbolic link.
pub fn list(directory: &Path) -> Result<Vec<BackupInfo>, Error> {
    let entries = Catalog::read(directory)?.entries;
    Ok(entries.into_iter().map(|entry| entry.info).collect())
}

impl Catalog {
    /// Reads the manifests in `directory`. A backup is verified only when its condition is needed.
    pub(crate) fn read(directory: &Path) -> Result<Catalog, Error> {
        let mut entries = Vec::new();
        for (name, naming) in find_backup_names(directory)? {
            if let Some(entry) = CatalogEntry::read(directory, name, naming)
                && !was_removed(&entry.path)
            {
                entries.push(entry);
            }
        }
        assign_clusters(&mut entries);
        mark_empty_servers(&mut entries);
        Ok(Catalog {
            directory: directory.to_owned(),
            entries: sort_entries(entries),
        })
    }

    /// Returns the latest backup that is not empty, whether or not it is valid.
    pub(crate) fn latest(&self) -> Option<&CatalogEntry> {
        self.entries
            .iter()
            .rfind(|entry| !entry.is_empty(None))
            .or(self.entries.last())
    }

    /// Returns whether the directory has backups, and no server's directory beside them.
    pub(crate) fn has_only_backups(&self) -> Result<bool, Error> {
        let voter_ids: Vec<&str> = self
            .entries
            .iter()
            .flat_map(CatalogEntry::voter_ids)
            .collect();
        Ok(!self.entries.is_empty() && !holds_live_state(&self.directory, &voter_ids)?)
    }

    /// Returns the number of clusters that have a backup in the directory.
    pub(crate) fn cluster_count(&self) -> usize {
        let clusters: BTreeSet<_> = self
            .entries
            .iter()
            .filter_map(|entry| entry.cluster)
            .collect();
        clusters.len()
    }

    /// Returns the time of the latest backup of each server of each cluster.
    ///
    /// Backups that are empty or have no reliable date are left out, because they would hide that
    /// no useful backups are being created. So are servers that have been removed.
    pub(crate) fn latest_times(&self) -> Vec<LatestBackupTime<'_>> {
        let mut times = Vec::new();
        let mut clusters_by_server: HashMap<&str, BTreeSet<ClusterId>> = HashMap::new();
        for entry in self.entries.iter().rev() {
            let (Some(created), Some(cluster)) = (entry.info.created, entry.cluster) else {
                continue;
            };
            if entry.is_from_future || entry.manifest != ManifestStatus::Intact {
                continue;
            }
            for server in &entry.servers {
                let clusters = clusters_by_server.entry(&server.id).or_default();
                if entry.empty_ids.contains(&server.id) || !clusters.insert(cluster) {
                    continue;
                }
                if self.was_removed_after(entry, &server.id) {
                    continue;
                }
                let other_cluster = if clusters.len() > 1 {
                    entry.first_address()
                } else {
                    None
                };
                times.push(LatestBackupTime {
                    server_id: &server.id,
                    created,
                    head_timestamp: entry.head_timestamps.get(&server.id).copied(),
                    other_cluster,
                });
            }
        }
        times
    }

    /// Returns whether the latest backup of the cluster of `entry` no longer lists the server `id`. A
    /// backup that is less advanced does not count, because its server may have missed an addition.
    fn was_removed_after(&self, entry: &CatalogEntry, id: &str) -> bool {
        let latest = self.entries.iter().rfind(|other| {
            other.cluster == entry.cluster
                && other.manifest == ManifestStatus::Intact
                && !other.is_empty(None)
                && other.advancement(None) >= entry.advancement(Some(id))
        });
        latest
            .and_then(CatalogEntry::configuration)
            .is_some_and(|members| members.servers.iter().all(|member| member.id != id))
    }
}

/// Assigns backups to one cluster if their configurations have a common member, either directly or
/// through other backups. A cluster thus keeps its identity while its members are replaced.
fn assign_clusters(entries: &mut [CatalogEntry]) {
    let mut distinct: Vec<(Configuration, ClusterId)> = Vec::new();
    for latest in entries.iter().filter_map(CatalogEntry::configuration) {
        if distinct
            .iter()
            .any(|(known, _)| known.servers == latest.servers)
        {
            continue;
        }
        let configuration = Configuration {
            servers: latest.servers.clone(),
        };
        let related: BTreeSet<ClusterId> = distinct
            .iter()
            .filter(|(known, _)| have_common_member(known, &configuration))
            .map(|(_, cluster)| *cluster)
            .collect();
        let merged = ClusterId(distinct.len());
        for (_, cluster) in &mut distinct {
            if related.contains(cluster) {
                *cluster = merged;
            }
        }
        distinct.push((configuration, merged));
    }

    for entry in entries {
        let members = entry.configuration().map(|latest| &latest.servers);
        entry.cluster = distinct
            .iter()
            .find(|(known, _)| Some(&known.servers) == members)
            .map(|(_, cluster)| *cluster);
    }
}

/// Marks the servers that have no log, or that have no block although another of their backups has
/// one. A server that lost its disk starts with no log, or bootstraps a log without blocks.
/// Entries in an unknown format may be blocks.
fn mark_empty_servers(entries: &mut [CatalogEntry]) {
    let mut clusters_with_blocks: HashMap<String, BTreeSet<_>> = HashMap::new();
    for entry in entries.iter() {
        for server in &entry.servers {
            if server.info.unsafe_head.is_some() {
                clusters_with_blocks
                    .entry(server.id.clone())
                    .or_default()
                    .insert(entry.cluster);
            }
        }
    }
    for entry in entries {
        if entry.manifest != ManifestStatus::Intact {
            continue;
        }
        for server in &entry.servers {
            // A server that bootstraps itself may use another address than it had as a member.
            let is_alone = server
                .info
                .configuration
                .as_ref()
                .is_some_and(|latest| latest.servers.len() == 1);
            let has_lost_blocks = server.info.unsafe_head.is_none()
                && !entry.unknown_head_ids.contains(&server.id)
                && clusters_with_blocks
                    .get(&server.id)
                    .is_some_and(|clusters| is_alone || clusters.contains(&entry.cluster));
            if has_lost_blocks || server.info.highest_index().is_none() {
                entry.empty_ids.insert(server.id.clone());
            }
        }
    }
}

/// Sorts backups by date, oldest first. A date in the future is certainly wrong, so such a backup
/// goes after the last backup of its cluster that it is ahead of.
fn sort_entries(mut entries: Vec<CatalogEntry>) -> Vec<CatalogEntry> {
    // The sort is stable, so backups with the same time stay in the order of their names.
    entries.sort_by_key(|entry| {
        entry
            .info
            .created
            .or_else(|| time_from_name(&entry.info.name))
    });
    let (from_future, mut sorted): (Vec<_>, Vec<_>) =
        entries.into_iter().partition(|entry| entry.is_from_future);

    // The latest is inserted first, so that equally advanced backups keep the order of their dates.
    for entry in from_future.into_iter().rev() {
        let predecessor = sorted.iter().rposition(|other| {
            other.cluster == entry.cluster && other.advancement(None) < entry.advancement(None)
        });
        sorted.insert(predecessor.map_or(0, |position| position + 1), entry);
    }
    sorted
}
