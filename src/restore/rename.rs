//! Other names: ids and addresses of servers, and where cluster.json has them.

use std::fs;
use std::path::Path;

use super::Error;
use super::rewrite_members::NewNames;
use crate::backup::NodeInfo;
use crate::cluster::{CLUSTER_FILE, canonical_address, check_address, check_new_id, unreachable};
use crate::durable::IoError;
use crate::raft::{Configuration, Server};
use crate::report::plain;
use crate::state::read_cluster_file;

/// Old and new names.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rename {
    /// Ids.
    pub servers: Vec<(String, String)>,
    /// Addresses.
    pub addresses: Vec<(String, String)>,
}

impl NewNames for Rename {
    fn server(&self, old: &Server) -> Server {
        let address = self
            .address(&old.address)
            .unwrap_or_else(|| old.address.clone());
        Server {
            suffrage: old.suffrage,
            id: self.id(&old.id),
            address,
        }
    }

    fn address(&self, old: &str) -> Option<String> {
        let is_it = |(name, _): &&(String, String)| {
            name == old || canonical_address(name) == canonical_address(old)
        };
        self.addresses
            .iter()
            .find(is_it)
            .map(|(_, new)| new.clone())
    }
}

impl Rename {
    /// Whether all names stay.
    pub fn is_empty(&self) -> bool {
        self.servers.is_empty() && self.addresses.is_empty()
    }

    /// The new id of a server.
    pub fn id(&self, old: &str) -> String {
        find(&self.servers, old).unwrap_or(old).to_owned()
    }

    /// State of a server, in the new names: by these its vote is to be compared with one that is
    /// restored.
    pub(super) fn info(&self, mut info: NodeInfo) -> NodeInfo {
        if let Some(vote) = &mut info.vote
            && let Some(new) = self.address(&vote.candidate)
        {
            vote.candidate = new;
        }
        info
    }

    /// Whether each old name is somebody's in one of the latest configurations, and raft takes the
    /// new ones.
    pub(super) fn check(&self, configurations: &[Configuration]) -> Result<(), Error> {
        for names in [&self.servers, &self.addresses] {
            for (at, (old, new)) in names.iter().enumerate() {
                if let Some(first) = find(&names[..at], old).filter(|first| first != new) {
                    let (name, first, second) = (old.clone(), first.to_owned(), new.clone());
                    return Err(Error::RenamedTwice {
                        name,
                        first,
                        second,
                    });
                }
            }
        }
        let servers = || {
            configurations
                .iter()
                .flat_map(|configuration| &configuration.servers)
        };
        for (old, id) in &self.servers {
            if !servers().any(|server| server.id == *old || plain(&server.id) == old) {
                return Err(Error::UnknownName {
                    what: "id",
                    name: old.clone(),
                });
            }
            check_new_id(id).map_err(|reason| Error::BadId {
                id: id.clone(),
                reason,
            })?;
        }
        for (old, address) in &self.addresses {
            if !servers().any(|server| canonical_address(&server.address) == canonical_address(old))
            {
                return Err(Error::UnknownName {
                    what: "address",
                    name: old.clone(),
                });
            }
            check_address(address).map_err(|reason| Error::BadAddress {
                address: address.clone(),
                reason,
            })?;
        }
        for configuration in configurations {
            let renamed = self.configuration(configuration)?;
            refuse_same(
                &self.servers,
                renamed.servers.iter().map(|server| &server.id),
                str::to_lowercase,
            )?;
            refuse_same(
                &self.addresses,
                renamed.servers.iter().map(|server| &server.address),
                canonical_address,
            )?;
            let unreached = unreachable(&renamed)
                .next()
                .filter(|_| !self.addresses.is_empty());
            if let Some((server, why)) = unreached {
                let (id, address) = (server.id.clone(), server.address.clone());
                return Err(Error::Unreached {
                    id,
                    address,
                    reason: why.to_string(),
                });
            }
        }
        Ok(())
    }

    /// Changes the names in a staged cluster.json.
    pub(super) fn cluster_file(&self, root: &Path) -> Result<(), Error> {
        let path = root.join(CLUSTER_FILE);
        let fail = IoError::when("renaming servers in", &path);
        // A file that is no description isn't compared with, either.
        let Some(Ok(mut file)) = read_cluster_file(&path)? else {
            return Ok(());
        };
        let members = Configuration {
            servers: file.servers,
        };
        file.servers = self.configuration(&members)?.servers;
        file.leader = self.id(&file.leader);
        Ok(fs::write(&path, file.encode()).map_err(fail)?)
    }
}

/// Refuses a new name that one of `all` is in another spelling, as for a new cluster.
fn refuse_same<'a>(
    names: &[(String, String)],
    mut all: impl Iterator<Item = &'a String>,
    spelling: fn(&str) -> String,
) -> Result<(), Error> {
    let same = |other: &String| {
        let (_, name) = names
            .iter()
            .find(|(_, name)| name != other && spelling(name) == spelling(other))?;
        Some(Error::SameName {
            name: name.clone(),
            other: other.clone(),
        })
    };
    all.find_map(same).map_or(Ok(()), Err)
}

fn find<'a>(names: &'a [(String, String)], old: &str) -> Option<&'a str> {
    // A typed word has lost the quotes and blanks around it.
    let is_meant = |name: &String| name == old || name == plain(old);
    names
        .iter()
        .find(|(name, _)| is_meant(name))
        .map(|(_, new)| new.as_str())
}
