//! The validated description of a cluster to generate.
//!
//! Every constructor of [`ClusterSpec`] validates its input, so code that receives a spec needs no
//! further checks.

mod error;
mod list_order;
#[cfg(test)]
mod tests;
mod validate;
mod warning;

use std::fmt;

pub use error::{SpecError, SpecErrors, SpecField};
pub(crate) use list_order::list_order_errors;
use serde::{Deserialize, Serialize};
use validate::UncheckedSpec;
pub use warning::SpecWarning;

use super::server_id::{check_existing_id, check_new_id};
use super::unreachable_members;
use crate::raft::{Configuration, Server, Term};
use crate::text::trim_pasted;

/// Determines which servers can win the first election.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Election {
    /// Only the initial leader can win.
    Named,
    /// Any voter can win.
    Open,
}

impl fmt::Display for Election {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Election::Named => "named",
            Election::Open => "open",
        })
    }
}

/// The unparsed description of a cluster, as the flags of `generate` provide it.
///
/// Lists are separated by commas, and whitespace around an item is ignored.
#[derive(Debug, Clone, Copy)]
pub struct SpecText<'a> {
    /// The Raft addresses of the servers, in the same order as `server_ids`.
    pub nodes: &'a str,
    /// The ids of all servers.
    pub server_ids: &'a str,
    /// The ids of the nonvoters. It is empty if all servers are voters.
    pub nonvoters: &'a str,
    /// The id of the server that must win the first election.
    pub initial_leader: &'a str,
    /// The term of the first log entry.
    pub initial_term: u64,
    /// The name of the network. It is only a label, and has no effect on Raft.
    pub network: Option<&'a str>,
    /// Which servers can win the first election.
    pub election: Election,
}

impl<'a> SpecText<'a> {
    /// Describes a cluster of voters that starts in term 1 and elects `initial_leader`.
    pub const fn new(nodes: &'a str, server_ids: &'a str, initial_leader: &'a str) -> SpecText<'a> {
        SpecText {
            nodes,
            server_ids,
            nonvoters: "",
            initial_leader,
            initial_term: 1,
            network: None,
            election: Election::Named,
        }
    }
}

/// A validated description of a cluster, from which state can be generated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterSpec {
    network: Option<String>,
    configuration: Configuration,
    /// The position of the initial leader in `configuration.servers`.
    leader: usize,
    initial_term: Term,
    election: Election,
    /// Whether only the order of two lists assigns the addresses to the ids.
    is_from_two_lists: bool,
}

impl ClusterSpec {
    /// Parses and validates the description of a cluster.
    ///
    /// # Errors
    /// Returns all problems with the input, not only the first.
    pub fn parse(text: &SpecText<'_>) -> Result<ClusterSpec, SpecErrors> {
        Ok(ClusterSpec {
            is_from_two_lists: true,
            ..ClusterSpec::parse_paired(text)?
        })
    }

    /// Like [`ClusterSpec::parse`], for lists that were made from pairs of an id and an address.
    pub(crate) fn parse_paired(text: &SpecText<'_>) -> Result<ClusterSpec, SpecErrors> {
        let spec = UncheckedSpec::from_text(text).validate_user_input()?;
        Ok(spec.with_network(text.network))
    }

    /// Creates a spec for the members of an existing cluster, in their order. Every member that is
    /// not a voter becomes a nonvoter.
    ///
    /// # Errors
    /// Returns all problems with the input, not only the first.
    pub fn from_members(
        members: &Configuration,
        leader: &str,
        initial_term: Term,
    ) -> Result<ClusterSpec, SpecErrors> {
        UncheckedSpec::from_members(members, leader, initial_term).validate(check_existing_id)
    }

    /// Like [`ClusterSpec::from_members`], but applies the stricter rules for ids that a user
    /// wrote.
    pub(crate) fn from_user_members(
        members: &Configuration,
        leader: &str,
        initial_term: Term,
    ) -> Result<ClusterSpec, SpecErrors> {
        UncheckedSpec::from_members(members, leader, initial_term).validate_user_input()
    }

    /// Sets which servers can win the first election.
    #[must_use]
    pub fn with_election(self, election: Election) -> ClusterSpec {
        ClusterSpec { election, ..self }
    }

    /// Sets the name of the network. An empty name is treated as no name.
    #[must_use]
    pub fn with_network(self, network: Option<&str>) -> ClusterSpec {
        let network = network.map(trim_pasted).filter(|name| !name.is_empty());

        ClusterSpec {
            network: network.map(str::to_owned),
            ..self
        }
    }

    /// Returns warnings about settings that are valid but probably unintended.
    pub fn warnings(&self) -> Vec<SpecWarning> {
        warning::find_warnings(&self.configuration)
    }

    /// Returns an error for each id that is not allowed for a new server.
    ///
    /// Existing state can have such ids, so callers apply this check only when they create new
    /// state.
    pub(crate) fn new_id_errors(&self) -> Vec<SpecError> {
        let mut errors = Vec::new();
        for (position, server) in (1..).zip(&self.configuration.servers) {
            if let Err(error) = check_new_id(&server.id) {
                errors.push(SpecError::Id {
                    position,
                    item: server.id.clone(),
                    error,
                });
            }
        }
        errors
    }

    /// Returns an error for each address that the other members cannot reach.
    ///
    /// Existing state can have such addresses, so callers apply this check only when they create
    /// new state.
    pub(crate) fn reachability_errors(&self) -> Vec<SpecError> {
        let servers = &self.configuration.servers;
        let mut errors = Vec::new();
        for (server, reason) in unreachable_members(&self.configuration) {
            let index = servers.iter().position(|member| member.id == server.id);
            errors.push(SpecError::UnreachableAddress {
                position: index.unwrap_or_default() + 1,
                item: server.address.clone(),
                reason: reason.to_string(),
            });
        }
        errors
    }

    /// Returns an error for each address that appears to belong to another id of the two lists.
    ///
    /// Existing state can have such addresses, so callers apply this check only when they create
    /// new state.
    pub(crate) fn order_errors(&self) -> Vec<SpecError> {
        if !self.is_from_two_lists {
            return Vec::new();
        }
        list_order_errors(&self.configuration)
    }

    /// Returns the name of the network. It is only a label, and has no effect on Raft.
    pub fn network(&self) -> Option<&str> {
        self.network.as_deref()
    }

    /// Returns all members, in the order in which they were given.
    pub fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    /// Returns the initial leader, which is always a voter.
    pub fn leader(&self) -> &Server {
        &self.configuration.servers[self.leader]
    }

    /// Returns the term of the first log entry. It is at least 1, and low enough that neither the
    /// generated terms nor the next election overflow.
    pub fn initial_term(&self) -> Term {
        self.initial_term
    }

    /// Returns which servers can win the first election.
    pub fn election(&self) -> Election {
        self.election
    }
}
