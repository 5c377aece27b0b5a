//! A plan on disk: the state of all its servers, or of one.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{Access, access};

use super::Error;
use super::applied_state::{AppliedState, applied_state};
use super::input::Input;
use super::plan_file::{PlanFile, server_files};
use crate::cluster::{CLUSTER_FILE, ClusterFile, member_meant};
use crate::durable::{self, IoError, LOCK_TIMEOUT, Owner, Recovery};
use crate::plan::{NodePlan, Plan};
use crate::state::dir::{DIR_MODE, FILE_MODE, SNAPSHOTS_DIR, StateDir};
use crate::state::{
    Depth, Node, Places, Replacement, SALVAGE_FILE, SalvageMark, Stage, has_state, is_server,
};

/// Mode of a snapshot's files. (hashicorp/raft file_snapshot.go: 0666 less the usual umask)
const SNAPSHOT_FILE_MODE: u32 = 0o644;

/// Destination of a plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Destination<'a> {
    /// A directory for new state, which holds no other.
    New(&'a Path),
    /// The directory that holds the servers' directories, or one server's own: what is there is
    /// replaced when it is what the plan saw.
    InPlace(&'a Path),
}

/// Options for writing a plan.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct ApplyOptions<'a> {
    /// Write this server's state alone.
    pub only: Option<&'a str>,
    /// The owner of the files; otherwise the owner of the directory that is replaced.
    pub owner: Option<Owner>,
    /// Time to wait for each lock.
    pub lock_timeout: Duration,
}

impl Default for ApplyOptions<'_> {
    fn default() -> Self {
        ApplyOptions {
            only: None,
            owner: None,
            lock_timeout: LOCK_TIMEOUT,
        }
    }
}

/// Outcome for a server's directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// It has the planned state now.
    Written,
    /// It had the planned state already.
    Unchanged,
    /// It started from the planned state and has gone on: it is left as it is.
    GoneOn,
}

/// Outcome of applying a plan.
#[derive(Debug)]
pub struct Applied {
    /// For each server that was asked for: its id and what became of it.
    pub servers: Vec<(String, Change)>,
    /// Value of `--raft.storage.dir` with which op-conductor finds it there; none when the
    /// directory's name is not the server's id.
    pub storage_dir: Option<PathBuf>,
    /// Directory that has the replaced state.
    pub replaced: Option<PathBuf>,
    /// Replacements that earlier commands had left unfinished; they were settled first.
    pub recovered: Vec<Recovery>,
}

/// Writes a plan: all servers that are asked for, or none. The same plan gives the same bytes
/// everywhere.
///
/// Where a server's directory is a volume, what is in it is replaced, volume by volume, when all of
/// it is ready. If that is interrupted, the same call goes on with it.
///
/// # Errors
/// Also when a target has state that the plan didn't see. Nothing is changed by any error, but for
/// [`crate::durable::Error::Unfinished`].
pub fn apply(
    file: &PlanFile,
    target: Destination<'_>,
    options: &ApplyOptions<'_>,
) -> Result<Applied, Error> {
    apply_by_volume(file, target, options).map(|(applied, _)| applied)
}

/// As [`apply()`]; also returns the directories that have more of the replaced state, each in a
/// server's own volume.
pub(crate) fn apply_by_volume(
    file: &PlanFile,
    target: Destination<'_>,
    options: &ApplyOptions<'_>,
) -> Result<(Applied, Vec<PathBuf>), Error> {
    apply_where(file, target, options, &is_mount_point)
}

pub(super) fn apply_where(
    file: &PlanFile,
    target: Destination<'_>,
    options: &ApplyOptions<'_>,
    is_mount_point: &dyn Fn(&Path) -> Result<bool, Error>,
) -> Result<(Applied, Vec<PathBuf>), Error> {
    let (spec, head) = (file.cluster()?, file.head.bytes()?);
    let plan = Plan::recovered(&spec, file.index, &head)?;
    file.check(&plan)?;
    let whole = Destinations::find(target, file, options.only)?;
    let places = whole.by_volume(is_mount_point)?;
    let (mut replacements, mut servers, mut empty) = (Vec::new(), Vec::new(), None);
    for place in &places {
        let owner = options.owner.or_else(|| place.owner());
        let mut replacement =
            Replacement::begin(place.places.clone(), owner, options.lock_timeout)?;
        replacement.lock(options.lock_timeout)?;
        if place.is_server() || places.len() > 1 {
            // The files of one server, half old and half new, can't be judged before.
            replacement.settle()?;
        }
        for id in &place.places.names {
            let now = replacement.now(id);
            let is_empty = !now.path().exists() || !has_state(now.path())?;
            servers.push((
                id.clone(),
                if is_empty {
                    Change::Written
                } else {
                    place.judge(file, id, &now)?
                },
            ));
            empty = empty.or(is_empty.then(|| id.clone()));
        }
        replacements.push(replacement);
    }
    let has_gone_on = servers.iter().find(|(_, change)| *change == Change::GoneOn);
    if let (Some((other, _)), Some(id)) = (has_gone_on, empty) {
        return Err(Error::Forgotten {
            id,
            other: other.clone(),
        });
    }
    let writes = |id: &str| {
        servers
            .iter()
            .any(|(known, change)| known == id && *change == Change::Written)
    };
    let writes_any = servers.iter().any(|(id, _)| writes(id));
    let mut ready = Vec::new();
    for (replacement, place) in replacements.into_iter().zip(&places) {
        // cluster.json is that of all servers.
        let is_written = if place.is_server() {
            place.places.names.iter().any(|id| writes(id))
        } else {
            writes_any
        };
        ready.push(match is_written {
            true => Ok(stage(replacement, place, &plan, file, writes)?),
            false => Err(replacement),
        });
    }
    let (mut replaced, mut recovered) = (Vec::new(), Vec::new());
    for part in ready {
        let committed = match part {
            Ok(stage) => stage.commit()?,
            Err(replacement) => replacement.leave()?,
        };
        replaced.extend(committed.replaced);
        recovered.extend(committed.recovered);
    }
    let ids = &whole.places.names;
    servers.sort_by_key(|(id, _)| ids.iter().position(|known| known == id));
    let mut replaced = replaced.into_iter();
    let applied = Applied {
        servers,
        storage_dir: whole.storage_dir(),
        replaced: replaced.next(),
        recovered,
    };
    Ok((applied, replaced.collect()))
}

/// Whether a server's directory is where a volume is mounted.
fn is_mount_point(path: &Path) -> Result<bool, Error> {
    let looking = IoError::when("looking at", path);
    let (Some(name), true) = (path.file_name(), path.is_dir()) else {
        return Ok(false);
    };
    let above = durable::Directory::open_to_pass(durable::parent(path)).map_err(&looking)?;
    Ok(above.is_mount_point(name).map_err(&looking)?)
}

/// Destinations of the servers of one call.
struct Destinations {
    places: Places,
    is_new: bool,
}

impl Destinations {
    fn find(
        target: Destination<'_>,
        file: &PlanFile,
        only: Option<&str>,
    ) -> Result<Destinations, Error> {
        let known = file.ids();
        let ids = match only.map(|id| (id, member_meant(id, known.iter().map(String::as_str)))) {
            Some((id, None)) => {
                return Err(Error::UnknownServer {
                    id: id.to_owned(),
                    known,
                });
            }
            Some((_, Some(id))) => vec![id.to_owned()],
            None => known,
        };
        let (Destination::New(path) | Destination::InPlace(path)) = target;
        let is_new = matches!(target, Destination::New(_));
        let has_name_of =
            |id: &str| path.file_name().is_some_and(|name| name == id) && !path.join(id).exists();
        let is_own = matches!(ids.as_slice(), [only] if !is_new && has_name_of(only));
        let is_server = is_own || path.exists() && is_server(path)?;
        if is_server && is_new {
            return Err(Error::Existing {
                path: path.to_owned(),
            });
        }
        if is_server && ids.len() > 1 {
            return Err(Error::OneDirectory {
                path: path.to_owned(),
                servers: ids.len(),
            });
        }
        let places = Places {
            root: path.to_owned(),
            is_within: is_server,
            names: ids,
        };
        Ok(Destinations { places, is_new })
    }

    /// The same with each server by itself that has a volume of its own: a mount point stays, and
    /// what is in it is replaced. The others come first, and cluster.json with them.
    fn by_volume(
        &self,
        is_mount_point: &dyn Fn(&Path) -> Result<bool, Error>,
    ) -> Result<Vec<Destinations>, Error> {
        let whole = |names| Destinations {
            places: Places {
                names,
                ..self.places.clone()
            },
            is_new: self.is_new,
        };
        if self.is_server() {
            return Ok(vec![whole(self.places.names.clone())]);
        }
        let (mut together, mut apart) = (Vec::new(), Vec::new());
        for id in &self.places.names {
            let root = self.places.root.join(id);
            if is_mount_point(&root)? {
                let places = Places {
                    root,
                    is_within: true,
                    names: vec![id.clone()],
                };
                apart.push(Destinations {
                    places,
                    is_new: self.is_new,
                });
            } else {
                together.push(id.clone());
            }
        }
        // One that nobody may write to, as that of a container's mounts, has no cluster.json
        // either.
        if !together.is_empty() || access(&self.places.root, Access::WRITE_OK).is_ok() {
            apart.insert(0, whole(together));
        }
        Ok(apart)
    }

    /// Whether the root is the directory of the only server.
    fn is_server(&self) -> bool {
        self.places.is_within
    }

    fn storage_dir(&self) -> Option<PathBuf> {
        let root = &self.places.root;
        match self.places.names.as_slice() {
            _ if !self.is_server() => Some(root.clone()),
            [only] if root.file_name().is_some_and(|name| name == only.as_str()) => {
                Some(durable::parent(root).to_owned())
            }
            _ => None,
        }
    }

    /// Owner of the first directory that is replaced, else of the one that they are in.
    fn owner(&self) -> Option<Owner> {
        let around = || {
            Places {
                is_within: true,
                ..self.places.clone()
            }
            .owner()
        };
        self.places.owner().or_else(around)
    }

    /// The change that a server's directory needs, which is at `now` and has state.
    fn judge(&self, file: &PlanFile, id: &str, now: &StateDir) -> Result<Change, Error> {
        let dir = self.places.dir(id);
        let sha256 = Input::read(now)?.facts.sha256;
        let node = Node {
            id: id.to_owned(),
            ..Node::look(now, Depth::Content)?
        };
        match applied_state(file, &node)? {
            AppliedState::Planned => return Ok(Change::Unchanged),
            AppliedState::GoneOn => return Ok(Change::GoneOn),
            AppliedState::Other(_) if self.is_new => {
                return Err(Error::Existing {
                    path: dir.path().to_owned(),
                });
            }
            AppliedState::Other(_) => {}
        }
        let is_seen = file
            .inputs
            .iter()
            .filter(|seen| seen.facts.id == id)
            .map(|seen| seen.facts.sha256 == sha256)
            .max();
        let (id, path) = (id.to_owned(), dir.path().to_owned());
        match is_seen {
            Some(true) => Ok(Change::Written),
            Some(false) => Err(Error::RanAgain { id, path }),
            None => Err(Error::Unseen { id, path }),
        }
    }
}

/// Stages the servers that are to be written, and reads them back.
fn stage(
    replacement: Replacement,
    place: &Destinations,
    plan: &Plan<'_>,
    file: &PlanFile,
    writes: impl Fn(&str) -> bool,
) -> Result<Stage, Error> {
    let mut new = replacement.stage()?;
    let is_here = |id: &String| place.places.names.contains(id) && writes(id);
    for node in plan.nodes().filter(|node| is_here(&node.server.id)) {
        stage_server(&mut new, place, plan, &node)?;
        let id = node.server.id.as_str();
        let staged = Node::look(
            &StateDir::new(new.files.staged(new.path(id, ""))),
            Depth::Pages,
        )?;
        let staged = Node {
            id: id.to_owned(),
            ..staged
        };
        if let AppliedState::Other(difference) = applied_state(file, &staged)? {
            return Err(Error::Staged {
                id: id.to_owned(),
                difference,
            });
        }
    }
    if !place.is_server() {
        let cluster =
            ClusterFile::recovered(plan.spec(), plan.final_term(), file.page_size, file.index);
        new.files
            .write_file(CLUSTER_FILE, &cluster.encode(), FILE_MODE)?;
    }
    Ok(new)
}

fn stage_server(
    new: &mut Stage,
    place: &Destinations,
    plan: &Plan<'_>,
    node: &NodePlan<'_>,
) -> Result<(), Error> {
    let id = node.server.id.as_str();
    new.create_directory(id)?;
    let snapshot = plan.snapshot().expect("a recovery plan has a snapshot");
    let snapshots = new.path(id, SNAPSHOTS_DIR);
    new.files.create_dir(&snapshots, DIR_MODE)?;
    new.files
        .create_dir(snapshots.join(&snapshot.meta.directory), DIR_MODE)?;
    if let Some(void) = SalvageMark::void(&place.places.root).filter(|_| place.is_server()) {
        new.files.write_file(SALVAGE_FILE, &void, FILE_MODE)?;
    }
    for (path, bytes) in server_files(plan, node)? {
        let mode = if path.starts_with(SNAPSHOTS_DIR) {
            SNAPSHOT_FILE_MODE
        } else {
            FILE_MODE
        };
        new.files.write_file(new.path(id, &path), &bytes, mode)?;
    }
    Ok(())
}
