//! Finds the servers whose latest backup is too old, for `backups verify --max-age`.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use super::catalog::Catalog;
use super::catalog_entry::{CatalogEntry, ManifestStatus};
use crate::report::lossy_path;

/// A server, or a whole directory, that has no recent backup.
#[derive(Debug, Serialize)]
pub(crate) struct OverdueBackup {
    #[serde(serialize_with = "lossy_path")]
    pub(crate) directory: PathBuf,
    /// The id of the server, or `None` if no member has a backup that counts.
    pub(crate) server: Option<String>,
    /// The time of the latest backup that counts, if there is one.
    pub(crate) latest: Option<Timestamp>,
}

/// Returns the servers whose latest backup in `catalog` is older than `max_age` at the time `now`.
///
/// This covers the members that have any backup in the directory, because each host may have a
/// directory of its own, and a removed server gets no more backups.
pub(crate) fn find_overdue(
    catalog: &Catalog,
    max_age: Duration,
    now: Timestamp,
) -> Vec<OverdueBackup> {
    let latest = catalog
        .entries
        .iter()
        .rfind(|entry| entry.configuration().is_some() && is_evidence_of_job(entry, None));
    let Some(latest) = latest else {
        return vec![OverdueBackup {
            directory: catalog.directory.clone(),
            server: None,
            latest: None,
        }];
    };

    let cluster = latest.cluster;
    let oldest_allowed = now.checked_sub(max_age).unwrap_or(Timestamp::MIN);
    let mut backups_by_member = Vec::new();
    for id in current_member_ids(catalog, latest) {
        let mut backups: Vec<_> = catalog.entries.iter().collect();
        backups.retain(|entry| entry.server(id).is_some());
        if !backups.is_empty() {
            backups_by_member.push((Some(id), backups));
        }
    }
    // If only removed servers have backups here, the age of the directory as a whole decides.
    if backups_by_member.is_empty() {
        backups_by_member.push((None, catalog.entries.iter().collect()));
    }

    let mut overdue = Vec::new();
    for (id, backups) in backups_by_member {
        // The timer of a retired host must not hide that its successor has stopped.
        let latest = backups
            .into_iter()
            .filter(|entry| is_evidence_of_job(entry, id))
            .max_by_key(|entry| (entry.cluster == cluster, entry.info.created))
            .and_then(|entry| entry.info.created);
        if latest.is_none_or(|latest| latest < oldest_allowed) {
            overdue.push(OverdueBackup {
                directory: catalog.directory.clone(),
                server: id.map(str::to_owned),
                latest,
            });
        }
    }
    overdue
}

/// Returns the ids of the members in `latest`, and in the most advanced backup of its cluster.
///
/// The latest backup may be that of a server which has missed a change of members. Only the latest
/// backup of each server is compared, because an earlier one may be from before a rollback.
fn current_member_ids<'a>(catalog: &'a Catalog, latest: &'a CatalogEntry) -> BTreeSet<&'a str> {
    let mut most_advanced = latest;
    let mut seen_ids = BTreeSet::new();
    for entry in catalog.entries.iter().rev() {
        if entry.cluster != latest.cluster || !is_evidence_of_job(entry, None) {
            continue;
        }
        let seen_count = seen_ids.len();
        seen_ids.extend(entry.servers.iter().map(|server| &server.id));
        if seen_ids.len() > seen_count && entry.advancement(None) > most_advanced.advancement(None)
        {
            most_advanced = entry;
        }
    }
    latest
        .member_ids()
        .chain(most_advanced.member_ids())
        .collect()
}

/// Returns whether `entry` has a reliable date, and state of any server or of `only_server`.
fn is_evidence_of_job(entry: &CatalogEntry, only_server: Option<&str>) -> bool {
    entry.manifest == ManifestStatus::Intact
        && !entry.is_from_future
        && !entry.is_empty(only_server)
}
