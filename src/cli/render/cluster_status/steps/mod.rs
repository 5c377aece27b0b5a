//! Renders the next step for a running cluster in words and as a shell command.
//!
//! The text of every step starts with a capitalized verb, so that it can follow a condition.

mod fork;
mod investigation;
mod local_server;
mod rpc_calls;

use std::path::Path;

use super::commands;
use crate::cli::render::actions::{ActionId, ConditionId, Instruction, RenderedStep};
use crate::status::cluster_status::ClusterStatus;
use crate::status::next_step::{Action, NextStep};
use crate::status::observation::Observations;
use crate::status::observe::NotObserved;

/// The condition for starting a sequencer. Another site whose blocks do not arrive cannot
/// be detected from here.
const NO_OTHER_SEQUENCER: &str =
    "no other sequencer is active for this chain (another site, or a handover in progress)";

/// Renders `step`, which was chosen for `status` and `observations`.
pub(super) fn render(
    step: &NextStep,
    status: &ClusterStatus,
    observations: &Observations,
) -> RenderedStep {
    let mut rendered = render_action(&step.action, status, observations);
    if !step.needs_confirmation {
        return rendered;
    }
    rendered.text = format!(
        "Confirm that {NO_OTHER_SEQUENCER}. Then {}",
        lowercase_initial(&rendered.text)
    );
    rendered.with_condition(ConditionId::NoOtherSequencer, NO_OTHER_SEQUENCER)
}

fn render_action(
    action: &Action,
    status: &ClusterStatus,
    observations: &Observations,
) -> RenderedStep {
    match action {
        Action::PauseConductors { servers, reason } => {
            rpc_calls::pause(servers, *reason, observations)
        }
        Action::ResumeConductors { servers } => rpc_calls::resume(servers, observations),
        Action::TransferLeadership {
            leader,
            target,
            target_address,
        } => rpc_calls::transfer_leadership(leader, target, target_address, observations),
        Action::StartSequencer { server, hash } => {
            rpc_calls::start_sequencer(server, *hash, observations)
        }
        Action::StopSequencers { servers } => rpc_calls::stop_sequencers(servers, observations),
        Action::AbandonOtherBranches { servers, leader } => {
            fork::abandon_other_branches(servers, leader, observations)
        }
        Action::AbandonRaftBranch {
            server,
            hash,
            log_block,
        } => fork::abandon_raft_branch(server, *hash, *log_block, observations),
        Action::ChooseBranch => fork::choose_branch(observations),
        Action::KeepOverride { servers } => investigation::keep_override(servers),
        Action::CheckUrls { servers } => investigation::check_urls(servers),
        Action::ClearOverride { servers } => rpc_calls::clear_override(servers, observations),
        Action::ReplayBlocks {
            server,
            first_block,
            last_block,
        } => rpc_calls::replay_blocks(server, *first_block, *last_block, observations),
        Action::StartConductor { server } => local_server::start(server, observations),
        Action::RestartConductor { server } => local_server::restart(server, observations),
        Action::RestoreDeletedDatabases { server } => {
            local_server::restore_deleted_databases(server, observations)
        }
        Action::ReplaceServer { server, leader } => local_server::replace(server, leader),
        Action::RestoreQuorum { down, survivor } => {
            local_server::restore_quorum(down, survivor.as_deref(), observations)
        }
        Action::KeepRunning { server, reason } => local_server::keep_running(server, *reason),
        Action::VerifyStateFiles { server } => local_server::verify_files(server, observations),
        Action::FreeSpace { server } => local_server::free_space(server, observations),
        Action::CheckVolume { server } => local_server::check_volume(server),
        Action::CheckLockHolder { server, holder } => {
            local_server::check_lock_holder(server, *holder)
        }
        Action::KeepPaused => investigation::keep_paused(),
        Action::WaitForCatchUp { leader } => investigation::wait_for_catch_up(leader),
        Action::CompareHeads { unseen } => investigation::compare_heads(unseen),
        Action::CheckLeaderLog { leader } => {
            investigation::check_leader_log(leader.as_deref(), status)
        }
        Action::RunStatusOn { servers } => investigation::run_status_on(servers),
        Action::RunStatusAsRoot => run_as_root(),
        Action::CheckReachability {
            servers,
            is_quorum_at_risk,
        } => investigation::check_reachability(servers, *is_quorum_at_risk, observations),
        Action::CheckRaftConnectivity { servers, leader } => {
            investigation::check_raft_connectivity(servers, leader.as_deref(), status)
        }
        Action::CheckDependency {
            servers,
            dependency,
        } => investigation::check_dependency(servers, *dependency, status),
        Action::ReadConductorLog { servers, unit } => {
            investigation::read_conductor_log(servers, unit.as_deref(), status)
        }
        Action::ExposeOpNode => investigation::expose_op_node(),
        Action::FollowRunbook(runbook) => investigation::follow_runbook(*runbook),
    }
}

/// Returns the step for a local op-conductor, with the directory `dir` and the process `pid`, whose
/// cluster was not queried.
pub(super) fn for_unobserved_cluster(
    reason: NotObserved,
    dir: Option<&Path>,
    pid: Option<u32>,
) -> RenderedStep {
    match reason {
        NotObserved::OtherNamespace => run_as_root(),
        NotObserved::PossibleCopy | NotObserved::OtherChain => step(
            ActionId::VerifyStateFiles,
            "Check the state files, which may be a copy or an old state",
            dir.map(|dir| commands::on_directory("verify", dir)),
        ),
        NotObserved::UnreadableState => step(
            ActionId::VerifyStateFiles,
            "Run `status` as root if you have not. Otherwise, check the state files",
            dir.map(|dir| commands::on_directory("verify", dir)),
        ),
        NotObserved::NoThread => step(
            ActionId::EnterNetworkNamespace,
            "Run `status` in the network namespace of op-conductor",
            pid.map(|pid| format!("nsenter -n -t {pid} op-conductor-init status")),
        ),
        NotObserved::Panicked => {
            manual_step(ActionId::ReportCheckFailure, "Report this failure as a bug")
        }
    }
}

/// Returns the step for a user who may not inspect an op-conductor.
pub(super) fn run_as_root() -> RenderedStep {
    step(
        ActionId::VerifyAsRoot,
        "Run `status` as root, to inspect the processes of other users",
        Some("sudo op-conductor-init status".to_owned()),
    )
}

/// Returns the step for a host without an op-conductor.
pub(super) fn name_a_target() -> RenderedStep {
    manual_step(
        ActionId::CheckRunningCluster,
        "Run `status` on a sequencer's host, or give it the URL of an op-conductor. To check state \
         files, run `op-conductor-init verify DIR`",
    )
}

/// Returns `text` with its first letter in lower case.
pub(super) fn lowercase_initial(text: &str) -> String {
    let mut text = text.to_owned();
    if let Some(initial) = text.get_mut(..1) {
        initial.make_ascii_lowercase();
    }
    text
}

/// Returns a step that may have a command. `text` has no final punctuation.
fn step(action: ActionId, text: &str, command: Option<String>) -> RenderedStep {
    let instruction = match command {
        Some(command) => Instruction::with_command(format!("{text}:"), command),
        None => Instruction::new(format!("{text}.")),
    };
    RenderedStep::new(action, instruction)
}

/// Returns a step without a command. `text` has no final punctuation.
fn manual_step(action: ActionId, text: &str) -> RenderedStep {
    step(action, text, None)
}
