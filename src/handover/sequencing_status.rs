//! Reports what each server of a handover is doing, and whether the chain is producing blocks.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::nodes::{Block, Conductor, OpNode};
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
        let mut servers = Vec::new();
        let mut unsafe_head = None;
        // Each failed query can take seconds, during which the operator waits for the next step.
        let mut reachable = Vec::new();
        for node in [&nodes.from, &nodes.to] {
            let Ok(head) = node.client().unsafe_head() else {
                servers.push((node.to_string(), "unreachable".to_owned()));
                continue;
            };
            servers.push((node.to_string(), describe_op_node(node, head)));
            unsafe_head = unsafe_head.max(Some(head.number));
            reachable.push(node);
        }
        for conductor in &nodes.conductors {
            servers.push((conductor.to_string(), describe_conductor(conductor)));
        }

        // The second block time allows for a block that is late.
        let timeout = query_block_time(&reachable).unwrap_or(DEFAULT_BLOCK_TIME) * 2;
        let chain = unsafe_head.map(|number| {
            let is_producing = wait_for_block_after(&reachable, number, timeout);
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

/// Returns the block time that one of the op-nodes reports.
fn query_block_time(nodes: &[&OpNode]) -> Option<Duration> {
    let chain = nodes.iter().find_map(|node| node.client().chain().ok())?;
    Some(Duration::from_secs(chain.block_seconds))
}

/// Returns the highest block number that one of the op-nodes reports.
fn highest_unsafe_head(nodes: &[&OpNode]) -> Option<u64> {
    nodes
        .iter()
        .filter_map(|node| node.client().unsafe_head().ok())
        .map(|block| block.number)
        .max()
}

/// Returns whether one of the op-nodes reports a block above `number` within `timeout`.
fn wait_for_block_after(nodes: &[&OpNode], number: u64, timeout: Duration) -> bool {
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
fn describe_op_node(node: &OpNode, head: Block) -> String {
    match node.client().is_sequencer_active() {
        Ok(true) => format!("active sequencer, unsafe head {}", head.number),
        Ok(false) => format!("not sequencing, unsafe head {}", head.number),
        Err(_) => "unreachable".to_owned(),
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
