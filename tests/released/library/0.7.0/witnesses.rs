//! Hands sequencing over with the functions and the errors for witnesses that 0.7.0 introduced.

use std::error::Error;
use std::time::Duration;

use op_conductor_init::handover::nodes::{Conductor, OpNode};
use op_conductor_init::handover::{self, Cause, Nodes, Step, Timeouts, Watcher, dry_run_with_witnesses, hand_over_with_witnesses};
use op_conductor_init::head::Endpoint;

use crate::handover::World;

const TIMEOUT: Duration = Duration::from_secs(60);

struct Unattended;

impl Watcher for Unattended {
    fn step(&self, _: &Step) {}

    fn is_interrupted(&self) -> bool {
        false
    }
}

pub fn main() -> Result<(), Box<dyn Error>> {
    let servers = World::new();
    let [sequencer_url, op_node_url, leader_url, follower_url] = &servers.urls;
    let leader = Conductor::new(Endpoint::new(leader_url, [])?, TIMEOUT);
    let follower = Conductor::new(Endpoint::new(follower_url, [])?, TIMEOUT);
    let nodes = Nodes {
        from: OpNode::new(Endpoint::new(sequencer_url, [])?, TIMEOUT),
        to: OpNode::new(Endpoint::new(op_node_url, [])?, TIMEOUT),
        conductors: vec![leader, follower],
    };
    let witnesses: Vec<OpNode> = Vec::new();

    let calls = dry_run_with_witnesses(&nodes, &witnesses, &Unattended).map_err(describe_error)?;
    assert!(calls.contains(&(op_node_url.clone(), "admin_startSequencer")));
    let timeouts = Timeouts { takeover: TIMEOUT, health: TIMEOUT };
    assert!(hand_over_with_witnesses(&nodes, &witnesses, timeouts, &Unattended).map_err(describe_error)?.is_moved);
    Ok(())
}

fn describe_error(error: handover::Error) -> String {
    match error {
        handover::Error::WitnessHasOtherBlock { url, block } => format!("{url} has another block {}", block.number),
        other => other.to_string(),
    }
}

#[expect(dead_code, reason = "only a failed handover has a cause")]
fn describe_cause(cause: Cause) -> String {
    match cause {
        Cause::MayBePublished { cause } => format!("possible fork: {cause}"),
        Cause::Witnessed { cause, url, from, block } => format!("{url} has block {}, unlike {from}: {cause}", block.number),
        other => other.to_string(),
    }
}
