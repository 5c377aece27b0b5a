//! Follows single blocks from the leader to its followers, between two observations.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::sleep;
use std::time::{Duration, Instant};

use super::{MAX_BLOCK_WAIT, POLL_INTERVAL};
use crate::host::threads::map_concurrently;
use crate::member::gossip::{Arrival, MAX_GOSSIP_DELAY, MAX_WATCHER_DELAY, Propagation};
use crate::member::situation::Situation;
use crate::rpc::responses::SyncStatus;
use crate::rpc::{BatchResponse, CallError, Query};
use crate::status::observation::ServerObservation;
use crate::status::observe::{CONTROL_QUERIES, Connection, RefusalTest};

/// The pause between two queries for the leader's next block.
const LEADER_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The pause between two queries of a follower, whose op-conductor logs each call that it forwards.
const FOLLOWER_POLL_INTERVAL: Duration = Duration::from_millis(200);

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
            && self.has_block(target, head) == Some(false)
        {
            if Instant::now() >= deadline {
                return false;
            }
            sleep(FOLLOWER_POLL_INTERVAL);
        }
        true
    }

    /// Waits for the leader's next block. A target that has caught up then has a whole block time to
    /// take over, and lacks at most the one block that its op-conductor posts itself. Returns the
    /// leader's head, if it is visible.
    pub(super) fn wait_before_transfer(&self) -> Option<u64> {
        let head = self.leader_head()?;
        Some(
            self.wait_for_next_block(head, POLL_INTERVAL)
                .unwrap_or(head),
        )
    }

    /// Watches all followers until one of them has received several blocks by gossip, or none can.
    pub(super) fn watch_gossip(&self, witness_ids: &[String]) -> Propagation {
        let is_confirmed = AtomicBool::new(false);
        let followers = self.situation.gossip_receivers();
        let results = map_concurrently(&followers, |&follower| {
            let result = self.watch_follower(follower, &is_confirmed);
            is_confirmed.fetch_or(result == Propagation::Confirmed, Ordering::Relaxed);
            (follower.id.as_str(), result)
        });
        let results: Vec<_> = results.into_iter().flatten().collect();
        Propagation::from_followers(&results, witness_ids)
    }

    fn watch_follower(
        &self,
        follower: &ServerObservation,
        is_confirmed: &AtomicBool,
    ) -> Propagation {
        if follower.op_node.status().is_none() {
            let response = self.query_conductor(follower, &CONTROL_QUERIES);
            if RefusalTest::decode(response.as_ref(), &follower.id) != RefusalTest::PassesErrors {
                return Propagation::Unknown;
            }
        }
        let mut arrivals = Vec::new();
        while !is_confirmed.load(Ordering::Relaxed) {
            arrivals.push(self.time_next_block(follower).unwrap_or(Arrival::Unknown));
            if let Some(result) = Propagation::from_arrivals(&arrivals) {
                return result;
            }
        }
        Propagation::Unknown
    }

    /// Returns whether the block that the leader produces next reaches `follower` in time.
    fn time_next_block(&self, follower: &ServerObservation) -> Option<Arrival> {
        let number = self.wait_for_next_block(self.leader_head()?, MAX_GOSSIP_DELAY)?;
        let deadline = Instant::now() + MAX_GOSSIP_DELAY;
        loop {
            // The time is read first, so that a slow response cannot make the block seem late.
            let is_overdue = Instant::now() >= deadline;
            if self.has_block(follower, number)? {
                return Some(Arrival::Timely);
            }
            if is_overdue {
                return Some(Arrival::Late);
            }
            sleep(FOLLOWER_POLL_INTERVAL);
        }
    }

    /// Returns the leader's next head after `head`, if it appears within a block time and `margin`.
    fn wait_for_next_block(&self, head: u64, margin: Duration) -> Option<u64> {
        let block_time = self.situation.view.observations.chain.block_time?;
        let deadline = Instant::now() + block_time.min(MAX_BLOCK_WAIT) + margin;
        while Instant::now() < deadline {
            let number = self.leader_head()?;
            if number > head {
                return Some(number);
            }
            sleep(LEADER_POLL_INTERVAL);
        }
        None
    }

    /// Returns whether `follower` has the block `number`. If its op-node is not visible, `true` is
    /// reliable only after [`RefusalTest::PassesErrors`].
    fn has_block(&self, follower: &ServerObservation, number: u64) -> Option<bool> {
        if follower.op_node.status().is_some() {
            return Some(self.op_node_head(follower)? >= number);
        }
        let query = Query::OutputAtBlock(number);
        match self.query_conductor(follower, &[query])?.error(query)? {
            CallError::BlockNotFound => Some(false),
            CallError::NotLeader | CallError::OutputUnavailable => Some(true),
            _ => None,
        }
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
