//! The cluster that the operator asks for: its servers, parsed and validated. No bytes, no I/O.
//!
//! [`ClusterSpec::parse`] is the only way to a [`ClusterSpec`], so a spec needs no further check.

mod described;
mod dial;
mod file;
mod formats;
mod member;
mod members;
mod name_error;
mod names;
mod problem;
mod reach;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet};
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::raft::{Configuration, LAST_NUMBER, Server, Suffrage, Term};
use crate::report::{items, plain, remember};
pub(crate) use described::Described;
pub(crate) use dial::canonical_address;
#[doc(hidden)]
pub use dial::check_address;
pub use file::{CLUSTER_FILE, ClusterFile};
pub(crate) use formats::answer_in;
pub use members::{MemberList, MembersError, MembersFile};
pub use name_error::NameError;
// Its names up to 0.3.0.
#[doc(hidden)]
pub use names::check_id;
use names::{check_known_id, check_typed_id};
pub(crate) use names::{check_new_id, have_common_member, member_meant};
#[doc(hidden)]
pub use problem::SpecField as Flag;
pub use problem::{SpecError, SpecErrors, SpecField, SpecWarning};
pub(crate) use reach::{
    Unreachable, is_own_machine, is_same_place, ports_of_others, probably_meant, several_zones,
    unreachable,
};
#[doc(hidden)]
pub use {NameError as AddressError, NameError as IdError};

/// Servers that may win the first election.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Election {
    /// Only the named leader.
    Named,
    /// Any voter.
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

/// The operator's words, as `generate` takes them. Lists are separated by commas; blanks around an item are ignored.
#[derive(Debug, Clone, Copy)]
pub struct SpecText<'a> {
    /// Addresses, in the order of the ids.
    pub nodes: &'a str,
    /// Ids.
    pub server_ids: &'a str,
    /// Ids; blank if all servers vote.
    pub nonvoters: &'a str,
    /// Id of the server that must win the first election.
    pub initial_leader: &'a str,
    /// Term of the first entry.
    pub initial_term: u64,
    /// A label, without effect on raft.
    pub network: Option<&'a str>,
    /// Servers that may win the first election.
    pub election: Election,
}

impl<'a> SpecText<'a> {
    /// A cluster of voters whose first leader is named, from term 1 on.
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

/// A cluster that can be generated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClusterSpec {
    network: Option<String>,
    configuration: Configuration,
    leader: usize,
    initial_term: Term,
    election: Election,
}

impl ClusterSpec {
    /// Parses the operator's words.
    ///
    /// # Errors
    /// Everything that is wrong with them, not only the first.
    pub fn parse(text: &SpecText<'_>) -> Result<ClusterSpec, SpecErrors> {
        let lists = Lists {
            ids: items(text.server_ids),
            addresses: items(text.nodes),
            nonvoters: if plain(text.nonvoters).is_empty() {
                Vec::new()
            } else {
                items(text.nonvoters)
            },
            leader: plain(text.initial_leader),
        };
        Ok(lists
            .check_typed(Term(text.initial_term), text.election)?
            .with_network(text.network))
    }

    /// Makes a cluster of known members, in their order, with a named leader. Who is not a voter is a nonvoter.
    ///
    /// # Errors
    /// Everything that is wrong with them, not only the first.
    pub fn from_members(
        members: &Configuration,
        leader: &str,
        initial_term: Term,
    ) -> Result<ClusterSpec, SpecErrors> {
        Lists::of(members, leader).check(check_known_id, initial_term, Election::Named)
    }

    /// Like [`ClusterSpec::from_members`], for members that somebody wrote.
    pub(crate) fn from_typed_members(
        members: &Configuration,
        leader: &str,
        term: Term,
    ) -> Result<ClusterSpec, SpecErrors> {
        Lists::of(members, leader).check_typed(term, Election::Named)
    }

    /// This cluster with another rule for its first election.
    #[must_use]
    pub fn with_election(self, election: Election) -> ClusterSpec {
        ClusterSpec { election, ..self }
    }

    /// This cluster with a label; a blank one is none.
    #[must_use]
    pub fn with_network(self, network: Option<&str>) -> ClusterSpec {
        let network = network.map(plain).filter(|network| !network.is_empty());
        ClusterSpec {
            network: network
                .inspect(|network| remember(network))
                .map(str::to_owned),
            ..self
        }
    }

    /// Something that works, but not as people would expect.
    pub fn warnings(&self) -> Vec<SpecWarning> {
        problem::warnings(&self.configuration)
    }

    /// Ids that no new server gets. State that is there can have some: only new state is refused for them.
    pub(crate) fn odd_ids(&self) -> Vec<SpecError> {
        let ids = (1..).zip(&self.configuration.servers);
        let error = |(position, server): (usize, &Arc<Server>)| {
            let error = check_new_id(&server.id).err()?;
            Some(SpecError::Id {
                position,
                item: server.id.clone(),
                error,
            })
        };
        ids.filter_map(error).collect()
    }

    /// Members that the others can't reach. State that is there can have some: only new state is refused for them.
    pub(crate) fn unreached(&self) -> Vec<SpecError> {
        let servers = &self.configuration.servers;
        let error = |(server, why): (&Server, Unreachable<'_>)| SpecError::Unreached {
            position: 1 + servers
                .iter()
                .position(|it| it.id == server.id)
                .unwrap_or_default(),
            item: server.address.clone(),
            reason: why.to_string(),
        };
        unreachable(&self.configuration).map(error).collect()
    }

    /// Name of the network: a label, without effect on raft.
    pub fn network(&self) -> Option<&str> {
        self.network.as_deref()
    }

    /// All members, in the order of the ids.
    pub fn configuration(&self) -> &Configuration {
        &self.configuration
    }

    /// The named leader, a voter.
    pub fn leader(&self) -> &Server {
        &self.configuration.servers[self.leader]
    }

    /// The term of the first entry; at least 1, and no term of the plan or of the next election overflows.
    pub fn initial_term(&self) -> Term {
        self.initial_term
    }

    /// Servers that may win the first election.
    pub fn election(&self) -> Election {
        self.election
    }
}

/// Each server's state lists all servers, so ten times as many need a hundred times the room and the time. Clusters have 3 to 7.
const MOST_SERVERS: usize = 2000;

/// Check of a server's id.
type CheckId = fn(&str) -> Result<(), NameError>;

/// The servers by their ids and addresses, not checked yet.
struct Lists<'a> {
    ids: Vec<&'a str>,
    addresses: Vec<&'a str>,
    nonvoters: Vec<&'a str>,
    leader: &'a str,
}

impl<'a> Lists<'a> {
    fn of(members: &'a Configuration, leader: &'a str) -> Lists<'a> {
        let servers = &members.servers;
        let others = servers
            .iter()
            .filter(|server| server.suffrage != Suffrage::Voter);
        Lists {
            ids: servers.iter().map(|server| server.id.as_str()).collect(),
            addresses: servers
                .iter()
                .map(|server| server.address.as_str())
                .collect(),
            nonvoters: others.map(|server| server.id.as_str()).collect(),
            leader,
        }
    }

    /// Like [`Lists::check`], for what somebody typed. What only new servers can't have is told beside other errors: it may be their cause.
    fn check_typed(
        &self,
        initial_term: Term,
        election: Election,
    ) -> Result<ClusterSpec, SpecErrors> {
        self.check(check_typed_id, initial_term, election)
            .or_else(|_| self.check(check_new_id, initial_term, election))
    }

    fn check(
        &self,
        check_id: CheckId,
        initial_term: Term,
        election: Election,
    ) -> Result<ClusterSpec, SpecErrors> {
        let mut errors = Vec::new();
        let Lists {
            ids,
            addresses,
            nonvoters,
            leader,
        } = self;
        if ids.len() > MOST_SERVERS {
            return Err(SpecErrors(vec![SpecError::TooMany {
                ids: ids.len(),
                most: MOST_SERVERS,
            }]));
        }
        let known: HashSet<&str> = ids.iter().copied().collect();
        let never_vote: HashSet<&str> = nonvoters.iter().copied().collect();
        if ids.len() != addresses.len() {
            errors.push(SpecError::Lengths {
                ids: ids.len(),
                addresses: addresses.len(),
            });
        }
        check_items(ids, SpecField::ServerIds, &mut errors, |position, item| {
            let error = check_id(item).err()?;
            Some(SpecError::Id {
                position,
                item: item.to_owned(),
                error,
            })
        });
        check_items(
            addresses,
            SpecField::Nodes,
            &mut errors,
            |position, item| {
                let error = check_address(item).err()?;
                Some(SpecError::Address {
                    position,
                    item: item.to_owned(),
                    error,
                })
            },
        );
        check_items(
            nonvoters,
            SpecField::Nonvoters,
            &mut errors,
            |position, item| {
                (!known.contains(item)).then(|| SpecError::UnknownNonvoter {
                    position,
                    item: item.to_owned(),
                })
            },
        );
        let leader = find_leader(leader, ids, nonvoters)
            .map_err(|error| errors.push(error))
            .ok();
        let voter_count = ids.iter().filter(|id| !never_vote.contains(*id)).count();
        if voter_count == 0 {
            errors.push(SpecError::NoVoter);
        }
        // The plan's last term and the terms of later elections must fit too, with room for a cluster's whole life.
        let max = LAST_NUMBER
            - if election == Election::Named {
                voter_count as u64
            } else {
                0
            }
            - 1;
        errors.extend((initial_term.0 == 0).then_some(SpecError::ZeroTerm));
        errors.extend((initial_term.0 > max).then_some(SpecError::TermTooHigh {
            term: initial_term.0,
            max,
        }));
        let Some(leader) = leader.filter(|_| errors.is_empty()) else {
            return Err(SpecErrors(errors));
        };
        let server = |(id, address): (&&str, &&str)| {
            let suffrage = if never_vote.contains(id) {
                Suffrage::Nonvoter
            } else {
                Suffrage::Voter
            };
            Server {
                suffrage,
                id: (*id).to_owned(),
                address: (*address).to_owned(),
            }
        };
        let configuration = ids.iter().zip(addresses).map(server).collect();
        Ok(ClusterSpec {
            network: None,
            configuration,
            leader,
            initial_term,
            election,
        })
    }
}

/// Adds what is wrong with each item, and sound items that are there twice. Positions count from 1.
fn check_items<'a>(
    items: &[&'a str],
    field: SpecField,
    errors: &mut Vec<SpecError>,
    check: impl Fn(usize, &str) -> Option<SpecError>,
) {
    let mut seen: HashMap<String, (usize, &'a str)> = HashMap::new();
    for (position, &item) in (1..).zip(items) {
        if let Some(error) = check(position, item) {
            errors.push(error);
            continue;
        }
        // Case doesn't count in host names, nor in the names of directories on some file systems.
        let folded = if field == SpecField::Nodes {
            canonical_address(item)
        } else {
            item.to_lowercase()
        };
        if let Some(&(first, other)) = seen.get(&folded) {
            let (item, other) = (item.to_owned(), other.to_owned());
            errors.push(SpecError::Duplicate {
                field,
                position,
                item,
                first,
                other,
            });
        } else {
            seen.insert(folded, (position, item));
        }
    }
}

fn find_leader(leader: &str, ids: &[&str], nonvoters: &[&str]) -> Result<usize, SpecError> {
    match ids.iter().position(|id| *id == leader) {
        None => Err(SpecError::UnknownLeader {
            leader: leader.to_owned(),
        }),
        Some(_) if nonvoters.contains(&leader) => Err(SpecError::NonvotingLeader {
            leader: leader.to_owned(),
        }),
        Some(position) => Ok(position),
    }
}
