//! Finds the op-nodes in the config.toml of op-conductor-ops.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::clients::{ClientAddress, ClientKind};
use crate::cluster::MembersFile;
use crate::raft::Server;
use crate::rpc::Endpoint;

/// The settings that a file lists for one server's op-node.
pub(crate) struct ListedOpNode {
    pub(crate) id: String,
    /// The URL, or the reason why the op-node is not checked.
    pub(crate) url: Result<String, &'static str>,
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
        let reason = if file.is_unmanaged(&server.id) {
            "the file has managed = false for it"
        } else {
            "the file has no node_rpc_url for it"
        };
        op_nodes.push(ListedOpNode {
            id: server.id.clone(),
            url: file
                .sequencer_url(&server.id, "node_rpc_url")
                .map(str::to_owned)
                .ok_or(reason),
            ca_file: file.ca_file(path),
        });
    }
    if op_nodes.iter().all(|op_node| op_node.url.is_err()) {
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
            Ok(url) => Endpoint::new(url, []).map_err(|error| error.to_string()),
            Err(reason) => Err((*reason).to_owned()),
        };
        ClientAddress {
            is_requested: false,
            ..self.to_address(endpoint)
        }
    }
}
