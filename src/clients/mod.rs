//! Asks execution clients and op-nodes which blocks they have.
//!
//! Users may have seen any block that a client has, so `generate` and `recover` compare the unsafe
//! head that they store with these blocks.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use serde::Serialize;

use crate::head::{self, Source, fetch_head, time_until_next_block};
use crate::host::threads::map_concurrently;
use crate::payload::{Ancestry, BlockRef, Fate, Hash, Head};
use crate::report::{SharedMessage, with_sources};
use crate::rpc::{Block, BlockId, Endpoint, OpNodeClient, RpcError};

/// Timeout of each request to an op-node.
const OP_NODE_TIMEOUT: Duration = Duration::from_secs(10);

/// A program that holds the chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ClientKind {
    ExecutionClient,
    OpNode,
}

/// An execution client or op-node whose blocks a new unsafe head must account for.
#[derive(Debug, Clone)]
pub struct ClientAddress {
    /// The id of the client's server, or `None` for a bare `--execution-rpc URL`.
    pub(crate) server: Option<String>,
    pub(crate) kind: ClientKind,
    /// The endpoint, or the reason why there is none.
    pub(crate) endpoint: Result<Endpoint, String>,
    /// Whether the user has asked for this client to be checked, and so relies on its answer.
    pub(crate) is_requested: bool,
}

/// The answers of one client.
#[derive(Debug, Clone)]
pub(crate) struct ObservedClient {
    pub(crate) server: Option<String>,
    pub(crate) kind: ClientKind,
    /// See [`ClientAddress::is_requested`].
    pub(crate) is_requested: bool,
    /// The latest block, or the reason why the client was not checked.
    pub(crate) latest: Result<BlockRef, String>,
    /// Whether `latest` is missing because TLS has failed.
    pub(crate) has_tls_failure: bool,
    /// The block that had replaced `latest` when the client was asked again, if it is higher.
    pub(crate) advanced_to: Option<BlockRef>,
    /// The client's blocks at the heights that are compared.
    pub(crate) ancestors: Vec<BlockRef>,
    /// The encoded latest block, if a plan may need it and the client could provide it.
    pub(crate) payload: Option<Vec<u8>>,
    /// Whether an op-node is the active sequencer, if it has answered that question.
    pub(crate) is_sequencing: Option<bool>,
    /// The hash of the L2 genesis block, which only op-nodes are asked for.
    pub(crate) genesis: Option<Hash>,
}

/// The reason why the latest block of a client is unknown.
struct ClientFailure {
    reason: String,
    is_tls_failure: bool,
}

impl ClientFailure {
    fn new(reason: &dyn fmt::Display) -> ClientFailure {
        ClientFailure {
            reason: reason.to_string(),
            is_tls_failure: false,
        }
    }

    fn from_rpc_error(error: &RpcError) -> ClientFailure {
        ClientFailure {
            reason: with_sources(error),
            is_tls_failure: error.is_tls_failure(),
        }
    }
}

/// Where a client stands, relative to the planned head.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ClientFit {
    /// The client is at the head or at its parent, so its op-conductor can start sequencing.
    Ready,
    Behind,
    Ahead,
    /// The client has passed the head while the plan was made.
    #[serde(rename = "ahead")]
    Advancing,
    OtherBranch,
    NotChecked,
}

impl fmt::Display for ClientKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ClientKind::ExecutionClient => "execution client",
            ClientKind::OpNode => "op-node",
        })
    }
}

impl fmt::Display for ObservedClient {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.server {
            Some(id) => write!(f, "the {} of {id}", self.kind),
            None => write!(f, "the {}", self.kind),
        }
    }
}

impl ObservedClient {
    /// Returns a statement about this client that the clients of other servers can share, or `None`
    /// if its server is unknown. `predicate` continues "the op-node" or "the execution client".
    pub(crate) fn shared_message(
        &self,
        predicate: &str,
        detail: Option<String>,
    ) -> Option<SharedMessage> {
        Some(SharedMessage {
            server: self.server.clone()?,
            statement: format!("the {} {predicate}", self.kind),
            detail,
        })
    }

    /// Returns the blocks that are known to be on the client's branch.
    pub(crate) fn blocks(&self) -> impl Iterator<Item = BlockRef> {
        self.latest.iter().chain(&self.ancestors).copied()
    }

    /// Returns every block that the client has reported. Unlike [`ObservedClient::blocks`], these
    /// need not be on one branch, because the client may have reorged before it advanced.
    pub(crate) fn reported_blocks(&self) -> impl Iterator<Item = BlockRef> {
        self.blocks().chain(self.advanced_to)
    }

    /// Returns where the client stands, relative to `head`.
    pub(crate) fn fit(&self, ancestry: &Ancestry, head: &Head) -> ClientFit {
        let Ok(latest) = self.latest else {
            return ClientFit::NotChecked;
        };
        match ancestry.fate(latest, head) {
            Fate::Kept if self.has_advanced_past(head) => ClientFit::Advancing,
            Fate::Kept if head.number - latest.number <= 1 => ClientFit::Ready,
            Fate::Kept | Fate::Unknown => ClientFit::Behind,
            Fate::Above => ClientFit::Ahead,
            Fate::OtherBranch | Fate::OtherChain => ClientFit::OtherBranch,
        }
    }

    /// Returns whether the client has received a block above `head` while it was observed. A client
    /// that only catches up with the head does not show that the chain is running.
    pub(crate) fn has_advanced_past(&self, head: &Head) -> bool {
        self.advanced_to
            .is_some_and(|block| block.number > head.number)
    }
}

/// Asks each client for its latest block, and returns the answers in the order of `addresses`. A
/// client that does not respond is no error.
pub(crate) fn observe_latest_blocks(addresses: &[ClientAddress]) -> Vec<ObservedClient> {
    // A lost host costs a whole timeout, so the requests are concurrent.
    map_concurrently(addresses, ClientAddress::observe)
        .into_iter()
        .zip(addresses)
        .map(|(client, address)| client.unwrap_or_else(|error| address.unchecked(&error)))
        .collect()
}

/// Asks each of `clients` that has answered for its latest block again. If an execution client has
/// answered, this first waits until a running chain would have produced the next one.
pub(crate) fn record_advances(clients: &mut [ObservedClient], addresses: &[ClientAddress]) {
    let newest = clients
        .iter()
        .zip(addresses)
        .filter_map(|(client, address)| {
            Some((
                *client.latest.as_ref().ok()?,
                address.endpoint.as_ref().ok()?,
            ))
        })
        .max_by_key(|(block, _)| block.timestamp);
    if let Some((block, endpoint)) = newest
        && let Some(wait) = time_until_next_block(endpoint, block)
    {
        std::thread::sleep(wait);
    }

    for (client, address) in clients.iter_mut().zip(addresses) {
        if let Ok(first) = client.latest {
            client.advanced_to = address
                .latest_block()
                .ok()
                .filter(|block| block.number > first.number);
        }
    }
}

/// Sorts `clients` for display.
pub(crate) fn sorted_by_server(mut clients: Vec<ObservedClient>) -> Vec<ObservedClient> {
    clients.sort_by_key(|client| (client.server.clone(), client.kind));
    clients
}

impl ClientAddress {
    /// Returns the address of the execution client of the server `server_id`. If the client does
    /// not respond, it is reported as not checked.
    pub fn execution_client(server_id: &str, endpoint: Endpoint) -> ClientAddress {
        ClientAddress {
            server: Some(server_id.to_owned()),
            kind: ClientKind::ExecutionClient,
            is_requested: true,
            endpoint: Ok(endpoint),
        }
    }

    /// Returns the address of the op-node of the server `server_id`. If the op-node does not
    /// respond, it is reported as not checked.
    pub fn op_node(server_id: &str, endpoint: Endpoint) -> ClientAddress {
        ClientAddress {
            kind: ClientKind::OpNode,
            ..ClientAddress::execution_client(server_id, endpoint)
        }
    }

    fn unchecked(&self, reason: &dyn fmt::Display) -> ObservedClient {
        self.with_latest(Err(ClientFailure::new(reason)))
    }

    fn with_latest(&self, latest: Result<BlockRef, ClientFailure>) -> ObservedClient {
        ObservedClient {
            server: self.server.clone(),
            kind: self.kind,
            is_requested: self.is_requested,
            has_tls_failure: latest.as_ref().is_err_and(|failure| failure.is_tls_failure),
            latest: latest.map_err(|failure| failure.reason),
            advanced_to: None,
            ancestors: Vec::new(),
            payload: None,
            is_sequencing: None,
            genesis: None,
        }
    }

    /// Requests everything that does not depend on the other clients.
    fn observe(&self) -> ObservedClient {
        let endpoint = match &self.endpoint {
            Ok(endpoint) => endpoint,
            Err(reason) => return self.unchecked(reason),
        };
        if self.kind == ClientKind::ExecutionClient {
            return self.with_latest(self.latest_block());
        }

        let op_node = OpNodeClient::new(endpoint.clone(), OP_NODE_TIMEOUT);
        // This question comes first, so that the head of a stopped sequencer is its final one.
        let is_sequencing = op_node.is_sequencer_active().ok();
        let mut client = self.with_latest(self.latest_block());
        client.is_sequencing = is_sequencing;
        if client.latest.is_ok() {
            client.genesis = op_node.chain().ok().map(|chain| chain.genesis);
        }
        client
    }

    /// Returns the client's latest block, or the reason why it is unknown.
    fn latest_block(&self) -> Result<BlockRef, ClientFailure> {
        let endpoint = self
            .endpoint
            .as_ref()
            .map_err(|reason| ClientFailure::new(reason))?;
        match self.kind {
            ClientKind::ExecutionClient => match fetch_head(endpoint, BlockId::Latest) {
                Ok(head) => Ok(from_header(&head)),
                Err(head::Error::Rpc(error)) => Err(ClientFailure::from_rpc_error(&error)),
                Err(error) => Err(ClientFailure::new(&with_sources(&error))),
            },
            ClientKind::OpNode => {
                match OpNodeClient::new(endpoint.clone(), OP_NODE_TIMEOUT).unsafe_head() {
                    // op-node reports zeros until it has read the head of its execution client.
                    Ok(head) if head.hash == Hash::default() => {
                        Err(ClientFailure::new(&"it has no head yet"))
                    }
                    Ok(head) => Ok(from_op_node(head)),
                    Err(error) => Err(ClientFailure::from_rpc_error(&error)),
                }
            }
        }
    }

    /// Returns the client's blocks at those of `heights` that are below its `latest` block.
    pub(crate) fn ancestors(&self, latest: BlockRef, heights: &BTreeSet<u64>) -> Vec<BlockRef> {
        heights
            .range(..latest.number)
            .filter_map(|number| self.block_at(*number))
            .collect()
    }

    /// Returns the client's block with this number. Without it, a relation stays unknown.
    fn block_at(&self, number: u64) -> Option<BlockRef> {
        let endpoint = self.endpoint.as_ref().ok()?;
        match self.kind {
            ClientKind::ExecutionClient => {
                let head = fetch_head(endpoint, BlockId::Number(number)).ok()?;
                Some(from_header(&head))
            }
            ClientKind::OpNode => {
                let op_node = OpNodeClient::new(endpoint.clone(), OP_NODE_TIMEOUT);
                op_node.block_at(number).ok().map(from_op_node)
            }
        }
    }

    /// Returns the encoding of `block`. Without it, the block cannot become the head, and the final
    /// check reports that it would be discarded.
    pub(crate) fn payload(&self, block: BlockRef) -> Option<Vec<u8>> {
        if self.kind == ClientKind::OpNode {
            return None;
        }
        let source = Source::Rpc(self.endpoint.clone().ok()?, BlockId::Number(block.number));
        let loaded = head::load(&source, true).ok()?;
        (loaded.head.hash == block.hash).then_some(loaded.bytes)
    }
}

/// Converts a fetched header, whose parent hash is zero if the client has omitted it.
fn from_header(head: &Head) -> BlockRef {
    BlockRef {
        parent_hash: Some(head.parent_hash).filter(|hash| *hash != Hash::default()),
        ..head.into()
    }
}

fn from_op_node(block: Block) -> BlockRef {
    BlockRef {
        number: block.number,
        hash: block.hash,
        parent_hash: None,
        timestamp: None,
    }
}
