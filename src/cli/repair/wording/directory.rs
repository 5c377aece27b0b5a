//! The wording and commands of the actions on a state directory.

use std::path::Path;

use super::Instruction;
use super::arguments::{dir_or_placeholder, move_server_aside_command};
use crate::cli::render::actions::systemctl_command;
use crate::cli::render::replacement_notices::undo_command;
use crate::cli::render::server_lists::join_with_and;
use crate::cli::render::shell;
use crate::cli::render::text::{format_bytes, shell_quote, shell_quote_path};
use crate::cli::repair::{DirectoryAction, MoveReason, ServerDir};
use crate::raft::Index;
use crate::report::FindingId;
use crate::text::one_line;

/// Renders an action on a state directory.
pub(super) fn render(action: &DirectoryAction) -> Instruction {
    match action {
        DirectoryAction::MoveAside { dir, reason } => move_aside(dir, *reason),
        DirectoryAction::MoveAsideUnlessJoining { id } => Instruction::new(format!(
            "Unless you are adding {} to the cluster, move its directory aside, because it is not \
             a member.",
            one_line(id)
        )),
        DirectoryAction::ClearForRejoin {
            dir,
            is_shared: false,
        } => move_aside_for_rejoin(dir),
        DirectoryAction::ClearForRejoin {
            dir,
            is_shared: true,
        } => replace_shared_directory(dir),
        DirectoryAction::RenameCopy { dir, member } => Instruction::with_command(
            format!(
                "Rename {} to the server id of that member, and run `verify` again.",
                one_line(&dir.id)
            ),
            shell::rename_command(&dir.path, member.as_deref().unwrap_or("ID")),
        ),
        DirectoryAction::RenameAndRestart {
            dir,
            member,
            unused_dir,
        } => rename_and_restart(dir, member, unused_dir.as_ref()),
        DirectoryAction::IgnoreOlderCopy {
            directory,
            newer_copy,
        } => Instruction::new(format!(
            "Ignore the directory {}. It is not a member, and {} is a copy that is at least as \
             recent.",
            one_line(directory),
            one_line(newer_copy)
        )),
        DirectoryAction::IgnoreFormerIds => Instruction::new(
            "Ignore the other directories. They contain older state that is not needed.",
        ),
        DirectoryAction::KeepUnsupportedStore => Instruction::new(
            "Do not change these directories. Start them only with the op-conductor build that \
             wrote them, because only that build can read them.",
        ),
        DirectoryAction::FinishReplacement { state_dir } => Instruction::with_command(
            "Run the interrupted command again, or run the following command. Both complete the \
             replacement first.",
            compact_in_place_command(state_dir.as_deref()),
        ),
        DirectoryAction::RepeatInterruptedCommand => Instruction::new(
            "Run the interrupted command again, with the same flags. The command completes the \
             replacement first.",
        ),
        DirectoryAction::SalvageInPlace { dir } => stop_and_run(
            dir,
            format!(
                "Stop op-conductor on {}, and rebuild its databases. Start it again when `verify` \
                 reports no error for it.",
                one_line(&dir.id)
            ),
            &format!(
                "op-conductor-init salvage {} --in-place",
                shell_quote_path(&dir.path)
            ),
        ),
        DirectoryAction::Compact { dir } => stop_and_run(
            dir,
            format!(
                "Stop op-conductor on {}, and compact its databases.",
                one_line(&dir.id)
            ),
            &compact_in_place_command(Some(&dir.path)),
        ),
        DirectoryAction::CompactViaOtherVolume {
            dir,
            used_len,
            file_len,
        } => compact_via_other_volume(dir, *used_len, *file_len),
        DirectoryAction::SwapDatabases { dir } => swap_databases(dir),
        DirectoryAction::MoveStateUp { dir } => move_state_up(dir),
        DirectoryAction::MoveSnapshotsAside { dir } => move_snapshots_aside(dir),
        DirectoryAction::RestoreReplacedState {
            servers,
            replaced_dir,
        } => restore_replaced_state(servers, replaced_dir),
        DirectoryAction::CutLog { dir, index } => cut_log(dir, *index),
    }
}

fn move_aside(dir: &ServerDir, reason: MoveReason) -> Instruction {
    let id = one_line(&dir.id);
    let text = match reason {
        MoveReason::Unusable => format!("Move the directory of {id} aside."),
        MoveReason::NotMember => {
            format!("Move the directory of {id} aside, because it is not a member.")
        }
        MoveReason::CorruptNonMember => format!(
            "Stop op-conductor on {id}, which is not a member, and move its directory aside."
        ),
        MoveReason::RemovedFromCluster => format!(
            "Move the directory of server {id} aside, and do not start op-conductor on it, \
             because the server was removed from the cluster."
        ),
        MoveReason::NotInPlan => {
            format!("Move the directory of server {id} aside, and do not start op-conductor on it.")
        }
        MoveReason::WrongServerId => format!("Move the empty directory of {id} aside."),
        MoveReason::VolumeElsewhere => format!("Move the local directory of {id} aside."),
        MoveReason::JoinsKeptCluster => {
            format!("Stop op-conductor on {id}, and move its directory aside.")
        }
    };
    let command = move_server_aside_command(dir);
    if reason == MoveReason::WrongServerId {
        // An earlier step has restarted the service with the correct id, on another directory.
        return Instruction::with_command(text, command);
    }
    stop_and_run(dir, text, &command)
}

/// Renders a step whose `command` changes `dir`, and stops the directory's systemd service first.
///
/// A service that keeps failing looks stopped, but systemd would start it on the changed directory
/// within seconds.
fn stop_and_run(dir: &ServerDir, text: String, command: &str) -> Instruction {
    match &dir.service {
        Some(service) => Instruction::with_command(
            text,
            format!("{} && {command}", systemctl_command("stop", service)),
        ),
        None => Instruction::with_command(text, command),
    }
}

fn move_aside_for_rejoin(dir: &ServerDir) -> Instruction {
    Instruction::with_command(
        format!("Move the directory of server {} aside.", one_line(&dir.id)),
        move_server_aside_command(dir),
    )
}

/// Renders the step without a command, because moving the files would take them from another
/// server.
fn replace_shared_directory(dir: &ServerDir) -> Instruction {
    Instruction::new(format!(
        "Give server {} an empty directory of its own.",
        one_line(&dir.id)
    ))
}

fn rename_and_restart(
    dir: &ServerDir,
    member: &str,
    unused_dir: Option<&ServerDir>,
) -> Instruction {
    let mut commands = Vec::new();
    commands.extend(unused_dir.map(move_server_aside_command));
    commands.push(shell::rename_command(&dir.path, member));
    stop_and_run(
        dir,
        format!(
            "Stop op-conductor, rename the directory, and restart op-conductor with \
             --raft.server.id={}.",
            shell_quote(member)
        ),
        &commands.join(" && "),
    )
}

fn compact_in_place_command(state_dir: Option<&Path>) -> String {
    format!(
        "op-conductor-init compact {} --in-place",
        dir_or_placeholder(state_dir)
    )
}

/// Renders the compaction of a log on a full volume. That volume has no space for a second file, so
/// the log is overwritten in place, after `compact` has synced a complete copy to the other volume.
fn compact_via_other_volume(dir: &ServerDir, used_len: u64, file_len: u64) -> Instruction {
    let text = format!(
        "Stop op-conductor on {}, and compact its raft-log.db, which uses only {} of its {}. \
         Replace OTHER-DISK with a directory on another volume. If `cp` fails or is interrupted, \
         that directory has the only complete log, so repeat the command from `cp` on.",
        one_line(&dir.id),
        format_bytes(used_len),
        format_bytes(file_len)
    );
    let path = shell_quote_path(&dir.path);
    let compact = format!("op-conductor-init compact {path} --output-dir OTHER-DISK");
    let copy_back = format!("cp OTHER-DISK/{}/raft-log.db {path}", shell_quote(&dir.id));
    stop_and_run(dir, text, &format!("{compact} && {copy_back} && sync"))
}

fn swap_databases(dir: &ServerDir) -> Instruction {
    stop_and_run(
        dir,
        format!(
            "Stop op-conductor on {}, and swap the names of its two databases.",
            one_line(&dir.id)
        ),
        &shell::swap_databases_command(&dir.path),
    )
}

/// Renders the move of nested state. Any Raft files at the upper level are moved aside first.
fn move_state_up(dir: &ServerDir) -> Instruction {
    let path = shell_quote_path(&dir.path);
    let nested = format!("{path}/{}", shell_quote(&dir.id));

    let mut commands = Vec::new();
    commands.extend(shell::move_files_aside_command(&dir.path));
    commands.push(format!("mv {nested}/* {path}"));
    commands.push(format!("rmdir {nested}"));
    stop_and_run(
        dir,
        format!(
            "Stop op-conductor on {}, and move its state up one level.",
            one_line(&dir.id)
        ),
        &commands.join(" && "),
    )
}

fn move_snapshots_aside(dir: &ServerDir) -> Instruction {
    stop_and_run(
        dir,
        format!(
            "Stop op-conductor on {}, and move its snapshots aside.",
            one_line(&dir.id)
        ),
        &shell::move_snapshots_aside_command(&dir.path),
    )
}

fn restore_replaced_state(servers: &[ServerDir], replaced_dir: &Path) -> Instruction {
    let ids: Vec<String> = servers.iter().map(|dir| dir.id.clone()).collect();
    let mut commands = Vec::new();
    for service in servers.iter().filter_map(|dir| dir.service.as_ref()) {
        commands.push(systemctl_command("stop", service));
    }
    commands.push(undo_command(replaced_dir));
    Instruction::with_command(
        format!(
            "Stop op-conductor on {}, and undo the replacement.",
            join_with_and(&ids)
        ),
        commands.join(" && "),
    )
}

fn cut_log(dir: &ServerDir, index: Index) -> Instruction {
    let text = format!(
        "Remove entry {index} from the log of {}. No block is lost, because none follows that \
         entry.",
        one_line(&dir.id)
    );
    let command = format!(
        "op-conductor-init log cut {} --after {} --allow {}",
        shell_quote_path(&dir.path),
        index.0.saturating_sub(1),
        FindingId::CutMayLoseEntries.code()
    );
    Instruction::with_command(text, command)
}
