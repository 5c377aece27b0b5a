//! The hints that suggest what to run after a refused restore.

use std::path::{Path, PathBuf};

use super::is_refused_by;
use crate::backup;
use crate::cli::leader_guard;
use crate::cli::render::shell::plan_command;
use crate::cli::render::text::{shell_quote, shell_quote_path};
use crate::durable::parent;
use crate::report::{FindingId, flag_with_value};
use crate::restore::{Rename, RestorePlan};
use crate::verify::{Lead, Report, Sequence, StartupForecast, verify_all};

/// The safety checks which report that the restore could lose data.
const DATA_LOSS_CHECKS: [FindingId; 5] = [
    FindingId::RestoreLowersTerm,
    FindingId::RestoreLosesVote,
    FindingId::RestoreLosesEntries,
    FindingId::RestoreSingleServer,
    FindingId::RestoreCurrentStateUnreadable,
];

/// A way to restart the servers without the refused restore.
enum RestartMethod {
    /// Repair the one server from the rest of its cluster.
    RepairServer,
    /// Start on the current state, which is healthy.
    StartUnchanged,
    RecoverFromCurrentState,
    RecoverFromBackups,
}

/// Returns the hint for a plan that at least one safety check refused.
///
/// `rename` maps the backup's ids and addresses to those in `state_dir`, if that directory belongs
/// to another cluster.
pub(super) fn refusal_hint(
    plan: &RestorePlan,
    rename: Option<&Rename>,
    state_dir: &Path,
) -> String {
    if is_refused_by(plan, FindingId::RestoreClusterHasLeader) {
        return leader_guard::OTHER_LEADER_HINT.to_owned();
    }
    if let Some(rename) = rename {
        return format!(
            "the state directory belongs to another cluster. To replace that cluster with the backup and keep its ids and addresses, run:\n  op-conductor-init restore {} {}{}{}",
            shell_quote_path(&plan.backup),
            shell_quote_path(state_dir),
            rename_flag("--rename-server", &rename.servers),
            rename_flag("--rename-address", &rename.addresses),
        );
    }
    if DATA_LOSS_CHECKS
        .iter()
        .any(|check| is_refused_by(plan, *check))
    {
        return restart_hint(plan, state_dir);
    }
    format!(
        "to learn about this safety check, run:\n  op-conductor-init explain {}",
        plan.refused_by[0]
    )
}

/// Verifies the current state, and returns a hint on how to restart the servers without the
/// restore.
pub(super) fn restart_hint(plan: &RestorePlan, state_dir: &Path) -> String {
    let current_state = verify_all(&[state_dir], None, &()).ok();
    let verify = format!("op-conductor-init verify {}", shell_quote_path(state_dir));
    match choose_restart_method(plan, current_state.as_ref()) {
        RestartMethod::RepairServer => {
            format!("to see how to repair this server without a restore, run:\n  {verify}")
        }
        RestartMethod::StartUnchanged => format!(
            "the current state is healthy, so start op-conductor without restoring. To check the state against an execution client, run:\n  {verify} --execution-rpc URL"
        ),
        RestartMethod::RecoverFromCurrentState => format!(
            "create a recovery plan from the current state:\n  {}",
            plan_command(&[state_dir])
        ),
        RestartMethod::RecoverFromBackups => backup_recovery_hint(plan),
    }
}

/// Chooses how to restart the servers. Backups are used only if no current log is readable.
fn choose_restart_method(plan: &RestorePlan, current_state: Option<&Report>) -> RestartMethod {
    let Some(report) = current_state else {
        return RestartMethod::RecoverFromBackups;
    };
    if is_refused_by(plan, FindingId::RestoreSingleServer) && !report.nodes.is_empty() {
        RestartMethod::RepairServer
    } else if is_healthy(report) {
        RestartMethod::StartUnchanged
    } else if report.nodes.iter().any(|node| node.known_log().is_some()) {
        RestartMethod::RecoverFromCurrentState
    } else {
        RestartMethod::RecoverFromBackups
    }
}

/// Returns whether the state has no errors, elects a leader, and lets that leader sequence.
fn is_healthy(report: &Report) -> bool {
    let StartupForecast { lead, sequence, .. } = &report.outlook;
    report.counts().errors == 0
        && matches!(lead, Lead::One(_))
        && matches!(sequence, Sequence::On { .. })
}

/// Suggests a recovery from the plan's backup. If that holds a single server, the backups of the
/// other servers in the same directory are included.
fn backup_recovery_hint(plan: &RestorePlan) -> String {
    if let Ok(selection) = backup::select(parent(&plan.backup), None)
        && is_refused_by(plan, FindingId::RestoreSingleServer)
        && selection.backups.len() > 1
    {
        return recover_from_backups(&selection.backups);
    }
    format!(
        "the current state is missing or unreadable. Create a recovery plan from the backup:\n  {}",
        plan_command(&[&plan.backup])
    )
}

/// Suggests a recovery from several backups that each hold different servers.
pub(super) fn recover_from_backups(backups: &[PathBuf]) -> String {
    format!(
        "create a recovery plan from the latest backup of each server:\n  {}",
        plan_command(backups)
    )
}

/// Renders `flag` with its `OLD=NEW` pairs and a leading space. Returns an empty string if there
/// are no pairs.
fn rename_flag(flag: &str, renames: &[(String, String)]) -> String {
    if renames.is_empty() {
        return String::new();
    }
    let pairs: Vec<String> = renames
        .iter()
        .map(|(old, new)| format!("{old}={new}"))
        .collect();
    format!(" {}", flag_with_value(flag, &shell_quote(&pairs.join(","))))
}
