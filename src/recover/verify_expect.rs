//! The findings of `verify --expect PLAN`.

use super::applied_state::{AppliedState, applied_state};
use super::error::{Difference, Error};
use super::plan_file::{PlanFile, PlannedBase};
use crate::report::{Finding, FindingId};
use crate::state::Node;

/// Compares each server's state with a plan: RECOVER-009 for other state, RECOVER-010 for state
/// that has run since, RECOVER-011 for a server that the plan doesn't have, and RECOVER-014 for one
/// that went on without it.
pub fn compare(plan: &PlanFile, nodes: &[Node]) -> Result<Vec<Finding>, Error> {
    let mut found = Vec::new();
    for node in nodes {
        let finding = match applied_state(plan, node)? {
            AppliedState::Planned => continue,
            AppliedState::GoneOn => {
                Finding::note(FindingId::StateUsedSincePlan, "the server started from the planned state and has been used since")
            }
            // The directory's name alone is wrong, which NODE-002 reports.
            AppliedState::Other(Difference::Server { .. }) if is_of_another_name(plan, node)? => continue,
            AppliedState::Other(_) if is_newer(plan, node) => {
                let ((index, term), PlannedBase { index: end, term: end_term, .. }) = (node.last(), &plan.base);
                let message = format!(
                    "the log has advanced to index {index} in term {term}, but the plan was created from a log that ends at index {end} in term {end_term}"
                );
                Finding::error(FindingId::ClusterAdvancedAfterPlan, message)
                    .hint("do not apply the plan, because that would discard newer blocks")
            }
            AppliedState::Other(difference @ Difference::Unproven) => {
                Finding::error(FindingId::ClusterAdvancedAfterPlan, difference.to_string()).hint(
                    "do not apply the plan, because that would discard newer blocks; run `verify` without --expect",
                )
            }
            AppliedState::Other(difference @ Difference::Server { .. }) => {
                Finding::error(FindingId::ServerNotInPlan, difference.to_string())
                    .hint("do not start this server, because it is not a member of the recovered cluster")
            }
            AppliedState::Other(difference) => Finding::error(FindingId::PlanNotApplied, difference.to_string()).hint(
                "stop the server and apply the plan to it. If its state has changed since the plan was created, create a new plan",
            ),
        };
        found.push(finding.in_node(&node.id));
    }
    Ok(found)
}

/// Whether a server has entries that the plan wasn't made from, though it may have seen the server.
fn is_newer(plan: &PlanFile, node: &Node) -> bool {
    let of_it = plan
        .inputs
        .iter()
        .filter(|input| input.facts.id == node.id)
        .filter_map(|input| input.facts.last);
    let seen = of_it
        .map(|last| (last.term, last.index))
        .chain([(plan.base.term, plan.base.index)])
        .max();
    let (index, term) = node.last();
    // Of what went on from the plan, a part can be missing.
    Some((term, index)) > seen && term < plan.term
}

/// Whether it is the state of a server of the plan, in a directory with another name.
fn is_of_another_name(plan: &PlanFile, node: &Node) -> Result<bool, Error> {
    for server in &plan.servers {
        let node = Node {
            id: server.id.clone(),
            ..node.clone()
        };
        if !matches!(applied_state(plan, &node)?, AppliedState::Other(_)) {
            return Ok(true);
        }
    }
    Ok(false)
}
