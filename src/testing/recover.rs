//! The internals of [`crate::recover`] that tests read.

use crate::recover::{self, Error, Input, PlanFile, PlanOutcome};
use crate::state::StateDir;

/// The ids of the safety checks that refuse a plan unless they are overridden.
pub const SAFETY_CHECKS: &[&str] = recover::SAFETY_CHECKS;

/// Reads one server's directory, without comparing it with other inputs.
pub fn read_input(dir: &StateDir) -> Result<Input, Error> {
    Input::read(dir)
}

/// Returns the id of the server whose state `input` is.
pub fn server_id(input: &Input) -> &str {
    &input.facts.id
}

/// Returns the ids of the findings that show `input` to be corrupt.
pub fn corruption_ids(input: &Input) -> Vec<&str> {
    let corruption = &input.facts.corruption;
    corruption.iter().map(|found| found.id.as_str()).collect()
}

/// Returns whether there is evidence that the server once had newer state than `input`.
pub fn is_rolled_back(input: &Input) -> bool {
    input.facts.is_rolled_back()
}

/// Returns the plan, even if a safety check refuses it.
pub fn unchecked_file(outcome: PlanOutcome) -> PlanFile {
    outcome.file
}

/// Returns whether `plan` guarantees that no committed entry is lost, if its inputs are the servers'
/// own disks.
pub fn is_covered(plan: &PlanFile) -> bool {
    plan.coverage.covered_by_inputs
}

/// Returns the text with which `plan` describes what can be lost.
pub fn coverage_summary(plan: &PlanFile) -> &str {
    &plan.coverage.summary
}
