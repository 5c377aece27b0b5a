//! Validates the ids, addresses, leader and term of a cluster, and collects all errors.

use std::collections::{HashMap, HashSet};

use super::{ClusterSpec, Election, SpecError, SpecErrors, SpecField, SpecText};
use crate::cluster::server_id::{check_new_id, check_user_id};
use crate::cluster::{NameError, canonical_address, check_address};
use crate::raft::{Configuration, MAX_INDEX_OR_TERM, Server, Suffrage, Term};
use crate::text::{split_list, trim_pasted};

/// The maximum number of servers. Real clusters have 3 to 7.
///
/// Each server's state lists all servers, so disk space and time grow quadratically.
const MAX_SERVERS: usize = 2000;

/// A function that checks one server id. The rules differ between new and existing servers.
type IdCheck = fn(&str) -> Result<(), NameError>;

/// The description of a cluster, split into items but not yet validated.
pub(super) struct UncheckedSpec<'a> {
    ids: Vec<&'a str>,
    addresses: Vec<&'a str>,
    nonvoters: Vec<&'a str>,
    leader: &'a str,
    initial_term: Term,
    election: Election,
}

impl<'a> UncheckedSpec<'a> {
    pub(super) fn from_text(text: &SpecText<'a>) -> Self {
        let nonvoters = if trim_pasted(text.nonvoters).is_empty() {
            Vec::new()
        } else {
            split_list(text.nonvoters)
        };
        UncheckedSpec {
            ids: split_list(text.server_ids),
            addresses: split_list(text.nodes),
            nonvoters,
            leader: trim_pasted(text.initial_leader),
            initial_term: Term(text.initial_term),
            election: text.election,
        }
    }

    pub(super) fn from_members(
        members: &'a Configuration,
        leader: &'a str,
        initial_term: Term,
    ) -> Self {
        let servers = &members.servers;
        let nonvoters = servers
            .iter()
            .filter(|server| server.suffrage != Suffrage::Voter);
        UncheckedSpec {
            ids: servers.iter().map(|server| server.id.as_str()).collect(),
            addresses: servers
                .iter()
                .map(|server| server.address.as_str())
                .collect(),
            nonvoters: nonvoters.map(|server| server.id.as_str()).collect(),
            leader,
            initial_term,
            election: Election::Named,
        }
    }

    /// Validates a description that a user wrote, whose servers may already exist.
    ///
    /// If it is invalid, it is checked again with the stricter rules for new ids. An id with an
    /// unusual character is often the cause of the other errors, so it is reported with them.
    pub(super) fn validate_user_input(&self) -> Result<ClusterSpec, SpecErrors> {
        self.validate(check_user_id)
            .or_else(|_| self.validate(check_new_id))
    }

    /// Builds the spec, or returns all errors. `check_id` is applied to each server id.
    pub(super) fn validate(&self, check_id: IdCheck) -> Result<ClusterSpec, SpecErrors> {
        if self.ids.len() > MAX_SERVERS {
            let error = SpecError::TooMany {
                ids: self.ids.len(),
                most: MAX_SERVERS,
            };
            return Err(SpecErrors(vec![error]));
        }

        let mut errors = self.list_errors(check_id);
        let leader = self.find_leader();
        if let Err(error) = &leader {
            errors.push(error.clone());
        }

        let configuration = self.configuration();
        let voter_count = self.voter_count();
        if voter_count == 0 {
            errors.push(SpecError::NoVoter);
        }
        if let Err(error) = self.check_term(voter_count) {
            errors.push(error);
        }

        match leader {
            Ok(leader) if errors.is_empty() => Ok(ClusterSpec {
                network: None,
                configuration,
                leader,
                initial_term: self.initial_term,
                election: self.election,
                is_from_two_lists: false,
            }),
            _ => Err(SpecErrors(errors)),
        }
    }

    /// Returns the errors in the lists of ids, addresses and nonvoters.
    fn list_errors(&self, check_id: IdCheck) -> Vec<SpecError> {
        let mut errors = Vec::new();
        if self.ids.len() != self.addresses.len() {
            errors.push(SpecError::Lengths {
                ids: self.ids.len(),
                addresses: self.addresses.len(),
            });
        }

        errors.extend(item_errors(
            &self.ids,
            SpecField::ServerIds,
            |position, item| {
                check_id(item).map_err(|error| SpecError::Id {
                    position,
                    item: item.to_owned(),
                    error,
                })
            },
        ));
        errors.extend(item_errors(
            &self.addresses,
            SpecField::Nodes,
            |position, item| {
                check_address(item).map_err(|error| SpecError::Address {
                    position,
                    item: item.to_owned(),
                    error,
                })
            },
        ));

        let known_ids: HashSet<&str> = self.ids.iter().copied().collect();
        errors.extend(item_errors(
            &self.nonvoters,
            SpecField::Nonvoters,
            |position, item| {
                if known_ids.contains(item) {
                    Ok(())
                } else {
                    Err(SpecError::UnknownNonvoter {
                        position,
                        item: item.to_owned(),
                    })
                }
            },
        ));
        errors
    }

    /// Returns the position of the initial leader among the ids. The leader must be a voter.
    fn find_leader(&self) -> Result<usize, SpecError> {
        let leader = self.leader.to_owned();
        let Some(position) = self.ids.iter().position(|id| *id == leader) else {
            return Err(SpecError::UnknownLeader { leader });
        };
        if self.nonvoters.contains(&self.leader) {
            return Err(SpecError::NonvotingLeader { leader });
        }
        Ok(position)
    }

    fn voter_count(&self) -> usize {
        let nonvoters: HashSet<&str> = self.nonvoters.iter().copied().collect();
        self.ids
            .iter()
            .filter(|id| !nonvoters.contains(*id))
            .count()
    }

    /// Checks that the initial term is positive, and leaves space for the terms that follow it.
    fn check_term(&self, voter_count: usize) -> Result<(), SpecError> {
        // A plan with an initial leader uses one further term per voter, and the first election
        // needs one more.
        let planned_terms = match self.election {
            Election::Named => voter_count as u64,
            Election::Open => 0,
        };
        let max = MAX_INDEX_OR_TERM - planned_terms - 1;
        match self.initial_term.0 {
            0 => Err(SpecError::ZeroTerm),
            term if term > max => Err(SpecError::TermTooHigh { term, max }),
            _ => Ok(()),
        }
    }

    /// Pairs each id with its address and its suffrage.
    fn configuration(&self) -> Configuration {
        let nonvoters: HashSet<&str> = self.nonvoters.iter().copied().collect();
        self.ids
            .iter()
            .zip(&self.addresses)
            .map(|(&id, &address)| {
                let suffrage = if nonvoters.contains(id) {
                    Suffrage::Nonvoter
                } else {
                    Suffrage::Voter
                };
                Server {
                    suffrage,
                    id: id.to_owned(),
                    address: address.to_owned(),
                }
            })
            .collect()
    }
}

/// Returns an error for each item that fails `check_item` or duplicates an earlier item.
///
/// `check_item` receives the position of the item, counted from 1.
fn item_errors(
    items: &[&str],
    field: SpecField,
    check_item: impl Fn(usize, &str) -> Result<(), SpecError>,
) -> Vec<SpecError> {
    let mut errors = Vec::new();
    let mut first_occurrences: HashMap<String, (usize, &str)> = HashMap::new();
    for (position, &item) in (1..).zip(items) {
        if let Err(error) = check_item(position, item) {
            errors.push(error);
            continue;
        }

        // Host names ignore case, and so do directory names on some file systems.
        let key = if field == SpecField::Nodes {
            canonical_address(item)
        } else {
            item.to_lowercase()
        };
        let (first, other) = *first_occurrences.entry(key).or_insert((position, item));
        if first != position {
            errors.push(SpecError::Duplicate {
                field,
                position,
                item: item.to_owned(),
                first,
                other: other.to_owned(),
            });
        }
    }
    errors
}
