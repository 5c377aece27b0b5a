//! Finds the op-nodes that `recover plan` queries, in the files of `--op-nodes` and `--members`.

use std::path::Path;

use anyhow::anyhow;

use super::Options;
use crate::cli::args::clients::resolve_endpoint;
use crate::cli::args::members_file;
use crate::cli::args::op_nodes::{ListedOpNode, listed_op_nodes};
use crate::cli::failure::Failure;
use crate::cluster::MembersFile;
use crate::recover::{ClientAddress, Input};

const OP_NODES_FLAG: &str = "--op-nodes";

impl Options {
    /// Returns the op-nodes of `--op-nodes`, followed by the other ones of `--members`.
    pub(super) fn read_op_nodes(
        &self,
        members: Option<&(&Path, MembersFile)>,
        inputs: &[Input],
    ) -> Result<Vec<ClientAddress>, Failure> {
        let mut requested = Vec::new();
        if let Some(path) = &self.op_nodes {
            let file = members_file::read(OP_NODES_FLAG, path)?;
            requested = self.list_op_nodes(OP_NODES_FLAG, path, &file, inputs)?;
            if requested.is_empty() {
                let error = anyhow!("{OP_NODES_FLAG}: {} has no node_rpc_url", path.display());
                return Err(Failure::new(error).hint("give the config.toml of op-conductor-ops"));
            }
        }

        let headers = self.head_options.headers();
        let mut addresses = Vec::new();
        for op_node in &requested {
            let endpoint = match &op_node.url {
                Ok(url) => Ok(resolve_endpoint(
                    OP_NODES_FLAG,
                    &url.clone().into(),
                    headers,
                )?),
                Err(reason) => Err((*reason).to_owned()),
            };
            addresses.push(op_node.to_address(endpoint));
        }

        let Some((path, file)) = members else {
            return Ok(addresses);
        };
        for op_node in self.list_op_nodes("--members", path, file, inputs)? {
            if requested
                .iter()
                .any(|other| other.id == op_node.id && other.url == op_node.url)
            {
                continue;
            }
            addresses.push(op_node.to_unrequested_address());
        }
        Ok(addresses)
    }

    /// Returns an item for each server in the file of `flag`, or nothing if no server has a URL.
    fn list_op_nodes(
        &self,
        flag: &str,
        path: &Path,
        file: &MembersFile,
        inputs: &[Input],
    ) -> Result<Vec<ListedOpNode>, Failure> {
        let list = self
            .members
            .select_network(file, inputs)
            .map_err(|error| members_file::to_failure(flag, path, error))?;
        Ok(listed_op_nodes(file, path, &list.servers))
    }
}
