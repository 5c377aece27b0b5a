//! Files in which operators list the members that a cluster should have.
//!
//! The supported formats are our `cluster.json`, Raft's `peers.json`, the `config.toml` of
//! op-conductor-ops, and a response of the RPC `conductor_clusterMembership`.

mod error;
mod json_object;
mod member;
mod parse;
mod settings;
#[cfg(test)]
mod tests;

use std::collections::HashSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

pub use error::MembersError;
use json_object::LenientObject;
use member::MemberEntry;
use serde_json::{Map, Value};
pub(crate) use settings::ClusterSettings;

use super::check_address;
use crate::raft::Server;

/// The content of a members file: one list of members for each network that it describes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MembersFile {
    lists: Arc<[MemberList]>,
    /// The object that contains the list of servers. It is empty if the file is only a list.
    top_level_object: Map<String, Value>,
    sequencer_tables: SequencerTables,
    cert_path: Option<String>,
}

/// The `[sequencers.ID]` tables of op-conductor-ops by id. `Debug` omits them, because their URLs
/// may hold secrets.
#[derive(Clone, Default, PartialEq, Eq)]
struct SequencerTables(Map<String, Value>);

impl fmt::Debug for SequencerTables {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

/// The members of one network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MemberList {
    /// The name of the network, if the file groups its members by network.
    pub network: Option<String>,
    /// All members, in the order of the file.
    pub servers: Vec<Arc<Server>>,
}

impl MembersFile {
    /// Returns the settings that a `cluster.json` has besides its members.
    ///
    /// # Errors
    /// Fails if a setting has an invalid value, or if its key appears to be misspelled.
    pub(crate) fn settings(&self) -> Result<ClusterSettings, MembersError> {
        ClusterSettings::read(LenientObject::new(&self.top_level_object))
    }

    /// Returns the lists of all networks, which have not been validated.
    pub(crate) fn lists(&self) -> Arc<[MemberList]> {
        Arc::clone(&self.lists)
    }

    /// Returns whether the file has a network of this `name`.
    pub(crate) fn has_network(&self, name: &str) -> bool {
        let mut lists = self.lists.iter();
        lists.any(|list| list.network.as_deref() == Some(name))
    }

    /// Returns the list of the selected `network` or, without one, that of the servers `ids`.
    pub(crate) fn select_list(
        &self,
        network: Option<&str>,
        ids: &[&str],
    ) -> Result<&MemberList, MembersError> {
        match network {
            Some(_) => self.list_of_network(network),
            None => self.list_of(ids),
        }
    }

    /// Returns the list of the network to which the servers `ids` belong. That is the only list, or
    /// else the one that contains most of them.
    ///
    /// # Errors
    /// Fails if no network has any of these servers, or if the list is empty or has a duplicate id
    /// or an invalid address.
    pub fn list_of(&self, ids: &[&str]) -> Result<&MemberList, MembersError> {
        self.find_list_of(ids)?.with_valid_addresses()
    }

    /// Like [`Self::list_of`], but accepts any Raft address, for a caller that needs only the URLs.
    pub(crate) fn find_list_of(&self, ids: &[&str]) -> Result<&MemberList, MembersError> {
        if let [only] = &*self.lists {
            return only.with_valid_ids();
        }
        match self
            .lists
            .iter()
            .max_by_key(|list| list.count_members_among(ids))
        {
            Some(best) if best.count_members_among(ids) > 0 => best.with_valid_ids(),
            _ => Err(MembersError::OtherNetworks {
                networks: self.network_names(),
                ids: ids.iter().map(|id| (*id).to_owned()).collect(),
            }),
        }
    }

    /// Returns the list of the network `name`. If the file does not name its networks, its only
    /// list matches any name.
    ///
    /// # Errors
    /// Fails if the file has no network of this name, or has several and `name` is `None`. Also
    /// fails if the list is empty or has a duplicate id or an invalid address.
    pub fn list_of_network(&self, name: Option<&str>) -> Result<&MemberList, MembersError> {
        self.find_list_of_network(name)?.with_valid_addresses()
    }

    /// Like [`Self::list_of_network`], but accepts any Raft address, for a caller that needs only
    /// the URLs.
    pub(crate) fn find_list_of_network(
        &self,
        name: Option<&str>,
    ) -> Result<&MemberList, MembersError> {
        if let [only] = &*self.lists
            && (name.is_none() || only.network.is_none())
        {
            return only.with_valid_ids();
        }
        let Some(name) = name else {
            return Err(MembersError::SeveralNetworks {
                networks: self.network_names(),
            });
        };
        match self
            .lists
            .iter()
            .find(|list| list.network.as_deref() == Some(name))
        {
            Some(list) => list.with_valid_ids(),
            None => Err(MembersError::UnknownNetwork {
                name: name.to_owned(),
                networks: self.network_names(),
            }),
        }
    }

    /// Returns whether the `[sequencers.ID]` table of op-conductor-ops has `managed = false`. Such a
    /// server belongs to another operator, and is never contacted or changed.
    pub(crate) fn is_unmanaged(&self, id: &str) -> bool {
        let table = self.sequencer_tables.0.get(id);
        table.is_some_and(|table| {
            matches!(
                MemberEntry::new(id.to_owned(), table).is_managed(),
                Ok(false)
            )
        })
    }

    /// Returns the URL under `key` in the `[sequencers.ID]` table of op-conductor-ops. An unmanaged
    /// server has none, whatever its table says.
    pub(crate) fn sequencer_url(&self, id: &str, key: &str) -> Option<&str> {
        if self.is_unmanaged(id) {
            return None;
        }
        let table = LenientObject::from_value(self.sequencer_tables.0.get(id)?)?;
        table.get(key)?.as_str().map(str::trim)
    }

    /// Returns whether the `[sequencers.ID]` table of op-conductor-ops says whether the server votes.
    pub(crate) fn states_suffrage(&self, id: &str) -> bool {
        let table = self.sequencer_tables.0.get(id);
        table.is_some_and(|table| MemberEntry::new(id.to_owned(), table).has_suffrage_key())
    }

    /// Returns the file with the certificate authorities of op-conductor-ops. A relative path starts
    /// at the directory of `own_path`, from which this members file was read.
    pub(crate) fn ca_file(&self, own_path: &Path) -> Option<PathBuf> {
        let cert_path = self.cert_path.as_deref().filter(|path| !path.is_empty())?;
        Some(own_path.parent()?.join(cert_path))
    }

    /// Returns the names of all networks. The list is empty if the file names none.
    pub(crate) fn network_names(&self) -> Vec<String> {
        self.lists
            .iter()
            .filter_map(|list| list.network.clone())
            .collect()
    }
}

impl MemberList {
    /// Returns how many members of this list have one of the `ids`.
    fn count_members_among(&self, ids: &[&str]) -> usize {
        self.servers
            .iter()
            .filter(|server| ids.contains(&server.id.as_str()))
            .count()
    }

    /// Returns the list if it is not empty and its ids are unique.
    fn with_valid_ids(&self) -> Result<&MemberList, MembersError> {
        if self.servers.is_empty() {
            return Err(MembersError::Empty);
        }
        let mut ids = HashSet::new();
        for server in &self.servers {
            if !ids.insert(&server.id) {
                return Err(MembersError::Duplicate {
                    id: server.id.clone(),
                });
            }
        }
        Ok(self)
    }

    /// Returns the list if all of its Raft addresses are valid.
    pub(crate) fn with_valid_addresses(&self) -> Result<&MemberList, MembersError> {
        for server in &self.servers {
            if let Err(reason) = check_address(&server.address) {
                return Err(MembersError::Address {
                    id: server.id.clone(),
                    address: server.address.clone(),
                    reason,
                });
            }
        }
        Ok(self)
    }
}
