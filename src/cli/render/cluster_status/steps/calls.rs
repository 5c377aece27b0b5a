//! Steps that send RPC calls to op-conductors and op-nodes.

use std::slice;

use serde_json::Value;

use super::{DISCARD_BLOCKS, MANUAL_START, OLD_VOLUME, manual_step, require_confirmation, step};
use crate::cli::render::actions::{ActionId, ConditionId, RenderedStep};
use crate::cli::render::cluster_status::commands::{self, Receiver, ServerCall};
use crate::cli::render::server_lists::join_with_and;
use crate::payload::Hash;
use crate::raft::Suffrage;
use crate::replay::BlockRange;
use crate::rpc::{MemberCall, PauseCall};
use crate::status::next_step::{PauseReason, UNBLOCK_LEADER, may_be_blocked_leader};
use crate::status::observation::{AnnouncedAddress, ChainProgress, Observations, ServerKey};
use crate::text::one_line;

pub(super) fn pause_conductors(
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

pub(super) fn resume_conductors(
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

pub(super) fn transfer_leadership(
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
    if observations.chain.progress == ChainProgress::Advancing {
        text += ". If that fails, follow `status` on the target's host before you transfer again";
    } else {
        // No server can start if Raft ends at another block than the op-nodes, which no query shows.
        if may_be_blocked_leader(observations, leader) {
            text += &format!(
                ". If the new leader does not sequence, follow `status` on both hosts. If the \
                 transfer fails, {UNBLOCK_LEADER}"
            );
        } else {
            text += ". If that fails or the chain stays halted, follow `status` on both hosts \
                     before you transfer again";
        }
        // With a voter down, one full disk keeps Raft from committing, and only its host shows that.
        let mut servers = observations.servers.iter();
        let silent_voter = servers.find(|server| server.is_voter() && server.response().is_none());
        if let Some(silent) = silent_voter {
            let id = one_line(&silent.id);
            text += &format!(". Also bring {id} back, in case a disk is full");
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

pub(super) fn break_transfer_loop(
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
pub(super) fn add_server_call<'a>(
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
pub(super) fn update_raft_address(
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

pub(super) fn start_sequencer(
    server: &ServerKey,
    hash: Hash,
    observations: &Observations,
) -> RenderedStep {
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

pub(super) fn stop_sequencers(servers: &[ServerKey], observations: &Observations) -> RenderedStep {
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

pub(super) fn clear_override(servers: &[ServerKey], observations: &Observations) -> RenderedStep {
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

pub(super) fn replay_blocks(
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

pub(super) fn post_client_head(server: &ServerKey, observations: &Observations) -> RenderedStep {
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

pub(super) fn find_missing_blocks(server: &ServerKey, first: u64, last: u64) -> RenderedStep {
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
