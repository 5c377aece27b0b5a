//! Reports what each server of a handover is doing, and whether the chain is producing blocks.

use std::thread::sleep;
use std::time::{Duration, Instant};

use jiff::Timestamp;

use super::nodes::{Conductor, OpNode};
use super::{Nodes, POLL_INTERVAL};

/// The block time of most OP Stack chains. It is assumed if neither op-node reports its own.
const DEFAULT_BLOCK_TIME: Duration = Duration::from_secs(2);
/// The age up to which a block shows that an unseen sequencer is active. It allows for gossip, and
/// for a local clock that is a little fast.
const MAX_NEW_BLOCK_AGE_SECONDS: i64 = 5;

/// The current status of the servers and of the chain.
#[derive(Debug, Clone)]
pub struct SequencingStatus {
    /// The redacted URL of each op-node and op-conductor, with a description of its status.
    pub servers: Vec<(String, String)>,
    /// The number of the unsafe head, and whether the chain is producing blocks. It is `None` if
    /// both op-nodes are unreachable.
    pub chain: Option<(u64, bool)>,
}

impl SequencingStatus {
    /// Queries all servers, and waits up to two block times for a new block.
    pub fn query(nodes: &Nodes) -> SequencingStatus {
        let mut servers = Vec::new();
        let mut unsafe_head = None;
        // Each failed query can take seconds, during which the operator waits for the next step.
        let mut reachable = Vec::new();
        let mut watched = Vec::new();
        for node in [&nodes.from, &nodes.to] {
            let Ok(head) = node.client().unsafe_head() else {
                servers.push((node.to_string(), "unreachable".to_owned()));
                continue;
            };
            let state = match node.client().is_sequencer_active() {
                Ok(true) => {
                    watched.push((node, head.number));
                    "active sequencer"
                }
                Ok(false) => "not sequencing",
                Err(_) => "sequencer state unknown",
            };
            servers.push((
                node.to_string(),
                format!("{state}, unsafe head {}", head.number),
            ));
            unsafe_head = unsafe_head.max(Some(head.number));
            reachable.push(node);
        }
        for conductor in &nodes.conductors {
            servers.push((conductor.to_string(), describe_conductor(conductor)));
        }

        // The second block time allows for a block that is late.
        let timeout = query_block_time(&reachable).unwrap_or(DEFAULT_BLOCK_TIME) * 2;
        let chain = unsafe_head.map(|highest| {
            // After a rollback, the highest head is abandoned. It is the reference only if neither
            // op-node is a sequencer.
            let mut min_timestamp = i64::MIN;
            if watched.is_empty() {
                // An op-node that lags keeps importing the blocks of a sequencer that has stopped.
                min_timestamp = Timestamp::now().as_second() - MAX_NEW_BLOCK_AGE_SECONDS;
                watched.extend(reachable.iter().map(|node| (*node, highest)));
            }
            match wait_for_progress(&watched, min_timestamp, timeout) {
                Some(number) => (number, true),
                None => (highest, false),
            }
        });
        SequencingStatus { servers, chain }
    }

    /// Returns a sentence that says whether the chain is producing blocks.
    pub fn summary(&self) -> String {
        let Some((unsafe_head, is_producing)) = self.chain else {
            return "Both op-nodes are unreachable. If they are running, check the network."
                .to_owned();
        };
        if is_producing {
            format!("The chain is producing blocks (unsafe head {unsafe_head}).")
        } else {
            format!("The chain is HALTED at block {unsafe_head}.")
        }
    }
}

/// Returns the block time that one of the op-nodes reports.
fn query_block_time(nodes: &[&OpNode]) -> Option<Duration> {
    let chain = nodes.iter().find_map(|node| node.client().chain().ok())?;
    Some(Duration::from_secs(chain.block_seconds.max(1)))
}

/// Waits until one of the op-nodes has passed the block number that is listed with it, with a block
/// that is not from before `min_timestamp`. Returns that number.
fn wait_for_progress(
    heads: &[(&OpNode, u64)],
    min_timestamp: i64,
    timeout: Duration,
) -> Option<u64> {
    let deadline = Instant::now() + timeout;
    loop {
        for &(node, number) in heads {
            let head = node.client().sync_status().map(|status| status.unsafe_l2);
            if head.is_ok_and(|head| head.number > number && head.timestamp >= min_timestamp) {
                return Some(number);
            }
        }
        if Instant::now() > deadline {
            return None;
        }
        sleep(POLL_INTERVAL);
    }
}

/// Queries an op-conductor, and describes its status. Any failed query counts as "unreachable".
fn describe_conductor(conductor: &Conductor) -> String {
    let client = conductor.client();
    let (Ok(is_leader), Ok(is_paused), Ok(is_healthy)) = (
        client.is_leader(),
        client.is_paused(),
        client.is_sequencer_healthy(),
    ) else {
        return "unreachable".to_owned();
    };

    let mut description = String::from(if is_leader { "leader" } else { "follower" });
    if is_paused {
        description += ", paused";
    }
    if !is_healthy {
        description += ", unhealthy";
    }
    description
}
