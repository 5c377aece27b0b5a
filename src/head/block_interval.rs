//! Estimates how long to wait for the next block, to tell a running chain from a halted one.

use std::time::Duration;

use super::fetch_head;
use crate::payload::BlockRef;
use crate::rpc::{BlockId, Endpoint};

/// A running chain whose latest block is at least this old is catching up after a halt.
const CATCHING_UP_AFTER_SECONDS: i64 = 60;
/// The time within which a sequencer that is catching up builds a block. It does not wait for the
/// block time.
const CATCH_UP_INTERVAL: Duration = Duration::from_secs(1);
/// The block time of most chains.
const DEFAULT_BLOCK_SECONDS: u64 = 2;
/// The longest block time of any chain.
const MAX_BLOCK_SECONDS: u64 = 12;

/// Returns the time within which a running chain follows `latest` with another block. For a recent
/// block, that is one and a half block times. Returns `None` if the block has no timestamp.
///
/// An old block does not prove a halt. A block's timestamp is always its parent's plus the block
/// time, so a sequencer builds old blocks until it has caught up. (op-node
/// rollup/derive/attributes.go PreparePayloadAttributes)
pub(crate) fn time_until_next_block(endpoint: &Endpoint, latest: BlockRef) -> Option<Duration> {
    let timestamp = latest.timestamp?;
    let age_seconds = jiff::Timestamp::now()
        .as_second()
        .saturating_sub_unsigned(timestamp);
    if age_seconds >= CATCHING_UP_AFTER_SECONDS {
        return Some(CATCH_UP_INTERVAL);
    }

    // The genesis block has no parent.
    let parent = latest
        .parent_hash
        .and_then(|hash| fetch_head(endpoint, BlockId::Hash(hash)).ok());
    let block_seconds = match parent.map(|parent| timestamp.saturating_sub(parent.timestamp)) {
        Some(seconds @ 1..=MAX_BLOCK_SECONDS) => seconds,
        _ => DEFAULT_BLOCK_SECONDS,
    };
    Some(Duration::from_millis(block_seconds * 1_500))
}
