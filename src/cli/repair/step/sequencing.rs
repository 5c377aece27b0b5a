//! The wording and commands of the actions on sequencers and execution clients.

use super::Instruction;
use crate::cli::render::shell::replay_blocks_command;
use crate::cli::render::text::shell_quote_path;
use crate::cli::repair::SequencingAction;

/// Renders an action on the sequencers or their execution clients.
pub(super) fn render(action: &SequencingAction) -> Instruction {
    match action {
        SequencingAction::BeginSequencing => Instruction::new(
            "If another sequencer is producing blocks for this chain, move sequencing to this \
             cluster with `handover`. If the chain is halted, start the sequencer manually, as \
             `explain 'no unsafe head'` describes.",
        ),
        SequencingAction::WaitForClients { head } => Instruction::new(format!(
            "Wait until the execution clients are at block {head} or its parent. If they do not \
             get there, see `explain 'unsafe head mismatch'`."
        )),
        SequencingAction::ReplayBlocks {
            state_dir,
            first_block,
        } => Instruction::with_command(
            "On each host, replay the missing blocks. Replace OP-NODE with the RPC address of the \
             local op-node.",
            replay_blocks_command(&shell_quote_path(state_dir), *first_block, "OP-NODE"),
        ),
        SequencingAction::KeepClients => Instruction::new(
            "Do not change the execution clients or wait for them. If the servers are running, \
             `explain 'unsafe head mismatch'` describes a fix without a restart. Otherwise, \
             continue with the next step.",
        ),
    }
}
