//! Members of a cluster, and their suffrage.

use std::borrow::Borrow;
use std::collections::HashSet;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::report;

/// Whether a server's vote counts. (hashicorp/raft configuration.go ServerSuffrage)
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Suffrage {
    /// Counts in elections and commits.
    Voter,
    /// Receives entries only.
    Nonvoter,
    /// Legacy: becomes a voter once it has caught up; counts as a nonvoter.
    Staging,
    /// A number that raft doesn't have: it reads it and counts it as a nonvoter.
    #[serde(untagged)]
    Unknown(u8),
}

impl Suffrage {
    /// The number on disk.
    pub const fn to_byte(self) -> u8 {
        match self {
            Suffrage::Voter => 0,
            Suffrage::Nonvoter => 1,
            Suffrage::Staging => 2,
            Suffrage::Unknown(byte) => byte,
        }
    }

    /// The suffrage with this number.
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

/// One member.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Server {
    /// Whether its vote counts.
    pub suffrage: Suffrage,
    /// op-conductor's `--raft.server.id`.
    #[serde(deserialize_with = "report::name")]
    pub id: String,
    /// `host:port` that the other members dial.
    #[serde(deserialize_with = "report::name")]
    pub address: String,
}

/// The members of a cluster, in their order on disk.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Configuration<S = Arc<Server>> {
    /// All members. Those that several configurations share are held once, unless they are plain [`Server`]s.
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

/// Reasons why raft refuses a configuration. (hashicorp/raft configuration.go checkConfiguration)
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
    /// A member that was read from somewhere.
    pub(super) fn read(suffrage: Suffrage, id: String, address: String) -> Server {
        report::remember(&id);
        report::remember(&address);
        Server {
            suffrage,
            id,
            address,
        }
    }
}

impl<S: Borrow<Server>> Configuration<S> {
    /// Checks it as raft does before it accepts one: ids and addresses present and unique, at least one voter; and that
    /// each suffrage is one that raft writes.
    pub fn check(&self) -> Result<(), ConfigurationError> {
        let (mut ids, mut addresses) = (HashSet::new(), HashSet::new());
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

    /// Members whose vote counts.
    pub fn voters(&self) -> impl Iterator<Item = &Server> {
        self.servers
            .iter()
            .map(Borrow::borrow)
            .filter(|server| server.suffrage == Suffrage::Voter)
    }

    /// Votes that a candidate needs. (hashicorp/raft raft.go quorumSize)
    pub fn quorum(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    /// The member with this id.
    pub fn server(&self, id: &str) -> Option<&Server> {
        self.servers
            .iter()
            .map(Borrow::borrow)
            .find(|server| server.id == id)
    }
}

impl Configuration {
    /// Whether both have the same members, in any order.
    pub fn has_same_members(&self, other: &Configuration) -> bool {
        let set = |configuration: &Configuration| {
            configuration
                .servers
                .iter()
                .cloned()
                .collect::<HashSet<_>>()
        };
        self == other || set(self) == set(other)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn configuration(servers: &[(&str, &str, Suffrage)]) -> Configuration {
        let server = |(id, address, suffrage): &(&str, &str, Suffrage)| Server {
            suffrage: *suffrage,
            id: (*id).to_owned(),
            address: (*address).to_owned(),
        };
        Configuration::from_iter(servers.iter().map(server))
    }

    #[test]
    fn each_rule_of_raft_has_its_error() {
        use ConfigurationError::*;
        use Suffrage::*;
        let refused =
            |servers: &[(&str, &str, Suffrage)]| configuration(servers).check().unwrap_err();
        assert_eq!(
            configuration(&[("a", "x", Voter), ("b", "y", Nonvoter)]).check(),
            Ok(())
        );
        assert_eq!(
            refused(&[("", "x", Voter)]),
            EmptyId {
                address: "x".to_owned()
            }
        );
        assert_eq!(
            refused(&[("a", "", Voter)]),
            EmptyAddress { id: "a".to_owned() }
        );
        assert_eq!(
            refused(&[("a", "x", Voter), ("a", "y", Voter)]),
            DuplicateId { id: "a".to_owned() }
        );
        assert_eq!(
            refused(&[("a", "x", Voter), ("b", "x", Voter)]),
            DuplicateAddress {
                address: "x".to_owned()
            }
        );
        assert_eq!(
            refused(&[("a", "x", Nonvoter), ("b", "y", Staging)]),
            NoVoter
        );
        assert_eq!(refused(&[]), NoVoter);
    }

    #[test]
    fn members_are_the_same_in_any_order() {
        use Suffrage::*;
        let both = configuration(&[("a", "x", Voter), ("b", "y", Voter)]);
        assert!(
            both.has_same_members(&both)
                && both.has_same_members(&configuration(&[("b", "y", Voter), ("a", "x", Voter)]))
        );
        assert!(!both.has_same_members(&configuration(&[("a", "x", Voter), ("b", "y", Nonvoter)])));
    }

    #[test]
    fn a_quorum_is_more_than_half_of_the_voters() {
        use Suffrage::*;
        assert_eq!(
            configuration(&[("a", "x", Voter), ("b", "y", Voter), ("c", "z", Nonvoter)]).quorum(),
            2
        );
    }
}
