//! A simulated cluster beside a single sequencer, with the roles that its servers have in a
//! handover.

use std::ops::{Deref, DerefMut};
use std::time::Duration;

use op_conductor_init::handover::Nodes;
use op_conductor_init::handover::nodes::{Conductor, OpNode};
use op_conductor_init::head::Endpoint;
use serde_json::Value;

use crate::common::simulated_cluster::{
    Block, Call, Failure, Health, Interference, Layout, Liveness, Node, Process, SimulatedCluster,
    State, StateGuard, World,
};

// The positions of the URLs in `Network::handover_args`.
pub(super) const FROM_ARG: usize = 2;
pub(super) const TO_ARG: usize = 4;
pub(super) const CONDUCTOR_ARG: usize = 6;
pub(super) const FOLLOWER_ARG: usize = 8;

pub(super) const BLOCK_TIME_MS: u64 = 300;
/// The order of the values in arrays that describe both op-nodes.
const NODES: [Role; 2] = [Role::Single, Role::Leader];
/// The order of the values in arrays that describe the cluster's op-conductors.
const CONDUCTORS: [Role; 2] = [Role::Conductor, Role::Follower];

/// A process that takes part in the handover.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Role {
    /// The op-node that is not part of the cluster.
    Single,
    /// The op-node of the cluster's leader.
    Leader,
    /// The op-conductor that is initially the leader.
    Conductor,
    /// Another op-conductor of the cluster.
    Follower,
    /// The op-conductor of the single op-node, if that forms a cluster of its own.
    OldConductor,
    /// The op-conductor of the cluster's third server, which the usual arguments do not name.
    ThirdConductor,
    /// The op-node of the cluster's third server.
    ThirdNode,
}

impl Role {
    /// Returns the op-node at the other end of a handover.
    pub(super) fn other_node(self) -> Role {
        if self == Role::Leader {
            Role::Single
        } else {
            Role::Leader
        }
    }

    /// Returns the index of the server in the world.
    pub(super) fn server(self) -> usize {
        match self {
            Role::Single | Role::OldConductor => 0,
            Role::Leader | Role::Conductor => 1,
            Role::Follower => 2,
            Role::ThirdConductor | Role::ThirdNode => 3,
        }
    }

    pub(super) fn process(self) -> Process {
        if NODES.contains(&self) || self == Role::ThirdNode {
            Process::Node(self.server())
        } else {
            Process::Conductor(self.server())
        }
    }

    fn from_process(process: Process) -> Role {
        match process {
            Process::Node(3) => Role::ThirdNode,
            Process::Conductor(3) => Role::ThirdConductor,
            Process::Node(server) => NODES[server],
            Process::Conductor(0) => Role::OldConductor,
            Process::Conductor(server) => CONDUCTORS[server - 1],
            Process::Client(_) => panic!("`handover` is not given an execution client"),
        }
    }
}

/// A call that a server received.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct RpcCall {
    /// The number of earlier calls that started or stopped a sequencer.
    pub phase: usize,
    pub role: Role,
    pub method: String,
}

impl RpcCall {
    /// Returns the description of `call`, which follows the call `previous`.
    fn new(call: &Call, previous: Option<&RpcCall>) -> RpcCall {
        let method = if call.is_trial_start() {
            "a start without effect"
        } else {
            &call.method
        };
        RpcCall {
            phase: previous.map_or(0, |call| {
                call.phase + usize::from(call.starts_or_stops_sequencer())
            }),
            role: Role::from_process(call.process),
            method: method.to_owned(),
        }
    }

    fn from_calls(calls: &[Call]) -> Vec<RpcCall> {
        let mut described = Vec::new();
        for call in calls {
            described.push(RpcCall::new(call, described.last()));
        }
        described
    }

    pub(super) fn starts_or_stops_sequencer(&self) -> bool {
        self.method.starts_with("admin_st")
    }
}

/// A fault that hits the first occurrence of a call.
#[derive(Debug, Clone)]
pub(super) struct InjectedFault {
    pub call: RpcCall,
    pub fault: Failure,
    /// Whether the server executes the call although the client sees a failure.
    pub takes_effect: bool,
    /// Whether all later calls to the server fail in the same way.
    pub is_permanent: bool,
}

/// The servers of a handover. Dropping the network stops them.
pub(crate) struct Network {
    cluster: SimulatedCluster,
    /// The URLs of [`Role::Single`], [`Role::Leader`], [`Role::Conductor`] and [`Role::Follower`].
    pub(crate) urls: [String; 4],
    pub(super) old_conductor_url: Option<String>,
}

impl Network {
    /// Starts a network in which the single op-node sequences and all op-conductors are paused.
    pub(crate) fn new() -> Network {
        Network::with_layout(Layout::Localhost)
    }

    /// Like [`Network::new`], with other addresses. They matter because, at 127.0.0.1, a refused
    /// connection may come from a tunnel instead of the server's host.
    pub(super) fn with_layout(layout: Layout) -> Network {
        let mut world = World::new(BLOCK_TIME_MS, 7);
        // The health of a halted chain must not depend on how long a test takes.
        world.unsafe_interval_ms = u64::MAX;
        let servers = ["x", "b", "c", "a"].map(|id| world.add_server(id));
        world.form_cluster(&servers[1..]);
        world.servers[Role::Single.server()].node.is_active = true;

        let cluster = SimulatedCluster::start(world, layout);
        // The first query after a leadership transfer finds the election still in progress.
        let mut is_electing = false;
        cluster.state().intercept(move |_, call, _| {
            is_electing |= call.method == "conductor_transferLeader";
            let is_query =
                call.method == "conductor_leader" && call.process == Role::Follower.process();
            (is_query && std::mem::take(&mut is_electing))
                .then_some(Interference::Reply(Ok(Value::Bool(false))))
        });
        Network {
            urls: [Role::Single, Role::Leader, Role::Conductor, Role::Follower]
                .map(|role| cluster.url(role.process())),
            old_conductor_url: None,
            cluster,
        }
    }

    /// Starts a network and applies `change` to its state.
    pub(super) fn with(change: impl FnOnce(&mut NetworkState<'_>)) -> Network {
        let network = Network::new();
        change(&mut network.state());
        network
    }

    /// Starts a network that is ready for a handover to the op-node `to`.
    pub(super) fn ready_for(to: Role) -> Network {
        let network = Network::new();
        if to == Role::Single {
            network.state().make_cluster_active();
        }
        network
    }

    /// Starts a network in which the single op-node has an op-conductor too, which is not paused.
    pub(super) fn with_two_clusters() -> Network {
        let mut network = Network::with(|state| {
            let cluster = state.world.form_cluster(&[Role::Single.server()]);
            state.world.activate_cluster(cluster);
        });
        network.old_conductor_url = Some(network.cluster.url(Role::OldConductor.process()));
        network
    }

    /// Locks the state. The servers do not respond meanwhile.
    pub(super) fn state(&self) -> NetworkState<'_> {
        NetworkState(self.cluster.state())
    }

    pub(super) fn url(&self, role: Role) -> &str {
        &self.urls[role as usize]
    }

    /// Returns the URL of any process, including those that have no [`Network::url`].
    pub(super) fn process_url(&self, role: Role) -> String {
        self.cluster.url(role.process())
    }

    /// Returns the flag `--name=URL` for any process.
    pub(super) fn flag(&self, name: &str, role: Role) -> String {
        format!("--{name}={}", self.process_url(role))
    }

    pub(super) fn endpoint(&self, role: Role) -> Endpoint {
        Endpoint::new(&self.cluster.url(role.process()), []).unwrap()
    }

    /// Returns the RPC clients for a handover to the op-node `to`.
    pub(super) fn nodes(&self, to: Role, timeout: Duration) -> Nodes {
        let mut conductors = vec![
            Conductor::new(self.endpoint(Role::Conductor), timeout),
            Conductor::new(self.endpoint(Role::Follower), timeout),
        ];
        if let Some(url) = &self.old_conductor_url {
            conductors.push(Conductor::new(Endpoint::new(url, []).unwrap(), timeout));
        }
        Nodes {
            from: OpNode::new(self.endpoint(to.other_node()), timeout),
            to: OpNode::new(self.endpoint(to), timeout),
            conductors,
        }
    }

    /// Returns the program's arguments for a handover from the single op-node to the leader's.
    pub(super) fn handover_args(&self) -> Vec<String> {
        let [single, leader, conductor, follower] = self.urls.each_ref().map(String::as_str);
        [
            "handover",
            "--from",
            single,
            "--to",
            leader,
            "--conductor",
            conductor,
            "--follower",
            follower,
        ]
        .map(str::to_owned)
        .to_vec()
    }

    /// Removes all faults, and restarts the op-nodes that have crashed.
    pub(super) fn clear_faults(&self) {
        let mut state = self.state();
        state.clear_access_faults();
        if state.is_follower_leader() {
            // Follow the hint of the error: restart the op-node, then transfer leadership back.
            state.world.restart(Role::Leader.process());
            state.world.clusters[0].leader = Some(Role::Conductor.server());
        }
        for role in NODES {
            let node = state.node(role);
            node.liveness = Liveness::Running;
            node.is_l1_down = false;
        }
        // op-conductor notices the repair at its next health check.
        state.world.advance(1_000);
    }

    /// Returns the op-nodes that sequence and can publish their blocks.
    pub(super) fn active_sequencers(&self) -> Vec<Role> {
        let state = self.state();
        NODES
            .into_iter()
            .filter(|role| state.world.is_sequencing(role.server()))
            .collect()
    }
}

/// The locked state of a [`Network`], in terms of roles.
pub(super) struct NetworkState<'a>(StateGuard<'a>);

impl NetworkState<'_> {
    pub(super) fn node(&mut self, role: Role) -> &mut Node {
        &mut self.world.servers[role.server()].node
    }

    pub(super) fn calls(&self) -> Vec<RpcCall> {
        RpcCall::from_calls(&self.calls)
    }

    /// Returns each op-node that was started, with the number of its unsafe head at that time.
    pub(super) fn starts(&self) -> Vec<(Role, u64)> {
        let starts = self.world.starts.iter();
        starts
            .map(|(server, head)| (NODES[*server], head.number))
            .collect()
    }

    pub(super) fn had_two_sequencers(&self) -> bool {
        self.world.max_sequencer_count > 1
    }

    pub(super) fn is_follower_leader(&self) -> bool {
        self.world.is_raft_leader(Role::Follower.server())
    }

    pub(super) fn active(&self) -> [bool; 2] {
        NODES.map(|role| self.world.servers[role.server()].node.is_active)
    }

    pub(super) fn set_active(&mut self, active: [bool; 2]) {
        for (role, is_active) in NODES.into_iter().zip(active) {
            self.node(role).is_active = is_active;
        }
    }

    pub(super) fn paused(&self) -> [bool; 2] {
        CONDUCTORS.map(|role| self.world.servers[role.server()].conductor.is_paused)
    }

    pub(super) fn set_paused(&mut self, paused: [bool; 2]) {
        for (role, is_paused) in CONDUCTORS.into_iter().zip(paused) {
            self.world.servers[role.server()].conductor.is_paused = is_paused;
        }
    }

    /// Returns whether [`Role::OldConductor`] is paused, if it exists.
    pub(super) fn old_conductor_paused(&self) -> Option<bool> {
        let conductor = &self.world.servers[Role::OldConductor.server()].conductor;
        conductor.cluster.map(|_| conductor.is_paused)
    }

    /// Returns whether an op-conductor of the cluster of the op-node `role` is paused.
    pub(super) fn is_paused_for(&self, role: Role) -> bool {
        if role == Role::Leader {
            self.paused().contains(&true)
        } else {
            self.old_conductor_paused() == Some(true)
        }
    }

    /// Changes to the state after a successful migration, in which the cluster sequences.
    pub(super) fn make_cluster_active(&mut self) {
        self.node(Role::Single).is_active = false;
        self.world.activate_cluster(0);
    }

    pub(super) fn make_unhealthy(&mut self, role: Role) {
        let conductor = &mut self.world.servers[role.server()].conductor;
        conductor.is_builder_down = true;
        conductor.health = Health::Unhealthy;
    }

    /// Makes a server outside of the handover produce blocks.
    pub(super) fn start_third_sequencer(&mut self) {
        let node = self.node(Role::ThirdNode);
        node.has_override = true;
        node.is_active = true;
    }

    /// Keeps all further blocks from arriving at an op-node.
    pub(super) fn cut_off(&mut self, role: Role) {
        self.node(role).lag_ms = u64::MAX;
    }

    /// Moves an op-node to a block, where it stays unless it sequences.
    pub(super) fn set_head(&mut self, role: Role, number: u64) {
        self.node(role).head = Block::initial(number);
        self.cut_off(role);
        self.world.now_ms = self.world.now_ms.max(number * BLOCK_TIME_MS);
    }

    pub(super) fn set_heads(&mut self, numbers: [u64; 2]) {
        for (role, number) in NODES.into_iter().zip(numbers) {
            self.set_head(role, number);
        }
    }

    /// Replaces all blocks of an op-node with those of another branch.
    pub(super) fn fork(&mut self, role: Role) {
        let mut head = Block::initial(0);
        while head.number < self.node(role).head.number {
            head = self.world.blocks.add_child(head, role.server(), true);
        }
        self.node(role).head = head;
    }

    /// Makes the leader's op-node produce a block between any two queries, as after a halt.
    pub(super) fn catch_up_forever(&mut self) {
        self.before("optimism_syncStatus", |world| {
            if world.is_producing(Role::Leader.server()) {
                world.advance(BLOCK_TIME_MS);
            }
        });
    }

    /// Changes the world before each call of `method`.
    pub(super) fn before(&mut self, method: &'static str, change: fn(&mut World)) {
        self.intercept(move |world, call, _| {
            if call.method == method {
                change(world);
            }
            None
        });
    }

    /// Makes a server return `result` for every call of `method`.
    pub(super) fn answer(&mut self, role: Role, method: &'static str, result: Value) {
        self.interfere(role, method, Interference::Reply(Ok(result)));
    }

    /// Makes a server, or its gateway, reject every call of `method`.
    pub(super) fn reject(
        &mut self,
        role: Role,
        method: &'static str,
        status: &'static str,
        message: &'static str,
    ) {
        self.interfere(role, method, Failure::Rejected { status, message }.into());
    }

    fn interfere(&mut self, role: Role, method: &'static str, interference: Interference) {
        self.intercept(move |_, call, _| {
            (call.process == role.process() && call.method == method).then(|| interference.clone())
        });
    }

    pub(super) fn inject(&mut self, injected: InjectedFault) {
        self.intercept(move |_, call, earlier| {
            let earlier = RpcCall::from_calls(earlier);
            let call = RpcCall::new(call, earlier.last());
            (call == injected.call && !earlier.contains(&call)).then_some(Interference::Fail {
                failure: injected.fault,
                takes_effect: injected.takes_effect,
                is_permanent: injected.is_permanent,
            })
        });
    }
}

impl Deref for NetworkState<'_> {
    type Target = State;

    fn deref(&self) -> &State {
        &self.0
    }
}

impl DerefMut for NetworkState<'_> {
    fn deref_mut(&mut self) -> &mut State {
        &mut self.0
    }
}
