//! Chooses the backups to restore or recover from, given a directory of backups.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::slice;

use serde::Serialize;

use super::condition::{Condition, Corruption, Grade};
use super::error::{Error, NoBackup};
use super::listing::{BackupInfo, list};
use crate::cluster::find_member_id;
use crate::raft::Suffrage;
use crate::report::lossy_path;

/// The backups that were chosen from a directory.
#[derive(Debug)]
pub(crate) struct Selection {
    /// The chosen backups, newest first. There are several if each host backed up its own server.
    pub(crate) backups: Vec<PathBuf>,
    /// The corrupt backups that would otherwise have been chosen, newest first.
    pub(crate) skipped: Vec<SkippedBackup>,
}

/// A backup that was not chosen because it is corrupt.
#[derive(Debug, Serialize)]
pub(crate) struct SkippedBackup {
    #[serde(serialize_with = "lossy_path")]
    pub(crate) backup: PathBuf,
    /// The id of the first finding that shows corruption, or `None` if the backup cannot be read.
    pub(crate) finding: Option<&'static str>,
    pub(crate) reason: String,
    /// The number of blocks by which its unsafe head is ahead of the chosen backups, if known.
    pub(crate) blocks_lost: Option<u64>,
}

/// A corrupt backup that was passed over.
struct RejectedBackup<'a> {
    backup: &'a BackupInfo,
    corruption: Corruption,
}

/// The backups that were chosen and rejected, both newest first.
#[derive(Default)]
struct BackupChoice<'a> {
    chosen: Vec<&'a BackupInfo>,
    rejected: Vec<RejectedBackup<'a>>,
}

/// Chooses the newest backups in `directory` that together hold all voters, or `only_server`.
///
/// An unusable backup is always skipped. One whose only corruption is a wrong block hash is skipped
/// only if an older backup of the same servers is intact. An error about the cluster is not
/// corruption, and is left to the safety checks of the caller.
pub(crate) fn select(directory: &Path, only_server: Option<&str>) -> Result<Selection, Error> {
    let mut candidates = list(directory)?;
    candidates.reverse();
    if only_server.is_none() {
        retain_newest_cluster(&mut candidates);
    }

    let BackupChoice { chosen, rejected } = choose_backups(directory, &candidates, only_server)?;
    if chosen.is_empty() {
        return Err(no_usable_backup_error(directory, rejected));
    }

    let chosen_head = chosen
        .iter()
        .filter_map(|backup| highest_unsafe_head(backup, only_server))
        .max();
    let mut skipped = Vec::new();
    for RejectedBackup { backup, corruption } in rejected {
        let heads = highest_unsafe_head(backup, only_server).zip(chosen_head);
        skipped.push(SkippedBackup {
            backup: directory.join(&backup.name),
            finding: corruption.finding,
            reason: corruption.description,
            blocks_lost: heads.map(|(head, chosen_head)| head.saturating_sub(chosen_head)),
        });
    }
    let backups = chosen
        .iter()
        .map(|backup| directory.join(&backup.name))
        .collect();
    Ok(Selection { backups, skipped })
}

/// Goes through `candidates`, which are sorted newest first, until all wanted servers are covered.
fn choose_backups<'a>(
    directory: &Path,
    candidates: &'a [BackupInfo],
    only_server: Option<&str>,
) -> Result<BackupChoice<'a>, Error> {
    let mut chooser = BackupChooser {
        directory,
        only_server,
        remaining: candidates.iter(),
        conditions: HashMap::new(),
        choice: BackupChoice::default(),
    };

    let wanted_ids = if let Some(id) = only_server {
        vec![id.to_owned()]
    } else if let Some(newest) = chooser.choose_newest()? {
        let mut voters = voter_ids(newest);
        voters.retain(|id| !holds_server(newest, id));
        voters
    } else {
        Vec::new()
    };
    chooser.cover_servers(wanted_ids)?;
    Ok(chooser.choice)
}

/// Makes one pass over the backups of a directory, from newest to oldest.
struct BackupChooser<'a, 'b> {
    directory: &'b Path,
    only_server: Option<&'b str>,
    /// The backups that have not been considered yet.
    remaining: slice::Iter<'a, BackupInfo>,
    /// The conditions of the backups that have been verified, by name.
    conditions: HashMap<String, Condition>,
    choice: BackupChoice<'a>,
}

impl<'a> BackupChooser<'a, '_> {
    /// Chooses the newest acceptable backup, whichever servers it holds.
    fn choose_newest(&mut self) -> Result<Option<&'a BackupInfo>, Error> {
        while let Some(backup) = self.remaining.next() {
            if let Some(corruption) = self.reason_to_skip(backup)? {
                self.choice
                    .rejected
                    .push(RejectedBackup { backup, corruption });
            } else {
                self.choice.chosen.push(backup);
                return Ok(Some(backup));
            }
        }
        Ok(None)
    }

    /// Chooses the newest acceptable backup of each of the servers `wanted_ids`.
    fn cover_servers(&mut self, mut wanted_ids: Vec<String>) -> Result<(), Error> {
        while !wanted_ids.is_empty()
            && let Some(backup) = self.remaining.next()
        {
            if let Some(problem) = &backup.problem {
                // Without its manifest, we cannot rule out that the backup holds a wanted server.
                let corruption = Corruption {
                    finding: None,
                    description: problem.clone(),
                };
                self.choice
                    .rejected
                    .push(RejectedBackup { backup, corruption });
                continue;
            }
            if !wanted_ids.iter().any(|id| holds_server(backup, id)) {
                continue;
            }

            if let Some(corruption) = self.reason_to_skip(backup)? {
                self.choice
                    .rejected
                    .push(RejectedBackup { backup, corruption });
            } else {
                wanted_ids.retain(|id| !holds_server(backup, id));
                self.choice.chosen.push(backup);
            }
        }
        Ok(())
    }

    /// Returns the corruption of `backup` if it is unusable, or if an older backup is a better
    /// choice.
    fn reason_to_skip(&mut self, backup: &BackupInfo) -> Result<Option<Corruption>, Error> {
        let condition = self.verify_once(backup)?;
        let Some(corruption) = condition.corruption else {
            return Ok(None);
        };
        if condition.grade == Grade::Unusable || self.has_intact_substitute(backup)? {
            return Ok(Some(corruption));
        }
        Ok(None)
    }

    /// Returns whether one of the remaining backups is intact and can take the place of `corrupt`.
    fn has_intact_substitute(&mut self, corrupt: &BackupInfo) -> Result<bool, Error> {
        for older in self.remaining.as_slice() {
            let is_substitute = match self.only_server {
                Some(id) => holds_server(older, id),
                None => can_substitute_for(older, corrupt),
            };
            if is_substitute && self.verify_once(older)?.grade.is_intact() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the condition of `backup`, and verifies it if that has not happened yet.
    fn verify_once(&mut self, backup: &BackupInfo) -> Result<Condition, Error> {
        if let Some(condition) = self.conditions.get(&backup.name) {
            return Ok(condition.clone());
        }
        let condition = Condition::check(&self.directory.join(&backup.name))?;
        self.conditions
            .insert(backup.name.clone(), condition.clone());
        Ok(condition)
    }
}

/// Removes the backups that share no server with the newest one, so that a corrupt backup is never
/// replaced by the backup of another cluster. `backups` is sorted newest first.
fn retain_newest_cluster(backups: &mut Vec<BackupInfo>) {
    let Some(newest) = backups.iter().find(|backup| backup.problem.is_none()) else {
        return;
    };
    let cluster = server_ids(newest);
    backups.retain(|backup| backup.problem.is_some() || !server_ids(backup).is_disjoint(&cluster));
}

/// Returns whether `older` can be restored in place of `newer`.
///
/// It must hold at least one server of `newer`. It may lack the others only if they were not voters
/// yet when it was created.
fn can_substitute_for(older: &BackupInfo, newer: &BackupInfo) -> bool {
    let voters = voter_ids(older);
    let shares_a_server = newer.nodes.iter().any(|node| holds_server(older, &node.id));
    let lacks_a_voter = newer
        .nodes
        .iter()
        .any(|node| voters.contains(&node.id) && !holds_server(older, &node.id));
    shares_a_server && !lacks_a_voter
}

/// Returns whether `backup` has the state of the server that `id` refers to.
fn holds_server(backup: &BackupInfo, id: &str) -> bool {
    find_member_id(id, backup.nodes.iter().map(|node| node.id.as_str())).is_some()
}

/// Returns the ids of the voters in the newest configuration of a backup.
fn voter_ids(backup: &BackupInfo) -> Vec<String> {
    let configurations = backup
        .nodes
        .iter()
        .filter_map(|node| node.info.configuration.as_ref());
    let Some(newest) = configurations.max_by_key(|configuration| configuration.index) else {
        return Vec::new();
    };
    newest
        .servers
        .iter()
        .filter(|server| server.suffrage == Suffrage::Voter)
        .map(|server| server.id.clone())
        .collect()
}

/// Returns the ids of the servers that a backup holds, and of their voters.
fn server_ids(backup: &BackupInfo) -> BTreeSet<String> {
    backup
        .nodes
        .iter()
        .map(|node| node.id.clone())
        .chain(voter_ids(backup))
        .collect()
}

/// Returns the highest block number in the manifest, among all servers or for `only_server`.
fn highest_unsafe_head(backup: &BackupInfo, only_server: Option<&str>) -> Option<u64> {
    let server_ids = backup.nodes.iter().map(|node| node.id.as_str());
    let only_id = only_server.and_then(|id| find_member_id(id, server_ids));
    backup
        .nodes
        .iter()
        .filter(|node| only_id.is_none_or(|id| node.id == id))
        .filter_map(|node| Some(node.info.unsafe_head.as_ref()?.number))
        .max()
}

/// Returns the error for a directory from which no backup could be chosen.
fn no_usable_backup_error(directory: &Path, rejected: Vec<RejectedBackup<'_>>) -> Error {
    if rejected.is_empty() {
        return Error::no_backup(directory, NoBackup::NoneSound);
    }
    let backups = rejected
        .into_iter()
        .map(|rejected| {
            (
                rejected.backup.name.clone(),
                rejected.corruption.description,
            )
        })
        .collect();
    Error::AllCorrupt {
        path: directory.to_owned(),
        backups,
    }
}
