//! The members that a cluster should have, by a file that somebody keeps.

use std::collections::HashSet;
use std::sync::Arc;

use serde_json::{Map, Value};

use super::described::{Described, Fields};
use super::{NameError, check_address};
use crate::raft::Server;

/// The members that a file names; of several networks, those of each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MembersFile {
    pub(super) lists: Vec<MemberList>,
    /// The object that has the list, if one does.
    pub(super) object: Map<String, Value>,
}

/// The members of one network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberList {
    /// Name of the network, where the file names it.
    pub network: Option<String>,
    /// All members, in the order of the file.
    pub servers: Vec<Arc<Server>>,
}

impl MembersFile {
    /// What the file says besides the members. Its label is none of the networks: there is one list, for any name.
    ///
    /// # Errors
    /// Fails if a field can't be what it says, or may be meant to be another one.
    pub(crate) fn described(&self) -> Result<Described, MembersError> {
        Described::read(Fields(&self.object))
    }

    /// The list of the network that the servers `ids` are in: the only list, or the one that shares most servers with them.
    ///
    /// # Errors
    /// Fails if no network has one of these servers, or its list is empty or has a duplicate id or an invalid address.
    pub fn list_of(&self, ids: &[&str]) -> Result<&MemberList, MembersError> {
        let shared = |list: &&MemberList| {
            list.servers
                .iter()
                .filter(|server| ids.contains(&server.id.as_str()))
                .count()
        };
        let list = match self.lists.as_slice() {
            [only] => only,
            several => several
                .iter()
                .max_by_key(shared)
                .filter(|list| shared(list) > 0)
                .ok_or_else(|| {
                    let ids = ids.iter().map(|id| (*id).to_owned()).collect();
                    MembersError::OtherNetworks {
                        networks: self.networks(),
                        ids,
                    }
                })?,
        };
        list.check()?;
        Ok(list)
    }

    /// The list of the network `name`. A file that doesn't name its networks has one list, for any name.
    ///
    /// # Errors
    /// Fails if the file has no network of this name, or several and `name` is none, or if the list is empty or has a
    /// duplicate id or an invalid address.
    pub fn list_of_network(&self, name: Option<&str>) -> Result<&MemberList, MembersError> {
        let list = match (self.lists.as_slice(), name) {
            ([only], None) => only,
            ([only], Some(_)) if only.network.is_none() => only,
            (lists, Some(name)) => lists
                .iter()
                .find(|list| list.network.as_deref() == Some(name))
                .ok_or_else(|| MembersError::UnknownNetwork {
                    name: name.to_owned(),
                    networks: self.networks(),
                })?,
            (_, None) => {
                return Err(MembersError::SeveralNetworks {
                    networks: self.networks(),
                });
            }
        };
        list.check()?;
        Ok(list)
    }

    fn networks(&self) -> Vec<String> {
        self.lists
            .iter()
            .filter_map(|list| list.network.clone())
            .collect()
    }
}

impl MemberList {
    fn check(&self) -> Result<(), MembersError> {
        if self.servers.is_empty() {
            return Err(MembersError::Empty);
        }
        let mut ids = HashSet::new();
        for server in &self.servers {
            let (id, address) = (server.id.clone(), server.address.clone());
            check_address(&server.address).map_err(|reason| MembersError::Address {
                id,
                address,
                reason,
            })?;
            if !ids.insert(&server.id) {
                return Err(MembersError::Duplicate {
                    id: server.id.clone(),
                });
            }
        }
        Ok(())
    }
}

/// The formats that [`MembersFile::parse`](super::MembersFile::parse) reads.
const MEMBERS_FORMATS: &str = "Supported formats are cluster.json, peers.json, a response of conductor_clusterMembership, and the config.toml of op-conductor-ops";

/// Reasons why a file doesn't say which members a cluster should have.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum MembersError {
    #[error("invalid JSON ({0}). {MEMBERS_FORMATS}")]
    Json(serde_json::Error),
    #[error("the file is neither JSON nor valid TOML ({}). {MEMBERS_FORMATS}", crate::report::describe_toml_error(.0))]
    Toml(toml::de::Error),
    #[error("the file contains {found}. {MEMBERS_FORMATS}")]
    Form { found: &'static str },
    #[error("line {line} contains the typographic quote {quote:?} (U+{:04X}) instead of an ASCII quote", u32::from(*.quote))]
    Quote { line: usize, quote: char },
    #[error("the response is the RPC error {code}: {message}")]
    Answer { code: i64, message: String },
    #[error(
        "expected a single response of conductor_clusterMembership, found a batch of {count} responses"
    )]
    Batch { count: usize },
    #[error(
        "this peers.json has the old format, a list of addresses. Use the current format, with one object per server: {{\"id\", \"address\", \"non_voter\"}}"
    )]
    OldPeers,
    #[error("{place}: expected a valid {expected:?} field, found {found}")]
    Member {
        place: String,
        expected: &'static str,
        found: String,
    },
    #[error(
        "cannot tell whether {id} is a voter, because the key {keys} is unknown. Use suffrage, non_voter or voting"
    )]
    Vote { id: String, keys: String },
    #[error("the keys {one} and {other} disagree on whether {id} is a voter")]
    Votes {
        id: String,
        one: String,
        other: String,
    },
    #[error(
        "the file is valid {form}, but has no list of servers (found {found}). {MEMBERS_FORMATS}"
    )]
    NoList { form: &'static str, found: String },
    #[error(
        "expected format_version {expected}, found {found}. The file was written by a newer op-conductor-init"
    )]
    Version { expected: u32, found: String },
    #[error("{key}: expected {expected}, found {found}")]
    Field {
        key: String,
        expected: &'static str,
        found: String,
    },
    #[error("unknown key {keys}. Did you mean {missing}?")]
    UnknownKeys { keys: String, missing: String },
    #[error("{id} has the unknown suffrage {found} (expected voter, nonvoter, staging, 0, 1 or 2)")]
    Suffrage { id: String, found: String },
    #[error("{id}: the address {address:?} {reason}")]
    Address {
        id: String,
        address: String,
        reason: NameError,
    },
    #[error("the server {id} is listed twice")]
    Duplicate { id: String },
    #[error("the list of servers is empty")]
    Empty,
    #[error("networks.{network} lists {id}, but the table sequencers.{id} is missing")]
    Undescribed { network: String, id: String },
    #[error("the file has no network {name:?} (available: {})", networks.join(", "))]
    UnknownNetwork { name: String, networks: Vec<String> },
    #[error("the file describes several networks: {}", networks.join(", "))]
    SeveralNetworks { networks: Vec<String> },
    #[error("none of the networks {} has a server named {}", networks.join(", "), ids.join(" or "))]
    OtherNetworks {
        networks: Vec<String>,
        ids: Vec<String>,
    },
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::Election;
    use crate::raft::Term;

    #[test]
    fn a_list_that_is_none_of_a_cluster_is_refused_by_whatever_way_it_is_asked_for() {
        let server = r#"{"id":"a","addr":"x:1","suffrage":0}"#;
        let file = MembersFile::parse(&format!(r#"{{"servers":[{server},{server}]}}"#)).unwrap();
        for list in [
            file.list_of(&["a"]),
            file.list_of_network(None),
            file.list_of_network(Some("x")),
        ] {
            assert!(
                matches!(list, Err(MembersError::Duplicate { .. })),
                "{list:?}"
            );
        }
    }

    #[test]
    fn what_cluster_json_says_besides_is_read_or_refused() {
        let file = |rest: &str| {
            let text = format!(r#"{{"servers":[{{"id":"a","address":"x:1"}}]{rest}}}"#);
            MembersFile::parse(&text)
                .and_then(|file| file.described())
                .map_err(|error| error.to_string())
        };
        let described =
            file(r#","Network":"x","leader":" a ","election":"Open","initial-term":"5""#).unwrap();
        assert_eq!(
            (described.network.as_deref(), described.leader.as_deref()),
            (Some("x"), Some("a"))
        );
        assert_eq!(
            (described.election, described.initial_term),
            (Some(Election::Open), Some(Term(5)))
        );
        assert_eq!(file("").unwrap(), Described::default());
        assert_eq!(
            file(r#","comment":"prod","network_id":7"#).unwrap(),
            Described::default()
        );
        let invalid = [
            r#","format_version":2"#,
            r#","election":"opne""#,
            r#","term":5,"network":"x","leader":"a","election":"open""#,
        ];
        insta::assert_snapshot!(invalid.map(|rest| file(rest).unwrap_err()).join("\n"));
    }

    #[test]
    fn a_network_is_picked_by_its_name() {
        let two = "[networks.one]\nsequencers = ['a']\n[networks.two]\nsequencers = ['b']\n\
                   [sequencers.a]\nraft_addr = 'x:1'\n[sequencers.b]\nraft_addr = 'y:2'\n";
        let pick = |text: &str, name| {
            let file = MembersFile::parse(text).unwrap();
            file.list_of_network(name)
                .map(|list| list.servers[0].id.clone())
                .map_err(|error| error.to_string())
        };
        assert_eq!(pick(two, Some("two")), Ok("b".to_owned()));
        let one = "[networks.one]\nsequencers = ['a']\n[sequencers.a]\nraft_addr = 'x:1'\n";
        let errors = [
            pick(two, None),
            pick(two, Some("x")),
            pick(one, Some("two")),
        ];
        insta::assert_snapshot!(errors.map(Result::unwrap_err).join("\n"));
        let peers = r#"[{"id":"a","address":"x:1"}]"#;
        assert_eq!(pick(peers, Some("any")), Ok("a".to_owned()));
        assert_eq!(pick(peers, None), Ok("a".to_owned()));
    }
}
