//! Which clients a command queries: those that the user lists, and those of this host.

use std::fmt;
use std::path::Path;

use serde::Serialize;

use super::error::ClientError;
use crate::host::{ConductorFlags, Processes};
use crate::rpc::Endpoint;

/// A program that holds the chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ClientKind {
    ExecutionClient,
    OpNode,
}

impl fmt::Display for ClientKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ClientKind::ExecutionClient => "execution client",
            ClientKind::OpNode => "op-node",
        })
    }
}

/// An execution client or op-node whose blocks an unsafe head must account for.
#[derive(Debug, Clone)]
pub struct ClientAddress {
    /// The id of the client's server, or `None` for a bare URL, which is one without an id.
    pub(crate) server: Option<String>,
    pub(crate) kind: ClientKind,
    /// The endpoint, or the reason why there is none.
    pub(crate) endpoint: Result<Endpoint, String>,
    /// Whether the user has asked for this client to be checked, and so relies on its answer.
    pub(crate) is_requested: bool,
}

impl ClientAddress {
    /// Returns the address of the execution client of the server `server_id`. If the client does
    /// not respond, it is reported as not checked.
    pub fn execution_client(server_id: &str, endpoint: Endpoint) -> ClientAddress {
        ClientAddress::from_flag(Some(server_id), endpoint)
    }

    /// Returns the address of the op-node of the server `server_id`. If the op-node does not
    /// respond, it is reported as not checked.
    pub fn op_node(server_id: &str, endpoint: Endpoint) -> ClientAddress {
        ClientAddress {
            kind: ClientKind::OpNode,
            ..ClientAddress::execution_client(server_id, endpoint)
        }
    }

    /// Returns the address of an execution client that `--execution-rpc` names.
    pub(crate) fn from_flag(server_id: Option<&str>, endpoint: Endpoint) -> ClientAddress {
        ClientAddress {
            server: server_id.map(str::to_owned),
            kind: ClientKind::ExecutionClient,
            endpoint: Ok(endpoint),
            is_requested: true,
        }
    }

    /// Returns the client in the `flags` of the op-conductor `id`, if it has an HTTP URL.
    fn from_conductor(id: &str, flags: &ConductorFlags) -> Option<ClientAddress> {
        // The execution client may be behind a WebSocket or an IPC path. op-node has the same head.
        let candidates = [
            ("execution.rpc", ClientKind::ExecutionClient),
            ("node.rpc", ClientKind::OpNode),
        ];
        candidates.into_iter().find_map(|(flag, kind)| {
            let endpoint = Endpoint::new(flags.get(flag)?, []).ok()?;
            Some(ClientAddress {
                server: Some(id.to_owned()),
                kind,
                endpoint: Ok(endpoint.without_proxy()),
                is_requested: false,
            })
        })
    }
}

/// Returns the client of each op-conductor of this host that is configured to use one of `dirs`.
pub(crate) fn find_local_clients(dirs: &[&Path]) -> Vec<ClientAddress> {
    let conductors = Processes::local().conductors_using(dirs);
    conductors
        .iter()
        .filter_map(|conductor| ClientAddress::from_conductor(&conductor.id, &conductor.flags))
        .collect()
}

/// Returns the client of the server `id`, which is about to start on this host in `storage_dir`.
pub(crate) fn find_client_before_start(id: &str, storage_dir: &Path) -> Option<ClientAddress> {
    let (flags, _) = Processes::local().settings_before_start(id, storage_dir)?;
    ClientAddress::from_conductor(id, &flags)
}

/// Splits a value of `--execution-rpc` into server ids and URLs. A URL can contain commas, so they
/// separate clients only if every part has the form `ID=URL`.
pub(crate) fn split_client_list(value: &str) -> Vec<(Option<&str>, &str)> {
    let parts = value
        .split(',')
        .map(str::trim)
        .filter(|part| !part.is_empty());
    let clients: Vec<_> = parts.map(split_server_id).collect();
    let is_list = !clients.is_empty()
        && clients
            .iter()
            .all(|(id, url)| id.is_some() && (url.contains("://") || url.starts_with('@')));
    if is_list {
        return clients;
    }
    vec![split_server_id(value)]
}

/// Splits `[ID=]URL` into the server id and the URL.
fn split_server_id(value: &str) -> (Option<&str>, &str) {
    match value.split_once('=') {
        // A URL or an `@FILE` can also contain `=`.
        Some((id, url)) if !id.contains([':', '/', '?']) && !id.starts_with('@') => (Some(id), url),
        _ => (None, value),
    }
}

/// Checks that each execution client that the user has listed belongs to one of the servers
/// `known_ids`. Any other id is probably misspelled. If no server is known, every id is accepted.
pub(crate) fn check_server_ids<'a>(
    addresses: &[ClientAddress],
    known_ids: impl IntoIterator<Item = &'a str>,
) -> Result<(), ClientError> {
    let mut known: Vec<&str> = known_ids.into_iter().collect();
    known.sort_unstable();
    known.dedup();
    let unknown = addresses
        .iter()
        .filter(|address| address.is_requested && address.kind == ClientKind::ExecutionClient)
        .filter_map(|address| address.server.as_deref())
        .find(|id| !known.contains(id));
    match unknown {
        Some(id) if !known.is_empty() => Err(ClientError::UnknownServer {
            id: id.to_owned(),
            known: known.into_iter().map(str::to_owned).collect(),
        }),
        _ => Ok(()),
    }
}
