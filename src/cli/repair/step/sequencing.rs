//! Steps that bring the execution clients and the unsafe head together, so that sequencing starts.

use std::path::Path;

use super::{RepairStep, Starts};
use crate::cli::render::actions::ActionId;
use crate::cli::render::text::shell_quote_path;

/// Starts sequencing on a cluster that has no unsafe head.
pub(crate) fn begin_sequencing() -> RepairStep {
    let text = "If another sequencer is producing blocks for this chain, move sequencing to this \
                cluster with `handover`. If the chain is halted, start the sequencer manually, as \
                `explain 'no unsafe head'` describes.";
    RepairStep::new(ActionId::BeginSequencing, Starts::NoServer, text)
}

/// Starts sequencing on state without an unsafe head that no server has used yet.
pub(crate) fn begin_sequencing_on_unused_state() -> RepairStep {
    let text = "If another sequencer is producing blocks for this chain, move sequencing to this \
                cluster with `handover`. If the chain is halted, run `generate` again with \
                --execution-rpc URL --force.";
    RepairStep::new(ActionId::BeginSequencing, Starts::NoServer, text)
}

pub(crate) fn wait_for_clients(head: u64) -> RepairStep {
    let text = format!(
        "The Raft log does not have the blocks that the execution clients lack. Let them sync to \
         block {head} or its parent from a peer or a replica. If none has the blocks, run `replay` \
         on each host, which also reads the blocks that its watcher has saved."
    );
    RepairStep::new(ActionId::WaitForExecutionClients, Starts::NoServer, text)
}

/// Waits for clients that `replay` cannot help, because the log has an unknown format.
pub(crate) fn wait_for_clients_to_sync() -> RepairStep {
    let text = "Let the execution clients sync from a peer or a replica. Leave the Raft state \
                unchanged.";
    RepairStep::new(ActionId::WaitForExecutionClients, Starts::NoServer, text)
}

/// Sends the blocks that each op-node lacks, out of the log in `state_dir`.
pub(crate) fn replay_blocks(state_dir: &Path) -> RepairStep {
    let text = "Replay the missing blocks to each server. Replace OP-NODE and CLIENT with the RPC \
                URLs of its op-node and its execution client.";
    let command = format!(
        "op-conductor-init replay --yes {} --node-rpc OP-NODE --execution-rpc CLIENT",
        shell_quote_path(state_dir)
    );
    RepairStep::new(ActionId::ReplayBlocks, Starts::NoServer, text).command(command)
}

/// Leaves the execution clients as they are, because the unsafe head must follow them.
pub(crate) fn leave_clients_unchanged() -> RepairStep {
    let text = "Do not change the execution clients or wait for them. If the servers are running, \
                `explain 'unsafe head mismatch'` describes a fix without a restart. Otherwise, \
                continue with the next step. If `recover plan` refuses because the clients are \
                ahead, and its inputs are the servers' own disks, allow RECOVER-001 and \
                RECOVER-002.";
    RepairStep::new(
        ActionId::LeaveExecutionClientsUnchanged,
        Starts::NoServer,
        text,
    )
}
