//! Asks execution clients and op-nodes which blocks they have.
//!
//! Users may have seen any block that a client has, so a recovery must account for it, whatever the
//! Raft logs say.

use std::collections::{BTreeSet, HashSet};
use std::fmt;
use std::path::Path;
use std::time::Duration;

use serde::Serialize;

use super::inputs::input::Input;
use crate::head::{self, Source, fetch_head, time_until_next_block};
use crate::host::Processes;
use crate::host::threads::map_concurrently;
use crate::payload::{BlockRef, Hash, Head};
use crate::report::with_sources;
use crate::rpc::{Block, BlockId, Endpoint, OpNodeClient};

/// Timeout of each request to an op-node.
const OP_NODE_TIMEOUT: Duration = Duration::from_secs(10);

/// A program that holds the chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ClientKind {
    ExecutionClient,
    OpNode,
}

/// An execution client or op-node whose blocks a recovery must account for.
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
    pub(super) is_requested: bool,
    /// The latest block, or the reason why the client was not checked.
    pub(crate) latest: Result<BlockRef, String>,
    /// The block that had replaced `latest` when the client was asked again, if it is higher.
    pub(super) advanced_to: Option<BlockRef>,
    /// The client's blocks at the heights that the recovery compares.
    pub(super) ancestors: Vec<BlockRef>,
    /// The encoded latest block, if a plan may need it and the client could provide it.
    pub(super) payload: Option<Vec<u8>>,
    /// Whether an op-node is the active sequencer, if it has answered that question.
    pub(super) is_sequencing: Option<bool>,
    /// The hash of the L2 genesis block, which only op-nodes are asked for.
    genesis: Option<Hash>,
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
    /// Returns the blocks that are known to be on the client's branch.
    pub(super) fn blocks(&self) -> impl Iterator<Item = BlockRef> {
        self.latest.iter().chain(&self.ancestors).copied()
    }

    /// Returns every block that the client has reported. Unlike [`ObservedClient::blocks`], these
    /// need not be on one branch, because the client may have reorged before it advanced.
    pub(super) fn reported_blocks(&self) -> impl Iterator<Item = BlockRef> {
        self.blocks().chain(self.advanced_to)
    }
}

/// Returns the client of each op-conductor of this host that is configured to use one of `dirs`.
pub(super) fn find_local_clients(dirs: &[&Path]) -> Vec<ClientAddress> {
    let mut addresses = Vec::new();
    for conductor in Processes::local().conductors_using(dirs) {
        // The execution client may be behind a WebSocket or an IPC path. op-node has the same head.
        let flags = [
            ("execution.rpc", ClientKind::ExecutionClient),
            ("node.rpc", ClientKind::OpNode),
        ];
        addresses.extend(flags.into_iter().find_map(|(flag, kind)| {
            let endpoint = Endpoint::new(conductor.flags.get(flag)?, []).ok()?;
            Some(ClientAddress {
                server: Some(conductor.id.clone()),
                kind,
                is_requested: false,
                endpoint: Ok(endpoint),
            })
        }));
    }
    addresses
}

/// Queries all clients for a new plan, and notes those whose chain advances meanwhile. A client that
/// does not respond is no error.
pub(super) fn observe_clients(
    addresses: &[ClientAddress],
    inputs: &[Input],
    given_head: Option<&Head>,
) -> Vec<ObservedClient> {
    let mut clients = query_clients(addresses, inputs, given_head);
    record_advances(&mut clients, addresses);
    sorted_by_server(clients)
}

/// Queries all clients for the comparison with the `head` of an existing plan.
pub(super) fn observe_clients_for_apply(
    addresses: &[ClientAddress],
    head: &Head,
) -> Vec<ObservedClient> {
    sorted_by_server(query_clients(addresses, &[], Some(head)))
}

fn sorted_by_server(mut clients: Vec<ObservedClient>) -> Vec<ObservedClient> {
    clients.sort_by_key(|client| (client.server.clone(), client.kind));
    clients
}

/// Asks each of `clients` that has answered for its latest block again. If an execution client has a
/// recent block, this first waits until a running chain would have produced the next one.
fn record_advances(clients: &mut [ObservedClient], addresses: &[ClientAddress]) {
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

/// Returns the answers of the clients, in the order of `addresses`.
///
/// Each client is also asked for its blocks at the heights of the inputs' heads, of `given_head`
/// and of the other clients. That relates these blocks however far apart they are.
fn query_clients(
    addresses: &[ClientAddress],
    inputs: &[Input],
    given_head: Option<&Head>,
) -> Vec<ObservedClient> {
    if addresses.is_empty() {
        return Vec::new();
    }
    // A lost host costs a whole timeout, so the first requests are concurrent.
    let mut clients: Vec<ObservedClient> = map_concurrently(addresses, ClientAddress::observe)
        .into_iter()
        .zip(addresses)
        .map(|(client, address)| client.unwrap_or_else(|error| address.unchecked(&error)))
        .collect();

    let stored = inputs.iter().flat_map(|input| &input.recent_blocks);
    let stored_hashes: HashSet<Hash> = stored
        .clone()
        .flat_map(|block| [block.hash, block.parent_hash])
        .collect();
    let base_height = stored.map(|block| block.number.saturating_sub(1)).min();

    let mut heights = BTreeSet::from_iter(given_head.map(|head| head.number));
    heights.extend(inputs.iter().filter_map(|input| Some(input.tip()?.number)));
    heights.extend(
        clients
            .iter()
            .flat_map(ObservedClient::blocks)
            .map(|block| block.number),
    );

    for (client, address) in clients.iter_mut().zip(addresses) {
        let Ok(latest) = client.latest else { continue };
        let mut heights = heights.clone();
        if client.kind == ClientKind::OpNode {
            // An op-node on a fork still has the oldest stored block, which identifies its chain.
            heights.extend(base_height);
        }
        client.ancestors = heights
            .range(..latest.number)
            .filter_map(|number| address.block_at(*number))
            .collect();
        if client.server.is_some() && !inputs.is_empty() {
            client.payload = address.payload(latest);
        }
    }
    exclude_other_chains(&mut clients, &stored_hashes);
    clients
}

/// Marks the op-nodes of other chains as not checked, because one config.toml can list several
/// chains.
///
/// Raft state does not name its chain. An op-node that has a stored block shows which genesis block
/// is the right one. Without such a witness none is excluded, because a fork looks the same.
fn exclude_other_chains(clients: &mut [ObservedClient], stored_hashes: &HashSet<Hash>) {
    let own_genesis = clients
        .iter()
        .filter(|client| {
            client
                .blocks()
                .any(|block| stored_hashes.contains(&block.hash))
        })
        .find_map(|client| client.genesis);
    for client in clients {
        if own_genesis
            .zip(client.genesis)
            .is_some_and(|(own, genesis)| own != genesis)
        {
            client.latest = Err("it follows another chain than the Raft state".to_owned());
            client.ancestors.clear();
            client.is_sequencing = None;
        }
    }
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

    fn unchecked(&self, reason: &dyn fmt::Display) -> ObservedClient {
        self.with_latest(Err(reason.to_string()))
    }

    fn with_latest(&self, latest: Result<BlockRef, String>) -> ObservedClient {
        ObservedClient {
            server: self.server.clone(),
            kind: self.kind,
            is_requested: self.is_requested,
            latest,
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
    fn latest_block(&self) -> Result<BlockRef, String> {
        let endpoint = self.endpoint.as_ref()?;
        match self.kind {
            ClientKind::ExecutionClient => match fetch_head(endpoint, BlockId::Latest) {
                Ok(head) => Ok(from_header(&head)),
                Err(error) => Err(with_sources(&error)),
            },
            ClientKind::OpNode => {
                match OpNodeClient::new(endpoint.clone(), OP_NODE_TIMEOUT).unsafe_head() {
                    // op-node reports zeros until it has read the head of its execution client.
                    Ok(head) if head.hash == Hash::default() => {
                        Err("it has no head yet".to_owned())
                    }
                    Ok(head) => Ok(from_op_node(head)),
                    Err(error) => Err(with_sources(&error)),
                }
            }
        }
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
    fn payload(&self, block: BlockRef) -> Option<Vec<u8>> {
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
