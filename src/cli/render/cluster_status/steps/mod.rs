//! Renders the next step for a running cluster in words and as a shell command.
//!
//! The text of every step starts with a capitalized verb, so that it can follow a condition.

use std::path::Path;
use std::slice;

use serde_json::Value;

use super::commands::{self, Receiver, ServerCall, find_local};
use crate::cli::render::actions::{ActionId, ConditionId, Instruction, RenderedStep};
use crate::cli::render::server_lists::join_with_and;
use crate::cli::render::shell::{CLIENTS_FLAG, CLIENTS_NOTE};
use crate::cli::render::text::{shell_quote, shell_quote_path};
use crate::host::Supervisor;
use crate::payload::Hash;
use crate::raft::Suffrage;
use crate::replay::BlockRange;
use crate::rpc::{MemberCall, PauseCall};
use crate::status::cluster_status::{BlockProduction, ClusterStatus};
use crate::status::next_step::{
    Action, ChosenStep, Dependency, KeepRunningReason, NO_OTHER_SEQUENCER, PauseReason, Runbook,
    WaitReason, reason_to_wait,
};
use crate::status::observation::{
    AnnouncedAddress, ChainProgress, NoResponse, Observations, ServerKey, ServerObservation,
};
use crate::status::observe::NotObserved;
use crate::status::problem::ProblemCause;
use crate::text::one_line;

const MANUAL_START: &str = "the steps of `explain \"Start the sequencer manually\"`";
const DISCARD_BLOCKS: &str = "the steps of `explain \"Discard invalid blocks\"`";
const RESOLVE_FORK: &str = "the steps of `explain \"Resolve a fork\"`";
const CHECK_STATE_PATH: &str = "Check that the state files are directly in \
    <--raft.storage.dir>/<--raft.server.id>. If they were copied elsewhere, and the server has never \
    received an entry, stop op-conductor and move them there";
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
    rendered
}

fn describe_wait(reason: WaitReason) -> &'static str {
    match reason {
        WaitReason::OldHead => {
            "Wait if the leader's op-node has just started, because it then reports an old head"
        }
        WaitReason::ReplicationBackoff => {
            "Wait with `status --wait 1m` if op-conductor has just started, because the leader can \
             take 10 seconds to send it entries"
        }
        WaitReason::Joining => "Wait if `member add` is still running",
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
        Action::CheckVolume { server } => check_volume(server),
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
        Action::BringBackVoters { servers } => bring_back_voters(servers),
        Action::RunStatusAsRoot => run_as_root(),
        Action::CheckReachability {
            servers,
            is_quorum_at_risk,
        } => check_reachability(servers, *is_quorum_at_risk, observations),
        Action::CheckRaftConnectivity { servers, leader } => {
            check_raft_connectivity(servers, leader.as_ref(), status)
        }
        Action::CheckDependency {
            servers,
            dependency,
        } => check_dependency(servers, *dependency),
        Action::ReadConductorLog { servers, unit } => {
            read_conductor_log(servers, unit.as_deref(), status)
        }
        Action::ExposeOpNode => expose_op_node(),
        Action::FollowRunbook(runbook) => follow_runbook(*runbook),
    }
}

// Steps that send RPC calls to op-conductors and op-nodes.

fn pause_conductors(
    servers: &[ServerKey],
    reason: PauseReason,
    observations: &Observations,
    member_command: Option<String>,
) -> RenderedStep {
    let purpose = match reason {
        PauseReason::ExternalSequencer => "so that no second sequencer starts and forks the chain",
        PauseReason::ManualStart => {
            "so that the leader stays the same for a manual start. Then run `status` again"
        }
    };
    let text = format!(
        "Pause op-conductor on {}, {purpose}",
        join_with_and(servers)
    );
    if member_command.is_some() {
        return step(ActionId::PauseConductors, &text, member_command);
    }
    call_step(
        ActionId::PauseConductors,
        &text,
        &pause_call(servers),
        observations,
    )
}

fn pause_call(servers: &[ServerKey]) -> ServerCall<'_> {
    ServerCall {
        receiver: Receiver::Conductor,
        servers,
        method: PauseCall::Pause.method(),
        params: Vec::new(),
    }
}

fn resume_conductors(
    servers: &[ServerKey],
    observations: &Observations,
    member_command: Option<String>,
) -> RenderedStep {
    let text = format!("Resume op-conductor on {}", join_with_and(servers));
    if member_command.is_some() {
        return step(ActionId::ResumeConductors, &text, member_command);
    }
    let call = ServerCall {
        receiver: Receiver::Conductor,
        servers,
        method: PauseCall::Resume.method(),
        params: Vec::new(),
    };
    call_step(ActionId::ResumeConductors, &text, &call, observations)
}

fn transfer_leadership(
    leader: &ServerKey,
    target: &ServerKey,
    target_address: &str,
    observations: &Observations,
    member_command: Option<String>,
) -> RenderedStep {
    let mut text = format!(
        "Transfer leadership from {} to {}",
        one_line(leader.as_str()),
        one_line(target.as_str())
    );
    // No server can start if Raft ends at another block than the op-nodes, which no query shows.
    if observations.chain.progress != ChainProgress::Advancing {
        text += ". If the chain stays halted, follow `status` on the leader's host before you \
                 transfer again";
        // With a voter down, one full disk keeps Raft from committing, and only its host shows that.
        let mut servers = observations.servers.iter();
        if let Some(silent) =
            servers.find(|server| server.is_voter() && server.response().is_none())
        {
            text += &format!(
                ". If the transfer fails, bring {} back, and run `status` on {}, whose disk may \
                 be full",
                one_line(&silent.id),
                one_line(target.as_str())
            );
        }
    }
    if member_command.is_some() {
        return step(ActionId::TransferLeadership, &text, member_command);
    }
    let call = transfer_call(leader, target, target_address);
    call_step(ActionId::TransferLeadership, &text, &call, observations)
}

fn transfer_call<'a>(
    leader: &'a ServerKey,
    target: &ServerKey,
    target_address: &str,
) -> ServerCall<'a> {
    let call = MemberCall::Transfer {
        id: target.as_str().to_owned(),
        address: target_address.to_owned(),
    };
    leader_call(leader, &call)
}

/// Addresses `call` to the op-conductor of `leader`, for any version of the configuration.
fn leader_call<'a>(leader: &'a ServerKey, call: &MemberCall) -> ServerCall<'a> {
    ServerCall {
        receiver: Receiver::Conductor,
        servers: slice::from_ref(leader),
        method: call.method(),
        params: call.param_list(MemberCall::ANY_VERSION),
    }
}

fn break_transfer_loop(
    leader: &ServerKey,
    target: &ServerKey,
    target_address: &str,
    observations: &Observations,
) -> RenderedStep {
    let text = format!(
        "Pause op-conductor on {leader}, so that leadership stays there, and then transfer it to \
         {}. Afterwards, repair {leader} and resume it",
        one_line(target.as_str()),
        leader = one_line(leader.as_str()),
    );
    let pause = pause_call(slice::from_ref(leader));
    let transfer = transfer_call(leader, target, target_address);
    // The other voter passes leadership on within its longest pause between two attempts, 2 s.
    // (op-conductor/conductor/service.go `retryBackoff`)
    match (
        commands::send(&pause, observations),
        commands::send(&transfer, observations),
    ) {
        (Some(pause), Some(transfer)) => step(
            ActionId::TransferLeadership,
            &text,
            Some(format!("{pause} &&\nsleep 3 &&\n{transfer}")),
        ),
        _ => described_calls_step(ActionId::TransferLeadership, &text, &[&pause, &transfer]),
    }
}

/// Returns the call that adds `server` to the membership, or changes its address if it is a member.
fn add_server_call<'a>(
    leader: &'a ServerKey,
    server: &ServerKey,
    suffrage: Suffrage,
    address: &AnnouncedAddress,
) -> ServerCall<'a> {
    let call = MemberCall::add_server(server.as_str(), address.as_str(), suffrage);
    leader_call(leader, &call)
}

/// Returns the step that changes the Raft address of `server`, with `member_command` or else with
/// `call`. The operator must confirm an address that is known only from the members file.
fn update_raft_address(
    server: &ServerKey,
    address: &AnnouncedAddress,
    call: &ServerCall<'_>,
    observations: &Observations,
    member_command: Option<String>,
) -> RenderedStep {
    let id = one_line(server.as_str());
    let new_address = one_line(address.as_str());
    let text = format!("Tell the leader that {id} has the Raft address {new_address}");
    let step = match member_command {
        Some(_) => step(ActionId::ChangeAddress, &text, member_command),
        None => call_step(ActionId::ChangeAddress, &text, call, observations),
    };
    if let AnnouncedAddress::Listed(_) = address {
        let condition = format!("{id} advertises {new_address}, as the members file says");
        return require_confirmation(step, ConditionId::AddressChanged, &condition);
    }
    step
}

fn start_sequencer(server: &ServerKey, hash: Hash, observations: &Observations) -> RenderedStep {
    let text = format!(
        "Start the sequencer on the op-node of {}",
        one_line(server.as_str())
    );
    let call = ServerCall {
        receiver: Receiver::OpNode,
        servers: slice::from_ref(server),
        method: "admin_startSequencer",
        params: vec![hash.to_string().into()],
    };
    call_step(ActionId::StartSequencer, &text, &call, observations)
}

fn stop_sequencers(servers: &[ServerKey], observations: &Observations) -> RenderedStep {
    // The call waits for a block of this sequencer, which may be unable to build one.
    let text = format!(
        "Stop the sequencer on the op-node of {}. Afterwards, restart that op-node with \
         --conductor.enabled, even if the call times out. That also removes any \
         admin_overrideLeader",
        join_with_and(servers)
    );
    let call = ServerCall {
        receiver: Receiver::OpNode,
        servers,
        method: "admin_stopSequencer",
        params: Vec::new(),
    };
    call_step(ActionId::StopSequencers, &text, &call, observations)
}

fn clear_override(servers: &[ServerKey], observations: &Observations) -> RenderedStep {
    let text = format!(
        "Restart op-node on {}, because it may have an admin_overrideLeader that no query shows. \
         Only then clear the leader override of op-conductor",
        join_with_and(servers)
    );
    let call = ServerCall {
        receiver: Receiver::Conductor,
        servers,
        method: "conductor_overrideLeader",
        params: vec![false.into()],
    };
    call_step(ActionId::ClearLeaderOverride, &text, &call, observations).with_condition(
        ConditionId::OpNodeRestarted,
        &format!("op-node on {} has been restarted", join_with_and(servers)),
    )
}

fn replay_blocks(
    server: &ServerKey,
    first_block: u64,
    last_block: u64,
    observations: &Observations,
) -> RenderedStep {
    // op-node accepts the request for a block that its execution client then rejects.
    let text = format!(
        "Read the log of op-node. If it calls the lost blocks invalid, follow {DISCARD_BLOCKS}. \
         Otherwise replay blocks {first_block} to {last_block} to the op-node of {} before Raft \
         drops them, and then run `status` on each of the other hosts",
        one_line(server.as_str())
    );
    let step = step(
        ActionId::ReplayBlocks,
        &text,
        commands::replay_blocks(server, observations),
    );
    step.with_condition(
        ConditionId::BlocksValid,
        "no op-node has rejected these blocks as invalid",
    )
}

fn post_client_head(server: &ServerKey, observations: &Observations) -> RenderedStep {
    let text = format!(
        "Send the latest block to the op-node of {}, which waits for one if it has \
         `--syncmode=execution-layer`. Then run `status` on each of the other hosts. Without that \
         flag, read its log instead",
        one_line(server.as_str())
    );
    step(
        ActionId::ReplayBlocks,
        &text,
        commands::replay_blocks(server, observations),
    )
}

fn find_missing_blocks(server: &ServerKey, first: u64, last: u64) -> RenderedStep {
    let text = format!(
        "Find {}, which {} has neither in its Raft log nor among its saved blocks. Run `status` on \
         each of the other hosts, which may still have them, or let the execution clients sync \
         from a replica. If no copy exists, give them up, and follow {MANUAL_START}. {OLD_VOLUME}",
        BlockRange { first, last },
        one_line(server.as_str())
    );
    manual_step(ActionId::FindMissingBlocks, &text)
}

/// Returns a step that sends `call`. If an address cannot be printed, the step describes the call.
fn call_step(
    action: ActionId,
    text: &str,
    call: &ServerCall<'_>,
    observations: &Observations,
) -> RenderedStep {
    if let Some(command) = commands::send(call, observations) {
        return step(action, text, Some(command));
    }
    described_calls_step(action, text, &[call])
}

/// Returns a step that describes `calls`, for which no command can be printed.
fn described_calls_step(action: ActionId, text: &str, calls: &[&ServerCall<'_>]) -> RenderedStep {
    let descriptions: Vec<String> = calls
        .iter()
        .map(|call| {
            let params: Vec<String> = call.params.iter().map(Value::to_string).collect();
            format!("{}({})", call.method, params.join(", "))
        })
        .collect();
    let text = format!(
        "{text}. The RPC call is {}. No command is shown, because a URL is not known, or a URL or \
         header may be secret",
        descriptions.join(", followed by ")
    );
    manual_step(action, &text)
}

// Steps in a fork. Each says what the operator's choice discards.

fn choose_branch(observations: &Observations) -> RenderedStep {
    manual_step(
        ActionId::ChooseBranch,
        &format!(
            "{} Then follow {RESOLVE_FORK}",
            describe_choice(observations)
        ),
    )
}

fn abandon_other_branches(
    servers: &[ServerKey],
    leader: &ServerKey,
    observations: &Observations,
) -> RenderedStep {
    let choice = format!("{} See {RESOLVE_FORK}.", describe_choice(observations));
    let condition = format!(
        "you keep the branch of {}, and discard that of {}",
        one_line(leader.as_str()),
        join_with_and(servers)
    );
    after_choice(&choice, &condition, stop_sequencers(servers, observations))
}

fn abandon_raft_branch(
    server: &ServerKey,
    hash: Hash,
    log_block: u64,
    observations: &Observations,
) -> RenderedStep {
    let choice = format!(
        "Decide whether to keep the branch of Raft or that of the op-nodes. See {RESOLVE_FORK}. \
         {OLD_VOLUME}."
    );
    let condition =
        format!("you discard Raft's branch, with its committed blocks up to {log_block}");
    after_choice(
        &choice,
        &condition,
        start_sequencer(server, hash, observations),
    )
}

/// Puts `step` behind the `condition` that the operator has made a certain `choice`.
fn after_choice(choice: &str, condition: &str, mut step: RenderedStep) -> RenderedStep {
    step.text = format!(
        "{choice} Only if {condition}, {}",
        lowercase_initial(&step.text)
    );
    step.with_condition(ConditionId::BranchChosen, condition)
}

/// Returns full sentences that give the extent of each server's branch.
fn describe_choice(observations: &Observations) -> String {
    let mut heads = Vec::new();
    let mut overridden = Vec::new();
    for server in observations.all_servers() {
        if let Some(op_node) = server.op_node.status() {
            heads.push(format!(
                "{} on {}",
                op_node.unsafe_head.number,
                one_line(&server.id)
            ));
        }
        if server.has_override() {
            overridden.push(server.id.clone());
        }
    }
    let fork = observations
        .chain
        .last_common_block
        .map_or_else(|| "the fork".to_owned(), |number| format!("block {number}"));
    let mut text = format!(
        "Decide which branch to keep. Every other branch loses its blocks after {fork}, up to its \
         unsafe head ({}).",
        heads.join(", ")
    );
    if !overridden.is_empty() {
        text += &format!(
            " Users have probably seen the branch of {}, because of its override.",
            join_with_and(&overridden)
        );
    }
    text
}

// Steps that concern the process or the files of a server.

fn start_conductor(server: &ServerKey, observations: &Observations) -> RenderedStep {
    let command = commands::supervisor_command(supervisor(server, observations), "start");
    let id = one_line(server.as_str());
    // op-conductor's RPC shows no term or index, so only the operator knows about a recovery.
    let has_leader = observations
        .servers
        .iter()
        .any(ServerObservation::responds_as_leader);
    let text = if has_leader {
        format!(
            "If the cluster was recovered without {id}, follow `explain runbooks/replace-server`. \
             Otherwise, start op-conductor on {id}"
        )
    } else {
        format!("Start op-conductor on {id}")
    };
    step(ActionId::StartServers, &text, command)
}

fn restart_conductor(server: &ServerKey, observations: &Observations) -> RenderedStep {
    let supervisor = supervisor(server, observations);
    if *supervisor == Supervisor::KubernetesPod {
        let text = format!(
            "Terminate the op-conductor process of {}, so that Kubernetes restarts its container. \
             Do not delete the pod",
            one_line(server.as_str())
        );
        let pid = find_local(observations, server).and_then(|local| local.pid);
        return step(
            ActionId::RestartConductor,
            &text,
            pid.map(|pid| format!("kill {pid}")),
        );
    }
    step(
        ActionId::RestartConductor,
        &format!("Restart op-conductor on {}", one_line(server.as_str())),
        commands::supervisor_command(supervisor, "restart"),
    )
}

fn restart_idle_leader(server: &ServerKey, observations: &Observations) -> RenderedStep {
    let text = format!(
        "Restart op-conductor on {}, which has no other voter to transfer leadership to",
        one_line(server.as_str())
    );
    let command = commands::supervisor_command(supervisor(server, observations), "restart");
    step(ActionId::RestartConductor, &text, command)
}

fn start_initial_leader(servers: &[ServerKey]) -> RenderedStep {
    let text = format!(
        "Start op-conductor on {}, because only the initial leader can win the first election. If \
         it does not start, run `status` there",
        hosts_of(servers)
    );
    manual_step(ActionId::StartInitialLeader, &text)
}

fn restore_deleted_databases(server: &ServerKey, observations: &Observations) -> RenderedStep {
    let restart = match supervisor(server, observations) {
        Supervisor::SystemdUnit(_) | Supervisor::DockerContainer(_) => "",
        Supervisor::KubernetesPod => " Kubernetes restarts the container afterwards.",
        Supervisor::Unknown => " Start op-conductor again afterwards.",
    };
    let text = format!(
        "Copy the databases of {} back with this command, and do not stop op-conductor in any \
         other way.{restart} If the command fails, resume the process with `kill -CONT`",
        one_line(server.as_str())
    );
    step(
        ActionId::RestoreDeletedDatabases,
        &text,
        find_local(observations, server).and_then(commands::restore_deleted_databases),
    )
}

fn keep_running(server: &ServerKey, reason: KeepRunningReason) -> RenderedStep {
    let then = match reason {
        KeepRunningReason::CannotBeFrozen => {
            "Run `status` as root on the container's host, which prints the command that copies \
             them back. Process 1 cannot be frozen from inside its container"
        }
        KeepRunningReason::Unreadable => {
            "They cannot be read at the moment, so run `status` again, as root"
        }
        KeepRunningReason::SnapshotLost => {
            "Their snapshot is lost too, so remove the server while it runs, and re-add it. Follow \
             `explain runbooks/replace-server`"
        }
    };
    let text = format!(
        "Do not stop op-conductor on {}, because it has the only copy of its databases. {then}",
        one_line(server.as_str())
    );
    manual_step(ActionId::KeepRunning, &text)
}

fn replace_server(server: &ServerKey, leader: &ServerKey) -> RenderedStep {
    let text = format!(
        "Remove and re-add {id}, in this order: stop its op-conductor, remove the server on {} \
         (the leader), move its directory aside, start op-conductor, and add the server. For \
         the commands, run `explain runbooks/replace-server`",
        one_line(leader.as_str()),
        id = one_line(server.as_str()),
    );
    manual_step(ActionId::RejoinServers, &text)
}

fn restore_quorum(
    down: &[ServerKey],
    survivor: Option<&ServerKey>,
    observations: &Observations,
) -> RenderedStep {
    let text = format!(
        "Run `status` on {}, which shows how to start op-conductor. Only if the disks there are \
         lost, stop every op-conductor and follow `explain runbooks/disaster-recovery`",
        hosts_of(down)
    );
    let Some(dir) = survivor.and_then(|server| state_dir(server, observations)) else {
        return manual_step(ActionId::StartServers, &text);
    };
    let command = format!(
        "{} {CLIENTS_FLAG} --output plan.json",
        commands::on_directory("recover plan", dir)
    );
    step(
        ActionId::CreateRecoveryPlan,
        &format!("{text}. {CLIENTS_NOTE} Its plan is created with"),
        Some(command),
    )
    .with_condition(
        ConditionId::ServersLost,
        "their disks are lost, and every op-conductor is stopped",
    )
}

fn verify_state_files(server: &ServerKey, observations: &Observations) -> RenderedStep {
    let command = state_dir(server, observations).map(|dir| commands::on_directory("verify", dir));
    step(
        ActionId::VerifyStateFiles,
        &format!(
            "Run `verify` on the state files of {}, which prints the repair steps",
            one_line(server.as_str())
        ),
        command,
    )
}

fn free_space(server: &ServerKey, observations: &Observations) -> RenderedStep {
    let text = format!(
        "Free up space on the volume of {}, or enlarge it. Do not delete any Raft file",
        one_line(server.as_str())
    );
    let command =
        state_dir(server, observations).map(|dir| format!("df -h {}", shell_quote_path(dir)));
    step(ActionId::FreeSpace, &text, command)
}

fn check_volume(server: &ServerKey) -> RenderedStep {
    let text = format!(
        "Read the kernel's log for errors of the volume of {}",
        one_line(server.as_str())
    );
    step(
        ActionId::CheckVolume,
        &text,
        Some("dmesg | tail".to_owned()),
    )
}

fn check_log_writes(server: &ServerKey) -> RenderedStep {
    let text = format!(
        "Check that the volume of {} is writable, and search the log of its op-conductor for \
         \"failed to append to logs\". If there is no such error, blocks may bypass Raft, so run \
         `status` on the leader's host",
        one_line(server.as_str())
    );
    manual_step(ActionId::CheckVolume, &text)
}

fn check_lock_holder(server: &ServerKey, holder: Option<u32>) -> RenderedStep {
    let text = format!(
        "Find out why another process has locked the databases of {}",
        one_line(server.as_str())
    );
    step(
        ActionId::CheckLockHolder,
        &text,
        holder.map(|pid| format!("ps -fp {pid}")),
    )
}

fn supervisor<'a>(server: &ServerKey, observations: &'a Observations) -> &'a Supervisor {
    find_local(observations, server).map_or(&Supervisor::Unknown, |local| &local.supervisor)
}

fn state_dir<'a>(server: &ServerKey, observations: &'a Observations) -> Option<&'a Path> {
    find_local(observations, server)?.dir.as_deref()
}

// Steps that change nothing by themselves: checks, waiting and references to runbooks.

fn keep_paused() -> RenderedStep {
    let text = "Do not resume op-conductor, because a second sequencer would fork the chain. To \
                move block production to this cluster, use `handover`";
    step(
        ActionId::KeepPaused,
        text,
        Some("op-conductor-init handover --help".to_owned()),
    )
}

fn keep_override(servers: &[ServerKey]) -> RenderedStep {
    let text = format!(
        "Keep the sequencer and any override of {}, because the chain depends on them and Raft has \
         no leader. First bring back a quorum of the voters, and start each op-conductor with \
         --paused so that it does not fork the chain. Then run `status` again",
        join_with_and(servers)
    );
    manual_step(ActionId::KeepOverride, &text)
}

fn check_urls(servers: &[ServerKey]) -> RenderedStep {
    let text = format!(
        "Give `status` the URL of every server, as arguments or with --members. Check that each \
         URL of {} leads to that server and to no other",
        join_with_and(servers)
    );
    manual_step(ActionId::CheckRunningCluster, &text)
}

fn wait_for_catch_up(leader: &ServerKey) -> RenderedStep {
    let text = format!(
        "Wait until the latest block of {} is only a few seconds old, and then run `status` again. \
         Do not resume op-conductor before that",
        one_line(leader.as_str())
    );
    manual_step(ActionId::WaitForCatchUp, &text)
}

fn watch_cluster() -> RenderedStep {
    manual_step(
        ActionId::CheckRunningCluster,
        "Run `status` with --watch, to see whether the problem returns. Then repeat the wait",
    )
}

fn compare_heads(unseen: &[ServerKey]) -> RenderedStep {
    let mut text = format!(
        "Compare unsafe_l2 in optimism_syncStatus on all op-nodes, because the server with the \
         highest block must start. Follow {MANUAL_START}"
    );
    if !unseen.is_empty() {
        text += &format!(
            ". The op-node of {} was not seen. Given all op-node URLs, `status --members \
             config.toml` on this host makes the comparison and prints the command",
            join_with_and(unseen)
        );
    }
    manual_step(ActionId::CompareUnsafeHeads, &text)
}

fn check_leader_log(leader: Option<&ServerKey>, status: &ClusterStatus) -> RenderedStep {
    let host = leader.map_or_else(
        || "the leader's host".to_owned(),
        |server| format!("the host of {}", one_line(server.as_str())),
    );
    let text = if status.production == BlockProduction::Producing {
        format!(
            "Run `status` again, because a server that has just started may still be catching up. \
             If the problem remains, run it on {host}, whose log shows where Raft ends"
        )
    } else {
        format!(
            "Run `status` on {host}, because only the leader's log shows where Raft ends. If the \
             leader keeps changing, follow {MANUAL_START}"
        )
    };
    manual_step(ActionId::VerifyOtherServers, &text)
}

fn run_status_on(servers: &[ServerKey]) -> RenderedStep {
    let text = format!(
        "Run `op-conductor-init status` on {}, where more can be checked",
        hosts_of(servers)
    );
    manual_step(ActionId::VerifyOtherServers, &text)
}

fn bring_back_voters(servers: &[ServerKey]) -> RenderedStep {
    let text = format!(
        "Bring back {}, because the other voters lack blocks and cannot sequence. Run `status` on \
         {} for the steps. If that is not possible, follow `explain execution_client_syncing`",
        join_with_and(servers),
        hosts_of(servers)
    );
    manual_step(ActionId::VerifyOtherServers, &text)
}

fn check_reachability(
    servers: &[ServerKey],
    is_quorum_at_risk: bool,
    observations: &Observations,
) -> RenderedStep {
    let mut text = format!("Check {}, and run `status` there", hosts_of(servers));
    let silent: Vec<_> = observations
        .all_servers()
        .filter(|server| servers.contains(&server.key()))
        .collect();
    if silent.iter().any(|server| server.rpc.is_derived)
        || (observations.is_empty() && silent.len() == 1)
    {
        text += ". If an RPC server has another address, give `status` the URL of every server";
    }
    if silent
        .iter()
        .any(|server| !server.rpc.is_derived && server.conductor == Err(NoResponse::Timeout))
    {
        text += ". For a slow gateway, run `status` with a higher --timeout";
    }
    if silent
        .iter()
        .any(|server| server.conductor == Err(NoResponse::Unconfirmed))
    {
        text += ". To say which URL belongs to which server, use `status --members`";
    }
    if is_quorum_at_risk {
        text += ". If these servers are lost, follow `explain runbooks/disaster-recovery`";
    }
    manual_step(ActionId::VerifyOtherServers, &text)
}

fn check_raft_connectivity(
    servers: &[ServerKey],
    leader: Option<&ServerKey>,
    status: &ClusterStatus,
) -> RenderedStep {
    let addresses: Vec<String> = servers
        .iter()
        .map(|key| match key {
            ServerKey::Id(id) => status
                .server(key)
                .and_then(|server| server.address.clone())
                .unwrap_or_else(|| id.clone()),
            ServerKey::Url(url) => format!("the server behind {url}"),
        })
        .collect();
    let text = match leader {
        Some(leader) => format!(
            "Check that {} can reach {} (Raft)",
            one_line(leader.as_str()),
            join_with_and(&addresses)
        ),
        None => format!(
            "Check that the other servers can reach {} (Raft), and can be reached from there",
            join_with_and(&addresses)
        ),
    };
    manual_step(ActionId::CheckRaftConnectivity, &text)
}

fn check_dependency(servers: &[ServerKey], dependency: Dependency) -> RenderedStep {
    let ids = join_with_and(servers);
    let text = match dependency {
        Dependency::ConductorStartup => {
            let text = format!(
                "Wait for op-conductor on {ids}. If it does not finish starting, check its op-node \
                 and its execution client"
            );
            return manual_step(ActionId::WaitForStart, &text);
        }
        Dependency::ClientSync => {
            let text = format!(
                "Wait until the execution client of {ids} has synced. If its log shows no \
                 progress, check its peers, or restart op-node without \
                 `--syncmode=execution-layer` and run `status` there"
            );
            return manual_step(ActionId::WaitForExecutionClients, &text);
        }
        Dependency::RecentBlocks => {
            let text = format!(
                "Wait if the execution client of {ids} is syncing. To find out, run `status` on {}",
                hosts_of(servers)
            );
            return manual_step(ActionId::VerifyOtherServers, &text);
        }
        Dependency::FirstBlock => format!(
            "Read the log of op-node on {ids}, and wait if it is starting. If it waits for a block \
             because of `--syncmode=execution-layer`, run `replay` on each host, or restart \
             op-node without that flag"
        ),
        Dependency::OpNode => format!("Check that op-node is running on {ids}, and read its log"),
        Dependency::ExecutionClient => {
            format!("Check that the execution client is running on {ids}, and read its log")
        }
        Dependency::ClientHead => format!(
            "Restart op-node on {ids}, so that it continues from the latest block of its execution \
             client. If the chain stays halted, run `status` there to find the blocks in the Raft \
             log, or bring back any failed voter"
        ),
        Dependency::OpNodeOrExecutionClient => {
            format!("Find out whether op-node or the execution client hangs on {ids}")
        }
        Dependency::OpNodeFlags => format!(
            "Correct the flags of op-node on {ids}, which needs --conductor.enabled, \
             --sequencer.enabled and --rpc.enable-admin, and no --p2p.disable. Restart it while it \
             is not sequencing"
        ),
        Dependency::OpNodeUrl => format!(
            "Check that the --node.rpc of op-conductor on {ids} leads to that server's own op-node, \
             before you stop any sequencer. If the flag is wrong, correct it and restart \
             op-conductor. Otherwise, check each node_rpc_url in config.toml, and run `status \
             --members config.toml` from a host without op-conductor"
        ),
        Dependency::BlockBuilding => format!(
            "Check the load of the execution client on {ids}, and of its block builder if it has \
             one"
        ),
        Dependency::L1 => format!(
            "Check that L1 is producing blocks, and that op-node on {ids} can reach its L1 RPC"
        ),
        Dependency::Batcher => {
            "Check that op-batcher is running, and that its transactions reach L1".to_owned()
        }
        Dependency::Peers => format!("Check the peer-to-peer connections of op-node on {ids}"),
        Dependency::BlockGossip => format!(
            "Check the block signing key and the peer-to-peer connections of op-node on {ids}. If \
             the other op-nodes log its blocks as invalid, follow {DISCARD_BLOCKS}. If they have \
             stayed behind after an outage, run `replay` on their hosts instead"
        ),
        Dependency::BlockReception => format!(
            "Check the peers of op-node on {ids}. If other nodes receive no blocks either, the \
             leader does not publish them, so check its block signing key, its peers and its clock"
        ),
        Dependency::BlockImport => format!(
            "Read the log of op-node on {ids}, and check its peers and the JWT secret that it \
             shares with the execution client. If it is importing blocks, wait. If it logs them as \
             invalid, follow {DISCARD_BLOCKS}. If it lacks blocks that no peer sends, run `replay` \
             on its host"
        ),
        Dependency::BlockCommit => format!(
            "Read the log of op-node on {ids}, whose sequencer is active but completes no block. \
             Also run `status` on every host, because full or failed disks can keep Raft from \
             committing blocks"
        ),
    };
    manual_step(ActionId::CheckDependency, &text)
}

fn read_conductor_log(
    servers: &[ServerKey],
    unit: Option<&str>,
    status: &ClusterStatus,
) -> RenderedStep {
    let ids = join_with_and(servers);
    let (action, text) = match first_cause(status) {
        Some(ProblemCause::ServerUnhealthy) => (
            ActionId::CheckUnhealthyServer,
            format!(
                "Read the log of op-conductor on {ids}, which names the health check that fails. \
                 The checks can include rollup-boost, its block builder, and the peers of the \
                 execution client"
            ),
        ),
        _ => (
            ActionId::CheckLogs,
            format!("Read the log of op-conductor on {ids}"),
        ),
    };
    step(
        action,
        &text,
        unit.map(|unit| format!("journalctl --no-pager -n 20 -u {}", shell_quote(unit))),
    )
}

fn expose_op_node() -> RenderedStep {
    let text = "Run `status` on a sequencer's host, or give it the op-node URLs with --members, or \
                start op-conductor with --rpc.enable-proxy";
    manual_step(ActionId::VerifyOtherServers, text)
}

fn follow_runbook(runbook: Runbook) -> RenderedStep {
    let text = match runbook {
        Runbook::ChainHalted => "Follow `explain runbooks/chain-halted`",
        Runbook::ManualStart => &format!("Follow {MANUAL_START}"),
        Runbook::ReturnToRaft => &format!(
            "Plan a short halt to return to Raft. Pause every op-conductor, restart the op-node \
             that bypasses Raft with --conductor.enabled, clear any conductor_overrideLeader, and \
             follow {MANUAL_START}"
        ),
        Runbook::ReplayBlocks => "Follow the steps of `explain \"Replay blocks\"`",
        Runbook::ChangeMembership => {
            "If the membership is wrong, follow the steps of `explain \"Add a server\"` or \
             `explain \"Remove a server\"`"
        }
        Runbook::AddAgain => {
            "Wait a minute, because the membership may still be on its way. If the problem remains, \
             run `member remove` and then `member add` for that server"
        }
        Runbook::ChangeAddress => {
            "Correct the address with `member set-address`, which needs no halt. \
             `status --verbose` shows the addresses, and `explain wrong_raft_address` has the \
             details"
        }
        Runbook::AddressConflict => {
            "Compare --raft.server.id and --consensus.advertised on every host with the addresses \
             that `status --verbose` shows. If the flags are right, addresses were exchanged in \
             `generate --nodes`, or in the members file. Keep the leader running, and \
             follow `explain runbooks/address-conflict`"
        }
        Runbook::RecoverAddresses => {
            "Give the servers their old Raft addresses back if you can, because no leader can be \
             elected without them. Otherwise follow `explain runbooks/disaster-recovery`, and give \
             `recover plan` each new address with --set ID=ADDRESS"
        }
        Runbook::LeaveOtherCluster => {
            "Check that every URL belongs to this cluster. If a server has left it, stop that \
             op-conductor, remove its --raft.bootstrap, and follow \
             `explain runbooks/replace-server`"
        }
        Runbook::ServerWithoutState => &format!(
            "{CHECK_STATE_PATH}. If the server is new, follow `explain \"Add a server\"`. If it has \
             lost its state, follow `explain runbooks/replace-server` or, if the cluster has no \
             leader, `explain runbooks/disaster-recovery`"
        ),
        Runbook::DisasterRecovery => &format!(
            "{CHECK_STATE_PATH}. If the state is lost, follow `explain runbooks/disaster-recovery`"
        ),
    };
    manual_step(ActionId::FollowRunbook, text)
}

/// Returns the most likely root cause.
fn first_cause(status: &ClusterStatus) -> Option<&ProblemCause> {
    status.problems.first().map(|problem| &problem.cause)
}

/// Returns `the host of a`, or `the hosts of a and b`.
fn hosts_of(servers: &[ServerKey]) -> String {
    let noun = if servers.len() == 1 { "host" } else { "hosts" };
    format!("the {noun} of {}", join_with_and(servers))
}

// Steps for a host whose cluster could not be queried.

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
        "Run `status` with all privileges, outside any container, to inspect other processes",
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

// The form of a step.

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
