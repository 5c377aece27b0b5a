//! The catalog of a directory of backups: which backups exist, in which order they are, which
//! clusters they belong to, and which is the latest. Every command that takes such a directory uses
//! it, and it reads only the manifests.
//!
//! Backups are ordered by date, and not by their unsafe head, because a reorg or a recovery can
//! move a chain back. A date can be wrong too, so the catalog also knows how far each backup has
//! advanced. `prune` keeps the most advanced one, and a command that chooses another says so.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use super::catalog_entry::{CatalogEntry, ManifestStatus, was_removed};
use super::clusters::{Cluster, assign_clusters};
use super::error::Error;
use super::info::BackupInfo;
use super::names::{find_backup_names, holds_live_state};
use crate::cluster::common_network;
use crate::state::{CheckLevel, Node, ServerDirs, members_of, read_server_networks};

/// The backups in one directory.
#[derive(Debug)]
pub(crate) struct Catalog {
    pub(crate) directory: PathBuf,
    /// The backups, oldest first.
    pub(crate) entries: Vec<CatalogEntry>,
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
            if let Some(entry) = CatalogEntry::read(directory.join(&name), name, naming)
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

    /// Returns the clusters that have a backup with state. That of the newest backup comes first.
    pub(crate) fn clusters(&self) -> Vec<Cluster<'_>> {
        Cluster::find_all(&self.entries)
    }

    /// Returns the names of the networks that the backups record.
    pub(crate) fn networks(&self) -> BTreeSet<&str> {
        let entries = self.entries.iter();
        entries.filter_map(CatalogEntry::network).collect()
    }

    /// Returns the latest backup that is neither empty nor retired, whether or not it is valid. If
    /// all are empty, it is the latest of those.
    ///
    /// # Errors
    /// Fails if the directory has several clusters, and the latest backup may be of a retired one.
    pub(crate) fn latest(&self) -> Result<Option<&CatalogEntry>, Error> {
        let clusters = self.rank_clusters(None, None)?;
        let candidates = self.candidates(clusters.first(), None);
        let with_state = candidates.iter().find(|entry| !entry.is_empty(None));
        Ok(with_state.or(candidates.first()).copied())
    }

    /// Returns the clusters that have state of `only_server`, or of any server. The first is the one
    /// to use: that of the state in `destination` if it has a backup, and otherwise that of the
    /// latest backup.
    ///
    /// # Errors
    /// Fails if the cluster of the latest backup is unknown, or is not known to have the latest state.
    pub(super) fn rank_clusters(
        &self,
        only_server: Option<&str>,
        destination: Option<&Path>,
    ) -> Result<Vec<Cluster<'_>>, Error> {
        let mut with_state: Vec<_> = self.entries.iter().rev().collect();
        with_state.retain(|entry| entry.may_hold(only_server) && !entry.is_empty(only_server));
        let mut ranked = Vec::new();
        for cluster in self.clusters() {
            let mut entries = with_state.iter();
            if let Some(position) = entries.position(|entry| entry.cluster == Some(cluster.id)) {
                ranked.push((position, cluster));
            }
        }
        ranked.sort_by_key(|(position, _)| *position);
        let (positions, mut clusters): (Vec<_>, Vec<_>) = ranked.into_iter().unzip();
        if clusters.len() <= 1 {
            return Ok(clusters);
        }

        let latest_names = positions
            .iter()
            .map(|&position| with_state[position].info.name.clone());
        if with_state[0].cluster.is_none() {
            return Err(Error::SeveralClusters {
                path: self.directory.clone(),
                names: latest_names.collect(),
            });
        }
        let labels = Vec::from_iter(clusters.iter().map(|cluster| cluster.label.clone()));
        let excluded = destination
            .map(|directory| exclude_other_clusters(&mut clusters, directory))
            .unwrap_or_default();
        if !clusters[1..]
            .iter()
            .all(|other| clusters[0].is_later_than(other))
        {
            return Err(Error::AmbiguousCluster {
                path: self.directory.clone(),
                backups: latest_names.zip(labels).collect(),
            });
        }
        clusters.extend(excluded);
        Ok(clusters)
    }

    /// Returns the backups that may be of `cluster` and hold `only_server`, in the order in which a
    /// command prefers them: newest first, but the retired ones last.
    pub(super) fn candidates(
        &self,
        cluster: Option<&Cluster<'_>>,
        only_server: Option<&str>,
    ) -> Vec<&CatalogEntry> {
        let mut candidates: Vec<_> = self.entries.iter().rev().collect();
        candidates.retain(|entry| entry.may_hold(only_server));
        if let Some(cluster) = cluster {
            // An empty backup does not show its cluster.
            candidates.retain(|entry| {
                entry.cluster.is_none_or(|id| id == cluster.id) || entry.is_empty(only_server)
            });
            candidates.sort_by_cached_key(|entry| cluster.is_retired_backup(entry));
        }
        candidates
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
}

/// Removes and returns the clusters to which the state in `directory` does not belong, unless it belongs
/// to none. Unreadable state is left to the safety checks of the caller.
fn exclude_other_clusters<'a>(
    clusters: &mut Vec<Cluster<'a>>,
    directory: &Path,
) -> Vec<Cluster<'a>> {
    let servers = ServerDirs::find(directory);
    let dirs = servers.iter().flat_map(ServerDirs::dirs);
    let nodes = Vec::from_iter(dirs.filter_map(|dir| Node::load(dir, CheckLevel::Content).ok()));
    let members = members_of(&nodes);
    let network = common_network(read_server_networks(&nodes).iter().flatten());

    let mut others: Vec<_> = clusters
        .extract_if(.., |cluster| {
            !cluster.includes(&members, network.as_deref())
        })
        .collect();
    if clusters.is_empty() {
        clusters.append(&mut others);
    }
    others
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
        if entry.manifest_status != ManifestStatus::Intact {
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
    entries.sort_by_key(CatalogEntry::date);
    let (from_future, mut sorted): (Vec<_>, Vec<_>) =
        entries.into_iter().partition(|entry| entry.is_from_future);

    // The latest is inserted first, so that equally advanced backups keep the order of their dates.
    for entry in from_future.into_iter().rev() {
        let predecessor = sorted.iter().rposition(|other| {
            other.cluster == entry.cluster
                && entry.advancement(None).is_ahead_of(other.advancement(None))
        });
        sorted.insert(predecessor.map_or(0, |position| position + 1), entry);
    }
    sorted
}
