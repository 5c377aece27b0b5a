//! A simulated cluster of three servers on 127.0.0.1, and the arguments that lead `status` to it.

use std::net::{SocketAddr, TcpListener, TcpStream};

use crate::common::simulated_cluster::{Layout, Process, SimulatedCluster, StateGuard, World};

/// The ids of the servers. The first is the leader.
pub(super) const IDS: [&str; 3] = ["n1", "n2", "n3"];
const SERVERS: [usize; 3] = [0, 1, 2];

/// A cluster that serves until it is dropped.
pub(super) struct TestCluster {
    pub(super) conductor_urls: [String; 3],
    pub(super) op_node_urls: [String; 3],
    cluster: SimulatedCluster,
}

impl TestCluster {
    /// Starts a healthy cluster.
    pub(super) fn start() -> TestCluster {
        TestCluster::with_block_time(1_000)
    }

    /// Starts a healthy cluster with another block time than one second.
    pub(super) fn with_block_time(block_time_ms: u64) -> TestCluster {
        let cluster = TestCluster::start_paused(block_time_ms);
        cluster.state().world.activate_cluster(0);
        cluster
    }

    /// Starts a cluster whose op-conductors are all paused, and whose chain is halted.
    pub(super) fn start_halted() -> TestCluster {
        let cluster = TestCluster::start_paused(1_000);
        cluster.state().world.advance(60_000);
        cluster
    }

    fn start_paused(block_time_ms: u64) -> TestCluster {
        let mut world = World::new(block_time_ms, 100);
        // The health of a halted chain must not depend on how long a test takes.
        world.unsafe_interval_ms = u64::MAX;
        for id in IDS {
            world.add_server(id);
        }
        world.form_cluster(&SERVERS);
        let cluster = SimulatedCluster::start(world, Layout::Localhost);
        TestCluster {
            conductor_urls: SERVERS.map(|server| cluster.url(Process::Conductor(server))),
            op_node_urls: SERVERS.map(|server| cluster.url(Process::Node(server))),
            cluster,
        }
    }

    pub(super) fn state(&self) -> StateGuard<'_> {
        self.cluster.state()
    }

    /// Returns the server and the method of each call that was received.
    pub(super) fn calls(&self) -> Vec<(&'static str, String)> {
        let mut calls = Vec::new();
        for call in &self.state().calls {
            calls.push((IDS[call.process.server()], call.method.clone()));
        }
        calls
    }

    pub(super) fn set_raft_address(&self, server: usize, port: &ClosedPort) {
        self.state().world.servers[server].raft_address = port.address().to_string();
    }

    /// Makes all processes refuse requests that lack this header.
    pub(super) fn require_header(&self, name: &'static str, value: &'static str) {
        for process in [SERVERS.map(Process::Conductor), SERVERS.map(Process::Node)].concat() {
            self.state().gateway(process).required_header = Some((name, value));
        }
    }

    /// Starts the sequencer of a server with `admin_overrideLeader`.
    pub(super) fn start_sequencer_without_raft(&self, server: usize) {
        let mut state = self.state();
        state.world.servers[server].node.has_override = true;
        state.world.servers[server].node.is_active = true;
    }

    /// Starts a sequencer that is not a member.
    pub(super) fn start_external_sequencer(&self) {
        let mut state = self.state();
        let server = state.world.add_server("single");
        state.world.servers[server].node.is_active = true;
        state.world.gossip();
    }

    /// Returns the URLs of all op-conductors, separated by spaces.
    pub(super) fn urls(&self) -> String {
        self.conductor_urls.join(" ")
    }

    /// Returns the `config.toml` of op-conductor-ops for this cluster, whose network is `main`.
    pub(super) fn ops_config(&self) -> String {
        let mut config = format!("[networks.main]\nsequencers = {IDS:?}\n");
        for (index, id) in IDS.iter().enumerate() {
            config += &format!(
                "[sequencers.{id}]\nraft_addr = '{}'\nconductor_rpc_url = '{}'\nnode_rpc_url = '{}'\nvoting = true\n",
                self.state().world.servers[index].raft_address,
                self.conductor_urls[index],
                self.op_node_urls[index]
            );
        }
        config
    }
}

/// A loopback port that refuses connections. It belongs to an outgoing connection, so that no other
/// test can listen on it.
pub(super) struct ClosedPort {
    stream: TcpStream,
    _peer: TcpListener,
}

impl ClosedPort {
    pub(super) fn new() -> ClosedPort {
        let peer = TcpListener::bind("127.0.0.1:0").unwrap();
        ClosedPort {
            stream: TcpStream::connect(peer.local_addr().unwrap()).unwrap(),
            _peer: peer,
        }
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.stream.local_addr().unwrap()
    }

    pub(super) fn url(&self) -> String {
        format!("http://{}", self.address())
    }
}
