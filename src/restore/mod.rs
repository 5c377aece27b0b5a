//! Replaces servers' directories by a backup: all of them or none, and never worse than before.
//!
//! 1. [`prepare`] stages the backup inside the state directory, hashes it in the same pass, and
//!    verifies what it staged.
//! 2. The [`RestorePlan`] says what would change, and which guards refuse it.
//! 3. [`Prepared::commit`] swaps the directories in, by the journal of [`durable`]. Dropped
//!    instead, nothing has changed.

mod comparison;
mod compat;
mod destination;
mod error;
mod rename;
pub(crate) mod rewrite_members;
mod safety_checks;
mod stage;
mod undo;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

#[doc(hidden)]
pub use RestorePlan as Plan;
use comparison::Comparison;
#[doc(hidden)]
#[expect(deprecated, reason = "who uses it is warned")]
pub use compat::{Options, PreparedPath, discard};
use destination::Destinations;
pub use error::Error;
pub use rename::Rename;
pub(crate) use rewrite_members as new_names; // TEMP
#[doc(hidden)]
pub use safety_checks::GUARDS;
use serde::Serialize;
use stage::Staged;
use undo::Undo;
pub(crate) use undo::{has_record, is_replaced};

use crate::backup::{Backup, ConfigurationInfo, NodeEntry, NodeInfo};
use crate::cluster::member_meant;
use crate::durable::{self, Committed, IoError, LOCK_TIMEOUT, Owner};
use crate::payload::Head;
use crate::raft::{Configuration, ConfigurationAt, Index, Term};
use crate::report::{Finding, Progress, judge, lossy_path};
use crate::state::{Replacement, Stage, StateDir, dir, is_state};

/// Options of a restore.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct RestoreOptions<'a> {
    /// The backup, or the `.replaced-<time>` in which a replacement kept the state from before.
    pub backup: &'a Path,
    /// A server's directory, or the directory that holds them.
    pub state_dir: &'a Path,
    /// The only server to restore.
    pub node: Option<&'a str>,
    /// The owner of everything; otherwise that of what is replaced, or of the state directory, or
    /// where that is root the one that the backup recorded, when these may be set.
    pub owner: Option<Owner>,
    /// Guards to override.
    pub allow: &'a [String],
    /// Directories of other servers of the cluster.
    pub peer_states: &'a [PathBuf],
    /// Other names.
    pub rename: &'a Rename,
    /// Time to wait for each lock.
    pub lock_timeout: Duration,
}

impl<'a> RestoreOptions<'a> {
    /// All servers of `backup`, under the names that they have there; no guard is overridden.
    pub fn new(backup: &'a Path, state_dir: &'a Path) -> RestoreOptions<'a> {
        const SAME: &Rename = &Rename {
            servers: Vec::new(),
            addresses: Vec::new(),
        };
        RestoreOptions {
            backup,
            state_dir,
            node: None,
            owner: None,
            allow: &[],
            peer_states: &[],
            rename: SAME,
            lock_timeout: LOCK_TIMEOUT,
        }
    }
}

/// Changes that a restore would make, and findings against it.
#[derive(Debug, Default, Serialize)]
pub struct RestorePlan {
    /// The backup.
    #[serde(serialize_with = "lossy_path")]
    pub backup: PathBuf,
    /// The directory whose entries are replaced.
    #[serde(serialize_with = "lossy_path")]
    pub root: PathBuf,
    /// The servers.
    pub nodes: Vec<NodeChange>,
    /// Each file.
    pub files: Vec<FileChange>,
    /// Paths of the backup that are not raft's, and not restored.
    pub left_out: Vec<String>,
    /// Findings about the backup, and those of the guards. One that is allowed is a warning.
    pub findings: Vec<Finding>,
    /// Ids of the guards that refuse it.
    pub refused_by: Vec<&'static str>,
    /// The owner that files get though the backup has another, and that one.
    #[serde(skip)]
    pub owner: Option<[Owner; 2]>,
}

/// A server, before and after.
#[derive(Debug, Serialize)]
pub struct NodeChange {
    /// Its id in the backup.
    pub id: String,
    /// Its directory.
    #[serde(serialize_with = "lossy_path")]
    pub directory: PathBuf,
    /// The same, as 0.1.0 called it.
    #[doc(hidden)]
    #[serde(serialize_with = "lossy_path")]
    pub folder: PathBuf,
    /// Present state; none when there is none.
    pub now: Option<NodeInfo>,
    /// Reason why the present state can't be read.
    pub now_unreadable: Option<String>,
    /// State after the restore.
    pub after: Option<NodeInfo>,
    /// The unsafe head that it would have, as far as the backup can be read.
    #[serde(skip)]
    pub head: Option<Head>,
}

/// A file, before and after.
#[derive(Debug, Serialize)]
pub struct FileChange {
    /// Its path, relative to the root.
    #[serde(serialize_with = "lossy_path")]
    pub path: PathBuf,
    /// Bytes that it has; none when it isn't there.
    pub now: Option<u64>,
    /// Bytes that it would have; none when it would be gone.
    pub after: Option<u64>,
}

/// A restore that is staged and verified.
#[derive(Debug)]
pub struct Prepared {
    /// The changes that it would make.
    pub plan: RestorePlan,
    /// The names under which the backup can take the place of another cluster that is there.
    pub(crate) names: Option<Rename>,
    /// None when it was refused before anything was staged.
    held: Option<Stage>,
    /// Whether this is an undo, and its record proves that no server has changed since the
    /// replacement.
    pub(crate) is_lossless_undo: bool,
}

impl Prepared {
    /// Swaps the servers in; returns the plan, and where what was there is now. A plan that is
    /// refused changes nothing.
    ///
    /// # Errors
    /// Also when a node started since the plan was made, or something else changed what is there.
    pub fn commit(self) -> (RestorePlan, Result<Option<Committed>, Error>) {
        let committed = match self.held {
            Some(stage) if self.plan.refused_by.is_empty() => {
                stage.commit().map(Some).map_err(Error::from)
            }
            _ => Ok(None),
        };
        (self.plan, committed)
    }
}

/// Parameter of [`prepare`]: [`RestoreOptions`].
pub trait Request {
    /// Result of [`prepare`]: [`Prepared`].
    type Prepared;

    /// As [`prepare`].
    fn prepare(&self, progress: &dyn Progress) -> Result<Self::Prepared, Error>;
}

impl Request for RestoreOptions<'_> {
    type Prepared = Prepared;

    fn prepare(&self, progress: &dyn Progress) -> Result<Prepared, Error> {
        stage_and_judge(self, progress)
    }
}

/// Stages and verifies a backup, and judges what restoring it would mean. What is there isn't
/// changed.
pub fn prepare<R: Request>(options: &R, progress: &dyn Progress) -> Result<R::Prepared, Error> {
    options.prepare(progress)
}

fn stage_and_judge(
    options: &RestoreOptions<'_>,
    progress: &dyn Progress,
) -> Result<Prepared, Error> {
    if let Some(undo) = Undo::find(options)? {
        return undo.prepare(options, progress);
    }
    let backup = open(options.backup)?;
    let manifest = backup.manifest();
    let ids = chosen(&backup, options)?;
    let place = Destinations::find(options, &ids)?;
    refuse_inside(options.backup, &place)?;
    let files: Vec<(PathBuf, u64)> = manifest
        .files
        .iter()
        .filter_map(|file| Some((place.file_target(&file.path)?, file.size)))
        .collect();
    let needed_len = files
        .iter()
        .map(|(_, len)| *len)
        .fold(0, u64::saturating_add);

    let mut replacement =
        Replacement::begin(place.places.clone(), options.owner, options.lock_timeout)?;
    if !place.places.is_within {
        for name in &place.places.names {
            replacement
                .root()
                .check_replaceable(name, is_state)
                .map_err(|error| place.refusal(error.into()))?;
        }
    }
    let mut plan = lock_and_check_space(&mut replacement, options, needed_len)?;
    if !plan.refused_by.is_empty() {
        return Ok(Prepared {
            plan,
            names: None,
            held: None,
            is_lossless_undo: false,
        });
    }

    progress.expect(manifest.total_size());
    let staged = Staged::new(replacement.stage()?, &backup, &place, options, progress)
        .map_err(|error| place.refusal(error))?;
    plan.owner = staged.owner;
    plan.left_out = foreign_files(&backup, &place);
    let comparison = Comparison {
        nodes: &manifest.nodes,
        place: &place,
        staged: &staged,
        options,
    };
    let names = comparison.add_to(&mut plan, files)?;
    plan.judge(options.allow);
    Ok(Prepared {
        plan,
        names,
        held: Some(staged.new),
        is_lossless_undo: false,
    })
}

/// Locks the servers, and starts a plan with the safety checks that must pass before anything is
/// staged.
fn lock_and_check_space(
    replacement: &mut Replacement,
    options: &RestoreOptions<'_>,
    needed_len: u64,
) -> Result<RestorePlan, Error> {
    let root = replacement.root().path().to_owned();
    let mut plan = RestorePlan {
        backup: options.backup.to_owned(),
        root,
        ..RestorePlan::default()
    };
    match replacement.lock(options.lock_timeout) {
        Err(dir::Error::Locked { path, .. }) => plan.findings.push(safety_checks::locked(&path)),
        Err(error @ dir::Error::InUse { .. }) => plan.findings.push(safety_checks::in_use(&error)),
        locked => locked?,
    }
    match replacement.needs(needed_len) {
        Err(dir::Error::NoSpace { path, needed, free }) => plan
            .findings
            .push(safety_checks::space(&path, needed, free)),
        fits => fits?,
    }
    plan.judge(options.allow);
    Ok(plan)
}

/// Returns the files of the restored servers that are in the backup but are not Raft's.
fn foreign_files(backup: &Backup, place: &Destinations) -> Vec<String> {
    let mut foreign = Vec::new();
    for file in &backup.manifest().files {
        let id = file.path.split('/').next().unwrap_or_default();
        let is_restored_server = place.nodes.iter().any(|(restored, _)| restored == id);
        if is_restored_server && place.file_target(&file.path).is_none() {
            foreign.push(file.path.clone());
        }
    }
    foreign
}

/// Opens a backup, or what a replacement kept.
pub(crate) fn open(path: &Path) -> Result<Backup, Error> {
    Ok(if is_replaced(path) {
        Backup::of_replaced(path)
    } else {
        Backup::open(path)
    }?)
}

/// The members by the newest configuration of the backup. A server that was down may still have
/// members that were removed.
fn newest_members(nodes: &[NodeEntry]) -> Option<ConfigurationAt> {
    let latest = nodes
        .iter()
        .filter_map(|node| node.info.configuration.as_ref());
    let ConfigurationInfo { index, servers } = latest.max_by_key(|at| at.index)?.clone();
    Some(ConfigurationAt {
        index: Index(index),
        term: Term(0),
        configuration: Arc::new(Configuration { servers }),
    })
}

/// The servers to restore: their ids in the backup and after.
fn chosen(backup: &Backup, options: &RestoreOptions<'_>) -> Result<Vec<(String, String)>, Error> {
    let nodes = &backup.manifest().nodes;
    let ids: Vec<String> = nodes.iter().map(|node| node.id.clone()).collect();
    let chosen = match options
        .node
        .map(|only| (only, member_meant(only, ids.iter().map(String::as_str))))
    {
        Some((only, None)) => {
            return Err(Error::UnknownNode {
                id: only.to_owned(),
                known: ids,
            });
        }
        Some((_, Some(only))) => vec![only.to_owned()],
        None => ids,
    };
    if !options.rename.is_empty() {
        let members = newest_members(nodes)
            .map(|at| at.configuration.servers.clone())
            .unwrap_or_default();
        let mut missing: Vec<String> = members
            .iter()
            .map(|it| it.id.clone())
            .filter(|id| !chosen.contains(id))
            .collect();
        missing.sort();
        if !missing.is_empty() {
            return Err(Error::RenameAlone { missing });
        }
        let latest = nodes
            .iter()
            .filter_map(|node| node.info.configuration.as_ref());
        let configurations: Vec<Configuration> = latest
            .map(|at| Configuration {
                servers: at.servers.clone(),
            })
            .collect();
        options.rename.check(&configurations)?;
    }
    Ok(chosen
        .into_iter()
        .map(|id| (id.clone(), options.rename.id(&id)))
        .collect())
}

/// Refuses a backup inside a directory that would be replaced, because it would be moved away, and
/// a target inside the backup, because the backup would be changed.
fn refuse_inside(backup: &Path, place: &Destinations) -> Result<(), Error> {
    let looking = IoError::when("inspecting", backup);
    if backup.is_dir() && durable::is_within(&place.places.root, [backup]).map_err(&looking)? {
        return Err(Error::IntoBackup {
            path: place.places.root.clone(),
        });
    }
    let dirs = if place.places.is_within {
        Vec::new()
    } else {
        place.places.dirs()
    };
    match durable::is_within(backup, dirs.iter().map(StateDir::path)).map_err(looking)? {
        true => Err(Error::Inside {
            backup: backup.to_owned(),
        }),
        false => Ok(()),
    }
}

impl RestorePlan {
    /// Sets which guards refuse the plan; those that are allowed become warnings.
    pub(crate) fn judge(&mut self, allow: &[String]) {
        self.refused_by = judge(&mut self.findings, allow, |finding| {
            GUARDS.contains(&finding.id)
        });
    }
}
