//! Writes the state that a recovery plan describes, for all of its servers or for one.

pub(super) mod applied_state;
mod live_checks;
pub(super) mod pending_servers;
mod staging;
mod target_group;
pub(super) mod verify_expect;

use std::path::{Path, PathBuf};
use std::time::Duration;

pub(crate) use live_checks::APPLY_GUARDS;
use live_checks::{refuse_unless_allowed, run_live_checks};
use staging::{find_difference, stage_group};
use target_group::{TargetGroup, TargetServer, is_mount_point};

use super::Error;
use super::checks::networks::check_destination_network;
use super::plan_file::PlanFile;
use crate::clients::ClientAddress;
use crate::durable::{Committed, LOCK_TIMEOUT, Owner, Recovery, parent};
use crate::plan::Plan;
use crate::report::Finding;
use crate::state::{Operation, Replacement, RunMode, Stage};

/// The directory to which a plan is applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Destination<'a> {
    /// A directory for new state. It must not hold other state.
    New(&'a Path),
    /// The parent of the servers' directories, or one server's own directory. Existing state is
    /// replaced only if it was an input of the plan, or has no term, vote or entry.
    InPlace(&'a Path),
}

/// Options of [`apply()`]. The defaults do not use the network.
#[derive(Debug, Clone, Copy)]
#[non_exhaustive]
pub struct ApplyOptions<'a> {
    /// The id of the only server to write. The default is all servers.
    pub only: Option<&'a str>,
    /// The owner of the new files. The default is the owner of the directory that is replaced.
    pub owner: Option<Owner>,
    /// The time to wait for each lock.
    pub lock_timeout: Duration,
    /// Whether to stage and check the new state, but then discard it. The outcome describes what
    /// a real run would do.
    pub dry_run: bool,
    /// Whether to refuse if another server of the cluster is the leader (GUARD-013). The members
    /// are queried only if an op-conductor of this host uses the destination.
    pub check_leader: bool,
    /// Clients to query. The plan is refused if it discards a block that one of them has
    /// (RECOVER-016).
    pub clients: &'a [ClientAddress],
    /// Whether to also query the client of each op-conductor of this host that uses the
    /// destination.
    pub check_local_clients: bool,
    /// The ids of the safety checks to override.
    pub allow: &'a [String],
}

impl Default for ApplyOptions<'_> {
    fn default() -> Self {
        ApplyOptions {
            only: None,
            owner: None,
            lock_timeout: LOCK_TIMEOUT,
            dry_run: false,
            check_leader: false,
            clients: &[],
            check_local_clients: false,
            allow: &[],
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
    #[serde(rename = "gone_on")]
    UsedSincePlan,
}

/// The result of applying a plan.
#[derive(Debug)]
#[non_exhaustive]
pub struct ApplyOutcome {
    /// The id and the outcome of each selected server.
    pub servers: Vec<(String, ServerOutcome)>,
    /// The value of `--raft.storage.dir` with which op-conductor finds the state. It is `None` if
    /// the server's directory is not named after its id.
    pub storage_dir: Option<PathBuf>,
    /// The directories that keep the replaced state, at most one per volume.
    pub replaced_dirs: Vec<PathBuf>,
    /// The crash recovery that preceded the write: interrupted replacements of earlier commands,
    /// which were finished or rolled back. This is unrelated to the recovery plan.
    pub interrupted: Vec<Recovery>,
    /// The warnings and notes of the checks that use the network, such as a client that was not
    /// checked, or a check that was overridden.
    pub findings: Vec<Finding>,
}

/// Writes the planned state of the selected servers, for all of them or for none. A plan produces
/// the same bytes on every host.
///
/// A plan file does not record that it was refused, so take `file` from
/// [`PlanOutcome::accepted_file`](super::PlanOutcome::accepted_file), or from a file that
/// `recover plan` wrote.
///
/// If server directories are mount points, all new state is staged first, and then the contents of
/// each volume are replaced in turn. If that is interrupted, repeating the call completes it.
///
/// The cluster and its clients are queried only if `options` ask for that.
/// [`ApplyOutcome::findings`] reports what those checks could not confirm. [`super::plan()`] has an
/// example.
///
/// # Errors
/// Fails, among other reasons, if a server has state that was not an input of the plan. State may
/// have changed only after [`crate::durable::Error::Unfinished`], or if the error occurs on a later
/// volume after an earlier one was replaced. In both cases, repeat the call. The result is read
/// back at the end, and [`Error::Unverified`] reports a difference.
pub fn apply(
    file: &PlanFile,
    destination: Destination<'_>,
    options: &ApplyOptions<'_>,
) -> Result<ApplyOutcome, Error> {
    apply_with_mount_points(file, destination, options, &is_mount_point)
}

/// Implements [`apply()`]. Tests pass their own `is_mount_point` to simulate volumes.
pub(super) fn apply_with_mount_points(
    file: &PlanFile,
    destination: Destination<'_>,
    options: &ApplyOptions<'_>,
    is_mount_point: &dyn Fn(&Path) -> Result<bool, Error>,
) -> Result<ApplyOutcome, Error> {
    let (Destination::New(directory) | Destination::InPlace(directory)) = destination;
    let mut findings = run_live_checks(file, directory, options)?;

    // The file may have been edited, so the state is derived again and compared with its hashes.
    let spec = file.cluster()?;
    let head = file.head.bytes()?;
    let plan = Plan::recovered(&spec, file.index, &head)?;
    file.check_consistency(&plan)?;

    let selection = TargetGroup::resolve(destination, file, options.only)?;
    if let Some(network) = selection.read_network(file) {
        let mismatch = Vec::from_iter(check_destination_network(file, &network));
        findings.extend(refuse_unless_allowed(mismatch, options.allow)?);
    }
    let groups = selection.split_by_volume(is_mount_point)?;
    let locked_groups = lock_and_inspect(&groups, file, options)?;
    let mut servers: Vec<TargetServer> = locked_groups
        .iter()
        .flat_map(|locked| &locked.servers)
        .cloned()
        .collect();
    // This check spans all groups, because the used server may be on another volume.
    refuse_lost_state(&servers)?;

    // Every group is staged and verified before the first one is committed.
    let mut prepared = Vec::new();
    for locked in locked_groups {
        prepared.push(locked.prepare(&servers, &plan, file)?);
    }

    let mut replaced_dirs = Vec::new();
    let mut crash_recoveries = Vec::new();
    for group in prepared {
        let committed = group.commit()?;
        replaced_dirs.extend(committed.replaced);
        crash_recoveries.extend(committed.interrupted);
    }

    // An undo point that holds only cluster.json comes after those that hold servers.
    if groups.len() > 1 && groups[0].ids().is_empty() {
        replaced_dirs.sort_by_key(|dir| parent(dir) == groups[0].targets.root);
    }

    if !options.dry_run {
        verify_written_servers(&selection, &servers, file)?;
    }

    // Splitting by volume changed the order of the servers.
    servers.sort_by_key(|server| selection.ids().iter().position(|id| *id == server.id));
    Ok(ApplyOutcome {
        servers: servers
            .into_iter()
            .map(|server| (server.id, server.outcome))
            .collect(),
        storage_dir: selection.storage_dir(),
        replaced_dirs,
        interrupted: crash_recoveries,
        findings,
    })
}

/// Reads the written servers back. Their stage was verified, but op-conductor reads the final
/// directory, with whatever stayed in it.
fn verify_written_servers(
    selection: &TargetGroup,
    servers: &[TargetServer],
    file: &PlanFile,
) -> Result<(), Error> {
    for server in servers.iter().filter(|server| server.needs_write()) {
        let id = server.id.clone();
        if let Some(difference) = find_difference(&selection.targets.dir(&id), &id, file)? {
            return Err(Error::Unverified { id, difference });
        }
    }
    Ok(())
}

/// A group of servers that is locked and inspected.
struct LockedGroup<'a> {
    group: &'a TargetGroup,
    /// The replacement that holds the locks.
    replacement: Replacement,
    servers: Vec<TargetServer>,
}

impl LockedGroup<'_> {
    /// Stages the new state of the group, if it needs any. `all_servers` holds the servers of all
    /// groups.
    fn prepare(
        self,
        all_servers: &[TargetServer],
        plan: &Plan<'_>,
        file: &PlanFile,
    ) -> Result<PreparedGroup, Error> {
        let ids_to_write: Vec<&str> = self
            .servers
            .iter()
            .filter(|server| server.needs_write())
            .map(|server| server.id.as_str())
            .collect();
        // cluster.json describes all servers, including those on other volumes.
        let needs_cluster_file =
            !self.group.is_server_dir() && all_servers.iter().any(TargetServer::needs_write);

        if ids_to_write.is_empty() && !needs_cluster_file {
            return Ok(PreparedGroup::UpToDate(Box::new(self.replacement)));
        }
        let stage = stage_group(self.replacement, self.group, &ids_to_write, plan, file)?;
        Ok(PreparedGroup::Staged(Box::new(stage)))
    }
}

/// A locked group of servers that is ready to be committed.
enum PreparedGroup {
    /// The new state is staged and verified.
    Staged(Box<Stage>),
    /// Nothing needs to be written.
    UpToDate(Box<Replacement>),
}

impl PreparedGroup {
    /// Moves the staged state into place. Without any, this only resolves interrupted replacements.
    fn commit(self) -> Result<Committed, Error> {
        Ok(match self {
            PreparedGroup::Staged(stage) => stage.commit(Operation::RecoverApply)?,
            PreparedGroup::UpToDate(replacement) => replacement.finish_unchanged()?,
        })
    }
}

/// Locks each group, and decides what to do with each of its servers.
///
/// This may finish or roll back an interrupted replacement of an earlier command, even if the plan
/// is refused afterwards.
fn lock_and_inspect<'a>(
    groups: &'a [TargetGroup],
    file: &PlanFile,
    options: &ApplyOptions<'_>,
) -> Result<Vec<LockedGroup<'a>>, Error> {
    let mut locked_groups = Vec::new();
    for group in groups {
        let mut replacement =
            Replacement::begin(group.targets.clone(), options.owner, options.lock_timeout)?
                .with_mode(RunMode::from_dry_run(options.dry_run));
        replacement.lock(options.lock_timeout)?;

        // Inside a server's directory, files are replaced one by one, so an interruption can leave
        // them half old and half new. With several groups, some servers are such directories. If
        // only whole directories are renamed, `dir_after_recovery` finds each one, and the recovery
        // can wait until the plan is accepted.
        let replaces_single_files = group.is_server_dir() || groups.len() > 1;
        // A dry run recovers nothing, so it must not report the state that a recovery would leave.
        if replaces_single_files || options.dry_run {
            replacement.recover_interrupted()?;
        }

        let mut servers = Vec::new();
        for id in group.ids() {
            servers.push(group.inspect_server(file, id, &replacement.dir_after_recovery(id))?);
        }
        locked_groups.push(LockedGroup {
            group,
            replacement,
            servers,
        });
    }
    Ok(locked_groups)
}

/// Refuses to write a server that has no state if another server has been used since the plan was
/// applied.
///
/// The empty server may have been part of that cluster, and would then vote without the entries
/// that it acknowledged.
fn refuse_lost_state(servers: &[TargetServer]) -> Result<(), Error> {
    let used = servers.iter().find(|server| server.was_used_since_plan());
    let empty = servers.iter().find(|server| !server.has_state);
    match (used, empty) {
        (Some(used), Some(empty)) => Err(Error::StateLost {
            id: empty.id.clone(),
            used_id: used.id.clone(),
        }),
        _ => Ok(()),
    }
}
