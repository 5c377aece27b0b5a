//! The clusters in a directory of backups: their members, and which of them has the latest state.
//!
//! Dates can decide neither question, because the timer of a retired host keeps backing up frozen
//! state.
//!
//! # Members
//!
//! The members are those of the most advanced backup among the servers' latest ones. An earlier
//! backup of a server does not count, because the server may have been rolled back since. A server is
//! retired if it is no member, or if the member with its id has another address and has backups of
//! its own. Until then, the backups from the former address stand in for that member. A retired host
//! with the id and the address of its successor looks like a server that was rolled back.
//!
//! # Order
//!
//! The later cluster has the later unsafe head or, if the heads are equal, the higher term. A cluster
//! that was rebuilt with `generate` therefore looks older than the retired one until a backup has one
//! of its new blocks in a known format. If only the names differ, the later name counts.
//!
//! If the heads are different blocks with the same number and timestamp, the clusters are unordered,
//! and the operator must choose. The head with the lower term may be an uncommitted block of a
//! deposed leader, or the block on which the operator rebuilt the cluster. The terms cannot
//! distinguish these cases, because `generate` resets the term.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::path::Path;
use std::sync::Arc;

use super::advancement::most_advanced;
use super::catalog_entry::{CatalogEntry, ClusterId, ManifestStatus};
use super::manifest::NodeEntry;
use super::networks::number_networks;
use crate::cluster::{are_different_networks, canonical_address, have_common_member};
use crate::raft::{Configuration, Server};
use crate::report::group_by_key;

/// A cluster that has backups in a directory.
#[derive(Debug)]
pub(crate) struct Cluster<'a> {
    pub(super) id: ClusterId,
    /// The backups that are not empty, newest first. There is at least one.
    pub(super) backups: Vec<&'a CatalogEntry>,
    /// The name of the network in the latest backup that has one.
    pub(crate) network: Option<&'a str>,
    /// How messages and metrics name the cluster: by the address of its first member, and also by its
    /// network if the members do not distinguish it.
    pub(super) label: String,
    /// The present voters and nonvoters.
    pub(crate) members: &'a [Arc<Server>],
    /// The id of the most advanced server in the backup that has supplied `members`.
    pub(super) leading_id: &'a str,
    /// The backup that is furthest ahead, whether or not it is valid.
    pub(crate) most_advanced: &'a CatalogEntry,
    /// The backup that has supplied `members`.
    member_source: &'a CatalogEntry,
    /// The canonical address of each member.
    addresses: HashMap<&'a str, String>,
    /// The ids of the members that have a backup from their present address.
    backed_up_ids: HashSet<&'a str>,
}

impl<'a> Cluster<'a> {
    /// Returns the clusters of `entries`, which are sorted oldest first. The cluster of the newest
    /// backup comes first.
    pub(super) fn find_all(entries: &'a [CatalogEntry]) -> Vec<Cluster<'a>> {
        let with_state = entries.iter().rev().filter(|entry| !entry.is_empty(None));
        let groups = group_by_key(with_state.filter_map(|entry| Some((entry.cluster?, entry))));
        let split_groups: HashSet<usize> = groups
            .iter()
            .filter_map(|(id, _)| (id.by_network > 0).then_some(id.by_members))
            .collect();
        let mut clusters = Vec::new();
        for mut cluster in groups
            .into_iter()
            .filter_map(|(id, own)| Cluster::new(id, own))
        {
            if let Some(network) = cluster.network
                && split_groups.contains(&cluster.id.by_members)
            {
                cluster.label = format!("{network} at {}", cluster.label);
            }
            clusters.push(cluster);
        }
        clusters
    }

    fn new(id: ClusterId, backups: Vec<&'a CatalogEntry>) -> Option<Cluster<'a>> {
        let (member_source, leading) = find_leading_server(&backups)?;
        let members = &member_source.configuration()?.servers;
        let mut cluster = Cluster {
            id,
            network: backups.iter().find_map(|entry| entry.network()),
            label: members
                .first()
                .map_or("", |first| &first.address)
                .to_owned(),
            members,
            leading_id: &leading.id,
            most_advanced: *most_advanced(&backups, |entry| entry.advancement(None))?,
            member_source,
            addresses: members
                .iter()
                .map(|member| (member.id.as_str(), canonical_address(&member.address)))
                .collect(),
            backed_up_ids: HashSet::new(),
            backups,
        };
        cluster.backed_up_ids = cluster
            .backups
            .iter()
            .flat_map(|&entry| entry.servers_with_state())
            .filter(|server| cluster.has_present_address(server))
            .map(|server| server.id.as_str())
            .collect();
        Some(cluster)
    }

    /// Returns the newest backup that is not retired, whether or not it is valid.
    pub(crate) fn latest(&self) -> &'a CatalogEntry {
        let mut backups = self.backups.iter().copied();
        backups
            .find(|entry| !self.is_retired_backup(entry))
            .unwrap_or(self.member_source)
    }

    /// Returns whether `server`, from one of the cluster's backups, was removed or replaced.
    pub(super) fn is_retired(&self, server: &NodeEntry) -> bool {
        let id = server.id.as_str();
        !self.addresses.contains_key(id)
            || (self.backed_up_ids.contains(id) && !self.has_present_address(server))
    }

    /// Returns whether `entry` is a backup of this cluster that has only retired servers, and is not
    /// needed for its members or its latest blocks.
    pub(super) fn is_retired_backup(&self, entry: &CatalogEntry) -> bool {
        entry.cluster == Some(self.id)
            && entry.path != self.member_source.path
            && !entry.is_empty(None)
            && entry.servers.iter().all(|server| self.is_retired(server))
    }

    fn has_present_address(&self, server: &NodeEntry) -> bool {
        let present = self.addresses.get(server.id.as_str());
        present.is_some() && server.own_address().map(canonical_address).as_ref() == present
    }

    /// Returns whether state with these `members` and this `network` belongs to the cluster.
    pub(super) fn includes(&self, members: &Configuration, network: Option<&str>) -> bool {
        self.backups.iter().any(|entry| {
            !are_different_networks(entry.network().or(self.network), network)
                && entry.configuration().is_some_and(|own| {
                    let servers = own.servers.clone();
                    have_common_member(&Configuration { servers }, members)
                })
        })
    }

    /// Returns whether this cluster provably has later state than `other`.
    pub(super) fn is_later_than(&self, other: &Cluster<'_>) -> bool {
        let own = self.most_advanced.advancement(None);
        let others = other.most_advanced.advancement(None);
        if own.has_later_head_than(others) {
            return true;
        }
        let head_hash = self.most_advanced.head_hash();
        if others.has_later_head_than(own) || head_hash != other.most_advanced.head_hash() {
            return false;
        }
        let is_renamed = head_hash.is_some()
            && self.id.by_members == other.id.by_members
            && self.id.by_network < other.id.by_network;
        // The recovery that moves a cluster raises its term.
        own.last.term > others.last.term || (own.last.term == others.last.term && is_renamed)
    }
}

/// Returns the members according to the backups at `paths`, or `None` if one of them cannot be
/// opened, or if none has a configuration.
pub(crate) fn latest_members(paths: &[impl AsRef<Path>]) -> Option<Configuration> {
    let mut entries = Vec::new();
    for path in paths {
        entries.push(CatalogEntry::open(path.as_ref())?);
    }
    let (source, _) = find_leading_server(&Vec::from_iter(&entries))?;
    let servers = source.configuration()?.servers.clone();
    Some(Configuration { servers })
}

/// Returns the most advanced server in the latest backups of all servers, and its backup. `backups`
/// are sorted newest first. A corrupt manifest counts only if there is no other.
fn find_leading_server<'a>(
    backups: &[&'a CatalogEntry],
) -> Option<(&'a CatalogEntry, &'a NodeEntry)> {
    let mut trusted = backups.to_vec();
    trusted.retain(|entry| entry.manifest_status == ManifestStatus::Intact);
    if trusted.is_empty() {
        trusted = backups.to_vec();
    }

    let mut seen = HashSet::new();
    let mut latest_states = Vec::new();
    for entry in trusted {
        for server in &entry.servers {
            if server.info.configuration.is_some()
                && seen.insert((&server.id, server.own_address()))
            {
                latest_states.push((entry, server));
            }
        }
    }
    most_advanced(latest_states, |(entry, server)| {
        entry.advancement_of(server)
    })
}

/// Assigns backups to one cluster if they have common members, and are of the same network.
pub(super) fn assign_clusters(entries: &mut [CatalogEntry]) {
    for (by_members, positions) in group_by_members(entries) {
        let backups = Vec::from_iter(positions.iter().map(|&position| &entries[position]));
        for (by_network, position) in number_networks(&backups).into_iter().zip(positions) {
            entries[position].cluster = Some(ClusterId {
                by_members,
                by_network,
            });
        }
    }
}

/// Groups the positions of backups whose configurations have a common member, either directly or
/// through other backups. A cluster thus keeps its identity while its members are replaced.
fn group_by_members(entries: &[CatalogEntry]) -> Vec<(usize, Vec<usize>)> {
    let mut distinct: Vec<(Configuration, usize)> = Vec::new();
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
        let related: BTreeSet<usize> = distinct
            .iter()
            .filter(|(known, _)| have_common_member(known, &configuration))
            .map(|(_, cluster)| *cluster)
            .collect();
        let merged = distinct.len();
        for (_, cluster) in &mut distinct {
            if related.contains(cluster) {
                *cluster = merged;
            }
        }
        distinct.push((configuration, merged));
    }

    group_by_key(entries.iter().enumerate().filter_map(|(position, entry)| {
        let members = &entry.configuration()?.servers;
        let (_, group) = distinct
            .iter()
            .find(|(known, _)| known.servers == *members)?;
        Some((*group, position))
    }))
}
