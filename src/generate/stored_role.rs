//! The role that a server has according to its stored state.

use crate::raft::{Configuration, Suffrage, Term};
use crate::state::Node;

/// The role of a server, as far as its files show it. Files cannot prove which server is the leader
/// now.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum StoredRole {
    /// The state is unused, and only this server can win the first election.
    InitialLeader,
    /// The server starts no election until the initial leader has replaced its last entry.
    Follower { initial_leader: Option<String> },
    /// The server is a member, and has no special part in the next election.
    Member(Suffrage),
    /// The server is not in its stored configuration, or has none.
    NotMember,
    /// The log cannot be read.
    Unknown,
}

/// Returns the role that the state of `node` gives it.
pub(crate) fn stored_role(node: &Node) -> StoredRole {
    if node.known_log().is_none() {
        return StoredRole::Unknown;
    }
    // In unused state, these two differ: `members` are the real members, whereas `latest` is the
    // temporary configuration in which a follower is demoted so that it starts no election.
    let (Some(members), Some(latest)) = (node.members(), node.latest_configuration()) else {
        return StoredRole::NotMember;
    };
    let Some(server) = members.configuration.server(&node.id) else {
        return StoredRole::NotMember;
    };
    if server.suffrage != Suffrage::Voter {
        return StoredRole::Member(server.suffrage);
    }

    let voted_for = voted_for(node, &members.configuration);
    let is_demoted = !latest
        .configuration
        .voters()
        .any(|voter| voter.id == node.id);
    if is_demoted {
        return StoredRole::Follower {
            initial_leader: voted_for,
        };
    }
    // The initial leader is the only voter whose log ends in a later term without demoting a
    // server.
    let demotes_no_server = latest.configuration == members.configuration;
    let ends_in_later_term = node
        .log
        .first
        .zip(node.log.last)
        .is_some_and(|((_, first_term), (_, last_term))| last_term > first_term);
    // After a failed election, its vote has the advertised address, which may not be listed.
    let has_voted_for_other = voted_for.is_some_and(|id| id != node.id);
    if node.is_planned() && demotes_no_server && ends_in_later_term && !has_voted_for_other {
        return StoredRole::InitialLeader;
    }
    StoredRole::Member(Suffrage::Voter)
}

/// A server's vote in the latest term that it has stored. Every leader has voted for itself, but
/// Raft does not store who won. (hashicorp/raft raft.go electSelf)
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum VoteEvidence {
    ForItself(Term),
    ForOther(Term),
    /// No member has the candidate's address. op-conductor advertises a resolved IP address, so
    /// this is normal if the members are listed by host name.
    ForUnlistedAddress,
    NoVote(Term),
    Unreadable,
}

/// Returns how `node` voted in its latest term.
pub(crate) fn vote_evidence(node: &Node) -> VoteEvidence {
    let Some(stable) = node.known_stable() else {
        return VoteEvidence::Unreadable;
    };
    let Some((term, _)) = stable.vote().filter(|(term, _)| *term >= stable.term()) else {
        return VoteEvidence::NoVote(stable.term());
    };
    let candidate = node
        .members()
        .and_then(|members| voted_for(node, &members.configuration));
    match candidate {
        Some(id) if id == node.id => VoteEvidence::ForItself(term),
        Some(_) => VoteEvidence::ForOther(term),
        None => VoteEvidence::ForUnlistedAddress,
    }
}

/// Returns the id of the member that `node` last voted for. Raft stores the candidate's address.
pub(crate) fn voted_for(node: &Node, members: &Configuration) -> Option<String> {
    let (_, address) = node.known_stable()?.vote()?;
    let candidate = members
        .servers
        .iter()
        .find(|server| server.address == address)?;
    Some(candidate.id.clone())
}
