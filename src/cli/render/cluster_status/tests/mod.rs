//! Tests of the output for running clusters, on observations that are built without sockets.

mod formats;
mod steps;
mod text;
mod watchers;

use std::time::Duration;

use serde_json::Value;

use super::{ClusterReport, render_text, to_json};
use crate::cli::render::verbosity::Verbosity;
use crate::raft::{Server, Suffrage};
use crate::status::observation::{
    Backend, BlockRef, Branches, ChainProgress, ClientSync, ConductorObservation, Observations,
    OpNodeObservation, ProxyState, RpcEndpoint, ServerObservation,
};

const IDS: [&str; 3] = ["op-conductor-0", "op-conductor-1", "op-conductor-2"];

/// Returns a healthy cluster as it is seen by URL. The first server is the leader.
fn healthy(ids: &[&str]) -> Observations {
    let members: Vec<Server> = (1..)
        .zip(ids)
        .map(|(host, id)| Server {
            suffrage: Suffrage::Voter,
            id: (*id).to_owned(),
            address: format!("10.9.0.{host}:50050"),
        })
        .collect();

    let mut observations = Observations::default();
    for member in &members {
        let address = member.address.replace(":50050", ":8547");
        let rpc = RpcEndpoint {
            route: None,
            display: address.clone(),
            command_url: Some(address),
            is_derived: false,
            netns_pid: None,
        };
        let mut server = ServerObservation::new(&member.id, Some(member.clone()), rpc);
        server.client_sync = ClientSync::Current;
        server.conductor = Ok(ConductorObservation {
            is_leader: member.id == ids[0],
            leader_id: Some(ids[0].to_owned()),
            leader_address: None,
            has_override: false,
            members: members.clone(),
            is_paused: Some(false),
            is_stopped: Some(false),
            is_healthy: Some(true),
        });
        observations.servers.push(server);
    }

    observations.servers[0].proxy = ProxyState::Enabled;
    observations.servers[0].op_node = op_node(true);
    observations.servers[0].execution_client = Backend::Responding(());
    observations.chain.progress = ChainProgress::Advancing;
    observations.chain.block_time = Some(Duration::from_secs(2));
    observations.chain.head_age_seconds = Some(1);
    observations.chain.branches = Branches::Same;
    observations
}

/// Returns a cluster whose op-conductors are all paused, and whose chain is halted.
fn halted(ids: &[&str]) -> Observations {
    let mut observations = healthy(ids);
    for server in &mut observations.servers {
        conductor(server).is_paused = Some(true);
    }
    observations.servers[0].op_node = op_node(false);
    observations.chain.progress = ChainProgress::Stalled;
    observations.chain.head_age_seconds = Some(55);
    observations
}

fn op_node(is_sequencing: bool) -> Backend<OpNodeObservation> {
    Backend::Responding(OpNodeObservation {
        unsafe_head: BlockRef {
            number: 4713,
            ..BlockRef::default()
        },
        l1_head: Some(BlockRef::default()),
        is_sequencing: Some(is_sequencing),
        ..OpNodeObservation::default()
    })
}

fn conductor(server: &mut ServerObservation) -> &mut ConductorObservation {
    server.conductor.as_mut().unwrap()
}

fn report(observations: Observations) -> ClusterReport {
    ClusterReport::new("main".to_owned(), observations, Some(""))
}

fn text_of(observations: Observations) -> String {
    render_text(&[report(observations)], Verbosity::Normal)
}

fn json_of(report: ClusterReport) -> Value {
    serde_json::to_value(to_json(&[report])).unwrap()[0].take()
}
