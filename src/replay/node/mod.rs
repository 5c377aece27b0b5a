//! The op-node that receives the blocks, and its execution client.

#[cfg(test)]
pub(super) mod tests;

use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde_json::Value;

use super::size_limit::is_envelope_too_large;
use super::{Obstacle, SizeLimit};
use crate::host::NameFollower;
use crate::payload::Hash;
use crate::rpc::responses::{BlockInfo, ExecutionBlock, RollupConfig, SyncProgress, SyncStatus};
use crate::rpc::{
    BatchResponse, CallError, Query, ReplayCallError, ReplayClient, RpcAddress, StatusClient,
};
use crate::status::observation::NoResponse;

/// Timeout for the first lookup of a name, and for a request that changes nothing.
const QUERY_TIMEOUT: Duration = Duration::from_secs(5);
const HTTP_CONTENT_TOO_LARGE: u16 = 413;

/// An op-node and its execution client.
#[derive(Debug)]
pub(crate) struct L2Node {
    op_node: Program,
    client: Program,
}

#[derive(Debug)]
struct Program {
    address: RpcAddress,
    names: Arc<NameFollower>,
    /// The addresses of the last request, if it has succeeded. They are used if the name has none,
    /// because Kubernetes removes the name of a pod that runs but is not ready.
    working_ips: Mutex<Vec<IpAddr>>,
}

/// The responses of the op-node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct OpNodeState {
    /// This is `None` while op-node starts and, with `--syncmode=execution-layer`, until it receives
    /// a block.
    pub head: Option<BlockInfo>,
    pub is_sequencing: bool,
    pub block_time: Option<Duration>,
}

impl L2Node {
    /// Creates a node whose host names are resolved as in the file system at `root`, if it is given.
    pub(crate) fn new(op_node: RpcAddress, client: RpcAddress, root: Option<PathBuf>) -> L2Node {
        let names = root.map_or_else(NameFollower::system, NameFollower::from_root);
        L2Node {
            op_node: Program::new(op_node, Arc::clone(&names)),
            client: Program::new(client, names),
        }
    }

    pub(crate) fn op_node_address(&self) -> &RpcAddress {
        &self.op_node.address
    }

    pub(super) fn client_address(&self) -> &RpcAddress {
        &self.client.address
    }

    pub(super) fn client_head(&self) -> Result<BlockInfo, Obstacle> {
        self.client_block(Query::LatestBlock)
    }

    /// Returns the hash of the block `number` in the chain of the client, whose head is `head`.
    pub(super) fn client_hash_at(&self, number: u64, head: &BlockInfo) -> Result<Hash, Obstacle> {
        if number == head.number {
            return Ok(head.hash);
        }
        Ok(self.client_block(Query::Block(number))?.hash)
    }

    fn client_block(&self, query: Query) -> Result<BlockInfo, Obstacle> {
        let response = self.client.query(&[query]).map_err(Obstacle::ClientDown)?;
        response
            .result::<ExecutionBlock>(query)
            .and_then(|block| block.to_block_info())
            .ok_or(Obstacle::ClientDown(NoResponse::InvalidResponse))
    }

    /// Returns whether the client fetches blocks from its peers, or `None` if it does not say.
    pub(super) fn is_client_syncing(&self) -> Option<bool> {
        let response = self.client.query(&[Query::Syncing]).ok()?;
        let progress: SyncProgress = response.result(Query::Syncing)?;
        Some(progress.is_fetching_blocks())
    }

    /// Returns whether the client serves a block above `head`, although that is still its head.
    ///
    /// After a crash, op-geth goes back to its last stored state unless it is a hash-scheme archive.
    /// It keeps the later blocks, and calls them valid without executing them. (op-geth
    /// eth/catalyst/api.go newPayload)
    pub(super) fn has_block_without_state(&self, head: &BlockInfo) -> bool {
        let child = self.client_block(Query::Block(head.number.saturating_add(1)));
        child.is_ok_and(|child| child.number > head.number) && self.client_head() == Ok(*head)
    }

    /// Returns whether op-node's event loop is blocked, as it is during the search for its head.
    /// `number` is a block of the client. (op-node/rollup/driver/driver.go BlockRefWithStatus)
    pub(super) fn is_op_node_busy(&self, number: u64) -> bool {
        matches!(
            self.op_node.query(&[Query::OutputAtBlock(number)]),
            Err(NoResponse::Timeout)
        )
    }

    pub(super) fn op_node_state(&self) -> Result<OpNodeState, Obstacle> {
        let queries = [
            Query::SyncStatus,
            Query::SequencerActive,
            Query::RollupConfig,
        ];
        let response = self.op_node.query(&queries).map_err(Obstacle::OpNodeDown)?;
        let status: SyncStatus = response
            .result(Query::SyncStatus)
            .ok_or(Obstacle::OpNodeDown(NoResponse::InvalidResponse))?;
        Ok(OpNodeState {
            head: Some(status.unsafe_l2).filter(|head| head.hash != Hash::default()),
            is_sequencing: decode_sequencer_active(&response)?,
            block_time: response
                .result::<RollupConfig>(Query::RollupConfig)
                .and_then(|config| config.block_time()),
        })
    }

    /// Posts the envelope of the block `number`. op-node may import it before it responds.
    pub(super) fn post_block(
        &self,
        number: u64,
        envelope: &Value,
        timeout: Duration,
    ) -> Result<(), Obstacle> {
        let client = ReplayClient::new(timeout.max(QUERY_TIMEOUT));
        self.op_node
            .send(|address, ips| client.post_block(address, ips, envelope.clone()))
            .map_err(|error| post_obstacle(error, number, envelope))
    }

    pub(super) fn reset_op_node(&self) -> Result<(), Obstacle> {
        self.op_node
            .send(|address, ips| ReplayClient::new(QUERY_TIMEOUT).reset(address, ips))
            .map_err(call_obstacle)
    }
}

fn decode_sequencer_active(response: &BatchResponse) -> Result<bool, Obstacle> {
    response.result(Query::SequencerActive).ok_or_else(|| {
        match response.error(Query::SequencerActive) {
            Some(error) => call_obstacle(ReplayCallError::Rejected(error)),
            None => Obstacle::OpNodeDown(NoResponse::InvalidResponse),
        }
    })
}

/// Returns the obstacle for a failed post of the block `number`.
///
/// op-node answers a request above its limit before it has read it, and closes the connection. The
/// sender then seldom gets that answer, and a gateway reports the failure with a status of its own.
/// (go-ethereum rpc/http.go validateRequest)
fn post_obstacle(error: ReplayCallError, number: u64, envelope: &Value) -> Obstacle {
    if error == ReplayCallError::BadBlockHash {
        return Obstacle::CorruptBlock { number };
    }
    match call_obstacle(error) {
        Obstacle::OpNodeDown(NoResponse::ConnectionFailed | NoResponse::HttpStatus(_))
            if is_envelope_too_large(envelope) =>
        {
            Obstacle::BlockTooLarge {
                number,
                limit: SizeLimit::OpNode,
            }
        }
        Obstacle::OpNodeDown(NoResponse::HttpStatus(HTTP_CONTENT_TOO_LARGE)) => {
            Obstacle::BlockTooLarge {
                number,
                limit: SizeLimit::Gateway,
            }
        }
        obstacle => obstacle,
    }
}

fn call_obstacle(error: ReplayCallError) -> Obstacle {
    match error {
        ReplayCallError::NoResponse(error) => Obstacle::OpNodeDown(error.into()),
        ReplayCallError::Rejected(
            CallError::UnknownMethod | CallError::MethodNotFound | CallError::Filtered,
        ) => Obstacle::AdminApiMissing,
        ReplayCallError::Rejected(_) | ReplayCallError::BadBlockHash => {
            Obstacle::OpNodeDown(NoResponse::InvalidResponse)
        }
    }
}

impl Program {
    fn new(address: RpcAddress, names: Arc<NameFollower>) -> Program {
        Program {
            address,
            names,
            working_ips: Mutex::default(),
        }
    }

    fn query(&self, queries: &[Query]) -> Result<BatchResponse, NoResponse> {
        let client = StatusClient::new(QUERY_TIMEOUT);
        Ok(self.send(|address, ips| client.query(address, ips, queries))?)
    }

    fn send<T, E>(
        &self,
        request: impl FnOnce(&RpcAddress, &[IpAddr]) -> Result<T, E>,
    ) -> Result<T, E> {
        let mut ips = self.names.resolve(&self.address.host, QUERY_TIMEOUT);
        if ips.is_empty() {
            ips.clone_from(&self.lock_working_ips());
        }
        // The lock is not held during a request, which would make the watcher's threads wait for
        // each other.
        let result = request(&self.address, &ips);
        *self.lock_working_ips() = if result.is_ok() { ips } else { Vec::new() };
        result
    }

    fn lock_working_ips(&self) -> MutexGuard<'_, Vec<IpAddr>> {
        self.working_ips
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}
