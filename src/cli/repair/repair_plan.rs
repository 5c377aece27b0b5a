//! The result of this module: a situation, and the steps that resolve it.

use super::situation::Situation;
use super::step::RepairStep;
use crate::cli::render::actions::RenderedPlan;

/// The state of a cluster, and the steps that an operator should take.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RepairPlan {
    pub(super) situation: Situation,

    /// The steps, in the order in which they must be taken.
    pub(super) steps: Vec<RepairStep>,
}

impl RepairPlan {
    pub(super) fn new(situation: Situation, steps: Vec<RepairStep>) -> RepairPlan {
        RepairPlan { situation, steps }
    }

    /// Converts the plan to the form that `verify` prints.
    pub(crate) fn render(self) -> RenderedPlan {
        RenderedPlan {
            situation: self.situation.into_text(),
            steps: self.steps.into_iter().map(RepairStep::render).collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cli::render::verbosity::Verbosity;
    use crate::cli::repair::step::{self, LeaderRpc, VerifyCommand, only_if};
    use crate::cli::repair::{condition, situation};
    use crate::verify::Cause;

    /// Renders a plan in which each step is conditional on the loss of each of `lost_servers`.
    fn render_if_lost(lost_servers: &[&str], mut steps: Vec<RepairStep>) -> RenderedPlan {
        for id in lost_servers.iter().rev() {
            steps = only_if(&condition::servers_lost(&[(*id).to_owned()]), steps);
        }
        RepairPlan::new(situation::no_errors(), steps).render()
    }

    fn verify_again() -> RepairStep {
        step::verify_again(&VerifyCommand::default())
    }

    #[test]
    fn step_under_two_conditions_keeps_its_command() {
        let plan = render_if_lost(&["a", "b"], vec![verify_again()]);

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
        let cause = Cause::IncompleteCopy {
            servers: vec!["a".to_owned()],
        };
        let steps = vec![step::rule_out_cause(&cause), verify_again(), verify_again()];
        let text = render_if_lost(&["c"], steps).to_text(Verbosity::Normal);

        assert!(text.contains("1. If the files"), "{text}");
        assert!(!text.contains("op-conductor-init verify"), "{text}");
        assert_eq!(text.matches("--verbose").count(), 1, "{text}");
    }

    /// A script that ignores conditions must find nothing to run, or it could harm a healthy
    /// cluster.
    #[test]
    fn conditional_command_appears_only_with_its_condition() {
        let remove = step::remove_server("c", &LeaderRpc::Known("a:8547".to_owned()));
        let plan = render_if_lost(&["c"], vec![verify_again(), remove]);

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
        assert_eq!(steps[1]["text"], "Only if c is lost: Remove member c.");

        let text = plan.to_text(Verbosity::Verbose);
        assert_eq!(text.matches("c is lost").count(), 1, "{text}");
        assert!(
            text.find("c is lost") < text.find("op-conductor-init verify"),
            "{text}"
        );
    }
}
