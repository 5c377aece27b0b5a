//! The choice of what to restore or recover from a directory of backups.

use std::collections::{BTreeSet, HashMap};
use std::path::{Path, PathBuf};

use serde::Serialize;

use super::condition::{Condition, Corruption, Grade};
use super::error::{Error, NoBackup};
use super::retention::{Listed, list};
use crate::cluster::member_meant;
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
    /// How far its unsafe head is ahead of the chosen backups, or `None` if a manifest does not
    /// say.
    pub(crate) blocks_lost: Option<u64>,
}

/// Chooses the newest backups in `directory` that together hold all voters, or the server `only`.
///
/// An unusable backup is always skipped. One whose only corruption is a wrong block hash is skipped
/// only if an older backup of the same servers is intact. An error about the cluster is not
/// corruption, and is left to the safety checks of the caller.
pub(crate) fn select(directory: &Path, only: Option<&str>) -> Result<Selection, Error> {
    let mut candidates = list(directory)?;
    candidates.reverse();
    if only.is_none() {
        retain_newest_cluster(&mut candidates);
    }

    let mut conditions = Conditions {
        directory,
        checked: HashMap::new(),
    };
    // The ids that no chosen backup holds yet. Without `only`, the first chosen backup names them.
    let mut wanted: Option<Vec<String>> = only.map(|id| vec![id.to_owned()]);
    let mut chosen = Vec::new();
    let mut rejected = Vec::new();
    for (position, candidate) in candidates.iter().enumerate() {
        if let Some(wanted) = &wanted {
            if wanted.is_empty() {
                break;
            }
            if let Some(problem) = &candidate.problem {
                // Without its manifest, we cannot rule out that the backup holds a wanted server.
                rejected.push((
                    candidate,
                    Corruption {
                        finding: None,
                        description: problem.clone(),
                    },
                ));
                continue;
            }
            if !wanted.iter().any(|id| holds(candidate, id)) {
                continue;
            }
        }

        let condition = conditions.get(candidate)?;
        if let Some(corruption) = condition.corruption {
            let older = &candidates[position + 1..];
            if condition.grade == Grade::Unusable
                || conditions.has_intact_substitute(candidate, older, only)?
            {
                rejected.push((candidate, corruption));
                continue;
            }
        }
        wanted
            .get_or_insert_with(|| voters(candidate))
            .retain(|id| !holds(candidate, id));
        chosen.push(candidate);
    }

    if chosen.is_empty() {
        return Err(nothing_chosen(directory, rejected));
    }
    let chosen_head = chosen
        .iter()
        .filter_map(|backup| unsafe_head(backup, only))
        .max();
    let skipped = rejected
        .into_iter()
        .map(|(backup, corruption)| SkippedBackup {
            backup: directory.join(&backup.name),
            finding: corruption.finding,
            reason: corruption.description,
            blocks_lost: unsafe_head(backup, only)
                .zip(chosen_head)
                .map(|(head, chosen)| head.saturating_sub(chosen)),
        });
    let backups = chosen
        .iter()
        .map(|backup| directory.join(&backup.name))
        .collect();
    Ok(Selection {
        backups,
        skipped: skipped.collect(),
    })
}

/// Verifies the backups of a directory on demand, each at most once.
struct Conditions<'a> {
    directory: &'a Path,
    checked: HashMap<String, Condition>,
}

impl Conditions<'_> {
    fn get(&mut self, backup: &Listed) -> Result<Condition, Error> {
        if let Some(condition) = self.checked.get(&backup.name) {
            return Ok(condition.clone());
        }
        let condition = Condition::check(&self.directory.join(&backup.name))?;
        self.checked.insert(backup.name.clone(), condition.clone());
        Ok(condition)
    }

    /// Returns whether one of the `older` backups is intact and can take the place of `corrupt`.
    fn has_intact_substitute(
        &mut self,
        corrupt: &Listed,
        older: &[Listed],
        only: Option<&str>,
    ) -> Result<bool, Error> {
        for backup in older {
            let is_substitute = match only {
                Some(id) => holds(backup, id),
                None => holds_same_servers(backup, corrupt),
            };
            if is_substitute && self.get(backup)?.grade >= Grade::Intact {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// Removes the backups that share no server with the newest one, so that a corrupt backup is never
/// replaced by the backup of another cluster. `backups` is sorted newest first.
fn retain_newest_cluster(backups: &mut Vec<Listed>) {
    let Some(newest) = backups.iter().find(|backup| backup.problem.is_none()) else {
        return;
    };
    let cluster = server_ids(newest);
    backups.retain(|backup| backup.problem.is_some() || !server_ids(backup).is_disjoint(&cluster));
}

/// Returns whether `older` holds the servers of `newer`, apart from those that were not voters yet.
fn holds_same_servers(older: &Listed, newer: &Listed) -> bool {
    let voters = voters(older);
    let shares_a_server = newer.nodes.iter().any(|node| holds(older, &node.id));
    shares_a_server
        && newer
            .nodes
            .iter()
            .all(|node| holds(older, &node.id) || !voters.contains(&node.id))
}

fn holds(backup: &Listed, id: &str) -> bool {
    member_meant(id, backup.nodes.iter().map(|node| node.id.as_str())).is_some()
}

/// Returns the ids of the voters in the newest configuration of a backup.
fn voters(backup: &Listed) -> Vec<String> {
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
fn server_ids(backup: &Listed) -> BTreeSet<String> {
    backup
        .nodes
        .iter()
        .map(|node| node.id.clone())
        .chain(voters(backup))
        .collect()
}

/// Returns the highest block number in the manifest, among all servers or for the server `only`.
fn unsafe_head(backup: &Listed, only: Option<&str>) -> Option<u64> {
    let only =
        only.and_then(|id| member_meant(id, backup.nodes.iter().map(|node| node.id.as_str())));
    let nodes = backup
        .nodes
        .iter()
        .filter(|node| only.is_none_or(|id| node.id == id));
    nodes
        .filter_map(|node| Some(node.info.unsafe_head.as_ref()?.number))
        .max()
}

fn nothing_chosen(directory: &Path, rejected: Vec<(&Listed, Corruption)>) -> Error {
    let path = directory.to_owned();
    if rejected.is_empty() {
        return Error::NoBackup {
            path,
            reason: NoBackup::NoneSound,
        };
    }
    let backups = rejected
        .into_iter()
        .map(|(backup, corruption)| (backup.name.clone(), corruption.description));
    Error::AllCorrupt {
        path,
        backups: backups.collect(),
    }
}
