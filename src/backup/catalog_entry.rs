//! One backup in the catalog of a directory: what its manifest says, and on demand its condition.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use jiff::SignedDuration;

use super::SUMS_FILE;
use super::catalog::ClusterId;
use super::chain::ChainPosition;
use super::condition::Condition;
use super::error::Error;
use super::info::BackupInfo;
use super::manifest::{ConfigurationInfo, NodeEntry, NodeInfo};
use super::names::Naming;
use super::open::Backup;
use crate::cluster::{find_member_id, have_common_member};
use crate::durable::{Presence, presence, utc_now};
use crate::raft::{Configuration, Suffrage};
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
    /// The ids of the servers whose head is only a lower bound, according to the manifest.
    pub(crate) unknown_head_ids: BTreeSet<String>,
    pub(super) naming: Naming,
    pub(super) manifest: ManifestStatus,
    /// The cluster, or `None` if no configuration is known.
    pub(super) cluster: Option<ClusterId>,
    /// The servers. If there is no manifest to describe them, their databases were read.
    pub(super) servers: Vec<NodeEntry>,
    /// The ids of the servers that had lost their state when they were backed up.
    pub(super) empty_ids: BTreeSet<String>,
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

impl CatalogEntry {
    /// Returns `None` if the entry turns out to be no backup.
    pub(super) fn read(directory: &Path, name: String, naming: Naming) -> Option<CatalogEntry> {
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
