//! Steps that salvage state, and that create and apply a recovery plan.
//!
//! A `state_dir` is `None` if the operator must choose the directory to write to.

use std::path::{Path, PathBuf};

use super::arguments::{
    MEMBER_PLACEHOLDERS, VerifyCommand, dir_or_placeholder, members_file_flag, only_flag_suffix,
    salvage_output_dir,
};
use super::plan_flags::{PlanClients, PlanFlags};
use super::{RepairStep, ServerDir, Starts};
use crate::cli::render::actions::ActionId;
use crate::cli::render::output_file::unused_plan_name;
use crate::cli::render::server_lists::{ids_with_noun, join_with_and};
use crate::cli::render::text::shell_quote_path;
use crate::text::one_line;

/// The sentences, with a leading space, for a plan that has members whose state is lost.
const KEEP_LOST_MEMBERS: &str = " The plan keeps the lost members, so prepare a host for each. If \
                                 you cannot, see `explain runbooks/disaster-recovery`.";

/// Salvages the readable data of a corrupt server, in order to verify it.
pub(crate) fn salvage(dir: &ServerDir) -> RepairStep {
    let text = format!("Salvage the readable data of server {}.", one_line(&dir.id));
    let path = shell_quote_path(&dir.path);
    let output_dir = salvage_output_dir();
    let command = format!("op-conductor-init salvage {path} --output-dir {output_dir}");
    RepairStep::new(ActionId::Salvage, Starts::NoServer, text).command(command)
}

/// Salvages the readable data of a corrupt server as an input of the recovery plan.
pub(crate) fn salvage_for_plan(dir: &ServerDir) -> RepairStep {
    let mut step = salvage(dir);
    step.text += " Continue even if `salvage` reports lost entries.";
    step
}

/// The `recover plan` command for a full recovery, and what the operator should know about it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RecoveryProposal {
    /// The directories that hold the state.
    pub inputs: Vec<PathBuf>,
    /// Whether the output of the preceding `salvage` steps is an input too.
    pub uses_salvaged_state: bool,
    /// The checked servers that `salvage` wrote with losses. Their originals may have more
    /// entries.
    pub partly_salvaged: Vec<String>,
    pub flags: PlanFlags,
    /// Whether the stored unsafe head comes from a snapshot, and can therefore be hours old.
    pub is_head_outdated: bool,
    /// Whether the plan has members whose state is missing, and that may need new hosts.
    pub has_lost_members: bool,
    /// Whether the plan removes a member that was added but never reached.
    pub removes_members: bool,
    /// The error with which the dry run failed, if no flag resolves it.
    pub dry_run_error: Option<String>,
}

/// Creates the plan that the following steps apply. Each unusual part gets a sentence.
pub(crate) fn create_plan(proposal: &RecoveryProposal) -> RepairStep {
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
    text += " If the command refuses, it names each risk and how to resolve or accept it.";

    let mut inputs = quote_paths(&proposal.inputs);
    if proposal.uses_salvaged_state {
        inputs.insert(0, salvage_output_dir());
    }
    if !proposal.partly_salvaged.is_empty() {
        inputs.push("DAMAGED".to_owned());
    }
    let command = plan_command_with_flags(&inputs, &proposal.flags.to_arguments());
    RepairStep::new(ActionId::CreateRecoveryPlan, Starts::NoServer, text).command(command)
}

/// Creates a plan from a plain copy of state, which `restore` does not accept.
pub(crate) fn create_plan_from_copy(inputs: &[PathBuf]) -> RepairStep {
    let text = "If you need to rebuild the cluster from this copy, create a recovery plan. If the \
                command refuses, it names each risk and how to resolve or accept it.";
    let command = plan_command_with_flags(&quote_paths(inputs), &[]);
    RepairStep::new(ActionId::CreateRecoveryPlan, Starts::NoServer, text).command(command)
}

/// Creates a plan from the checked servers alone, because the others are lost.
pub(crate) fn create_plan_from_checked(inputs: &[PathBuf], flags: &PlanFlags) -> RepairStep {
    let text = format!("Create a recovery plan.{KEEP_LOST_MEMBERS}");
    let command = plan_command_with_flags(&quote_paths(inputs), &flags.to_arguments());
    RepairStep::new(ActionId::CreateRecoveryPlan, Starts::NoServer, text).command(command)
}

/// Creates a plan from state that has no list of members. Without a `members_file`, the operator
/// must list the members.
pub(crate) fn create_plan_with_members(
    inputs: &[PathBuf],
    members_file: Option<&Path>,
) -> RepairStep {
    let text = "Create a recovery plan with the members of your cluster. The plan starts from the \
                latest stored block.";
    let members = members_file.map_or_else(|| MEMBER_PLACEHOLDERS.to_owned(), members_file_flag);
    let command = plan_command_with_flags(&quote_paths(inputs), &[members]);
    RepairStep::new(ActionId::CreateRecoveryPlan, Starts::NoServer, text).command(command)
}

pub(crate) fn create_plan_with_expected_members(inputs: &[PathBuf]) -> RepairStep {
    let text = "Stop every op-conductor, and create a recovery plan with the expected members. \
                Replace FILE with the file given to --expect.";
    let command = plan_command_with_flags(&quote_paths(inputs), &["--members FILE".to_owned()]);
    RepairStep::new(ActionId::CreateRecoveryPlan, Starts::NoServer, text).command(command)
}

/// Creates and applies a plan in place of one that was applied to only some servers.
pub(crate) fn replace_plan(inputs: &[PathBuf], flags: &PlanFlags) -> RepairStep {
    let text = "Create a new plan, and apply it to all servers.";
    let command = plan_command_with_flags(&quote_paths(inputs), &flags.to_arguments());
    RepairStep::new(ActionId::CreateRecoveryPlan, Starts::NoServer, text).command(command)
}

pub(crate) fn replace_plan_if_refused() -> RepairStep {
    let text = "If `recover apply` refuses because a server has run since the plan was created, \
                create a new plan for all servers.";
    RepairStep::new(ActionId::ReplacePlanIfRefused, Starts::NoServer, text)
}

/// Lets the plan move `other_id` instead of `id`, if `id` is the server at their shared `address`.
pub(crate) fn choose_server_to_move(id: &str, other_id: &str, address: &str) -> RepairStep {
    let text = format!(
        "If {} is the server at {}, use {} instead in the --set flag below.",
        one_line(id),
        one_line(address),
        one_line(other_id)
    );
    RepairStep::new(ActionId::ChooseServerToMove, Starts::NoServer, text)
}

/// The servers whose state one `recover apply` command writes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ApplyScope {
    /// All servers of the plan.
    AllServers,
    /// The only server of the plan.
    OnlyServer { id: String },
    /// One server on each host. `local_id` is `None` if the plan excludes the checked server.
    EachHost { local_id: Option<String> },
}

/// Applies the plan that the previous step created.
pub(crate) fn apply_new_plan(state_dir: Option<&Path>, scope: &ApplyScope) -> RepairStep {
    let (text, only_server) = match scope {
        ApplyScope::AllServers => (
            "Apply the plan to every server. If they are on separate hosts, run this on each.",
            None,
        ),
        ApplyScope::OnlyServer { id } => ("Apply the plan.", Some(id.as_str())),
        ApplyScope::EachHost { local_id } => (
            "Apply the plan on every host, with that host's server id after --only.",
            Some(local_id.as_deref().unwrap_or("ID")),
        ),
    };
    let command = apply_command(&unused_plan_name(), state_dir, only_server);
    RepairStep::new(ActionId::ApplyRecoveryPlan, Starts::NoServer, text).command(command)
}

/// Applies the plan that some servers already have to the remaining `servers`.
pub(crate) fn apply_same_plan(state_dir: Option<&Path>, servers: &[String]) -> RepairStep {
    let text = format!(
        "Stop every op-conductor, and apply the same plan to {}. Replace PLAN with the plan file.",
        ids_with_noun(servers)
    );
    let command = apply_command("PLAN", state_dir, None);
    RepairStep::new(ActionId::ApplyRecoveryPlan, Starts::NoServer, text).command(command)
}

/// The treatment of a server's directory before a plan is applied to it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BeforeApply {
    KeepDirectory,
    /// `recover apply` would refuse the directory, because the plan was not made from it.
    MoveDirectoryAside,
}

/// Applies the plan given to `--expect` to the server in `dir`.
pub(crate) fn apply_expected_plan(
    plan_file: Option<&Path>,
    state_dir: Option<&Path>,
    dir: &ServerDir,
    before: BeforeApply,
) -> RepairStep {
    let id = one_line(&dir.id);
    let text = format!("Stop op-conductor on server {id}, and apply the plan to its directory.");
    let plan_file = shell_quote_path(plan_file.unwrap_or(Path::new("plan.json")));
    let mut command = apply_command(&plan_file, state_dir, Some(&dir.id));
    if before == BeforeApply::MoveDirectoryAside {
        command = format!("{} && {command}", dir.move_aside_command());
    }
    let command = dir.stop_and_run(&command);
    RepairStep::new(ActionId::ApplyRecoveryPlan, Starts::NoServer, text).command(command)
}

/// Advises against the plan given to `--expect`, because it is outdated.
pub(crate) fn discard_plan(command: &VerifyCommand<'_>) -> RepairStep {
    let text = "Do not apply the plan to any server. Run `verify` without --expect to get the \
                steps for servers that already have the plan's state. If the recovered cluster is \
                already running, follow `explain runbooks/replace-server` instead.";
    RepairStep::new(ActionId::DiscardRecoveryPlan, Starts::NoServer, text)
        .command(command.without_flags())
}

pub(crate) fn skip_recovery() -> RepairStep {
    let text = "Do not recover the cluster, because it still has a quorum.";
    RepairStep::new(ActionId::SkipRecovery, Starts::NoServer, text)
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

/// Returns a `recover apply` command. `plan_file` is already quoted.
fn apply_command(plan_file: &str, state_dir: Option<&Path>, only_server: Option<&str>) -> String {
    format!(
        "op-conductor-init recover apply {plan_file} {}{}",
        dir_or_placeholder(state_dir),
        only_flag_suffix(only_server)
    )
}

fn quote_paths(paths: &[PathBuf]) -> Vec<String> {
    paths.iter().map(|path| shell_quote_path(path)).collect()
}
