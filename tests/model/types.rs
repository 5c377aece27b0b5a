//! The values that servers store: configurations, log entries, votes and snapshots.
//!
//! Every number is one byte, because the checker keeps millions of states in memory.

use std::fmt;

/// The position of a server in the cluster, counted from 0.
pub(crate) type ServerId = u8;
/// A Raft term.
pub(crate) type Term = u8;
/// The index of a log entry. The first entry has index 1, and 0 means no entry.
pub(crate) type Index = u8;
/// A number that represents the unsafe head, which is op-conductor's entire replicated state.
pub(crate) type UnsafeHead = u8;

/// The size of the largest cluster that can be modelled.
pub(crate) const MAX_SERVERS: usize = 7;

/// A set of servers, stored as a bit mask.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(crate) struct ServerSet(u8);

impl ServerSet {
    /// The set that contains every possible id.
    pub(crate) const ALL: ServerSet = ServerSet(u8::MAX);

    /// Returns the set of the ids `0..count`.
    pub(crate) fn first(count: usize) -> ServerSet {
        ServerSet((1 << count) - 1)
    }

    /// Returns the set that contains only `id`.
    pub(crate) fn single(id: ServerId) -> ServerSet {
        ServerSet(1 << id)
    }

    /// Returns every non-empty subset of the ids `0..count`.
    pub(crate) fn non_empty_subsets(count: usize) -> impl Iterator<Item = ServerSet> {
        (1..=ServerSet::first(count).0).map(ServerSet)
    }

    pub(crate) fn with(self, id: ServerId) -> ServerSet {
        ServerSet(self.0 | (1 << id))
    }

    pub(crate) fn without(self, id: ServerId) -> ServerSet {
        ServerSet(self.0 & !(1 << id))
    }

    pub(crate) fn contains(self, id: ServerId) -> bool {
        self.0 & (1 << id) != 0
    }

    pub(crate) fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Returns the ids in ascending order.
    pub(crate) fn ids(self) -> impl Iterator<Item = ServerId> {
        (0..8).filter(move |id| self.contains(*id))
    }
}

impl fmt::Debug for ServerSet {
    /// Writes one digit for each id, for example `012`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for id in self.ids() {
            write!(f, "{id}")?;
        }
        Ok(())
    }
}

/// The members of a cluster, and the subset of them that are voters.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(crate) struct Configuration {
    pub(crate) members: ServerSet,
    pub(crate) voters: ServerSet,
}

impl Configuration {
    pub(crate) fn is_member(self, id: ServerId) -> bool {
        self.members.contains(id)
    }

    pub(crate) fn is_voter(self, id: ServerId) -> bool {
        self.voters.contains(id)
    }

    /// Returns whether `servers` includes a majority of the voters. (raft.go quorumSize)
    pub(crate) fn is_quorum(self, servers: ServerSet) -> bool {
        let included_voters = (servers.0 & self.voters.0).count_ones();
        2 * included_voters > self.voters.0.count_ones()
    }
}

impl fmt::Debug for Configuration {
    /// Writes the voters and then the nonvoters, for example `0+12`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nonvoters = ServerSet(self.members.0 & !self.voters.0);
        write!(f, "{:?}+{nonvoters:?}", self.voters)
    }
}

/// The type and content of a log entry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum EntryKind {
    Noop,
    /// Replaces the unsafe head.
    Command(UnsafeHead),
    Configuration(Configuration),
}

/// A log entry.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Entry {
    pub(crate) index: Index,
    pub(crate) term: Term,
    pub(crate) kind: EntryKind,
}

impl Entry {
    pub(crate) fn new(index: Index, term: Term, kind: EntryKind) -> Entry {
        Entry { index, term, kind }
    }

    pub(crate) fn position(self) -> LogPosition {
        LogPosition {
            index: self.index,
            term: self.term,
        }
    }
}

impl fmt::Debug for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{} {:?}", self.index, self.term, self.kind)
    }
}

/// The index and term that identify an entry. The default is the position before the first entry.
///
/// The derived order only sorts messages. Use [`LogPosition::recency`] to compare logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(crate) struct LogPosition {
    pub(crate) index: Index,
    pub(crate) term: Term,
}

impl LogPosition {
    /// Returns the key by which Raft decides which of two logs is more up to date.
    pub(crate) fn recency(self) -> (Term, Index) {
        (self.term, self.index)
    }
}

/// The last vote that a server cast: `LastVoteTerm` and `LastVoteCand` in the stable store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Vote {
    pub(crate) term: Term,
    pub(crate) candidate: ServerId,
}

/// The newest snapshot of a server. Index 0 means that the server has no snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(crate) struct Snapshot {
    pub(crate) index: Index,
    pub(crate) term: Term,
    pub(crate) configuration: Configuration,
    pub(crate) head: UnsafeHead,
}

impl Snapshot {
    /// Returns the position of the last entry that the snapshot covers.
    pub(crate) fn position(self) -> LogPosition {
        LogPosition {
            index: self.index,
            term: self.term,
        }
    }
}
