//! The Raft configuration: the members of a cluster and their suffrage.

use std::borrow::Borrow;
use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// Whether a server's vote counts. (hashicorp/raft configuration.go ServerSuffrage)
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(
    rename_all = "lowercase",
    expecting = "unknown suffrage, expected voter, nonvoter, staging or a number"
)]
pub enum Suffrage {
    /// The server counts towards the quorum for elections and commits.
    Voter,
    /// The server receives entries but does not vote.
    Nonvoter,
    /// A legacy state for a server that becomes a voter once it has caught up. Raft treats it as a
    /// nonvoter.
    Staging,
    /// A value that Raft does not define. Raft decodes it and treats the server as a nonvoter.
    #[serde(untagged)]
    Unknown(u8),
}

impl Suffrage {
    /// Returns the number that represents this suffrage on disk.
    pub const fn to_byte(self) -> u8 {
        match self {
            Suffrage::Voter => 0,
            Suffrage::Nonvoter => 1,
            Suffrage::Staging => 2,
            Suffrage::Unknown(byte) => byte,
        }
    }

    /// Returns the suffrage that `byte` represents on disk.
    pub const fn from_byte(byte: u8) -> Suffrage {
        match byte {
            0 => Suffrage::Voter,
            1 => Suffrage::Nonvoter,
            2 => Suffrage::Staging,
            byte => Suffrage::Unknown(byte),
        }
    }
}

impl fmt::Display for Suffrage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Suffrage::Voter => "Voter",
            Suffrage::Nonvoter => "Nonvoter",
            Suffrage::Staging => "Staging",
            Suffrage::Unknown(byte) => return write!(f, "suffrage {byte}"),
        })
    }
}

/// A member of a cluster.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Server {
    /// Whether the server's vote counts.
    pub suffrage: Suffrage,
    /// op-conductor's `--raft.server.id`.
    pub id: String,
    /// `host:port` that the other members dial.
    pub address: String,
}

/// The members of a cluster, in their order on disk.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Configuration<S = Arc<Server>> {
    /// All members. By default, each is in an [`Arc`], so that configurations can share them.
    pub servers: Vec<S>,
}

impl Default for Configuration {
    fn default() -> Configuration {
        Configuration {
            servers: Vec::new(),
        }
    }
}

impl PartialEq<Configuration<Server>> for Configuration {
    fn eq(&self, other: &Configuration<Server>) -> bool {
        self.servers.iter().map(Arc::as_ref).eq(&other.servers)
    }
}

impl PartialEq<Configuration> for Configuration<Server> {
    fn eq(&self, other: &Configuration) -> bool {
        other == self
    }
}

impl PartialEq<Server> for Arc<Server> {
    fn eq(&self, other: &Server) -> bool {
        self.as_ref() == other
    }
}

impl FromIterator<Server> for Configuration {
    fn from_iter<T: IntoIterator<Item = Server>>(servers: T) -> Configuration {
        Configuration {
            servers: servers.into_iter().map(Arc::new).collect(),
        }
    }
}

/// Reasons why Raft rejects a configuration. (hashicorp/raft configuration.go checkConfiguration)
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum ConfigurationError {
    #[error("the server at {address:?} has an empty id")]
    EmptyId { address: String },
    #[error("server {id:?} has an empty address")]
    EmptyAddress { id: String },
    #[error("two servers have the id {id:?}")]
    DuplicateId { id: String },
    #[error("two servers have the address {address:?}")]
    DuplicateAddress { address: String },
    #[error("no server is a voter")]
    NoVoter,
    #[error("server {id:?} has the unknown suffrage {suffrage} (expected 0, 1 or 2)")]
    UnknownSuffrage { id: String, suffrage: u8 },
}

impl Server {
    /// Creates a member from fields that were read from a file.
    pub(super) fn read(suffrage: Suffrage, id: String, address: String) -> Server {
        Server {
            suffrage,
            id,
            address,
        }
    }
}

impl<S: Borrow<Server>> Configuration<S> {
    /// Validates the configuration by Raft's rules: ids and addresses must be non-empty and unique,
    /// and there must be a voter. In addition, each suffrage must be one that Raft defines.
    pub fn check(&self) -> Result<(), ConfigurationError> {
        let mut ids = HashSet::new();
        let mut addresses = HashSet::new();
        for server in &self.servers {
            let Server {
                id,
                address,
                suffrage,
            } = server.borrow();
            if let Suffrage::Unknown(suffrage) = *suffrage {
                return Err(ConfigurationError::UnknownSuffrage {
                    id: id.clone(),
                    suffrage,
                });
            }
            if id.is_empty() {
                return Err(ConfigurationError::EmptyId {
                    address: address.clone(),
                });
            }
            if address.is_empty() {
                return Err(ConfigurationError::EmptyAddress { id: id.clone() });
            }
            if !ids.insert(id) {
                return Err(ConfigurationError::DuplicateId { id: id.clone() });
            }
            if !addresses.insert(address) {
                return Err(ConfigurationError::DuplicateAddress {
                    address: address.clone(),
                });
            }
        }
        if self.voters().next().is_none() {
            return Err(ConfigurationError::NoVoter);
        }
        Ok(())
    }

    /// Returns the members whose vote counts.
    pub fn voters(&self) -> impl Iterator<Item = &Server> {
        self.servers
            .iter()
            .map(Borrow::borrow)
            .filter(|server| server.suffrage == Suffrage::Voter)
    }

    /// Returns the number of votes that a candidate needs to win. (hashicorp/raft raft.go
    /// quorumSize)
    pub fn quorum(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    /// Returns the member with the given id.
    pub fn server(&self, id: &str) -> Option<&Server> {
        self.servers
            .iter()
            .map(Borrow::borrow)
            .find(|server| server.id == id)
    }
}

impl Configuration {
    /// Returns whether both configurations have the same members, in any order.
    pub fn has_same_members(&self, other: &Configuration) -> bool {
        self == other || self.member_set() == other.member_set()
    }

    fn member_set(&self) -> HashSet<&Server> {
        self.servers.iter().map(Arc::as_ref).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a configuration from the id, address and suffrage of each server.
    fn configuration(servers: &[(&str, &str, Suffrage)]) -> Configuration {
        servers
            .iter()
            .map(|&(id, address, suffrage)| Server {
                suffrage,
                id: id.to_owned(),
                address: address.to_owned(),
            })
            .collect()
    }

    fn check_error(servers: &[(&str, &str, Suffrage)]) -> ConfigurationError {
        configuration(servers).check().unwrap_err()
    }

    #[test]
    fn each_violated_rule_has_its_own_error() {
        use ConfigurationError::*;
        use Suffrage::*;

        assert_eq!(
            configuration(&[("a", "x", Voter), ("b", "y", Nonvoter)]).check(),
            Ok(())
        );
        assert_eq!(
            check_error(&[("", "x", Voter)]),
            EmptyId {
                address: "x".to_owned()
            }
        );
        assert_eq!(
            check_error(&[("a", "", Voter)]),
            EmptyAddress { id: "a".to_owned() }
        );
        assert_eq!(
            check_error(&[("a", "x", Voter), ("a", "y", Voter)]),
            DuplicateId { id: "a".to_owned() }
        );
        assert_eq!(
            check_error(&[("a", "x", Voter), ("b", "x", Voter)]),
            DuplicateAddress {
                address: "x".to_owned()
            }
        );
        assert_eq!(
            check_error(&[("a", "x", Nonvoter), ("b", "y", Staging)]),
            NoVoter
        );
        assert_eq!(check_error(&[]), NoVoter);
    }

    #[test]
    fn member_comparison_ignores_order() {
        use Suffrage::*;
        let two_voters = configuration(&[("a", "x", Voter), ("b", "y", Voter)]);
        assert!(
            two_voters.has_same_members(&two_voters)
                && two_voters
                    .has_same_members(&configuration(&[("b", "y", Voter), ("a", "x", Voter)]))
        );
        assert!(
            !two_voters
                .has_same_members(&configuration(&[("a", "x", Voter), ("b", "y", Nonvoter)]))
        );
    }

    #[test]
    fn quorum_is_majority_of_voters() {
        use Suffrage::*;
        assert_eq!(
            configuration(&[("a", "x", Voter), ("b", "y", Voter), ("c", "z", Nonvoter)]).quorum(),
            2
        );
    }
}
