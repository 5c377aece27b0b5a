//! Detects server state that op-conductor has used, which must not be replaced by accident.

use std::fmt;
use std::path::Path;

use crate::state::{CheckLevel, Node, StateDir, StateOrigin, has_state};

/// Returns whether `node` comes straight from `generate`. A restored copy of such state does not,
/// because it stands in for a server that may have run since.
pub(super) fn is_from_generate(node: &Node) -> bool {
    node.is_freshly_generated() && StateOrigin::of(node) != StateOrigin::Restored
}

/// A summary of a server's state that has been used, or that is unreadable and may have been used.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
#[non_exhaustive]
pub struct UsedState {
    /// The server id.
    pub id: String,
    /// The current term, or `None` if the state is unreadable.
    pub term: Option<u64>,
    /// The index of the last log entry, or `None` if the state is unreadable.
    pub last_index: Option<u64>,
    /// The number of the highest unsafe head, if there is one.
    pub block: Option<u64>,
}

impl UsedState {
    /// Summarizes the state of server `id` in `directory`. Returns `None` if there is no state, or
    /// if it has never been used.
    pub(super) fn detect(id: &str, directory: &Path) -> Option<UsedState> {
        if matches!(has_state(directory), Ok(false)) {
            return None;
        }
        let id = id.to_owned();
        match Node::load(&StateDir::new(directory), CheckLevel::Content) {
            Ok(node) if node.is_readable() => {
                if !node.has_been_used() {
                    return None;
                }
                let (last_index, _) = node.last();
                Some(UsedState {
                    id,
                    term: Some(node.stable.term().0),
                    last_index: Some(last_index.0),
                    block: node.known_head().map(|stored| stored.head.number),
                })
            }
            _ => Some(UsedState {
                id,
                term: None,
                last_index: None,
                block: None,
            }),
        }
    }

    /// Returns whether the state has a block, or is unreadable.
    pub(super) fn may_have_blocks(&self) -> bool {
        self.block.is_some() || self.term.is_none()
    }
}

impl fmt::Display for UsedState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Some(term) = self.term else {
            return write!(f, "{}: unreadable state", self.id);
        };
        write!(f, "{}: state that has been used (term {term}", self.id)?;
        if let Some(last_index) = self.last_index {
            write!(f, ", last index {last_index}")?;
        }
        if let Some(block) = self.block {
            write!(f, ", unsafe head {block}")?;
        }
        f.write_str(")")
    }
}
