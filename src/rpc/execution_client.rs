//! A read-only client for an execution client, such as op-geth.

use serde_json::json;

use super::block_id::BlockId;
use super::endpoint::{Endpoint, Retry};
use super::error::RpcError;

/// Reads blocks from an execution client. Failed calls are not repeated.
#[derive(Debug)]
pub(crate) struct ExecutionClient<'a> {
    endpoint: &'a Endpoint,
}

/// The JSON of a response that should contain a block with its transactions.
///
/// `head` decodes it, because a file can hold the same JSON.
#[derive(Debug)]
pub(crate) struct BlockResponse {
    pub(crate) json: Vec<u8>,
}

impl<'a> ExecutionClient<'a> {
    pub(crate) fn new(endpoint: &'a Endpoint) -> ExecutionClient<'a> {
        ExecutionClient { endpoint }
    }

    /// Requests a block with its complete transactions.
    pub(crate) fn block_with_transactions(
        &self,
        block: BlockId,
    ) -> Result<BlockResponse, RpcError> {
        let (method, selector) = match block {
            BlockId::Latest => ("eth_getBlockByNumber", "latest".to_owned()),
            BlockId::Number(number) => ("eth_getBlockByNumber", format!("{number:#x}")),
            BlockId::Hash(hash) => ("eth_getBlockByHash", hash.to_string()),
        };
        let json = self
            .endpoint
            .call_raw(method, &json!([selector, true]), Retry::Never)?;
        Ok(BlockResponse { json })
    }
}
