//! The RPC requests and responses that servers exchange. (commands.go)
//!
//! The network is sorted by the derived order of messages, so reordering fields or variants
//! changes the paths that the random walks take.

use crate::types::{Entry, Index, LogPosition, ServerId, Snapshot, Term};

/// A request or response in the network.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Message {
    pub(crate) from: ServerId,
    pub(crate) to: ServerId,
    /// The term of the request, also in a response. The model uses it to drop a response that
    /// arrives in a later term, as Raft does by closing the connection or channel that awaited it.
    pub(crate) request_term: Term,
    pub(crate) rpc: Rpc,
}

/// The content of a [`Message`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Rpc {
    PreVoteRequest { last_entry: LogPosition },
    PreVoteResponse(VoteResponse),
    VoteRequest { last_entry: LogPosition },
    VoteResponse(VoteResponse),
    AppendEntriesRequest(AppendEntriesRequest),
    AppendEntriesResponse(AppendEntriesResponse),
    InstallSnapshotRequest(Snapshot),
    InstallSnapshotResponse(InstallSnapshotResponse),
}

/// The response to a request for a vote or a pre-vote.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct VoteResponse {
    /// The term that the responding server reports.
    pub(crate) term: Term,
    pub(crate) is_granted: bool,
}

/// A leader's request to store entries. Without entries, it only carries the commit index.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct AppendEntriesRequest {
    /// The entry that precedes `entries` in the leader's log.
    pub(crate) previous: LogPosition,
    pub(crate) leader_commit_index: Index,
    pub(crate) entries: Vec<Entry>,
}

/// The response to an [`AppendEntriesRequest`].
///
/// The response repeats indexes of its request, so that a late or duplicated response is not
/// attributed to another request. Fields that the leader does not read are 0, because other values
/// would only add states.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(crate) struct AppendEntriesResponse {
    /// The follower's current term.
    pub(crate) term: Term,
    pub(crate) is_success: bool,
    /// On failure, the index of the request's previous entry.
    pub(crate) previous_index: Index,
    /// On success, the index of the request's last entry.
    pub(crate) last_sent_index: Index,
    /// On failure, the follower's last index.
    pub(crate) follower_last_index: Index,
}

/// The response to a request to install a snapshot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct InstallSnapshotResponse {
    /// The follower's current term.
    pub(crate) term: Term,
    pub(crate) is_success: bool,
    pub(crate) snapshot_index: Index,
}
