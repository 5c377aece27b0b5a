//! Clients for op-node: one that only queries it, and one that stops and starts its sequencer.

use std::time::Duration;

use serde::de::{DeserializeOwned, Error as _, IgnoredAny};
use serde_json::json;

use super::endpoint::Endpoint;
use super::error::{CallError, JsonError, RpcError};
use super::identify_program::NodeProgram;
use super::responses::{
    BlockInfo, MAX_BLOCK_TIME, OutputAtBlock, PeerInfo, RollupConfig, SyncStatus,
};
use crate::payload::{BlockRef, Hash};

/// A block number that no chain has reached.
const NONEXISTENT_BLOCK: &str = "0x7fffffff";
/// A hash that no block has, so that op-node rejects a start on it.
const NONEXISTENT_BLOCK_HASH: Hash = Hash([0; 32]);

/// The number and the hash of a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Block {
    /// The block number.
    pub number: u64,
    /// The block hash.
    pub hash: Hash,
}

/// The chain that an op-node follows.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Chain {
    /// The hash of the L2 genesis block.
    pub genesis: Hash,
    /// The block time in seconds.
    pub block_seconds: u64,
}

impl From<Block> for BlockRef {
    fn from(block: Block) -> BlockRef {
        BlockRef {
            number: block.number,
            hash: block.hash,
            parent_hash: None,
            timestamp: None,
        }
    }
}

impl From<BlockInfo> for Block {
    fn from(block: BlockInfo) -> Block {
        Block {
            number: block.number,
            hash: block.hash,
        }
    }
}

/// Returns the chain of the op-node at `endpoint`, or behind the op-conductor at `endpoint`.
pub(super) fn query_chain(endpoint: &Endpoint) -> Result<Chain, RpcError> {
    let config: RollupConfig = endpoint.read("optimism_rollupConfig", &json!([]))?;
    let (Some(genesis), Some(block_time)) = (config.genesis_hash(), config.block_time()) else {
        return Err(endpoint.redacted_response_error(JsonError::Part {
            part: "the rollup configuration",
            cause: serde_json::Error::custom(format!(
                "expected a genesis block and a block time of at most {} s",
                MAX_BLOCK_TIME.as_secs()
            )),
        }));
    };
    Ok(Chain {
        genesis,
        block_seconds: block_time.as_secs(),
    })
}

/// A read-only client for op-node.
#[derive(Debug, Clone)]
pub(crate) struct OpNodeClient {
    endpoint: Endpoint,
}

impl OpNodeClient {
    pub(crate) fn new(endpoint: Endpoint, timeout: Duration) -> OpNodeClient {
        OpNodeClient {
            endpoint: endpoint.with_timeout(timeout),
        }
    }

    pub(crate) fn endpoint(&self) -> &Endpoint {
        &self.endpoint
    }

    /// Returns whether op-node is the active sequencer.
    pub(crate) fn is_sequencer_active(&self) -> Result<bool, RpcError> {
        self.query("admin_sequencerActive")
    }

    /// Returns whether op-node uses an op-conductor.
    pub(crate) fn is_conductor_enabled(&self) -> Result<bool, RpcError> {
        self.query("admin_conductorEnabled")
    }

    pub(crate) fn sync_status(&self) -> Result<SyncStatus, RpcError> {
        self.query("optimism_syncStatus")
    }

    /// Returns op-node's latest block, which may not be on L1 yet.
    pub(crate) fn unsafe_head(&self) -> Result<Block, RpcError> {
        Ok(self.sync_status()?.unsafe_l2.into())
    }

    /// Returns the block with this number on op-node's current branch. The call fails if the
    /// execution client no longer has the state of that block.
    pub(crate) fn block_at(&self, number: u64) -> Result<Block, RpcError> {
        let params = json!([format!("{number:#x}")]);
        let output: OutputAtBlock = self.endpoint.read("optimism_outputAtBlock", &params)?;
        Ok(Block {
            number,
            hash: output.block_ref.hash,
        })
    }

    /// Returns the chain in op-node's rollup configuration.
    pub(crate) fn chain(&self) -> Result<Chain, RpcError> {
        query_chain(&self.endpoint)
    }

    /// Returns op-node's own p2p identity. The call fails if p2p is disabled.
    pub(crate) fn peer_info(&self) -> Result<PeerInfo, RpcError> {
        self.query("opp2p_self")
    }

    /// Returns which program serves op-node's API.
    pub(crate) fn program(&self) -> NodeProgram {
        let modules = self.query("rpc_modules").map_err(|error| {
            error
                .rpc_error_message()
                .map_or(CallError::Other, CallError::from_message)
        });
        NodeProgram::recognize(&modules, self.sync_status().ok().as_ref())
    }

    fn query<T: DeserializeOwned>(&self, method: &str) -> Result<T, RpcError> {
        self.endpoint.read(method, &json!([]))
    }
}

/// A client that stops and starts op-node's sequencer. These calls are never repeated, because the
/// caller must first find out whether a failed call had an effect.
#[derive(Debug, Clone)]
pub(crate) struct OpNodeControl {
    endpoint: Endpoint,
    client: OpNodeClient,
}

impl OpNodeControl {
    /// Creates a client. Stopping and starting may have to wait for a block, so they get all of
    /// `timeout`. Queries get half of it, which by default outlasts a lost packet.
    pub(crate) fn new(endpoint: Endpoint, timeout: Duration) -> OpNodeControl {
        OpNodeControl {
            client: OpNodeClient {
                endpoint: endpoint.clone().with_timeout(timeout / 2),
            },
            endpoint: endpoint.with_timeout(timeout),
        }
    }

    /// Returns the read-only client for the same op-node.
    pub(crate) fn client(&self) -> &OpNodeClient {
        &self.client
    }

    /// Stops the sequencer, and returns the hash of its last block. op-node first completes the
    /// block that it is building.
    pub(crate) fn stop_sequencer(&self) -> Result<Hash, RpcError> {
        self.endpoint.call_once("admin_stopSequencer", &json!([]))
    }

    /// Starts the sequencer on `unsafe_head`, which must be the hash of op-node's latest block.
    pub(crate) fn start_sequencer(&self, unsafe_head: Hash) -> Result<(), RpcError> {
        self.endpoint
            .call_once("admin_startSequencer", &json!([unsafe_head]))
    }

    /// Requests a start that op-node always rejects. Unlike a real start, it is therefore repeated
    /// while a gateway is overloaded.
    pub(crate) fn start_on_nonexistent_block(&self) -> Result<(), RpcError> {
        let params = json!([NONEXISTENT_BLOCK_HASH]);
        self.endpoint
            .call_idempotent("admin_startSequencer", &params)
    }

    /// Makes op-node's event loop run once. Otherwise a sequencer that has just been started begins
    /// only at the next event, up to one block time later.
    /// (op-node/rollup/driver/driver.go eventLoop, BlockRefWithStatus)
    pub(crate) fn trigger_event_loop(&self) {
        // The block does not exist, so the response is always an error.
        _ = self
            .client
            .endpoint
            .call_once::<IgnoredAny>("optimism_outputAtBlock", &json!([NONEXISTENT_BLOCK]));
    }
}
