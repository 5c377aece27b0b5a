//! A directory of backups: their names, what each has, and removing old ones.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use super::archive::EXTENSION;
use super::condition::{Condition, Grade};
use super::error::Error;
use super::manifest::{Manifest, NodeEntry, NodeInfo};
use super::names::{names, names_in, stem};
use super::open::{Backup, Form};
use crate::durable::{self, LOCK_TIMEOUT, Publication, time_in_name, utc_now};
use crate::report::with_sources;

/// Maximum difference between the clocks of several machines.
const SKEW: Duration = Duration::from_secs(300);

/// One backup of a directory.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
pub struct Listed {
    /// Its name in the directory.
    pub name: String,
    /// Whether it is one file.
    pub archive: bool,
    /// Time at which it was begun.
    pub created: Option<Timestamp>,
    /// The directory it is of.
    pub source: Option<String>,
    /// Bytes of the files it holds.
    pub size: Option<u64>,
    /// Its servers and their state.
    pub nodes: Vec<NodeEntry>,
    /// Whether the Go tool made it, without hashes.
    #[serde(rename = "by_ancestor")]
    pub by_go_tool: bool,
    /// As 0.1.0 called it.
    #[doc(hidden)]
    #[serde(skip)]
    pub by_ancestor: bool,
    /// Reason why it can't be read.
    pub problem: Option<String>,
}

impl Listed {
    fn new(name: String, backup: &Backup) -> Listed {
        let manifest = backup.manifest();
        Listed {
            created: Some(creation_time(&name, backup)),
            name,
            archive: backup.form() == Form::Archive,

            source: Some(manifest.source.clone()),
            size: Some(manifest.total_size()),
            nodes: manifest.nodes.clone(),
            by_go_tool: backup.by_go_tool(),
            by_ancestor: backup.by_go_tool(),
            problem: None,
        }
    }
}

/// Returns when a backup was made. If its manifest is corrupt, the time in its name is more
/// reliable.
fn creation_time(name: &str, backup: &Backup) -> Timestamp {
    match time_in_name(stem(name)) {
        Some(time) if backup.has_modified_manifest() => time,
        _ => backup.manifest().created,
    }
}

/// Lists the backups in `directory`, oldest first, by their manifests alone. One that can't be read
/// takes its place by the time in its name. Of those that somebody has renamed, which [`prune`]
/// never removes, only what opens as one is listed.
pub fn list(directory: &Path) -> Result<Vec<Listed>, Error> {
    let [own, others] = names(directory)?;
    let open = |name: String| match Backup::open(&directory.join(&name)) {
        Ok(backup) => Listed::new(name, &backup),
        Err(error) => {
            let (archive, problem) = (name.ends_with(EXTENSION), Some(with_sources(&error)));
            Listed {
                name,
                archive,
                problem,
                ..Listed::default()
            }
        }
    };
    let others = others
        .into_iter()
        .map(open)
        .filter(|listed| listed.problem.is_none());
    let mut listed: Vec<Listed> = own.into_iter().map(open).chain(others).collect();
    // The sort is stable: backups of one moment stay in the order of their names.
    listed.sort_by_key(|it| it.created.or_else(|| time_in_name(stem(&it.name))));
    Ok(listed)
}

/// Outcome for the backups in a directory.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize)]
#[non_exhaustive]
pub struct Pruned {
    /// Names of those that were removed, or would be, oldest first.
    pub removed: Vec<String>,
    /// Names of those that are kept, oldest first.
    pub kept: Vec<String>,
    /// Backups that are kept beyond the number, because every newer one of their servers is in
    /// worse condition.
    pub last_sound: Vec<String>,
    /// Backups that are kept beyond the number, because Raft cannot start from any backup of their
    /// servers.
    pub none_sound: Vec<String>,
    /// The kept backups of each set of servers in which no backup passes verification. A set that
    /// has no more than the number to keep is not verified.
    pub none_valid: Vec<String>,
    /// Backups that are kept and not counted, because a wrong clock dated them in the future: if
    /// they counted as the newest, all others would look old until then.
    pub from_the_future: Vec<String>,
    /// Names of what is left alone: no manifest of this tool says what it is.
    pub left: Vec<String>,
    /// Names of what calls that were killed had left, and that is removed, or would be.
    pub cleaned: Vec<String>,
}

/// The servers that a backup is of: id and address of each. Two clusters may have the same ids.
type ServerSet = BTreeSet<(String, Option<String>)>;

/// Removes all but the newest `keep` backups of each set of servers, but never the newest one of a
/// set that passes [`verify`](super::verify).
///
/// # Errors
/// Nothing is removed when a backup can't be looked at, as opposed to one that is looked at and
/// damaged.
pub fn prune(directory: &Path, keep: usize, dry_run: bool) -> Result<Pruned, Error> {
    let _alone = if dry_run {
        None
    } else {
        Some(durable::lock_exclusive(directory, LOCK_TIMEOUT)?)
    };
    let mut pruned = Pruned::default();
    for backups in sets(directory, &mut pruned)?.into_values() {
        choose(directory, backups, keep, &mut pruned)?;
    }
    pruned.kept.extend_from_slice(&pruned.from_the_future);
    if dry_run {
        pruned.cleaned = Publication::left_over(directory)?;
    } else {
        pruned.cleaned = Publication::remove_left_over(directory)?;
        pruned
            .removed
            .iter()
            .try_for_each(|name| Publication::retire(directory, name))?;
    }
    Ok(pruned)
}

/// The backups of each set of servers, oldest first. What no manifest of this tool describes is
/// left alone.
fn sets(directory: &Path, pruned: &mut Pruned) -> Result<BTreeMap<ServerSet, Vec<String>>, Error> {
    let latest = utc_now().saturating_add(SKEW).unwrap_or(Timestamp::MAX);
    let mut found = Vec::new();
    for name in names_in(directory)? {
        match Backup::open(&directory.join(&name)) {
            Ok(backup) if backup.by_go_tool() => pruned.left.push(name),
            Ok(backup) if creation_time(&name, &backup) > latest => {
                pruned.from_the_future.push(name)
            }
            Ok(backup) => found.push((
                creation_time(&name, &backup),
                servers(backup.manifest()),
                name,
            )),
            Err(error) if error.is_damage() => pruned.left.push(name),
            Err(error) => return Err(error),
        }
    }
    // Stable: those of one moment stay in the order of their names.
    found.sort_by_key(|(created, ..)| *created);
    let mut sets: BTreeMap<ServerSet, Vec<String>> = BTreeMap::new();
    found
        .into_iter()
        .for_each(|(_, servers, name)| sets.entry(servers).or_default().push(name));
    Ok(sets)
}

fn servers(manifest: &Manifest) -> ServerSet {
    let address = |id: &str, info: &NodeInfo| {
        let servers = &info.configuration.as_ref()?.servers;
        servers
            .iter()
            .find(|server| server.id == id)
            .map(|server| server.address.clone())
    };
    manifest
        .nodes
        .iter()
        .map(|node| (node.id.clone(), address(&node.id, &node.info)))
        .collect()
}

/// Decides which backups of one set of servers are removed. `names` is sorted oldest first.
///
/// Beyond the newest `keep`, a usable backup is kept if it is in better condition than every newer
/// one. That preserves the newest backup that passes verification, and the one that `restore`
/// chooses.
fn choose(
    directory: &Path,
    mut names: Vec<String>,
    keep: usize,
    pruned: &mut Pruned,
) -> Result<(), Error> {
    let old_count = names.len().saturating_sub(keep);
    if old_count == 0 {
        pruned.kept.append(&mut names);
        return Ok(());
    }

    let mut best = Grade::Unusable;
    let mut better_than_newer = Vec::new();
    for (position, name) in names.iter().enumerate().rev() {
        let grade = Condition::check(&directory.join(name))?.grade;
        if grade > best {
            best = grade;
            better_than_newer.push(position);
        }
        if best == Grade::Valid {
            break;
        }
    }

    for (position, name) in names.into_iter().enumerate() {
        if position < old_count {
            if best == Grade::Unusable {
                pruned.none_sound.push(name.clone());
            } else if better_than_newer.contains(&position) {
                pruned.last_sound.push(name.clone());
            } else {
                pruned.removed.push(name);
                continue;
            }
        }
        if best != Grade::Valid {
            pruned.none_valid.push(name.clone());
        }
        pruned.kept.push(name);
    }
    Ok(())
}
