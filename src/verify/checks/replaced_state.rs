//! Checks that a server's state is not older than the state that it replaced.
//!
//! Commands keep the replaced state in a `.replaced-<time>` directory. If that has a newer block, a
//! restore, a recovery or `generate` was forced, or was meant for another server.

use crate::payload::Head;
use crate::report::{Finding, FindingId};
use crate::state::{Node, ReplacedState, ServerDirs, is_behind_replaced_block};
use crate::verify::node_queries::unsafe_head;

/// Reports those of `servers` whose unsafe head is missing, or older than in their replaced state.
pub(crate) fn check(servers: &ServerDirs, nodes: &[Node]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for dir in servers.dirs() {
        if let Some(node) = nodes.iter().find(|node| node.path == dir.path()) {
            let replaced = ReplacedState::find(&node.path, &node.id);
            findings.extend(check_server(node, replaced.readable));
            findings.extend(replaced.unchecked);
        }
    }
    findings
}

/// Warns if the state that this server replaced has a newer block than its current state.
fn check_server(node: &Node, states: Vec<ReplacedState>) -> Option<Finding> {
    let (replaced, state) = newest_replaced_state(node, states)?;
    let current_state = match unsafe_head(node) {
        Some(current) => format!("ends at block {}", current.number),
        None => "has no readable block".to_owned(),
    };
    let message = format!(
        "the current state {current_state}, but the replaced state in {} has block {}. Committed \
         blocks will be lost if this server helps to elect a leader that lacks them",
        state.path.display(),
        replaced.number
    );
    let hint = "start this server only if you rolled back all servers on purpose. Otherwise, put \
                the replaced state back, or remove and re-add the server with an empty directory";
    Some(
        Finding::warning(FindingId::NewerStateReplaced, message)
            .in_node(&node.id)
            .hint(hint),
    )
}

/// Returns the newest block in any of `states` that `node` is behind, and the state that has it.
///
/// Every state is compared with `node`, because the one with the latest timestamp can belong to
/// another chain.
pub(crate) fn newest_replaced_state(
    node: &Node,
    states: Vec<ReplacedState>,
) -> Option<(Head, ReplacedState)> {
    states
        .into_iter()
        .filter_map(|state| Some((state.last_block()?, state)))
        .filter(|(head, _)| is_behind_replaced_block(unsafe_head(node), *head))
        .max_by_key(|(head, _)| (head.timestamp, head.number))
}
