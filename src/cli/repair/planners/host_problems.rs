//! Plans repairs for problems outside the Raft state: volumes, permissions and corrupt backups.

use std::collections::BTreeSet;

use crate::backup::MANIFEST_FILE;
use crate::cli::repair::step::{self, MoveReason, RepairStep};
use crate::cli::repair::{RepairContext, RepairPlan, condition, situation};
use crate::durable::parent;
use crate::report::{FindingId, Severity};
use crate::state::Node;
use crate::state::dir::is_backup;
use crate::state::origin::has_backup_name;
use crate::verify::{VolumeFault, is_hazard, owner_of};

/// Plans the `fixes` for intact state on which op-conductor cannot start, and a final check.
pub(super) fn plan_start_fixes(
    mut fixes: Vec<RepairStep>,
    context: &RepairContext<'_>,
) -> RepairPlan {
    fixes.push(context.verify_again());
    RepairPlan::new(situation::cannot_start(), fixes)
}

/// Returns the steps for volumes on which op-conductor cannot write. A volume that is not known to
/// be read-only is presumed to be full.
pub(super) fn fix_volumes(context: &RepairContext<'_>) -> Vec<RepairStep> {
    let forecast = &context.report.forecast;
    let is_read_only =
        forecast.has_volume_fault(FindingId::VolumeFullOrReadOnly, VolumeFault::ReadOnly);
    let is_full = forecast.has_volume_fault(FindingId::VolumeFullOrReadOnly, VolumeFault::Full);

    let mut steps = Vec::new();
    if is_read_only {
        steps.push(step::mount_read_write());
    }
    if is_full || !is_read_only {
        steps.push(step::free_space_before_start());
    }
    steps
}

/// Returns the steps that correct the owner and mode of files that op-conductor cannot open.
///
/// The new owner is the user that op-conductor runs as, if that was given, and otherwise is derived
/// from the server's files. If no owner is known, the step refers to the fixes in the findings.
pub(super) fn fix_permissions(context: &RepairContext<'_>) -> Vec<RepairStep> {
    let mut steps = Vec::new();
    for node in context.nodes {
        let is_inaccessible = context
            .findings(FindingId::FilesNotAccessible)
            .any(|finding| {
                finding.severity == Severity::Error && finding.place.node.as_ref() == Some(&node.id)
            });
        if is_inaccessible
            && let Some(owner) = context
                .invocation
                .conductor_user
                .cloned()
                .or_else(|| owner_of(node))
        {
            steps.push(step::change_owner(&context.server_dir(&node.id), &owner));
        }
    }
    if steps.is_empty() {
        steps.push(step::follow_all_hints());
    }
    steps
}

/// Returns the steps for the errors of the host with which op-conductor can lose blocks.
pub(super) fn remove_hazards(context: &RepairContext<'_>) -> Vec<RepairStep> {
    let findings = context.report.findings.iter();
    let hints: BTreeSet<&str> = findings
        .filter(|finding| is_hazard(finding))
        .filter_map(|finding| finding.hint.as_deref())
        .collect();
    hints.into_iter().map(step::follow_hint).collect()
}

/// Plans the fixes for intact state on a host that can lose blocks, and a final check.
pub(super) fn plan_remove_hazards(context: &RepairContext<'_>) -> RepairPlan {
    let mut steps = remove_hazards(context);
    steps.push(context.verify_again());
    RepairPlan::new(situation::unsafe_host(), steps)
}

/// Returns a step for the hint of each finding of this kind.
pub(super) fn follow_hints(kind: FindingId, context: &RepairContext<'_>) -> Vec<RepairStep> {
    context
        .findings(kind)
        .filter_map(|finding| finding.hint.as_deref())
        .map(step::follow_hint)
        .collect()
}

/// Plans another check of `servers` whose files could not be read, and may well be intact.
pub(super) fn plan_unreadable_files(servers: &[String]) -> RepairPlan {
    RepairPlan::new(
        situation::unreadable_files(),
        vec![
            step::verify_with_read_access(servers),
            step::copy_files_if_disk_failing(),
        ],
    )
}

/// Plans to mount the volumes of members whose directories have no state.
pub(super) fn plan_mount_volumes(servers: &[String], context: &RepairContext<'_>) -> RepairPlan {
    let mut steps = vec![step::mount_volumes(servers)];
    for id in servers {
        // The report lists a dangling symbolic link as a server, but not an empty directory.
        if context.node(id).is_some() {
            steps.push(step::remove_symlink_if_volume_lost(id));
        } else {
            let move_aside = step::move_aside(&context.server_dir(id), MoveReason::VolumeElsewhere);
            steps.push(move_aside.only_if(condition::server_remote_or_lost(id)));
        }
    }
    steps.push(context.verify_again());
    RepairPlan::new(situation::no_state(servers), steps)
}

/// Plans to replace a corrupt backup. The servers that it was taken from need no repair.
pub(super) fn plan_new_backup(context: &RepairContext<'_>) -> RepairPlan {
    // The operator may have named the directory of one server within the backup.
    let backup = context
        .input_dirs
        .iter()
        .flat_map(|dir| [dir.as_path(), parent(dir)])
        .find(|dir| dir.is_file() || is_backup(dir) || has_backup_name(dir));
    if lacks_only_manifest(context) {
        let steps = vec![step::create_plan_from_copy(context.input_dirs)];
        return RepairPlan::new(situation::copy_without_manifest(), steps);
    }
    let steps = vec![step::verify_backup(backup), step::create_backup()];
    RepairPlan::new(situation::corrupt_backup(), steps)
}

/// Returns whether the servers' files are intact, and a missing manifest is all that is wrong with
/// the backup.
fn lacks_only_manifest(context: &RepairContext<'_>) -> bool {
    context.nodes.iter().all(Node::is_intact)
        && context
            .findings(FindingId::BackupFileMissing)
            .any(|finding| finding.place.file.as_deref() == Some(MANIFEST_FILE))
}
