//! Posts blocks to op-node, and watches the execution client import them.
//!
//! op-node accepts a request without saying whether the block is imported, and a full queue drops
//! its lowest blocks. So only the client shows success, and few blocks are in flight.
//!
//! The replay stops at the first block that the client has not imported after `--timeout`.

#[cfg(test)]
mod tests;

use std::collections::VecDeque;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::decision::{Assurance, assess_cluster};
use super::node::OpNodeState;
use super::{BlockRange, Obstacle, Replay};
use crate::payload::Envelope;
use crate::report::Progress;
use crate::rpc::responses::BlockInfo;
use crate::state::raft_chain::{BlockReader, EncodedBlock, Error, RaftChain, Trace};
use crate::status::observation::NoResponse;

/// The most blocks that are posted and not yet imported.
const MAX_IN_FLIGHT: usize = 8;
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(5);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The wait after which a block is posted a second time. With `--syncmode=execution-layer`, the
/// first block only ends op-node's wait for a sync. (op-node/rollup/engine/engine_controller.go
/// insertUnsafePayload)
const REPOST_AFTER: Duration = Duration::from_secs(1);
/// The time after which the cluster is surveyed again, before further blocks are posted.
const SURVEY_INTERVAL: Duration = Duration::from_secs(2);

/// A replay that has been decided.
pub(super) struct Posting<'a> {
    pub replay: &'a Replay,
    pub chain: &'a RaftChain,
    pub blocks: BlockRange,
    /// Whether an operator has confirmed that no other sequencer is active.
    pub accepts_doubt: bool,
    /// This receives the number of imported blocks.
    pub progress: &'a dyn Progress,
}

/// How far a replay has got.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Outcome {
    /// The blocks that the client was seen to import.
    pub imported: Option<BlockRange>,
    /// The highest head that the client has reported.
    pub client_head: BlockInfo,
    /// The highest head that op-node has reported. Blocks up to this number are not posted.
    op_node_number: u64,
    /// The reason why the replay ended early.
    pub obstacle: Option<Obstacle>,
}

/// The reason why posting stops.
enum Stop {
    Obstacle(Obstacle),
    Read(Error),
}

impl From<Obstacle> for Stop {
    fn from(obstacle: Obstacle) -> Stop {
        Stop::Obstacle(obstacle)
    }
}

impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        Stop::Read(error)
    }
}

impl Posting<'_> {
    /// Posts the blocks of `trace`, which begins with the child of `client_head` or has only that
    /// head.
    pub(super) fn run(&self, trace: Trace, client_head: BlockInfo) -> Result<Outcome, Error> {
        self.progress.expect(self.blocks.last - client_head.number);
        let mut outcome = Outcome {
            imported: None,
            client_head,
            op_node_number: 0,
            obstacle: None,
        };
        let result = if self.blocks.last == client_head.number {
            self.post_client_head(trace, &mut outcome)
        } else {
            self.post_all(trace, &mut outcome)
        };
        match result {
            Ok(()) => {}
            Err(Stop::Obstacle(obstacle)) => outcome.obstacle = Some(obstacle),
            Err(Stop::Read(error)) => return Err(error),
        }
        Ok(outcome)
    }

    /// Posts the client's own head, and waits until op-node reports it or a later block.
    fn post_client_head(&self, trace: Trace, outcome: &mut Outcome) -> Result<(), Stop> {
        let block = BlockReader::new(self.chain, trace).next_block()?;
        self.post(block.iter(), outcome)?;
        let started = Instant::now();
        loop {
            match self.replay.node.op_node_state()?.head {
                Some(head) if head.number < self.blocks.last => {
                    return Err(Stop::Obstacle(Obstacle::ClientAhead {
                        client: self.blocks.last,
                        op_node: head.number,
                    }));
                }
                Some(_) => {
                    outcome.imported = Some(self.blocks);
                    return Ok(());
                }
                None if started.elapsed() >= self.replay.timeout => {
                    return Err(Obstacle::OpNodeWithoutHead.into());
                }
                None => sleep(MAX_POLL_INTERVAL),
            }
        }
    }

    /// Posts the blocks of `trace` in a sliding window, until the client has imported the last one.
    fn post_all(&self, trace: Trace, outcome: &mut Outcome) -> Result<(), Stop> {
        let mut reader = BlockReader::new(self.chain, trace);
        let mut in_flight = VecDeque::new();
        let mut last_read = outcome.client_head.number;
        let mut surveyed_at = Instant::now();
        loop {
            // A block can stay in op-node's queue, so only one is risked until op-node has shown
            // that it imports them.
            let window = if outcome.imported.is_some() {
                MAX_IN_FLIGHT
            } else {
                1
            };
            let posted_count = in_flight.len();
            while in_flight.len() < window
                && last_read < self.blocks.last
                && let Some(block) = reader.next_block()?
            {
                last_read = block.head.number;
                in_flight.push_back(block);
            }
            if in_flight.is_empty() {
                return Ok(());
            }

            if in_flight.len() > posted_count && surveyed_at.elapsed() >= SURVEY_INTERVAL {
                self.check_cluster(outcome.client_head)?;
                surveyed_at = Instant::now();
            }
            self.post(in_flight.range(posted_count..), outcome)?;
            let last = self.wait_for_import(&in_flight, outcome)?;

            let count_before = in_flight.len();
            in_flight.retain(|block| block.head.number > last);
            self.progress
                .advance((count_before - in_flight.len()) as u64);
            outcome.imported = Some(BlockRange {
                last,
                ..self.blocks
            });
        }
    }

    /// Surveys the cluster again, and fails if the replay is no longer safe.
    fn check_cluster(&self, client_head: BlockInfo) -> Result<(), Stop> {
        match assess_cluster(&self.replay.gather(self.chain, client_head)?)? {
            Assurance::Doubt(doubt) if !self.accepts_doubt => Err(doubt.into()),
            _ => Ok(()),
        }
    }

    /// Posts those of `blocks` that op-node has not got from its peers in the meantime.
    fn post<'b>(
        &self,
        blocks: impl ExactSizeIterator<Item = &'b EncodedBlock>,
        outcome: &mut Outcome,
    ) -> Result<(), Obstacle> {
        if blocks.len() == 0 {
            return Ok(());
        }
        let mut op_node = self.observe_op_node(outcome)?;
        for (position, block) in blocks.enumerate() {
            let number = block.head.number;
            // With the parent of Raft's head, op-conductor may have started the sequencer.
            if position > 0 && number == self.chain.head.number {
                op_node = self.observe_op_node(outcome)?;
            }
            if op_node.head.is_some_and(|head| head.number >= number) {
                continue;
            }
            if op_node.is_sequencing {
                return Err(Obstacle::OpNodeSequencing);
            }
            let envelope = Envelope::decode(&block.bytes)
                .ok()
                .and_then(|envelope| envelope.to_json().ok())
                .ok_or(Obstacle::CorruptBlock { number })?;
            match self
                .replay
                .node
                .post_block(number, &envelope, self.replay.timeout)
            {
                // The search for the head holds the lock that a post needs.
                // (op-node/rollup/engine/engine_controller.go OnEvent, AddUnsafePayload)
                Err(Obstacle::OpNodeDown(NoResponse::Timeout)) if op_node.head.is_none() => {
                    return Err(Obstacle::OpNodeStarting);
                }
                result => result?,
            }
        }
        Ok(())
    }

    /// Queries op-node, and notes its head in `outcome`.
    fn observe_op_node(&self, outcome: &mut Outcome) -> Result<OpNodeState, Obstacle> {
        let op_node = self.replay.node.op_node_state()?;
        if let Some(head) = op_node.head {
            outcome.op_node_number = outcome.op_node_number.max(head.number);
        }
        Ok(op_node)
    }

    /// Returns the reason why the client is at `head`. The next block is blamed only if it was
    /// posted, and if neither program explains its absence.
    fn diagnose_missing_import(&self, head: &BlockInfo, outcome: &mut Outcome) -> Obstacle {
        let node = &self.replay.node;
        let has_fallen = head.number < outcome.client_head.number;
        if has_fallen {
            // Only op-node's present head shows whether it has gone back too.
            outcome.op_node_number = 0;
        }
        if let Err(obstacle) = self.observe_op_node(outcome) {
            obstacle
        } else if node.is_client_syncing() == Some(true) {
            Obstacle::ClientSyncing
        } else if node.has_block_without_state(head) {
            Obstacle::ClientStateMissing { head: head.number }
        } else if outcome.op_node_number > head.number {
            Obstacle::OpNodeAhead {
                client: head.number,
                op_node: outcome.op_node_number,
            }
        } else if has_fallen {
            Obstacle::BlocksDropped
        } else {
            Obstacle::NotImported {
                number: head.number.saturating_add(1),
            }
        }
    }

    /// Waits until the client has at least the first of the blocks in flight. Returns the number of
    /// the last one that it has.
    fn wait_for_import(
        &self,
        in_flight: &VecDeque<EncodedBlock>,
        outcome: &mut Outcome,
    ) -> Result<u64, Obstacle> {
        let node = &self.replay.node;
        let started = Instant::now();
        let mut has_reposted = false;
        loop {
            let head = node.client_head()?;
            let imported = in_flight
                .iter()
                .rfind(|block| block.head.number <= head.number);
            if let Some(EncodedBlock { head: block, .. }) = imported {
                if node.client_hash_at(block.number, &head)? != block.hash {
                    return Err(Obstacle::OtherBranch {
                        number: block.number,
                    });
                }
                outcome.client_head = head;
                return Ok(block.number);
            }

            let waited = started.elapsed();
            if head.number < outcome.client_head.number || waited >= self.replay.timeout {
                return Err(self.diagnose_missing_import(&head, outcome));
            }
            if waited >= REPOST_AFTER && !has_reposted {
                self.post(in_flight.iter(), outcome)?;
                has_reposted = true;
            }
            sleep(waited.clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL));
        }
    }
}
