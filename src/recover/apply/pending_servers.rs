//! Finds the servers to which a recovery plan has not been applied yet.

use std::path::Path;

use super::ApplyOutcome;
use super::applied_state::{AppliedState, applied_state};
use crate::raft::LOG_FILE;
use crate::recover::plan_file::PlanFile;
use crate::state::block_scan::scan_blocks;
use crate::state::{CheckLevel, Node, ServerDirs};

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

/// Returns whether `node` may hold a block above the head of the `recovered` servers. Its log is
/// searched byte by byte, because it may be corrupt.
pub(crate) fn may_have_later_block<'a>(
    node: &Node,
    recovered: impl Iterator<Item = &'a Node>,
) -> bool {
    let planned_number = recovered
        .filter_map(|server| Some(server.head?.head.number))
        .max();
    scan_blocks(&node.path.join(LOG_FILE))
        .into_iter()
        .chain(node.head.map(|stored| stored.head))
        .any(|block| Some(block.number) > planned_number)
}
