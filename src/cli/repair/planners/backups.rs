//! Keeps the steps of a repair away from the files of a backup.

use crate::cli::repair::{RepairPlan, situation, step};

/// Replaces each branch of `plan` that would change the checked directories with a check of the
/// servers themselves. The rest of such a branch goes too, because it relies on that change.
pub(super) fn without_changes(mut plan: RepairPlan) -> RepairPlan {
    while let Some(change) = plan
        .steps
        .iter()
        .find(|step| step.changes_checked_files())
        .cloned()
    {
        let earlier_count = plan
            .steps
            .iter()
            .take_while(|step| !step.is_in_branch_of(&change))
            .count();
        plan.steps.retain(|step| !step.is_in_branch_of(&change));
        plan.steps.insert(
            earlier_count,
            step::verify_own_directories().in_branch_of(&change),
        );
        if change.is_unconditional() {
            plan.situation = situation::backup_shows_problem();
        }
    }
    plan
}
