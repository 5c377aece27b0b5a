//! The flags that name execution clients, and the endpoints that they resolve to.

use std::borrow::Cow;

use anyhow::anyhow;

use super::secret::{self, Secret};
use crate::cli::failure::Failure;
use crate::clients::{ClientAddress, is_malformed_list, split_client_list};
use crate::rpc::{Endpoint, RpcError};

pub(super) const EXECUTION_RPC_FLAG: &str = "--execution-rpc";
pub(super) const HEADER_FLAG: &str = "--rpc-header";

/// The flags of the execution clients that `restore` compares the unsafe head with.
#[derive(Debug, clap::Args)]
pub(crate) struct ClientOptions {
    /// Execution client to compare the restored unsafe head with. Pass a URL, or ID=URL for each
    /// server. The restore is refused if a client has blocks that the backup lacks, or if all are
    /// more than one block behind. Repeatable
    #[arg(long, value_name = "URL")]
    execution_rpc: Vec<Secret>,

    /// HTTP header for --execution-rpc. Pass 'Name: value', or @FILE with one header per line.
    /// Repeatable
    #[arg(long, value_name = "HEADER", requires = "execution_rpc")]
    rpc_header: Vec<Secret>,
}

impl ClientOptions {
    pub(crate) fn is_given(&self) -> bool {
        !self.execution_rpc.is_empty()
    }

    pub(crate) fn clients(&self) -> Result<Vec<ClientAddress>, Failure> {
        resolve_clients(&self.execution_rpc, &self.rpc_header)
    }
}

/// The flags of the execution clients that `verify` compares the unsafe head with.
#[derive(Debug, clap::Args)]
pub(crate) struct ClientListOptions {
    /// Execution client to compare the stored unsafe head with. Pass ID=URL for the client of one
    /// server. It is an error if the client is neither at that block nor at its parent,
    /// because a new leader cannot start sequencing then. Repeatable
    #[arg(long, value_name = "URL")]
    execution_rpc: Vec<Secret>,

    /// HTTP header for every --execution-rpc, or for the op-conductor URLs. Pass 'Name: value', or
    /// @FILE with one header per line. Repeatable
    #[arg(long, value_name = "HEADER")]
    rpc_header: Vec<Secret>,
}

impl ClientListOptions {
    /// Returns whether at least one execution client was given.
    pub(crate) fn is_given(&self) -> bool {
        !self.execution_rpc.is_empty()
    }

    /// Returns the values of `--rpc-header`.
    pub(crate) fn headers(&self) -> &[Secret] {
        &self.rpc_header
    }

    pub(crate) fn clients(&self) -> Result<Vec<ClientAddress>, Failure> {
        resolve_clients(&self.execution_rpc, &self.rpc_header)
    }
}

/// Resolves the `[ID=]URL` values of `--execution-rpc`.
pub(crate) fn resolve_clients(
    values: &[Secret],
    headers: &[Secret],
) -> Result<Vec<ClientAddress>, Failure> {
    let mut clients = Vec::new();
    for value in values {
        if is_malformed_list(value.expose()) {
            let error = anyhow!("{EXECUTION_RPC_FLAG}: not every item of the list is ID=URL");
            return Err(Failure::new(error).hint(
                "give each client an id and a URL with http:// or https://, and separate them with \
                 commas. If this is one URL, put it into a file, and pass @FILE",
            ));
        }
        for (server_id, url) in split_client_list(value.expose()) {
            let endpoint = resolve_endpoint(EXECUTION_RPC_FLAG, &url.to_owned().into(), headers)?;
            clients.push(ClientAddress::from_flag(server_id, endpoint));
        }
    }
    Ok(clients)
}

/// Creates an endpoint from the URL that `flag` gave and from `headers`, each of which may be an
/// `@FILE`. Errors never repeat these values.
pub(crate) fn resolve_endpoint(
    flag: &'static str,
    url: &Secret,
    headers: &[Secret],
) -> Result<Endpoint, Failure> {
    if url.expose().trim().is_empty() {
        return Err(Failure::new(anyhow!("{flag}: the value is empty"))
            .hint("if it comes from a variable such as CLIENTS, set that in this shell"));
    }
    let url = secret::resolve_one(flag, url.expose())?;
    let mut header_lines = Vec::new();
    for header in headers {
        header_lines.extend(secret::resolve_all(HEADER_FLAG, header.expose())?);
    }

    Endpoint::new(&url, header_lines.iter().map(Cow::as_ref)).map_err(|error| match error {
        RpcError::Header { .. } => Failure::new(error).context(HEADER_FLAG),
        _ => Failure::new(error).context(flag),
    })
}
