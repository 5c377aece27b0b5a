//! The hints that suggest what to run instead of a restore.
//!
//! A suggested command carries the flags that made the user's command safe, or the hint says to add
//! them. Without its new addresses, for example, a copy of a cluster would join the original.

use std::path::{Path, PathBuf};

use anyhow::anyhow;

use crate::backup::{LaterBlocks, SkipCause, SkippedBackup};
use crate::cli::failure::{Failure, Message};
use crate::cli::render::shell::{CLIENTS_NOTE, NODES_FLAG, NODES_NOTE, apply_notes, plan_command};
use crate::cli::render::text::{shell_quote, shell_quote_path};
use crate::report::FindingId;
use crate::restore::{
    Error, Rename, RestartMethod, RestoreOptions, RestorePlan, RestoreRemedy, new_addresses_by_id,
};
use crate::state::RunMode;
use crate::text::flag_with_value;

/// The restore that the user has requested.
#[derive(Clone, Copy)]
pub(super) struct Invocation<'a> {
    pub(super) options: RestoreOptions<'a>,
    pub(super) mode: RunMode,
    /// Whether `--execution-rpc` was passed. Its URL is not printed, because it may hold a secret.
    pub(super) has_client: bool,
}

/// A `recover plan` command that takes the place of a restore.
pub(super) struct PlanSuggestion {
    /// The sentences that must precede the command.
    pub(super) notes: String,
    pub(super) command: String,
}

/// Returns the hint for a plan that at least one safety check refused.
pub(super) fn refusal_hint(
    remedy: &RestoreRemedy<'_>,
    plan: &RestorePlan,
    invocation: &Invocation<'_>,
) -> Message {
    match remedy {
        RestoreRemedy::RepairFromLeader => other_leader_hint(),
        RestoreRemedy::ChooseNetwork => format!(
            "choose a backup of this network. `backups list` shows the network of each backup. If \
             the chain was renamed, add --allow {}",
            FindingId::RestoreOtherNetwork.code()
        )
        .into(),
        RestoreRemedy::ChooseChain(rename) => {
            let flags = match rename {
                // Without the mapping, the servers would connect to the backup's cluster.
                Some(rename) => format!(
                    "{} --allow {}",
                    rename_flags(rename),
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
        RestoreRemedy::RestoreWithRename(rename) => restore_hint(
            "the state directory belongs to another cluster. To replace that cluster with the \
             backup and keep its ids and addresses, run:",
            &plan.backup,
            rename,
            invocation,
        ),
        RestoreRemedy::Restart(method) => restart_hint(method, plan, invocation),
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
pub(super) fn restart_hint(
    method: &RestartMethod,
    plan: &RestorePlan,
    invocation: &Invocation<'_>,
) -> Message {
    let hint = restart_method_hint(method, plan, invocation);
    if plan.may_have_members_elsewhere() && !matches!(method, RestartMethod::StartUnchanged) {
        return unless_others_are_running(hint);
    }
    hint
}

/// Returns `hint` as the alternative to replacing one server. The replacement comes first, because it
/// is the most common case, and because a recovery would stop a running chain.
pub(super) fn unless_others_are_running(hint: Message) -> Message {
    Message::with_command(
        "if one server is lost and the others are running, restore nothing. Check the others with \
         `status`, and replace the lost server. To read the steps, run:",
        "op-conductor-init explain runbooks/replace-server",
    )
    .followed_by(hint.with_prefix("hint: otherwise, "))
}

fn restart_method_hint(
    method: &RestartMethod,
    plan: &RestorePlan,
    invocation: &Invocation<'_>,
) -> Message {
    let state_dir = plan.root.as_path();
    let verify = format!("op-conductor-init verify {}", shell_quote_path(state_dir));
    match method {
        RestartMethod::RepairServer => Message::with_command(
            "to see how to repair this server without a restore, run:",
            &verify,
        ),
        RestartMethod::StartUnchanged if !invocation.options.rename.is_empty() => plan_hint(
            "the current state is healthy, but was not renamed. Start it only if it already has \
             the new ids and addresses. Otherwise, create a recovery plan from it",
            &[state_dir],
            invocation,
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
            invocation,
        ),
        RestartMethod::RecoverFromBoth => plan_hint(
            "create a recovery plan from the current state and the state that was to be restored, \
             which has a higher block",
            &[state_dir, &plan.backup],
            invocation,
        ),
        RestartMethod::RecoverFromBackup => plan_hint(
            "create a recovery plan from the backup, because the current state is missing or \
             unreadable. Add any state that is left on a host, even if it is corrupt",
            &[&plan.backup],
            invocation,
        ),
        RestartMethod::RecoverFromServerBackups(backups) => {
            recover_from_backups(backups, invocation)
        }
    }
}

/// Suggests a recovery from several backups that each hold different servers.
pub(super) fn recover_from_backups(backups: &[PathBuf], invocation: &Invocation<'_>) -> Message {
    plan_hint(
        "create a recovery plan from the latest backup of each server. If any host still has \
         state, add its directory or its `recover collect` file",
        backups,
        invocation,
    )
}

/// Returns the hint `text`, followed by the command that plans a recovery from `inputs`.
fn plan_hint(text: &str, inputs: &[impl AsRef<Path>], invocation: &Invocation<'_>) -> Message {
    let PlanSuggestion { notes, command } = suggest_plan(inputs, invocation);
    Message::with_command(&format!("{text}. {notes}"), &command)
}

/// Returns the command that plans a recovery from `inputs`, with the names that the user requested.
pub(super) fn suggest_plan(
    inputs: &[impl AsRef<Path>],
    invocation: &Invocation<'_>,
) -> PlanSuggestion {
    let rename = invocation.options.rename;
    let mut command = plan_command(inputs);
    let mut notes = Vec::new();
    if !rename.is_empty() {
        if let Some(addresses) = new_addresses_by_id(inputs, rename) {
            command += &pairs_flag("--set", &addresses);
        } else {
            command += &format!(" {NODES_FLAG}");
            notes.push(NODES_NOTE.to_owned());
        }
        notes.push(
            "Use the execution clients of the renamed servers, and check the addresses in the \
             plan."
                .to_owned(),
        );
    }
    notes.extend(apply_notes(invocation.options.owner, invocation.mode));
    notes.push(CLIENTS_NOTE.to_owned());
    PlanSuggestion {
        notes: notes.join(" "),
        command,
    }
}

/// Suggests an older backup of all servers, as the alternative to a recovery.
pub(super) fn restore_complete_backup(backup: &Path, invocation: &Invocation<'_>) -> Message {
    restore_hint(
        "or restore the latest backup of all servers, which may lack newer blocks:",
        backup,
        invocation.options.rename,
        invocation,
    )
}

/// Returns the refusal to choose the backup `latest`, which lacks blocks of the skipped one `ahead`.
pub(super) fn outdated_backup_failure(
    latest: &Path,
    ahead: &SkippedBackup,
    invocation: &Invocation<'_>,
) -> Failure {
    let blocks = match ahead.later_blocks {
        LaterBlocks::UpTo(number) => format!("has later blocks, up to block {number}"),
        LaterBlocks::Possible | LaterBlocks::Absent => "may have later blocks".to_owned(),
    };
    let error = anyhow!(
        "the latest usable backup is {}, but {} {blocks} (nothing was changed)",
        latest.display(),
        ahead.backup.display()
    );
    let rename = invocation.options.rename;
    let keep = if matches!(ahead.cause, SkipCause::Corrupt | SkipCause::Unreadable) {
        let text = "to keep the later blocks, restore another copy of their backup, or create a \
                    recovery plan that takes them from the execution clients";
        plan_hint(text, &[latest], invocation)
    } else {
        let text = "to keep the later blocks, name their backup:";
        restore_hint(text, &ahead.backup, rename, invocation)
    };
    let text = "or, to go back on purpose, name the other backup:";
    Failure::refused(error).hint(keep.followed_by(restore_hint(text, latest, rename, invocation)))
}

/// Returns the hint `text`, followed by the user's command with another `backup` and `rename`.
/// `--force`, `--allow` and `--discard-replaced` are left out, because they were meant for the
/// refused restore.
fn restore_hint(
    text: &str,
    backup: &Path,
    rename: &Rename,
    invocation: &Invocation<'_>,
) -> Message {
    let options = &invocation.options;
    let mut command = format!(
        "op-conductor-init restore {} {}{}",
        shell_quote_path(backup),
        shell_quote_path(options.state_dir),
        rename_flags(rename)
    );
    if let Some(owner) = options.owner {
        command += &format!(" --owner {}:{}", owner.uid, owner.gid);
    }
    if invocation.mode == RunMode::DryRun {
        command += " --dry-run";
    }
    if let Some(id) = options.node {
        command += &format!(" {}", flag_with_value("--node", &shell_quote(id)));
    }
    for dir in options.peer_states {
        command += &format!(" --peer-state {}", shell_quote_path(dir));
    }
    let hint = Message::with_command(text, &command);
    if invocation.has_client {
        return hint.followed_by("Add your --execution-rpc to that command.".into());
    }
    hint
}

/// Converts an error into a failure. A hint that leads to a recovery also names the flags to keep.
pub(super) fn restore_failure(error: Error, invocation: &Invocation<'_>) -> Failure {
    if error.suggests_recovery()
        && let Some(hint) = error.hint()
    {
        let mut sentences = vec![format!("{hint}.")];
        if !invocation.options.rename.is_empty() {
            sentences.push(
                "Pass the new addresses to `recover plan` with --set ID=HOST:PORT, or list all \
                 members with --nodes."
                    .to_owned(),
            );
        }
        sentences.extend(apply_notes(invocation.options.owner, invocation.mode));
        return Failure::from(error).hint(sentences.join(" "));
    }
    match error {
        Error::UnknownNode { .. } => Failure::from(error).context("--node"),
        error => error.into(),
    }
}

/// Renders the flags of `restore` for `rename`, each with a leading space.
fn rename_flags(rename: &Rename) -> String {
    pairs_flag("--rename-server", &rename.servers)
        + &pairs_flag("--rename-address", &rename.addresses)
}

/// Renders `flag` with its `KEY=VALUE` pairs and a leading space. Returns an empty string if there
/// are no pairs.
fn pairs_flag(flag: &str, pairs: &[(String, String)]) -> String {
    if pairs.is_empty() {
        return String::new();
    }
    let pairs: Vec<String> = pairs
        .iter()
        .map(|(key, value)| format!("{key}={value}"))
        .collect();
    format!(" {}", flag_with_value(flag, &shell_quote(&pairs.join(","))))
}
