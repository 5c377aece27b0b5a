//! The catalog of a directory of backups: which backups exist, to which cluster each belongs, in
//! which order they are, and which are valid. Every command that takes such a directory uses it.
//!
//! Backups are ordered by date, and not by their unsafe head, because a reorg or a recovery can
//! move a chain back. A date can be wrong too, so the catalog also knows how far each backup has
//! advanced. `prune` keeps the most advanced one, and a command that chooses another says so.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use jiff::{SignedDuration, Timestamp};

use super::SUMS_FILE;
use super::chain::ChainPosition;
use super::condition::Condition;
use super::error::Error;
use super::info::BackupInfo;
use super::manifest::{ConfigurationInfo, NodeEntry, NodeInfo};
use super::names::{Naming, find_backup_names, holds_live_state, time_from_name};
use super::open::Backup;
use crate::cluster::{find_member_id, have_common_member};
use crate::durable::{Presence, presence, utc_now};
use crate::raft::{Configuration, Suffrage};
use crate::state::origin::has_backup_name;
use crate::state::{CheckLevel, Node, ServerDirs};

/// The maximum difference between the clocks of the hosts that create and read backups.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(5);

/// The backups in one directory.
#[derive(Debug)]
pub(crate) struct Catalog {
    pub(crate) directory: PathBuf,
    /// The backups, oldest first.
    pub(crate) entries: Vec<CatalogEntry>,
}

/// One backup in a [`Catalog`].
#[derive(Debug)]
pub(crate) struct CatalogEntry {
    pub(crate) path: PathBuf,
    pub(crate) info: BackupInfo,
    /// Whether the date is in the future, and therefore says nothing about the backup's age.
    pub(crate) is_from_future: bool,
    /// The ids of the servers whose head is only a lower bound, according to the manifest.
    pub(crate) unknown_head_ids: BTreeSet<String>,
    pub(super) naming: Naming,
    pub(super) manifest: ManifestStatus,
    /// The cluster, or `None` if no configuration is known.
    pub(super) cluster: Option<ClusterId>,
    /// The servers. If there is no manifest to describe them, their databases were read.
    pub(super) servers: Vec<NodeEntry>,
    /// The ids of the servers that had lost their state when they were backed up.
    empty_ids: BTreeSet<String>,
    head_timestamps: BTreeMap<String, u64>,
    condition: OnceCell<Condition>,
}

/// The result of reading the manifest of a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ManifestStatus {
    Intact,
    /// The manifest is missing, is invalid, or disagrees with the checksum file.
    Corrupt,
    /// An I/O error occurred, which says nothing about the backup.
    Unreadable,
}

/// Identifies a cluster within one catalog.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct ClusterId(usize);

/// How far the state of a server has advanced. The fields are compared in order.
///
/// A greater value does not prove that a state continues another one, because it may be on an
/// abandoned branch. It therefore never overrules a plausible date.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Advancement {
    pub(super) head_number: Option<u64>,
    pub(super) last_term: u64,
    last_index: Option<u64>,
}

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

impl CatalogEntry {
    /// Returns `None` if the entry turns out to be no backup.
    fn read(directory: &Path, name: String, naming: Naming) -> Option<CatalogEntry> {
        let path = directory.join(&name);
        let opened = Backup::open(&path);
        if naming == Naming::Renamed
            && opened
                .as_ref()
                .is_err_and(|error| is_unrelated(&path, error))
        {
            return None;
        }
        let manifest = match &opened {
            Ok(backup) if backup.has_modified_manifest() => ManifestStatus::Corrupt,
            Ok(_) => ManifestStatus::Intact,
            Err(error) if error.is_corruption() => ManifestStatus::Corrupt,
            Err(_) => ManifestStatus::Unreadable,
        };
        let info = match &opened {
            Ok(backup) => BackupInfo::from_backup(name, backup),
            Err(error) => BackupInfo::from_error(name, error),
        };
        let servers = match &opened {
            Ok(backup) if backup.has_checksums() => info.nodes.clone(),
            Err(_) if !has_backup_name(&path) => Vec::new(),
            _ => read_servers(&path, &info.nodes),
        };
        let is_from_future = info
            .created
            .is_some_and(|created| created.duration_since(utc_now()) > MAX_CLOCK_SKEW);
        Some(CatalogEntry {
            path,
            info,
            is_from_future,
            unknown_head_ids: opened
                .as_ref()
                .map(|backup| backup.manifest().unknown_heads.clone())
                .unwrap_or_default(),
            naming,
            manifest,
            cluster: None,
            servers,
            empty_ids: BTreeSet::new(),
            head_timestamps: opened
                .map(|backup| backup.manifest().head_timestamps.clone())
                .unwrap_or_default(),
            condition: OnceCell::new(),
        })
    }

    /// Returns the condition of the backup, which the first call verifies.
    ///
    /// # Errors
    /// Fails on an I/O error, which says nothing about the backup itself.
    pub(super) fn condition(&self) -> Result<&Condition, Error> {
        if let Some(condition) = self.condition.get() {
            return Ok(condition);
        }
        let condition = Condition::check(&self.path)?;
        Ok(self.condition.get_or_init(|| condition))
    }

    /// Returns the unsafe head of the server `id`, unless the backup has none or is too corrupt to
    /// show it. If the manifest does not record the time of the head, this verifies the backup.
    pub(super) fn chain_position(&self, id: &str) -> Result<Option<ChainPosition>, Error> {
        let head = self
            .server(id)
            .and_then(|server| server.info.unsafe_head.as_ref());
        let Some(head) = head else {
            return Ok(None);
        };
        match self.head_timestamps.get(id) {
            Some(&timestamp) if self.manifest == ManifestStatus::Intact => {
                let number = head.number;
                Ok(Some(ChainPosition { number, timestamp }))
            }
            _ => Ok(self.condition()?.head.and_then(ChainPosition::from_block)),
        }
    }

    /// Returns whether a voter of the backup's cluster is known to be missing from the backup.
    pub(super) fn lacks_voter(&self) -> bool {
        self.voter_ids().any(|id| self.server(id).is_none())
    }

    /// Returns the server that `id` refers to.
    pub(super) fn server(&self, id: &str) -> Option<&NodeEntry> {
        let id = find_member_id(id, self.servers.iter().map(|server| server.id.as_str()))?;
        self.servers.iter().find(|server| server.id == id)
    }

    /// Returns `only_server`, or by default all servers.
    fn selected_servers(&self, only_server: Option<&str>) -> &[NodeEntry] {
        match only_server {
            Some(id) => self
                .server(id)
                .map(std::slice::from_ref)
                .unwrap_or_default(),
            None => &self.servers,
        }
    }

    /// Returns whether all servers, or `only_server`, are known to have lost their state.
    pub(crate) fn is_empty(&self, only_server: Option<&str>) -> bool {
        let servers = self.selected_servers(only_server);
        !servers.is_empty()
            && servers
                .iter()
                .all(|server| self.empty_ids.contains(&server.id))
    }

    /// Returns how far the most advanced server, or `only_server`, has advanced.
    pub(super) fn advancement(&self, only_server: Option<&str>) -> Advancement {
        self.selected_servers(only_server)
            .iter()
            .map(|server| Advancement {
                head_number: server.info.unsafe_head.as_ref().map(|head| head.number),
                last_term: server.info.last_term,
                last_index: server.info.highest_index(),
            })
            .max()
            .unwrap_or_default()
    }

    /// Returns the ids of the voters and nonvoters in the newest configuration.
    pub(super) fn member_ids(&self) -> impl Iterator<Item = &str> {
        self.configuration()
            .into_iter()
            .flat_map(|configuration| &configuration.servers)
            .map(|server| server.id.as_str())
    }

    /// Returns the ids of the voters in the newest configuration.
    pub(super) fn voter_ids(&self) -> impl Iterator<Item = &str> {
        self.configuration()
            .into_iter()
            .flat_map(|configuration| &configuration.servers)
            .filter(|server| server.suffrage == Suffrage::Voter)
            .map(|server| server.id.as_str())
    }

    /// Returns whether the backup's cluster has a member in common with `members`.
    pub(super) fn shares_member_with(&self, members: &Configuration) -> bool {
        self.configuration().is_some_and(|latest| {
            let servers = latest.servers.clone();
            have_common_member(&Configuration { servers }, members)
        })
    }

    /// Returns the address of the first member, by which messages name the cluster.
    pub(super) fn first_address(&self) -> Option<&str> {
        Some(&self.configuration()?.servers.first()?.address)
    }

    /// Returns the newest configuration among the servers.
    pub(super) fn configuration(&self) -> Option<&ConfigurationInfo> {
        self.servers
            .iter()
            .filter_map(|server| server.info.configuration.as_ref())
            .max_by_key(|configuration| configuration.index)
    }
}

/// Returns whether `error`, from opening an entry without a backup's name, shows that the entry is
/// something else.
///
/// A backup that an operator has renamed to `before-upgrade` can be next to unrelated directories.
/// An entry stays in the catalog if it is unreadable, is a truncated archive or has a checksum
/// list, because it may well be a backup. A renamed backup directory that is too corrupt to open,
/// and has no checksum list, is left out.
fn is_unrelated(path: &Path, error: &Error) -> bool {
    let has_checksums = matches!(presence(&path.join(SUMS_FILE)), Ok(Presence::File));
    error.is_corruption() && !matches!(error, Error::Archive { .. }) && !has_checksums
}

/// Returns whether a backup that was seen earlier is gone, as after a concurrent `prune`.
pub(super) fn was_removed(path: &Path) -> bool {
    matches!(presence(path), Ok(Presence::Absent))
}

/// Describes the servers of a backup that has no manifest. Unreadable servers are left out, because
/// verification reports them. `listed` are the servers that opening the backup has found.
fn read_servers(path: &Path, listed: &[NodeEntry]) -> Vec<NodeEntry> {
    let Ok(found) = ServerDirs::find(path) else {
        return Vec::new();
    };
    let mut servers = Vec::new();
    for dir in found.dirs() {
        // The Go tool's backup of one server has no directory that is named after the server.
        let id = match listed {
            [only] if found.is_single_server() => only.id.as_str(),
            _ => dir.id(),
        };
        if let Ok(node) = Node::read(dir.clone(), CheckLevel::Content, &mut |_| {}) {
            servers.push(NodeEntry {
                info: NodeInfo::from(&node),
                ..NodeEntry::new(id)
            });
        }
    }
    servers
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
