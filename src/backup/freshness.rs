//! The latest backup of each member, from which both the metrics and `--max-age` are computed.
//!
//! All clusters in the directory count, because nothing shows whether one has been retired or has
//! lost its backup job. Only the members that have any backup count, because each host may have a
//! directory of its own.
//!
//! Backups that are empty or dated in the future do not count. If two chains have the same ids and
//! addresses and no names that differ, a recent backup of either one counts, because a stopped job
//! looks like the reset of a devnet.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use super::catalog::Catalog;
use super::catalog_entry::{CatalogEntry, ClusterId, ManifestStatus};
use super::clusters::Cluster;
use crate::report::lossy_path;

/// A member of a cluster that has backups in a directory.
#[derive(Debug)]
pub(crate) struct BackedUpMember<'a> {
    pub(crate) id: &'a str,
    /// The latest backup that counts. Those that are empty or have no reliable date do not, because
    /// they would hide that no useful backups are being created.
    pub(crate) latest: Option<DatedBackup<'a>>,
    /// The label of the cluster, if another one has a later backup of a server with the same id.
    pub(crate) other_cluster: Option<String>,
    cluster: ClusterId,
}

/// The backup of one server, with its date and the time of its content.
#[derive(Debug, Clone, Copy)]
pub(crate) struct DatedBackup<'a> {
    entry: &'a CatalogEntry,
    pub(crate) created: Timestamp,
    /// The Unix time of the server's unsafe head, if the manifest records it.
    pub(crate) head_timestamp: Option<u64>,
}

/// The limit of `--max-age`.
#[derive(Debug, Clone, Copy)]
pub(crate) struct AgeLimit {
    pub(crate) max_age: Duration,
    /// Whether the unsafe head may be older, as on a cluster that produces no blocks on purpose.
    pub(crate) allows_standby: bool,
}

/// A server, or a whole directory, that has no recent backup.
#[derive(Debug, Serialize)]
pub(crate) struct OverdueBackup {
    #[serde(serialize_with = "lossy_path")]
    pub(crate) directory: PathBuf,
    /// The id of the server, or `None` if no backup is known to be of a member.
    pub(crate) server: Option<String>,
    /// The name of the server's network, if its backups record one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) network: Option<String>,
    pub(crate) cause: OverdueCause,
    /// The name of the latest backup that counts, if there is one.
    pub(crate) backup: Option<String>,
    /// The date of that backup.
    pub(crate) latest: Option<Timestamp>,
    /// The time of the server's unsafe head in that backup.
    pub(crate) head_time: Option<Timestamp>,
    /// The names of the backups that seem to come from retired hosts: those of the server's whole
    /// cluster if that has been overtaken by another, or else later ones from a former address.
    pub(crate) retired: Vec<String>,
}

/// The reason why a server has no recent backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum OverdueCause {
    NoBackup,
    /// The date of the latest backup is too old, so the job has stopped.
    OldBackup,
    /// The job runs, but copies state whose unsafe head is too old.
    OldContent,
}

impl Catalog {
    /// Returns the members of all clusters that have any backup, those with the latest one first.
    pub(crate) fn backed_up_members(&self) -> Vec<BackedUpMember<'_>> {
        let mut members = Vec::new();
        for cluster in self.clusters() {
            members.extend(self.backed_up_members_of(&cluster));
        }
        members.sort_by_key(|member| Reverse(member.latest.map(|latest| latest.created)));
        let mut seen_ids = HashSet::new();
        for member in &mut members {
            if seen_ids.insert(member.id) {
                member.other_cluster = None;
            }
        }
        members
    }

    fn backed_up_members_of<'a>(&'a self, cluster: &Cluster<'a>) -> Vec<BackedUpMember<'a>> {
        let mut latest_by_id: HashMap<&str, Option<DatedBackup<'a>>> = HashMap::new();
        for entry in self.entries.iter().rev() {
            // An empty backup does not show its cluster.
            if entry.cluster != Some(cluster.id) && !entry.is_empty(None) {
                continue;
            }
            for server in &entry.servers {
                let latest = latest_by_id.entry(&server.id).or_default();
                if latest.is_none() && !cluster.is_retired(server) {
                    *latest = DatedBackup::new(entry, &server.id);
                }
            }
        }
        let members = cluster.members.iter().filter_map(|member| {
            Some(BackedUpMember {
                id: &member.id,
                latest: *latest_by_id.get(member.id.as_str())?,
                other_cluster: Some(cluster.label.clone()),
                cluster: cluster.id,
            })
        });
        members.collect()
    }

    /// Returns the members whose latest backup exceeds `limit` at the time `now`.
    pub(crate) fn find_overdue(&self, limit: AgeLimit, now: Timestamp) -> Vec<OverdueBackup> {
        let members = self.backed_up_members();
        if members.is_empty() {
            return vec![self.overdue_backup(None, OverdueCause::NoBackup)];
        }

        let clusters = self.clusters();
        let mut overdue = Vec::new();
        for cluster in &clusters {
            let mut own_members: Vec<_> = members.iter().collect();
            own_members.retain(|member| member.cluster == cluster.id);
            own_members.sort_by_key(|member| member.id);
            let is_overtaken = clusters.iter().any(|other| other.is_later_than(cluster))
                && own_members
                    .iter()
                    .all(|member| limit.check(member, now).is_some());

            for member in own_members {
                let Some(cause) = limit.check(member, now) else {
                    continue;
                };
                let mut retired = cluster.backups.clone();
                retired.retain(|entry| is_overtaken || is_of_predecessor(entry, member, cluster));
                overdue.push(OverdueBackup {
                    network: cluster.network.map(str::to_owned),
                    retired: retired
                        .iter()
                        .map(|entry| entry.info.name.clone())
                        .collect(),
                    ..self.overdue_backup(Some(member), cause)
                });
            }
        }
        overdue
    }

    fn overdue_backup(
        &self,
        member: Option<&BackedUpMember<'_>>,
        cause: OverdueCause,
    ) -> OverdueBackup {
        let latest = member.and_then(|member| member.latest);
        OverdueBackup {
            directory: self.directory.clone(),
            server: member.map(|member| member.id.to_owned()),
            network: None,
            cause,
            backup: latest.map(|latest| latest.entry.info.name.clone()),
            latest: latest.map(|latest| latest.created),
            head_time: latest.and_then(DatedBackup::head_time),
            retired: Vec::new(),
        }
    }
}

/// Returns whether a retired host with the id of `member` has made `entry` after the member's own
/// latest backup. Such a backup makes it look as if the member's job still ran.
fn is_of_predecessor(
    entry: &CatalogEntry,
    member: &BackedUpMember<'_>,
    cluster: &Cluster<'_>,
) -> bool {
    entry.info.created > member.latest.map(|latest| latest.created)
        && entry.server(member.id).is_some()
        && cluster.is_retired_backup(entry)
}

impl<'a> DatedBackup<'a> {
    /// Returns `None` unless `entry` has a reliable date, and state of the server `id`.
    fn new(entry: &'a CatalogEntry, id: &str) -> Option<DatedBackup<'a>> {
        if entry.manifest_status != ManifestStatus::Intact
            || entry.is_from_future
            || entry.empty_ids.contains(id)
        {
            return None;
        }
        Some(DatedBackup {
            entry,
            created: entry.info.created?,
            head_timestamp: entry.head_timestamps.get(id).copied(),
        })
    }

    fn head_time(self) -> Option<Timestamp> {
        Timestamp::from_second(self.head_timestamp?.try_into().ok()?).ok()
    }
}

impl AgeLimit {
    /// Returns why `member` has no recent backup, or `None` if it has one. The alerts in
    /// deploy/prometheus/alerts.yml apply the same rule to the metrics.
    fn check(self, member: &BackedUpMember<'_>, now: Timestamp) -> Option<OverdueCause> {
        let Some(latest) = member.latest else {
            return Some(OverdueCause::NoBackup);
        };
        let oldest_allowed = now.checked_sub(self.max_age).unwrap_or(Timestamp::MIN);
        if latest.created < oldest_allowed {
            return Some(OverdueCause::OldBackup);
        }
        if !self.allows_standby && latest.head_time().is_some_and(|time| time < oldest_allowed) {
            return Some(OverdueCause::OldContent);
        }
        None
    }
}
