//! Gathers the facts on which a replay is decided.

use std::thread::sleep;
use std::time::Duration;

use super::node::OpNodeState;
use super::size_limit::is_block_too_large;
use super::{BlockRange, Obstacle, Replay};
use crate::payload::{Block, EnvelopeError, Head};
use crate::rpc::responses::BlockInfo;
use crate::state::raft_chain::{BlockReader, EncodedBlock, Error, Position, RaftChain, Trace};
use crate::state::watcher::saved_blocks::Amount;
use crate::status::observe::{Survey, survey_cluster};

/// The time for which a difference between op-node and its client must last. During any import, they
/// differ for a moment.
pub(super) const STANDSTILL: Duration = Duration::from_secs(2);

/// The facts about an execution client that lacks blocks which lead from its head to Raft's, or
/// whose op-node waits for its first block.
#[derive(Debug, Clone)]
pub(super) struct Situation {
    pub raft_head: Head,
    pub is_head_in_snapshot: bool,
    /// Whether op-node would refuse the request for Raft's head.
    pub is_head_too_large: bool,
    /// Whether the log had a higher block than `raft_head` after the survey.
    pub has_log_grown: bool,
    pub client_head: BlockInfo,
    /// This is `None` if the client does not say.
    pub is_client_syncing: Option<bool>,
    /// Whether the client serves the child of its head.
    pub has_block_without_state: bool,
    pub op_node: Result<OpNodeState, Obstacle>,
    pub cluster: Survey,
    /// Whether this op-node, or a visible one of the cluster, has left the branch that Raft has.
    pub has_other_branch: bool,
}

impl Situation {
    /// Returns whether the client lacks nothing, so that only its op-node needs a block.
    pub(super) fn is_client_at_raft_head(&self) -> bool {
        self.client_head.hash == self.raft_head.hash
    }

    pub(super) fn op_node_head(&self) -> Option<BlockInfo> {
        self.op_node.as_ref().ok()?.head
    }

    /// Returns the obstacle for an op-node that is still ahead of its client after a reset. With
    /// `--l2.follow.source`, a reset has no effect.
    pub(super) fn failed_reset(&self) -> Obstacle {
        Obstacle::OpNodeAhead {
            client: self.client_head.number,
            op_node: self.op_node_head().unwrap_or_default().number,
        }
    }
}

/// The result of comparing an execution client with Raft.
#[derive(Debug)]
pub(super) enum Examination {
    UpToDate,
    /// The client or its op-node needs these blocks.
    Behind(Box<Situation>, Trace),
    /// A head changed during the examination.
    Moving,
    /// The client cannot be queried, or the blocks that it lacks cannot be replayed.
    Blocked(Obstacle),
}

impl Replay {
    /// Compares the execution client with `chain`, and surveys the cluster if blocks can be replayed.
    pub(super) fn examine(&self, chain: &RaftChain) -> Result<Examination, Error> {
        let client_head = match self.node.client_head() {
            Ok(head) => head,
            Err(obstacle) => return Ok(Examination::Blocked(obstacle)),
        };
        if let Some(last) = chain.superseding_block {
            return Ok(Examination::Blocked(Obstacle::RolledBack {
                head: chain.head.number,
                last: last.number,
            }));
        }
        let number = client_head.number.min(chain.head.number);
        // The trace lists the blocks to post, and is `None` if none is needed.
        let trace = match chain.locate(client_head)? {
            Position::AtHead => match self.awaits_first_block(number) {
                Ok(true) => Some(chain.trace(number, Amount::UNLIMITED)?),
                Ok(false) => None,
                Err(obstacle) => return Ok(Examination::Blocked(obstacle)),
            },
            Position::Above => match self.node.client_hash_at(number, &client_head) {
                Ok(hash) if hash == chain.head.hash => None,
                Ok(_) => return Ok(Examination::Blocked(Obstacle::OtherBranch { number })),
                Err(obstacle) => return Ok(Examination::Blocked(obstacle)),
            },
            Position::OtherBranch => {
                return Ok(Examination::Blocked(Obstacle::OtherBranch { number }));
            }
            Position::BelowGap { last_missing } => {
                return Ok(Examination::Blocked(Obstacle::BlocksMissing(BlockRange {
                    first: number + 1,
                    last: last_missing,
                })));
            }
            Position::Below(trace) => Some(trace),
        };
        if let Some(examination) = self.find_op_node_lag(number, &client_head) {
            return Ok(examination);
        }
        let Some(trace) = trace else {
            return Ok(Examination::UpToDate);
        };
        if let Some(obstacle) = find_newer_format(chain) {
            return Ok(Examination::Blocked(obstacle));
        }

        let situation = self.gather(chain, client_head)?;
        if situation.is_client_at_raft_head() && situation.op_node_head().is_some() {
            return Ok(Examination::Moving);
        }
        // A lead of one block may be an import in progress, which must not cause a reset.
        if situation
            .op_node_head()
            .is_some_and(|head| head.number == number + 1)
        {
            sleep(STANDSTILL);
        }
        // A survey can take seconds. If the client has moved meanwhile, its op-node would seem to be
        // ahead of it.
        Ok(match self.node.client_head() {
            Ok(head) if head == client_head => Examination::Behind(Box::new(situation), trace),
            Ok(_) => Examination::Moving,
            Err(obstacle) => Examination::Blocked(obstacle),
        })
    }

    /// Returns whether op-node waits for a block, as it does with `--syncmode=execution-layer`. A
    /// halted chain sends none. Fails if the client's head, block `number`, cannot end that wait.
    fn awaits_first_block(&self, number: u64) -> Result<bool, Obstacle> {
        if !self.is_op_node_without_head() {
            return Ok(false);
        }
        sleep(STANDSTILL);
        // The search of a starting op-node may end below this block because of an L1 reorg.
        if self.node.is_op_node_busy(number) {
            return Err(Obstacle::OpNodeStarting);
        }
        let is_waiting = self.is_op_node_without_head();
        // op-node ignores the genesis block.
        if is_waiting && number == 0 {
            return Err(Obstacle::OpNodeWithoutHead);
        }
        Ok(is_waiting)
    }

    fn is_op_node_without_head(&self) -> bool {
        self.node
            .op_node_state()
            .is_ok_and(|op_node| op_node.head.is_none())
    }

    /// Returns the result for an op-node that stays below the block `number`, which its client has.
    /// In an L1 reorg, op-node goes back, and the client keeps its head until a new block replaces it.
    /// A client that gets blocks from its peers is ahead of op-node too, but that is no reorg.
    fn find_op_node_lag(&self, number: u64, client_head: &BlockInfo) -> Option<Examination> {
        let earlier = self.op_node_head_below(number)?;
        sleep(STANDSTILL);
        let op_node = self.op_node_head_below(number)?;
        // A sync that ends between these two requests shows in the head.
        let is_client_syncing = self.node.is_client_syncing() == Some(true);
        let has_client_advanced = self
            .node
            .client_head()
            .is_ok_and(|head| head.number > client_head.number);
        Some(if op_node > earlier || has_client_advanced {
            Examination::Moving
        } else if is_client_syncing {
            Examination::Blocked(Obstacle::ClientSyncing)
        } else {
            Examination::Blocked(Obstacle::ClientAhead {
                client: number,
                op_node,
            })
        })
    }

    /// Returns the number of op-node's head, if op-node reports one that is below `number`.
    fn op_node_head_below(&self, number: u64) -> Option<u64> {
        let head = self.node.op_node_state().ok()?.head?;
        (head.number < number).then_some(head.number)
    }

    /// Surveys the cluster, and then queries the op-node.
    pub(super) fn gather(
        &self,
        chain: &RaftChain,
        client_head: BlockInfo,
    ) -> Result<Situation, Error> {
        let mut cluster = survey_cluster(&self.cluster.access(), Some(&chain.head));
        // A replay on another server may have let the leader start in the middle of the survey.
        let has_later_block = cluster
            .servers
            .iter()
            .any(|server| server.has_later_block == Some(true));
        if has_later_block && cluster.producer.is_none() {
            cluster = survey_cluster(&self.cluster.access(), Some(&chain.head));
        }
        let op_node = self.node.op_node_state();

        let mut heads: Vec<BlockInfo> = cluster
            .servers
            .iter()
            .filter_map(|server| server.head)
            .collect();
        heads.extend(op_node.as_ref().ok().and_then(|op_node| op_node.head));
        heads.retain(|head| head.hash != client_head.hash);
        heads.dedup();
        let mut has_other_branch = false;
        for head in heads {
            has_other_branch |= matches!(chain.locate(head)?, Position::OtherBranch);
        }

        Ok(Situation {
            raft_head: chain.head,
            is_head_in_snapshot: chain.is_head_in_snapshot,
            is_head_too_large: read_head(chain).is_some_and(|head| is_block_too_large(&head.bytes)),
            has_log_grown: chain.has_grown()?,
            client_head,
            is_client_syncing: self.node.is_client_syncing(),
            has_block_without_state: self.node.has_block_without_state(&client_head),
            op_node,
            cluster,
            has_other_branch,
        })
    }
}

/// Returns the head of `chain`. A head that cannot be read is reported when it is saved or posted.
fn read_head(chain: &RaftChain) -> Option<EncodedBlock> {
    let trace = chain.trace(chain.head.number, Amount::UNLIMITED).ok()?;
    BlockReader::new(chain, trace).next_block().ok()?
}

/// Returns the obstacle for a chain whose head has fields that this tool cannot post.
pub(super) fn find_newer_format(chain: &RaftChain) -> Option<Obstacle> {
    match Block::decode(&read_head(chain)?.bytes) {
        Err(EnvelopeError::NewerLayout { .. }) => Some(Obstacle::NewerFormat),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use std::thread;
    use std::time::Instant;

    use super::*;
    use crate::replay::node::tests::{MockReplay, NO_HEAD};

    /// Returns the name of the examination's result, or the id of its obstacle.
    fn examine(mock: &MockReplay) -> &'static str {
        match mock.replay.examine(&mock.chain()).unwrap() {
            Examination::UpToDate => "up_to_date",
            Examination::Behind(..) => "behind",
            Examination::Moving => "moving",
            Examination::Blocked(obstacle) => obstacle.id(),
        }
    }

    /// Checks the result for the successive heads of a client and of its op-node. The cases run
    /// concurrently, because most of them wait for a standstill.
    fn assert_examinations(cases: &[(&[u64], &[u64], &str)]) {
        thread::scope(|scope| {
            for &(client, op_node, expected) in cases {
                scope.spawn(move || {
                    let mock = MockReplay::new(client, op_node);
                    assert_eq!(examine(&mock), expected, "{client:?} {op_node:?}");
                });
            }
        });
    }

    #[test]
    fn blocks_are_needed_only_if_a_head_stays_below_that_of_raft() {
        assert_examinations(&[
            (&[10], &[10], "up_to_date"),
            (&[9], &[9], "up_to_date"),
            (&[4], &[4], "behind"),
            (&[4, 5], &[4], "moving"),
            (&[9], &[NO_HEAD], "behind"),
            (&[9], &[NO_HEAD, 9], "up_to_date"),
            (&[9], &[NO_HEAD, NO_HEAD, 9], "moving"),
        ]);
    }

    #[test]
    fn op_node_below_its_client_is_a_reorg_only_if_neither_advances() {
        assert_examinations(&[
            (&[7], &[6], "client_ahead"),
            (&[7], &[5, 4], "client_ahead"),
            (&[7, 6], &[5], "client_ahead"),
            (&[7], &[5, 6], "moving"),
            (&[7, 8], &[5], "moving"),
            (&[7], &[5, 7], "behind"),
        ]);
    }

    #[test]
    fn import_in_progress_is_awaited() {
        let mut imported_at = None;
        let mock = MockReplay::with_hook(&[4], &[5], move |node, _| {
            let now = Instant::now();
            if now >= *imported_at.get_or_insert(now + STANDSTILL) {
                node.move_to(5);
            }
        });
        assert_eq!(examine(&mock), "moving");
    }

    #[test]
    fn missing_blocks_begin_with_the_child_of_the_client_head() {
        let mock = MockReplay::new(&[2], &[2]);
        mock.replace_log(6..=9);
        assert!(matches!(
            mock.replay.examine(&mock.chain()).unwrap(),
            Examination::Blocked(Obstacle::BlocksMissing(BlockRange { first: 3, last: 5 }))
        ));
    }

    #[test]
    fn genesis_block_cannot_end_the_wait_of_op_node() {
        let mock = MockReplay::new(&[1], &[NO_HEAD]);
        assert_eq!(
            mock.replay.awaits_first_block(0),
            Err(Obstacle::OpNodeWithoutHead)
        );
    }
}
