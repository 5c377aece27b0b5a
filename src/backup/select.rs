//! Chooses the backups to restore or recover from, given a directory of backups.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::catalog::Catalog;
use super::catalog_entry::{CatalogEntry, ManifestStatus};
use super::cluster_order::is_of_later_cluster;
use super::condition::{Corruption, Grade};
use super::error::{Error, NoBackup};
use super::names::is_later_in_series;
use crate::cluster::find_member_id;
use crate::raft::Configuration;
use crate::report::{lossy_path, with_sources};
use crate::state::origin::has_backup_name;
use crate::state::{CheckLevel, Node, ServerDirs};

/// The backups that were chosen from a directory.
#[derive(Debug)]
pub(crate) struct Selection {
    /// The chosen backups, newest first. There are several if each host backed up its own server.
    pub(crate) backups: Vec<PathBuf>,
    /// The backups that the user may have expected instead.
    pub(crate) skipped: Vec<SkippedBackup>,
}

impl Selection {
    /// Returns a backup that was skipped for one of the `causes`, and that may be a host's latest.
    pub(crate) fn skipped_latest(&self, causes: &[SkipCause]) -> Option<&SkippedBackup> {
        self.skipped.iter().find(|skipped| {
            let mut chosen = self.backups.iter();
            causes.contains(&skipped.cause)
                && !chosen.any(|path| is_later_in_series(path, &skipped.backup))
        })
    }
}

/// A backup that was not chosen, although it is or may be later or more advanced.
#[derive(Debug, Serialize)]
pub(crate) struct SkippedBackup {
    #[serde(serialize_with = "lossy_path")]
    pub(crate) backup: PathBuf,
    pub(crate) cause: SkipCause,
    /// The id of the first finding that shows corruption, if there is one.
    pub(crate) finding: Option<&'static str>,
    pub(crate) reason: String,
    /// The number of blocks by which its unsafe head is ahead of the chosen backups, if known.
    pub(crate) blocks_lost: Option<u64>,
    /// The number of its unsafe head, if that is ahead of the chosen backups and may be on their chain.
    #[serde(skip)]
    pub(crate) head_number: Option<u64>,
}

/// The reason why a backup was not chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SkipCause {
    Corrupt,
    /// The backup was made after its servers had lost their state.
    Empty,
    /// The backup is the latest one of another cluster, or the most advanced one of another chain.
    OtherCluster,
    /// The backup or a chosen one is dated in the future, so the more advanced one was chosen.
    FutureDate,
    /// The backup is more advanced than the chosen ones, but has an earlier date.
    EarlierDate,
    /// The backup is older than the chosen ones, and could not be compared with them.
    Unreadable,
}

/// When the chosen backups are verified.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verification {
    DuringSelection,
    /// The caller verifies them as it reads them, so that an archive is unpacked only once. The
    /// selection holds only if all of them turn out to be intact.
    ByCaller,
}

/// The servers that the chosen backups must hold together.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Coverage {
    Voters,
    Members,
}

/// Chooses the latest backups in `directory` that together hold all voters, or `only_server`. They
/// all belong to one cluster: that of the state in `destination` if it has a backup, and otherwise
/// that of the latest backup, which must also be the cluster with the latest state.
///
/// An unusable backup is always skipped. One whose only corruption is a wrong block hash is skipped
/// only if an older backup of the same servers is intact. An error about the cluster is not
/// corruption, and is left to the safety checks of the caller.
pub(crate) fn select(
    directory: &Path,
    only_server: Option<&str>,
    destination: Option<&Path>,
    verification: Verification,
) -> Result<Selection, Error> {
    let catalog = Catalog::read(directory)?;
    let mut choice = Choice::new(&catalog, only_server, Coverage::Voters, verification);
    choice.keep_one_cluster(directory, destination)?;
    choice.choose_latest()?;
    choice.report_contradictions();
    choice.into_selection(directory)
}

/// Chooses the latest backup of each member, for a caller that verifies them. Unlike [`select`],
/// this includes the nonvoters, and puts no older backup in the place of an empty one.
pub(crate) fn select_each_member(catalog: &Catalog) -> Result<Selection, Error> {
    let mut choice = Choice::new(catalog, None, Coverage::Members, Verification::ByCaller);
    choice.keep_one_cluster(&catalog.directory, None)?;
    choice.choose_latest()?;
    choice.report_contradictions();
    choice.choose_empty_latest();
    choice.into_selection(&catalog.directory)
}

/// Returns whether [`Catalog::latest`] may not be the latest backup of every member.
pub(crate) fn needs_member_selection(catalog: &Catalog) -> bool {
    let Some(latest) = catalog.latest() else {
        return false;
    };
    let has_member_elsewhere = latest
        .member_ids()
        .filter(|id| latest.server(id).is_none())
        .any(|id| catalog.entries.iter().any(|entry| may_hold(entry, id)));
    let ends_with_empty = catalog
        .entries
        .last()
        .is_some_and(|last| last.is_empty(None));
    latest.lacks_voter() || has_member_elsewhere || ends_with_empty
}

/// Returns the latest intact backup in `directory` that holds all of its voters by itself, and that
/// belongs to the same cluster as the backup `sibling`.
pub(crate) fn select_complete(directory: &Path, sibling: &Path) -> Result<Option<PathBuf>, Error> {
    let catalog = Catalog::read(directory)?;
    let Some(sibling) = catalog.entries.iter().find(|entry| entry.path == sibling) else {
        return Ok(None);
    };
    for entry in catalog.entries.iter().rev() {
        let is_complete = entry.voter_ids().next().is_some() && !entry.lacks_voter();
        // The condition comes last, because it reads the whole backup.
        if is_complete
            && entry.cluster == sibling.cluster
            && !entry.is_empty(None)
            && entry.condition()?.grade.is_intact()
        {
            return Ok(Some(entry.path.clone()));
        }
    }
    Ok(None)
}

/// A selection in progress.
struct Choice<'a> {
    /// The backups to choose from, newest first.
    candidates: Vec<&'a CatalogEntry>,
    only_server: Option<&'a str>,
    coverage: Coverage,
    verification: Verification,
    chosen: Vec<&'a CatalogEntry>,
    skipped: Vec<(&'a CatalogEntry, SkippedBackup)>,
}

impl<'a> Choice<'a> {
    fn new(
        catalog: &'a Catalog,
        only_server: Option<&'a str>,
        coverage: Coverage,
        verification: Verification,
    ) -> Choice<'a> {
        Choice {
            candidates: catalog
                .entries
                .iter()
                .rev()
                .filter(|entry| only_server.is_none_or(|id| may_hold(entry, id)))
                .collect(),
            only_server,
            coverage,
            verification,
            chosen: Vec::new(),
            skipped: Vec::new(),
        }
    }

    /// Removes the candidates of all clusters but one, even if its latest backup is corrupt.
    fn keep_one_cluster(
        &mut self,
        directory: &Path,
        destination: Option<&Path>,
    ) -> Result<(), Error> {
        let mut with_state = self.candidates.clone();
        with_state.retain(|entry| !entry.is_empty(self.only_server));
        let is_latest_identified = with_state
            .first()
            .is_some_and(|entry| entry.cluster.is_some());
        let mut clusters = BTreeSet::new();
        let mut latest_of_each: Vec<_> = with_state
            .iter()
            .copied()
            .filter(|entry| {
                entry
                    .cluster
                    .is_some_and(|cluster| clusters.insert(cluster))
            })
            .collect();
        let mut is_cluster_of_destination = false;
        if latest_of_each.len() > 1
            && let Some(members) = destination.and_then(read_members)
        {
            latest_of_each.sort_by_key(|entry| !entry.shares_member_with(&members));
            is_cluster_of_destination = latest_of_each[0].shares_member_with(&members);
        }
        let Some((latest, others)) = latest_of_each.split_first() else {
            return Ok(());
        };
        if !others.is_empty() && !is_latest_identified {
            return Err(Error::SeveralClusters {
                path: directory.to_owned(),
                names: latest_of_each
                    .iter()
                    .map(|entry| entry.info.name.clone())
                    .collect(),
            });
        }

        for other in others {
            if !is_cluster_of_destination && !is_of_later_cluster(latest, other, &with_state) {
                return Err(ambiguous_cluster_error(directory, &latest_of_each));
            }
            let reason = format!(
                "it belongs to the cluster of {}, but the chosen backup belongs to the cluster of {}",
                other.first_address().unwrap_or_default(),
                latest.first_address().unwrap_or_default()
            );
            self.skip(other, SkipCause::OtherCluster, &reason);
        }
        self.candidates.retain(|entry| {
            entry.cluster.is_none()
                || entry.cluster == latest.cluster
                || entry.is_empty(self.only_server)
        });
        Ok(())
    }

    /// Goes through the candidates until all wanted servers are covered.
    fn choose_latest(&mut self) -> Result<(), Error> {
        let candidates = self.candidates.clone();
        let are_all_empty = candidates
            .iter()
            .all(|entry| entry.is_empty(self.only_server));
        let mut unreadable = None;
        let mut missing_ids: Vec<&str> = Vec::new();

        for (position, &entry) in candidates.iter().enumerate() {
            if !self.chosen.is_empty() && !missing_ids.iter().any(|id| may_hold(entry, id)) {
                continue;
            }
            if entry.manifest == ManifestStatus::Unreadable {
                unreadable.get_or_insert(entry);
            } else if let Some(corruption) =
                self.disqualifying_corruption(entry, &candidates[position + 1..])?
            {
                self.skip_corrupt(entry, corruption);
            } else if entry.is_empty(self.only_server) && !are_all_empty {
                self.skip(
                    entry,
                    SkipCause::Empty,
                    "it was made of empty state, without any block",
                );
            } else if let Some(later) = unreadable {
                // The later backup may be intact, so this one must not take its place.
                return Err(unreadable_error(later));
            } else {
                self.chosen.push(entry);
                missing_ids = self.wanted_ids();
                missing_ids
                    .retain(|id| self.chosen.iter().all(|chosen| chosen.server(id).is_none()));
            }
        }
        match unreadable {
            Some(entry) if self.chosen.is_empty() => Err(unreadable_error(entry)),
            _ => Ok(()),
        }
    }

    /// Chooses each empty backup that is the latest one of a member, in place of older backups.
    ///
    /// This follows [`Self::choose_latest`], because an empty backup does not show the members.
    fn choose_empty_latest(&mut self) {
        let wanted_ids = self.wanted_ids();
        let mut latest: Vec<&CatalogEntry> = Vec::new();
        for &entry in &self.candidates {
            let is_chosen = self.chosen.iter().any(|chosen| chosen.path == entry.path);
            let is_empty_member =
                entry.is_empty(None) && wanted_ids.iter().any(|id| entry.server(id).is_some());
            let is_superseded = !entry.servers.is_empty()
                && entry.servers.iter().all(|server| {
                    latest
                        .iter()
                        .any(|newer| newer.server(&server.id).is_some())
                });
            if (is_chosen || is_empty_member) && !is_superseded {
                latest.push(entry);
            }
        }
        self.skipped.retain(|(entry, skipped)| {
            skipped.cause != SkipCause::Empty
                || wanted_ids.iter().all(|id| entry.server(id).is_none())
        });
        self.chosen = latest;
    }

    /// Returns the ids of the servers to cover, according to the backups chosen so far.
    fn wanted_ids(&self) -> Vec<&'a str> {
        if self.only_server.is_some() {
            return Vec::new();
        }
        // The latest backup may be that of a server which has missed a change of members, or has
        // bootstrapped a cluster of its own. The members of a backup with blocks count as well.
        let latest = self.chosen.first();
        let most_advanced = self
            .chosen
            .iter()
            .rev()
            .max_by_key(|entry| entry.advancement(None));
        let with_blocks = most_advanced
            .into_iter()
            .chain(&self.candidates)
            .find(|entry| entry.advancement(None).head_number.is_some());
        let sources = latest.into_iter().chain(with_blocks);
        match self.coverage {
            Coverage::Voters => sources.flat_map(|entry| entry.voter_ids()).collect(),
            Coverage::Members => sources.flat_map(|entry| entry.member_ids()).collect(),
        }
    }

    /// Returns the corruption of `entry` if it is unusable, or if one of `older` is intact and can
    /// take its place.
    fn disqualifying_corruption(
        &self,
        entry: &'a CatalogEntry,
        older: &[&CatalogEntry],
    ) -> Result<Option<&'a Corruption>, Error> {
        let has_checksums = entry.manifest == ManifestStatus::Intact && !entry.info.by_go_tool;
        if self.verification == Verification::ByCaller && has_checksums {
            return Ok(None);
        }
        let condition = entry.condition()?;
        if condition.grade != Grade::WrongBlockHash {
            return Ok(condition.corruption.as_ref());
        }
        for other in older {
            let is_substitute = other.manifest == ManifestStatus::Intact
                && !other.is_empty(self.only_server)
                && (self.only_server.is_some() || can_substitute_for(other, entry));
            if is_substitute && other.condition()?.grade.is_intact() {
                return Ok(condition.corruption.as_ref());
            }
        }
        Ok(None)
    }

    /// Compares the result with all other candidates, regardless of how it was chosen, and records
    /// those that are more advanced, that dates cannot order, or that cannot be compared.
    fn report_contradictions(&mut self) {
        let only_server = self.only_server;
        let Some(reached) = self
            .chosen
            .iter()
            .map(|entry| entry.advancement(only_server))
            .max()
        else {
            return;
        };
        let mut others = self.candidates.clone();
        others.retain(|entry| self.chosen.iter().all(|chosen| chosen.path != entry.path));

        let mut ahead = others.clone();
        ahead.retain(|entry| entry.advancement(only_server) > reached && !self.is_skipped(entry));
        ahead.sort_by_key(|entry| Reverse(entry.advancement(only_server)));
        for entry in ahead {
            match entry.condition().map(|condition| &condition.corruption) {
                Ok(Some(corruption)) => self.skip_corrupt(entry, corruption),
                Err(error) => self.skip(entry, SkipCause::Unreadable, &with_sources(&error)),
                Ok(None) if self.is_of_other_chain(entry) => {
                    let reason = "it has a higher but earlier block than the chosen backup, so it \
                                  is of another chain, as from before a reset";
                    if self.skipped.iter().all(|(_, other)| other.reason != reason) {
                        self.skip(entry, SkipCause::OtherCluster, reason);
                    }
                }
                Ok(None) => {
                    let reason = "it is more advanced than the chosen backup, but has an earlier \
                                  date. Either a clock was wrong, or the state was moved back";
                    self.skip(entry, SkipCause::EarlierDate, reason);
                    break;
                }
            }
        }

        let is_choice_from_future = self.chosen.iter().any(|entry| entry.is_from_future);
        let on_other_clock = others.iter().find(|entry| {
            entry.manifest == ManifestStatus::Intact
                && entry.is_from_future != is_choice_from_future
        });
        if let Some(entry) = on_other_clock {
            let reason = if is_choice_from_future {
                "a backup that is dated in the future is more advanced"
            } else {
                "it is dated in the future, and is not ahead of the chosen backup"
            };
            self.skip(entry, SkipCause::FutureDate, reason);
        }

        for entry in others {
            let cause = match entry.manifest {
                ManifestStatus::Unreadable => SkipCause::Unreadable,
                // Without a date in its name, this may have been the latest backup.
                ManifestStatus::Corrupt
                    if entry.info.created.is_none() && !has_backup_name(&entry.path) =>
                {
                    SkipCause::Corrupt
                }
                ManifestStatus::Corrupt | ManifestStatus::Intact => continue,
            };
            self.skip(
                entry,
                cause,
                entry.info.problem.as_deref().unwrap_or_default(),
            );
        }
    }

    fn is_of_other_chain(&self, entry: &CatalogEntry) -> bool {
        let head = |entry: &CatalogEntry| entry.condition().ok()?.head;
        let mut chosen_heads = self.chosen.iter().filter_map(|chosen| head(chosen));
        head(entry).is_some_and(|own| chosen_heads.any(|chosen| chosen.is_of_other_chain(own)))
    }

    fn is_skipped(&self, entry: &CatalogEntry) -> bool {
        self.skipped
            .iter()
            .any(|(other, _)| other.path == entry.path)
    }

    /// Records that `entry` is skipped, unless it already is for another reason.
    fn skip(&mut self, entry: &'a CatalogEntry, cause: SkipCause, reason: &str) {
        if !self.is_skipped(entry) {
            self.skipped
                .push((entry, SkippedBackup::new(entry, cause, reason)));
        }
    }

    fn skip_corrupt(&mut self, entry: &'a CatalogEntry, corruption: &Corruption) {
        let mut skipped = SkippedBackup::new(entry, SkipCause::Corrupt, &corruption.description);
        skipped.finding = corruption.finding;
        self.skipped.push((entry, skipped));
    }

    /// Returns the result, or the reason why no backup could be chosen.
    fn into_selection(mut self, directory: &Path) -> Result<Selection, Error> {
        let Some(reached) = self
            .chosen
            .iter()
            .map(|entry| entry.advancement(self.only_server))
            .max()
        else {
            let backups: Vec<_> = self
                .skipped
                .into_iter()
                .filter(|(_, skipped)| skipped.cause == SkipCause::Corrupt)
                .map(|(entry, skipped)| (entry.info.name.clone(), skipped.reason))
                .collect();
            if backups.is_empty() {
                return Err(Error::no_backup(directory, NoBackup::NoneSound));
            }
            return Err(Error::AllCorrupt {
                path: directory.to_owned(),
                backups,
            });
        };

        let mut selection = Selection {
            backups: self.chosen.iter().map(|entry| entry.path.clone()).collect(),
            skipped: Vec::new(),
        };
        for (entry, mut skipped) in std::mem::take(&mut self.skipped) {
            if skipped.cause != SkipCause::OtherCluster {
                let head_number = entry.advancement(self.only_server).head_number;
                let heads = head_number.zip(reached.head_number);
                skipped.blocks_lost = heads.map(|(head, chosen)| head.saturating_sub(chosen));
                if head_number > reached.head_number && !self.is_of_other_chain(entry) {
                    skipped.head_number = head_number;
                }
            }
            selection.skipped.push(skipped);
        }
        Ok(selection)
    }
}

impl SkippedBackup {
    fn new(entry: &CatalogEntry, cause: SkipCause, reason: &str) -> SkippedBackup {
        SkippedBackup {
            backup: entry.path.clone(),
            cause,
            finding: None,
            reason: reason.to_owned(),
            blocks_lost: None,
            head_number: None,
        }
    }
}

/// Returns the members that the state in `directory` lists. Unreadable state is left to the safety
/// checks of the caller.
fn read_members(directory: &Path) -> Option<Configuration> {
    let servers = ServerDirs::find(directory).ok()?;
    let latest = servers
        .dirs()
        .iter()
        .find_map(|dir| Node::load(dir, CheckLevel::Content).ok()?.members())?;
    Some(Configuration::clone(&latest.configuration))
}

/// Returns whether a backup holds the server `id`, or has no manifest to rule that out.
fn may_hold(entry: &CatalogEntry, id: &str) -> bool {
    let listed_ids = entry.info.nodes.iter().map(|node| node.id.as_str());
    entry.info.problem.is_some() || find_member_id(id, listed_ids).is_some()
}

/// Returns whether `older` can be restored in place of `newer`.
///
/// It must hold at least one server of `newer`. It may lack the others only if they were not voters
/// yet when it was created.
fn can_substitute_for(older: &CatalogEntry, newer: &CatalogEntry) -> bool {
    let shares_a_server = newer
        .servers
        .iter()
        .any(|server| older.server(&server.id).is_some());
    let lacks_a_voter = older
        .voter_ids()
        .any(|id| newer.server(id).is_some() && older.server(id).is_none());
    shares_a_server && !lacks_a_voter
}

fn ambiguous_cluster_error(directory: &Path, latest_of_each: &[&CatalogEntry]) -> Error {
    let backups = latest_of_each.iter().map(|entry| {
        let address = entry.first_address().unwrap_or_default();
        (entry.info.name.clone(), address.to_owned())
    });
    Error::AmbiguousCluster {
        path: directory.to_owned(),
        backups: backups.collect(),
    }
}

fn unreadable_error(entry: &CatalogEntry) -> Error {
    Error::LatestUnreadable {
        path: entry.path.clone(),
        reason: entry.info.problem.clone().unwrap_or_default(),
    }
}
