//! Whether raft could have gone from the state before the last to the last one. bolt has no
//! checksums of pages, so an older page in the place of a newer one is seen only by what it says.

use super::database::{Database, State};
use super::entry_scan::Entry;
use crate::bolt;
use crate::raft::codec::decode_log;
use crate::raft::{Index, LOGS_BUCKET, Term};

/// First or last entry of a state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct End {
    pub(super) index: Index,
    pub(super) term: Term,
    /// Seconds, as in [`Entry`].
    appended_at: i64,
}

impl End {
    /// Whether raft has appended `entry` later. What it removed has a lower term, and was appended
    /// earlier.
    pub(super) fn is_before(&self, entry: &Entry) -> bool {
        let is_later = entry.index > self.index && entry.appended_at > self.appended_at;
        (entry.term, entry.index) > (self.term, self.index) || is_later
    }
}

/// First and last entry of a state; none of an empty one.
pub(super) type Ends = Option<[End; 2]>;

/// The last two states of a log, as far as their trees can be read.
#[derive(Debug, Clone, Copy)]
pub(super) struct Step {
    /// None when there is no last state, or it can't be read at its ends.
    pub(super) last: Option<Ends>,
    /// None when there is no state before, or the last transaction changed nothing.
    before: Option<Ends>,
}

impl Step {
    pub(super) fn of(database: &Database<'_>) -> Step {
        let last = database.last.as_ref();
        let is_other = |before: &&State| Some(before.root()) != last.map(State::root);
        let before = database.before.as_ref().filter(is_other);
        Step {
            last: last.and_then(|state| ends(state).ok()),
            before: before.and_then(|state| ends(state).ok()),
        }
    }

    /// Whether the last transaction appended `index`.
    pub(super) fn is_appended(&self, index: Index) -> bool {
        let (Some(Some([_, last])), Some(before)) = (self.last, self.before) else {
            return false;
        };
        before.is_none_or(|[_, before]| index > before.index) && index <= last.index
    }

    /// Reason why no call of raft leads to the last state: it appends, or removes at one end.
    /// `covered` is the index of the newest snapshot.
    pub(super) fn wrong(&self, covered: u64) -> Option<&'static str> {
        let before = self.before??;
        let Some(after) = self.last? else {
            let what = "the last transaction removed all entries";
            return (before[1].index.0 > covered).then_some(what);
        };
        let is_appended = after[0] == before[0] && after[1].index > before[1].index;
        let is_cut = after[1] == before[1] && after[0].index > before[0].index;
        match after[1].index < before[1].index {
            _ if is_appended || is_cut => None,
            true => Some("the last transaction removed the latest entries"),
            false => Some(
                "the last transaction changed the log in a way that is neither an append nor a truncation",
            ),
        }
    }
}

/// The first and the last entry of a state.
pub(super) fn ends(state: &State) -> Result<Ends, bolt::Error> {
    let missing = || bolt::Error::NoBucket {
        name: LOGS_BUCKET.to_vec(),
    };
    let bucket = state.reader.needed(LOGS_BUCKET)?;
    let mut cursor = bucket.cursor();
    let end = |found: Option<bolt::LeafElement<'_>>| {
        let Some(found) = found else { return Ok(None) };
        let log = decode_log(found.value)
            .ok()
            .filter(|log| Index::from_key(found.key) == Ok(log.index));
        let end = log.map(|log| End {
            index: log.index,
            term: log.term,
            appended_at: log.appended_at.seconds,
        });
        end.map(Some).ok_or_else(missing)
    };
    let first = end(cursor.first()?)?;
    let last = end(cursor.last()?)?;
    Ok(first.zip(last).map(|(first, last)| [first, last]))
}
