//! Checks whether Raft could have made the last transaction of a log store.
//!
//! bolt has no page checksums. If the disk lost a write and an old page remains in place of a new
//! one, only its content can reveal that.

use super::database::{CorruptDatabase, DatabaseVersion};
use super::entry_scan::FoundEntry;
use crate::bolt::LeafElement;
use crate::raft::codec::decode_log;
use crate::raft::{Index, LOGS_BUCKET, LogId, Term};

/// The first or last entry of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct BoundaryEntry {
    pub(super) index: Index,
    pub(super) term: Term,
    /// The append time in seconds, as in [`FoundEntry`].
    appended_at: i64,
}

impl BoundaryEntry {
    /// Decodes a stored entry. Returns `None` if it is invalid or its index differs from its key.
    fn decode(element: LeafElement<'_>) -> Option<BoundaryEntry> {
        let log = decode_log(element.value).ok()?;
        if Index::from_key(element.key) != Ok(log.index) {
            return None;
        }
        Some(BoundaryEntry {
            index: log.index,
            term: log.term,
            appended_at: log.appended_at.seconds,
        })
    }

    pub(super) fn id(self) -> LogId {
        LogId {
            term: self.term,
            index: self.index,
        }
    }

    /// Returns whether Raft appended `entry` after this one. An entry that Raft has deleted from
    /// the end of the log has a lower term and an earlier time.
    pub(super) fn is_older_than(&self, entry: &FoundEntry) -> bool {
        let was_appended_later = entry.index > self.index && entry.appended_at > self.appended_at;
        entry.id() > self.id() || was_appended_later
    }
}

/// The two ends of the log in one database version.
#[derive(Debug, Clone, Copy)]
pub(super) enum LogBounds {
    /// The version does not exist, or one of its ends cannot be read.
    Unknown,
    Empty,
    Entries {
        first: BoundaryEntry,
        last: BoundaryEntry,
    },
}

impl LogBounds {
    /// Reads the first and last entry of `version`.
    pub(super) fn read(version: Option<&DatabaseVersion>) -> LogBounds {
        version
            .and_then(LogBounds::try_read)
            .unwrap_or(LogBounds::Unknown)
    }

    /// Returns `None` if the `logs` bucket or one of its ends cannot be read.
    fn try_read(version: &DatabaseVersion) -> Option<LogBounds> {
        let bucket = version.reader.require_bucket(LOGS_BUCKET).ok()?;
        let mut cursor = bucket.cursor();
        let first = match cursor.first().ok()? {
            Some(element) => Some(BoundaryEntry::decode(element)?),
            None => None,
        };
        let last = match cursor.last().ok()? {
            Some(element) => Some(BoundaryEntry::decode(element)?),
            None => None,
        };
        Some(match (first, last) {
            (Some(first), Some(last)) => LogBounds::Entries { first, last },
            _ => LogBounds::Empty,
        })
    }

    pub(super) fn last_entry(self) -> Option<BoundaryEntry> {
        match self {
            LogBounds::Entries { last, .. } => Some(last),
            LogBounds::Empty | LogBounds::Unknown => None,
        }
    }
}

/// The bounds of a log before and after its last transaction.
#[derive(Debug, Clone, Copy)]
pub(super) struct LastTransaction {
    /// These are also [`LogBounds::Unknown`] if the transaction changed nothing.
    before: LogBounds,
    pub(super) after: LogBounds,
}

impl LastTransaction {
    /// Reads the bounds of the current and the previous version of `database`.
    pub(super) fn read(database: &CorruptDatabase<'_>) -> LastTransaction {
        let current = database.current.as_ref();
        let current_root = current.map(DatabaseVersion::root_page);
        let previous = database
            .previous
            .as_ref()
            .filter(|previous| Some(previous.root_page()) != current_root);
        LastTransaction {
            after: LogBounds::read(current),
            before: LogBounds::read(previous),
        }
    }

    /// Returns whether this transaction is known to have appended the entry at `index`.
    pub(super) fn has_appended(&self, index: Index) -> bool {
        let was_absent = match self.before {
            LogBounds::Unknown => false,
            LogBounds::Empty => true,
            LogBounds::Entries { last, .. } => index > last.index,
        };
        let is_present = self
            .after
            .last_entry()
            .is_some_and(|last| index <= last.index);
        was_absent && is_present
    }

    /// Describes the transaction if it is suspicious. A normal transaction appends entries, removes
    /// the oldest ones, or empties a log that the snapshot at `snapshot_index` covers.
    pub(super) fn find_anomaly(&self, snapshot_index: Index) -> Option<&'static str> {
        let LogBounds::Entries {
            first: old_first,
            last: old_last,
        } = self.before
        else {
            return None;
        };
        match self.after {
            LogBounds::Unknown => None,
            LogBounds::Empty if old_last.index <= snapshot_index => None,
            LogBounds::Empty => Some("the last transaction removed all entries"),
            LogBounds::Entries { first, last } => {
                let is_append = first == old_first && last.index > old_last.index;
                let is_compaction = last == old_last && first.index > old_first.index;
                if is_append || is_compaction {
                    None
                } else if last.index < old_last.index {
                    Some("the last transaction removed the latest entries")
                } else {
                    Some(
                        "the last transaction changed the log in a way that is neither an append \
                         nor a truncation",
                    )
                }
            }
        }
    }
}
