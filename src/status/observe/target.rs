//! The op-conductors that the user names, on the command line or in a members file.

use std::sync::Arc;

use super::listed_network::ListedNetwork;
use super::network::NetworkView;
use crate::cluster::{MemberList, MembersFile, is_same_endpoint};
use crate::host::ConductorProcess;
use crate::raft::Server;
use crate::rpc::{RpcAddress, RpcError};

/// A cluster as the user named it. The default names none.
#[derive(Debug, Clone, Default)]
pub(crate) struct NamedCluster {
    pub(crate) targets: Vec<RpcTarget>,
    pub(crate) unmanaged: UnmanagedMembers,
    pub(super) listed: ListedNetwork,
}

/// The entries of a members file that have `managed = false`.
#[derive(Debug, Clone, Default)]
pub(crate) struct UnmanagedMembers(Vec<Server>);

/// An op-conductor that the user named. The user's headers are sent only to these addresses.
#[derive(Debug, Clone)]
pub(crate) struct RpcTarget {
    /// The entries of a members file that have this URL. More than one is a mistake in the file.
    pub(super) listings: Vec<Server>,
    /// The process on this host that serves the addresses.
    pub(super) local: Option<Arc<LocalAccess>>,
    pub(super) conductor: RpcAddress,
    pub(super) op_node: Option<RpcAddress>,
    /// The position among the user's URLs, from 1, if another one looks the same once its secrets
    /// are removed. That is so behind a gateway that routes by path.
    pub(super) url_number: Option<usize>,
}

/// The way to reach the programs of a local server.
#[derive(Debug)]
pub(super) struct LocalAccess {
    pub(super) process: ConductorProcess,
    pub(super) network: Arc<NetworkView>,
    /// Whether the cluster is observed from another network namespace than that of `process`.
    pub(super) is_in_other_namespace: bool,
}

/// The reason why a members file cannot be used to query a cluster.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RpcTargetError {
    #[error("server {id:?} has no conductor_rpc_url")]
    MissingUrl { id: String },
    #[error("every server has managed = false, so none can be queried")]
    NothingManaged,
    #[error("{key} of server {id:?}: {cause}")]
    InvalidUrl {
        id: String,
        key: &'static str,
        cause: Box<RpcError>,
    },
}

impl NamedCluster {
    /// Returns the cluster of `list`, which is one of the lists of `file`.
    pub(crate) fn from_members_file(
        file: &MembersFile,
        list: &MemberList,
        headers: &[&str],
    ) -> Result<NamedCluster, RpcTargetError> {
        let mut cluster = NamedCluster {
            listed: ListedNetwork::new(file, list),
            ..NamedCluster::default()
        };
        for server in &list.servers {
            let id = &server.id;
            if file.is_unmanaged(id) {
                cluster.unmanaged.0.push(Server::clone(server));
                continue;
            }
            let conductor = parse_member_url(file, id, "conductor_rpc_url", headers)?;
            cluster.targets.push(RpcTarget {
                listings: vec![Server::clone(server)],
                local: None,
                conductor: conductor
                    .ok_or_else(|| RpcTargetError::MissingUrl { id: id.clone() })?,
                op_node: parse_member_url(file, id, "node_rpc_url", headers)?,
                url_number: None,
            });
        }
        if cluster.targets.is_empty() {
            return Err(RpcTargetError::NothingManaged);
        }
        Ok(cluster)
    }

    /// Returns the cluster of `targets`, which do not come from a members file.
    pub(crate) fn from_targets(targets: Vec<RpcTarget>) -> NamedCluster {
        NamedCluster {
            targets,
            ..NamedCluster::default()
        }
    }
}

impl UnmanagedMembers {
    /// Returns whether an entry has the id or the Raft address of `server`. The names in a file need
    /// not be the Raft ids.
    pub(crate) fn contains(&self, server: &Server) -> bool {
        self.has_entry(&server.id, &server.address)
    }

    /// Returns whether `process` is the op-conductor of an entry.
    pub(super) fn contains_process(&self, process: &ConductorProcess) -> bool {
        let address = process.flags.advertised_address().unwrap_or_default();
        self.has_entry(&process.id, &address)
    }

    fn has_entry(&self, id: &str, address: &str) -> bool {
        let mut entries = self.0.iter();
        entries.any(|entry| entry.id == id || is_same_endpoint(&entry.address, address))
    }
}

impl RpcTarget {
    /// Validates the URL of an op-conductor, and headers of the form `Name: value`.
    pub(crate) fn from_url(url: &str, headers: &[&str]) -> Result<RpcTarget, RpcError> {
        Ok(RpcTarget::from_address(RpcAddress::parse(url, headers)?))
    }

    /// Returns the target for the op-conductor at `address`.
    pub(crate) fn from_address(address: RpcAddress) -> RpcTarget {
        RpcTarget {
            listings: Vec::new(),
            local: None,
            conductor: address,
            op_node: None,
            url_number: None,
        }
    }

    /// Returns whether the target comes from a members file.
    pub(crate) fn is_listed(&self) -> bool {
        !self.listings.is_empty()
    }

    /// Returns whether a members file gives this target as the server `id`.
    pub(super) fn lists(&self, id: &str) -> bool {
        self.listings.iter().any(|listing| listing.id == id)
    }

    /// Returns the address of the op-conductor, which displays without its secrets.
    pub(crate) fn address(&self) -> &RpcAddress {
        &self.conductor
    }

    /// Returns the addresses of the op-conductor and of its op-node.
    pub(crate) fn addresses_mut(&mut self) -> impl Iterator<Item = &mut RpcAddress> {
        std::iter::once(&mut self.conductor).chain(&mut self.op_node)
    }
}

/// Parses the URL under `key` in the entry of the server `id`, if there is one.
fn parse_member_url(
    file: &MembersFile,
    id: &str,
    key: &'static str,
    headers: &[&str],
) -> Result<Option<RpcAddress>, RpcTargetError> {
    let Some(url) = file.sequencer_url(id, key) else {
        return Ok(None);
    };
    match RpcAddress::parse(url, headers) {
        Ok(address) => Ok(Some(address)),
        Err(cause) => Err(RpcTargetError::InvalidUrl {
            id: id.to_owned(),
            key,
            cause: Box::new(cause),
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_targets(settings: &str) -> Result<Vec<RpcTarget>, RpcTargetError> {
        let text = format!(
            "[networks.a]\nsequencers = ['n1']\n[sequencers.n1]\nraft_addr = 'n1:50050'\n{settings}"
        );
        let file = MembersFile::parse(&text).unwrap();
        assert!(!format!("{file:?}").contains("secret"));
        NamedCluster::from_members_file(&file, file.list_of_network(None).unwrap(), &[])
            .map(|cluster| cluster.targets)
    }

    #[test]
    fn members_file_names_conductors_and_op_nodes() {
        let targets =
            parse_targets("conductor_rpc_url = 'http://a:1'\nnode_rpc_url = 'http://b:2/secret'")
                .unwrap();
        assert_eq!(targets[0].listings[0].id, "n1");
        assert_eq!(targets[0].conductor.to_string(), "a:1");
        assert_eq!(
            targets[0].op_node.as_ref().unwrap().to_string(),
            "http://b:2/..."
        );
    }

    #[test]
    fn file_without_a_managed_member_does_not_stand_for_the_local_cluster() {
        assert!(matches!(
            parse_targets("managed = false\nconductor_rpc_url = 'http://a:1'"),
            Err(RpcTargetError::NothingManaged)
        ));
    }

    #[test]
    fn missing_or_invalid_url_is_refused() {
        assert!(matches!(
            parse_targets(""),
            Err(RpcTargetError::MissingUrl { .. })
        ));
        assert!(matches!(
            parse_targets("conductor_rpc_url = 'http://a:85470'"),
            Err(RpcTargetError::InvalidUrl { .. })
        ));
    }
}
