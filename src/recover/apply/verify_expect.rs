//! Compares servers with a recovery plan, and produces the findings of `verify --expect PLAN`.

use super::applied_state::{AppliedState, applied_state};
use crate::recover::error::{Difference, Error};
use crate::recover::plan_file::PlanFile;
use crate::report::{Finding, FindingId};
use crate::state::Node;

/// Compares each server's state with a plan. A server that has exactly the planned state gets no
/// finding.
///
/// - RECOVER-009: the server has other state.
/// - RECOVER-010: the server has been used since the plan was applied.
/// - RECOVER-011: the server is not in the plan.
/// - RECOVER-014: the server has advanced without the plan.
pub fn compare_with_plan(plan: &PlanFile, nodes: &[Node]) -> Result<Vec<Finding>, Error> {
    let mut findings = Vec::new();
    for node in nodes {
        let finding = match applied_state(plan, node)? {
            AppliedState::Planned => continue,
            AppliedState::UsedSincePlan => Finding::note(
                FindingId::StateUsedSincePlan,
                "the server has been used, and its state is consistent with the plan. The planned \
                 head cannot be checked after Raft has compacted the block that follows it",
            ),
            // Only the directory's name is wrong, which NODE-002 reports.
            AppliedState::Other(Difference::Server { .. })
                if matches_any_planned_server(plan, node)? =>
            {
                continue;
            }
            AppliedState::Other(_) if has_advanced_without_plan(plan, node) => {
                advanced_finding(plan, node)
            }
            AppliedState::Other(difference) => difference_finding(&difference),
        };
        findings.push(finding.in_node(&node.id));
    }
    Ok(findings)
}

/// Returns whether the server's log is newer than the source's log, and than its own log when the
/// plan was created.
fn has_advanced_without_plan(plan: &PlanFile, node: &Node) -> bool {
    let source = &plan.source_server;
    let newest_known = plan
        .inputs
        .iter()
        .filter(|input| input.facts.id == node.id)
        .filter_map(|input| input.facts.last)
        .fold(source.log_id(), Ord::max);
    let last = node.last_log_id();
    let has_advanced = last > newest_known;
    // State that has reached the plan's term may descend from the plan, with a part of it missing.
    let may_descend_from_plan = last.term >= plan.term;
    has_advanced && !may_descend_from_plan
}

/// Returns whether the state would match the plan if its directory had the name of one of the
/// planned servers.
fn matches_any_planned_server(plan: &PlanFile, node: &Node) -> Result<bool, Error> {
    for server in &plan.servers {
        let renamed = Node {
            id: server.id.clone(),
            ..node.clone()
        };
        if !matches!(applied_state(plan, &renamed)?, AppliedState::Other(_)) {
            return Ok(true);
        }
    }
    Ok(false)
}

fn advanced_finding(plan: &PlanFile, node: &Node) -> Finding {
    let source = &plan.source_server;
    let (index, term) = node.last();
    let message = format!(
        "the log has advanced to index {index} in term {term}, but the plan was created from a \
         log that ends at index {} in term {}",
        source.index, source.term
    );
    Finding::error(FindingId::ClusterAdvancedAfterPlan, message).hint(
        "do not apply the plan, because that would discard newer blocks. If the recovered cluster \
         is already running, keep this server stopped, and follow `explain \
         runbooks/replace-server`",
    )
}

fn difference_finding(difference: &Difference) -> Finding {
    let message = difference.to_string();
    match difference {
        Difference::Unproven => Finding::error(FindingId::ClusterAdvancedAfterPlan, message).hint(
            "do not apply the plan, because that would discard newer blocks; run `verify` without \
             --expect",
        ),
        Difference::Server { .. } => Finding::error(FindingId::ServerNotInPlan, message)
            .hint("do not start this server, because it is not a member of the recovered cluster"),
        Difference::NoSnapshot { .. }
        | Difference::Snapshot { .. }
        | Difference::Term { .. }
        | Difference::Log { .. }
        | Difference::OtherPlan
        | Difference::Unreadable => Finding::error(FindingId::PlanNotApplied, message).hint(
            "stop the server and apply the plan to it. If its state has changed since the plan \
             was created, create a new plan",
        ),
    }
}
