//! Reads the blocks of the leader and its followers, between two observations.

use std::ops::RangeInclusive;
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::{MAX_BLOCK_WAIT, POLL_INTERVAL};
use crate::member::arrivals::KnownBlocks;
use crate::member::gossip::MAX_WATCHER_DELAY;
use crate::member::situation::Situation;
use crate::rpc::responses::SyncStatus;
use crate::rpc::{BatchResponse, CallError, Query};
use crate::status::observation::ServerObservation;
use crate::status::observe::{CONTROL_QUERIES, Connection, RefusalTest};

/// The pause between two queries for the leader's next block.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(125);

/// The reason why a query has shown nothing about the blocks of a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ProbeError {
    /// The query was rejected on its way, or has timed out.
    NoAnswer,
    /// The server has answered, but does not show its blocks.
    NotVisible,
}

/// Queries the current blocks of the servers of one observation.
pub(super) struct BlockProbe<'a> {
    connection: &'a Connection,
    situation: &'a Situation<'a>,
}

impl<'a> BlockProbe<'a> {
    pub(super) fn new(connection: &'a Connection, situation: &'a Situation<'a>) -> BlockProbe<'a> {
        BlockProbe {
            connection,
            situation,
        }
    }

    /// Returns the number of the leader's unsafe head.
    pub(super) fn leader_head(&self) -> Option<u64> {
        let leader = self.situation.leader;
        self.op_node_head(leader)
            .or_else(|| decode_head(&self.query_conductor(leader, &[Query::SyncStatus])?))
    }

    /// Waits until the server `target_id` is no longer seen to lack the leader's head. Returns `false`
    /// if that takes too long.
    pub(super) fn wait_for_catch_up(&self, target_id: &str) -> bool {
        let deadline = Instant::now() + MAX_WATCHER_DELAY;
        while let Ok(target) = self.situation.member(target_id)
            && let Some(head) = self.leader_head()
            && self
                .follower_blocks(target, head..=head)
                .is_ok_and(|blocks| blocks.highest < head)
        {
            if Instant::now() >= deadline {
                return false;
            }
            sleep(POLL_INTERVAL);
        }
        true
    }

    /// Waits for the leader's next block. A target that has caught up then has a whole block time to
    /// take over, and lacks at most the one block that its op-conductor posts itself. Returns the
    /// leader's head, if it is visible.
    pub(super) fn wait_before_transfer(&self) -> Option<u64> {
        let head = self.leader_head()?;
        Some(self.wait_for_next_block(head).unwrap_or(head))
    }

    /// Returns the leader's next head after `head`, if it appears within about a block time.
    fn wait_for_next_block(&self, head: u64) -> Option<u64> {
        let block_time = self.situation.view.observations.chain.block_time?;
        let deadline = Instant::now() + block_time.min(MAX_BLOCK_WAIT) + POLL_INTERVAL;
        while Instant::now() < deadline {
            if let Some(number) = self.leader_head().filter(|number| *number > head) {
                return Some(number);
            }
            sleep(LEADER_POLL_INTERVAL);
        }
        None
    }

    /// Checks that `follower` really has the blocks that [`Self::follower_blocks`] reports.
    pub(super) fn check_visibility(&self, follower: &ServerObservation) -> Result<(), ProbeError> {
        let is_visible = if follower.op_node.status().is_some() {
            follower
                .op_node_rpc
                .as_ref()
                .is_some_and(|rpc| rpc.route.is_some())
        } else {
            let response = self.query_through_proxy(follower, &CONTROL_QUERIES)?;
            RefusalTest::decode(Some(&response), &follower.id) == RefusalTest::PassesErrors
        };
        if is_visible {
            Ok(())
        } else {
            Err(ProbeError::NotVisible)
        }
    }

    /// Returns the blocks of `follower`. Its op-conductor does not return a head, so if its op-node
    /// is not visible, only the blocks with these `numbers` are looked up.
    pub(super) fn follower_blocks(
        &self,
        follower: &ServerObservation,
        numbers: RangeInclusive<u64>,
    ) -> Result<KnownBlocks, ProbeError> {
        if follower.op_node.status().is_some() {
            return self
                .op_node_head(follower)
                .map(KnownBlocks::from_head)
                .ok_or(ProbeError::NoAnswer);
        }
        let mut queries = vec![Query::Leader];
        queries.extend(numbers.clone().map(Query::OutputAtBlock));
        let response = self.query_through_proxy(follower, &queries)?;

        let mut blocks = KnownBlocks {
            highest: 0,
            first_missing: None,
        };
        for number in numbers {
            match response.error(Query::OutputAtBlock(number)) {
                Some(CallError::NotLeader | CallError::OutputUnavailable) => {
                    blocks.highest = number;
                }
                Some(CallError::BlockNotFound) => {
                    blocks.first_missing = Some(number);
                    break;
                }
                _ => return Err(ProbeError::NotVisible),
            }
        }
        Ok(blocks)
    }

    /// Sends `queries`, which must include [`Query::Leader`]. op-conductor answers that call
    /// itself, so its failure shows that the errors in the response are those of a gateway.
    fn query_through_proxy(
        &self,
        follower: &ServerObservation,
        queries: &[Query],
    ) -> Result<BatchResponse, ProbeError> {
        self.query_conductor(follower, queries)
            .filter(|response| response.result::<bool>(Query::Leader).is_some())
            .ok_or(ProbeError::NoAnswer)
    }

    fn op_node_head(&self, server: &ServerObservation) -> Option<u64> {
        let observations = self.situation.view.observations;
        let response = self
            .connection
            .query_op_node(observations, server, &[Query::SyncStatus])?;
        decode_head(&response)
    }

    fn query_conductor(
        &self,
        server: &ServerObservation,
        queries: &[Query],
    ) -> Option<BatchResponse> {
        self.connection
            .query(self.situation.view.observations, server, queries)
    }
}

fn decode_head(response: &BatchResponse) -> Option<u64> {
    let sync_status: SyncStatus = response.result(Query::SyncStatus)?;
    Some(sync_status.unsafe_l2.number)
}
