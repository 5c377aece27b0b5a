//! The id of a log entry, by which Raft compares logs.

use serde::{Deserialize, Serialize, Serializer};

use super::log::{Index, Term};

/// The term and the index of a log entry. Of two logs with one history, the one whose last entry has
/// the greater id is more up to date. (hashicorp/raft raft.go requestVote)
///
/// An id is stored as `[term, index]` by default. It is also read from an object with these keys.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub(crate) struct LogId {
    pub(crate) term: Term,
    pub(crate) index: Index,
}

impl LogId {
    /// Serializes `id` for the formats that store it as an object.
    pub(crate) fn serialize_as_object<S: Serializer>(
        id: &Option<LogId>,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Object {
            term: Term,
            index: Index,
        }
        id.map(|LogId { term, index }| Object { term, index })
            .serialize(serializer)
    }
}

impl Serialize for LogId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.term, self.index).serialize(serializer)
    }
}

impl From<(Index, Term)> for LogId {
    fn from((index, term): (Index, Term)) -> LogId {
        LogId { term, index }
    }
}
