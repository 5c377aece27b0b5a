//! The right answers about a directory of backups.
//!
//! The model reads no file. It knows in which order the cluster wrote its disks, to which cluster and
//! chain each one belongs, and which host made each backup. The program must infer all that.

use std::collections::{BTreeMap, BTreeSet};

use super::answers::{MAX_AGE_HOURS, Members};
use super::site::{Disk, Upload, Uploads, addresses};

/// The truth about the backups of one cluster.
pub(super) struct ClusterModel<'a> {
    pub(super) members: Members,
    /// The backups, oldest first by their dates.
    pub(super) backups: Vec<&'a Upload>,
    /// The disk that the cluster wrote last, among those in any backup.
    pub(super) newest: &'a Disk,
}

/// Returns the clusters, with the one that has the latest state last.
pub(super) fn find_clusters(uploads: &Uploads) -> Vec<ClusterModel<'_>> {
    let mut by_name: BTreeMap<&str, Vec<&Upload>> = BTreeMap::new();
    for backup in &uploads.backups {
        let backups = by_name.entry(backup.disks[0].cluster).or_default();
        backups.push(backup);
    }
    let mut clusters: Vec<_> = by_name.into_values().map(ClusterModel::new).collect();
    // The blocks of the other chain are a few seconds later than those of the same hour.
    clusters.sort_by_key(|cluster| {
        let newest = cluster.newest;
        (newest.head.hour, newest.cluster == "other", newest.version)
    });
    clusters
}

impl<'a> ClusterModel<'a> {
    fn new(mut backups: Vec<&'a Upload>) -> ClusterModel<'a> {
        backups.sort_by_key(|backup| backup.date);
        let disks = backups.iter().flat_map(|backup| &backup.disks);
        let newest = disks.max_by_key(|disk| disk.version).unwrap();

        let mut cluster = ClusterModel {
            members: Members::new(),
            backups,
            newest,
        };
        let disks = cluster.backups.iter().flat_map(|backup| &backup.disks);
        let hosts: BTreeSet<&str> = disks.map(|disk| disk.address.as_str()).collect();
        let latest_disks = hosts
            .iter()
            .map(|host| find_latest(cluster.backups_of_host(host)).unwrap().1);
        let leading = latest_disks.max_by_key(|disk| disk.version).unwrap();
        cluster.members = addresses(&leading.members);
        cluster
    }

    /// Returns the backups from the host at `address`, oldest first.
    fn backups_of_host(&self, address: &str) -> Vec<(&'a Upload, &'a Disk)> {
        let mut found = Vec::new();
        for &backup in &self.backups {
            let disks = backup.disks.iter().filter(|disk| disk.address == address);
            found.extend(disks.map(|disk| (backup, disk)));
        }
        found
    }

    /// Returns the addresses whose backups count for the member `id`: its own, or its former ones if
    /// it has no backup from there yet.
    fn hosts_of(&self, id: &str) -> BTreeSet<&'a str> {
        let disks = self.backups.iter().flat_map(|backup| &backup.disks);
        let mut hosts: BTreeSet<&str> = disks
            .filter(|disk| disk.id == id)
            .map(|disk| disk.address.as_str())
            .collect();
        if hosts.contains(self.members[id].as_str()) {
            hosts.retain(|host| *host == self.members[id]);
        }
        hosts
    }

    /// Returns the latest backup of each member that has one, with the member's disk in it. A backup
    /// of all servers is read as a whole, so it also supplies a member at its former address.
    pub(super) fn latest_of_members(&self) -> Vec<(&'a Upload, &'a Disk)> {
        let mut found = Vec::new();
        for id in self.members.keys() {
            let hosts = self.hosts_of(id);
            let mut backups = Vec::new();
            for &backup in &self.backups {
                let own = backup.disks.iter().find(|disk| {
                    disk.id == *id && (backup.disks.len() > 1 || hosts.contains(&*disk.address))
                });
                backups.extend(own.map(|disk| (backup, disk)));
            }
            found.extend(find_latest(backups));
        }
        found
    }

    /// Returns the ids of the members that fail `--max-age`. `counts_head` says whether the age of the
    /// unsafe head counts.
    pub(super) fn overdue_ids(&self, counts_head: bool) -> Vec<String> {
        let mut overdue = Vec::new();
        for id in self.members.keys() {
            let hosts = self.hosts_of(id);
            let backups = hosts.iter().flat_map(|host| self.backups_of_host(host));
            let latest = backups
                .filter(|(backup, _)| backup.date <= 0)
                .max_by_key(|(backup, _)| backup.date);
            let is_recent = latest.is_some_and(|(backup, disk)| {
                let is_head_old = disk.head.is_readable && disk.head.hour <= -MAX_AGE_HOURS;
                backup.date > -MAX_AGE_HOURS && !(counts_head && is_head_old)
            });
            if !hosts.is_empty() && !is_recent {
                overdue.push(id.clone());
            }
        }
        overdue
    }
}

/// Returns the latest of a server's `backups`, which are sorted by date. One from the future counts
/// only if it has newer state.
fn find_latest<'a>(backups: Vec<(&'a Upload, &'a Disk)>) -> Option<(&'a Upload, &'a Disk)> {
    let mut latest: Option<(&Upload, &Disk)> = None;
    for (backup, disk) in backups {
        if backup.date <= 0 || latest.is_none_or(|(_, known)| disk.version > known.version) {
            latest = Some((backup, disk));
        }
    }
    latest
}

/// Returns the newest version in a valid backup, for each host and chain.
pub(super) fn newest_valid_versions<'a>(
    backups: impl IntoIterator<Item = &'a Upload>,
) -> BTreeMap<(&'a str, u64), usize> {
    let mut versions = BTreeMap::new();
    for backup in backups.into_iter().filter(|backup| !backup.is_corrupt) {
        for disk in &backup.disks {
            let newest = versions.entry((disk.address.as_str(), disk.head.chain));
            let newest: &mut usize = newest.or_default();
            *newest = disk.version.max(*newest);
        }
    }
    versions
}
