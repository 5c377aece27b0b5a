//! Determines from one server's files whether the chain has run on its state.
//!
//! Servers elect a leader on any state, however old, but op-conductor cannot sequence on an outdated
//! head. Only a block that a leader has appended therefore shows that state was current.

use serde::{Deserialize, Serialize};

use crate::raft::{Index, Log, LogType};
use crate::state::origin::copy_mark::CopyMark;
use crate::state::origin::real_locations;
use crate::state::{AppendedEntry, Node, StateDir, precedes_salvage};
use crate::verify::LogHistory;

/// What a server's log shows about the blocks since its state was generated or copied.
///
/// `recover collect` stores this value. Of two inputs with equal content, a plan uses the one with
/// the earlier variant, because the other may have lost its copy mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum BlockEvidence {
    /// The state was copied, and has received no block since.
    UnchangedCopy,
    /// The state has a snapshot and no log entry, as after the log was deleted. A server that has
    /// just received its first snapshot, or that keeps no trailing entries, looks the same.
    EmptyLog,
    /// The state was copied, and has since received only blocks that may be older than the copy, as
    /// from a peer that was restored from a later backup.
    CaughtUp,
    /// The log has a block that a leader appended, and that is later than any copy of the state.
    OwnBlock,
    /// The log has no such block. The chain has never run on it, or its blocks are compacted.
    NoBlock,
}

impl BlockEvidence {
    /// Judges the state of `node`. `last_block` is the last result of [`appended_block`] for its log.
    pub(crate) fn of(
        node: &Node,
        history: &LogHistory,
        last_block: Option<AppendedEntry>,
    ) -> BlockEvidence {
        if node.log.count == 0 && !node.snapshots.listed.is_empty() {
            return BlockEvidence::EmptyLog;
        }
        let locations = real_locations(&StateDir::new(&node.path));
        let mark = locations
            .iter()
            .find_map(|location| CopyMark::find(location))
            .filter(|mark| !was_recovered_since(node, mark));
        let is_salvaged_since = locations
            .iter()
            .any(|location| precedes_salvage(location, last_block));
        let new_block = last_block.filter(|&block| {
            mark.as_ref()
                .is_none_or(|mark| mark.proves_stored_later(block))
        });
        match (new_block, mark) {
            (None, Some(mark)) if has_copied_head(node, history, &mark) => {
                BlockEvidence::UnchangedCopy
            }
            (None, _) => BlockEvidence::NoBlock,
            (Some(_), _) if is_salvaged_since => BlockEvidence::NoBlock,
            (Some(block), Some(mark)) if !mark.proves_created_later(block) => {
                BlockEvidence::CaughtUp
            }
            (Some(_), _) => BlockEvidence::OwnBlock,
        }
    }
}

/// Returns the position and the time of `entry` if it is a block that a leader appended.
///
/// op-conductor stores nothing but blocks in commands, so a block in an unknown format counts too.
/// The head of generated state has no time.
pub(super) fn appended_block(entry: &Log<'_>) -> Option<AppendedEntry> {
    if entry.kind != LogType::Command {
        return None;
    }
    Some(AppendedEntry {
        term: entry.term,
        index: entry.index,
        appended_at: Some(entry.appended_at.timestamp()?),
    })
}

/// Returns whether a recovery has replaced the copied state. A recovery inside the server's own
/// directory leaves the mark in place, and writes a snapshot.
fn was_recovered_since(node: &Node, mark: &CopyMark) -> bool {
    node.snapshots
        .listed
        .iter()
        .any(|snapshot| snapshot.is_from_recovery() && Some(snapshot.log_id()) > mark.last_entry)
}

/// Returns whether `node`, whose log has no block after `mark`, cannot have compacted one either.
fn has_copied_head(node: &Node, history: &LogHistory, mark: &CopyMark) -> bool {
    let (last_index, _) = node.last();
    let reaches_mark = mark
        .last_entry
        .zip(history.contiguous_since(last_index))
        .is_some_and(|(marked, first)| first <= Index(marked.index.0.saturating_add(1)));
    reaches_mark || node.head.is_some_and(|stored| mark.covers(&stored.head))
}
