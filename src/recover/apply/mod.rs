//! Writes the state that a recovery plan describes, for all of its servers or for one.

mod staging;
mod target_group;

use std::path::{Path, PathBuf};
use std::time::Duration;

use staging::stage_group;
use target_group::{TargetGroup, TargetServer, is_mount_point};

use super::Error;
use super::plan_file::PlanFile;
use crate::durable::{Committed, LOCK_TIMEOUT, Owner, Recovery};
use crate::plan::Plan;
use crate::state::{Replacement, Stage};

/// The directory to which a plan is applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Destination<'a> {
    /// A directory for new state. It must not hold other state.
    New(&'a Path),
    /// The parent of the servers' directories, or one server's own directory. Existing state is
    /// replaced only if it was an input of the plan.
    InPlace(&'a Path),
}

/// Options of [`apply()`].
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct ApplyOptions<'a> {
    /// The id of the only server to write. The default is all servers.
    pub only: Option<&'a str>,
    /// The owner of the new files. The default is the owner of the directory that is replaced.
    pub owner: Option<Owner>,
    /// The time to wait for each lock.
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

/// The effect of applying a plan on one server's directory.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ServerOutcome {
    /// The planned state was written.
    Written,
    /// The server already had the planned state.
    Unchanged,
    /// The server started from the planned state and has been used since, so its state was kept.
    GoneOn,
}

/// The result of applying a plan.
#[derive(Debug)]
pub struct ApplyOutcome {
    /// The id and the outcome of each selected server.
    pub servers: Vec<(String, ServerOutcome)>,
    /// The value of `--raft.storage.dir` with which op-conductor finds the state. It is `None` if
    /// the server's directory is not named after its id.
    pub storage_dir: Option<PathBuf>,
    /// The directory that keeps the replaced state. Each mount point keeps its own, and only the
    /// first such directory is given here.
    pub replaced: Option<PathBuf>,
    /// The crash recovery that preceded the write: interrupted replacements of earlier commands,
    /// which were finished or rolled back. This is unrelated to the recovery plan.
    pub recovered: Vec<Recovery>,
}

/// An [`ApplyOutcome`], with the details that the command line reports.
#[derive(Debug)]
pub(crate) struct ApplyDetails {
    pub(crate) outcome: ApplyOutcome,
    /// All directories that keep replaced state, at most one per volume.
    pub(crate) replaced_dirs: Vec<PathBuf>,
}

/// Writes the planned state of the selected servers, for all of them or for none. A plan produces
/// the same bytes on every host.
///
/// If server directories are mount points, all new state is staged first, and then the contents of
/// each volume are replaced in turn. If that is interrupted, repeating the call completes it.
///
/// # Errors
/// Fails, among other reasons, if a server has state that was not an input of the plan. State may
/// have changed only after [`crate::durable::Error::Unfinished`], or if the error occurs on a later
/// volume after an earlier one was replaced. In both cases, repeat the call.
pub fn apply(
    file: &PlanFile,
    destination: Destination<'_>,
    options: &ApplyOptions<'_>,
) -> Result<ApplyOutcome, Error> {
    Ok(apply_with_details(file, destination, options)?.outcome)
}

/// Applies a plan as [`apply()`] does, and returns further details.
pub(crate) fn apply_with_details(
    file: &PlanFile,
    destination: Destination<'_>,
    options: &ApplyOptions<'_>,
) -> Result<ApplyDetails, Error> {
    apply_with_mount_points(file, destination, options, &is_mount_point)
}

/// Implements [`apply_with_details`]. Tests pass their own `is_mount_point` to simulate volumes.
pub(super) fn apply_with_mount_points(
    file: &PlanFile,
    destination: Destination<'_>,
    options: &ApplyOptions<'_>,
    is_mount_point: &dyn Fn(&Path) -> Result<bool, Error>,
) -> Result<ApplyDetails, Error> {
    let spec = file.cluster()?;
    let head = file.head.bytes()?;
    let plan = Plan::recovered(&spec, file.index, &head)?;
    file.check_consistency(&plan)?;

    let selection = TargetGroup::resolve(destination, file, options.only)?;
    let groups = selection.split_by_volume(is_mount_point)?;
    let (replacements, mut servers) = lock_and_inspect(&groups, file, options)?;
    refuse_lost_state(&servers)?;

    // Every group is staged and verified before the first one is committed.
    let mut prepared = Vec::new();
    for (replacement, group) in replacements.into_iter().zip(&groups) {
        prepared.push(prepare_group(replacement, group, &servers, &plan, file)?);
    }

    let mut replaced_dirs = Vec::new();
    let mut crash_recoveries = Vec::new();
    for group in prepared {
        let committed = group.commit()?;
        replaced_dirs.extend(committed.replaced);
        crash_recoveries.extend(committed.recovered);
    }

    // Splitting by volume changed the order of the servers.
    servers.sort_by_key(|server| selection.ids().iter().position(|id| *id == server.id));
    let outcome = ApplyOutcome {
        servers: servers
            .into_iter()
            .map(|server| (server.id, server.outcome))
            .collect(),
        storage_dir: selection.storage_dir(),
        replaced: replaced_dirs.first().cloned(),
        recovered: crash_recoveries,
    };
    Ok(ApplyDetails {
        outcome,
        replaced_dirs,
    })
}

/// A locked group of servers that is ready to be committed.
enum PreparedGroup {
    /// The new state is staged and verified.
    Staged(Stage),
    /// Nothing needs to be written.
    UpToDate(Replacement),
}

impl PreparedGroup {
    fn commit(self) -> Result<Committed, Error> {
        Ok(match self {
            PreparedGroup::Staged(stage) => stage.commit()?,
            PreparedGroup::UpToDate(replacement) => replacement.finish_unchanged()?,
        })
    }
}

/// Locks each group, and decides what to do with each server. Returns one replacement per group,
/// and the servers of all groups.
fn lock_and_inspect(
    groups: &[TargetGroup],
    file: &PlanFile,
    options: &ApplyOptions<'_>,
) -> Result<(Vec<Replacement>, Vec<TargetServer>), Error> {
    let mut replacements = Vec::new();
    let mut servers = Vec::new();
    for group in groups {
        let owner = options.owner.or_else(|| group.default_owner());
        let mut replacement =
            Replacement::begin(group.targets.clone(), owner, options.lock_timeout)?;
        replacement.lock(options.lock_timeout)?;
        if group.is_server_dir() || groups.len() > 1 {
            // An interrupted replacement can leave a server's files half old and half new, so it
            // must be resolved before they are inspected.
            replacement.recover_interrupted()?;
        }
        for id in group.ids() {
            servers.push(group.inspect_server(file, id, &replacement.dir_after_recovery(id))?);
        }
        replacements.push(replacement);
    }
    Ok((replacements, servers))
}

/// Refuses to write a server that has no state if another server has been used since the plan was
/// applied.
///
/// The empty server may have been part of that cluster, and would then vote without the entries
/// that it acknowledged.
fn refuse_lost_state(servers: &[TargetServer]) -> Result<(), Error> {
    let used = servers
        .iter()
        .find(|server| server.outcome == ServerOutcome::GoneOn);
    let empty = servers.iter().find(|server| !server.has_state);
    match (used, empty) {
        (Some(used), Some(empty)) => Err(Error::Forgotten {
            id: empty.id.clone(),
            other: used.id.clone(),
        }),
        _ => Ok(()),
    }
}

/// Stages the new state of a group, if it needs any. `servers` holds the servers of all groups.
fn prepare_group(
    replacement: Replacement,
    group: &TargetGroup,
    servers: &[TargetServer],
    plan: &Plan<'_>,
    file: &PlanFile,
) -> Result<PreparedGroup, Error> {
    let ids_to_write: Vec<&str> = servers
        .iter()
        .filter(|server| server.needs_write() && group.ids().contains(&server.id))
        .map(|server| server.id.as_str())
        .collect();
    // cluster.json describes all servers, including those on other volumes.
    let needs_cluster_file =
        !group.is_server_dir() && servers.iter().any(TargetServer::needs_write);

    if ids_to_write.is_empty() && !needs_cluster_file {
        return Ok(PreparedGroup::UpToDate(replacement));
    }
    Ok(PreparedGroup::Staged(stage_group(
        replacement,
        group,
        &ids_to_write,
        plan,
        file,
    )?))
}
