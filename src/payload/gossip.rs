//! Decides whether the blocks after a head are recent enough for op-node's gossip.

/// The greatest age of a head whose successors are expected to arrive by gossip. op-node rejects a
/// block after 60 s, and the rest is a margin. (op-node/p2p/gossip.go BuildBlocksValidator)
const MAX_HEAD_AGE_SECONDS: i64 = 30;

/// Returns whether gossip brings the blocks that follow a head at the time `now`. Both times are
/// in seconds since the Unix epoch.
pub(crate) fn is_within_gossip_window(head_timestamp: i64, now: i64) -> bool {
    now.saturating_sub(head_timestamp) <= MAX_HEAD_AGE_SECONDS
}
