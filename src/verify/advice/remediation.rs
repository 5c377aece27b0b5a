//! Everything that has to be done for the cluster to work, given all findings.
//!
//! An [`Advice`] repairs the Raft state, and assumes that the hosts, the release and the execution
//! clients are in order. The prerequisites make that true.

use super::Advice;

/// An advice, with what has to be done before and after it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Remediation {
    /// Repairs outside the Raft state that the advice depends on.
    pub prerequisites: Vec<Prerequisite>,
    /// The repair of the Raft state.
    pub advice: Advice,
    /// Codes of the errors that neither of them addresses.
    pub unresolved: Vec<&'static str>,
}

/// A repair outside the members' Raft state. None of them loses data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Prerequisite {
    /// Make a full or read-only volume writable.
    FixVolume,
    /// Correct the owner or mode of files.
    FixPermissions,
    /// Run a release that can decode the stored blocks.
    ChangeRelease { readers: String },
    /// Move away corrupt directories that belong to no member, so that they are not started.
    MoveAway { servers: Vec<String> },
    /// Bring the lagging execution clients to the unsafe head. This comes before any recovery,
    /// because a recovery discards the log that has the missing blocks.
    CatchUpClients { head: u64 },
}

/// Where a recovery must take its unsafe head from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RecoveryHead {
    /// The stored head.
    Stored,
    /// An execution client, because the logs are lost and a snapshot can be hours old.
    NewerThanSnapshot,
    /// An execution client, even if its latest block is below the stored head.
    ExecutionClient,
}

/// How a subset of the checked servers can continue as a cluster of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Continuation {
    /// A quorum works as it is.
    Start {
        /// Servers that can be started on their directories.
        intact: Vec<String>,
        /// Servers that must be removed and re-added.
        broken: Vec<String>,
    },
    /// No quorum works.
    Recover {
        /// Servers from whose corrupt logs `salvage` may read more than a recovery does.
        corrupt: Vec<String>,
    },
}
