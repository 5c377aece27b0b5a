//! Plans to put back newer state that a command has replaced.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use crate::cli::repair::step::{self, RepairStep, ServerDir, only_if};
use crate::cli::repair::{RepairContext, RepairPlan, condition};
use crate::durable::parent;
use crate::report::Severity;
use crate::state::ReplacedState;
use crate::verify::has_lost_log;

/// An undo point with newer blocks, and the servers that lack them.
type UndoPoint = (PathBuf, Vec<ServerDir>);

/// Returns `plan`, preceded by the steps that put back replaced state that has newer blocks.
///
/// If the report has errors, the steps of `plan` apply only if the state was replaced on purpose,
/// because they could discard the state that `undo` has put back.
pub(super) fn offer_undo(plan: RepairPlan, context: &RepairContext<'_>) -> RepairPlan {
    let mut undo = undo_steps(context);
    if undo.is_empty() {
        return plan;
    }
    undo.push(context.verify_again());
    let mut steps = only_if(&condition::replaced_by_mistake(), undo);
    if context.report.counts().errors == 0 {
        steps.extend(plan.steps);
        return RepairPlan::new(plan.situation, steps);
    }
    steps.extend(only_if(&condition::replaced_on_purpose(), plan.steps));
    RepairPlan::new(plan.situation.unless_replaced_by_mistake(), steps)
}

fn undo_steps(context: &RepairContext<'_>) -> Vec<RepairStep> {
    let mut points_by_dir: BTreeMap<PathBuf, Vec<UndoPoint>> = BTreeMap::new();
    for (point, servers) in context.newer_replaced_state() {
        // Corruption or a lost log hides a server's blocks, so that even an old undo point seems to be
        // newer.
        if servers.iter().any(|server| is_intact(&server.id, context)) {
            let dir = parent(&point).to_owned();
            points_by_dir.entry(dir).or_default().push((point, servers));
        }
    }

    points_by_dir
        .iter()
        .flat_map(|(dir, points)| undo_in(dir, points))
        .collect()
}

fn is_intact(id: &str, context: &RepairContext<'_>) -> bool {
    context.node(id).is_some_and(|node| {
        let mut findings = node.findings.iter();
        !has_lost_log(node) && findings.all(|finding| finding.severity != Severity::Error)
    })
}

/// Returns the steps that undo the `points` of `dir`, or the step that lets the operator choose.
///
/// The operator must choose if a server's state was replaced again after one of the `points`. The blocks
/// in the earlier point may have been discarded on purpose, or the later point may be of another chain.
fn undo_in(dir: &Path, points: &[UndoPoint]) -> Vec<RepairStep> {
    if points.iter().all(is_latest_replacement) {
        return points
            .iter()
            .map(|(point, servers)| step::restore_replaced_state(servers, point))
            .collect();
    }
    let servers = points.iter().flat_map(|(_, servers)| servers);
    let mut ids: Vec<String> = servers.map(|server| server.id.clone()).collect();
    ids.sort();
    ids.dedup();
    vec![step::choose_undo_point(&ids, dir)]
}

fn is_latest_replacement((point, servers): &UndoPoint) -> bool {
    servers
        .iter()
        .all(|server| ReplacedState::find(&server.path, &server.id).is_latest(point))
}
