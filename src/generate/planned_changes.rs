//! Decides which servers `generate` writes, replaces or leaves alone, and refuses unsafe changes.

use std::path::{Path, PathBuf};

use super::existing_files::{Comparison, compare_cluster_file, compare_server_dir};
use super::partial_replacement::{
    check_no_member_with_blocks_stays, check_whole_cluster_is_replaced,
};
use super::{
    Change, Error, UsedState, WriteOptions, check_new_cluster, check_server_in_plan,
    planned_cluster_file,
};
use crate::cluster::CLUSTER_FILE;
use crate::durable::{self, Root};
use crate::plan::{Plan, Role};
use crate::raft::Server;
use crate::state::{StateDir, has_state, is_raft_storage, refuse_inside_server, unrelated_names};

/// The changes that writing a plan would make to the output directory.
#[derive(Debug)]
pub(super) struct PlannedChanges {
    /// The change for each server, in the order of the plan.
    pub(super) servers: Vec<Change>,
    pub(super) cluster_file: Change,
    /// The servers whose existing state would be replaced.
    pub(super) replaced_ids: Vec<String>,
    /// The state that would be replaced although it has been used.
    pub(super) used_state: Vec<UsedState>,
    /// The names in the output directory that are not part of the cluster.
    pub(super) foreign_names: Vec<String>,
}

/// The existing content of the output directory that differs from the plan.
#[derive(Default)]
struct Conflicts {
    files: Vec<PathBuf>,
    /// The servers to which these files belong.
    server_ids: Vec<String>,
    used_state: Vec<UsedState>,
}

impl PlannedChanges {
    /// Compares `plan` with the content of `root`. Nothing is changed.
    ///
    /// # Errors
    /// Refuses to replace other state, or to add one server beside used state, unless
    /// `options.force` is set. Always refuses to write only a part of a cluster that has blocks.
    pub(super) fn new(
        plan: &Plan<'_>,
        root: &Root,
        options: &WriteOptions<'_>,
    ) -> Result<PlannedChanges, Error> {
        check_server_in_plan(plan, options.only)?;
        // All server directories have the same parent, so checking one of them is enough.
        let first_id = plan.roles().next().map(|(server, _)| server.id.as_str());
        if let Some(id) = options.only.or(first_id) {
            refuse_inside_server(&root.path().join(id))?;
        }

        let comparer = PlanComparer {
            plan,
            legacy_plan: &plan.to_legacy_plan(),
            root,
            options,
        };
        let mut conflicts = Conflicts::default();
        let mut servers = Vec::new();
        for (server, role) in plan.roles() {
            servers.push(comparer.server_change(server, role, &mut conflicts)?);
        }
        let cluster_file = comparer.cluster_file_change(&mut conflicts)?;
        let member_ids = plan
            .spec()
            .configuration()
            .servers
            .iter()
            .map(|server| server.id.as_str());
        let foreign_names = unrelated_names(root.path(), member_ids)?;

        if !options.force && !conflicts.files.is_empty() {
            return Err(conflicts.into_error(root, &foreign_names));
        }
        if servers.contains(&Change::Written) {
            check_no_member_with_blocks_stays(plan, root, &servers, &foreign_names)?;
            if !options.force
                && let Some(only_id) = options.only
            {
                check_others_are_unused(plan, root, only_id)?;
            }
            check_whole_cluster_is_replaced(plan, root, options, &conflicts.server_ids)?;
            check_new_cluster(plan)?;
        }
        Ok(PlannedChanges {
            servers,
            cluster_file,
            replaced_ids: conflicts.server_ids,
            used_state: conflicts.used_state,
            foreign_names,
        })
    }

    /// Repeats the comparison once the servers to write are locked, because a server may have
    /// changed its state while this command waited for the lock.
    pub(super) fn confirm(
        self,
        plan: &Plan<'_>,
        root: &Root,
        options: &WriteOptions<'_>,
    ) -> Result<PlannedChanges, Error> {
        if !self.servers.contains(&Change::Written) {
            return Ok(self);
        }
        let current = PlannedChanges::new(plan, root, options)?;
        if current.servers != self.servers {
            let path = root.path().to_owned();
            return Err(durable::Error::Changed { path }.into());
        }
        Ok(current)
    }

    /// Returns the servers of `plan` whose directories are to be written.
    pub(super) fn servers_to_write<'p>(&self, plan: &'p Plan<'_>) -> Vec<(&'p Server, Role)> {
        plan.roles()
            .zip(&self.servers)
            .filter(|(_, change)| **change == Change::Written)
            .map(|(server_and_role, _)| server_and_role)
            .collect()
    }
}

impl Conflicts {
    /// Returns the error that refuses to replace the conflicting files.
    fn into_error(mut self, root: &Root, foreign_names: &[String]) -> Error {
        if self.used_state.is_empty() {
            // cluster.json may describe servers that are not in the plan.
            self.used_state = find_used_state(root, foreign_names.iter().map(String::as_str));
        }
        Error::Existing {
            files: self.files,
            used: self.used_state,
        }
    }
}

/// Compares the entries of the output directory with a plan.
struct PlanComparer<'a> {
    plan: &'a Plan<'a>,
    /// The plan that earlier releases made from the same flags. Its files count as unchanged too.
    legacy_plan: &'a Plan<'a>,
    root: &'a Root,
    options: &'a WriteOptions<'a>,
}

impl PlanComparer<'_> {
    /// Returns the change for one server, and adds the files that it would replace to `conflicts`.
    fn server_change(
        &self,
        server: &Server,
        role: Role,
        conflicts: &mut Conflicts,
    ) -> Result<Change, Error> {
        let id = &server.id;
        if self.options.only.is_some_and(|only_id| only_id != id) {
            return Ok(Change::Skipped);
        }

        let directory = self.root.locate_after_recovery(id);
        match self.compare_with_either_plan(&directory, server, role)? {
            Comparison::Identical => return Ok(Change::Unchanged),
            Comparison::Absent | Comparison::Incomplete => {}
            Comparison::Different(files) => {
                // An interrupted replacement may have moved the files. They are reported by their
                // permanent paths.
                let names = files
                    .iter()
                    .filter_map(|file| file.strip_prefix(&directory).ok());
                conflicts
                    .files
                    .extend(names.map(|name| self.root.path().join(id).join(name)));
                conflicts.server_ids.push(id.clone());
                conflicts
                    .used_state
                    .extend(UsedState::detect(id, &directory));
            }
        }
        check_replaceable(self.root, id)?;
        Ok(Change::Written)
    }

    /// Compares a server's directory with the plan and, if it differs, with the plan that earlier
    /// releases made. If it matches neither, the differences from the current plan are returned.
    fn compare_with_either_plan(
        &self,
        directory: &Path,
        server: &Server,
        role: Role,
    ) -> Result<Comparison, Error> {
        let current = compare_server_dir(directory, &self.plan.node(server, role), self.options)?;
        if matches!(current, Comparison::Different(_)) {
            let legacy = compare_server_dir(
                directory,
                &self.legacy_plan.node(server, role),
                self.options,
            )?;
            if matches!(legacy, Comparison::Identical | Comparison::Incomplete) {
                return Ok(legacy);
            }
        }
        Ok(current)
    }

    /// Returns the change for cluster.json, and adds that file to `conflicts` if it would be
    /// replaced.
    fn cluster_file_change(&self, conflicts: &mut Conflicts) -> Result<Change, Error> {
        let accepted =
            [self.plan, self.legacy_plan].map(|plan| planned_cluster_file(plan, self.options));
        match compare_cluster_file(&self.root.locate_after_recovery(CLUSTER_FILE), &accepted)? {
            Comparison::Identical => return Ok(Change::Unchanged),
            Comparison::Absent | Comparison::Incomplete => {}
            Comparison::Different(_) => conflicts.files.push(self.root.path().join(CLUSTER_FILE)),
        }
        self.root.check_replaceable(CLUSTER_FILE, is_raft_storage)?;
        Ok(Change::Written)
    }
}

/// How a server's directory receives its new databases.
pub(super) enum DirectoryAction {
    /// The entire directory is created or replaced.
    Replace,
    /// The databases are put into the existing directory. It has no state, but it cannot be moved,
    /// because a volume for the snapshots is mounted in it.
    Keep,
}

/// Returns how the directory of server `id` is written, or an error if it cannot be replaced.
pub(super) fn directory_action(root: &Root, id: &str) -> Result<DirectoryAction, Error> {
    let dir = StateDir::new(root.path().join(id));
    match root.check_replaceable(id, is_raft_storage) {
        Ok(()) => Ok(DirectoryAction::Replace),
        Err(durable::Error::MountPoint { path })
            if path == dir.snapshots_path() && !has_state(dir.path())? =>
        {
            Ok(DirectoryAction::Keep)
        }
        Err(error) => Err(error.into()),
    }
}

/// Checks that a server's directory can be written, and has no interrupted replacement inside it.
fn check_replaceable(root: &Root, id: &str) -> Result<(), Error> {
    directory_action(root, id)?;
    match durable::find_interrupted_stage([root.path().join(id).as_path()])? {
        Some(stage) => Err(durable::Error::Pending { stage }.into()),
        None => Ok(()),
    }
}

/// Refuses to generate only the server `only_id` if another server of the plan has used state in
/// `root`.
fn check_others_are_unused(plan: &Plan<'_>, root: &Root, only_id: &str) -> Result<(), Error> {
    let other_ids = plan
        .roles()
        .map(|(server, _)| server.id.as_str())
        .filter(|id| *id != only_id);
    let used_state = find_used_state(root, other_ids);
    if used_state.is_empty() {
        Ok(())
    } else {
        Err(Error::BesideUsedState {
            id: only_id.to_owned(),
            used: used_state,
        })
    }
}

/// Returns the used state in the directories `ids` of `root`.
fn find_used_state<'a>(root: &Root, ids: impl Iterator<Item = &'a str>) -> Vec<UsedState> {
    ids.filter_map(|id| UsedState::detect(id, &root.locate_after_recovery(id)))
        .collect()
}
