//! The wording and commands of the actions that replace the state of all servers.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::arguments::{
    address_or_placeholder, dir_or_placeholder, move_server_aside_command, salvage_output_dir,
};
use super::{Instruction, VerifyCommand};
use crate::cli::render::output_file::unused_plan_name;
use crate::cli::render::server_lists::{ids_with_noun, join_with_and};
use crate::cli::render::shell;
use crate::cli::render::text::{shell_quote, shell_quote_path};
use crate::cli::repair::{
    ApplyScope, GenerateTarget, PlanClients, PlanFlags, PlanMembers, RecoveryAction,
    RecoveryProposal, RenamedFields, ServerDir,
};
use crate::raft::{Server, Suffrage};
use crate::report::FindingId;
use crate::text::{flag_with_value, one_line};

/// The flags with which the operator lists members that no file names.
const MEMBER_PLACEHOLDERS: &str = "--server-ids ID,ID,ID --nodes HOST:PORT,HOST:PORT,HOST:PORT";

/// The sentences, with a leading space, for a plan that has members whose state is lost.
const KEEP_LOST_MEMBERS: &str = " The plan keeps the lost members, so prepare a host for each. If \
                                 you cannot, see docs/runbooks/disaster-recovery.md.";

/// Renders a step towards new state for all servers.
pub(super) fn render(action: &RecoveryAction, verify_command: &VerifyCommand<'_>) -> Instruction {
    match action {
        RecoveryAction::Salvage { dir } => Instruction::with_command(
            format!("Salvage the readable data of server {}.", one_line(&dir.id)),
            salvage_command(dir),
        ),
        RecoveryAction::SalvageForPlan { dir } => Instruction::with_command(
            format!(
                "Salvage the readable data of server {}. Continue even if `salvage` reports lost \
                 entries.",
                one_line(&dir.id)
            ),
            salvage_command(dir),
        ),
        RecoveryAction::CreatePlan(proposal) => {
            Instruction::with_command(proposal_text(proposal), proposal_command(proposal))
        }
        RecoveryAction::CreatePlanFromChecked { inputs, flags } => {
            create_plan_without_lost_servers(plan_command_with_flags(
                &quote_paths(inputs),
                &plan_flags(flags),
            ))
        }
        RecoveryAction::CreatePlanFromBackups { backup_dir } => {
            create_plan_without_lost_servers(shell::plan_command(&[backup_dir]))
        }
        RecoveryAction::CreatePlanWithMembers {
            inputs,
            members_file,
        } => create_plan_with_members(inputs, members_file.as_deref()),
        RecoveryAction::CreatePlanWithExpectedMembers { inputs } => Instruction::with_command(
            "Stop every op-conductor, and create a recovery plan with the expected members. \
             Replace FILE with the file given to --expect.",
            plan_command_with_flags(&quote_paths(inputs), &["--members FILE".to_owned()]),
        ),
        RecoveryAction::ReplacePlan { inputs, flags } => Instruction::with_command(
            "Create a new plan, and apply it to all servers.",
            plan_command_with_flags(&quote_paths(inputs), &plan_flags(flags)),
        ),
        RecoveryAction::ReplacePlanIfRefused => Instruction::new(
            "If `recover apply` refuses because a server has run since the plan was created, \
             create a new plan for all servers.",
        ),
        RecoveryAction::ChooseServerToMove {
            id,
            other_id,
            address,
        } => Instruction::new(format!(
            "If {} is the server at {}, use {} instead in the --set flag below.",
            one_line(id),
            one_line(address),
            one_line(other_id)
        )),
        RecoveryAction::ApplyPlan { state_dir, scope } => {
            apply_new_plan(state_dir.as_deref(), scope)
        }
        RecoveryAction::ApplySamePlan { state_dir, servers } => {
            apply_same_plan(state_dir.as_deref(), servers)
        }
        RecoveryAction::ApplyExpectedPlan {
            plan_file,
            state_dir,
            dir,
            must_move_aside,
        } => {
            let plan_file =
                shell_quote_path(plan_file.as_deref().unwrap_or(Path::new("plan.json")));
            let mut command = apply_command(&plan_file, state_dir.as_deref(), Some(&dir.id));
            if *must_move_aside {
                command = format!("{} && {command}", move_server_aside_command(dir));
            }
            let text = format!(
                "Stop op-conductor on server {}, and apply the plan to its directory.",
                one_line(&dir.id)
            );
            Instruction::with_command(text, command)
        }
        RecoveryAction::DiscardPlan => Instruction::with_command(
            "Do not apply the plan to any server. Run `verify` without --expect to get the steps \
             for servers that already have the plan's state.",
            verify_command.without_flags(),
        ),
        RecoveryAction::SkipRecovery => {
            Instruction::new("Do not recover the cluster, because it still has a quorum.")
        }
        RecoveryAction::Regenerate {
            servers,
            leader,
            has_head,
            target,
        } => {
            let mut flags = format!("--force {}", member_list_flags(servers, leader));
            if *has_head {
                flags += " --execution-rpc URL";
            }
            Instruction::with_command(
                "Generate the state of all servers again, with one command.",
                generate_command(&flags, target),
            )
        }
        RecoveryAction::GenerateFromClient {
            members_file,
            target,
        } => generate_from_client(members_file.as_deref(), target),
        RecoveryAction::CreateBackup => Instruction::new(
            "Create a new backup. Restore this backup only if you have no valid one.",
        ),
        RecoveryAction::RestoreAll { renamed } => restore_all(*renamed),
    }
}

fn salvage_command(dir: &ServerDir) -> String {
    format!(
        "op-conductor-init salvage {} --output-dir {}",
        shell_quote_path(&dir.path),
        salvage_output_dir()
    )
}

/// Explains the `recover plan` command of a full recovery, with a sentence for each unusual part.
fn proposal_text(proposal: &RecoveryProposal) -> String {
    let mut text = "Create a recovery plan.".to_owned();
    if proposal.is_head_outdated {
        text +=
            " Take the unsafe head from an execution client, because a snapshot can be hours old.";
    }
    text += match proposal.flags.clients {
        PlanClients::Optional => {
            " To compare it with the execution clients, add --execution-rpc ID=URL for each server."
        }
        PlanClients::OfServers(_) => " Replace each URL with that server's execution client.",
        PlanClients::SourceOfHead(_) => {
            " Replace the first URL with the execution client that has the highest block of the \
             branch to keep, and each other URL with that server's client."
        }
    };
    if proposal.has_lost_members {
        text += KEEP_LOST_MEMBERS;
    }
    if proposal.removes_members {
        text += " --remove drops the member that was added but never reached.";
    }
    if let Some(error) = &proposal.dry_run_error {
        text += &format!(
            " Expect the command to fail until this is fixed: {}.",
            one_line(error)
        );
    }
    if !proposal.partly_salvaged.is_empty() {
        text += &format!(
            " Replace DAMAGED with the directory from which {} was salvaged, because it may \
             contain more entries. Omit it only if it no longer exists.",
            join_with_and(&proposal.partly_salvaged)
        );
    }
    text + " If the command refuses, it names each risk and how to resolve or accept it."
}

/// Returns the `recover plan` command of a full recovery.
fn proposal_command(proposal: &RecoveryProposal) -> String {
    let mut inputs = quote_paths(&proposal.inputs);
    if proposal.uses_salvaged_state {
        inputs.insert(0, salvage_output_dir());
    }
    if !proposal.partly_salvaged.is_empty() {
        inputs.push("DAMAGED".to_owned());
    }
    plan_command_with_flags(&inputs, &plan_flags(&proposal.flags))
}

fn create_plan_without_lost_servers(command: String) -> Instruction {
    Instruction::with_command(
        format!("Create a recovery plan.{KEEP_LOST_MEMBERS}"),
        command,
    )
}

fn create_plan_with_members(inputs: &[PathBuf], members_file: Option<&Path>) -> Instruction {
    let members = members_file.map_or_else(|| MEMBER_PLACEHOLDERS.to_owned(), members_file_flag);
    Instruction::with_command(
        "Create a recovery plan with the members of your cluster. The plan starts from the latest \
         stored block.",
        plan_command_with_flags(&quote_paths(inputs), &[members]),
    )
}

/// Returns a `recover plan` command. The `inputs` and `flags` are already quoted.
fn plan_command_with_flags(inputs: &[String], flags: &[String]) -> String {
    let mut command = format!(
        "op-conductor-init recover plan {} --output {}",
        inputs.join(" "),
        unused_plan_name()
    );
    for flag in flags {
        command += &format!(" {flag}");
    }
    command
}

/// Returns the quoted flags of `recover plan`, each with its value.
fn plan_flags(options: &PlanFlags) -> Vec<String> {
    let mut flags = plan_member_flags(&options.members);
    if options.uses_highest_block {
        flags.push("--head highest".to_owned());
    }
    if let Some(id) = &options.initial_leader {
        flags.push(flag_with_value("--initial-leader", &shell_quote(id)));
    }
    if matches!(options.clients, PlanClients::SourceOfHead(_)) {
        flags.push("--execution-rpc URL".to_owned());
    }
    match &options.clients {
        PlanClients::Optional => {}
        PlanClients::OfServers(ids) | PlanClients::SourceOfHead(ids) => {
            for id in ids {
                flags.push(flag_with_value(
                    "--execution-rpc",
                    &shell_quote(&format!("{id}=URL")),
                ));
            }
        }
    }
    if options.allows_rollback {
        flags.push(format!("--allow {}", FindingId::RecoveryChangesHead.code()));
    }
    flags
}

/// Returns the quoted flags that select the members of a recovery plan.
fn plan_member_flags(members: &PlanMembers) -> Vec<String> {
    match members {
        PlanMembers::Recorded => Vec::new(),
        PlanMembers::FromFile(file) => vec![members_file_flag(file)],
        PlanMembers::Changed {
            new_addresses,
            removed,
        } => {
            let mut flags = Vec::new();
            for (id, address) in new_addresses {
                let assignment = format!("{id}={}", address_or_placeholder(address));
                flags.push(flag_with_value("--set", &quote_list(&[assignment])));
            }
            if !removed.is_empty() {
                flags.push(flag_with_value("--remove", &quote_list(removed)));
            }
            flags
        }
    }
}

/// Renders the application of the plan that the previous step wrote.
fn apply_new_plan(state_dir: Option<&Path>, scope: &ApplyScope) -> Instruction {
    let plan_file = unused_plan_name();
    match scope {
        ApplyScope::AllServers => Instruction::with_command(
            "Apply the plan to all servers, either on each host or to all local directories.",
            apply_command(&plan_file, state_dir, None),
        ),
        ApplyScope::OnlyServer { id } => Instruction::with_command(
            "Apply the plan.",
            apply_command(&plan_file, state_dir, Some(id)),
        ),
        ApplyScope::EachHost { local_id } => Instruction::with_command(
            "Apply the plan on every host, with that host's server id after --only.",
            apply_command(
                &plan_file,
                state_dir,
                Some(local_id.as_deref().unwrap_or("ID")),
            ),
        ),
    }
}

fn apply_same_plan(state_dir: Option<&Path>, servers: &[String]) -> Instruction {
    let text = format!(
        "Stop every op-conductor, and apply the same plan to {}. Replace PLAN with the plan file.",
        ids_with_noun(servers)
    );
    Instruction::with_command(text, apply_command("PLAN", state_dir, None))
}

/// Returns a `recover apply` command. `plan_file` is already quoted.
fn apply_command(plan_file: &str, state_dir: Option<&Path>, only_server: Option<&str>) -> String {
    format!(
        "op-conductor-init recover apply {plan_file} {}{}",
        dir_or_placeholder(state_dir),
        only_flag_suffix(only_server)
    )
}

fn generate_from_client(members_file: Option<&Path>, target: &GenerateTarget) -> Instruction {
    let members = match members_file {
        Some(file) => members_file_flag(file),
        None => format!("{MEMBER_PLACEHOLDERS} --initial-leader ID"),
    };
    Instruction::with_command(
        "Generate new state for all servers from the latest block of the execution client at URL. \
         Then start every op-conductor. No backup is needed.",
        generate_command(&format!("{members} --execution-rpc URL"), target),
    )
}

/// Returns a `generate` command. The `flags` are already quoted.
fn generate_command(flags: &str, target: &GenerateTarget) -> String {
    format!(
        "op-conductor-init generate {flags}{} --output-dir {}",
        only_flag_suffix(target.only_server.as_deref()),
        dir_or_placeholder(target.output_dir.as_deref())
    )
}

fn restore_all(renamed: RenamedFields) -> Instruction {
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
    Instruction::new(format!(
        "Restore all servers from that backup, with the same {flags} for each. Do not start any \
         server before that, because {risk}."
    ))
}

/// Returns the `--only` flag with a leading space, or an empty string for all servers.
fn only_flag_suffix(only_server: Option<&str>) -> String {
    match only_server {
        Some(id) => format!(" {}", flag_with_value("--only", &shell_quote(id))),
        None => String::new(),
    }
}

fn members_file_flag(file: &Path) -> String {
    format!("--members {}", shell_quote_path(file))
}

/// Returns the flags that describe a cluster of these servers.
fn member_list_flags(servers: &[Arc<Server>], leader: &str) -> String {
    let mut ids = Vec::new();
    let mut addresses = Vec::new();
    let mut nonvoters = Vec::new();
    for server in servers {
        ids.push(server.id.clone());
        addresses.push(server.address.clone());
        if server.suffrage != Suffrage::Voter {
            nonvoters.push(server.id.clone());
        }
    }

    let mut flags = vec![
        flag_with_value("--server-ids", &quote_list(&ids)),
        format!("--nodes {}", quote_list(&addresses)),
        flag_with_value("--initial-leader", &shell_quote(leader)),
    ];
    if !nonvoters.is_empty() {
        flags.push(flag_with_value("--nonvoters", &quote_list(&nonvoters)));
    }
    flags.join(" ")
}

fn quote_paths(paths: &[PathBuf]) -> Vec<String> {
    paths.iter().map(|path| shell_quote_path(path)).collect()
}

/// Quotes a comma-separated list as one argument.
fn quote_list(items: &[String]) -> String {
    let mut list = items.join(",");
    // A list without any comma is split at whitespace, which would cut a single item apart.
    if items.len() == 1 && list.contains(char::is_whitespace) {
        list.push(',');
    }
    shell_quote(&list)
}
