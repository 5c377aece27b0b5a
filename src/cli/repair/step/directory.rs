//! Steps that move, rename or rewrite state directories and their files.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use super::arguments::dir_or_placeholder;
use super::{RepairStep, ServerDir, Starts};
use crate::cli::render::actions::{ActionId, systemctl_command};
use crate::cli::render::replacement_notices::undo_command;
use crate::cli::render::server_lists::join_with_and;
use crate::cli::render::shell;
use crate::cli::render::text::{format_bytes, shell_quote, shell_quote_path};
use crate::raft::Index;
use crate::report::FindingId;
use crate::text::one_line;

pub(crate) fn swap_databases(dir: &ServerDir) -> RepairStep {
    let id = one_line(&dir.id);
    let text = format!("Stop op-conductor on {id}, and swap the names of its two databases.");
    let command = dir.stop_and_run(&shell::swap_databases_command(&dir.path));
    RepairStep::new(ActionId::SwapDatabases, Starts::NoServer, text)
        .stops(dir)
        .command(command)
}

pub(crate) fn salvage_in_place(dir: &ServerDir) -> RepairStep {
    let text = format!(
        "Stop op-conductor on {}, and rebuild its databases. Start it again when `verify` reports \
         no error for it.",
        one_line(&dir.id)
    );
    let path = shell_quote_path(&dir.path);
    let command = dir.stop_and_run(&format!("op-conductor-init salvage {path} --in-place"));
    RepairStep::new(ActionId::SalvageInPlace, Starts::Manually, text)
        .stops(dir)
        .command(command)
}

pub(crate) fn compact(dir: &ServerDir) -> RepairStep {
    let id = one_line(&dir.id);
    let text = format!("Stop op-conductor on {id}, and compact its databases.");
    let command = dir.stop_and_run(&compact_in_place_command(Some(&dir.path)));
    RepairStep::new(ActionId::Compact, Starts::NoServer, text)
        .stops(dir)
        .command(command)
}

/// Compacts a log on a full volume. That volume has no space for a second file, so the log is
/// overwritten in place, after `compact` has synced a complete copy to the other volume.
pub(crate) fn compact_via_other_volume(
    dir: &ServerDir,
    used_len: u64,
    file_len: u64,
) -> RepairStep {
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
    let command = dir.stop_and_run(&format!("{compact} && {copy_back} && sync"));
    RepairStep::new(ActionId::Compact, Starts::NoServer, text)
        .stops(dir)
        .command(command)
}

/// Moves nested state up one level. Any Raft files at the upper level are moved aside first.
pub(crate) fn move_state_up(dir: &ServerDir) -> RepairStep {
    let path = shell_quote_path(&dir.path);
    let nested = format!("{path}/{}", shell_quote(&dir.id));
    let mut commands = Vec::new();
    commands.extend(shell::move_files_aside_command(&dir.path));
    commands.push(format!("mv {nested}/* {path}"));
    commands.push(format!("rmdir {nested}"));

    let id = one_line(&dir.id);
    let text = format!("Stop op-conductor on {id}, and move its state up one level.");
    let command = dir.stop_and_run(&commands.join(" && "));
    RepairStep::new(ActionId::MoveStateUp, Starts::NoServer, text)
        .stops(dir)
        .command(command)
}

pub(crate) fn move_snapshots_aside(dir: &ServerDir) -> RepairStep {
    let id = one_line(&dir.id);
    let text = format!("Stop op-conductor on {id}, and move its snapshots aside.");
    let command = dir.stop_and_run(&shell::move_snapshots_aside_command(&dir.path));
    RepairStep::new(ActionId::MoveSnapshotsAside, Starts::NoServer, text)
        .stops(dir)
        .command(command)
}

pub(crate) fn move_cluster_files_aside(files: &BTreeSet<PathBuf>) -> RepairStep {
    let text = "Move cluster.json aside, and run `verify` again. op-conductor can keep running.";
    let mut commands = Vec::new();
    for file in files {
        let path = shell_quote_path(file);
        commands.push(format!("mv {path} {path}.old"));
    }
    RepairStep::new(ActionId::MoveClusterFileAside, Starts::NoServer, text)
        .command(commands.join(" && "))
}

/// Completes an interrupted replacement with any command that writes state. `state_dir` is `None`
/// if the operator must choose it.
pub(crate) fn finish_replacement(state_dir: Option<&Path>) -> RepairStep {
    let text = "Run the interrupted command again, or run the following command. Both complete \
                the replacement first.";
    let command = compact_in_place_command(state_dir);
    RepairStep::new(ActionId::FinishInterruptedCommand, Starts::NoServer, text).command(command)
}

pub(crate) fn repeat_interrupted_command() -> RepairStep {
    let text = "Run the interrupted command again, with the same flags. The command completes the \
                replacement first.";
    RepairStep::new(ActionId::FinishInterruptedCommand, Starts::NoServer, text)
}

/// The reason why a directory is moved aside.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MoveReason {
    /// The state in the directory cannot be used.
    Unusable,
    /// The directory belongs to no member.
    NotMember,
    /// The directory belongs to no member and is corrupt. Its server may be running.
    CorruptNonMember,
    /// The server was removed from the cluster.
    RemovedFromCluster,
    /// The recovery plan does not include the server.
    NotInPlan,
    /// op-conductor created the empty directory when it was started with a wrong server id.
    WrongServerId,
    /// The directory has no state, because the server's volume is elsewhere or lost.
    VolumeElsewhere,
    /// The server is about to join the cluster that is kept, with empty state.
    JoinsKeptCluster,
}

/// Moves a directory to where neither op-conductor nor `verify` reads it.
pub(crate) fn move_aside(dir: &ServerDir, reason: MoveReason) -> RepairStep {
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
    let command = if reason == MoveReason::WrongServerId {
        // An earlier step has restarted the service with the correct id, on another directory.
        dir.move_aside_command()
    } else {
        dir.stop_and_run(&dir.move_aside_command())
    };
    RepairStep::new(ActionId::MoveDirectoryAside, Starts::NoServer, text).command(command)
}

pub(crate) fn move_aside_unless_joining(id: &str) -> RepairStep {
    let text = format!(
        "Unless you are adding {} to the cluster, move its directory aside, because it is not a \
         member.",
        one_line(id)
    );
    RepairStep::new(ActionId::MoveDirectoryUnlessJoining, Starts::NoServer, text)
}

/// Gives a stopped server, which was removed from the cluster, an empty directory.
pub(crate) fn clear_for_rejoin(dir: &ServerDir) -> RepairStep {
    let text = format!("Move the directory of server {} aside.", one_line(&dir.id));
    let command = dir.move_aside_command();
    RepairStep::new(ActionId::ClearForRejoin, Starts::NoServer, text).command(command)
}

/// Gives an empty directory to a server that shares its files with another server. The step has no
/// command, because moving the files would take them from that server.
pub(crate) fn replace_shared_directory(id: &str) -> RepairStep {
    let id = one_line(id);
    let text = format!("Give server {id} an empty directory of its own.");
    RepairStep::new(ActionId::ClearForRejoin, Starts::NoServer, text)
}

/// Renames a copied directory to the id of its `member`, which is `None` if it is unknown.
pub(crate) fn rename_copy(dir: &ServerDir, member: Option<&str>) -> RepairStep {
    let name = one_line(&dir.id);
    let text = format!("Rename {name} to the server id of that member, and run `verify` again.");
    let command = shell::rename_command(&dir.path, member.unwrap_or("ID"));
    RepairStep::new(ActionId::RenameDirectory, Starts::NoServer, text).command(command)
}

/// Renames a directory that is in use to the id of its `member`. `unused_dir` is a directory that
/// already has this name, and is moved aside first.
pub(crate) fn rename_and_restart(
    dir: &ServerDir,
    member: &str,
    unused_dir: Option<&ServerDir>,
) -> RepairStep {
    let mut commands = Vec::new();
    commands.extend(unused_dir.map(ServerDir::move_aside_command));
    commands.push(shell::rename_command(&dir.path, member));

    let text = format!(
        "Stop op-conductor, rename the directory, and restart op-conductor with \
         --raft.server.id={}.",
        shell_quote(member)
    );
    let command = dir.stop_and_run(&commands.join(" && "));
    RepairStep::new(ActionId::RenameDirectory, Starts::Manually, text).command(command)
}

pub(crate) fn ignore_older_copy(directory: &str, newer_copy: &str) -> RepairStep {
    let text = format!(
        "Ignore the directory {}. It is not a member, and {} is a copy that is at least as recent.",
        one_line(directory),
        one_line(newer_copy)
    );
    RepairStep::new(ActionId::LeaveDirectoryUnchanged, Starts::NoServer, text)
}

pub(crate) fn ignore_former_ids() -> RepairStep {
    let text = "Ignore the other directories. They contain older state that is not needed.";
    RepairStep::new(ActionId::LeaveDirectoryUnchanged, Starts::NoServer, text)
}

pub(crate) fn keep_unsupported_store() -> RepairStep {
    let text = "Do not change these directories. Start them only with the op-conductor build that \
                wrote them, because only that build can read them.";
    RepairStep::new(ActionId::LeaveDirectoryUnchanged, Starts::Manually, text)
}

/// Puts back the newer state of `servers` from a `.replaced-<time>` directory.
pub(crate) fn restore_replaced_state(servers: &[ServerDir], replaced_dir: &Path) -> RepairStep {
    let ids: Vec<String> = servers.iter().map(|dir| dir.id.clone()).collect();
    let mut commands = Vec::new();
    for service in servers.iter().filter_map(|dir| dir.service.as_ref()) {
        commands.push(systemctl_command("stop", service));
    }
    commands.push(undo_command(replaced_dir));

    let ids = join_with_and(&ids);
    let text = format!("Stop op-conductor on {ids}, and undo the replacement.");
    let command = commands.join(" && ");
    RepairStep::new(ActionId::RestoreReplacedState, Starts::NoServer, text).command(command)
}

/// Lists the undo points in `dir`, because only the operator knows which one is right.
pub(crate) fn choose_undo_point(ids: &[String], dir: &Path) -> RepairStep {
    let text = format!(
        "The state of {} was replaced several times. List the undo points, stop op-conductor, and \
         undo the replacement that was the mistake.",
        join_with_and(ids)
    );
    let command = format!("op-conductor-init undo {}", shell_quote_path(dir));
    RepairStep::new(ActionId::RestoreReplacedState, Starts::NoServer, text).command(command)
}

/// Removes the entry at `index`, and all later entries, from the log.
pub(crate) fn cut_log(dir: &ServerDir, index: Index) -> RepairStep {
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
    let command = dir.stop_and_run(&command);
    RepairStep::new(ActionId::CutLog, Starts::NoServer, text).command(command)
}

fn compact_in_place_command(state_dir: Option<&Path>) -> String {
    format!(
        "op-conductor-init compact {} --in-place",
        dir_or_placeholder(state_dir)
    )
}
