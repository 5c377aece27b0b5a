//! Reports which servers respond and whether the chain is producing blocks, as a program does after a failed handover.

use std::error::Error;
use std::time::Duration;

use op_conductor_init::handover::nodes::{Conductor, OpNode};
use op_conductor_init::handover::{Nodes, Now};
use op_conductor_init::head::Endpoint;

use crate::handover::World;

const TIMEOUT: Duration = Duration::from_secs(60);

pub fn main() -> Result<(), Box<dyn Error>> {
    let servers = World::new();
    let [sequencer_url, op_node_url, leader_url, follower_url] = &servers.urls;
    let nodes = Nodes {
        from: OpNode::new(Endpoint::new(sequencer_url, [])?, TIMEOUT),
        to: OpNode::new(Endpoint::new(op_node_url, [])?, TIMEOUT),
        conductors: vec![
            Conductor::new(Endpoint::new(leader_url, [])?, TIMEOUT),
            Conductor::new(Endpoint::new(follower_url, [])?, TIMEOUT),
        ],
    };

    let status = Now::of(&nodes);
    let urls: Vec<&str> = status.servers.iter().map(|(url, _description)| url.as_str()).collect();
    assert_eq!(urls, servers.urls);
    let (block_number, _is_producing) = status.chain.ok_or("no op-node responded")?;
    assert!(status.summary().contains(&block_number.to_string()));

    // A program's own tests construct the status directly.
    let halted = Now { servers: Vec::new(), chain: Some((7, false)) };
    let producing = Now { servers: Vec::new(), chain: Some((7, true)) };
    assert_ne!(halted.summary(), producing.summary());
    Ok(())
}
