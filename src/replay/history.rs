//! What the watcher has seen and tried since the chain last advanced. It is kept in a file, so that
//! a restart neither overrules an operator nor begins a loop.
//!
//! If a block is not imported, the watcher gives up after five attempts without progress. It tries
//! again only after the client has received a block from another source.

use std::path::Path;

use serde::{Deserialize, Serialize};

use super::Obstacle;
use super::situation::Situation;
use crate::durable::{IoError, ReadError, read_file};
use crate::payload::Hash;
use crate::rpc::responses::BlockInfo;
use crate::state::watcher::saved_blocks::write_durably;

const FILE_NAME: &str = "watcher.json";
const MAX_FILE_LEN: u64 = 64 << 10;
/// The most replays without lasting progress, until the client gets a block in another way.
const MAX_ATTEMPTS: usize = 5;

/// The stand-down and the attempts that limit further replays.
///
/// Progress is measured by the times of blocks, because their numbers begin again if a chain is
/// reset.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct History {
    stand_down: Option<StandDown>,
    attempts: Vec<Attempt>,
}

/// The watcher posts nothing until the client has a block from after `until`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct StandDown {
    reason: StandDownReason,
    until: i64,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum StandDownReason {
    Operator,
    DroppedBlocks,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Attempt {
    /// The time of the client's head. Release 0.7.0 did not record it.
    from: Option<i64>,
    /// The time of Raft's head.
    until: i64,
    /// Where the client stayed although op-node had accepted the next block.
    stuck_at: Option<Heads>,
}

/// The heads of the client and of its op-node. An op-node without a head may have been starting, so
/// it gets the block again once it has one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Heads {
    client: Hash,
    has_op_node_head: bool,
    /// Whether the posted block was the client's head, and not its child.
    #[serde(default)]
    is_at_raft_head: bool,
}

impl History {
    /// Reads the history in `dir`. Returns `None` if its file is not valid.
    pub(super) fn read(dir: &Path) -> Result<Option<History>, ReadError> {
        match read_file(&dir.join(FILE_NAME), MAX_FILE_LEN) {
            Ok(bytes) => Ok(serde_json::from_slice(&bytes).ok()),
            Err(error) if error.is_not_found() => Ok(Some(History::default())),
            Err(ReadError::TooLarge { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(super) fn write(&self, dir: &Path) -> Result<(), IoError> {
        let json = serde_json::to_vec(self).unwrap_or_default();
        write_durably(&dir.join(FILE_NAME), &json)
    }

    /// Adds the history of an earlier run.
    pub(super) fn merge(&mut self, earlier: &History) {
        if let Some(StandDown { reason, until }) = earlier.stand_down {
            self.stand_down(reason, until);
        }
        self.attempts.extend(&earlier.attempts);
    }

    /// Ends the stand-down if `client_head` is newer than its limit, and forgets the attempts if
    /// `client_head` is newer than all of their blocks.
    pub(super) fn forget_before(&mut self, client_head: &BlockInfo) {
        let time = client_head.timestamp;
        self.stand_down
            .take_if(|stand_down| time > stand_down.until);
        if self.attempts.iter().all(|attempt| time > attempt.until) {
            self.attempts.clear();
        }
    }

    /// Stands down until the client has a block from after the time `until`. Returns whether the
    /// watcher was active before.
    pub(super) fn stand_down(&mut self, reason: StandDownReason, until: i64) -> bool {
        let was_active = self.stand_down.is_none();
        let stand_down = self.stand_down.get_or_insert(StandDown { reason, until });
        stand_down.until = stand_down.until.max(until);
        was_active
    }

    /// Returns the reason why the watcher stands down, if it does.
    pub(super) fn stand_down_obstacle(&self) -> Option<Obstacle> {
        Some(match self.stand_down?.reason {
            StandDownReason::Operator => Obstacle::OperatorTookOver,
            StandDownReason::DroppedBlocks => Obstacle::BlocksDropped,
        })
    }

    /// Fails if another attempt would repeat one that has failed, or would be one too many.
    pub(super) fn check_attempt(&self, situation: &Situation) -> Result<(), Obstacle> {
        let heads = Heads {
            client: situation.client_head.hash,
            has_op_node_head: situation.op_node_head().is_some(),
            is_at_raft_head: situation.is_client_at_raft_head(),
        };
        if self
            .attempts
            .iter()
            .any(|attempt| attempt.stuck_at == Some(heads))
        {
            if heads.is_at_raft_head {
                return Err(Obstacle::OpNodeWithoutHead);
            }
            let number = situation.client_head.number + 1;
            return Err(Obstacle::NotImported { number });
        }
        if self.attempts.len() >= MAX_ATTEMPTS && !self.has_progressed(situation) {
            return Err(match situation.is_client_syncing {
                Some(true) => Obstacle::ClientSyncing,
                _ => Obstacle::TooManyAttempts,
            });
        }
        Ok(())
    }

    /// Returns whether the client is further than at the start of the previous attempt. Each crash
    /// that takes it back therefore costs one attempt, however many blocks it has lost.
    fn has_progressed(&self, situation: &Situation) -> bool {
        let previous_start = self.attempts.last().and_then(|attempt| attempt.from);
        previous_start.is_none_or(|from| situation.client_head.timestamp > from)
    }

    /// Counts an attempt. This comes before the first post, which may be what crashes the host.
    ///
    /// Progress refunds the previous attempt. A follower needs two replays after a power failure,
    /// and many while the leader's blocks are too old for gossip.
    pub(super) fn begin_attempt(&mut self, situation: &Situation) {
        if self.has_progressed(situation) {
            self.attempts.pop();
        }
        self.attempts.push(Attempt {
            from: Some(situation.client_head.timestamp),
            until: block_time(situation.raft_head.timestamp),
            stuck_at: None,
        });
    }

    /// Notes that the attempt that began in `situation` has left the client at the block `client`.
    pub(super) fn mark_stuck(&mut self, situation: &Situation, client: Hash) {
        let has_imported = client != situation.client_head.hash;
        if let Some(attempt) = self.attempts.last_mut() {
            attempt.stuck_at = Some(Heads {
                client,
                has_op_node_head: has_imported || situation.op_node_head().is_some(),
                is_at_raft_head: situation.is_client_at_raft_head(),
            });
        }
    }
}

/// Converts the timestamp of a stored block to the type in which clients report it.
pub(super) fn block_time(timestamp: u64) -> i64 {
    i64::try_from(timestamp).unwrap_or(i64::MAX)
}
