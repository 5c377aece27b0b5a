//! Fetches the identity of a block without its content, for comparison with an unsafe head.

use serde::Deserialize;

use crate::payload::{Hash, Head, Uint, Version, withdrawals_root};
use crate::rpc::{BlockId, Endpoint, ExecutionClient, RpcError};

/// The fields of a JSON block from which a [`Head`] is built. A comparison uses only the number and
/// the hash, so the other fields are zero if the execution client omits them.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct BlockIdentity {
    number: Uint<8>,
    hash: Hash,
    parent_hash: Option<Hash>,
    timestamp: Option<Uint<8>>,
    withdrawals_root: Option<Hash>,
    parent_beacon_block_root: Option<Hash>,
}

impl BlockIdentity {
    /// Returns the version in which op-conductor would store the block.
    fn version(&self) -> Version {
        match (self.parent_beacon_block_root, self.withdrawals_root) {
            (None, None) => Version::V1,
            (None, Some(_)) => Version::V2,
            (Some(_), Some(root)) if root != withdrawals_root(&[]) => Version::V4,
            (Some(_), _) => Version::V3,
        }
    }
}

/// Requests the identity of a block from an execution client. The transactions are not requested
/// and the hash is not verified, so the block may belong to any fork of the OP Stack.
pub(crate) fn fetch_head(endpoint: &Endpoint, requested: BlockId) -> Result<Head, RpcError> {
    let block: BlockIdentity = ExecutionClient::new(endpoint).block_header(requested)?;
    let head = Head {
        version: block.version(),
        number: block.number.into(),
        hash: block.hash,
        parent_hash: block.parent_hash.unwrap_or_default(),
        timestamp: block.timestamp.map_or(0, u64::from),
    };
    check_is_requested_block(endpoint, requested, &head)?;
    Ok(head)
}

/// Checks that an execution client has returned the block that was requested.
pub(super) fn check_is_requested_block(
    endpoint: &Endpoint,
    requested: BlockId,
    head: &Head,
) -> Result<(), RpcError> {
    if requested.matches(head) {
        return Ok(());
    }
    Err(RpcError::OtherBlock {
        url: endpoint.to_string(),
        asked: requested,
        number: head.number,
        hash: head.hash,
    })
}
