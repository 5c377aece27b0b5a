//! The hints that suggest what to run after a refused restore.

use std::path::{Path, PathBuf};

use crate::cli::failure::Message;
use crate::cli::render::shell::{CLIENTS_NOTE, plan_command};
use crate::cli::render::text::{shell_quote, shell_quote_path};
use crate::report::FindingId;
use crate::restore::{RestartMethod, RestorePlan, RestoreRemedy};
use crate::text::flag_with_value;

/// Returns the hint for a plan that at least one safety check refused.
pub(super) fn refusal_hint(
    remedy: &RestoreRemedy<'_>,
    plan: &RestorePlan,
    state_dir: &Path,
) -> Message {
    match remedy {
        RestoreRemedy::RepairFromLeader => other_leader_hint(),
        RestoreRemedy::ChooseChain(rename) => {
            let flags = match rename {
                // Without the mapping, the servers would connect to the backup's cluster.
                Some(rename) => format!(
                    "{}{} --allow {}",
                    rename_flag("--rename-server", &rename.servers),
                    rename_flag("--rename-address", &rename.addresses),
                    FindingId::RestoreLosesEntries.code()
                ),
                None => format!(" --allow {}", plan.refused_by.join(",")),
            };
            format!(
                "the backup and the current state are of different chains. To keep the current \
                 chain, choose one of its backups. To discard it on purpose, add{flags}"
            )
            .into()
        }
        RestoreRemedy::UndoEverywhere => format!(
            "this undo discards no block that is stored here, but the servers have run since the \
             replacement. If no other host has a later block, stop op-conductor on every host, and \
             undo the replacement on all of them with --allow {}",
            plan.refused_by.join(",")
        )
        .into(),
        RestoreRemedy::RestoreWithRename(rename) => Message::with_command(
            "the state directory belongs to another cluster. To replace that cluster with the \
             backup and keep its ids and addresses, run:",
            &format!(
                "op-conductor-init restore {} {}{}{}",
                shell_quote_path(&plan.backup),
                shell_quote_path(state_dir),
                rename_flag("--rename-server", &rename.servers),
                rename_flag("--rename-address", &rename.addresses)
            ),
        ),
        RestoreRemedy::Restart(method) => restart_hint(method, plan),
        RestoreRemedy::ExplainCheck => Message::with_command(
            "to learn about this safety check, run:",
            &format!("op-conductor-init explain {}", plan.refused_by[0]),
        ),
    }
}

/// Returns the hint for a command that was refused because another server is the leader.
pub(crate) fn other_leader_hint() -> Message {
    Message::with_command(
        "the cluster still has a leader. To see how to repair this server, run:",
        "op-conductor-init verify",
    )
}

/// Returns the hint on how to restart the servers without the restore.
pub(super) fn restart_hint(method: &RestartMethod, plan: &RestorePlan) -> Message {
    let state_dir = plan.root.as_path();
    let verify = format!("op-conductor-init verify {}", shell_quote_path(state_dir));
    match method {
        RestartMethod::RepairServer => Message::with_command(
            "to see how to repair this server without a restore, run:",
            &verify,
        ),
        RestartMethod::StartUnchanged => Message::with_command(
            "the current state is healthy, so start op-conductor without restoring. To check the \
             state against an execution client, run:",
            &format!("{verify} --execution-rpc URL"),
        ),
        RestartMethod::InspectCurrentState => Message::with_command(
            "the current state could not be verified, and may be newer than the backup. To see \
             the cause, run:",
            &verify,
        ),
        RestartMethod::RecoverFromCurrentState => plan_hint(
            "create a recovery plan from the current state",
            &[state_dir],
        ),
        RestartMethod::RecoverFromBackup => plan_hint(
            "the current state is missing or unreadable. Create a recovery plan from the backup, \
             and add any state that is left on a host, even if it is corrupt",
            &[&plan.backup],
        ),
        RestartMethod::RecoverFromServerBackups(backups) => recover_from_backups(backups),
    }
}

/// Suggests a recovery from several backups that each hold different servers.
pub(super) fn recover_from_backups(backups: &[PathBuf]) -> Message {
    plan_hint(
        "create a recovery plan from the latest backup of each server. If any host still has \
         state, add its directory or its `recover collect` file",
        backups,
    )
}

/// Returns the hint `text`, followed by the command that plans a recovery from `inputs`.
pub(crate) fn plan_hint(text: &str, inputs: &[impl AsRef<Path>]) -> Message {
    Message::with_command(&format!("{text}. {CLIENTS_NOTE}"), &plan_command(inputs))
}

/// Suggests an older backup of all servers, as the alternative to a recovery.
pub(super) fn restore_complete_backup(backup: &Path, state_dir: &Path) -> Message {
    Message::with_command(
        "or restore the latest backup of all servers, which may lack newer blocks:",
        &format!(
            "op-conductor-init restore {} {}",
            shell_quote_path(backup),
            shell_quote_path(state_dir)
        ),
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
