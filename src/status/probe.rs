//! Sends the requests of a status check, with names resolved as the local op-conductor resolves
//! them.

use std::io::ErrorKind;
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use crate::host::NameResolver;
use crate::rpc::RpcAddress;
use crate::rpc::fixed_batches::{Batch, BatchError, BatchResponse, StatusClient};

/// The reason why a server's response is missing. It proves nothing about the server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub(crate) enum ProbeError {
    /// The request timed out.
    #[error("no answer in time")]
    Timeout,
    /// The request failed, or the response is invalid.
    #[error("can't be asked")]
    Failed,
    /// The host name could not be resolved.
    #[error("can't be seen from here")]
    UnresolvedHost,
    /// The response comes from another server than the expected one.
    #[error("not this cluster's answer")]
    WrongServer,
    /// The server cannot be matched to a member of its cluster.
    #[error(
        "which server this is can't be told: name it as the cluster does \
         (conductor_clusterMembership), or ask the leader"
    )]
    UnidentifiedServer,
}

/// Sends a batch of read-only calls to the server at `address`.
pub(super) fn query(
    resolver: &NameResolver,
    address: &RpcAddress,
    batch: Batch,
    timeout: Duration,
) -> Result<BatchResponse, ProbeError> {
    let response = StatusClient::new(timeout).query(address, batch, |host| resolver.resolve(host));
    response.map_err(|error| match error {
        BatchError::UnresolvedHost => ProbeError::UnresolvedHost,
        BatchError::Timeout => ProbeError::Timeout,
        BatchError::Failed => ProbeError::Failed,
    })
}

/// Returns whether a Raft port accepts connections, or `None` if that is unknown. Only a refused
/// connection proves that the port is closed.
///
/// op-conductor makes the same check before it adds a server, and the server logs nothing about it.
/// (op-conductor/consensus/raft.go checkTCPPortOpen)
pub(super) fn is_port_open(
    resolver: &NameResolver,
    (host, port): (&str, u16),
    timeout: Duration,
) -> Option<bool> {
    let address = SocketAddr::new(resolver.resolve(host)?, port);
    match TcpStream::connect_timeout(&address, timeout) {
        Ok(_) => Some(true),
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => Some(false),
        Err(_) => None,
    }
}
