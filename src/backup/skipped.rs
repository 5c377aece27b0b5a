//! The backups that a selection has passed over, and the final check that finds them.
//!
//! The check does not know how the backups were chosen. It compares the most advanced of them with
//! every other backup in the directory, so that no later block is left behind unnoticed.
//!
//! If a skipped backup has later blocks of the same chain, or a newer backup is too corrupt to show
//! its blocks, `restore` refuses to choose. `recover plan` adds a skipped backup with later blocks
//! to its inputs. If that backup is corrupt, the plan must keep its blocks or be allowed to discard
//! them (RECOVER-003). If an unreadable backup may be the latest one, both commands fail.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::catalog_entry::{CatalogEntry, ManifestStatus};
use super::chain::ChainPosition;
use super::condition::Corruption;
use super::error::{Error, NoBackup};
use crate::report::{lossy_path, with_sources};
use crate::state::origin::has_backup_name;

/// A backup that was not chosen, although it is or may be later or more advanced.
#[derive(Debug, Clone, Serialize)]
pub(crate) struct SkippedBackup {
    #[serde(serialize_with = "lossy_path")]
    pub(crate) backup: PathBuf,
    pub(crate) cause: SkipCause,
    /// The id of the first finding that shows corruption, if there is one.
    pub(crate) finding: Option<&'static str>,
    pub(crate) reason: String,
    /// The number of blocks by which its unsafe head is ahead of the chosen backups, if known.
    pub(crate) blocks_lost: Option<u64>,
    #[serde(skip)]
    pub(crate) later_blocks: LaterBlocks,
}

/// The reason why a backup was not chosen.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SkipCause {
    Corrupt,
    /// The backup was made after its servers had lost their state.
    Empty,
    /// The backup is of another cluster, of an earlier chain, or of a retired server.
    OtherCluster,
    /// The backup or a chosen one is dated in the future, so the more advanced one was chosen.
    FutureDate,
    /// The backup is more advanced than the chosen ones, but has an earlier date.
    EarlierDate,
    /// The backup is older than the chosen ones, and could not be compared with them.
    Unreadable,
}

/// Whether a skipped backup has blocks that are later than those of the chosen backups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LaterBlocks {
    Absent,
    /// The backup is newer but too corrupt to show its head, or it has later entries and either log
    /// ends in an unknown format.
    Possible,
    /// The backup has later blocks, up to the one with this number.
    UpTo(u64),
}

/// The skipped backups of a selection in progress. Each has the first reason that was found.
#[derive(Default)]
pub(super) struct SkipList<'a> {
    skipped: Vec<(&'a CatalogEntry, SkippedBackup)>,
}

/// The most advanced of the chosen backups, with which the others are compared.
#[derive(Clone, Copy)]
pub(super) struct Baseline<'a> {
    pub(super) backup: &'a CatalogEntry,
    /// The server to compare, if not the most advanced one of each backup.
    pub(super) only_server: Option<&'a str>,
}

impl<'a> SkipList<'a> {
    pub(super) fn add(&mut self, entry: &'a CatalogEntry, cause: SkipCause, reason: &str) {
        if !self.contains(entry) {
            self.skipped
                .push((entry, SkippedBackup::new(entry, cause, reason)));
        }
    }

    /// Adds a corrupt backup. [`Self::finish`] raises `later_blocks` if the backup shows any.
    pub(super) fn add_corrupt(
        &mut self,
        entry: &'a CatalogEntry,
        corruption: &Corruption,
        later_blocks: LaterBlocks,
    ) {
        let skipped = SkippedBackup {
            finding: corruption.finding,
            later_blocks,
            ..SkippedBackup::new(entry, SkipCause::Corrupt, &corruption.description)
        };
        self.skipped.push((entry, skipped));
    }

    fn contains(&self, entry: &CatalogEntry) -> bool {
        self.skipped
            .iter()
            .any(|(other, _)| other.path == entry.path)
    }

    /// Adds those of `others` that are ahead of `baseline`, down to the first one that is not corrupt.
    /// Also adds the highest backup from before a reset of the chain.
    pub(super) fn add_more_advanced(
        &mut self,
        others: &[&'a CatalogEntry],
        baseline: Baseline<'_>,
    ) {
        let reached = baseline.backup.advancement(baseline.only_server);
        let mut former_chain = Vec::new();
        let mut ahead = Vec::new();
        for &entry in others {
            let own = entry.advancement(baseline.only_server);
            if baseline.follows_reset_of(entry) {
                former_chain.push((entry, own));
            } else if own.is_ahead_of(reached)
                && !baseline.follows_fork_of(entry)
                && !self.contains(entry)
            {
                ahead.push((entry, own));
            }
        }

        former_chain.sort_by_key(|(_, own)| Reverse(own.height()));
        if let Some((entry, _)) = former_chain.first() {
            let reason = "it has a higher but earlier block than the chosen backup, so it is of \
                          another chain, as from before a reset";
            self.add(entry, SkipCause::OtherCluster, reason);
        }

        ahead.sort_by_key(|(_, own)| Reverse((own.has_later_head_than(reached), own.height())));
        for (entry, _) in ahead {
            match entry.condition().map(|condition| &condition.corruption) {
                Ok(Some(corruption)) => self.add_corrupt(entry, corruption, LaterBlocks::Absent),
                Err(error) => self.add(entry, SkipCause::Unreadable, &with_sources(&error)),
                Ok(None) => {
                    let reason = "it is more advanced than the chosen backup, but has an earlier \
                                  date. Either a clock was wrong, or the state was moved back";
                    self.add(entry, SkipCause::EarlierDate, reason);
                    break;
                }
            }
        }
    }

    /// Adds those of `others` that dates cannot order against the `chosen` backups.
    pub(super) fn add_unordered(&mut self, others: &[&'a CatalogEntry], chosen: &[&CatalogEntry]) {
        let is_choice_from_future = chosen.iter().any(|entry| entry.is_from_future);
        let on_other_clock = others.iter().find(|entry| {
            entry.manifest_status == ManifestStatus::Intact
                && entry.is_from_future != is_choice_from_future
        });
        if let Some(entry) = on_other_clock {
            let reason = if is_choice_from_future {
                "a backup that is dated in the future is more advanced"
            } else {
                "it is dated in the future, and is not ahead of the chosen backup"
            };
            self.add(entry, SkipCause::FutureDate, reason);
        }

        for entry in others {
            let cause = match entry.manifest_status {
                ManifestStatus::Unreadable => SkipCause::Unreadable,
                // Without a date in its name, this may have been the latest backup.
                ManifestStatus::Corrupt
                    if entry.info.created.is_none() && !has_backup_name(&entry.path) =>
                {
                    SkipCause::Corrupt
                }
                ManifestStatus::Corrupt | ManifestStatus::Intact => continue,
            };
            let reason = entry.info.problem.as_deref().unwrap_or_default();
            self.add(entry, cause, reason);
        }
    }

    /// Returns the skipped backups, each with the blocks that it has beyond `baseline`.
    pub(super) fn finish(self, baseline: Baseline<'_>) -> Vec<SkippedBackup> {
        let reached = baseline.backup.advancement(baseline.only_server);
        let mut result = Vec::new();
        for (entry, mut skipped) in self.skipped {
            skipped.later_blocks = skipped.later_blocks.max(baseline.later_blocks_in(entry));
            let is_comparable = skipped.cause != SkipCause::OtherCluster
                || skipped.later_blocks != LaterBlocks::Absent;
            let head_number = entry.advancement(baseline.only_server).head_number;
            if is_comparable && let Some((head, chosen)) = head_number.zip(reached.head_number) {
                skipped.blocks_lost = Some(head.saturating_sub(chosen));
            }
            result.push(skipped);
        }
        result
    }

    /// Returns the reason why no backup in `directory` could be chosen.
    pub(super) fn into_error(self, directory: &Path) -> Error {
        let (corrupt, others): (Vec<_>, Vec<_>) = self
            .skipped
            .into_iter()
            .partition(|(_, skipped)| skipped.cause == SkipCause::Corrupt);
        if corrupt.is_empty() {
            return Error::no_backup(directory, NoBackup::NoneSound);
        }
        // After a rename, the backup of another cluster may be the one that the user needs.
        let of_other_clusters = others
            .into_iter()
            .filter(|(_, skipped)| skipped.cause == SkipCause::OtherCluster);
        let backups = corrupt
            .into_iter()
            .chain(of_other_clusters)
            .map(|(entry, skipped)| (entry.info.name.clone(), skipped.reason))
            .collect();
        Error::AllCorrupt {
            path: directory.to_owned(),
            backups,
        }
    }
}

impl Baseline<'_> {
    /// Returns the blocks of `entry` that are later than those of the chosen backups.
    ///
    /// Within one cluster they count unless they precede a reset. The blocks of another cluster count
    /// only if their numbers and times fit the same chain, as after a move to new addresses or a
    /// rename. Unless both heads can be read, common members suffice.
    pub(super) fn later_blocks_in(self, entry: &CatalogEntry) -> LaterBlocks {
        let own = entry.advancement(self.only_server);
        let reached = self.backup.advancement(self.only_server);
        if !own.has_later_head_than(reached)
            || self.follows_reset_of(entry)
            || self.follows_fork_of(entry)
        {
            return LaterBlocks::Absent;
        }
        let is_related = entry.cluster == self.backup.cluster
            || match self.heads(entry) {
                Some((own, chosen)) => own.may_share_chain_with(chosen),
                None => entry.member_group() == self.backup.member_group(),
            };
        match own.head_number {
            _ if !is_related => LaterBlocks::Absent,
            Some(number) if !own.has_unknown_head && !reached.has_unknown_head => {
                LaterBlocks::UpTo(number)
            }
            _ => LaterBlocks::Possible,
        }
    }

    /// Returns whether `entry` has a higher but earlier head than the chosen backups.
    fn follows_reset_of(self, entry: &CatalogEntry) -> bool {
        let own = entry.advancement(self.only_server);
        let reached = self.backup.advancement(self.only_server);
        // The numbers come first, because the time of a head may need a verification.
        own.head_number > reached.head_number
            && !own.has_unknown_head
            && !reached.has_unknown_head
            && self
                .heads(entry)
                .is_some_and(|(own, chosen)| own.timestamp < chosen.timestamp)
    }

    /// Returns whether the chosen backups have a format that the older `entry` did not have yet. Its
    /// log may then be longer only because it precedes a reset.
    fn follows_fork_of(self, entry: &CatalogEntry) -> bool {
        self.backup.advancement(self.only_server).has_unknown_head
            && !entry.advancement(self.only_server).has_unknown_head
            && entry.info.created < self.backup.info.created
    }

    /// Returns the heads of `entry` and of the chosen backups, if both can be read.
    fn heads(self, entry: &CatalogEntry) -> Option<(ChainPosition, ChainPosition)> {
        let own = entry.leading_position(self.only_server)?;
        Some((own, self.backup.leading_position(self.only_server)?))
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
            later_blocks: LaterBlocks::Absent,
        }
    }
}
