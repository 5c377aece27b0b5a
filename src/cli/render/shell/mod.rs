//! Renders the shell commands that the output suggests. They can be pasted unchanged.

mod rpc_calls;

use std::path::Path;
use std::sync::Arc;

pub(crate) use rpc_calls::{direct_curl_command, leader_call_command};

pub(crate) use super::fold::fold_command;
use super::output_file::{unused_name, unused_plan_name};
use super::text::{shell_quote, shell_quote_path};
use crate::durable::{Owner, parent};
use crate::raft::{LOG_FILE, SNAPSHOTS_DIR, STABLE_FILE, Server, Suffrage};
use crate::state::{RunMode, StateDir};
use crate::text::flag_with_value;

/// Returns a command that renames `dir` within its parent directory.
pub(crate) fn rename_command(dir: &Path, new_name: &str) -> String {
    let destination = dir.parent().unwrap_or(dir).join(new_name);
    format!(
        "mv {} {}",
        shell_quote_path(dir),
        shell_quote_path(&destination)
    )
}

/// Returns a command that moves the state of the server `id` to a hidden directory, where neither
/// op-conductor nor `verify` reads it.
pub(crate) fn move_aside_command(dir: &Path, id: &str) -> String {
    // A mount point cannot be renamed, but the files in it can.
    let is_mount_point = matches!(StateDir::new(dir).can_be_replaced(), Ok(false));
    if is_mount_point && let Some(command) = move_files_aside_command(dir) {
        return command;
    }
    rename_command(dir, &unused_name(parent(dir), &format!(".{id}-old"), ""))
}

/// Returns a command that moves the Raft files in `dir` to a hidden subdirectory, if there are any.
pub(crate) fn move_files_aside_command(dir: &Path) -> Option<String> {
    let names: Vec<&str> = [LOG_FILE, STABLE_FILE, SNAPSHOTS_DIR]
        .into_iter()
        .filter(|name| dir.join(name).exists())
        .collect();
    if names.is_empty() {
        return None;
    }
    let hidden = unused_name(dir, ".old", "");
    Some(format!(
        "(cd {} && mkdir {hidden} && mv {} {hidden}/)",
        shell_quote_path(dir),
        names.join(" ")
    ))
}

/// Returns a command that moves the snapshots in `dir` to a new hidden subdirectory.
pub(crate) fn move_snapshots_aside_command(dir: &Path) -> String {
    let hidden = unused_name(dir, ".snapshots-old", "");
    rename_command(&dir.join(SNAPSHOTS_DIR), &hidden)
}

/// Returns a command that swaps the names of the two databases in `dir`.
pub(crate) fn swap_databases_command(dir: &Path) -> String {
    let temporary = unused_name(dir, "swap", ".db");
    format!(
        "(cd {} && mv {LOG_FILE} {temporary} && mv {STABLE_FILE} {LOG_FILE} && \
         mv {temporary} {STABLE_FILE})",
        shell_quote_path(dir)
    )
}

/// The flag with which the disaster recovery runbook passes the execution clients of all servers.
pub(crate) const CLIENTS_FLAG: &str = "--execution-rpc \"$CLIENTS\"";
/// The sentence that explains [`CLIENTS_FLAG`].
pub(crate) const CLIENTS_NOTE: &str = "Set CLIENTS to the execution clients: ID=URL,ID=URL,...";
/// The flag for members that only the operator knows. `recover plan` rejects an empty list.
pub(crate) const NODES_FLAG: &str = "--nodes \"$NODES\"";
/// The sentence that explains [`NODES_FLAG`].
pub(crate) const NODES_NOTE: &str = "Set NODES to all members with their new ids and addresses, as \
                                     ID=HOST:PORT pairs, and pass any nonvoters in --nonvoters.";

/// Returns the runbook's command that plans a recovery from `inputs` and the execution clients.
pub(crate) fn plan_command(inputs: &[impl AsRef<Path>]) -> String {
    let inputs: Vec<String> = inputs
        .iter()
        .map(|path| shell_quote_path(path.as_ref()))
        .collect();
    format!(
        "op-conductor-init recover plan {} {CLIENTS_FLAG} --output {}",
        inputs.join(" "),
        unused_plan_name()
    )
}

/// Returns the flags of `generate` and `recover plan` that describe a cluster of these servers.
pub(crate) fn member_list_flags(servers: &[Arc<Server>], leader: &str) -> String {
    let mut pairs = Vec::new();
    let mut nonvoters = Vec::new();
    for server in servers {
        pairs.push(format!("{}={}", server.id, server.address));
        if server.suffrage != Suffrage::Voter {
            nonvoters.push(server.id.as_str());
        }
    }

    let mut flags = vec![
        flag_with_value("--nodes", &shell_quote(&pairs.join(","))),
        flag_with_value("--initial-leader", &shell_quote(leader)),
    ];
    if !nonvoters.is_empty() {
        flags.push(flag_with_value(
            "--nonvoters",
            &shell_quote(&nonvoters.join(",")),
        ));
    }
    flags.join(" ")
}

/// Returns the sentences that carry `--owner` and `--dry-run` past `recover plan`, which has neither.
pub(crate) fn apply_notes(owner: Option<Owner>, mode: RunMode) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some(Owner { uid, gid }) = owner {
        notes.push(format!("Pass --owner {uid}:{gid} to `recover apply`."));
    }
    if mode == RunMode::DryRun {
        notes.push("Creating the plan changes no state. To preview its effect, run `recover apply` with --dry-run.".to_owned());
    }
    notes
}

/// Returns a `member` command with one `argument`, unless that would be taken for a flag. Each of the
/// `flags` is preceded by a space.
pub(crate) fn member_command(subcommand: &str, argument: &str, flags: &str) -> Option<String> {
    if argument.starts_with('-') {
        return None;
    }
    let argument = shell_quote(argument);
    Some(format!(
        "op-conductor-init member {subcommand} {argument}{flags}"
    ))
}

/// Returns the flag of `member` for an op-conductor's `address`, which may lack its scheme.
pub(crate) fn conductor_flag(address: &str) -> String {
    let scheme = if address.contains("://") {
        ""
    } else {
        "http://"
    };
    format!(
        " --conductor-rpc {}",
        shell_quote(&format!("{scheme}{address}"))
    )
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::process::Command;

    use super::*;

    fn run_in_shell(command: &str) {
        let status = Command::new("sh").args(["-c", command]).status().unwrap();
        assert!(status.success(), "{command}");
    }

    #[test]
    fn swapping_the_databases_overwrites_no_other_file() {
        let dir = tempfile::tempdir().unwrap();
        let names = [LOG_FILE, STABLE_FILE, "swap.db"];
        for name in names {
            fs::write(dir.path().join(name), name).unwrap();
        }

        run_in_shell(&swap_databases_command(dir.path()));

        let contents = names.map(|name| fs::read_to_string(dir.path().join(name)).unwrap());
        assert_eq!(contents, [STABLE_FILE, LOG_FILE, "swap.db"]);
    }

    #[test]
    fn snapshots_can_be_moved_aside_repeatedly() {
        let dir = tempfile::tempdir().unwrap();
        let snapshots = dir.path().join(SNAPSHOTS_DIR);
        for hidden in [".snapshots-old", ".snapshots-old-2", ".snapshots-old-3"] {
            fs::create_dir_all(snapshots.join("1-2-3")).unwrap();

            run_in_shell(&move_snapshots_aside_command(dir.path()));

            assert!(!snapshots.exists());
            assert!(dir.path().join(hidden).join("1-2-3").is_dir());
        }
    }
}
