//! The result of this module: a situation, and the steps that resolve it.

use super::{Condition, RepairAction, Situation};
use crate::cli::render::actions::{ActionId, Instruction};

/// The state of a cluster, and the steps that an operator should take.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RepairPlan {
    pub situation: Situation,
    /// Whether the checked directories are on a full volume, whatever the situation is.
    pub is_volume_full: bool,
    /// The steps, in the order in which they must be taken.
    pub steps: Vec<RepairStep>,
}

impl RepairPlan {
    pub(super) fn new(situation: Situation, steps: Vec<RepairStep>) -> RepairPlan {
        RepairPlan {
            situation,
            is_volume_full: false,
            steps,
        }
    }
}

/// An action, and the circumstances in which to take it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RepairStep {
    pub action: RepairAction,
    /// The conditions that must all be true, from the most general to the most specific.
    pub conditions: Vec<Condition>,
    /// Whether the step is only a precaution, or addresses a failure of which there is no sign.
    pub is_optional: bool,
}

impl RepairStep {
    /// Creates a required step without conditions.
    pub(super) fn new(action: impl Into<RepairAction>) -> RepairStep {
        RepairStep {
            action: action.into(),
            conditions: Vec::new(),
            is_optional: false,
        }
    }

    /// Creates a required step from its wording. `started_servers` are the ids of the servers on
    /// which the step starts op-conductor.
    pub(super) fn worded(
        id: ActionId,
        started_servers: &[String],
        instruction: Instruction,
    ) -> RepairStep {
        RepairStep::new(RepairAction::Worded {
            id,
            started_servers: started_servers.to_vec(),
            instruction,
        })
    }

    pub(super) fn optional(mut self) -> RepairStep {
        self.is_optional = true;
        self
    }

    /// Adds a condition in front of those that the step already has.
    pub(super) fn only_if(mut self, condition: Condition) -> RepairStep {
        self.conditions.insert(0, condition);
        self
    }

    /// Returns whether the step starts server `id` unconditionally.
    pub(super) fn always_starts(&self, id: &str) -> bool {
        self.conditions.is_empty()
            && self
                .action
                .started_servers()
                .iter()
                .any(|started| started == id)
    }
}

/// Adds `condition` to each of the `steps`.
pub(super) fn only_if(condition: &Condition, steps: Vec<RepairStep>) -> Vec<RepairStep> {
    steps
        .into_iter()
        .map(|step| step.only_if(condition.clone()))
        .collect()
}
