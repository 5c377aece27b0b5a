//! Prepares the restore of a backup: selects the servers, locks them, stages the files and runs the
//! safety checks.

use std::path::Path;

use super::current_state::CurrentCluster;
use super::destination::{Destinations, ServerDestination};
use super::plan::{RestoredFile, list_file_changes, total_len};
use super::safety_checks::{StagedRestore, lock_and_check_space, newest_configuration};
use super::stage::StagedState;
use super::{Error, PreparedRestore, Rename, RestoreOptions, open_backup};
use crate::backup::{Backup, NodeEntry};
use crate::cluster::find_member_id;
use crate::durable::{self, Presence, presence};
use crate::raft::Configuration;
use crate::report::Progress;
use crate::state::{Operation, Replacement, RootKind, StateDir, is_raft_storage};

/// Stages and verifies the backup, and runs the safety checks. The current state is not changed.
pub(super) fn prepare(
    options: &RestoreOptions<'_>,
    progress: &dyn Progress,
) -> Result<PreparedRestore, Error> {
    let backup = open_backup(options.backup)?;
    let manifest = backup.manifest();
    let servers = select_servers(&manifest.nodes, options)?;
    let member_ids: Vec<&str> = manifest
        .nodes
        .iter()
        .flat_map(|node| &node.info.configuration)
        .flat_map(|latest| &latest.servers)
        .map(|member| member.id.as_str())
        .collect();
    let destinations = Destinations::resolve(options, servers, &member_ids)?;
    refuse_nested_paths(options.backup, &destinations)?;
    let files = files_to_write(&backup, &destinations);

    let mut replacement = Replacement::begin(
        destinations.targets.clone(),
        options.owner,
        options.lock_timeout,
    )?;
    check_directories_replaceable(&replacement, &destinations)?;
    let mut plan = lock_and_check_space(&mut replacement, options, total_len(&files))?;
    // Staging would be wasted beside a running server, and could fill the disk.
    if !plan.refused_by.is_empty() {
        return Ok(PreparedRestore::refused_before_staging(plan));
    }

    progress.begin_phase("copying");
    let staged = StagedState::from_backup(
        replacement.stage()?,
        &backup,
        &destinations,
        options,
        progress,
    )
    .map_err(|error| destinations.refine_mount_point_error(error))?;
    plan.owner = staged
        .owner_change
        .map(|change| [change.new, change.recorded]);
    plan.left_out = foreign_files(&backup, &destinations);
    plan.files = list_file_changes(files, &destinations.targets, &staged.stage);

    // The current state is read under the locks, so that it cannot change until the commit.
    progress.begin_phase("reading the current state");
    let current = CurrentCluster::read(&destinations.targets, &staged, options.peer_states)?;
    plan.nodes = current.describe_changes(&destinations, &staged);
    let restore = StagedRestore {
        backup_nodes: &manifest.nodes,
        destinations: &destinations,
        staged: &staged,
        current: &current,
        rename: options.rename,
        undo: None,
    };
    let block_fate = restore.decide(&mut plan, options.allow);
    plan.findings.extend(current.unknown_head_notes());
    Ok(PreparedRestore {
        plan,
        client_mismatch: None,
        block_fate,
        reverses_mistake: false,
        suggested_rename: restore.suggest_rename(),
        is_corrupt: staged.is_corrupt(),
        restored_nodes: staged.report.nodes,
        stage: Some(staged.stage),
        operation: Operation::Restore,
        is_lossless_undo: false,
    })
}

/// Returns the servers to restore. Each goes to a directory that is named after its new id.
fn select_servers(
    nodes: &[NodeEntry],
    options: &RestoreOptions<'_>,
) -> Result<Vec<ServerDestination>, Error> {
    let mut ids: Vec<String> = nodes.iter().map(|node| node.id.clone()).collect();
    if let Some(only) = options.node {
        let Some(id) = find_member_id(only, ids.iter().map(String::as_str)) else {
            return Err(Error::UnknownNode {
                id: only.to_owned(),
                known: ids,
            });
        };
        ids = vec![id.to_owned()];
    }
    if !options.rename.is_empty() {
        refuse_partial_rename(nodes, &ids)?;
        validate_rename(nodes, options.rename)?;
    }
    Ok(ids
        .into_iter()
        .map(|id| ServerDestination {
            directory_name: options.rename.id(&id),
            backup_id: id,
        })
        .collect())
}

/// Refuses to rename servers unless all members are restored, because the other members would not
/// know the new names.
fn refuse_partial_rename(nodes: &[NodeEntry], selected_ids: &[String]) -> Result<(), Error> {
    let Some(newest) = newest_configuration(nodes) else {
        return Ok(());
    };
    let mut missing: Vec<String> = newest
        .configuration
        .servers
        .iter()
        .map(|member| member.id.clone())
        .filter(|id| !selected_ids.contains(id))
        .collect();
    if missing.is_empty() {
        return Ok(());
    }
    missing.sort();
    Err(Error::PartialRename { missing })
}

/// Validates the new names against the latest configuration of every server in the backup.
fn validate_rename(nodes: &[NodeEntry], rename: &Rename) -> Result<(), Error> {
    let configurations: Vec<Configuration> = nodes
        .iter()
        .filter_map(|node| node.info.configuration.as_ref())
        .map(|latest| Configuration {
            servers: latest.servers.clone(),
        })
        .collect();
    rename.validate(&configurations)
}

/// Refuses a destination inside the backup, because the backup would be changed. Also refuses a
/// backup inside a directory that would be replaced, because the backup would be moved away.
fn refuse_nested_paths(backup: &Path, destinations: &Destinations) -> Result<(), Error> {
    let targets = &destinations.targets;
    if presence(backup)? == Presence::Directory && durable::is_within(&targets.root, [backup])? {
        return Err(Error::IntoBackup {
            path: targets.root.clone(),
        });
    }

    let moved_dirs = if targets.root_kind == RootKind::Server {
        Vec::new()
    } else {
        targets.dirs()
    };
    if durable::is_within(backup, moved_dirs.iter().map(StateDir::path))? {
        return Err(Error::BackupWouldBeReplaced {
            backup: backup.to_owned(),
        });
    }
    Ok(())
}

/// Checks that each server directory can be moved away. A directory whose contents are replaced is
/// not moved.
fn check_directories_replaceable(
    replacement: &Replacement,
    destinations: &Destinations,
) -> Result<(), Error> {
    if destinations.targets.root_kind == RootKind::Server {
        return Ok(());
    }
    for name in &destinations.targets.names {
        replacement
            .root()
            .check_replaceable(name, is_raft_storage)
            .map_err(|error| destinations.refine_mount_point_error(error.into()))?;
    }
    Ok(())
}

/// Returns the files of the backup that are restored.
fn files_to_write(backup: &Backup, destinations: &Destinations) -> Vec<RestoredFile> {
    let mut files = Vec::new();
    for file in &backup.manifest().files {
        if let Some(path) = destinations.file_target(&file.path) {
            files.push(RestoredFile {
                path,
                len: file.size,
            });
        }
    }
    files
}

/// Returns the files of the restored servers that are in the backup but are not Raft's.
fn foreign_files(backup: &Backup, destinations: &Destinations) -> Vec<String> {
    let mut foreign = Vec::new();
    for file in &backup.manifest().files {
        let id = file.path.split('/').next().unwrap_or_default();
        let is_restored_server = destinations.directory_name(id).is_some();
        if is_restored_server && destinations.file_target(&file.path).is_none() {
            foreign.push(file.path.clone());
        }
    }
    foreign
}
