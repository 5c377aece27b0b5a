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
        let shared =
            |list: &&MemberList| list.servers.iter().filter(|server| ids.contains(&server.id.as_str())).count();
        let list = match self.lists.as_slice() {
            [only] => only,
            several => several.iter().max_by_key(shared).filter(|list| shared(list) > 0).ok_or_else(|| {
                let ids = ids.iter().map(|id| (*id).to_owned()).collect();
                MembersError::OtherNetworks { networks: self.networks(), ids }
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
                .ok_or_else(|| MembersError::UnknownNetwork { name: name.to_owned(), networks: self.networks() })?,
            (_, None) => return Err(MembersError::SeveralNetworks { networks: self.networks() }),
        };
        list.check()?;
        Ok(list)
    }

    fn networks(&self) -> Vec<String> {
        self.lists.iter().filter_map(|list| list.network.clone()).collect()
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
            check_address(&server.address).map_err(|reason| MembersError::Address { id, address, reason })?;
            if !ids.insert(&server.id) {
                return Err(MembersError::Duplicate { id: server.id.clone() });
            }
        }
        Ok(())
    }
}

/// The formats that [`MembersFile::parse`](super::MembersFile::parse) reads.
const MEMBERS_FORMATS: &str =
    "cluster.json, peers.json, the answer of conductor_clusterMembership, or the config.toml of op-conductor-ops";

/// Reasons why a file doesn't say which members a cluster should have.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum MembersError {
    #[error("expected {MEMBERS_FORMATS}: {0}")]
    Json(serde_json::Error),
    #[error("expected {MEMBERS_FORMATS}: {}", crate::report::describe_toml_error(.0))]
    Toml(toml::de::Error),
    #[error("expected {MEMBERS_FORMATS}, found {found}")]
    Form { found: &'static str },
    #[error("line {line} has the typographic quote {quote:?} (U+{:04X}) in place of a plain one", u32::from(*.quote))]
    Quote { line: usize, quote: char },
    #[error("the server answered error {code}: {message}")]
    Answer { code: i64, message: String },
    #[error("a batch of {count} answers: expected that of conductor_clusterMembership alone")]
    Batch { count: usize },
    #[error(
        "the old form of peers.json: a list of addresses. The current one has an object for each server: {{\"id\", \"address\", \"non_voter\"}}"
    )]
    OldPeers,
    #[error("{place}: expected {expected:?}, found {found}")]
    Member { place: String, expected: &'static str, found: String },
    #[error(
        "{id}: nothing that is known says whether it votes, and {keys} is unknown: expected suffrage, non_voter or voting"
    )]
    Vote { id: String, keys: String },
    #[error("{id}: {one} and {other} don't agree on whether it votes")]
    Votes { id: String, one: String, other: String },
    #[error("expected {MEMBERS_FORMATS}: {form}, but without a list of servers with id and address; found {found}")]
    NoList { form: &'static str, found: String },
    #[error("expected format_version {expected}, found {found}: a later version of this tool wrote it")]
    Version { expected: u32, found: String },
    #[error("{key}: expected {expected}, found {found}")]
    Field { key: String, expected: &'static str, found: String },
    #[error("unknown: {keys}; and these are missing: {missing}")]
    UnknownKeys { keys: String, missing: String },
    #[error("{id}: expected the suffrage voter, nonvoter or staging, or 0, 1 or 2, found {found}")]
    Suffrage { id: String, found: String },
    #[error("{id}: the address {address:?} {reason}")]
    Address { id: String, address: String, reason: NameError },
    #[error("{id} is listed twice")]
    Duplicate { id: String },
    #[error("it names no server")]
    Empty,
    #[error("networks.{network} lists {id}, but there is no sequencers.{id}")]
    Undescribed { network: String, id: String },
    #[error("there is no network {name:?}, only {}", networks.join(", "))]
    UnknownNetwork { name: String, networks: Vec<String> },
    #[error("it has several networks: {}", networks.join(", "))]
    SeveralNetworks { networks: Vec<String> },
    #[error("none of the networks {} has a server named {}", networks.join(", "), ids.join(" or "))]
    OtherNetworks { networks: Vec<String>, ids: Vec<String> },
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
        for list in [file.list_of(&["a"]), file.list_of_network(None), file.list_of_network(Some("x"))] {
            assert!(matches!(list, Err(MembersError::Duplicate { .. })), "{list:?}");
        }
    }

    #[test]
    fn what_cluster_json_says_besides_is_read_or_refused() {
        let file = |rest: &str| {
            let text = format!(r#"{{"servers":[{{"id":"a","address":"x:1"}}]{rest}}}"#);
            MembersFile::parse(&text).and_then(|file| file.described()).map_err(|error| error.to_string())
        };
        let described = file(r#","Network":"x","leader":" a ","election":"Open","initial-term":"5""#).unwrap();
        assert_eq!((described.network.as_deref(), described.leader.as_deref()), (Some("x"), Some("a")));
        assert_eq!((described.election, described.initial_term), (Some(Election::Open), Some(Term(5))));
        assert_eq!(file("").unwrap(), Described::default());
        assert_eq!(file(r#","comment":"prod","network_id":7"#).unwrap(), Described::default());
        assert!(file(r#","format_version":2"#).unwrap_err().starts_with("expected format_version 1, found 2"));
        assert_eq!(file(r#","election":"opne""#).unwrap_err(), "election: expected named or open, found \"opne\"");
        assert_eq!(
            file(r#","term":5,"network":"x","leader":"a","election":"open""#).unwrap_err(),
            "unknown: term; and these are missing: initial_term"
        );
    }

    #[test]
    fn a_network_is_picked_by_its_name() {
        let two = "[networks.one]\nsequencers = ['a']\n[networks.two]\nsequencers = ['b']\n\
                   [sequencers.a]\nraft_addr = 'x:1'\n[sequencers.b]\nraft_addr = 'y:2'\n";
        let pick = |text: &str, name| {
            let file = MembersFile::parse(text).unwrap();
            file.list_of_network(name).map(|list| list.servers[0].id.clone()).map_err(|error| error.to_string())
        };
        assert_eq!(pick(two, Some("two")), Ok("b".to_owned()));
        assert_eq!(pick(two, None), Err("it has several networks: one, two".to_owned()));
        assert_eq!(pick(two, Some("x")), Err("there is no network \"x\", only one, two".to_owned()));
        let one = "[networks.one]\nsequencers = ['a']\n[sequencers.a]\nraft_addr = 'x:1'\n";
        assert_eq!(pick(one, Some("two")), Err("there is no network \"two\", only one".to_owned()));
        let peers = r#"[{"id":"a","address":"x:1"}]"#;
        assert_eq!(pick(peers, Some("any")), Ok("a".to_owned()));
        assert_eq!(pick(peers, None), Ok("a".to_owned()));
    }
}
