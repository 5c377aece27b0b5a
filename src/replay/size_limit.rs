//! The size of the largest block that op-node takes through its admin API.
//!
//! With `--rpc.http-body-limit-mb`, Raft can commit a block that op-node cannot take back, because
//! op-node has no such flag. op-conductor posts its last block through the same method. kona-node
//! has a limit of its own, but is held to op-node's wherever a post is not actually tried.

use std::path::Path;

use serde_json::Value;

use crate::payload::Envelope;
use crate::raft::Index;
use crate::state::entries::{Entries, Error, block_head};

/// The longest request that op-node reads. (go-ethereum rpc/http.go defaultBodyLimit)
const MAX_REQUEST_LEN: usize = 5 << 20;
/// The request for a block, without its envelope.
const EMPTY_REQUEST: &str =
    r#"{"jsonrpc":"2.0","id":0,"method":"admin_postUnsafePayload","params":[]}"#;
/// No part of a large block grows by more than this factor from SSZ to JSON.
const MAX_JSON_GROWTH: usize = 4;

/// Returns whether the request that posts `envelope` is longer than op-node's limit.
pub(super) fn is_envelope_too_large(envelope: &Value) -> bool {
    EMPTY_REQUEST.len() + envelope.to_string().len() > MAX_REQUEST_LEN
}

/// Like [`is_envelope_too_large`], for a block as Raft stores it. The result is `false` for a block
/// that cannot be decoded.
pub(super) fn is_block_too_large(bytes: &[u8]) -> bool {
    if bytes.len() <= MAX_REQUEST_LEN / MAX_JSON_GROWTH {
        return false;
    }
    Envelope::decode(bytes)
        .ok()
        .and_then(|envelope| envelope.to_json().ok())
        .is_some_and(|envelope| is_envelope_too_large(&envelope))
}

/// Returns the number of the first block that is too large for op-node, in the log of the server
/// directory `dir` from the entry `start` on.
pub(super) fn find_large_block(dir: &Path, start: Index) -> Result<Option<u64>, Error> {
    let mut entries = Entries::open(dir, start)?;
    while let Some(entry) = entries.next_log()? {
        if let Some(head) = block_head(&entry)
            && is_block_too_large(entry.data.as_deref().unwrap_or_default())
        {
            return Ok(Some(head.number));
        }
    }
    Ok(None)
}
