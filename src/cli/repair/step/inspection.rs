//! Steps that gather information and change no state.

use std::path::Path;

use super::arguments::{VerifyCommand, dir_or_placeholder, salvage_output_dir};
use super::{DEFAULT_RPC_PORT, RepairStep, ServerDir, Starts};
use crate::cli::render::actions::ActionId;
use crate::cli::render::server_lists::{ids_with_noun, join_with_and};
use crate::cli::render::text::shell_quote_path;
use crate::text::one_line;
use crate::verify::Cause;

pub(crate) fn verify_again(command: &VerifyCommand<'_>) -> RepairStep {
    let text = "Run `verify` again.";
    RepairStep::new(ActionId::VerifyAgain, Starts::NoServer, text).command(command.with_flags())
}

/// Verifies again, because the other steps may not fix the findings with these `codes`.
pub(crate) fn verify_unresolved(codes: &[&str]) -> RepairStep {
    let codes = codes.join(", ");
    let text = format!("Run `verify` again, because these steps may not fix {codes}.");
    RepairStep::new(ActionId::VerifyAgain, Starts::NoServer, text)
}

pub(crate) fn verify_with_read_access(servers: &[String]) -> RepairStep {
    let text = format!(
        "Run `verify` again as a user that can read all files of {}, such as their owner.",
        join_with_and(servers)
    );
    RepairStep::new(ActionId::VerifyAsRoot, Starts::NoServer, text)
}

/// Verifies the `unchecked` servers too, to get a result for the whole cluster.
pub(crate) fn verify_all_servers(unchecked: &[String]) -> RepairStep {
    let text = format!(
        "To check the whole cluster, copy the state of {} to this host and verify all servers \
         together, or run `verify` on each host.",
        join_with_and(unchecked)
    );
    RepairStep::new(ActionId::VerifyOtherServers, Starts::NoServer, text)
}

/// Fetches and verifies the `unchecked` servers, because a recovery needs their state.
pub(crate) fn verify_all_servers_for_recovery(unchecked: &[String]) -> RepairStep {
    let text = format!(
        "A recovery needs the state of every server. Copy the directories of {} to this host, \
         verify all servers together, and follow the steps in the output. If those steps stop a \
         running server, copy its directory again before `recover plan`.",
        join_with_and(unchecked)
    );
    RepairStep::new(ActionId::VerifyOtherServers, Starts::NoServer, text)
}

pub(crate) fn verify_each_cluster() -> RepairStep {
    let text = "If all these clusters are in use, such as for two chains on one host, verify each \
                cluster separately and do not move any directory.";
    RepairStep::new(ActionId::VerifyEachCluster, Starts::NoServer, text)
}

/// Sends the operator from a backup to the servers that it was taken from.
pub(crate) fn verify_own_directories() -> RepairStep {
    let text = "Run `verify` on the servers' own directories, and follow the steps in its output. \
                If all servers are lost, pass the backup to `recover plan`.";
    RepairStep::new(ActionId::VerifyStateFiles, Starts::NoServer, text)
}

pub(crate) fn verify_salvaged_state() -> RepairStep {
    let text = "Verify the salvaged state, and follow the steps in the output.";
    let command = format!("op-conductor-init verify {}", salvage_output_dir());
    RepairStep::new(ActionId::VerifyStateFiles, Starts::NoServer, text).command(command)
}

/// Finds out which files of a `backup` have changed. The path is `None` if it is unknown.
pub(crate) fn verify_backup(backup: Option<&Path>) -> RepairStep {
    let text = "Find out which files of the backup have changed.";
    let backup = dir_or_placeholder(backup);
    let command = format!("op-conductor-init backups verify {backup}");
    RepairStep::new(ActionId::VerifyBackup, Starts::NoServer, text).command(command)
}

pub(crate) fn compare_cluster_with_client() -> RepairStep {
    let text = "To check that the state is not outdated, run `verify` with --execution-rpc URL.";
    RepairStep::new(ActionId::CompareWithExecutionClient, Starts::NoServer, text)
}

/// Compares the unsafe head of the only checked server with an execution client.
pub(crate) fn compare_server_with_client(command: &VerifyCommand<'_>) -> RepairStep {
    let text = "To check that the state is not outdated, compare it with an execution client.";
    let command = format!("{} --execution-rpc URL", command.without_flags());
    RepairStep::new(ActionId::CompareWithExecutionClient, Starts::NoServer, text).command(command)
}

/// Queries the op-conductor on `host` to find out whether the cluster has a leader.
pub(crate) fn check_leader(host: &str) -> RepairStep {
    let text = "Check whether the cluster has a leader.";
    let url = shell_quote_path(Path::new(&format!("http://{host}:{DEFAULT_RPC_PORT}")));
    let command = format!("op-conductor-init status {url}");
    RepairStep::new(ActionId::CheckRunningCluster, Starts::NoServer, text).command(command)
}

pub(crate) fn check_block_production(id: &str) -> RepairStep {
    let id = one_line(id);
    let text = format!("On the host of {id}, check whether the cluster is producing blocks.");
    RepairStep::new(ActionId::CheckRunningCluster, Starts::NoServer, text)
        .command("op-conductor-init status")
}

/// Searches the logs of lagging execution clients for rejected blocks. `servers` is `None` if some
/// client is not tied to a server.
pub(crate) fn check_client_logs(servers: Option<&[String]>, fault_tolerance: usize) -> RepairStep {
    let subject = match servers {
        Some(servers) => join_with_and(servers),
        None => "A server whose execution client is at another block".to_owned(),
    };
    let text = format!(
        "If an execution client is behind, search its log for INVALID, which means that it \
         rejects the leader's blocks. {subject} cannot sequence, so the fault tolerance is \
         {fault_tolerance}."
    );
    RepairStep::new(ActionId::CheckLogs, Starts::NoServer, text)
}

/// Checks whether `directory`, which is named after no member, belongs to `member`. `unused_dir` is
/// a directory under the member's own name, whose state was never used.
pub(crate) fn identify_directory(
    directory: &str,
    member: &str,
    unused_dir: Option<&ServerDir>,
) -> RepairStep {
    let directory = one_line(directory);
    let member = one_line(member);
    let state = match unused_dir {
        Some(_) => "state that was never used",
        None => "no directory",
    };
    let text = format!(
        "Check whether the directory {directory} belongs to {member}, and move it aside if not. \
         No member is named {directory}, and {member} has {state}."
    );
    RepairStep::new(ActionId::IdentifyDirectory, Starts::NoServer, text)
}

/// Finds out which of two members with the same `address` listens there.
pub(crate) fn identify_server_at_address(id: &str, other_id: &str, address: &str) -> RepairStep {
    let text = format!(
        "Find out which of {} and {} is listening at {}.",
        one_line(other_id),
        one_line(id),
        one_line(address)
    );
    RepairStep::new(ActionId::IdentifyServerAtAddress, Starts::NoServer, text)
}

pub(crate) fn find_newer_disks(servers: &[String]) -> RepairStep {
    let text = format!(
        "Look for newer or intact disks of {}, because they may have entries that no other server \
         has. If you find any, copy their state to this host and run `verify` again. Otherwise, \
         continue.",
        ids_with_noun(servers)
    );
    RepairStep::new(ActionId::FindNewerDisks, Starts::NoServer, text)
}

/// Refers to the warnings. The step is optional, because the report shows them.
pub(crate) fn read_warnings() -> RepairStep {
    let text = "Read the warnings.";
    RepairStep::new(ActionId::ReadWarnings, Starts::NoServer, text).optional()
}

/// Rules out a cause that lies in the checked copy, and not in the servers.
pub(crate) fn rule_out_cause(cause: &Cause) -> RepairStep {
    let servers = ids_with_noun(cause.servers());
    let text = match cause {
        Cause::CopiedAsText { .. } => format!(
            "Copy the databases of {servers} again in binary mode, and verify the new copy. The \
             files were copied in text mode, which does not harm the originals. Continue only if \
             the originals are lost."
        ),
        Cause::PlaceholderText { .. } => format!(
            "Get the real databases of {servers}, as NODE-020 describes, and run `verify` again. \
             The checked files contain text instead. Continue only if the databases are lost."
        ),
        Cause::IncompleteCopy { .. } => format!(
            "If the files of {servers} are an incomplete copy, or the volume is not mounted, fix \
             that and run `verify` again. Otherwise, continue."
        ),
        Cause::CopiedWhileRunning { .. } => format!(
            "If the state of {servers} was copied while the servers were running, or at different \
             times, the servers may be healthy. In that case, copy it again with \
             `op-conductor-init backup`, which is safe on running servers, and verify the backup. \
             A copy can have errors that its server does not have, so continue only if `verify` \
             ran on the servers' own directories."
        ),
        Cause::WrittenByOtherCluster { .. } => format!(
            "Check whether another cluster has a member at the address of {servers}. If so, first \
             remove that member from the other cluster, or give {servers} another address. \
             Entries in the middle of the log differ, so another leader may have sent them."
        ),
        Cause::OlderThanSnapshots { .. } => format!(
            "Run `verify` with --execution-rpc URL first, to compare the unsafe head with an \
             execution client. The databases of {servers} are older than their snapshots, because \
             they were overwritten or not copied, so all entries after the snapshots are missing."
        ),
        Cause::CopiedFromOtherChain { .. } => format!(
            "If the state of {servers} was copied from another chain or site, replace it with the \
             correct copy and run `verify` again. Continue only if `verify` ran on the servers' \
             own directories, and not on copies."
        ),
        Cause::RunningElsewhere { .. } => format!(
            "If op-conductor for {servers} runs on other hosts, the local directories are unused \
             copies. In that case, move them aside and run `verify` again. Continue only if these \
             servers ran on this host."
        ),
    };
    // A harmless cause makes the whole repair unnecessary.
    RepairStep::new(ActionId::RuleOutCause, Starts::NoServer, text).always_printed()
}
