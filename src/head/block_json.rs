//! Blocks as JSON: the answers of engine_getPayloadV3/V4 and of eth_getBlockByNumber, with or
//! without their JSON-RPC wrapper.
//!
//! Only what is asked for is kept while reading, so that a long answer of something else takes no
//! memory.

use const_hex::FromHexError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Deserializer};
use serde_json::error::Category;
use serde_json::value::RawValue;

use super::Error;
use super::transaction_json::Transactions;
use crate::payload::{
    self, Envelope, EnvelopeError, Header, Version, Withdrawal, withdrawals_root,
};

/// Characters of a node's own words that are repeated.
const MAX_MESSAGE_CHARS: usize = 200;

/// Reasons why JSON is not a block.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
#[expect(missing_docs, reason = "the messages say what they are")]
pub enum JsonError {
    #[error("invalid JSON: {0}")]
    Syntax(serde_json::Error),
    #[error("expected an execution payload, found text that starts with {first:?}")]
    Text { first: String },
    #[error("invalid hexadecimal data: {0}")]
    Hex(FromHexError),
    #[error(
        "unrecognized JSON. Expected a response of engine_getPayloadV3, engine_getPayloadV4 or eth_getBlockByNumber"
    )]
    Unknown,
    #[error("the node returned error {code}: {message}")]
    Answer { code: i64, message: String },
    #[error("the node does not have this block (the result is null)")]
    NoBlock,
    #[error(
        "the block contains only transaction hashes. To get full transactions, call eth_getBlockByNumber with true as the second parameter"
    )]
    HashesOnly,
    #[error("{part}: {cause}")]
    Part {
        part: &'static str,
        cause: serde_json::Error,
    },
    /// Not returned any more: [`JsonError::Part`] names a field that is missing.
    #[error("the field {field} is missing")]
    Missing { field: &'static str },
    #[error(
        "the field parentBeaconBlockRoot is missing. Copy it from the response of eth_getBlockByHash, or pass that response instead"
    )]
    NoBeaconRoot,
}

/// The fields that identify the form. The rest stays text.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Document<'a> {
    #[serde(borrow)]
    error: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "some")]
    result: Option<&'a RawValue>,
    #[serde(borrow)]
    execution_payload: Option<&'a RawValue>,
    #[serde(borrow)]
    parent_beacon_block_root: Option<&'a RawValue>,
    #[serde(borrow)]
    transactions: Option<&'a RawValue>,
    #[serde(borrow, default, deserialize_with = "some")]
    hash: Option<&'a RawValue>,
    /// Since Canyon.
    #[serde(borrow)]
    withdrawals: Option<&'a RawValue>,
    /// Since Ecotone.
    #[serde(borrow)]
    blob_gas_used: Option<&'a RawValue>,
}

/// JSON-RPC's error.
#[derive(Deserialize)]
struct Refusal {
    code: i64,
    message: String,
}

/// The lists of a block, which are no fields of its [`Header`]. Both are read apart: then what else
/// a node sends is skipped, and not kept.
#[derive(Deserialize)]
struct Lists {
    transactions: Transactions,
    withdrawals: Option<Vec<Withdrawal>>,
}

/// An envelope from either answer; a batch may have one.
pub(super) fn envelope(json: &[u8]) -> Result<Envelope, Error> {
    if let Ok([only]) = serde_json::from_slice::<[&RawValue; 1]>(json) {
        return envelope(only.get().as_bytes());
    }
    let document = Document::parse(json)?;
    if let Some(refusal) = document.error {
        return Err(answer_of(refusal).into());
    }
    let Some(result) = document.result else {
        return document.envelope(json);
    };
    let result = result.get().as_bytes();
    match result {
        b"null" => Err(JsonError::NoBlock.into()),
        _ => Document::parse(result)?.envelope(result),
    }
}

/// The result in the answer of a JSON-RPC server; null where it has none.
pub(super) fn result<T: DeserializeOwned>(json: &[u8]) -> Result<T, JsonError> {
    let document = Document::parse(json)?;
    match document.error {
        Some(refusal) => Err(answer_of(refusal)),
        None => part(
            "the result",
            document.result.map_or("null", RawValue::get).as_bytes(),
        ),
    }
}

/// The error in the answer of a JSON-RPC server, when it has one.
pub(super) fn refusal(json: &[u8]) -> Option<JsonError> {
    Document::parse(json).ok()?.error.map(answer_of)
}

/// Decodes a JSON-RPC error. The message is complete: the caller removes secrets from it, and then
/// shortens it.
fn answer_of(error: &RawValue) -> JsonError {
    let Refusal { code, message } = serde_json::from_str(error.get()).unwrap_or_else(|_| Refusal {
        code: 0,
        message: error.get().to_owned(),
    });
    JsonError::Answer { code, message }
}

/// The first line, cut when it is long.
pub(super) fn first_words(text: &str) -> String {
    text.lines()
        .next()
        .unwrap_or_default()
        .chars()
        .take(MAX_MESSAGE_CHARS)
        .collect()
}

impl<'a> Document<'a> {
    fn parse(json: &'a [u8]) -> Result<Document<'a>, JsonError> {
        let document: Result<Document<'_>, _> = serde_json::from_slice(json);
        // A list would do for serde, each element for a field.
        let is_list = json.trim_ascii_start().starts_with(b"[");
        document.map_err(|error| match error.classify() {
            Category::Syntax | Category::Eof if !is_list => JsonError::Syntax(error),
            _ => JsonError::Unknown,
        })
    }

    /// `json` is the whole of it.
    fn envelope(&self, json: &[u8]) -> Result<Envelope, Error> {
        match (self.execution_payload, self.transactions, self.hash) {
            (Some(payload), ..) => {
                envelope_of_payload(payload.get().as_bytes(), self.parent_beacon_block_root)
            }
            (None, Some(_), Some(_)) => self.envelope_of_block(json),
            _ => Err(JsonError::Unknown.into()),
        }
    }

    fn envelope_of_block(&self, json: &[u8]) -> Result<Envelope, Error> {
        let root = self
            .parent_beacon_block_root
            .ok_or_else(|| self.before_ecotone())?;
        let (mut header, lists): (Header, Lists) =
            (part("the block", json)?, part("the block", json)?);
        if lists.transactions.are_text {
            return Err(JsonError::HashesOnly.into());
        }
        // A header has one since Canyon: before Isthmus it is made of the withdrawals.
        let listed = withdrawals_root(lists.withdrawals.as_deref().unwrap_or_default());
        header.withdrawals_root = header.withdrawals_root.filter(|root| *root != listed);
        lists.envelope(header, root)
    }

    fn before_ecotone(&self) -> EnvelopeError {
        EnvelopeError::BeforeEcotone(if self.withdrawals.is_some() {
            Version::V2
        } else {
            Version::V1
        })
    }
}

/// Here only blocks of Isthmus have a withdrawals root. (op-geth beacon/engine/types.go
/// BlockToExecutableData)
fn envelope_of_payload(payload: &[u8], root: Option<&RawValue>) -> Result<Envelope, Error> {
    let document = Document::parse(payload)?;
    let Some(root) = root else {
        let is_old = document.blob_gas_used.is_none();
        return Err(if is_old {
            document.before_ecotone().into()
        } else {
            JsonError::NoBeaconRoot.into()
        });
    };
    part::<Lists>("executionPayload", payload)?.envelope(part("executionPayload", payload)?, root)
}

impl Lists {
    fn envelope(self, mut header: Header, beacon_root: &RawValue) -> Result<Envelope, Error> {
        header.beacon_root = part("parentBeaconBlockRoot", beacon_root.get().as_bytes())?;
        let transactions = self
            .transactions
            .encoded
            .iter()
            .map(Vec::as_slice)
            .collect();
        let withdrawals = self.withdrawals.unwrap_or_default();
        Ok(Envelope::new(&payload::Block {
            header,
            transactions,
            withdrawals,
        })?)
    }
}

fn part<'a, T: Deserialize<'a>>(part: &'static str, json: &'a [u8]) -> Result<T, JsonError> {
    serde_json::from_slice(json).map_err(|cause| JsonError::Part { part, cause })
}

/// Keeps null apart from what isn't there.
fn some<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<&'de RawValue>, D::Error> {
    <&RawValue>::deserialize(deserializer).map(Some)
}
