//! The identity, address and storage of a node that is about to be started.

use std::fmt;

use crate::gate::container::Storage;
use crate::gate::{RPC_PORT, owned_arguments};

/// The port of Raft's transport, unless the state specifies another one.
pub(crate) const DEFAULT_RAFT_PORT: u16 = 50050;
/// The storage directory in a node's container. The node's state is in the subdirectory that is
/// named after its id.
pub(crate) const STORAGE_DIR: &str = "/data";

/// The host and port at which peers reach a node's Raft transport.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct RaftAddress<'a> {
    /// A host name or an IP address, without the brackets of IPv6.
    pub host: &'a str,
    pub port: u16,
}

impl<'a> RaftAddress<'a> {
    /// Parses `host:port`. Returns `None` if the host is empty, or if the port is missing, invalid
    /// or zero.
    pub(crate) fn parse(address: &'a str) -> Option<RaftAddress<'a>> {
        let (host, port) = address.rsplit_once(':')?;
        let host = host
            .strip_prefix('[')
            .and_then(|rest| rest.strip_suffix(']'))
            .unwrap_or(host);
        let port = port.parse().ok()?;
        if host.is_empty() || port == 0 {
            return None;
        }
        Some(RaftAddress { host, port })
    }
}

impl fmt::Display for RaftAddress<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// A node to start.
#[derive(Debug, Clone, Copy)]
pub(in crate::gate) struct NodeSpec<'a> {
    /// The node's Raft server id.
    pub id: &'a str,
    pub address: RaftAddress<'a>,
    /// The local directory that holds the node's state.
    pub storage: Storage<'a>,
}

impl<'a> NodeSpec<'a> {
    /// Describes a node whose host name is its id, and that uses the default port.
    pub(super) fn with_default_address(id: &'a str, storage: Storage<'a>) -> NodeSpec<'a> {
        NodeSpec {
            id,
            address: RaftAddress {
                host: id,
                port: DEFAULT_RAFT_PORT,
            },
            storage,
        }
    }

    /// Returns the arguments that run this node as a Raft-only node of the oracle.
    pub(super) fn raft_only_arguments(&self) -> Vec<String> {
        let bind_address = format!("0.0.0.0:{}", self.address.port);
        let advertised_address = self.address.to_string();
        let api_address = format!("0.0.0.0:{RPC_PORT}");
        owned_arguments(&[
            "node",
            "--id",
            self.id,
            "--dir",
            STORAGE_DIR,
            "--bind",
            &bind_address,
            "--advertise",
            &advertised_address,
            "--http",
            &api_address,
        ])
    }
}

/// A node to start, together with the arguments of its program.
#[derive(Debug)]
pub(in crate::gate) struct NodeCommand<'a> {
    pub node: NodeSpec<'a>,
    pub arguments: Vec<String>,
}
