//! Asks execution clients and op-nodes which blocks they have.
//!
//! A lost host costs a whole timeout, so all clients are queried concurrently.

use std::collections::{BTreeSet, HashSet};
use std::fmt;
use std::time::Duration;

use super::address::{ClientAddress, ClientKind};
use super::error::ClientError;
use crate::head::{self, Source, fetch_head, time_until_next_block};
use crate::host::threads::map_concurrently;
use crate::payload::{BlockRef, Hash, Head};
use crate::report::{group_by_key, with_sources};
use crate::rpc::{BlockId, Endpoint, OpNodeClient, RpcError};

/// Timeout of each request to an op-node.
const OP_NODE_TIMEOUT: Duration = Duration::from_secs(10);

/// The answers of one client.
#[derive(Debug, Clone)]
pub(crate) struct ObservedClient {
    pub(crate) server: Option<String>,
    pub(crate) kind: ClientKind,
    /// See [`ClientAddress::is_requested`].
    pub(crate) is_requested: bool,
    pub(crate) endpoint: Option<Endpoint>,
    /// The latest block, or the reason why the client was not checked.
    pub(crate) latest: Result<BlockRef, ClientFailure>,
    /// The latest block at the time of [`observe_again`], if the client was asked again.
    pub(crate) second_latest: Option<Result<BlockRef, ClientFailure>>,
    /// The client's blocks at the heights that are compared.
    pub(crate) ancestors: Vec<BlockRef>,
    /// The encoded latest block, after [`ObservedClient::fetch_payload`] has got it.
    pub(crate) payload: Option<Vec<u8>>,
    /// Whether an op-node is the active sequencer, if it has answered that question.
    pub(crate) is_sequencing: Option<bool>,
    /// The hash of the L2 genesis block, which only op-nodes are asked for.
    genesis: Option<Hash>,
}

/// The reason why the latest block of a client is unknown.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ClientFailure {
    pub(super) reason: String,
    /// The fix, if the failure shows its cause.
    pub(super) fix: Option<&'static str>,
}

impl ClientFailure {
    fn new(reason: &dyn fmt::Display) -> ClientFailure {
        ClientFailure {
            reason: reason.to_string(),
            fix: None,
        }
    }
}

impl From<RpcError> for ClientFailure {
    fn from(error: RpcError) -> ClientFailure {
        ClientFailure {
            reason: with_sources(&error),
            fix: error.hint(),
        }
    }
}

/// The blocks outside the clients that a comparison must relate to theirs.
#[derive(Debug, Default)]
pub(crate) struct KnownBlocks {
    /// The numbers of the head, and of any other block whose fate matters.
    pub(crate) heights: BTreeSet<u64>,
    /// The hashes of blocks that are known to belong to the right chain.
    pub(crate) hashes: HashSet<Hash>,
    /// The number of the oldest of those blocks, which an op-node on a fork still has.
    pub(crate) oldest_height: Option<u64>,
}

impl From<&Head> for KnownBlocks {
    fn from(head: &Head) -> KnownBlocks {
        KnownBlocks {
            heights: BTreeSet::from([head.number]),
            hashes: HashSet::from([head.hash, head.parent_hash]),
            oldest_height: None,
        }
    }
}

/// Asks each client for its latest block, and returns the answers sorted by server.
///
/// A client can be both listed and found, as on its own host. The one that was found is left out if
/// it adds nothing.
pub(crate) fn observe(addresses: &[ClientAddress]) -> Vec<ObservedClient> {
    let results = map_concurrently(addresses, ObservedClient::query);
    let mut observed: Vec<ObservedClient> = results
        .into_iter()
        .zip(addresses)
        .map(|(client, address)| {
            client.unwrap_or_else(|error| ObservedClient::unchecked(address, &error))
        })
        .collect();
    observed.sort_by_key(|client| (client.server.clone(), client.kind, !client.is_requested));

    let mut clients: Vec<ObservedClient> = Vec::new();
    for client in observed {
        if client.is_requested || !clients.iter().any(|other| client.adds_nothing_to(other)) {
            clients.push(client);
        }
    }
    clients
}

/// Asks each client for its blocks at the `known` heights, and at those of the other clients. That
/// relates these blocks however far apart they are.
pub(crate) fn observe_branches(clients: &mut [ObservedClient], known: &KnownBlocks) {
    let mut heights = known.heights.clone();
    let blocks = clients.iter().flat_map(ObservedClient::blocks);
    heights.extend(blocks.map(|block| block.number));

    let branches = map_concurrently(clients, |client| {
        let mut heights = heights.clone();
        if client.kind == ClientKind::OpNode {
            heights.extend(known.oldest_height);
        }
        client.query_ancestors(&heights)
    });
    for (client, ancestors) in clients.iter_mut().zip(branches) {
        client.ancestors = ancestors.unwrap_or_default();
    }
    exclude_other_chains(clients, &known.hashes);
}

/// Marks the op-nodes of other chains as not checked, because one config.toml can list several
/// chains.
///
/// Raft state does not name its chain. An op-node that has one of the `known` blocks shows which
/// genesis block is the right one. Without such an op-node none is excluded, because a fork looks the
/// same.
fn exclude_other_chains(clients: &mut [ObservedClient], known: &HashSet<Hash>) {
    let own_genesis = clients
        .iter()
        .filter(|client| client.blocks().any(|block| known.contains(&block.hash)))
        .find_map(|client| client.genesis);
    let Some(own_genesis) = own_genesis else {
        return;
    };
    for client in clients {
        if client.genesis.is_some_and(|genesis| genesis != own_genesis) {
            let reason = "it follows another chain than the Raft state";
            client.latest = Err(ClientFailure::new(&reason));
            client.ancestors.clear();
            client.is_sequencing = None;
        }
    }
}

/// Asks each client that has answered for its latest block again. If an execution client has
/// answered, this first waits until a running chain would have produced the next one.
pub(crate) fn observe_again(clients: &mut [ObservedClient]) {
    let newest = clients
        .iter()
        .filter_map(|client| Some((*client.latest.as_ref().ok()?, client.endpoint.as_ref()?)))
        .max_by_key(|(block, _)| block.timestamp);
    if let Some((block, endpoint)) = newest
        && let Some(wait) = time_until_next_block(endpoint, block)
    {
        std::thread::sleep(wait);
    }

    let answers = map_concurrently(clients, |client| {
        let endpoint = client.endpoint.as_ref().filter(|_| client.latest.is_ok())?;
        Some(query_latest(client.kind, endpoint))
    });
    for (client, answer) in clients.iter_mut().zip(answers) {
        client.second_latest = answer.unwrap_or_else(|error| Some(Err(ClientFailure::new(&error))));
    }
}

/// Fails unless every client with a bare URL has answered. The client of a named server may be lost
/// with its host.
pub(crate) fn require_bare_answer(clients: &[ObservedClient]) -> Result<(), ClientError> {
    let silent: Vec<&ObservedClient> = clients
        .iter()
        .filter(|client| client.server.is_none() && client.failure().is_some())
        .collect();
    if silent.is_empty() {
        return Ok(());
    }
    Err(no_answer_error(&silent))
}

/// Like [`require_bare_answer`], but also fails if clients were requested and none has answered.
pub(crate) fn require_answers(clients: &[ObservedClient]) -> Result<(), ClientError> {
    let requested: Vec<&ObservedClient> = clients
        .iter()
        .filter(|client| client.is_requested)
        .collect();
    if !requested.is_empty() && requested.iter().all(|client| client.failure().is_some()) {
        return Err(no_answer_error(&requested));
    }
    require_bare_answer(clients)
}

fn no_answer_error(silent: &[&ObservedClient]) -> ClientError {
    let failures = silent
        .iter()
        .filter_map(|client| Some((*client, client.failure()?)));
    let reasons = failures
        .clone()
        .map(|(client, failure)| (client, failure.reason.clone()));
    ClientError::NoAnswer {
        failures: describe_clients(reasons, ":", ":"),
        fix: failures.clone().find_map(|(_, failure)| failure.fix),
    }
}

/// Returns one line for each statement, which begins with the clients for which it holds. The
/// text `singular` follows one client, and `plural` follows several.
pub(crate) fn describe_clients<'a>(
    statements: impl Iterator<Item = (&'a ObservedClient, String)>,
    singular: &str,
    plural: &str,
) -> Vec<String> {
    let keyed = statements.map(|(client, statement)| {
        let key = (client.kind, client.server.is_some(), statement);
        (key, client)
    });
    let mut lines = Vec::new();
    for ((kind, _, statement), clients) in group_by_key(keyed) {
        let ids: Vec<&str> = clients
            .iter()
            .filter_map(|client| client.server.as_deref())
            .collect();
        lines.push(match ids.as_slice() {
            [] => format!("the {kind}{singular} {statement}"),
            [id] => format!("the {kind} of {id}{singular} {statement}"),
            _ => format!("the {kind}s of {}{plural} {statement}", ids.join(", ")),
        });
    }
    lines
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
    /// Returns an execution client of an unknown server, whose `latest` block the caller has fetched.
    pub(crate) fn from_latest(latest: &Head) -> ObservedClient {
        ObservedClient {
            server: None,
            kind: ClientKind::ExecutionClient,
            is_requested: true,
            endpoint: None,
            latest: Ok(from_header(latest)),
            second_latest: None,
            ancestors: Vec::new(),
            payload: None,
            is_sequencing: None,
            genesis: None,
        }
    }

    fn unchecked(address: &ClientAddress, reason: &dyn fmt::Display) -> ObservedClient {
        ObservedClient::new(address, Err(ClientFailure::new(reason)))
    }

    fn new(address: &ClientAddress, latest: Result<BlockRef, ClientFailure>) -> ObservedClient {
        ObservedClient {
            server: address.server.clone(),
            kind: address.kind,
            is_requested: address.is_requested,
            endpoint: address.endpoint.clone().ok(),
            latest,
            second_latest: None,
            ancestors: Vec::new(),
            payload: None,
            is_sequencing: None,
            genesis: None,
        }
    }

    /// Requests everything that does not depend on the other clients.
    fn query(address: &ClientAddress) -> ObservedClient {
        let endpoint = match &address.endpoint {
            Ok(endpoint) => endpoint,
            Err(reason) => return ObservedClient::unchecked(address, reason),
        };
        if address.kind == ClientKind::ExecutionClient {
            return ObservedClient::new(address, query_latest(address.kind, endpoint));
        }

        // This question comes first, so that the head of a stopped sequencer is its final one.
        let is_sequencing = op_node(endpoint).is_sequencer_active().ok();
        let mut client = ObservedClient::new(address, query_latest(address.kind, endpoint));
        client.is_sequencing = is_sequencing;
        if client.latest.is_ok() {
            client.genesis = op_node(endpoint).chain().ok().map(|chain| chain.genesis);
        }
        client
    }

    /// Returns whether `other` is the same client, and has told everything that this one has.
    fn adds_nothing_to(&self, other: &ObservedClient) -> bool {
        let is_same_client = self.server == other.server && self.kind == other.kind;
        let adds_block = self.latest.is_ok() && self.latest != other.latest;
        let adds_activity =
            self.is_sequencing.is_some() && self.is_sequencing != other.is_sequencing;
        is_same_client && !adds_block && !adds_activity
    }

    /// Returns whether this is a client of the server `id`.
    pub(crate) fn belongs_to(&self, id: &str) -> bool {
        self.server.as_deref() == Some(id)
    }

    /// Returns why the client has not answered the last query for its latest block.
    pub(super) fn failure(&self) -> Option<&ClientFailure> {
        let last_answer = self.second_latest.as_ref().unwrap_or(&self.latest);
        last_answer.as_ref().err()
    }

    /// Returns the block that had replaced `latest` when the client was asked again.
    pub(crate) fn moved_to(&self) -> Option<BlockRef> {
        let first = self.latest.as_ref().ok()?;
        let second = self.second_latest.as_ref()?.as_ref().ok()?;
        (second.hash != first.hash).then_some(*second)
    }

    /// Returns the blocks that are known to be on the client's branch.
    pub(crate) fn blocks(&self) -> impl Iterator<Item = BlockRef> {
        self.latest.iter().chain(&self.ancestors).copied()
    }

    /// Returns every block that the client has reported. Unlike [`ObservedClient::blocks`], these
    /// need not be on one branch, because the client may have reorged before it was asked again.
    pub(crate) fn reported_blocks(&self) -> impl Iterator<Item = BlockRef> {
        self.blocks().chain(self.moved_to())
    }

    /// Requests the encoding of an execution client's latest block. Without it, that block cannot
    /// become the head.
    pub(crate) fn fetch_payload(&mut self) {
        let (ClientKind::ExecutionClient, Some(endpoint), Ok(latest)) =
            (self.kind, &self.endpoint, &self.latest)
        else {
            return;
        };
        let source = Source::Rpc(endpoint.clone(), BlockId::Number(latest.number));
        self.payload = head::load(&source, true)
            .ok()
            .filter(|loaded| loaded.head.hash == latest.hash)
            .map(|loaded| loaded.bytes);
    }

    /// Requests the client's blocks at those of `heights` that are below its latest block. Without
    /// such a block, a relation stays unknown.
    fn query_ancestors(&self, heights: &BTreeSet<u64>) -> Vec<BlockRef> {
        let (Some(endpoint), Ok(latest)) = (&self.endpoint, &self.latest) else {
            return Vec::new();
        };
        heights
            .range(..latest.number)
            .filter_map(|number| query_block(self.kind, endpoint, *number))
            .collect()
    }
}

fn op_node(endpoint: &Endpoint) -> OpNodeClient {
    OpNodeClient::new(endpoint.clone(), OP_NODE_TIMEOUT)
}

fn query_latest(kind: ClientKind, endpoint: &Endpoint) -> Result<BlockRef, ClientFailure> {
    match kind {
        ClientKind::ExecutionClient => Ok(from_header(&fetch_head(endpoint, BlockId::Latest)?)),
        ClientKind::OpNode => {
            let head = op_node(endpoint).unsafe_head()?;
            // op-node reports zeros until it has read the head of its execution client.
            if head.hash == Hash::default() {
                return Err(ClientFailure::new(&"it has no head yet"));
            }
            Ok(head.into())
        }
    }
}

fn query_block(kind: ClientKind, endpoint: &Endpoint, number: u64) -> Option<BlockRef> {
    match kind {
        ClientKind::ExecutionClient => {
            let header = fetch_head(endpoint, BlockId::Number(number)).ok()?;
            Some(from_header(&header))
        }
        ClientKind::OpNode => op_node(endpoint).block_at(number).ok().map(BlockRef::from),
    }
}

/// Converts a fetched header, whose parent hash is zero if the client has omitted it.
fn from_header(head: &Head) -> BlockRef {
    BlockRef {
        parent_hash: Some(head.parent_hash).filter(|hash| *hash != Hash::default()),
        ..head.into()
    }
}
