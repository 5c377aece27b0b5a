//! The retention policy of `backups prune`, which removes old backups but keeps the last valid one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use super::condition::{Condition, Grade};
use super::error::Error;
use super::listing::creation_time;
use super::manifest::{Manifest, NodeEntry};
use super::names::names_in;
use super::open::Backup;
use crate::durable::{self, AtomicCreate, LOCK_TIMEOUT, utc_now};

/// The maximum difference between the clocks of the hosts that create and prune backups.
const MAX_CLOCK_SKEW: Duration = Duration::from_secs(300);

/// The actions that [`prune`] took in a directory, or would take in a dry run. All fields hold
/// names.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[non_exhaustive]
pub struct PruneReport {
    /// The removed backups, oldest first for each set of servers.
    pub removed: Vec<String>,
    /// The kept backups, oldest first for each set of servers.
    pub kept: Vec<String>,
    /// The backups that are kept beyond the limit, because every newer backup of their servers is
    /// in worse condition.
    pub last_sound: Vec<String>,
    /// The backups that are kept beyond the limit, because Raft cannot start from any backup of
    /// their servers.
    pub none_sound: Vec<String>,
    /// The kept backups of each set of servers in which no backup passes verification. A set that
    /// does not exceed the limit is not verified.
    pub none_valid: Vec<String>,
    /// The backups that a wrong clock dated in the future. They are kept but not counted, because
    /// they would otherwise displace the backups that really are the newest.
    pub from_the_future: Vec<String>,
    /// The entries that were not touched, because they have no valid manifest of this tool.
    pub left: Vec<String>,
    /// The removed staging directories of processes that were killed.
    pub cleaned: Vec<String>,
}

impl PruneReport {
    /// Adds a backup to the lists that apply to it. `best_grade` is the best grade among the
    /// backups of its servers.
    fn record(&mut self, name: String, verdict: Retention, best_grade: Grade) {
        match verdict {
            Retention::Remove => {
                self.removed.push(name);
                return;
            }
            Retention::KeepWithinLimit => {}
            Retention::KeepBetterThanNewer => self.last_sound.push(name.clone()),
            Retention::KeepBecauseAllUnusable => self.none_sound.push(name.clone()),
        }
        if best_grade != Grade::Valid {
            self.none_valid.push(name.clone());
        }
        self.kept.push(name);
    }
}

/// The decision of the retention policy about one backup.
#[derive(Debug, Clone, Copy)]
enum Retention {
    Remove,
    /// The backup is one of the newest `keep`.
    KeepWithinLimit,
    /// The backup is in better condition than every newer one. That preserves the newest backup
    /// that passes verification, and the one that `restore` chooses.
    KeepBetterThanNewer,
    /// Raft cannot start from any backup of these servers, so any of them may be needed for
    /// salvage.
    KeepBecauseAllUnusable,
}

/// The result of verifying the backups of one set of servers.
struct Ranking {
    best_grade: Grade,
    /// The positions of the usable backups that are in better condition than every newer one.
    better_than_newer: Vec<usize>,
}

impl Ranking {
    /// Verifies backups from newest to oldest, until one is valid. `names` is sorted oldest first.
    fn verify(directory: &Path, names: &[String]) -> Result<Ranking, Error> {
        let mut best_grade = Grade::Unusable;
        let mut better_than_newer = Vec::new();
        for (position, name) in names.iter().enumerate().rev() {
            let grade = Condition::check(&directory.join(name))?.grade;
            if grade > best_grade {
                best_grade = grade;
                better_than_newer.push(position);
            }
            if best_grade == Grade::Valid {
                break;
            }
        }
        Ok(Ranking {
            best_grade,
            better_than_newer,
        })
    }

    /// Decides about the backup at `position`. The oldest `excess_count` backups exceed the limit.
    fn decide(&self, position: usize, excess_count: usize) -> Retention {
        if position >= excess_count {
            Retention::KeepWithinLimit
        } else if self.best_grade == Grade::Unusable {
            Retention::KeepBecauseAllUnusable
        } else if self.better_than_newer.contains(&position) {
            Retention::KeepBetterThanNewer
        } else {
            Retention::Remove
        }
    }
}

/// The id and the address of a server. Ids alone do not distinguish two clusters.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ServerIdentity {
    id: String,
    address: Option<String>,
}

/// The servers in a backup.
type ServerSet = BTreeSet<ServerIdentity>;

/// A backup to which the retention policy applies.
struct PruneCandidate {
    name: String,
    created: Timestamp,
    servers: ServerSet,
}

/// Removes all but the newest `keep` backups of each set of servers, but never the newest one of a
/// set that passes [`verify`](super::verify). With `dry_run`, only reports what would be removed.
///
/// # Errors
/// Fails without removing anything if a backup cannot be read because of an I/O error. A corrupt
/// backup is not an error.
pub fn prune(directory: &Path, keep: usize, dry_run: bool) -> Result<PruneReport, Error> {
    let _lock = if dry_run {
        None
    } else {
        Some(durable::lock_exclusive(directory, LOCK_TIMEOUT)?)
    };

    let mut report = PruneReport::default();
    for names in group_by_servers(directory, &mut report)?.into_values() {
        plan_retention(directory, names, keep, &mut report)?;
    }
    report.kept.extend_from_slice(&report.from_the_future);

    if dry_run {
        report.cleaned = AtomicCreate::list_abandoned(directory)?;
        return Ok(report);
    }
    report.cleaned = AtomicCreate::remove_abandoned(directory)?;
    for name in &report.removed {
        AtomicCreate::remove_published(directory, name)?;
    }
    Ok(report)
}

/// Returns the names of the backups of each set of servers, oldest first. The backups that are
/// exempt from retention are added to `report` instead.
fn group_by_servers(
    directory: &Path,
    report: &mut PruneReport,
) -> Result<BTreeMap<ServerSet, Vec<String>>, Error> {
    let latest_plausible = utc_now()
        .saturating_add(MAX_CLOCK_SKEW)
        .unwrap_or(Timestamp::MAX);
    let mut candidates = Vec::new();
    for name in names_in(directory)? {
        match Backup::open(&directory.join(&name)) {
            Ok(backup) if !backup.has_checksums() => report.left.push(name),
            Ok(backup) => {
                let created = creation_time(&name, &backup);
                if created > latest_plausible {
                    report.from_the_future.push(name);
                } else {
                    candidates.push(PruneCandidate {
                        name,
                        created,
                        servers: server_set(backup.manifest()),
                    });
                }
            }
            Err(error) if error.is_corruption() => report.left.push(name),
            Err(error) => return Err(error),
        }
    }

    // The sort is stable, so backups with the same time stay in the order of their names.
    candidates.sort_by_key(|candidate| candidate.created);
    let mut groups: BTreeMap<ServerSet, Vec<String>> = BTreeMap::new();
    for candidate in candidates {
        groups
            .entry(candidate.servers)
            .or_default()
            .push(candidate.name);
    }
    Ok(groups)
}

fn server_set(manifest: &Manifest) -> ServerSet {
    manifest
        .nodes
        .iter()
        .map(|node| ServerIdentity {
            id: node.id.clone(),
            address: own_address(node),
        })
        .collect()
}

/// Returns the address that a server has in its own latest configuration.
fn own_address(node: &NodeEntry) -> Option<String> {
    let members = &node.info.configuration.as_ref()?.servers;
    let member = members.iter().find(|member| member.id == node.id)?;
    Some(member.address.clone())
}

/// Adds the decision about each backup of one set of servers to `report`, and removes nothing.
/// `names` is sorted oldest first.
fn plan_retention(
    directory: &Path,
    names: Vec<String>,
    keep: usize,
    report: &mut PruneReport,
) -> Result<(), Error> {
    let excess_count = names.len().saturating_sub(keep);
    if excess_count == 0 {
        report.kept.extend(names);
        return Ok(());
    }

    let ranking = Ranking::verify(directory, &names)?;
    for (position, name) in names.into_iter().enumerate() {
        report.record(
            name,
            ranking.decide(position, excess_count),
            ranking.best_grade,
        );
    }
    Ok(())
}
