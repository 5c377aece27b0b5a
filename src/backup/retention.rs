//! The retention policy of `backups prune`, which removes old backups but keeps the last valid one
//! and the most advanced one.
//!
//! A server with the same id and another address can belong to another cluster, so the two
//! exceptions apply to each address separately. The backups of a later address count toward the
//! limit of a former one. Addresses whose backups alternate are all in use, and each has its own
//! limit: the timer of a retired host must not displace the backups of its successor.
//!
//! Servers with the same ids and addresses can still belong to several chains. Their backups share
//! the number to keep, so that the backups from before the reset of a devnet expire, but the most
//! advanced one of each chain is kept. Each chain has its own period to keep. Networks with different
//! names have their own limits. The most advanced backup of each name is kept even if the hosts of one
//! cluster disagree about it. A backup without a name counts for the name of the latest one.
//!
//! With a limit of one, pruning can leave one backup of each address, so the backups no longer
//! alternate. The next run then reports the older backup's address as a former address, unless that
//! address has a new backup. The older backup is still kept.
//!
//! If only the retired host keeps producing backups, the new address can be mistaken for a former
//! one, and its older backups are then deleted.
//!
//! A backup is also kept if its verification result is better than that of all newer backups. That
//! keeps the latest backup without blocks that are newer than this tool. One run waits for another,
//! but on NFS only for one on the same host.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use super::NO_PROGRESS;
use super::catalog::Catalog;
use super::catalog_entry::{CatalogEntry, ManifestStatus, was_removed};
use super::chain::{ChainPosition, group_by_chain};
use super::condition::Grade;
use super::error::Error;
use super::names::Naming;
use super::subdirectories::refuse_backup_subdirs;
use crate::durable::{self, AtomicCreate};
use crate::report::{Progress, group_by_key, with_sources};
use crate::state::origin::BACKUP_NAME_PREFIX;

/// The default time to wait for another process, which holds the lock while it verifies backups.
const PRUNE_LOCK_TIMEOUT: Duration = Duration::from_mins(10);
/// The maximum number of attempts to decide about backups that another process is removing.
const MAX_ATTEMPTS: u32 = 10;

/// The options of [`prune`]. A number converts into options that keep that many backups.
#[derive(Clone, Copy)]
#[non_exhaustive]
pub struct PruneOptions<'a> {
    /// The number of backups to keep for each set of servers.
    pub keep: usize,
    /// Also keeps each backup that is at most this much older than the latest one of its servers on
    /// the same chain.
    pub keep_within: Option<Duration>,
    /// The time to wait for another process that is pruning. The default is 10 minutes.
    pub lock_timeout: Duration,
    /// The receiver of the progress. By default, none is reported.
    pub progress: &'a dyn Progress,
}

impl From<usize> for PruneOptions<'_> {
    fn from(keep: usize) -> Self {
        PruneOptions {
            keep,
            keep_within: None,
            lock_timeout: PRUNE_LOCK_TIMEOUT,
            progress: NO_PROGRESS,
        }
    }
}

impl fmt::Debug for PruneOptions<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PruneOptions")
            .field("keep", &self.keep)
            .field("keep_within", &self.keep_within)
            .field("lock_timeout", &self.lock_timeout)
            .finish_non_exhaustive()
    }
}

/// The actions that [`prune`] took in a directory, or would take in a dry run. Backups are given
/// by their names.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[non_exhaustive]
pub struct PruneReport {
    /// The removed backups, oldest first for each set of servers.
    pub removed: Vec<String>,
    /// The backups that should have been removed but could not be, each with the reason. A backup
    /// that an earlier run has partly deleted has a hidden name.
    pub not_removed: BTreeMap<String, String>,
    /// The kept backups, oldest first for each set of servers.
    pub kept: Vec<String>,
    /// The backups that are kept beyond the limit, because every newer backup of their servers is
    /// in worse condition.
    pub last_sound: Vec<String>,
    /// The backups that are kept beyond the limit, because a server is more advanced in them than
    /// in its newer backups.
    pub most_advanced: Vec<String>,
    /// The backups that are kept beyond the limit, because a server has another address in them than
    /// in the newer backups. They may belong to another cluster.
    pub former_address: Vec<String>,
    /// The backups that are kept beyond the limit, because no other kept backup of a server is of
    /// the same chain.
    pub other_chain: Vec<String>,
    /// The backups that are kept beyond the limit, because Raft cannot start from any backup of
    /// their servers.
    pub none_sound: Vec<String>,
    /// The kept backups of each set of servers in which no backup passes verification. A set that
    /// does not exceed the limit is not verified.
    pub none_valid: Vec<String>,
    /// The backups that a wrong clock dated in the future. They are kept but not counted, because
    /// they would otherwise displace the backups that really are the newest.
    pub from_the_future: Vec<String>,
    /// The entries that were not touched, because they are symbolic links or have no valid
    /// manifest of this tool.
    pub left: Vec<String>,
    /// The removed staging directories of processes that were killed.
    pub cleaned: Vec<String>,
}

impl PruneReport {
    /// Adds a backup to the lists that apply to it.
    fn record(&mut self, decision: &Decision<'_>) {
        let name = decision.entry.info.name.clone();
        match decision.retention {
            Retention::Remove => {
                self.removed.push(name);
                return;
            }
            Retention::KeepWithinLimit => {}
            Retention::KeepFormerAddress => self.former_address.push(name.clone()),
            Retention::KeepFromFuture => self.from_the_future.push(name.clone()),
            Retention::KeepMostAdvanced => self.most_advanced.push(name.clone()),
            Retention::KeepLastOfChain => self.other_chain.push(name.clone()),
            Retention::KeepBetterThanNewer => self.last_sound.push(name.clone()),
            Retention::KeepBecauseAllUnusable => self.none_sound.push(name.clone()),
        }
        if decision.lacks_valid_backup {
            self.none_valid.push(name.clone());
        }
        self.kept.push(name);
    }
}

/// The decision of the retention policy about one backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Retention {
    Remove,
    /// The backup is one of the newest `keep`, or lies within `keep_within`.
    KeepWithinLimit,
    /// The backup is in better condition than every newer one. That preserves the newest backup
    /// that passes verification, the newest fully verified one, and the one that `restore` chooses.
    KeepBetterThanNewer,
    /// Like [`Retention::KeepBetterThanNewer`], among the backups with a former address.
    KeepFormerAddress,
    /// Raft cannot start from any backup of these servers, so any of them may be needed for
    /// salvage.
    KeepBecauseAllUnusable,
    /// The backup is the most advanced one of a server.
    KeepMostAdvanced,
    /// All other backups of a server on this chain are removed.
    KeepLastOfChain,
    /// The age of the backup is unknown.
    KeepFromFuture,
}

/// Whether the servers in a series of backups still have the same addresses. The addresses are
/// former ones if a series with other addresses began after this series ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Addresses {
    Current,
    Former,
}

/// A backup, and what happens to it.
struct Decision<'a> {
    entry: &'a CatalogEntry,
    retention: Retention,
    /// Whether all backups of the same servers fail verification.
    lacks_valid_backup: bool,
}

/// The id and the address of a server. Ids alone do not distinguish two clusters.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ServerIdentity {
    id: String,
    address: Option<String>,
}

/// The servers in a backup.
type ServerSet = BTreeSet<ServerIdentity>;

/// Removes the backups that neither [`PruneOptions::keep`] nor [`PruneOptions::keep_within`] keeps,
/// but never the newest one of a set of servers that passes [`verify`](super::verify), nor the most
/// advanced valid backup of any server on any chain. Both exceptions apply to each address that a
/// server has had. With `dry_run`, only reports what would be removed.
///
/// # Errors
/// Fails without removing anything if a backup cannot be read because of an I/O error. A corrupt
/// backup is not an error. If a backup cannot be removed, the others are still removed, and the
/// error is [`Error::NotRemoved`]. Fails with [`Error::InSubdirectories`] if the latest backups are in
/// directories below `directory`.
pub fn prune<'a>(
    directory: &Path,
    options: impl Into<PruneOptions<'a>>,
    dry_run: bool,
) -> Result<PruneReport, Error> {
    refuse_backup_subdirs(directory)?;
    let options = options.into();
    let progress = options.progress;
    let _lock = if dry_run {
        None
    } else {
        progress.begin_phase("waiting for another process that is pruning");
        Some(durable::lock_exclusive(directory, options.lock_timeout)?)
    };

    progress.begin_phase("verifying and pruning");
    let mut report = plan_until_unchanged(directory, &options)?;
    if dry_run {
        let mut cleaned = BTreeSet::from_iter(AtomicCreate::list_abandoned(directory)?);
        cleaned.extend(AtomicCreate::list_remainders(
            directory,
            BACKUP_NAME_PREFIX,
        )?);
        report.cleaned = Vec::from_iter(cleaned);
        return Ok(report);
    }
    report.cleaned = AtomicCreate::remove_abandoned(directory)?;
    // No listing shows a partly deleted backup, so every run reports one that it cannot remove.
    for name in AtomicCreate::list_remainders(directory, BACKUP_NAME_PREFIX)? {
        match AtomicCreate::remove_remainder(directory, &name) {
            Ok(()) => report.cleaned.push(name),
            Err(error) => {
                report.not_removed.insert(name, with_sources(&error));
            }
        }
    }
    report.cleaned.sort();
    for name in std::mem::take(&mut report.removed) {
        match remove_backup(directory, &name) {
            Ok(()) => report.removed.push(name),
            Err(error) => {
                report.not_removed.insert(name, with_sources(&error));
            }
        }
    }
    if !report.not_removed.is_empty() {
        return Err(Error::NotRemoved {
            report: Box::new(report),
        });
    }
    Ok(report)
}

fn remove_backup(directory: &Path, name: &str) -> Result<(), durable::Error> {
    match AtomicCreate::remove_published(directory, name) {
        // Another host has removed the same backup.
        Err(durable::Error::Io(error))
            if error.is_not_found() && was_removed(&directory.join(name)) =>
        {
            Ok(())
        }
        result => result,
    }
}

/// Decides about the backups in `directory`, and starts again if one disappears meanwhile.
///
/// Another process can be pruning too, because a dry run takes no lock, and NFS does not pass the
/// lock of a directory to other hosts. A backup that it removes looks corrupt or unreadable.
/// The last attempt counts in any case, because such a backup is never taken for a valid one.
fn plan_until_unchanged(
    directory: &Path,
    options: &PruneOptions<'_>,
) -> Result<PruneReport, Error> {
    let mut attempt = 1;
    loop {
        let catalog = Catalog::read(directory)?;
        let result = plan_retention(&catalog, options);
        let has_changed = catalog.entries.iter().any(|entry| was_removed(&entry.path));
        if !has_changed || attempt == MAX_ATTEMPTS {
            return result;
        }
        attempt += 1;
    }
}

/// Decides about every backup, and removes nothing.
fn plan_retention(catalog: &Catalog, options: &PruneOptions<'_>) -> Result<PruneReport, Error> {
    let mut report = PruneReport::default();
    let mut groups: BTreeMap<_, Vec<&CatalogEntry>> = BTreeMap::new();
    let mut from_future = Vec::new();
    for entry in &catalog.entries {
        if entry.naming == Naming::Renamed {
            continue;
        }
        if entry.naming == Naming::Standard && entry.manifest_status == ManifestStatus::Unreadable {
            // Verification fails with the I/O error, so that nothing is removed.
            entry.condition()?;
        }
        if entry.naming == Naming::Linked || entry.info.by_go_tool || entry.info.problem.is_some() {
            report.left.push(entry.info.name.clone());
        } else if entry.is_from_future {
            from_future.push(Decision {
                entry,
                retention: Retention::KeepFromFuture,
                lacks_valid_backup: false,
            });
        } else {
            // Empty backups are counted separately, so that they displace no others.
            let ids: BTreeSet<&str> = entry.servers.iter().map(|node| node.id.as_str()).collect();
            let group = (ids, entry.member_group(), entry.is_empty(None));
            groups.entry(group).or_default().push(entry);
        }
    }

    let mut decisions = Vec::new();
    for entries in groups.values() {
        decisions.extend(apply_limit(entries, options)?);
    }
    decisions.append(&mut from_future);
    keep_most_advanced(&mut decisions)?;
    for decision in &decisions {
        report.record(decision);
    }
    Ok(report)
}

/// Decides about the backups of one set of servers, which are sorted oldest first.
fn apply_limit<'a>(
    entries: &[&'a CatalogEntry],
    options: &PruneOptions<'_>,
) -> Result<Vec<Decision<'a>>, Error> {
    let mut positions_by_addresses: BTreeMap<ServerSet, Vec<usize>> = BTreeMap::new();
    for (position, entry) in entries.iter().enumerate() {
        positions_by_addresses
            .entry(server_set(entry))
            .or_default()
            .push(position);
    }

    let mut decisions = BTreeMap::new();
    for all_positions in positions_by_addresses.values() {
        let later_entries = positions_by_addresses
            .values()
            .filter(|other| other.first() > all_positions.last())
            .flatten()
            .map(|&position| entries[position]);
        let by_cluster = all_positions.iter().map(|&own| (entries[own].cluster, own));
        for (cluster, positions) in group_by_key(by_cluster) {
            let series = Vec::from_iter(positions.iter().map(|&position| entries[position]));
            let mut successors = Vec::from_iter(later_entries.clone());
            successors.retain(|entry| entry.cluster == cluster);
            let excess = find_excess(&series, &successors, options)?;
            let addresses = if successors.is_empty() {
                Addresses::Current
            } else {
                Addresses::Former
            };
            let own_decisions = remove_excess(&series, &excess, addresses)?;
            decisions.extend(positions.into_iter().zip(own_decisions));
        }
    }
    Ok(decisions.into_values().collect())
}

/// Returns the positions of the backups in `series` that are beyond both the number and the period
/// to keep. `successors` are the later backups of the same servers at other addresses.
///
/// The period ends at the latest backup of the same chain and not at the present, so nothing expires
/// while the job of that chain is stopped.
fn find_excess(
    series: &[&CatalogEntry],
    successors: &[&CatalogEntry],
    options: &PruneOptions<'_>,
) -> Result<BTreeSet<usize>, Error> {
    let keep_count = options.keep.saturating_sub(successors.len());
    let beyond_count = series.len().saturating_sub(keep_count);
    let Some(period) = options.keep_within else {
        return Ok((0..beyond_count).collect());
    };

    let entries = [series, successors].concat();
    let mut heads = Vec::new();
    for (position, entry) in entries.iter().enumerate().rev() {
        heads.push((position, highest_head(entry)?));
    }
    let mut excess = BTreeSet::new();
    for chain in group_by_chain(heads) {
        let dates = chain
            .iter()
            .filter_map(|&position| entries[position].info.created);
        let period_start = dates
            .max()
            .and_then(|latest| latest.checked_sub(period).ok())
            .unwrap_or(Timestamp::MIN);
        for position in chain {
            let created = entries[position].info.created;
            if position < beyond_count && created.is_some_and(|date| date < period_start) {
                excess.insert(position);
            }
        }
    }
    Ok(excess)
}

/// Returns the highest known unsafe head among the servers of a backup.
fn highest_head(entry: &CatalogEntry) -> Result<Option<ChainPosition>, Error> {
    let mut highest = None;
    for server in &entry.servers {
        highest = highest.max(entry.chain_position(&server.id)?);
    }
    Ok(highest)
}

/// Decides about backups with the same ids and addresses. `excess` has the positions of those that
/// are beyond the limit.
fn remove_excess<'a>(
    entries: &[&'a CatalogEntry],
    excess: &BTreeSet<usize>,
    addresses: Addresses,
) -> Result<Vec<Decision<'a>>, Error> {
    let mut best_grade = Grade::Unusable;
    let mut better_than_newer = Vec::new();
    for (position, entry) in entries.iter().enumerate().rev() {
        if excess.is_empty() || best_grade == Grade::Valid {
            break;
        }
        let grade = entry.condition()?.grade;
        if grade > best_grade {
            best_grade = grade;
            better_than_newer.push(position);
        }
    }

    // No later backup could end a warning about a former address.
    let lacks_valid_backup = !excess.is_empty()
        && addresses == Addresses::Current
        && best_grade < Grade::UncheckedBlocks;
    let mut decisions = Vec::new();
    for (position, &entry) in entries.iter().enumerate() {
        let retention = if !excess.contains(&position) {
            Retention::KeepWithinLimit
        } else if best_grade == Grade::Unusable {
            Retention::KeepBecauseAllUnusable
        } else if !better_than_newer.contains(&position) {
            Retention::Remove
        } else if addresses == Addresses::Former {
            Retention::KeepFormerAddress
        } else {
            Retention::KeepBetterThanNewer
        };
        decisions.push(Decision {
            entry,
            retention,
            lacks_valid_backup,
        });
    }
    Ok(decisions)
}

/// Keeps at most one more backup for each address of each server on each chain, regardless of dates
/// and limits.
fn keep_most_advanced(decisions: &mut [Decision<'_>]) -> Result<(), Error> {
    let latest_network = decisions
        .iter()
        .map(|decision| &decision.entry.info)
        .filter(|info| info.network.is_some())
        .max_by_key(|info| info.created)
        .and_then(|info| info.network.as_deref());
    let mut positions_by_server: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (position, &Decision { entry, .. }) in decisions.iter().enumerate() {
        let cluster = (entry.cluster, entry.network().or(latest_network));
        for server in &entry.servers {
            positions_by_server
                .entry((cluster, server.id.as_str(), server.own_address()))
                .or_default()
                .push(position);
        }
    }

    // The limit's decisions are fixed first, so that the order of the servers does not matter.
    let is_kept: Vec<bool> = decisions
        .iter()
        .map(|decision| decision.retention != Retention::Remove)
        .collect();
    for ((_, id, _), mut positions) in positions_by_server {
        if positions.iter().all(|&position| is_kept[position]) {
            continue;
        }
        positions.sort_by_cached_key(|&position| {
            (
                decisions[position].entry.advancement(Some(id)).height(),
                is_kept[position],
            )
        });

        let mut heads = Vec::new();
        for position in positions.into_iter().rev() {
            heads.push((position, decisions[position].entry.chain_position(id)?));
        }
        for chain in group_by_chain(heads) {
            let backups: Vec<_> = chain
                .iter()
                .map(|&position| (decisions[position].entry, is_kept[position]))
                .collect();
            if let Some((rank, retention)) = choose_extra_backup(&backups)? {
                decisions[chain[rank]].retention = retention;
            }
        }
    }
    Ok(())
}

/// Returns the position of the backup that must be kept beyond the limit, if any, and the reason.
/// `backups` are those of one server on one chain, the most advanced first, each with whether the
/// limit keeps it.
///
/// That is the most advanced valid backup. If it is kept anyway or there is none, it is the most
/// advanced backup from which Raft can start. The last backup of a chain stays even if it is
/// unusable, because it may be needed for salvage.
fn choose_extra_backup(
    backups: &[(&CatalogEntry, bool)],
) -> Result<Option<(usize, Retention)>, Error> {
    let mut best = None;
    for (position, &(entry, is_kept)) in backups.iter().enumerate() {
        match entry.condition()?.grade {
            Grade::Unusable => {}
            Grade::WrongBlockHash | Grade::ClusterError => best = best.or(Some(position)),
            Grade::UncheckedBlocks | Grade::Valid if is_kept => break,
            Grade::UncheckedBlocks | Grade::Valid => {
                best = Some(position);
                break;
            }
        }
    }
    if backups.iter().all(|&(_, is_kept)| !is_kept) {
        return Ok(Some((best.unwrap_or(0), Retention::KeepLastOfChain)));
    }
    let missing = best.filter(|&position| !backups[position].1);
    Ok(missing.map(|position| (position, Retention::KeepMostAdvanced)))
}

fn server_set(entry: &CatalogEntry) -> ServerSet {
    entry
        .servers
        .iter()
        .map(|node| ServerIdentity {
            id: node.id.clone(),
            address: node.own_address().map(str::to_owned),
        })
        .collect()
}
