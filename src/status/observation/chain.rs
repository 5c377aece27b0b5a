//! The state of the chain, as the op-nodes of a cluster report it.

use std::time::Duration;

use crate::payload::Hash;
pub(crate) use crate::rpc::responses::BlockInfo as BlockRef;

/// The facts about the chain that follow from several op-nodes or several samples.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct ChainObservation {
    pub progress: ChainProgress,
    /// The time between two blocks, if an op-node reported its rollup configuration.
    pub block_time: Option<Duration>,
    /// The age of the highest unsafe head in seconds, by the clock of the server that reported it.
    /// It is at least the time for which that head was watched, and never negative.
    pub head_age_seconds: Option<i64>,
    pub branches: Branches,
    /// The number of the last block that diverged branches share, if it was found.
    pub last_common_block: Option<u64>,
    pub pace: Pace,
    pub genesis_hash: Option<Hash>,
    pub chain_id: Option<u64>,
}

impl ChainObservation {
    /// Returns whether the highest head is older than a failover can explain.
    pub(crate) fn is_head_old(&self) -> bool {
        /// The age, beyond one block time, up to which a head passes the usual health checks.
        const MAX_DELAY_SECONDS: u64 = 10;

        let block_seconds = self.block_time.unwrap_or_default().as_secs();
        self.head_age_seconds
            .is_some_and(|age| age.unsigned_abs() > block_seconds + MAX_DELAY_SECONDS)
    }
}

/// Whether the op-nodes that could be seen receive new blocks.
///
/// This says nothing about the other op-nodes. `Stalled` proves a halt only if the leader's op-node
/// was seen, or if there can be no leader.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum ChainProgress {
    /// No op-node reported a head.
    #[default]
    Unknown,
    /// An active sequencer has a fresh head, or a new block appeared within the last block time.
    Advancing,
    /// Higher blocks appear, but no active sequencer is seen, and they were built before one was
    /// last seen or before the watch began. The op-nodes may be catching up with a halted chain.
    Syncing,
    /// No newer block has appeared, or no head is visible at the moment, but the chain was not
    /// watched for long enough to tell.
    Undecided,
    /// No newer block appeared for longer than a block time and a failover.
    Stalled,
    /// The head is the genesis block, and its time is in the future.
    BeforeGenesis { starts_in_seconds: i64 },
}

/// Whether the unsafe heads of the op-nodes that could be seen lie on one branch.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Branches {
    /// No head was seen, or the ancestry of one could not be established.
    #[default]
    Unknown,
    /// Every head is the highest head or one of its ancestors.
    Same,
    /// Two op-nodes have different blocks at the same height.
    Diverged,
}

/// How fast the timestamps of new blocks advance, compared with the elapsed time. Unlike the age of
/// a block, this does not depend on any clock being right.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Pace {
    #[default]
    Unknown,
    Slower,
    Steady,
    Faster,
}
