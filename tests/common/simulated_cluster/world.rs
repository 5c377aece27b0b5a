//! The truth about all servers, and the passage of time.
//!
//! A world does no I/O and reads no clock. A check can therefore copy it, and see what happens next.

use std::collections::BTreeMap;
use std::ops::Range;

use serde_json::Value;

use super::chain::{Block, BlockTree};
use super::conductor::{Conductor, TransferKind};
use super::envelope::RealHashes;
use super::log::Content;
use super::node::Node;
use super::raft::{Member, Raft};
use crate::common::http_server::RpcResult;

/// The step in which time passes.
pub(crate) const TICK_MS: u64 = 100;

/// A program on the server with this index.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Process {
    Conductor(usize),
    Node(usize),
    /// The execution client.
    Client(usize),
}

impl Process {
    /// Returns the index of the server.
    pub(crate) fn server(self) -> usize {
        match self {
            Process::Conductor(server) | Process::Node(server) | Process::Client(server) => server,
        }
    }
}

/// The state of a process.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Liveness {
    Running,
    /// The process has exited, and its ports refuse connections.
    Down,
    /// The process accepts connections, and does nothing else.
    Frozen,
}

/// A host with an op-node and an op-conductor.
#[derive(Debug, Clone)]
pub(crate) struct Server {
    pub(crate) id: String,
    pub(crate) host: String,
    pub(crate) raft_address: String,
    /// An address at which nothing listens. See [`Member::has_old_address`].
    pub(crate) old_raft_address: String,
    pub(crate) node: Node,
    /// On a server outside any cluster, op-conductor is down or empty.
    pub(crate) conductor: Conductor,
}

/// All servers of one chain.
#[derive(Debug, Clone)]
pub(crate) struct World {
    pub(crate) servers: Vec<Server>,
    pub(crate) clusters: Vec<Raft>,
    pub(crate) blocks: BlockTree,
    pub(crate) block_time_ms: u64,
    /// The value of `--healthcheck.unsafe-interval`.
    pub(crate) unsafe_interval_ms: u64,
    /// The value of `--healthcheck.interval`.
    pub(crate) health_interval_ms: u64,
    pub(crate) transfer_kind: TransferKind,
    /// The value of `--raft.trailing-logs`, if the world [keeps logs](World::keep_logs).
    pub(super) trailing_logs: Option<u64>,
    pub(super) real_hashes: RealHashes,
    /// The number of bytes by which the blocks with these numbers are longer than the others.
    pub(crate) padding_lens: BTreeMap<u64, usize>,
    /// The time since the genesis block.
    pub(crate) now_ms: u64,
    /// The time of the genesis block, in seconds since the Unix epoch.
    pub(crate) genesis_time: i64,
    /// The largest number of sequencers that could produce blocks at the same time.
    pub(crate) max_producer_count: usize,
    /// The same number, including stalled sequencers that could continue at any time.
    pub(crate) max_sequencer_count: usize,
    /// Each server whose sequencer was started, with its unsafe head at that time.
    pub(crate) starts: Vec<(usize, Block)>,
}

impl World {
    /// Returns a world without servers, at the time of the block `head_number`.
    pub(crate) fn new(block_time_ms: u64, head_number: u64) -> World {
        World {
            servers: Vec::new(),
            clusters: Vec::new(),
            blocks: BlockTree::new(),
            block_time_ms,
            unsafe_interval_ms: 10_000,
            health_interval_ms: 1_000,
            transfer_kind: TransferKind::LongestLog,
            trailing_logs: None,
            real_hashes: RealHashes::default(),
            padding_lens: BTreeMap::new(),
            now_ms: head_number * block_time_ms,
            genesis_time: 0,
            max_producer_count: 0,
            max_sequencer_count: 0,
            starts: Vec::new(),
        }
    }

    /// Adds a server with a stopped sequencer and no op-conductor, and returns its index.
    pub(crate) fn add_server(&mut self, id: &str) -> usize {
        self.servers.push(Server {
            id: id.to_owned(),
            host: String::new(),
            raft_address: String::new(),
            old_raft_address: String::new(),
            node: Node::new(Block::initial(self.now_ms / self.block_time_ms)),
            conductor: Conductor::new(),
        });
        self.servers.len() - 1
    }

    /// Makes `servers` the voters of a new cluster, and returns its index. The first server leads,
    /// all op-conductors are paused, and Raft has no unsafe head.
    pub(crate) fn form_cluster(&mut self, servers: &[usize]) -> usize {
        let cluster = self.clusters.len();
        let members = servers.iter().copied().map(Member::voter).collect();
        self.clusters.push(Raft::new(members));
        for &server in servers {
            let Server {
                node, conductor, ..
            } = &mut self.servers[server];
            node.flags.has_conductor = true;
            conductor.cluster = Some(cluster);
            conductor.stale_members = None;
            conductor.liveness = Liveness::Running;
            conductor.is_paused = true;
        }
        self.create_log(cluster);
        cluster
    }

    /// Puts a cluster into normal operation, in which its leader sequences.
    pub(crate) fn activate_cluster(&mut self, cluster: usize) {
        let leader = self.clusters[cluster].leader.unwrap();
        self.servers[leader].node.is_active = true;
        self.clusters[cluster].unsafe_head = Some(self.servers[leader].node.head);
        self.append_to_log(cluster, Content::Command(self.servers[leader].node.head));
        for server in self.clusters[cluster].servers() {
            self.resume(server).unwrap();
        }
    }

    pub(crate) fn indexes(&self) -> Range<usize> {
        0..self.servers.len()
    }

    pub(crate) fn liveness(&self, process: Process) -> Liveness {
        match process {
            Process::Conductor(server) => self.servers[server].conductor.liveness,
            Process::Node(server) => self.servers[server].node.liveness,
            Process::Client(server) if self.servers[server].node.is_client_down => Liveness::Down,
            Process::Client(_) => Liveness::Running,
        }
    }

    /// Ends a process, which loses all that it has only in memory.
    pub(crate) fn crash(&mut self, process: Process) {
        match process {
            Process::Conductor(server) => self.servers[server].conductor.crash(),
            Process::Node(server) => self.servers[server].node.crash(),
            Process::Client(server) => self.servers[server].node.is_client_down = true,
        }
    }

    /// Kills an execution client, which loses its latest `lost_count` blocks. An op-node that keeps
    /// running keeps its head.
    pub(crate) fn kill_client(&mut self, server: usize, lost_count: u64) {
        self.crash(Process::Client(server));
        let node = &mut self.servers[server].node;
        let head = node.execution_head();
        let kept = self
            .blocks
            .ancestor(head, head.number - lost_count)
            .unwrap();
        if node.liveness == Liveness::Down {
            node.head = kept;
        } else if kept != node.head {
            node.client_head = Some(kept);
        }
    }

    /// Ends all programs of a server. Its execution client loses its latest `lost_count` blocks.
    pub(crate) fn cut_power(&mut self, server: usize, lost_count: u64) {
        self.crash(Process::Conductor(server));
        self.crash(Process::Node(server));
        self.kill_client(server, lost_count);
    }

    /// Starts all programs of a server.
    pub(crate) fn boot(&mut self, server: usize) {
        for program in [Process::Client, Process::Node, Process::Conductor] {
            self.restart(program(server));
        }
    }

    /// Ends a process if it runs, and starts it. A sequencer starts stopped.
    pub(crate) fn restart(&mut self, process: Process) {
        self.crash(process);
        match process {
            Process::Conductor(server) => {
                self.servers[server].conductor.liveness = Liveness::Running;
                self.servers[server].conductor.started_at_ms = self.now_ms;
                _ = self.resume(server);
            }
            Process::Node(server) => self.servers[server].node.liveness = Liveness::Running,
            Process::Client(server) => {
                let node = &mut self.servers[server].node;
                node.is_client_down = false;
                node.client_start_head = Some(node.execution_head());
            }
        }
    }

    /// Executes an RPC call. A call that [hangs](World::hangs) returns an error.
    pub(crate) fn call(&mut self, process: Process, method: &str, params: &Value) -> RpcResult {
        if self.liveness(process) == Liveness::Down {
            return Err("Post: connection refused".into());
        }
        if self.hangs(process, method) {
            return Err("Post: context deadline exceeded".into());
        }
        match process {
            Process::Conductor(server) => self.call_conductor(server, method, params),
            Process::Node(server) => self.call_node(server, method, params),
            Process::Client(server) => self.call_client(server, method, params),
        }
    }

    /// Returns whether a call of `method` gets no response.
    pub(super) fn hangs(&self, process: Process, method: &str) -> bool {
        if self.liveness(process) == Liveness::Frozen {
            return true;
        }
        match process {
            Process::Conductor(server) => self.waits_for_frozen_node(server, method),
            Process::Node(server) => {
                method == "admin_stopSequencer"
                    && self.stop_waits_for_block(server)
                    && !self.is_producing(server)
            }
            Process::Client(_) => false,
        }
    }

    /// Lets time pass, in whole ticks.
    pub(crate) fn advance(&mut self, duration_ms: u64) {
        for _ in 0..duration_ms / TICK_MS {
            self.now_ms += TICK_MS;
            for cluster in 0..self.clusters.len() {
                self.run_election(cluster);
                self.replicate_members(cluster);
                self.replicate_log(cluster);
            }
            for server in self.indexes() {
                self.run_engine(server);
                self.run_conductor(server);
            }
            self.count_producers();
            if self.produce_due_blocks() || self.now_ms.is_multiple_of(2 * TICK_MS) {
                self.gossip();
            }
        }
    }

    /// Returns the servers whose sequencer is active and completes its blocks.
    pub(crate) fn producers(&self) -> Vec<usize> {
        self.indexes()
            .filter(|&server| self.is_producing(server))
            .collect()
    }

    pub(super) fn count_producers(&mut self) {
        let sequencers = self.indexes().filter(|&server| self.is_sequencing(server));
        let sequencer_count = sequencers.clone().count();
        let producer_count = sequencers
            .filter(|&server| self.is_producing(server))
            .count();
        self.max_sequencer_count = self.max_sequencer_count.max(sequencer_count);
        self.max_producer_count = self.max_producer_count.max(producer_count);
    }

    /// Returns the age of a server's unsafe head.
    pub(crate) fn head_age_ms(&self, server: usize) -> u64 {
        let head = self.servers[server].node.head;
        self.now_ms.saturating_sub(head.number * self.block_time_ms)
    }

    /// Converts a time since the genesis block to seconds since the Unix epoch.
    pub(super) fn unix_time(&self, time_ms: u64) -> i64 {
        self.genesis_time + (time_ms / 1000).cast_signed()
    }
}
