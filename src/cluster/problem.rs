//! Errors and warnings about the operator's words.

use std::fmt;

use super::NameError;
use super::names::check_new_id;
use super::reach::{Unreachable, is_unspecified, ports_of_others, unreachable};
use crate::raft::Configuration;

/// The part of the operator's words that an error or a warning is about.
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

/// The flag of `generate` that has it.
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

/// One thing that is wrong. Positions count from 1. [`SpecError::field`] says where it is.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum SpecError {
    #[error("the number of addresses ({addresses}) differs from the number of server ids ({ids})")]
    Lengths { ids: usize, addresses: usize },
    #[error("expected at most {most} servers, found {ids}")]
    TooMany { ids: usize, most: usize },
    #[error("item {position} {item:?} {error}")]
    Id {
        position: usize,
        item: String,
        error: NameError,
    },
    #[error("item {position} {item:?} {error}")]
    Address {
        position: usize,
        item: String,
        error: NameError,
    },
    #[error("item {position} {item:?} cannot be used: {reason}")]
    Unreached {
        position: usize,
        item: String,
        reason: String,
    },
    #[error("item {position} {item:?} is the same as item {first} {other:?}{}", except_for_case(.item, .other))]
    Duplicate {
        field: SpecField,
        position: usize,
        item: String,
        first: usize,
        other: String,
    },
    #[error("item {position} {item:?} is not one of the server ids")]
    UnknownNonvoter { position: usize, item: String },
    #[error("{leader:?} is not one of the server ids{}", unlike_ids(.leader))]
    UnknownLeader { leader: String },
    #[error("{leader:?} is a nonvoter, but the initial leader must be a voter")]
    NonvotingLeader { leader: String },
    #[error("all servers are nonvoters, but a cluster needs at least one voter")]
    NoVoter,
    #[error("the term must be at least 1")]
    ZeroTerm,
    #[error(
        "the term {term} is too high. The maximum is {max}, because the first election needs higher terms"
    )]
    TermTooHigh { term: u64, max: u64 },
}

impl SpecError {
    /// The part of the operator's words that is wrong.
    pub fn field(&self) -> SpecField {
        match self {
            SpecError::Lengths { .. } | SpecError::Address { .. } | SpecError::Unreached { .. } => {
                SpecField::Nodes
            }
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

/// The reason why no server can have this id, as the end of a message; empty if one can.
fn unlike_ids(id: &str) -> String {
    check_new_id(id)
        .err()
        .map_or_else(String::new, |error| format!(", and it {error}"))
}

fn except_for_case(item: &str, other: &str) -> &'static str {
    match item {
        _ if item == other => "",
        _ if item.to_lowercase() == other.to_lowercase() => " except for case",
        _ => " in another spelling",
    }
}

/// Errors that are told: members from a damaged file can have one each.
const MOST_TOLD: usize = 10;

/// Everything that is wrong; at least one. Shown with one thing per line, and no more than somebody would read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpecErrors(pub Vec<SpecError>);

impl fmt::Display for SpecErrors {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let more =
            (self.0.len() > MOST_TOLD).then(|| format!("and {} more", self.0.len() - MOST_TOLD));
        let lines: Vec<String> = self
            .0
            .iter()
            .take(MOST_TOLD)
            .map(ToString::to_string)
            .chain(more)
            .collect();
        f.write_str(&lines.join("\n"))
    }
}

impl std::error::Error for SpecErrors {}

/// Something that works, but not as people would expect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum SpecWarning {
    #[error("{voters} voters give a fault tolerance of {}, which is no more than with {}. Use an odd number of voters", .voters.saturating_sub(1) / 2, .voters.saturating_sub(1))]
    EvenVoters { voters: usize },
    #[error(
        "the address {address:?} of {id:?} is a wildcard address, so other servers cannot connect to it"
    )]
    Unspecified { id: String, address: String },
    #[error(
        "the address {address:?} of {id:?} is a loopback address, so servers on other hosts cannot connect to it"
    )]
    Loopback { id: String, address: String },
    #[error("the address {address:?} of {id:?} cannot be used: {reason}")]
    Unreached {
        id: String,
        address: String,
        reason: String,
    },
    #[error(
        "{usual}. A Raft address must use op-conductor's --consensus.port, which is 50050 by default"
    )]
    Ports { usual: String },
}

pub(super) fn warnings(configuration: &Configuration) -> Vec<SpecWarning> {
    let mut warnings: Vec<SpecWarning> = ports_of_others(configuration)
        .map(|usual| SpecWarning::Ports { usual })
        .into_iter()
        .collect();
    let voters = configuration.voters().count();
    if voters.is_multiple_of(2) {
        warnings.push(SpecWarning::EvenVoters { voters });
    }
    let unspecified = configuration
        .servers
        .iter()
        .filter(|server| is_unspecified(&server.address));
    warnings.extend(unspecified.map(|it| SpecWarning::Unspecified {
        id: it.id.clone(),
        address: it.address.clone(),
    }));
    let others = unreachable(configuration).filter(|(server, _)| !is_unspecified(&server.address));
    warnings.extend(others.map(|(server, why)| {
        let (id, address) = (server.id.clone(), server.address.clone());
        match why {
            Unreachable::Own => SpecWarning::Loopback { id, address },
            _ => SpecWarning::Unreached {
                id,
                address,
                reason: why.to_string(),
            },
        }
    }));
    warnings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_almost_the_same_is_told_apart() {
        let differ = [("a", "a"), ("a", "A"), ("a.x", "a.x.")]
            .map(|(item, other)| except_for_case(item, other));
        assert_eq!(differ, ["", " except for case", " in another spelling"]);
    }
}
