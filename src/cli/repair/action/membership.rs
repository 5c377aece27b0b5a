//! Actions that change the members of a running cluster.

/// A membership change, which only the leader accepts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MembershipAction {
    /// Remove a server from the cluster.
    Remove {
        id: String,
        /// Whether `id` is a placeholder that the operator must replace.
        is_id_placeholder: bool,
        leader: LeaderRpc,
    },
    /// Add a server to the cluster. If it is already a member, this changes its address.
    Add {
        id: String,
        address: MemberAddress,
        is_voter: bool,
        purpose: AddPurpose,
        leader: LeaderRpc,
    },
    /// Remove and re-add a server if its directory was copied from another server.
    RejoinIfCopied { id: String },
    /// Remove and re-add a server that cannot append entries.
    RejoinUnableToAppend { id: String },
    /// Remove and re-add these servers, one at a time.
    RejoinOneAtATime { servers: Vec<String> },
    /// Make the members and the file given to `--expect` agree, by changing either of them.
    MatchExpectedMembers,
}

/// The reason for adding a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddPurpose {
    /// The server has never been a member.
    NewMember,
    /// An earlier step started the server with an empty directory.
    Rejoin,
    /// The server is a member, and gets a new address.
    ChangeAddress,
}

/// The Raft address that a member is to get.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum MemberAddress {
    Known(String),
    /// The recorded address does not work, and only the operator knows the right one.
    NeedsReplacement,
    /// No checked file contains an address for the server.
    NotRecorded,
}

/// The RPC address to which a membership change is sent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum LeaderRpc {
    /// The address of a leader that has responded.
    Known(String),
    /// The presumed addresses of the servers that may be the leader. The list can be empty.
    Candidates(Vec<String>),
}
