//! Resolves the directories to which a plan is applied, and checks that their state may be
//! replaced.

use std::path::{Path, PathBuf};

use rustix::fs::{Access, access};

use super::applied_state::{AppliedState, applied_state};
use super::{Destination, ServerOutcome};
use crate::cluster::find_member_id;
use crate::durable::{self, IoError, Presence, presence};
use crate::raft::Term;
use crate::recover::Error;
use crate::recover::inputs::input::Input;
use crate::recover::plan_file::PlanFile;
use crate::state::{
    CheckLevel, Node, ReplacementTargets, RootKind, StateDir, has_state, is_empty_dir, is_server,
};

/// Servers that share a root directory, so that one atomic replacement can write them all.
pub(super) struct TargetGroup {
    pub(super) targets: ReplacementTargets,
    /// Whether the destination is [`Destination::New`], where no other state may be replaced.
    is_new_destination: bool,
}

/// A selected server, and what applying the plan will do to it.
#[derive(Clone)]
pub(super) struct TargetServer {
    pub(super) id: String,
    /// Whether the server's directory holds any term, vote or entry now.
    pub(super) has_state: bool,
    pub(super) outcome: ServerOutcome,
}

impl TargetServer {
    pub(super) fn needs_write(&self) -> bool {
        self.outcome == ServerOutcome::Written
    }

    /// Returns whether the server has started from the planned state, and has been used since.
    pub(super) fn was_used_since_plan(&self) -> bool {
        self.outcome == ServerOutcome::UsedSincePlan
    }
}

impl TargetGroup {
    /// Selects the servers to write, and decides whether `destination` is one server's directory or
    /// the parent of all.
    pub(super) fn resolve(
        destination: Destination<'_>,
        file: &PlanFile,
        only: Option<&str>,
    ) -> Result<TargetGroup, Error> {
        let ids = select_ids(file, only)?;
        let (Destination::New(path) | Destination::InPlace(path)) = destination;
        let is_new_destination = matches!(destination, Destination::New(_));

        // An empty or missing directory can be recognized as a server's only by its name.
        let is_named_after_server = match ids.as_slice() {
            [id] => {
                !is_new_destination
                    && has_file_name(path, id)
                    && presence(&path.join(id))? == Presence::Absent
            }
            _ => false,
        };
        let is_server_dir =
            is_named_after_server || (presence(path)? != Presence::Absent && is_server(path)?);
        if is_server_dir && is_new_destination {
            return Err(Error::DestinationHasState {
                path: path.to_owned(),
            });
        }
        if is_server_dir && ids.len() > 1 {
            return Err(Error::SingleServerDirectory {
                path: path.to_owned(),
                server_count: ids.len(),
            });
        }

        let targets = ReplacementTargets {
            root: path.to_owned(),
            root_kind: if is_server_dir {
                RootKind::Server
            } else {
                RootKind::Cluster
            },
            names: ids,
        };
        Ok(TargetGroup {
            targets,
            is_new_destination,
        })
    }

    /// Moves each server whose directory is a mount point to a group of its own, because a mount
    /// point cannot be renamed and only its contents can be replaced.
    ///
    /// The group of the remaining servers comes first, and also holds `cluster.json`.
    pub(super) fn split_by_volume(
        &self,
        is_mount_point: &dyn Fn(&Path) -> Result<bool, Error>,
    ) -> Result<Vec<TargetGroup>, Error> {
        if self.is_server_dir() {
            return Ok(vec![self.with_targets(self.targets.clone())]);
        }

        let mut groups = Vec::new();
        let mut remaining_ids = Vec::new();
        for id in self.ids() {
            let server_dir = self.targets.root.join(id);
            if is_mount_point(&server_dir)? {
                groups.push(self.with_targets(ReplacementTargets {
                    root: server_dir,
                    root_kind: RootKind::Server,
                    names: vec![id.clone()],
                }));
            } else {
                remaining_ids.push(id.clone());
            }
        }

        // A read-only directory that holds only mount points, as in a container, gets no
        // cluster.json.
        let needs_root_group =
            !remaining_ids.is_empty() || access(&self.targets.root, Access::WRITE_OK).is_ok();
        if needs_root_group {
            let remaining = ReplacementTargets {
                names: remaining_ids,
                ..self.targets.clone()
            };
            groups.insert(0, self.with_targets(remaining));
        }
        Ok(groups)
    }

    fn with_targets(&self, targets: ReplacementTargets) -> TargetGroup {
        TargetGroup {
            targets,
            is_new_destination: self.is_new_destination,
        }
    }

    pub(super) fn ids(&self) -> &[String] {
        &self.targets.names
    }

    /// Returns whether the root is the directory of the group's only server.
    pub(super) fn is_server_dir(&self) -> bool {
        self.targets.root_kind == RootKind::Server
    }

    /// Returns the value of `--raft.storage.dir` with which op-conductor finds these servers, if
    /// there is one.
    pub(super) fn storage_dir(&self) -> Option<PathBuf> {
        let root = &self.targets.root;
        if !self.is_server_dir() {
            return Some(root.clone());
        }
        match self.ids() {
            [id] if has_file_name(root, id) => Some(durable::parent(root).to_owned()),
            _ => None,
        }
    }

    /// Returns the network that the destination records for the old or new members of the plan.
    pub(super) fn read_network(&self, file: &PlanFile) -> Option<String> {
        let members = file.members.iter().chain(&file.members_before);
        self.targets
            .read_network(members.map(|member| member.id.as_str()))
    }

    /// Decides what to do with the server `id`, whose current state is in `current_dir`.
    ///
    /// # Errors
    /// Fails if the server has state that must not be replaced.
    pub(super) fn inspect_server(
        &self,
        file: &PlanFile,
        id: &str,
        current_dir: &StateDir,
    ) -> Result<TargetServer, Error> {
        let has_state = presence(current_dir.path())? != Presence::Absent
            && has_state(current_dir.path())?
            && !is_blank(current_dir);
        let outcome = if has_state {
            self.check_existing_state(file, id, current_dir)?
        } else {
            ServerOutcome::Written
        };
        Ok(TargetServer {
            id: id.to_owned(),
            has_state,
            outcome,
        })
    }

    /// Keeps state that descends from the plan, and allows replacing state that is identical to an
    /// input of the plan.
    ///
    /// All other state is refused, because it may have committed entries that the plan lacks.
    fn check_existing_state(
        &self,
        file: &PlanFile,
        id: &str,
        current_dir: &StateDir,
    ) -> Result<ServerOutcome, Error> {
        let current_hash = Input::read(current_dir)?.facts.sha256;
        let node = Node {
            id: id.to_owned(),
            ..Node::load(current_dir, CheckLevel::Content)?
        };
        match applied_state(file, &node)? {
            AppliedState::Planned => return Ok(ServerOutcome::Unchanged),
            AppliedState::UsedSincePlan => return Ok(ServerOutcome::UsedSincePlan),
            AppliedState::Other(_) => {}
        }

        let path = self.targets.dir(id).path().to_owned();
        if self.is_new_destination {
            return Err(Error::DestinationHasState { path });
        }
        let input_hashes: Vec<&String> = file
            .inputs
            .iter()
            .filter(|input| input.facts.id == id)
            .map(|input| &input.facts.sha256)
            .collect();
        // State that the plan has not seen may hold blocks that it would discard without a word.
        if input_hashes.is_empty() {
            return Err(Error::NotAnInput {
                id: id.to_owned(),
                path,
            });
        }
        if !input_hashes.contains(&&current_hash) {
            return Err(Error::ChangedSincePlan {
                id: id.to_owned(),
                path,
            });
        }
        Ok(ServerOutcome::Written)
    }
}

/// Returns whether `dir` has only the databases that op-conductor creates on an empty disk, without a
/// term, a vote or an entry. State that cannot be read is not blank.
fn is_blank(dir: &StateDir) -> bool {
    let snapshots = dir.snapshots_path();
    (matches!(presence(&snapshots), Ok(Presence::Absent)) || is_empty_dir(&snapshots))
        && dir.foreign_store().is_none()
        && Node::load(dir, CheckLevel::Pages).is_ok_and(|node| {
            node.is_intact()
                && node.is_empty()
                && node.seen_term() == Some(Term(0))
                && node.stable.last_vote().is_none()
        })
}

/// Returns the id of the server that `only` names, or the ids of all servers of the plan.
fn select_ids(file: &PlanFile, only: Option<&str>) -> Result<Vec<String>, Error> {
    let all_ids = file.ids();
    let Some(only) = only else { return Ok(all_ids) };
    match find_member_id(only, all_ids.iter().map(String::as_str)) {
        Some(id) => Ok(vec![id.to_owned()]),
        None => Err(Error::UnknownServer {
            id: only.to_owned(),
            known: all_ids,
        }),
    }
}

fn has_file_name(path: &Path, name: &str) -> bool {
    path.file_name().is_some_and(|actual| actual == name)
}

/// Returns whether `path` is a directory on which a volume is mounted.
pub(super) fn is_mount_point(path: &Path) -> Result<bool, Error> {
    if presence(path)? != Presence::Directory {
        return Ok(false);
    }
    let Some(name) = path.file_name() else {
        return Ok(false);
    };
    let inspect_error = IoError::context("looking at", path);
    let parent =
        durable::Directory::open_for_traversal(durable::parent(path)).map_err(&inspect_error)?;
    Ok(parent.is_mount_point(name).map_err(&inspect_error)?)
}
