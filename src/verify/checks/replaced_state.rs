//! Checks that a server's state is not older than the state that it replaced.
//!
//! Commands keep the replaced state in a `.replaced-<time>` directory. If that has a newer block, a
//! restore, a recovery or `generate` was forced, or was meant for another server.

use std::path::{Path, PathBuf};

use crate::durable::{list_replaced_dirs, parent};
use crate::payload::Head;
use crate::raft::Index;
use crate::report::{Finding, FindingId};
use crate::state::entries::Entries;
use crate::state::{Node, ServerDirs, heads_of_snapshots};
use crate::verify::node_queries::unsafe_head;

/// The last block is almost always among this many of a log's last entries.
const SHORT_SEARCH_LEN: u64 = 10;
/// The search for the last block gives up after this many entries, to avoid reading the whole log.
const LONG_SEARCH_LEN: u64 = 1_000;

/// Reports those of `servers` whose unsafe head is missing, or older than in their replaced state.
pub(crate) fn check(servers: &ServerDirs, nodes: &[Node]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for dir in servers.dirs() {
        if let Some(node) = nodes.iter().find(|node| node.path == dir.path()) {
            findings.extend(check_server(node));
        }
    }
    findings
}

/// Warns if the state that this server replaced has a newer block than its current state.
fn check_server(node: &Node) -> Option<Finding> {
    let (replaced, replaced_path) = replaced_state(node)?;
    let current_state = match unsafe_head(node) {
        // After a chain was reset, its blocks have lower numbers but later timestamps. Equal
        // timestamps show no reset, because a chain can have several blocks per second.
        Some(current)
            if replaced.number <= current.number || replaced.timestamp < current.timestamp =>
        {
            return None;
        }
        Some(current) => format!("ends at block {}", current.number),
        None => "has no readable block".to_owned(),
    };
    let message = format!(
        "the current state {current_state}, but the replaced state in {} has block {}. Committed \
         blocks will be lost if this server helps to elect a leader that lacks them",
        replaced_path.display(),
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

/// Returns the newest block in any replaced state of this server, and that state's directory.
pub(crate) fn replaced_state(node: &Node) -> Option<(Head, PathBuf)> {
    let server_dir = if node.path.file_name().is_some() {
        node.path.clone()
    } else {
        std::path::absolute(&node.path).ok()?
    };
    let storage_dir = parent(&server_dir);

    let beside = list_replaced_dirs(storage_dir)
        .into_iter()
        .map(|name| storage_dir.join(name).join(&node.id));
    // If the server's directory is a mounted volume, the replaced state is inside it.
    let inside = list_replaced_dirs(&node.path)
        .into_iter()
        .map(|name| node.path.join(name));
    beside
        .chain(inside)
        .filter_map(|path| Some((read_last_block(&path)?, path)))
        .max_by_key(|(head, _)| (head.timestamp, head.number))
}

/// Returns the last block in the log of the server directory `dir`, or else in its newest snapshot.
fn read_last_block(dir: &Path) -> Option<Head> {
    if let Some(head) = read_last_logged_block(dir) {
        return Some(head);
    }
    let snapshot_heads = heads_of_snapshots(dir).ok()?;
    snapshot_heads.first().map(|stored| stored.head)
}

/// Returns the last block near the end of the log. A short search is tried before a long one.
fn read_last_logged_block(dir: &Path) -> Option<Head> {
    let (_, last_index) = Entries::open(dir, Index(0)).ok()?.bounds().ok()??;
    [SHORT_SEARCH_LEN, LONG_SEARCH_LEN]
        .into_iter()
        .find_map(|search_len| {
            let start = Index(last_index.0.saturating_sub(search_len));
            Entries::open(dir, start).ok()?.last_block().ok()?
        })
}
