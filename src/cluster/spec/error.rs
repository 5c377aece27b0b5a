//! Errors in the description of a cluster.

use std::fmt;

use crate::cluster::{NameError, check_new_id};
use crate::text::one_line;

/// The maximum number of errors that are displayed. A corrupt file can cause one for each member.
const MAX_DISPLAYED_ERRORS: usize = 10;

/// The field of the description that an error refers to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpecField {
    /// [`SpecText::nodes`](super::SpecText::nodes).
    Nodes,
    /// [`SpecText::server_ids`](super::SpecText::server_ids).
    ServerIds,
    /// [`SpecText::nonvoters`](super::SpecText::nonvoters).
    Nonvoters,
    /// [`SpecText::initial_leader`](super::SpecText::initial_leader).
    InitialLeader,
    /// [`SpecText::initial_term`](super::SpecText::initial_term).
    InitialTerm,
}

/// Displays the flag of `generate` that sets the field.
impl fmt::Display for SpecField {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            SpecField::Nodes => "--nodes",
            SpecField::ServerIds => "--server-ids",
            SpecField::Nonvoters => "--nonvoters",
            SpecField::InitialLeader => "--initial-leader",
            SpecField::InitialTerm => "--initial-term",
        })
    }
}

/// One error in the description of a cluster. Positions in a list count from 1.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "names and messages explain the rest")]
pub enum SpecError {
    /// The number of addresses differs from the number of server ids.
    #[error("the number of addresses ({addresses}) differs from the number of server ids ({ids})")]
    Lengths { ids: usize, addresses: usize },
    /// The cluster has more than `most` servers.
    #[error("expected at most {most} servers, found {ids}")]
    TooMany { ids: usize, most: usize },
    /// A server id is invalid.
    #[error("item {position} {item:?} {error}")]
    Id {
        position: usize,
        item: String,
        error: NameError,
    },
    /// A Raft address is invalid.
    #[error("item {position} {item:?} {error}")]
    Address {
        position: usize,
        item: String,
        error: NameError,
    },
    /// The other servers could not reach a server at the address `item`.
    #[error("item {position} {item:?} cannot be used: {reason}")]
    UnreachableAddress {
        position: usize,
        item: String,
        reason: String,
    },
    /// The address `item` of the server `id` has a host that is named after the server `other`.
    #[error(
        "item {position} {item:?} is named after {other:?}, but the order of the ids assigns it to \
         {id:?}. Put both lists in the same order, or list every server as ID=HOST:PORT"
    )]
    HostOfOtherServer {
        position: usize,
        item: String,
        id: String,
        other: String,
    },
    #[error(
        "item {position} {item:?} is the same as item {first} {other:?}{}",
        describe_difference(.item, .other)
    )]
    Duplicate {
        field: SpecField,
        position: usize,
        item: String,
        first: usize,
        other: String,
    },
    #[error("item {position} {item:?} is not one of the server ids")]
    UnknownNonvoter { position: usize, item: String },
    #[error("{leader:?} is not one of the server ids{}", describe_invalid_id(.leader))]
    UnknownLeader { leader: String },
    #[error("{leader:?} is a nonvoter, but the initial leader must be a voter")]
    NonvotingLeader { leader: String },
    #[error("all servers are nonvoters, but a cluster needs at least one voter")]
    NoVoter,
    #[error("the term must be at least 1")]
    ZeroTerm,
    #[error(
        "the term {term} is too high. The maximum is {max}, because the first election needs \
         higher terms"
    )]
    TermTooHigh { term: u64, max: u64 },
}

impl SpecError {
    /// Returns the field of the description that has this error.
    pub fn field(&self) -> SpecField {
        match self {
            SpecError::Lengths { .. }
            | SpecError::Address { .. }
            | SpecError::UnreachableAddress { .. }
            | SpecError::HostOfOtherServer { .. } => SpecField::Nodes,
            SpecError::Id { .. } | SpecError::TooMany { .. } => SpecField::ServerIds,
            SpecError::Duplicate { field, .. } => *field,
            SpecError::UnknownNonvoter { .. } | SpecError::NoVoter => SpecField::Nonvoters,
            SpecError::UnknownLeader { .. } | SpecError::NonvotingLeader { .. } => {
                SpecField::InitialLeader
            }
            SpecError::ZeroTerm | SpecError::TermTooHigh { .. } => SpecField::InitialTerm,
        }
    }
}

/// Returns the end of a message that says why `id` is not a valid server id, or nothing if it is
/// valid.
fn describe_invalid_id(id: &str) -> String {
    match check_new_id(id) {
        Ok(()) => String::new(),
        Err(error) => format!(", and it {error}"),
    }
}

/// Returns the end of a message that says how two duplicate items differ, or nothing if they are
/// identical.
fn describe_difference(item: &str, other: &str) -> &'static str {
    if item == other {
        ""
    } else if item.to_lowercase() == other.to_lowercase() {
        " except for case"
    } else {
        " in another spelling"
    }
}

/// All errors in the description of a cluster. There is at least one.
///
/// `Display` shows one error per line, and only counts those after the first ten.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpecErrors(pub Vec<SpecError>);

impl fmt::Display for SpecErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines: Vec<String> = self
            .0
            .iter()
            .take(MAX_DISPLAYED_ERRORS)
            .map(|error| one_line(&error.to_string()))
            .collect();
        if self.0.len() > MAX_DISPLAYED_ERRORS {
            lines.push(format!("and {} more", self.0.len() - MAX_DISPLAYED_ERRORS));
        }
        f.write_str(&lines.join("\n"))
    }
}

impl std::error::Error for SpecErrors {}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn message_says_how_duplicates_differ() {
        let differences = [("a", "a"), ("a", "A"), ("a.x", "a.x.")]
            .map(|(item, other)| describe_difference(item, other));
        assert_eq!(
            differences,
            ["", " except for case", " in another spelling"]
        );
    }
}
