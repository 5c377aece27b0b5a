//! Decodes a block from JSON: the result of `engine_getPayloadV3`, `engine_getPayloadV4` or
//! `eth_getBlockByNumber`, with or without the JSON-RPC response around it.
//!
//! Unneeded fields are skipped while parsing, so a large document of another kind uses no extra
//! memory.

use serde::Deserialize;
use serde_json::value::RawValue;

use super::Error;
use super::raw_transaction::fetch_raw_transaction;
use super::transaction_json::TransactionList;
use crate::payload::{
    Block, Envelope, EnvelopeError, Header, Version, Withdrawal, withdrawals_root,
};
use crate::rpc::{
    ExecutionClient, JsonError, decode_object, decode_part, decode_unredacted_error, keep_null,
};

/// A JSON object that has been parsed just far enough to identify it.
struct JsonObject<'a> {
    text: &'a [u8],
    keys: IdentifyingKeys<'a>,
}

impl<'a> JsonObject<'a> {
    fn parse(text: &'a [u8]) -> Result<JsonObject<'a>, JsonError> {
        Ok(JsonObject {
            text,
            keys: decode_object(text)?,
        })
    }
}

/// The keys that show whether a JSON object is a JSON-RPC response, the result of
/// `engine_getPayload`, an execution payload or a block. Their values stay undecoded.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct IdentifyingKeys<'a> {
    #[serde(borrow)]
    error: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "keep_null")]
    result: Option<&'a RawValue>,
    #[serde(borrow)]
    execution_payload: Option<&'a RawValue>,
    #[serde(borrow)]
    parent_beacon_block_root: Option<&'a RawValue>,
    #[serde(borrow)]
    transactions: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "keep_null")]
    hash: Option<&'a RawValue>,
    /// Present since Canyon.
    #[serde(borrow)]
    withdrawals: Option<&'a RawValue>,
    /// Present since Ecotone.
    #[serde(borrow)]
    blob_gas_used: Option<&'a RawValue>,
}

/// The fields of a block that are not in its [`Header`]. The two are decoded in separate passes,
/// because `#[serde(flatten)]` would keep all unknown fields in memory.
#[derive(Deserialize)]
struct BlockBody {
    transactions: TransactionList,
    withdrawals: Option<Vec<Withdrawal>>,
}

/// A block that was decoded from JSON. Some of its transactions may still lack their encoding.
pub(super) struct JsonBlock {
    header: Header,
    body: BlockBody,
}

impl JsonBlock {
    /// Combines the parts of a block.
    fn new(
        mut header: Header,
        body: BlockBody,
        beacon_root: &RawValue,
    ) -> Result<JsonBlock, Error> {
        header.beacon_root = decode_part("parentBeaconBlockRoot", beacon_root.get().as_bytes())?;
        Ok(JsonBlock { header, body })
    }

    /// Returns the envelope of the block. The transactions that could not be encoded are requested
    /// from `client`, and are an error if there is no client.
    pub(super) fn into_envelope(
        mut self,
        client: Option<&ExecutionClient<'_>>,
    ) -> Result<Envelope, Error> {
        let envelope = self.assemble()?;
        let transactions = &mut self.body.transactions;
        // A matching block hash proves all encodings, however the chain computes transaction
        // hashes.
        if transactions.unencoded.is_empty() || envelope.check_hash().is_ok() {
            return Ok(envelope);
        }

        for transaction in &transactions.unencoded {
            let Some(client) = client else {
                return Err(Error::UnencodableTransaction {
                    index: transaction.index,
                    reason: transaction.cause.to_string(),
                });
            };
            transactions.encoded[transaction.index] =
                fetch_raw_transaction(client, self.header.hash, transaction)?;
        }
        self.assemble()
    }

    /// Assembles an envelope from the current encodings of the transactions.
    fn assemble(&self) -> Result<Envelope, Error> {
        let block = Block {
            header: self.header.clone(),
            transactions: self
                .body
                .transactions
                .encoded
                .iter()
                .map(Vec::as_slice)
                .collect(),
            withdrawals: self.body.withdrawals.clone().unwrap_or_default(),
        };
        Ok(Envelope::new(&block)?)
    }
}

/// Decodes any of the supported JSON documents, or a batch response that contains exactly one.
pub(super) fn decode_document(json: &[u8]) -> Result<JsonBlock, Error> {
    // Only one array is unwrapped. serde_json does not limit the nesting depth of a `RawValue`.
    let json = match serde_json::from_slice::<[&RawValue; 1]>(json) {
        Ok([response]) => response.get().as_bytes(),
        Err(_) => json,
    };

    let document = JsonObject::parse(json)?;
    if let Some(error) = document.keys.error {
        return Err(decode_unredacted_error(error).into());
    }
    match document.keys.result.map(|result| result.get().as_bytes()) {
        // The document is a result without the response around it.
        None => decode_result(&document),
        Some(b"null") => Err(JsonError::NoBlock.into()),
        Some(result) => decode_result(&JsonObject::parse(result)?),
    }
}

/// Decodes the result of `engine_getPayload` or `eth_getBlockByNumber`.
fn decode_result(result: &JsonObject<'_>) -> Result<JsonBlock, Error> {
    let keys = &result.keys;
    if let Some(payload) = keys.execution_payload {
        let payload = JsonObject::parse(payload.get().as_bytes())?;
        decode_execution_payload(&payload, keys.parent_beacon_block_root)
    } else if keys.transactions.is_some() && keys.hash.is_some() {
        decode_block(result)
    } else {
        Err(JsonError::Unknown.into())
    }
}

/// Decodes the result of `eth_getBlockByNumber`.
fn decode_block(block: &JsonObject<'_>) -> Result<JsonBlock, Error> {
    let Some(beacon_root) = block.keys.parent_beacon_block_root else {
        return Err(before_ecotone_error(&block.keys));
    };
    let mut header: Header = decode_part("the block", block.text)?;
    let body: BlockBody = decode_part("the block", block.text)?;
    if body.transactions.has_hex_strings {
        return Err(JsonError::HashesOnly.into());
    }

    // Headers have a withdrawals root since Canyon, but payloads only since Isthmus. Before
    // Isthmus, it is the root of the listed withdrawals.
    let root_of_list = withdrawals_root(body.withdrawals.as_deref().unwrap_or_default());
    if header.withdrawals_root == Some(root_of_list) {
        header.withdrawals_root = None;
    }
    JsonBlock::new(header, body, beacon_root)
}

/// Decodes the `executionPayload` of `engine_getPayload`. Before Isthmus, its withdrawals root is
/// absent or empty. (op-geth beacon/engine/types.go BlockToExecutableData)
fn decode_execution_payload(
    payload: &JsonObject<'_>,
    beacon_root: Option<&RawValue>,
) -> Result<JsonBlock, Error> {
    let Some(beacon_root) = beacon_root else {
        if payload.keys.blob_gas_used.is_none() {
            return Err(before_ecotone_error(&payload.keys));
        }
        return Err(JsonError::NoBeaconRoot.into());
    };
    let body = decode_part("executionPayload", payload.text)?;
    let header = decode_part("executionPayload", payload.text)?;
    JsonBlock::new(header, body, beacon_root)
}

/// Returns the error for a block from before Ecotone, with the payload version of that block.
fn before_ecotone_error(keys: &IdentifyingKeys<'_>) -> Error {
    let version = if keys.withdrawals.is_some() {
        Version::V2
    } else {
        Version::V1
    };
    EnvelopeError::BeforeEcotone(version).into()
}
