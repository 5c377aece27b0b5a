//! Hands sequencing over to a cluster, with the names and the errors that 0.5.0 introduced.

use std::error::Error;
use std::time::Duration;

use op_conductor_init::handover::nodes::{Conductor, OpNode};
use op_conductor_init::handover::{
    self, HandoverOutcome, Nodes, PlannedCalls, SequencingStatus, Step, Timeouts, Watcher, dry_run, hand_over,
};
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
    let mut nodes = Nodes {
        from: OpNode::new(Endpoint::new(sequencer_url, [])?, TIMEOUT),
        to: OpNode::new(Endpoint::new(op_node_url, [])?, TIMEOUT),
        conductors: vec![leader.clone(), follower.clone().in_old_cluster()],
    };
    // The old sequencer has no op-conductor, so there is no old cluster.
    assert!(matches!(dry_run(&nodes), Err(handover::Error::NoOldCluster { from }) if from == *sequencer_url));

    nodes.conductors = vec![leader, follower];
    let calls: PlannedCalls = dry_run(&nodes)?;
    assert!(calls.contains(&(op_node_url.clone(), "admin_startSequencer")));
    let outcome: HandoverOutcome = hand_over(&nodes, Timeouts { takeover: TIMEOUT, health: TIMEOUT }, &Unattended)?;
    assert!(outcome.is_moved && outcome.is_cluster);

    let (unsafe_head, _is_producing) = SequencingStatus::query(&nodes).chain.ok_or("no op-node responded")?;
    assert!(unsafe_head >= outcome.block.number);
    Ok(())
}
