//! Checks that a server's state is not older than any state that it has replaced.
//!
//! Commands keep the state that they replace in `.replaced-<time>` directories. If one of those has a
//! newer block, the server may have lost committed blocks. If one of the two heads is unknown, the last
//! entries are compared instead.
//!
//! No command deletes those directories, so most of them are old. A server that has lost its log since
//! is behind all of them, also those of an abandoned chain. Its replaced states are therefore compared
//! with the position of the cluster instead.
//!
//! That position is the latest block that any checked server has or, if none has a block, the last
//! block of the most recently replaced state. Generated state that an undo has replaced before any
//! server ran on it causes no warning.

use crate::payload::Head;
use crate::raft::{Index, LogId, Term};
use crate::report::{Finding, FindingId};
use crate::state::{Node, ReplacedState, ServerDirs, is_behind_replaced_block, log_hides_head};
use crate::verify::node_queries::{has_errors, highest_readable_block, latest_head, unsafe_head};

/// The latest block that the checked servers of a cluster show.
#[derive(Debug, Clone, Copy)]
pub(crate) enum ClusterPosition {
    /// A server still has this block.
    Current(Head),
    /// No server has a block, and the state that was replaced last ends with this one. If that very
    /// replacement abandoned a chain, nothing shows it.
    Replaced(Head),
    Unknown,
}

impl ClusterPosition {
    /// Finds the position of the cluster that consists of `nodes`.
    pub(crate) fn find(nodes: &[&Node]) -> ClusterPosition {
        if let Some(head) = latest_head(nodes.iter().copied()) {
            return ClusterPosition::Current(head);
        }
        let states = nodes
            .iter()
            .flat_map(|node| ReplacedState::find(&node.path, &node.id).readable);
        let replaced_last = with_last_blocks(states)
            .filter(|(_, state)| !state.is_undone_generation())
            .max_by_key(|(block, state)| (state.replacement_order(), block.number));
        replaced_last.map_or(ClusterPosition::Unknown, |(block, _)| {
            ClusterPosition::Replaced(block)
        })
    }

    /// Returns whether a recovery of the cluster needs the replaced state that ends with `block`.
    fn lacks(self, block: Head) -> bool {
        match self {
            ClusterPosition::Current(head) => is_behind_replaced_block(Some(head), block),
            ClusterPosition::Replaced(head) => {
                head.hash == block.hash || is_behind_replaced_block(Some(head), block)
            }
            ClusterPosition::Unknown => true,
        }
    }
}

/// Returns whether the server has lost its log in a way that no replacement explains: the log is
/// unreadable or empty, or has no block because it is corrupt or the server has bootstrapped itself.
///
/// Restoring the backup of an empty server, or starting a single server that was generated without an
/// unsafe head, looks the same. No undo is then offered, but a recovery still gets the replaced blocks.
pub(crate) fn has_lost_log(node: &Node) -> bool {
    if node.known_log().is_none() || node.is_empty() {
        return true;
    }
    let has_bootstrapped_itself = node.has_been_used()
        && node.latest_configuration().is_some_and(|latest| {
            latest.index == Index(1) && latest.configuration.servers.len() == 1
        });
    !node.may_have_head() && (has_errors(node) || has_bootstrapped_itself)
}

/// Reports those of `servers` whose unsafe head is missing, or older than in their replaced state.
pub(crate) fn check(
    servers: &ServerDirs,
    nodes: &[Node],
    position: ClusterPosition,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for dir in servers.dirs() {
        if let Some(node) = nodes.iter().find(|node| node.path == dir.path()) {
            let replaced = ReplacedState::find(&node.path, &node.id);
            findings.extend(check_server(node, replaced.readable, position));
            findings.extend(replaced.unchecked);
        }
    }
    findings
}

/// Warns if any of the replaced `states` has a newer block than the server's current state.
fn check_server(
    node: &Node,
    states: Vec<ReplacedState>,
    position: ClusterPosition,
) -> Option<Finding> {
    let newer_blocks: Vec<String> = newer_replaced_states(node, states, position)
        .map(|(content, state)| {
            let path = state.path.display();
            match content {
                NewerContent::Block(number) => format!("the replaced state in {path} has block {number}"),
                NewerContent::Entry(index, term) => format!(
                    "the replaced state in {path} has later entries, up to index {index} of term {term}"
                ),
            }
        })
        .collect();
    if newer_blocks.is_empty() {
        return None;
    }
    let current_state = match unsafe_head(node) {
        Some(current) => format!("ends at block {}", current.number),
        None if node.has_unknown_head() => {
            let (index, term) = node.last();
            format!("ends at index {index} of term {term}")
        }
        None => "has no readable block".to_owned(),
    };
    let message = format!(
        "the current state {current_state}, but {}. Committed blocks will be lost if this server \
         helps to elect a leader that lacks them",
        newer_blocks.join(", and ")
    );
    let hint = if has_lost_log(node) {
        "if the other servers have a leader, remove and re-add this server with an empty directory. \
         Otherwise, pass the replaced state to `recover plan` too"
    } else {
        "start this server only if you rolled back all servers on purpose. Otherwise, put the \
         replaced state back, or remove and re-add the server with an empty directory"
    };
    Some(
        Finding::warning(FindingId::NewerStateReplaced, message)
            .in_node(&node.id)
            .hint(hint),
    )
}

/// The evidence that a replaced state is newer than the current one.
#[derive(Debug, Clone, Copy)]
pub(crate) enum NewerContent {
    /// The number of its last readable block.
    Block(u64),
    /// The index and term of its last entry. They decide only if one of the heads is unknown.
    Entry(Index, Term),
}

/// Returns each of `states` that is ahead of `node`, with the evidence. If `node` has lost its log,
/// the states are compared with the `position` of its cluster.
///
/// The newest state alone is not enough, because the files do not show whether it belongs to another
/// chain. Generated state that `undo` replaced before it was used is left out.
pub(crate) fn newer_replaced_states(
    node: &Node,
    states: Vec<ReplacedState>,
    position: ClusterPosition,
) -> impl Iterator<Item = (NewerContent, ReplacedState)> {
    states
        .into_iter()
        .filter_map(move |state| Some((find_newer_content(node, &state, position)?, state)))
        .filter(|(_, state)| !state.is_undone_generation())
}

fn find_newer_content(
    node: &Node,
    state: &ReplacedState,
    position: ClusterPosition,
) -> Option<NewerContent> {
    let last_block = state.last_block();
    let is_log_lost = has_lost_log(node);
    if let Some(block) = last_block
        && !node.has_unknown_head()
        && is_behind_replaced_block(unsafe_head(node), block)
        && (!is_log_lost || position.lacks(block))
    {
        return Some(NewerContent::Block(block.number));
    }

    // The terms and indexes of two chains are unrelated.
    let is_chain_reset =
        highest_readable_block(node)
            .zip(last_block)
            .is_some_and(|(current, replaced)| {
                current.number < replaced.number
                    && !is_behind_replaced_block(Some(current), replaced)
            });
    if is_log_lost || is_chain_reset {
        return None;
    }
    let (index, term) = state.last_entry()?;
    let is_newer = LogId { term, index } > node.last_log_id()
        && (node.has_unknown_head() || log_hides_head(&state.path));
    is_newer.then_some(NewerContent::Entry(index, term))
}

/// Returns those of `states` that have a block, each with its last one.
fn with_last_blocks(
    states: impl IntoIterator<Item = ReplacedState>,
) -> impl Iterator<Item = (Head, ReplacedState)> {
    states
        .into_iter()
        .filter_map(|state| Some((state.last_block()?, state)))
}
