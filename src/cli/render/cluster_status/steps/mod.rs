//! Renders the next step for a running cluster in words and as a shell command.
//!
//! The text of every step starts with a capitalized verb, so that it can follow a condition.

mod calls;
mod checks;
mod fork;
mod server;
mod unobserved;

use calls::{
    add_server_call, break_transfer_loop, clear_override, find_missing_blocks, pause_conductors,
    post_client_head, replay_blocks, resume_conductors, start_sequencer, stop_sequencers,
    transfer_leadership, update_raft_address,
};
use checks::{
    ask_other_operator, bring_back_voters, check_certificate, check_dependency, check_leader_log,
    check_link, check_raft_connectivity, check_reachability, check_urls, compare_heads,
    expose_op_node, follow_runbook, keep_override, keep_paused, read_conductor_log, run_status_on,
    wait_for_catch_up, watch_cluster,
};
use fork::{abandon_other_branches, abandon_raft_branch, choose_branch};
use server::{
    check_lock_holder, check_log_writes, check_volume, free_space, keep_running, replace_server,
    restart_conductor, restart_idle_leader, restore_deleted_databases, restore_quorum,
    start_conductor, start_initial_leader, verify_state_files,
};
pub(super) use unobserved::{
    for_foreign_cluster, for_unobserved_cluster, name_a_target, run_as_root,
};

use super::commands;
use crate::cli::render::actions::{ActionId, ConditionId, Instruction, RenderedStep};
use crate::cli::render::server_lists::join_with_and;
use crate::payload::Feature;
use crate::status::clocks::find_suspect_clock;
use crate::status::cluster_status::ClusterStatus;
use crate::status::next_step::{
    Action, ChosenStep, NO_OTHER_SEQUENCER, WaitReason, reason_to_wait,
};
use crate::status::observation::{Observations, ServerKey};
use crate::text::one_line;

const MANUAL_START: &str = "the steps of `explain \"Start the sequencer manually\"`";
const DISCARD_BLOCKS: &str = "the steps of `explain \"Discard invalid blocks\"`";
const OLD_VOLUME: &str =
    "If the chain was reset, this is an old volume, so generate new state for all servers";

/// Renders `step`, which was chosen for `status` and `observations`.
pub(super) fn render(
    step: &ChosenStep,
    status: &ClusterStatus,
    observations: &Observations,
    member_flags: Option<&str>,
) -> RenderedStep {
    let member_command =
        member_flags.and_then(|flags| commands::member(step, status, observations, flags));
    let mut rendered = render_action(&step.action, status, observations, member_command);
    if step.needs_confirmation {
        rendered =
            require_confirmation(rendered, ConditionId::NoOtherSequencer, NO_OTHER_SEQUENCER);
    }
    if let Some(reason) = reason_to_wait(observations, &step.action) {
        let instruction = lowercase_initial(&rendered.text);
        rendered.text = format!("{}. Otherwise, {instruction}", describe_wait(reason));
    }
    if let Some(skew) = find_suspect_clock(observations, status) {
        // The clock comes last, so that it cannot delay an urgent step.
        let skew = one_line(&skew.to_string());
        let punctuation = rendered.text.pop().unwrap_or('.');
        rendered.text += &format!(" ({skew}, which may be the cause){punctuation}");
    }
    rendered
}

fn describe_wait(reason: WaitReason) -> String {
    match reason {
        WaitReason::OldHead => {
            "Wait if the leader's op-node has just started, because it then reports an old head"
                .to_owned()
        }
        WaitReason::ReplicationBackoff => {
            "Wait with `status --wait 1m` if op-conductor has just started, because the leader can \
             take 10 seconds to send it entries"
                .to_owned()
        }
        WaitReason::Joining => "Wait if `member add` is still running".to_owned(),
        WaitReason::FirstHealthCheck => format!(
            "Wait for one --healthcheck.interval if op-conductor has just started, because releases \
             {} are unhealthy until their first health check",
            Feature::UnhealthyUntilChecked.releases()
        ),
    }
}

/// Returns `step` with a `condition` that the operator must confirm first, in both text and JSON.
fn require_confirmation(mut step: RenderedStep, id: ConditionId, condition: &str) -> RenderedStep {
    let instruction = lowercase_initial(&step.text);
    step.text = format!("Confirm that {condition}. Then {instruction}");
    step.with_condition(id, condition)
}

/// Renders `action`. `member_command` takes the place of its RPC call.
fn render_action(
    action: &Action,
    status: &ClusterStatus,
    observations: &Observations,
    member_command: Option<String>,
) -> RenderedStep {
    match action {
        Action::PauseConductors { servers, reason } => {
            pause_conductors(servers, *reason, observations, member_command)
        }
        Action::ResumeConductors { servers } => {
            resume_conductors(servers, observations, member_command)
        }
        Action::TransferLeadership {
            leader,
            target,
            target_address,
        } => transfer_leadership(leader, target, target_address, observations, member_command),
        Action::BreakTransferLoop {
            leader,
            target,
            target_address,
        } => break_transfer_loop(leader, target, target_address, observations),
        Action::UpdateRaftAddress {
            leader,
            server,
            suffrage,
            address,
        } => {
            let call = add_server_call(leader, server, *suffrage, address);
            update_raft_address(server, address, &call, observations, member_command)
        }
        Action::StartSequencer { server, hash } => start_sequencer(server, *hash, observations),
        Action::StopSequencers { servers } => stop_sequencers(servers, observations),
        Action::ClearOverride { servers } => clear_override(servers, observations),
        Action::ReplayBlocks {
            server,
            first_block,
            last_block,
        } => replay_blocks(server, *first_block, *last_block, observations),
        Action::PostClientHead { server } => post_client_head(server, observations),
        Action::FindMissingBlocks {
            server,
            first_block,
            last_block,
        } => find_missing_blocks(server, *first_block, *last_block),
        Action::AbandonOtherBranches { servers, leader } => {
            abandon_other_branches(servers, leader, observations)
        }
        Action::AbandonRaftBranch {
            server,
            hash,
            log_block,
        } => abandon_raft_branch(server, *hash, *log_block, observations),
        Action::ChooseBranch => choose_branch(observations),
        Action::StartConductor { server } => start_conductor(server, observations),
        Action::RestartConductor { server } => restart_conductor(server, observations),
        Action::RestartIdleLeader { server } => restart_idle_leader(server, observations),
        Action::StartInitialLeader { servers } => start_initial_leader(servers),
        Action::RestoreDeletedDatabases { server } => {
            restore_deleted_databases(server, observations)
        }
        Action::ReplaceServer { server, leader } => replace_server(server, leader),
        Action::RestoreQuorum { down, survivor } => {
            restore_quorum(down, survivor.as_ref(), observations)
        }
        Action::KeepRunning { server, reason } => keep_running(server, *reason),
        Action::VerifyStateFiles { server } => verify_state_files(server, observations),
        Action::FreeSpace { server } => free_space(server, observations),
        Action::CheckVolume { server } => check_volume(server, observations),
        Action::CheckLogWrites { server } => check_log_writes(server),
        Action::CheckLockHolder { server, holder } => check_lock_holder(server, *holder),
        Action::KeepPaused => keep_paused(),
        Action::KeepOverride { servers } => keep_override(servers),
        Action::CheckUrls { servers } => check_urls(servers),
        Action::WaitForCatchUp { leader } => wait_for_catch_up(leader),
        Action::WatchCluster => watch_cluster(),
        Action::CompareHeads { unseen } => compare_heads(unseen),
        Action::CheckLeaderLog { leader } => check_leader_log(leader.as_ref(), status),
        Action::RunStatusOn { servers } => run_status_on(servers),
        Action::AskOtherOperator { servers } => ask_other_operator(servers),
        Action::CheckLink { servers } => check_link(servers),
        Action::BringBackVoters { servers } => bring_back_voters(servers),
        Action::RunStatusAsRoot => run_as_root(),
        Action::CheckReachability {
            servers,
            is_quorum_at_risk,
        } => check_reachability(servers, *is_quorum_at_risk, observations),
        Action::CheckCertificate { servers } => check_certificate(servers),
        Action::CheckRaftConnectivity { servers, leader } => {
            check_raft_connectivity(servers, leader.as_ref(), status)
        }
        Action::CheckDependency {
            servers,
            dependency,
        } => check_dependency(servers, *dependency),
        Action::ReadConductorLog { servers, unit } => {
            read_conductor_log(servers, unit.as_deref(), status, observations)
        }
        Action::ExposeOpNode => expose_op_node(),
        Action::FollowRunbook(runbook) => follow_runbook(*runbook),
    }
}

/// Returns `the host of a`, or `the hosts of a and b`.
fn hosts_of(servers: &[ServerKey]) -> String {
    let noun = if servers.len() == 1 { "host" } else { "hosts" };
    format!("the {noun} of {}", join_with_and(servers))
}

/// Returns a step that may have a command. `text` has no final punctuation.
fn step(action: ActionId, text: &str, command: Option<String>) -> RenderedStep {
    // `text` begins with fixed words. Its end is not checked, because that may be a server's id.
    debug_assert!(text.starts_with(char::is_uppercase), "{text}");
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

/// Returns `text` with its first letter in lower case.
pub(super) fn lowercase_initial(text: &str) -> String {
    let mut text = text.to_owned();
    if let Some(initial) = text.get_mut(..1) {
        initial.make_ascii_lowercase();
    }
    text
}
