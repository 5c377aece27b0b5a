//! Which clients a command queries: those that the user lists, and those of this host.

use std::fmt;
use std::path::Path;

use serde::Serialize;

use super::error::ClientError;
use crate::host::{ConductorFlags, Processes};
use crate::report::{Finding, FindingId};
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
    let parts = value.split(',').map(str::trim);
    let parts = Vec::from_iter(parts.filter(|part| !part.is_empty()));
    if !parts.is_empty() && parts.iter().all(|part| is_list_item(part)) {
        return parts.into_iter().map(split_server_id).collect();
    }
    vec![split_server_id(value)]
}

/// Returns whether `value` was meant as a list of clients, but is not one. As a single URL, it would
/// leave every other client unchecked. A URL that only looks like a list can be passed as `@FILE`.
pub(crate) fn is_malformed_list(value: &str) -> bool {
    split_client_list(value).into_iter().any(|(id, url)| {
        // After a `?`, a separator is part of a query, and before an `@`, part of a password.
        let (before_query, _) = url.split_once('?').unwrap_or((url, ""));
        let after_password = before_query.rsplit('@').next().unwrap_or_default();
        let has_other_id = later_items(after_password).any(|item| item.contains('='));
        (id.is_some() && has_other_id) || later_items(url).any(|item| item.contains("://"))
    })
}

fn later_items(text: &str) -> impl Iterator<Item = &str> {
    text.split([',', ';']).skip(1)
}

fn is_list_item(item: &str) -> bool {
    let (id, url) = split_server_id(item);
    id.is_some() && (url.contains("://") || url.starts_with('@'))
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

/// Returns the error of [`check_server_ids`] as a warning, for a command that compares the client like
/// any other. The client of a former member can have the latest blocks.
pub(crate) fn unknown_id_warning<'a>(
    addresses: &[ClientAddress],
    known_ids: impl IntoIterator<Item = &'a str>,
) -> Option<Finding> {
    let error = check_server_ids(addresses, known_ids).err()?;
    let hint = "if the id is misspelled, correct it. Otherwise, keep the client in the list, \
                because it is compared like any other";
    Some(Finding::warning(FindingId::ClientNotChecked, error.to_string()).hint(hint))
}

#[cfg(test)]
mod tests {
    use super::is_malformed_list;

    #[test]
    fn list_with_a_mistake_is_not_taken_for_one_url() {
        for value in [
            "a=http://h:8545/,b=http://h:8545/,c=h:8545",
            "a=http://h/rpc,b=",
            "a=http://h/rpc,b=h:8545",
            "a=http://h/rpc,http://i/rpc",
            "http://h/rpc,http://i/rpc",
            "a=http://h/;b=http://i/",
            "a=http://h/,b=http://i/;c=http://j/",
            "a=http://h/?key=1,b=http://i/,c=j",
        ] {
            assert!(is_malformed_list(value), "{value}");
        }
        for value in [
            "a=http://h/, b=http://i/,",
            "a=@file,b=http://i/",
            "http://h/a,b=c",
            "a=http://h/?keys=1,b=2",
            "a=http://user:x,y=z@h/",
        ] {
            assert!(!is_malformed_list(value), "{value}");
        }
    }
}
