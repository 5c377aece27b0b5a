//! Steps that give all servers new state without a recovery: `generate` and `restore`.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::arguments::{
    MEMBER_PLACEHOLDERS, dir_or_placeholder, members_file_flag, only_flag_suffix,
};
use super::{RepairStep, Starts};
use crate::cli::render::actions::ActionId;
use crate::cli::render::shell::member_list_flags;
use crate::raft::Server;

/// The place where `generate` writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GenerateTarget {
    /// The parent of the servers' directories, or `None` if the operator must choose it.
    pub output_dir: Option<PathBuf>,
    /// The only server to write, if only one was checked.
    pub only_server: Option<String>,
}

/// Generates the state again with the same members. `has_head` tells whether the old state has an
/// unsafe head, which the new state then needs too.
pub(crate) fn regenerate(
    servers: &[Arc<Server>],
    leader: &str,
    has_head: bool,
    target: &GenerateTarget,
) -> RepairStep {
    let text = "Generate the state of all servers again, with one command.";
    let mut flags = format!("--force {}", member_list_flags(servers, leader));
    if has_head {
        flags += " --execution-rpc URL";
    }
    let command = generate_command(&flags, target);
    RepairStep::new(ActionId::GenerateState, Starts::NoServer, text).command(command)
}

/// Generates new state from the highest block of the execution clients. Without a `members_file`,
/// the operator must list the members.
pub(crate) fn generate_from_client(
    members_file: Option<&Path>,
    target: &GenerateTarget,
) -> RepairStep {
    let text = "Generate new state for all servers from the highest block of the execution \
                clients. List the client of every server. Then start every op-conductor. No backup \
                is needed.";
    let members = match members_file {
        Some(file) => members_file_flag(file),
        None => format!("{MEMBER_PLACEHOLDERS} --initial-leader ID"),
    };
    let command = generate_command(&format!("{members} --execution-rpc ID=URL,..."), target);
    RepairStep::new(ActionId::GenerateState, Starts::Manually, text).command(command)
}

/// Returns a `generate` command. The `flags` are already quoted.
fn generate_command(flags: &str, target: &GenerateTarget) -> String {
    format!(
        "op-conductor-init generate {flags}{} --output-dir {}",
        only_flag_suffix(target.only_server.as_deref()),
        dir_or_placeholder(target.output_dir.as_deref())
    )
}

/// Creates a new backup in place of a corrupt one.
pub(crate) fn create_backup() -> RepairStep {
    let text = "Create a new backup. Restore this backup only if you have no valid one.";
    RepairStep::new(ActionId::CreateBackup, Starts::NoServer, text)
}

/// The properties of the members that a restore has renamed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RenamedFields {
    Addresses,
    Ids,
    IdsAndAddresses,
}

/// Restores all servers from one backup, and renames the members in the same way on each.
pub(crate) fn restore_all(renamed: RenamedFields) -> RepairStep {
    let (flags, risk) = match renamed {
        RenamedFields::Addresses => (
            "--rename-address",
            "they would request votes from the servers of another site",
        ),
        RenamedFields::Ids => (
            "--rename-server",
            "no server votes for a member that it knows by another id",
        ),
        RenamedFields::IdsAndAddresses => (
            "--rename-server and --rename-address",
            "they belong to two different sites",
        ),
    };
    let text = format!(
        "Restore all servers from that backup, with the same {flags} for each. Do not start any \
         server before that, because {risk}."
    );
    RepairStep::new(ActionId::RestoreAllServers, Starts::NoServer, text)
}
