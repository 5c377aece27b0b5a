//! The steps that send RPC calls to op-conductors and op-nodes.

use serde_json::Value;

use super::{manual_step, step};
use crate::cli::render::actions::{ActionId, ConditionId, RenderedStep};
use crate::cli::render::cluster_status::commands::{self, Call, Receiver};
use crate::cli::render::server_lists::join_with_and;
use crate::payload::Hash;
use crate::status::next_step::PauseReason;
use crate::status::observation::{ChainProgress, Observations};
use crate::text::one_line;

pub(super) fn pause(
    servers: &[String],
    reason: PauseReason,
    observations: &Observations,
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
    let call = Call {
        receiver: Receiver::Conductor,
        servers,
        method: "conductor_pause",
        params: Vec::new(),
    };
    call_step(ActionId::PauseConductors, &text, &call, observations)
}

pub(super) fn resume(servers: &[String], observations: &Observations) -> RenderedStep {
    let text = format!("Resume op-conductor on {}", join_with_and(servers));
    let call = Call {
        receiver: Receiver::Conductor,
        servers,
        method: "conductor_resume",
        params: Vec::new(),
    };
    call_step(ActionId::ResumeConductors, &text, &call, observations)
}

pub(super) fn transfer_leadership(
    leader: &str,
    target: &str,
    target_address: &str,
    observations: &Observations,
) -> RenderedStep {
    let mut text = format!(
        "Transfer leadership from {} to {}",
        one_line(leader),
        one_line(target)
    );
    // No server can start if Raft ends at another block than the op-nodes, which no query shows.
    if observations.chain.progress != ChainProgress::Advancing {
        text += ". If the chain stays halted, do not repeat the transfer, but run `status` on the \
                 leader's host";
    }
    let call = Call {
        receiver: Receiver::Conductor,
        servers: &[leader.to_owned()],
        method: "conductor_transferLeaderToServer",
        params: vec![target.into(), target_address.into()],
    };
    call_step(ActionId::TransferLeadership, &text, &call, observations)
}

pub(super) fn start_sequencer(
    server: &str,
    hash: Hash,
    observations: &Observations,
) -> RenderedStep {
    let text = format!("Start the sequencer on the op-node of {}", one_line(server));
    let call = Call {
        receiver: Receiver::OpNode,
        servers: &[server.to_owned()],
        method: "admin_startSequencer",
        params: vec![hash.to_string().into()],
    };
    call_step(ActionId::StartSequencer, &text, &call, observations)
}

pub(super) fn stop_sequencers(servers: &[String], observations: &Observations) -> RenderedStep {
    // The call waits for a block of this sequencer, which may be unable to build one.
    let text = format!(
        "Stop the sequencer on the op-node of {}. Afterwards, restart that op-node with \
         --conductor.enabled, even if the call times out. That also removes any \
         admin_overrideLeader",
        join_with_and(servers)
    );
    let call = Call {
        receiver: Receiver::OpNode,
        servers,
        method: "admin_stopSequencer",
        params: Vec::new(),
    };
    call_step(ActionId::StopSequencers, &text, &call, observations)
}

pub(super) fn clear_override(servers: &[String], observations: &Observations) -> RenderedStep {
    let text = format!(
        "Restart op-node on {}, because it may have an admin_overrideLeader that no query shows. \
         Only then clear the leader override of op-conductor",
        join_with_and(servers)
    );
    let call = Call {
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
    server: &str,
    first_block: u64,
    last_block: u64,
    observations: &Observations,
) -> RenderedStep {
    let mut replay = format!(
        "Replay blocks {first_block} to {last_block} from the Raft log of {} to its op-node",
        one_line(server)
    );
    if observations.leader_changes > 0 {
        replay += ". Do it now or pause every op-conductor, because each change of leader pushes \
                   older blocks out of the log";
    }
    match commands::replay_blocks(server, first_block, observations) {
        Some(command) => step(
            ActionId::ReplayBlocks,
            &format!("{replay}. Afterwards, run `status` on each of the other hosts"),
            Some(command),
        ),
        None => manual_step(
            ActionId::ReplayBlocks,
            &format!("{replay}. Follow \"Replay blocks\" in docs/runbooks/chain-halted.md"),
        ),
    }
}

/// Returns a step that sends `call`. If an address cannot be printed, the step describes the call.
fn call_step(
    action: ActionId,
    text: &str,
    call: &Call<'_>,
    observations: &Observations,
) -> RenderedStep {
    if let Some(command) = commands::send(call, observations) {
        return step(action, text, Some(command));
    }
    let params: Vec<String> = call.params.iter().map(Value::to_string).collect();
    let text = format!(
        "{text}. The RPC call is {}({}). No command is shown, because a URL is not known, or a URL \
         or header may be secret",
        call.method,
        params.join(", ")
    );
    manual_step(action, &text)
}
