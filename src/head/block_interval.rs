//! Estimates how long to wait for the next block, to tell a running chain from a halted one.

use std::time::Duration;

use super::fetch_head;
use crate::payload::BlockRef;
use crate::rpc::{BlockId, Endpoint};

/// A chain counts as halted if its latest block is at least this old.
const HALTED_AFTER_SECONDS: i64 = 60;
/// The block time of most chains.
const DEFAULT_BLOCK_SECONDS: u64 = 2;
/// The longest block time of any chain.
const MAX_BLOCK_SECONDS: u64 = 12;

/// Returns the time within which a running chain follows `latest` with another block, which is one and
/// a half block times. Returns `None`, without a request, if `latest` is too old to wait for that.
pub(crate) fn time_until_next_block(endpoint: &Endpoint, latest: BlockRef) -> Option<Duration> {
    let timestamp = latest.timestamp?;
    let age_seconds = jiff::Timestamp::now()
        .as_second()
        .saturating_sub_unsigned(timestamp);
    if age_seconds >= HALTED_AFTER_SECONDS {
        return None;
    }

    // The genesis block has no parent.
    let parent = latest
        .parent_hash
        .and_then(|hash| fetch_head(endpoint, BlockId::Hash(hash)).ok());
    let block_seconds = match parent.map(|parent| timestamp.saturating_sub(parent.timestamp)) {
        Some(seconds @ 1..=MAX_BLOCK_SECONDS) => seconds,
        // A longer gap means that the chain was halted between the two blocks.
        _ => DEFAULT_BLOCK_SECONDS,
    };
    Some(Duration::from_millis(block_seconds * 1_500))
}
