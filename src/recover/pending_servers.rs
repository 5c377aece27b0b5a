//! Finds the servers to which a recovery plan has not been applied yet.

use std::path::Path;

use super::applied_state::{AppliedState, applied_state};
use super::apply::ApplyOutcome;
use super::plan_file::PlanFile;
use crate::state::{CheckLevel, Node, ServerDirs, StateDir};

/// Returns the ids of the plan's servers in `directory` that `applied` did not select, and that
/// still have their old state. A server whose state is unreadable is omitted.
pub(crate) fn unrecovered_servers(
    plan: &PlanFile,
    applied: &ApplyOutcome,
    directory: &Path,
) -> Vec<String> {
    let Ok(servers) = ServerDirs::find(directory) else {
        return Vec::new();
    };

    let mut unrecovered = Vec::new();
    for dir in servers.dirs() {
        let is_in_plan = plan.servers.iter().any(|server| server.id == dir.id());
        let was_selected = applied.servers.iter().any(|(id, _)| id == dir.id());
        if !is_in_plan || was_selected {
            continue;
        }
        if let Ok(node) = Node::load(dir, CheckLevel::Content)
            && let Ok(AppliedState::Other(_)) = applied_state(plan, &node)
        {
            unrecovered.push(node.id);
        }
    }
    unrecovered
}

/// Returns whether the log of the server in `directory` is readable and has a block, so that a new
/// plan could use it.
pub(crate) fn has_readable_block(directory: &Path) -> bool {
    Node::load(&StateDir::new(directory), CheckLevel::Content)
        .is_ok_and(|node| node.known_log().is_some() && node.head.is_some())
}
