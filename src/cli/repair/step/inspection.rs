//! The wording and commands of the actions that gather information.

use std::path::Path;

use super::arguments::{dir_or_placeholder, salvage_output_dir};
use super::{Instruction, VerifyCommand};
use crate::cli::render::server_lists::{ids_with_noun, join_with_and};
use crate::cli::render::text::shell_quote_path;
use crate::cli::repair::{DEFAULT_RPC_PORT, Inspection};
use crate::text::one_line;
use crate::verify::Cause;

/// Renders an inspection. Those that run `verify` again are based on `verify_command`.
pub(super) fn render(inspection: &Inspection, verify_command: &VerifyCommand<'_>) -> Instruction {
    match inspection {
        Inspection::VerifyAgain => {
            Instruction::with_command("Run `verify` again.", verify_command.with_flags())
        }
        Inspection::VerifyUnresolved { codes } => Instruction::new(format!(
            "Run `verify` again, because these steps may not fix {}.",
            codes.join(", ")
        )),
        Inspection::VerifyWithReadAccess { servers } => Instruction::new(format!(
            "Run `verify` again as a user that can read all files of {}, such as root.",
            join_with_and(servers)
        )),
        Inspection::VerifyAllServers { unchecked } => Instruction::new(format!(
            "To check the whole cluster, copy the state of {} to this host and verify all servers \
             together, or run `verify` on each host.",
            join_with_and(unchecked)
        )),
        Inspection::VerifyAllServersForRecovery { unchecked } => Instruction::new(format!(
            "Copy the state of {} to this host, as directories or as the output of `recover \
             collect`. Verify all servers together, and follow the steps in the output. A \
             recovery needs the state of every server.",
            join_with_and(unchecked)
        )),
        Inspection::VerifyEachCluster => Instruction::new(
            "If all these clusters are in use, such as for two chains on one host, verify each \
             cluster separately and do not move any directory.",
        ),
        Inspection::VerifySalvagedState => Instruction::with_command(
            "Verify the salvaged state, and follow the steps in the output.",
            format!("op-conductor-init verify {}", salvage_output_dir()),
        ),
        Inspection::VerifyBackup { backup } => Instruction::with_command(
            "Find out which files of the backup have changed.",
            format!(
                "op-conductor-init backups verify {}",
                dir_or_placeholder(backup.as_deref())
            ),
        ),
        Inspection::CompareClusterWithClient => Instruction::new(
            "To check that the state is not outdated, run `verify` with --execution-rpc URL.",
        ),
        Inspection::CompareServerWithClient => Instruction::with_command(
            "To check that the state is not outdated, compare it with an execution client.",
            format!("{} --execution-rpc URL", verify_command.without_flags()),
        ),
        Inspection::CheckLeader { host } => {
            let url = format!("http://{host}:{DEFAULT_RPC_PORT}");
            Instruction::with_command(
                "Check whether the cluster has a leader.",
                format!(
                    "op-conductor-init status {}",
                    shell_quote_path(Path::new(&url))
                ),
            )
        }
        Inspection::CheckBlockProduction { id } => Instruction::with_command(
            format!(
                "On the host of {}, check whether the cluster is producing blocks.",
                one_line(id)
            ),
            "op-conductor-init status",
        ),
        Inspection::CheckClientLogs {
            servers,
            fault_tolerance,
        } => check_client_logs(servers.as_deref(), *fault_tolerance),
        Inspection::IdentifyDirectory {
            directory,
            member,
            has_unused_state,
        } => {
            let directory = one_line(directory);
            let member = one_line(member);
            let state = if *has_unused_state {
                "state that was never used"
            } else {
                "no directory"
            };
            Instruction::new(format!(
                "Check whether the directory {directory} belongs to {member}, and move it aside \
                 if not. No member is named {directory}, and {member} has {state}."
            ))
        }
        Inspection::IdentifyServerAtAddress {
            id,
            other_id,
            address,
        } => Instruction::new(format!(
            "Find out which of {} and {} is listening at {}.",
            one_line(other_id),
            one_line(id),
            one_line(address)
        )),
        Inspection::FindNewerDisks { servers } => Instruction::new(format!(
            "Look for newer or intact disks of {}, because they may have entries that no other \
             server has. If you find any, copy their state to this host and run `verify` again. \
             Otherwise, continue.",
            ids_with_noun(servers)
        )),
        Inspection::RuleOutCause(cause) => Instruction::new(rule_out_cause(cause)),
        Inspection::ReadWarnings => Instruction::new("Read the warnings."),
    }
}

/// Renders the check of lagging execution clients. `servers` is `None` if their ids are unknown.
fn check_client_logs(servers: Option<&[String]>, fault_tolerance: usize) -> Instruction {
    let subject = match servers {
        Some(servers) => join_with_and(servers),
        None => "A server whose execution client is at another block".to_owned(),
    };
    Instruction::new(format!(
        "If an execution client is behind, search its log for INVALID, which means that it \
         rejects the leader's blocks. {subject} cannot sequence, so the fault tolerance is \
         {fault_tolerance}."
    ))
}

/// Explains how to rule out a cause that lies in the checked copy, and not in the servers.
fn rule_out_cause(cause: &Cause) -> String {
    let servers = ids_with_noun(cause.servers());
    match cause {
        Cause::CopiedAsText { .. } => format!(
            "Copy the databases of {servers} again in binary mode, and verify the new copy. The \
             files were copied in text mode, which does not harm the originals. Continue only if \
             the originals are lost."
        ),
        Cause::TextInstead { .. } => format!(
            "Get the real databases of {servers}, as NODE-020 describes, and run `verify` again. \
             The checked files contain text instead. Continue only if the databases are lost."
        ),
        Cause::CopiedInPart { .. } => format!(
            "Check whether the files of {servers} were copied and unpacked completely, and \
             whether the volume is mounted. If not, fix that and run `verify` again. Continue \
             only if the data is lost."
        ),
        Cause::CopiedWhileRunning { .. } => format!(
            "If the state of {servers} was copied while the servers were running, or at different \
             times, the servers may be healthy. In that case, copy it again with \
             `op-conductor-init backup`, which is safe on running servers, and verify the backup. \
             A copy can have errors that its server does not have, so continue only if `verify` \
             ran on the servers' own directories."
        ),
        Cause::WrittenByOthers { .. } => format!(
            "Check whether another cluster has a member at the address of {servers}. If so, first \
             remove that member from the other cluster, or give {servers} another address. \
             Entries in the middle of the log differ, so another leader may have sent them."
        ),
        Cause::OlderThanSnapshots { .. } => format!(
            "Run `verify` with --execution-rpc URL first, to compare the unsafe head with an \
             execution client. The databases of {servers} are older than their snapshots, because \
             they were overwritten or not copied, so all entries after the snapshots are missing."
        ),
        Cause::OfOtherChain { .. } => format!(
            "If the state of {servers} was copied from another chain or site, replace it with the \
             correct copy and run `verify` again. Continue only if `verify` ran on the servers' \
             own directories, and not on copies."
        ),
        Cause::RunElsewhere { .. } => format!(
            "If op-conductor for {servers} runs on other hosts, the local directories are unused \
             copies. In that case, move them aside and run `verify` again. Continue only if these \
             servers ran on this host."
        ),
    }
}
