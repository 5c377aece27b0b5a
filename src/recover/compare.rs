//! Whether servers have the planned state, or have run since.

use super::error::{Difference, Error};
use super::file::{PlanFile, PlannedBase};
use crate::plan::{NodePlan, Plan, Snapshot};
use crate::raft::{Index, Log};
use crate::report::{Finding, FindingId};
use crate::state::Node;
use crate::state::entries::Entries;

/// State of a server compared with a plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AppliedState {
    /// It has exactly the planned state.
    Planned,
    /// It started from the planned state, or was brought to it by the leader, and has run since.
    GoneOn,
    /// It has other state.
    Other(Difference),
}

/// Compares each server's state with a plan: RECOVER-009 for other state, RECOVER-010 for state that has run since,
/// RECOVER-011 for a server that the plan doesn't have, and RECOVER-014 for one that went on without it.
pub fn compare(plan: &PlanFile, nodes: &[Node]) -> Result<Vec<Finding>, Error> {
    let mut found = Vec::new();
    for node in nodes {
        let finding = match applied_state(plan, node)? {
            AppliedState::Planned => continue,
            AppliedState::GoneOn => {
                Finding::note(FindingId::StateUsedSincePlan, "it started from the planned state and has run since")
            }
            // The directory's name alone is wrong, which NODE-002 reports.
            AppliedState::Other(Difference::Server { .. }) if is_of_another_name(plan, node)? => continue,
            AppliedState::Other(_) if is_newer(plan, node) => {
                let ((index, term), PlannedBase { index: end, term: end_term, .. }) = (node.last(), &plan.base);
                let message = format!(
                    "it has entry {index} of term {term}, and the plan was made from a log that ends with entry {end} of term {end_term}: it went on after that"
                );
                Finding::error(FindingId::ClusterAdvancedAfterPlan, message)
                    .hint("don't apply the plan any more: what was confirmed since would be lost")
            }
            AppliedState::Other(difference @ Difference::Server { .. }) => {
                Finding::error(FindingId::ServerNotInPlan, difference.to_string())
                    .hint("don't start it on this directory: the recovered cluster doesn't know it")
            }
            AppliedState::Other(difference) => Finding::error(FindingId::PlanNotApplied, difference.to_string()).hint(
                "stop the server and apply the plan to it; if it ran again after it was planned, make a new plan",
            ),
        };
        found.push(finding.in_node(&node.id));
    }
    Ok(found)
}

/// Whether a server has entries that the plan wasn't made from, though it may have seen the server.
fn is_newer(plan: &PlanFile, node: &Node) -> bool {
    let of_it = plan.inputs.iter().filter(|input| input.facts.id == node.id).filter_map(|input| input.facts.last);
    let seen = of_it.map(|last| (last.term, last.index)).chain([(plan.base.term, plan.base.index)]).max();
    let (index, term) = node.last();
    // Of what went on from the plan, a part can be missing.
    Some((term, index)) > seen && term < plan.term
}

/// Whether it is the state of a server of the plan, in a directory with another name.
fn is_of_another_name(plan: &PlanFile, node: &Node) -> Result<bool, Error> {
    for server in &plan.servers {
        let node = Node { id: server.id.clone(), ..node.clone() };
        if !matches!(applied_state(plan, &node)?, AppliedState::Other(_)) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Compares one server's state with a plan.
pub fn applied_state(plan: &PlanFile, node: &Node) -> Result<AppliedState, Error> {
    let (spec, head) = (plan.cluster()?, plan.head.bytes()?);
    let made = Plan::recovered(&spec, plan.index, &head)?;
    let Some(planned) = made.nodes().find(|planned| planned.server.id == node.id) else {
        return Ok(AppliedState::Other(Difference::Server { id: node.id.clone() }));
    };
    let snapshot = made.snapshot().expect("a recovery plan has a snapshot");
    if let Some(difference) = other_snapshot(&snapshot, node) {
        return Ok(AppliedState::Other(difference));
    }
    if node.stable == planned.stable_state() && has_exactly(&planned, node)? {
        return Ok(AppliedState::Planned);
    }
    if node.stable.term() < made.final_term() {
        let (expected, found) = (made.final_term(), node.stable.term());
        return Ok(AppliedState::Other(Difference::Term { expected, found }));
    }
    Ok(other_log(&made, &planned, node)?.map_or(AppliedState::GoneOn, AppliedState::Other))
}

/// The difference if the newest snapshot is neither the planned one nor a later one.
fn other_snapshot(planned: &Snapshot<'_>, node: &Node) -> Option<Difference> {
    let meta = &planned.meta;
    let expected = meta.id.clone();
    let Some(newest) = node.snapshots.listed.first() else { return Some(Difference::NoSnapshot { expected }) };
    // A leader sends its snapshot under another name.
    let is_same = (newest.index, newest.term, &newest.crc) == (meta.index, meta.term, &meta.crc)
        && newest.configuration == meta.configuration;
    // Old state that went on elsewhere has higher numbers too, but members from before the plan.
    let has_new_members = newest.configuration_index >= meta.configuration_index;
    let is_later = newest.index > meta.index && newest.term >= meta.term && has_new_members;
    (!is_same && !is_later).then(|| Difference::Snapshot { expected, found: newest.id.clone() })
}

fn has_exactly(planned: &NodePlan<'_>, node: &Node) -> Result<bool, Error> {
    if node.log.count != planned.entries.len() as u64 {
        return Ok(false);
    }
    let mut entries = Entries::open(&node.path, Index(0))?;
    for expected in &planned.entries {
        if entries.next_log()?.as_ref() != Some(expected) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The difference if a log is not one that went on from the plan's first entry.
fn other_log(plan: &Plan<'_>, planned: &NodePlan<'_>, node: &Node) -> Result<Option<Difference>, Error> {
    let Some(first) = planned.entries.first() else { return Ok(None) };
    let base = first.index.0.saturating_sub(1);
    let is_cut = node.snapshots.listed.first().is_some_and(|newest| newest.index.0 > base);
    // Without AppendedAt: raft doesn't compare it either.
    let is_first = |log: Log<'_>| (log.term, log.kind, &log.data) == (first.term, first.kind, &first.data);
    let found = match node.log.count {
        0 => None,
        _ => Entries::open(&node.path, first.index)?.next_log()?.filter(|log| log.index == first.index).map(is_first),
    };
    // A member that was empty, or behind, has the snapshot from its leader, and perhaps nothing after it yet.
    let went_on = found.unwrap_or(is_cut || node.log.last.is_none_or(|(last, _)| last.0 <= base));
    Ok((!went_on).then(|| Difference::Log { index: first.index, term: plan.spec().initial_term() }))
}
