//! One backup in the catalog of a directory: what its manifest says, and on demand its condition.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use jiff::{SignedDuration, Timestamp};

use super::SUMS_FILE;
use super::activity::head_timestamps;
use super::advancement::{Advancement, most_advanced};
use super::chain::ChainPosition;
use super::condition::Condition;
use super::error::Error;
use super::info::BackupInfo;
use super::manifest::{ConfigurationInfo, Manifest, NodeEntry, NodeInfo};
use super::names::{Naming, time_from_name};
use super::open::Backup;
use crate::cluster::find_member_id;
use crate::durable::{Presence, presence, utc_now};
use crate::raft::Suffrage;
use crate::state::origin::has_backup_name;
use crate::state::{CheckLevel, Node, ServerDirs};

/// The maximum difference between the clocks of the hosts that create and read backups.
const MAX_CLOCK_SKEW: SignedDuration = SignedDuration::from_mins(5);

/// One backup in a [`Catalog`](super::Catalog).
#[derive(Debug)]
pub(crate) struct CatalogEntry {
    pub(crate) path: PathBuf,
    pub(crate) info: BackupInfo,
    /// Whether the date is in the future, and therefore says nothing about the backup's age.
    pub(crate) is_from_future: bool,
    /// The ids of the servers whose head is only a lower bound.
    pub(crate) unknown_head_ids: BTreeSet<String>,
    pub(super) naming: Naming,
    pub(super) manifest_status: ManifestStatus,
    /// The cluster, or `None` if no configuration is known.
    pub(super) cluster: Option<ClusterId>,
    /// The servers. If there is no manifest to describe them, their databases were read.
    pub(super) servers: Vec<NodeEntry>,
    /// The ids of the servers that had lost their state when they were backed up.
    pub(super) empty_ids: BTreeSet<String>,
    /// The Unix time of each server's unsafe head, if it is known.
    pub(super) head_timestamps: BTreeMap<String, u64>,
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
pub(super) struct ClusterId {
    /// The number of the group of backups that have common members.
    pub(super) by_members: usize,
    /// The number of the network within that group. A lower number has a later backup.
    pub(super) by_network: usize,
}

impl CatalogEntry {
    /// Describes a backup outside any catalog. Returns `None` if it cannot be opened.
    pub(super) fn open(path: &Path) -> Option<CatalogEntry> {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        CatalogEntry::read(path.to_owned(), name.into_owned(), Naming::Renamed)
            .filter(|entry| entry.info.problem.is_none())
    }

    /// Returns `None` if the entry turns out to be no backup.
    pub(super) fn read(path: PathBuf, name: String, naming: Naming) -> Option<CatalogEntry> {
        let opened = Backup::open(&path);
        if naming == Naming::Renamed
            && opened
                .as_ref()
                .is_err_and(|error| is_unrelated(&path, error))
        {
            return None;
        }
        let manifest_status = match &opened {
            Ok(backup) if backup.has_modified_manifest() => ManifestStatus::Corrupt,
            Ok(_) => ManifestStatus::Intact,
            Err(error) if error.is_corruption() => ManifestStatus::Corrupt,
            Err(_) => ManifestStatus::Unreadable,
        };
        let info = match &opened {
            Ok(backup) => BackupInfo::from_backup(name, backup),
            Err(error) => BackupInfo::from_error(name, error),
        };
        let summary = match &opened {
            Ok(backup) if backup.has_checksums() => Summary::from_manifest(backup.manifest()),
            Err(_) if !has_backup_name(&path) => Summary::default(),
            _ => Summary::from_files(&path, &info.nodes),
        };
        let is_from_future = info
            .created
            .is_some_and(|created| created.duration_since(utc_now()) > MAX_CLOCK_SKEW);
        Some(CatalogEntry {
            path,
            info,
            is_from_future,
            unknown_head_ids: summary.unknown_head_ids,
            naming,
            manifest_status,
            cluster: None,
            servers: summary.servers,
            empty_ids: BTreeSet::new(),
            head_timestamps: summary.head_timestamps,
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
            Some(&timestamp) if self.manifest_status == ManifestStatus::Intact => {
                let number = head.number;
                Ok(Some(ChainPosition { number, timestamp }))
            }
            _ => Ok(self.condition()?.head.and_then(ChainPosition::from_block)),
        }
    }

    /// Returns the [`Self::chain_position`] of the most advanced server, or of `only_server`, unless
    /// an I/O error hides it.
    pub(super) fn leading_position(&self, only_server: Option<&str>) -> Option<ChainPosition> {
        self.chain_position(&self.leading_server(only_server)?.id)
            .ok()?
    }

    /// Returns the hash of the most advanced server's unsafe head.
    pub(super) fn head_hash(&self) -> Option<&str> {
        Some(&self.leading_server(None)?.info.unsafe_head.as_ref()?.hash)
    }

    /// Returns whether the backup holds `only_server`, or is too corrupt to rule that out.
    pub(super) fn may_hold(&self, only_server: Option<&str>) -> bool {
        let Some(id) = only_server else {
            return true;
        };
        let listed_ids = self.info.nodes.iter().map(|node| node.id.as_str());
        self.info.problem.is_some() || find_member_id(id, listed_ids).is_some()
    }

    /// Returns whether a manifest with valid checksums describes the servers.
    pub(super) fn has_reliable_manifest(&self) -> bool {
        self.manifest_status == ManifestStatus::Intact && !self.info.by_go_tool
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

    /// Returns the servers that are not known to have lost their state.
    pub(super) fn servers_with_state(&self) -> impl Iterator<Item = &NodeEntry> {
        self.servers
            .iter()
            .filter(|server| !self.empty_ids.contains(&server.id))
    }

    /// Returns the most advanced server, or `only_server`.
    fn leading_server(&self, only_server: Option<&str>) -> Option<&NodeEntry> {
        most_advanced(self.selected_servers(only_server), |server| {
            self.advancement_of(server)
        })
    }

    /// Returns how far the most advanced server, or `only_server`, has advanced.
    pub(super) fn advancement(&self, only_server: Option<&str>) -> Advancement {
        self.leading_server(only_server)
            .map(|server| self.advancement_of(server))
            .unwrap_or_default()
    }

    /// Returns how far one of the backup's servers has advanced.
    pub(super) fn advancement_of(&self, server: &NodeEntry) -> Advancement {
        if self.unknown_head_ids.contains(&server.id) {
            return Advancement::with_unknown_head(&server.info);
        }
        Advancement::new(&server.info, self.head_timestamps.get(&server.id).copied())
    }

    /// Returns the ids of the voters among the members.
    pub(super) fn voter_ids(&self) -> impl Iterator<Item = &str> {
        self.configuration()
            .into_iter()
            .flat_map(|configuration| &configuration.servers)
            .filter(|server| server.suffrage == Suffrage::Voter)
            .map(|server| server.id.as_str())
    }

    /// Returns when the backup was created, or the time in its name if it cannot be opened.
    pub(super) fn date(&self) -> Option<Timestamp> {
        self.info
            .created
            .or_else(|| time_from_name(&self.info.name))
    }

    /// Returns the name of the network, if the manifest records one.
    pub(super) fn network(&self) -> Option<&str> {
        self.info.network.as_deref()
    }

    /// Returns [`ClusterId::by_members`], or `None` if no configuration is known.
    pub(super) fn member_group(&self) -> Option<usize> {
        Some(self.cluster?.by_members)
    }

    /// Returns the members of the backup's cluster.
    pub(crate) fn configuration(&self) -> Option<&ConfigurationInfo> {
        NodeInfo::current_members(self.servers.iter().map(|server| &server.info))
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

/// The servers of a backup, and what is known about their heads.
#[derive(Default)]
struct Summary {
    servers: Vec<NodeEntry>,
    unknown_head_ids: BTreeSet<String>,
    head_timestamps: BTreeMap<String, u64>,
}

impl Summary {
    fn from_manifest(manifest: &Manifest) -> Summary {
        Summary {
            servers: manifest.nodes.clone(),
            unknown_head_ids: manifest.unknown_heads.clone(),
            head_timestamps: manifest.head_timestamps.clone(),
        }
    }

    /// Reads the servers of a backup that has no manifest. Unreadable servers are left out, because
    /// verification reports them. `listed` are the servers that opening the backup has found.
    fn from_files(path: &Path, listed: &[NodeEntry]) -> Summary {
        let mut summary = Summary::default();
        let Ok(found) = ServerDirs::find(path) else {
            return summary;
        };
        for dir in found.dirs() {
            // The Go tool's backup of one server has no directory that is named after the server.
            let dir = match listed {
                [only] if found.is_single_server() => dir.clone().with_id(&only.id),
                _ => dir.clone(),
            };
            let Ok(node) = Node::read(dir, CheckLevel::Content, &mut |_| {}) else {
                continue;
            };
            summary.servers.push(NodeEntry {
                info: NodeInfo::from(&node),
                ..NodeEntry::new(&node.id)
            });
            if node.has_unknown_head() {
                summary.unknown_head_ids.insert(node.id.clone());
            }
            summary.head_timestamps.extend(head_timestamps(&[node]));
        }
        summary
    }
}
