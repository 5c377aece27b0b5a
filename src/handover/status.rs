//! Who does what, as the servers answer now.

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::Nodes;
use super::nodes::{Conductor, OpNode, POLL};

/// What each server does, and whether the chain goes on.
#[derive(Debug, Clone)]
pub struct Now {
    /// URLs of the op-nodes and op-conductors, and what they do.
    pub servers: Vec<(String, String)>,
    /// The newest block, and whether newer ones come; none when neither op-node answers.
    pub chain: Option<(u64, bool)>,
}

impl Now {
    /// Asks all of them, and waits for a new block.
    pub fn of(nodes: &Nodes) -> Now {
        let sides = [&nodes.from, &nodes.to];
        let newest = || {
            sides
                .iter()
                .filter_map(|node| Some(node.head().ok()?.number))
                .max()
        };
        let block = newest();
        let servers = sides
            .map(node)
            .into_iter()
            .chain(nodes.conductors.iter().map(conductor))
            .collect();
        let seconds = sides
            .iter()
            .find_map(|node| Some(node.chain().ok()?.block_seconds))
            .unwrap_or_default();
        let end = Instant::now() + Duration::from_secs(seconds) * 2;
        let chain = block.map(|block| {
            while newest() <= Some(block) {
                if Instant::now() > end {
                    return (block, false);
                }
                sleep(POLL);
            }
            (block, true)
        });
        Now { servers, chain }
    }

    /// Whether the chain goes on, in a sentence.
    pub fn summary(&self) -> String {
        match self.chain {
            Some((block, true)) => format!("The chain is producing blocks (unsafe head {block})."),
            Some((block, false)) => format!("The chain is HALTED at block {block}."),
            None => {
                "Both op-nodes are unreachable. If they are running, check the network.".to_owned()
            }
        }
    }
}

fn node(node: &OpNode) -> (String, String) {
    let what = match (node.is_active(), node.head()) {
        (Ok(true), Ok(block)) => format!("active sequencer, unsafe head {}", block.number),
        (Ok(false), Ok(block)) => format!("not sequencing, unsafe head {}", block.number),
        _ => "unreachable".to_owned(),
    };
    (node.to_string(), what)
}

fn conductor(conductor: &Conductor) -> (String, String) {
    let what = match (
        conductor.leads(),
        conductor.is_paused(),
        conductor.is_healthy(),
    ) {
        (Ok(leads), Ok(is_paused), Ok(is_healthy)) => {
            let words = [
                (true, if leads { "leader" } else { "follower" }),
                (is_paused, "paused"),
                (!is_healthy, "unhealthy"),
            ];
            words
                .into_iter()
                .filter(|(is_so, _)| *is_so)
                .map(|(_, word)| word)
                .collect::<Vec<_>>()
                .join(", ")
        }
        _ => "unreachable".to_owned(),
    };
    (conductor.to_string(), what)
}
