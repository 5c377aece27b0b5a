//! Compares a Raft log with the latest block of an op-node or an execution client.

use std::path::Path;

use serde::{Deserialize, Serialize};

use crate::payload::Head;
use crate::raft::Index;
use crate::state::entries::log_tail::tail_start;
use crate::state::raft_chain::{Error, Position, RaftChain};
use crate::state::watcher::saved_blocks::SavedBlocks;
use crate::status::observation::{BlockRef, LogComparison, LogObservation, LogRelation};

/// How much of a log is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum LogExtent {
    /// The last few entries, which show whether the log keeps up with the chain.
    Tail,
    /// All that `replay` reads, which shows whether the blocks above a head can be replayed.
    Complete,
}

/// Reads the log in the server directory `dir`, and compares it with `head`.
pub(super) fn observe_log(
    dir: &Path,
    head: Option<BlockRef>,
    extent: LogExtent,
    saved_dir: Option<&Path>,
) -> Result<LogObservation, Error> {
    let default_dir = SavedBlocks::default_dir(dir);
    let chain = match extent {
        LogExtent::Tail => RaftChain::read(dir, tail_start(dir)?)?,
        LogExtent::Complete => RaftChain::read(dir, Index(0))?
            .map(|chain| chain.with_other_sources(saved_dir.or(default_dir.as_deref()))),
    };
    let Some(chain) = chain else {
        return Ok(LogObservation::default());
    };
    let mut comparison = None;
    if let Some(head) = head {
        let relation = match chain.locate(head)? {
            Position::Above => LogRelation::Behind,
            Position::AtHead => LogRelation::AtHead,
            Position::OtherBranch => LogRelation::OtherBranch,
            _ if chain.superseding_block.is_some() => LogRelation::AheadButRolledBack,
            Position::Below(_) => LogRelation::Ahead,
            Position::BelowGap { last_missing } => LogRelation::AheadWithGap {
                last_missing: (extent == LogExtent::Complete).then_some(last_missing),
            },
        };
        comparison = Some(LogComparison { head, relation });
    }
    Ok(LogObservation {
        last_block: Some(block_ref(&chain.head)),
        comparison,
    })
}

fn block_ref(head: &Head) -> BlockRef {
    BlockRef {
        number: head.number,
        hash: head.hash,
        parent_hash: Some(head.parent_hash),
        timestamp: i64::try_from(head.timestamp).unwrap_or(i64::MAX),
    }
}
