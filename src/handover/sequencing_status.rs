//! Reports what each server of a handover is doing, and whether the chain is producing blocks.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::nodes::{Conductor, OpNode};
use super::{Nodes, POLL_INTERVAL};

/// The block time of most OP Stack chains. It is assumed if neither op-node reports its own.
const DEFAULT_BLOCK_TIME: Duration = Duration::from_secs(2);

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
        let unsafe_head = highest_unsafe_head(nodes);

        let mut servers = Vec::new();
        for node in [&nodes.from, &nodes.to] {
            servers.push((node.to_string(), describe_op_node(node)));
        }
        for conductor in &nodes.conductors {
            servers.push((conductor.to_string(), describe_conductor(conductor)));
        }

        // The second block time allows for a block that is late.
        let timeout = query_block_time(nodes).unwrap_or(DEFAULT_BLOCK_TIME) * 2;
        let chain = unsafe_head.map(|number| {
            let is_producing = wait_for_block_after(nodes, number, timeout);
            (number, is_producing)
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

/// Returns the block time that either op-node reports.
fn query_block_time(nodes: &Nodes) -> Option<Duration> {
    let chain = [&nodes.from, &nodes.to]
        .iter()
        .find_map(|node| node.client().chain().ok())?;
    Some(Duration::from_secs(chain.block_seconds))
}

/// Returns the highest block number that either op-node reports.
fn highest_unsafe_head(nodes: &Nodes) -> Option<u64> {
    [&nodes.from, &nodes.to]
        .iter()
        .filter_map(|node| node.client().unsafe_head().ok())
        .map(|block| block.number)
        .max()
}

/// Returns whether either op-node reports a block above `number` within `timeout`.
fn wait_for_block_after(nodes: &Nodes, number: u64, timeout: Duration) -> bool {
    let deadline = Instant::now() + timeout;
    while highest_unsafe_head(nodes).is_none_or(|highest| highest <= number) {
        if Instant::now() > deadline {
            return false;
        }
        sleep(POLL_INTERVAL);
    }
    true
}

/// Queries an op-node, and describes its status. Any failed query counts as "unreachable".
fn describe_op_node(node: &OpNode) -> String {
    let client = node.client();
    match (client.is_sequencer_active(), client.unsafe_head()) {
        (Ok(true), Ok(block)) => format!("active sequencer, unsafe head {}", block.number),
        (Ok(false), Ok(block)) => format!("not sequencing, unsafe head {}", block.number),
        _ => "unreachable".to_owned(),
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
