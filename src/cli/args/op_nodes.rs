//! Finds the op-nodes in the config.toml of op-conductor-ops.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::clients::{ClientAddress, ClientKind};
use crate::cluster::MembersFile;
use crate::raft::Server;
use crate::rpc::Endpoint;

/// The reason why an op-node without a URL is not checked.
pub(crate) const NO_URL: &str = "the file has no node_rpc_url for it";

/// The settings that a file lists for one server's op-node.
pub(crate) struct ListedOpNode {
    pub(crate) id: String,
    pub(crate) url: Option<String>,
    ca_file: Option<PathBuf>,
}

/// Returns an item for each of `servers`, or nothing if `file`, which was read from `path`, has no
/// URL for any of them.
pub(crate) fn listed_op_nodes(
    file: &MembersFile,
    path: &Path,
    servers: &[Arc<Server>],
) -> Vec<ListedOpNode> {
    let mut op_nodes = Vec::new();
    for server in servers {
        op_nodes.push(ListedOpNode {
            id: server.id.clone(),
            url: file
                .sequencer_setting(&server.id, "node_rpc_url")
                .map(str::to_owned),
            ca_file: file.ca_file(path),
        });
    }
    if op_nodes.iter().all(|op_node| op_node.url.is_none()) {
        return Vec::new();
    }
    op_nodes
}

impl ListedOpNode {
    /// Returns the address of an op-node that the user has asked to check.
    pub(crate) fn to_address(&self, endpoint: Result<Endpoint, String>) -> ClientAddress {
        ClientAddress {
            server: Some(self.id.clone()),
            kind: ClientKind::OpNode,
            endpoint: endpoint
                .map(|endpoint| endpoint.without_proxy().with_ca_file(self.ca_file.clone())),
            is_requested: true,
        }
    }

    /// Returns the address of an op-node that is checked only because `--members` lists it.
    pub(crate) fn to_unrequested_address(&self) -> ClientAddress {
        // The headers can hold credentials, which the user has not meant for these URLs.
        let endpoint = match &self.url {
            Some(url) => Endpoint::new(url, []).map_err(|error| error.to_string()),
            None => Err(NO_URL.to_owned()),
        };
        ClientAddress {
            is_requested: false,
            ..self.to_address(endpoint)
        }
    }
}
