//! Chooses the backups that a command reads, given the catalog of a directory.
//!
//! The catalog says which cluster counts and who its members are. The selection then takes the latest
//! backup of each member, and [`skipped`](super::skipped) checks the result.
//!
//! The cluster of the latest backup counts, except that `restore` prefers the cluster whose state
//! it replaces. The selection is refused if another cluster may have later state, because a retired
//! host may still be making backups. A retired server's backup is used only if it has the latest
//! state, or if no other backup is usable.
//!
//! Backups are ordered by date and not by block number, because a reorg or a recovery can move a
//! chain back. If the latest backup of a member is empty, `verify` checks that backup, although
//! `gate` and `restore` use an older one.

use std::path::{Path, PathBuf};

use super::advancement::most_advanced;
use super::catalog::Catalog;
use super::catalog_entry::{CatalogEntry, ManifestStatus};
use super::clusters::Cluster;
use super::condition::{Corruption, Grade};
use super::error::Error;
use super::names::is_later_in_series;
use super::skipped::{Baseline, LaterBlocks, SkipCause, SkipList, SkippedBackup};
use crate::raft::Suffrage;

/// The backups that were chosen from a directory.
#[derive(Debug)]
pub(crate) struct Selection {
    /// The chosen backups, newest first. There are several if each host backed up its own server.
    pub(crate) backups: Vec<PathBuf>,
    /// The backups that the user may have expected instead.
    pub(crate) skipped: Vec<SkippedBackup>,
    /// The newest backups of the wanted servers that were corrupt or unreadable.
    failed: Vec<PathBuf>,
}

impl Selection {
    /// Returns a backup that was skipped as corrupt or unreadable, and that may be a member's latest.
    pub(crate) fn skipped_latest(&self) -> Option<&SkippedBackup> {
        self.skipped.iter().find(|skipped| {
            let mut chosen = self.backups.iter();
            self.failed.contains(&skipped.backup)
                && !chosen.any(|path| is_later_in_series(path, &skipped.backup))
        })
    }

    /// Returns the skipped backup with the latest blocks, if the chosen backups may lack any.
    pub(crate) fn skipped_with_later_blocks(&self) -> Option<&SkippedBackup> {
        self.skipped
            .iter()
            .filter(|skipped| skipped.later_blocks != LaterBlocks::Absent)
            .max_by_key(|skipped| (skipped.later_blocks, skipped.cause != SkipCause::Corrupt))
    }
}

/// When the chosen backups are verified, and what follows if one is corrupt.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verification {
    /// An older backup takes the place of a corrupt one.
    DuringSelection,
    /// The caller verifies them as it reads them, so that an archive is unpacked only once. If one
    /// turns out to be corrupt, the caller selects again with [`Self::DuringSelection`].
    Deferred,
    /// The caller is a check, and reports any corruption. An older backup would hide the problem.
    ByCheck,
}

/// Chooses the latest backups that together hold all voters, or `only_server`. They all belong to
/// the cluster that [`Catalog::rank_clusters`] puts first.
///
/// Except for a check, an unusable backup is always skipped. One whose only corruption is a wrong
/// block hash is skipped only if an older backup of the same servers is intact. An error about the
/// cluster is not corruption, and is left to the safety checks of the caller.
pub(crate) fn select(
    catalog: &Catalog,
    only_server: Option<&str>,
    destination: Option<&Path>,
    verification: Verification,
) -> Result<Selection, Error> {
    let clusters = catalog.rank_clusters(only_server, destination)?;
    let mut wanted_ids = Vec::new();
    if only_server.is_none()
        && let Some(cluster) = clusters.first()
    {
        let voters = cluster
            .members
            .iter()
            .filter(|member| member.suffrage == Suffrage::Voter);
        wanted_ids.extend(voters.map(|voter| voter.id.as_str()));
        // A nonvoter or a removed server may have the latest blocks.
        wanted_ids.push(cluster.leading_id);
    }
    let mut choice = Choice::new(catalog, &clusters, only_server, verification);
    choice.choose_latest(&wanted_ids)?;
    choice.into_selection()
}

/// Chooses the latest backup of each member, for `verify`. Unlike [`select`], this includes the
/// nonvoters, and puts no older backup in the place of an empty one.
pub(crate) fn select_each_member(catalog: &Catalog) -> Result<Selection, Error> {
    let clusters = catalog.rank_clusters(None, None)?;
    let mut wanted_ids = Vec::new();
    if let Some(cluster) = clusters.first() {
        wanted_ids.extend(cluster.members.iter().map(|member| member.id.as_str()));
        wanted_ids.push(cluster.leading_id);
    }
    let mut choice = Choice::new(catalog, &clusters, None, Verification::ByCheck);
    choice.choose_latest(&wanted_ids)?;
    let with_empty = choice.with_empty_latest(&wanted_ids);

    let mut selection = choice.into_selection()?;
    selection.backups = with_empty.iter().map(|entry| entry.path.clone()).collect();
    selection.skipped.retain(|skipped| {
        let is_member = catalog.entries.iter().any(|entry| {
            entry.path == skipped.backup && wanted_ids.iter().any(|id| entry.server(id).is_some())
        });
        skipped.cause != SkipCause::Empty || !is_member
    });
    Ok(selection)
}

/// Returns the latest intact backup that holds all of its voters by itself, and that
/// belongs to the same cluster as the backup `sibling`.
pub(crate) fn select_complete(catalog: &Catalog, sibling: &Path) -> Result<Option<PathBuf>, Error> {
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
    catalog: &'a Catalog,
    /// The clusters in the directory. The backups are chosen from the first one.
    clusters: &'a [Cluster<'a>],
    /// The backups to choose from, the preferred one first.
    candidates: Vec<&'a CatalogEntry>,
    only_server: Option<&'a str>,
    verification: Verification,
    chosen: Vec<&'a CatalogEntry>,
    /// The backups that would have been chosen if they were not corrupt or unreadable.
    failed: Vec<&'a CatalogEntry>,
    skip_list: SkipList<'a>,
}

impl<'a> Choice<'a> {
    fn new(
        catalog: &'a Catalog,
        clusters: &'a [Cluster<'a>],
        only_server: Option<&'a str>,
        verification: Verification,
    ) -> Choice<'a> {
        let mut choice = Choice {
            catalog,
            clusters,
            candidates: catalog.candidates(clusters.first(), only_server),
            only_server,
            verification,
            chosen: Vec::new(),
            failed: Vec::new(),
            skip_list: SkipList::default(),
        };
        choice.skip_in_other_clusters(|backups| backups.first().copied());
        choice
    }

    /// Goes through the candidates until the chosen ones hold all of `wanted_ids`. The first usable
    /// candidate is chosen in any case.
    fn choose_latest(&mut self, wanted_ids: &[&str]) -> Result<(), Error> {
        let candidates = self.candidates.clone();
        let are_all_empty = candidates
            .iter()
            .all(|entry| entry.is_empty(self.only_server));
        let mut unreadable = None;
        let mut missing_ids = wanted_ids.to_vec();

        for (position, &entry) in candidates.iter().enumerate() {
            let is_needed = self.chosen.is_empty()
                || (missing_ids.iter().any(|id| entry.may_hold(Some(id)))
                    && !self.is_retired(entry));
            if !is_needed {
                continue;
            }
            if entry.manifest_status == ManifestStatus::Unreadable {
                unreadable.get_or_insert(entry);
                self.failed.push(entry);
            } else if let Some(corruption) =
                self.disqualifying_corruption(entry, &candidates[position + 1..])?
            {
                self.skip_corrupt(entry, corruption);
            } else if entry.is_empty(self.only_server) && !are_all_empty {
                let reason = "it was made of empty state, without any block";
                self.skip_list.add(entry, SkipCause::Empty, reason);
            } else if let Some(later) = unreadable {
                // The later backup may be intact, so this one must not take its place.
                return Err(unreadable_error(later));
            } else {
                self.chosen.push(entry);
                missing_ids.retain(|id| entry.server(id).is_none());
            }
        }
        match unreadable {
            Some(entry) if self.chosen.is_empty() => Err(unreadable_error(entry)),
            _ => Ok(()),
        }
    }

    fn skip_corrupt(&mut self, entry: &'a CatalogEntry, corruption: &Corruption) {
        let hides_head = !entry.has_reliable_manifest()
            && entry.advancement(self.only_server).head_number.is_none();
        let later_blocks = if hides_head && self.chosen.is_empty() {
            LaterBlocks::Possible
        } else {
            LaterBlocks::Absent
        };
        self.skip_list.add_corrupt(entry, corruption, later_blocks);
        self.failed.push(entry);
    }

    fn is_retired(&self, entry: &CatalogEntry) -> bool {
        self.clusters
            .first()
            .is_some_and(|cluster| cluster.is_retired_backup(entry))
    }

    fn is_chosen(&self, entry: &CatalogEntry) -> bool {
        self.chosen.iter().any(|chosen| chosen.path == entry.path)
    }

    /// Returns the chosen backups, with each empty one that is the latest of one of `member_ids` in
    /// place of older backups.
    fn with_empty_latest(&self, member_ids: &[&str]) -> Vec<&'a CatalogEntry> {
        let mut latest: Vec<&CatalogEntry> = Vec::new();
        for &entry in &self.candidates {
            let is_empty_member =
                entry.is_empty(None) && member_ids.iter().any(|id| entry.server(id).is_some());
            if !self.is_chosen(entry) && !is_empty_member {
                continue;
            }
            let is_superseded = !entry.servers.is_empty()
                && entry.servers.iter().all(|server| {
                    latest
                        .iter()
                        .any(|newer| newer.server(&server.id).is_some())
                });
            if !is_superseded {
                latest.push(entry);
            }
        }
        latest
    }

    /// Returns the corruption of `entry` if it is unusable, or if one of `older` is intact and can
    /// take its place.
    fn disqualifying_corruption(
        &self,
        entry: &'a CatalogEntry,
        older: &[&CatalogEntry],
    ) -> Result<Option<&'a Corruption>, Error> {
        let is_left_to_caller = match self.verification {
            Verification::DuringSelection => false,
            Verification::Deferred => entry.has_reliable_manifest(),
            Verification::ByCheck => !entry.servers.is_empty(),
        };
        if is_left_to_caller {
            return Ok(None);
        }
        let condition = entry.condition()?;
        if condition.grade != Grade::WrongBlockHash {
            return Ok(condition.corruption.as_ref());
        }
        for other in older {
            let is_substitute = other.manifest_status == ManifestStatus::Intact
                && !other.is_empty(self.only_server)
                && (self.only_server.is_some() || can_substitute_for(other, entry));
            if is_substitute && other.condition()?.grade.is_intact() {
                return Ok(condition.corruption.as_ref());
            }
        }
        Ok(None)
    }

    /// Records the backup of each other cluster that `find` takes from those with the wanted state.
    fn skip_in_other_clusters(
        &mut self,
        find: impl Fn(&[&'a CatalogEntry]) -> Option<&'a CatalogEntry>,
    ) {
        let Some((own, others)) = self.clusters.split_first() else {
            return;
        };
        for other in others {
            let mut backups = other.backups.clone();
            backups.retain(|entry| entry.may_hold(self.only_server));
            if let Some(entry) = find(&backups) {
                let reason = format!(
                    "it belongs to the cluster of {}, and not to the chosen cluster of {}",
                    other.label, own.label
                );
                self.skip_list.add(entry, SkipCause::OtherCluster, &reason);
            }
        }
    }

    /// Records the latest retired backup, if it is newer than a chosen one.
    fn skip_retired(&mut self, others: &[&'a CatalogEntry]) {
        let Some(entry) = others.iter().find(|entry| self.is_retired(entry)) else {
            return;
        };
        let mut chosen = self.chosen.iter();
        if chosen.any(|chosen| chosen.info.created < entry.info.created) {
            let reason = "its server was removed from the cluster, or has another address now. If \
                          its host is retired, disable the backup timer there";
            self.skip_list.add(entry, SkipCause::OtherCluster, reason);
        }
    }

    /// Returns the result after the final check, or the reason why no backup could be chosen.
    fn into_selection(mut self) -> Result<Selection, Error> {
        let only_server = self.only_server;
        let Some(&backup) = most_advanced(&self.chosen, |entry| entry.advancement(only_server))
        else {
            return Err(self.skip_list.into_error(&self.catalog.directory));
        };
        let baseline = Baseline {
            backup,
            only_server,
        };
        let mut others = self.candidates.clone();
        others.retain(|entry| !self.is_chosen(entry));

        self.skip_list.add_more_advanced(&others, baseline);
        self.skip_in_other_clusters(|backups| {
            most_advanced(backups, |entry| entry.advancement(only_server))
                .copied()
                .filter(|entry| baseline.later_blocks_in(entry) != LaterBlocks::Absent)
        });
        self.skip_retired(&others);
        self.skip_list.add_unordered(&others, &self.chosen);
        Ok(Selection {
            backups: self.chosen.iter().map(|entry| entry.path.clone()).collect(),
            skipped: self.skip_list.finish(baseline),
            failed: self.failed.iter().map(|entry| entry.path.clone()).collect(),
        })
    }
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

fn unreadable_error(entry: &CatalogEntry) -> Error {
    Error::LatestUnreadable {
        path: entry.path.clone(),
        reason: entry.info.problem.clone().unwrap_or_default(),
    }
}
