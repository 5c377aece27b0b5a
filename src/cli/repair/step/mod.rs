//! Renders the typed actions of a repair as sentences and shell commands.
//!
//! Each group of actions has a file with its wording and its commands. A value that only the
//! operator knows appears in a command as an upper-case placeholder, such as `URL`.

pub(super) mod arguments;
mod condition;
pub(super) mod directory;
mod host;
mod ids;
mod inspection;
mod membership;
mod process;
mod recovery;
mod sequencing;
mod situation;

pub(crate) use arguments::VerifyCommand;
pub(crate) use process::origin_name;

use super::{Condition, Inspection, RepairAction, RepairPlan, RepairStep};
use crate::cli::render::actions::{
    Instruction, RenderedPlan, RenderedStep, RpcCall, condition_prefix,
};

/// Renders a plan. Steps that run `verify` again are based on `verify_command`.
pub(crate) fn render_plan(plan: &RepairPlan, verify_command: &VerifyCommand<'_>) -> RenderedPlan {
    let mut situation = situation::describe(&plan.situation);
    if plan.is_volume_full {
        situation.insert_str(0, "The volume is full. ");
    }
    let steps = plan
        .steps
        .iter()
        .map(|step| render_step(step, verify_command))
        .collect();
    RenderedPlan { situation, steps }
}

/// Renders one step with its conditions.
fn render_step(step: &RepairStep, verify_command: &VerifyCommand<'_>) -> RenderedStep {
    let instruction = render_action(&step.action, verify_command)
        .with_started_servers(step.action.started_servers());
    let mut rendered = RenderedStep::new(ids::action_id(&step.action), instruction);
    rendered.is_optional = step.is_optional;
    // A harmless cause makes the whole repair unnecessary, so its check is always printed.
    if !matches!(
        step.action,
        RepairAction::Inspect(Inspection::RuleOutCause(_))
    ) {
        rendered.fallback_line = fallback_line(&step.conditions);
    }

    for condition in step.conditions.iter().rev() {
        rendered = rendered.with_condition(
            ids::condition_id(condition),
            &condition::describe(condition),
        );
    }
    // In JSON, a step can be read without its neighbours, so each one repeats its condition.
    if let Some(condition) = rendered.condition() {
        rendered.text = condition_prefix(condition) + rendered.text_without_condition();
    }
    rendered
}

/// Returns the line that replaces the steps with these `conditions`, if they belong to a fallback.
/// Branches within the fallback share its line.
fn fallback_line(conditions: &[Condition]) -> Option<String> {
    let mut clauses = Vec::new();
    for condition in conditions {
        clauses.push(condition::describe(condition));
        if let Some(summary) = condition::summarize_fallback(condition) {
            let prefix = condition_prefix(&clauses.join(", and "));
            return Some(format!("{prefix}{summary} (--verbose shows how)."));
        }
    }
    None
}

fn render_action(action: &RepairAction, verify_command: &VerifyCommand<'_>) -> Instruction {
    match action {
        RepairAction::Inspect(action) => inspection::render(action, verify_command),
        RepairAction::Host(action) => host::render(action),
        RepairAction::Process(action) => process::render(action),
        RepairAction::Membership(action) => membership::render(action),
        RepairAction::Recovery(action) => recovery::render(action, verify_command),
        RepairAction::Sequencing(action) => sequencing::render(action),
        RepairAction::Worded { instruction, .. } => instruction.clone(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cli::render::verbosity::Verbosity;
    use crate::cli::repair::{LeaderRpc, MembershipAction, Situation};
    use crate::verify::Cause;

    /// Renders a plan in which each action is conditional on the loss of each of `lost_servers`.
    fn render_if_lost(lost_servers: &[&str], actions: Vec<RepairAction>) -> RenderedPlan {
        let conditions: Vec<Condition> = lost_servers
            .iter()
            .map(|id| Condition::ServersLost {
                servers: vec![(*id).to_owned()],
            })
            .collect();
        let steps = actions
            .into_iter()
            .map(|action| RepairStep {
                action,
                conditions: conditions.clone(),
                is_optional: false,
            })
            .collect();
        let plan = RepairPlan {
            situation: Situation::NoErrors,
            is_volume_full: false,
            steps,
        };
        render_plan(&plan, &VerifyCommand::default())
    }

    #[test]
    fn step_under_two_conditions_keeps_its_command() {
        let plan = render_if_lost(&["a", "b"], vec![Inspection::VerifyAgain.into()]);

        let steps = serde_json::to_value(&plan.steps).unwrap();
        let expected = json!({
            "condition_id": "all_of",
            "all_of": ["servers_lost", "servers_lost"],
            "condition": "a is lost, and b is lost",
            "command": "op-conductor-init verify",
        });
        assert_eq!(steps[0]["only_if"], expected);
    }

    #[test]
    fn check_for_a_harmless_cause_is_printed_although_its_branch_is_not() {
        let cause = Cause::CopiedInPart {
            servers: vec!["a".to_owned()],
        };
        let actions = vec![
            Inspection::RuleOutCause(cause).into(),
            Inspection::VerifyAgain.into(),
            Inspection::VerifyAgain.into(),
        ];
        let text = render_if_lost(&["c"], actions).to_text(Verbosity::Normal);

        assert!(text.contains("1. Check whether"), "{text}");
        assert!(!text.contains("op-conductor-init verify"), "{text}");
        assert_eq!(text.matches("--verbose").count(), 1, "{text}");
    }

    /// A script that ignores conditions must find nothing to run, or it could harm a healthy
    /// cluster.
    #[test]
    fn conditional_command_appears_only_with_its_condition() {
        let remove = MembershipAction::Remove {
            id: "c".to_owned(),
            is_id_placeholder: false,
            leader: LeaderRpc::Known("a:8547".to_owned()),
        };
        let plan = render_if_lost(&["c"], vec![Inspection::VerifyAgain.into(), remove.into()]);

        let steps = serde_json::to_value(&plan.steps).unwrap();
        assert_eq!(steps[0].get("command"), None, "{steps:#}");
        assert_eq!(steps[1].get("rpc"), None, "{steps:#}");
        assert_eq!(
            steps[0]["only_if"],
            json!({
                "condition_id": "servers_lost",
                "condition": "c is lost",
                "command": "op-conductor-init verify",
            })
        );
        assert_eq!(
            steps[1]["text"],
            "Only if c is lost: Remove server c from the cluster."
        );

        let text = plan.to_text(Verbosity::Verbose);
        assert_eq!(text.matches("c is lost").count(), 1, "{text}");
        assert!(
            text.find("c is lost") < text.find("op-conductor-init verify"),
            "{text}"
        );
    }
}
