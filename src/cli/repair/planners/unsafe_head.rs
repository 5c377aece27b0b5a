//! Plans repairs for an unsafe head on which no leader would sequence.

use super::recovery::recover_healthy_servers;
use crate::cli::repair::step::{self, RepairStep, StopReason, only_if};
use crate::cli::repair::{RepairContext, RepairPlan, condition, situation};
use crate::verify::{RecoveryHead, blocks_for_clients};

/// Plans a recovery that gives a cluster without an unsafe head that of an execution client.
pub(super) fn plan_missing_head(unchecked: &[String], context: &RepairContext<'_>) -> RepairPlan {
    RepairPlan::new(
        situation::no_unsafe_head(),
        recover_with_client_head(unchecked, context),
    )
}

/// Plans a recovery for execution clients that will never return to block `head`.
pub(super) fn plan_abandoned_head(
    head: u64,
    unchecked: &[String],
    context: &RepairContext<'_>,
) -> RepairPlan {
    let mut steps = vec![step::leave_clients_unchanged()];
    steps.extend(recover_with_client_head(unchecked, context));
    RepairPlan::new(situation::chain_moved_without_raft(head), steps)
}

/// Plans to bring lagging execution clients to block `head`, with a recovery as the alternative.
pub(super) fn plan_lagging_clients(
    head: u64,
    unchecked: &[String],
    context: &RepairContext<'_>,
) -> RepairPlan {
    let first_missing_block =
        blocks_for_clients(context.report).map(|(_, first_block)| first_block);
    // If the log has the missing blocks, the clients are known to be on the same chain.
    let recovery_condition = if first_missing_block.is_some() {
        condition::rollback_wanted()
    } else {
        condition::clients_on_other_fork()
    };

    let mut steps = vec![catch_up_clients(head, context)];
    steps.extend(only_if(
        &recovery_condition,
        recover_healthy_servers(
            StopReason::ChangeUnsafeHead,
            RecoveryHead::LaggingClient,
            unchecked,
            context,
        ),
    ));
    RepairPlan::new(
        situation::client_is_behind(head, first_missing_block),
        steps,
    )
}

/// Plans to wait for execution clients that are behind the last readable block of the log.
pub(super) fn plan_clients_behind_unknown_head() -> RepairPlan {
    RepairPlan::new(
        situation::client_is_behind_unknown_head(),
        vec![step::wait_for_clients_to_sync()],
    )
}

/// Returns the step that brings lagging execution clients to block `head`: a replay if a log has
/// the missing blocks, and otherwise a wait.
pub(super) fn catch_up_clients(head: u64, context: &RepairContext<'_>) -> RepairStep {
    let Some((node, _)) = blocks_for_clients(context.report) else {
        return step::wait_for_clients(head);
    };
    step::replay_blocks(&context.server_dir(&node.id).path).only_if(condition::no_other_sequencer())
}

/// Returns the steps of a recovery that takes its unsafe head from an execution client.
fn recover_with_client_head(unchecked: &[String], context: &RepairContext<'_>) -> Vec<RepairStep> {
    recover_healthy_servers(
        StopReason::ChangeUnsafeHead,
        RecoveryHead::ExecutionClient,
        unchecked,
        context,
    )
}
