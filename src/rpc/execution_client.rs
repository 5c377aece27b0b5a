//! A read-only client for an execution client, such as op-geth.

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::block_id::BlockId;
use super::endpoint::Endpoint;
use super::error::{JsonError, RpcError};
use crate::payload::{Hash, Hex};

/// Reads blocks and transactions from an execution client.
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
        let (method, selector) = block_selector(block);
        let json = self.endpoint.read_raw(method, &json!([selector, true]))?;
        Ok(BlockResponse { json })
    }

    /// Requests a block without the content of its transactions, and decodes it as `T`.
    pub(crate) fn block_header<T: DeserializeOwned>(&self, block: BlockId) -> Result<T, RpcError> {
        let (method, selector) = block_selector(block);
        let header: Option<T> = self.endpoint.read(method, &json!([selector, false]))?;
        header.ok_or_else(|| self.endpoint.redacted_response_error(JsonError::NoBlock))
    }

    /// Requests the consensus encoding of the transaction with this hash.
    pub(crate) fn raw_transaction_by_hash(&self, hash: Hash) -> Result<Vec<u8>, RpcError> {
        self.raw_transaction("eth_getRawTransactionByHash", &json!([hash]))
    }

    /// Requests the consensus encoding of the transaction at `index` in a block.
    pub(crate) fn raw_transaction_by_position(
        &self,
        block_hash: Hash,
        index: usize,
    ) -> Result<Vec<u8>, RpcError> {
        self.raw_transaction(
            "eth_getRawTransactionByBlockHashAndIndex",
            &json!([block_hash, format!("{index:#x}")]),
        )
    }

    /// Calls a method that returns a raw transaction.
    fn raw_transaction(&self, method: &str, params: &Value) -> Result<Vec<u8>, RpcError> {
        let result: Option<Hex<Vec<u8>>> = self.endpoint.read(method, params)?;
        match result {
            // Clients report an unknown transaction as `null` or as `0x`.
            Some(Hex(bytes)) if !bytes.is_empty() => Ok(bytes),
            _ => Err(self
                .endpoint
                .redacted_response_error(JsonError::NoTransaction)),
        }
    }
}

/// Returns the method that requests `block`, and its first parameter.
fn block_selector(block: BlockId) -> (&'static str, String) {
    match block {
        BlockId::Latest => ("eth_getBlockByNumber", "latest".to_owned()),
        BlockId::Number(number) => ("eth_getBlockByNumber", format!("{number:#x}")),
        BlockId::Hash(hash) => ("eth_getBlockByHash", hash.to_string()),
    }
}
