//! Plans the completion of a recovery whose plan has not been applied to every server.

use super::recovery_dry_run::find_flags_by_dry_run;
use crate::cli::repair::step::{self, BeforeApply, MoveReason};
use crate::cli::repair::{RepairContext, RepairPlan, condition, situation};
use crate::recover::may_have_later_block;
use crate::report::Severity;
use crate::state::Node;

/// Plans the rest of a recovery that was applied to the `recovered` servers but not the `others`.
///
/// If the same plan is refused, a new one must replace it. Finding its flags reads all state again.
pub(super) fn plan_finish_recovery(
    recovered: &[String],
    others: &[String],
    context: &RepairContext<'_>,
) -> RepairPlan {
    let apply = step::apply_same_plan(context.writable_state_dir().as_deref(), others);
    let replace = step::replace_plan(&context.recovery_inputs(), &find_flags_by_dry_run(context));
    RepairPlan::new(
        situation::partial_recovery(recovered, others),
        vec![apply, replace.only_if(condition::plan_refused())],
    )
}

/// Plans to apply the plan given to `--expect` to the `pending` servers, and to retire the servers
/// that the plan has `excluded`.
pub(super) fn plan_expected_recovery(
    pending: &[String],
    excluded: &[String],
    context: &RepairContext<'_>,
) -> RepairPlan {
    let mut steps = Vec::new();
    for id in pending {
        let before = if context
            .node(id)
            .is_some_and(|node| can_be_moved_aside(node, context))
        {
            BeforeApply::MoveDirectoryAside
        } else {
            BeforeApply::KeepDirectory
        };
        steps.push(step::apply_expected_plan(
            context.invocation.command.expected_file,
            context.writable_state_dir().as_deref(),
            &context.server_dir(id),
            before,
        ));
    }
    if !pending.is_empty() {
        steps.push(step::replace_plan_if_refused());
    }
    for id in excluded {
        steps.push(step::move_aside(
            &context.server_dir(id),
            MoveReason::NotInPlan,
        ));
    }

    let situation = if pending.is_empty() {
        situation::not_in_plan(excluded)
    } else {
        situation::plan_not_applied(pending)
    };
    RepairPlan::new(situation, steps)
}

/// Returns whether the directory would make `recover apply` refuse, although it has no later block.
fn can_be_moved_aside(node: &Node, context: &RepairContext<'_>) -> bool {
    let recovered = context
        .report
        .nodes
        .iter()
        .filter(|other| other.is_recovered());
    cannot_be_plan_input(node) && !may_have_later_block(node, recovered)
}

/// Returns whether the plan must have been made from another directory than this one, because this
/// one has errors or already holds recovered state.
fn cannot_be_plan_input(node: &Node) -> bool {
    node.is_recovered()
        || node
            .findings
            .iter()
            .any(|finding| finding.severity == Severity::Error)
}
