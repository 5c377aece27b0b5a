//! Writes the planned files to a staging directory, and verifies them before they are committed.

use super::applied_state::{AppliedState, applied_state};
use super::target_group::TargetGroup;
use crate::cluster::{CLUSTER_FILE, ClusterFile};
use crate::plan::{NodePlan, Plan};
use crate::recover::checks::networks::choose_network;
use crate::recover::plan_file::{PlanFile, build_server_files};
use crate::recover::{Difference, Error};
use crate::state::dir::{DIR_MODE, FILE_MODE, SNAPSHOTS_DIR, StateDir};
use crate::state::{CheckLevel, Node, Operation, Replacement, SALVAGE_FILE, SalvageMark, Stage};

/// Mode of a snapshot's files. (hashicorp/raft file_snapshot.go: 0666 less the usual umask)
const SNAPSHOT_FILE_MODE: u32 = 0o644;

/// Stages and verifies the servers `ids`. Unless the group is a single server's directory, this
/// also stages `cluster.json`.
pub(super) fn stage_group(
    replacement: Replacement,
    group: &TargetGroup,
    ids: &[&str],
    plan: &Plan<'_>,
    file: &PlanFile,
) -> Result<Stage, Error> {
    let mut stage = replacement.stage()?;
    for node in plan.nodes() {
        let id = node.server.id.as_str();
        if ids.contains(&id) {
            stage_server(&mut stage, group, plan, &node)?;
            verify_staged_server(&stage, id, file)?;
        }
    }
    if !group.is_server_dir() {
        let cluster = ClusterFile {
            network: choose_network(file, group.read_network(file)),
            ..ClusterFile::recovered(plan.spec(), plan.final_term(), file.page_size, file.index)
        };
        stage
            .files
            .write_file(CLUSTER_FILE, &cluster.encode(), FILE_MODE)?;
    }
    stage.keep_accessible(Operation::RecoverApply)?;
    Ok(stage)
}

/// Writes one server's databases and snapshot to the stage.
fn stage_server(
    stage: &mut Stage,
    group: &TargetGroup,
    plan: &Plan<'_>,
    node: &NodePlan<'_>,
) -> Result<(), Error> {
    let id = node.server.id.as_str();
    stage.create_directory(id)?;
    let snapshot = plan.snapshot().expect("a recovery plan has a snapshot");
    let snapshots_path = stage.path(id, SNAPSHOTS_DIR);
    stage.files.create_dir(&snapshots_path, DIR_MODE)?;
    stage
        .files
        .create_dir(snapshots_path.join(&snapshot.meta.directory), DIR_MODE)?;

    // A directory that stays would keep the salvage mark of the old state, so the mark is voided.
    if let Some(void_mark) = SalvageMark::tombstone(&group.targets.root)
        && group.is_server_dir()
    {
        stage
            .files
            .write_file(SALVAGE_FILE, &void_mark, FILE_MODE)?;
    }

    for (path, bytes) in build_server_files(plan, node)? {
        let mode = if path.starts_with(SNAPSHOTS_DIR) {
            SNAPSHOT_FILE_MODE
        } else {
            FILE_MODE
        };
        stage
            .files
            .write_file(stage.path(id, &path), &bytes, mode)?;
    }
    Ok(())
}

/// Reads a staged server back, and fails if its state differs from the plan.
fn verify_staged_server(stage: &Stage, id: &str, file: &PlanFile) -> Result<(), Error> {
    let dir = StateDir::new(stage.files.staged_path(stage.path(id, "")));
    match find_difference(&dir, id, file)? {
        Some(difference) => Err(Error::Staged {
            id: id.to_owned(),
            difference,
        }),
        None => Ok(()),
    }
}

/// Reads the server `id` from `dir`, and returns how its state differs from the plan.
pub(super) fn find_difference(
    dir: &StateDir,
    id: &str,
    file: &PlanFile,
) -> Result<Option<Difference>, Error> {
    let node = Node {
        id: id.to_owned(),
        ..Node::load(dir, CheckLevel::Pages)?
    };
    Ok(match applied_state(file, &node)? {
        AppliedState::Planned | AppliedState::UsedSincePlan => None,
        AppliedState::Other(difference) => Some(difference),
    })
}
