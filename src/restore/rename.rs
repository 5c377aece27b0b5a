//! The mapping from old to new server ids and addresses, and its validation.

use std::fs;
use std::path::Path;

use super::Error;
use super::rewrite_members::NewNames;
use crate::backup::NodeInfo;
use crate::cluster::{
    CLUSTER_FILE, canonical_address, check_address, check_new_id, unreachable_members,
};
use crate::durable::IoError;
use crate::raft::{Configuration, Server};
use crate::state::{StoredClusterFile, read_cluster_file};
use crate::text::trim_pasted;

/// New ids and addresses for restored servers.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rename {
    /// Pairs of an old and a new server id.
    pub servers: Vec<(String, String)>,
    /// Pairs of an old and a new address.
    pub addresses: Vec<(String, String)>,
}

impl NewNames for Rename {
    fn server(&self, old: &Server) -> Server {
        Server {
            suffrage: old.suffrage,
            id: self.id(&old.id),
            address: self
                .address(&old.address)
                .unwrap_or_else(|| old.address.clone()),
        }
    }

    fn address(&self, old: &str) -> Option<String> {
        let (_, new) = self.addresses.iter().find(|(address, _)| {
            address == old || canonical_address(address) == canonical_address(old)
        })?;
        Some(new.clone())
    }
}

impl Rename {
    /// Returns whether nothing is renamed.
    pub fn is_empty(&self) -> bool {
        self.servers.is_empty() && self.addresses.is_empty()
    }

    /// Returns the new id of a server, which is `old` if the server is not renamed.
    pub fn id(&self, old: &str) -> String {
        find_new_name(&self.servers, old).unwrap_or(old).to_owned()
    }

    /// Returns `info` with the new address in its vote, so that the vote can be compared with a
    /// restored one.
    pub(super) fn with_renamed_vote(&self, mut info: NodeInfo) -> NodeInfo {
        if let Some(vote) = &mut info.vote
            && let Some(new_address) = self.address(&vote.candidate)
        {
            vote.candidate = new_address;
        }
        info
    }

    /// Checks that each old name occurs in one of the `configurations`, and that all of them are
    /// valid with the new names.
    pub(super) fn validate(&self, configurations: &[Configuration]) -> Result<(), Error> {
        refuse_conflicting_pairs(&self.servers)?;
        refuse_conflicting_pairs(&self.addresses)?;

        let members: Vec<&Server> = configurations
            .iter()
            .flat_map(|configuration| &configuration.servers)
            .map(AsRef::as_ref)
            .collect();
        self.validate_ids(&members)?;
        self.validate_addresses(&members)?;

        for configuration in configurations {
            self.validate_renamed_configuration(&self.configuration(configuration)?)?;
        }
        Ok(())
    }

    /// Checks that each old id belongs to one of the `members`, and that each new id is valid.
    fn validate_ids(&self, members: &[&Server]) -> Result<(), Error> {
        for (old, new) in &self.servers {
            if !members.iter().any(|member| refers_to(old, &member.id)) {
                return Err(Error::UnknownName {
                    what: "id",
                    name: old.clone(),
                });
            }
            check_new_id(new).map_err(|reason| Error::BadId {
                id: new.clone(),
                reason,
            })?;
        }
        Ok(())
    }

    /// Checks that each old address belongs to one of the `members`, and that each new address is
    /// valid.
    fn validate_addresses(&self, members: &[&Server]) -> Result<(), Error> {
        for (old, new) in &self.addresses {
            if !members
                .iter()
                .any(|member| canonical_address(&member.address) == canonical_address(old))
            {
                return Err(Error::UnknownName {
                    what: "address",
                    name: old.clone(),
                });
            }
            check_address(new).map_err(|reason| Error::BadAddress {
                address: new.clone(),
                reason,
            })?;
        }
        Ok(())
    }

    /// Checks that the renamed members are distinct and, if any address changes, that they can
    /// reach each other.
    fn validate_renamed_configuration(&self, renamed: &Configuration) -> Result<(), Error> {
        for member in &renamed.servers {
            refuse_other_spelling(&self.servers, &member.id, str::to_lowercase)?;
        }
        for member in &renamed.servers {
            refuse_other_spelling(&self.addresses, &member.address, canonical_address)?;
        }
        if !self.addresses.is_empty()
            && let Some((member, reason)) = unreachable_members(renamed).next()
        {
            return Err(Error::unreachable_member(member, reason.to_string()));
        }
        Ok(())
    }

    /// Changes the names in the `cluster.json` of the staging directory `root`.
    pub(super) fn rewrite_cluster_file(&self, root: &Path) -> Result<(), Error> {
        let path = root.join(CLUSTER_FILE);
        // Any other file stays as it is, because no state is ever compared with it.
        let StoredClusterFile::Valid(mut file) = read_cluster_file(&path)? else {
            return Ok(());
        };

        let members = Configuration {
            servers: file.servers,
        };
        file.servers = self.configuration(&members)?.servers;
        file.leader = self.id(&file.leader);
        fs::write(&path, file.encode()).map_err(IoError::context("renaming servers in", &path))?;
        Ok(())
    }
}

/// Refuses two different new names for the same old name.
fn refuse_conflicting_pairs(pairs: &[(String, String)]) -> Result<(), Error> {
    for (position, (old, new)) in pairs.iter().enumerate() {
        if let Some(earlier) = find_new_name(&pairs[..position], old)
            && earlier != new
        {
            return Err(Error::RenamedTwice {
                name: old.clone(),
                first: earlier.to_owned(),
                second: new.clone(),
            });
        }
    }
    Ok(())
}

/// Refuses a new name in `pairs` that is only another spelling of `member_name`. The same rule
/// applies to a new cluster.
fn refuse_other_spelling(
    pairs: &[(String, String)],
    member_name: &str,
    normalize: fn(&str) -> String,
) -> Result<(), Error> {
    for (_, new) in pairs {
        if new != member_name && normalize(new) == normalize(member_name) {
            return Err(Error::SameName {
                name: new.clone(),
                other: member_name.to_owned(),
            });
        }
    }
    Ok(())
}

fn find_new_name<'a>(pairs: &'a [(String, String)], old: &str) -> Option<&'a str> {
    let (_, new) = pairs.iter().find(|(typed, _)| refers_to(typed, old))?;
    Some(new)
}

/// Returns whether a name that the user typed refers to a stored name. Typed names have lost their
/// surrounding quotes and spaces.
fn refers_to(typed: &str, stored: &str) -> bool {
    typed == stored || typed == trim_pasted(stored)
}
