//! The position and the time of a log entry, by which it is compared with the mark of a copy.

use jiff::Timestamp;

use crate::raft::{Index, LogId, Term};

/// Where and when an entry was appended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct AppendedEntry {
    pub(crate) term: Term,
    pub(crate) index: Index,
    /// The time on the leader's clock, or `None` if no leader appended the entry.
    pub(crate) appended_at: Option<Timestamp>,
}

impl AppendedEntry {
    /// Returns the id of the entry.
    pub(crate) fn log_id(self) -> LogId {
        LogId::from((self.index, self.term))
    }
}
