//! Checks that a server's state is not older than any state that it has replaced.
//!
//! Commands keep the state that they replace in `.replaced-<time>` directories. If one of those has a
//! newer block, the server may have lost committed blocks.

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

/// Warns if any of the replaced `states` has a newer block than the server's current state.
fn check_server(node: &Node, states: Vec<ReplacedState>) -> Option<Finding> {
    let newer_blocks: Vec<String> = newer_replaced_states(node, states)
        .map(|(block, state)| {
            let path = state.path.display();
            format!("the replaced state in {path} has block {}", block.number)
        })
        .collect();
    if newer_blocks.is_empty() {
        return None;
    }
    let current_state = match unsafe_head(node) {
        Some(current) => format!("ends at block {}", current.number),
        None => "has no readable block".to_owned(),
    };
    let message = format!(
        "the current state {current_state}, but {}. Committed blocks will be lost if this server \
         helps to elect a leader that lacks them",
        newer_blocks.join(", and ")
    );
    let hint = "start this server only if you rolled back all servers on purpose. Otherwise, put \
                the replaced state back, or remove and re-add the server with an empty directory";
    Some(
        Finding::warning(FindingId::NewerStateReplaced, message)
            .in_node(&node.id)
            .hint(hint),
    )
}

/// Returns each of `states` that is ahead of the unsafe head of `node`, with its last block.
///
/// The newest state alone is not enough, because the files do not show whether it belongs to another
/// chain. Generated state that `undo` replaced before it was used is left out.
pub(crate) fn newer_replaced_states(
    node: &Node,
    states: Vec<ReplacedState>,
) -> impl Iterator<Item = (Head, ReplacedState)> {
    let current = unsafe_head(node);
    states
        .into_iter()
        .filter_map(|state| Some((state.last_block()?, state)))
        .filter(move |(block, _)| is_behind_replaced_block(current, *block))
        .filter(|(_, state)| !state.is_undone_generation())
}
