//! Finds the servers to which a recovery plan has not been applied yet.

use std::path::{Path, PathBuf};

use super::applied_state::{AppliedState, applied_state};
use super::apply::ApplyOutcome;
use super::plan_file::PlanFile;
use crate::cluster::find_member_id;
use crate::durable::{Presence, presence};
use crate::state::{CheckLevel, Node, ServerDirs, StateDir, is_server};

/// Returns the server directories in `directory` that applying the plan would write. With `only`,
/// just that server is considered.
pub(crate) fn pending_directories(
    plan: &PlanFile,
    directory: &Path,
    only: Option<&str>,
) -> Vec<PathBuf> {
    let mut ids = plan.ids();
    if let Some(only) = only {
        let id = find_member_id(only, ids.iter().map(String::as_str)).unwrap_or(only);
        ids = vec![id.to_owned()];
    }
    ids.iter()
        .map(|id| (id, server_directory(directory, id)))
        .filter(|(id, dir)| !is_plan_applied(plan, id, dir))
        .map(|(_, dir)| dir)
        .collect()
}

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

/// Returns whether the log of the server in `directory` is readable, so that a new plan could use
/// it.
pub(crate) fn has_readable_log(directory: &Path) -> bool {
    Node::load(&StateDir::new(directory), CheckLevel::Content)
        .is_ok_and(|node| node.known_log().is_some())
}

/// Returns the directory of the server `id`, which is either `directory` itself or a subdirectory.
fn server_directory(directory: &Path, id: &str) -> PathBuf {
    let subdirectory = directory.join(id);
    let is_named_after_server =
        directory.ends_with(id) && matches!(presence(&subdirectory), Ok(Presence::Absent));
    if is_named_after_server || matches!(is_server(directory), Ok(true)) {
        directory.to_owned()
    } else {
        subdirectory
    }
}

/// Returns whether the server in `directory` has the planned state, or was started from it.
fn is_plan_applied(plan: &PlanFile, id: &str, directory: &Path) -> bool {
    let Ok(mut node) = Node::load(&StateDir::new(directory), CheckLevel::Content) else {
        return false;
    };
    node.id = id.to_owned();
    matches!(
        applied_state(plan, &node),
        Ok(AppliedState::Planned | AppliedState::GoneOn)
    )
}
