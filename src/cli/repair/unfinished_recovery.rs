//! Plans the completion of a recovery whose plan has not been applied to every server.

use std::path::Path;

use super::recovery_dry_run::find_flags_by_dry_run;
use super::{
    Condition, MoveReason, RecoveryAction, RepairContext, RepairPlan, RepairStep, Situation,
    directory_steps,
};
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
    let apply = RecoveryAction::ApplySamePlan {
        state_dir: context.writable_state_dir(),
        servers: others.to_vec(),
    };

    let replace = RecoveryAction::ReplacePlan {
        inputs: context.recovery_inputs(),
        flags: find_flags_by_dry_run(context),
    };

    RepairPlan::new(
        Situation::PartialRecovery {
            recovered: recovered.to_vec(),
            others: others.to_vec(),
        },
        vec![
            RepairStep::new(apply),
            RepairStep::new(replace).only_if(Condition::PlanRefused),
        ],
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
        steps.push(RepairStep::new(RecoveryAction::ApplyExpectedPlan {
            plan_file: context.invocation.expected_file.map(Path::to_owned),
            state_dir: context.writable_state_dir(),
            dir: context.server_dir(id),
            must_move_aside: context.node(id).is_some_and(cannot_be_plan_input),
        }));
    }
    if !pending.is_empty() {
        steps.push(RepairStep::new(RecoveryAction::ReplacePlanIfRefused));
    }
    for id in excluded {
        steps.push(directory_steps::move_aside(
            &context.server_dir(id),
            MoveReason::NotInPlan,
        ));
    }

    let situation = if pending.is_empty() {
        Situation::NotInPlan {
            servers: excluded.to_vec(),
        }
    } else {
        Situation::PlanNotApplied {
            servers: pending.to_vec(),
        }
    };
    RepairPlan::new(situation, steps)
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
