//! The simulated chain of the mock network, and the RPC methods of op-node and op-conductor that
//! act on it.
//!
//! The chain advances after a number of calls instead of a fixed time, so that a loaded host sees
//! as many responses between two blocks as an idle one.

use std::collections::BTreeMap;
use std::mem;
use std::time::Duration;

use serde_json::{Value, json};
/// The interval at which the simulation advances.
pub(super) const TICK: Duration = Duration::from_millis(30);
/// The number of calls after which the next block is due.
const CALLS_PER_BLOCK: usize = 8;
/// The next block is also due after more than this many ticks without a call.
const MAX_IDLE_TICKS: usize = 10;
/// The methods that op-conductor proxies, after which it checks that it is the leader
/// (op-conductor/rpc/api.go).
const PROXIED_METHODS: [&str; 4] = [
    "admin_sequencerActive",
    "optimism_syncStatus",
    "optimism_rollupConfig",
    "eth_getBlockByNumber",
];

/// A server of the mock network. The discriminants are used as array indexes.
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

    fn is_cluster_member(self) -> bool {
        matches!(self, Role::Conductor | Role::Follower)
    }
}

/// The way in which a call fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Fault {
    /// The server returns a JSON-RPC error.
    Refused,
    /// A proxy returns 502 Bad Gateway.
    Gateway,
    /// A gateway returns a JSON-RPC error of its own, with this HTTP status.
    GatewayError(&'static str),
    /// The connection is closed without a response.
    Disconnect,
    /// The connection stays open without a response.
    Hang,
    /// The process exits, and its port refuses connections.
    Crash,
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
    pub(super) fn starts_or_stops_sequencer(&self) -> bool {
        self.method.starts_with("admin_st")
    }
}

/// A fault that hits the first occurrence of a call.
#[derive(Debug, Clone)]
pub(super) struct InjectedFault {
    pub call: RpcCall,
    pub fault: Fault,
    /// Whether the server executes the call although the client sees a failure.
    pub takes_effect: bool,
    /// Whether all later calls to the server fail in the same way.
    pub is_permanent: bool,
}

/// The state of all mock servers.
#[derive(Debug, Default)]
pub(super) struct NetworkState {
    /// The unsafe head of the single op-node and of the leader's op-node.
    pub heads: [u64; 2],
    /// Whether the sequencer of the single op-node and that of the leader's op-node are started.
    pub active: [bool; 2],
    /// Whether [`Role::Conductor`] and [`Role::Follower`] are paused.
    pub paused: [bool; 2],
    /// Whether [`Role::Conductor`] and [`Role::Follower`] report a healthy sequencer.
    pub healthy: [bool; 2],
    /// Whether [`Role::OldConductor`] is paused, if it exists. Unless paused, it starts its
    /// sequencer.
    pub old_conductor_paused: Option<bool>,
    /// Whether the cluster of [`Role::Conductor`] reports the same members as that of
    /// [`Role::OldConductor`].
    pub has_same_members: bool,
    /// Whether Raft has an unsafe head. If so, a leader that is not paused starts its sequencer.
    pub has_unsafe_head: bool,
    /// Whether [`Role::Follower`] is the leader, so that [`Role::Leader`] cannot publish blocks.
    pub is_follower_leader: bool,
    /// Whether the next `conductor_leader` call still finds an election in progress.
    is_electing: bool,

    /// All calls that were received, in order.
    pub calls: Vec<RpcCall>,
    /// Whether both op-nodes ever sequenced at the same time.
    pub had_two_sequencers: bool,
    /// Each op-node that a call has started, with the number of its unsafe head at that time.
    pub starts: Vec<(Role, u64)>,
    /// Whether a call was rejected by the rate limit.
    pub was_rate_limited: bool,

    pub injected_fault: Option<InjectedFault>,
    /// A server on which every call fails, and the way in which the calls fail.
    pub unresponsive: Option<(Role, Fault)>,
    /// Whether a server outside of the handover produces blocks.
    pub has_third_sequencer: bool,
    /// An op-node that produces no blocks. Stopping it hangs, because it waits for a block.
    pub stuck_node: Option<Role>,
    /// Whether the leader's op-node receives no blocks.
    pub is_leader_behind: bool,
    /// An op-node whose blocks the other op-node rejects.
    pub unsigned_node: Option<Role>,
    /// Whether the blocks of the single op-node are those of another branch.
    pub is_single_forked: bool,
    /// Whether the leader's op-node produces a block between any two queries, as after a halt.
    pub is_catching_up: bool,
    /// Whether an earlier stop takes effect just before the next one arrives.
    pub is_stop_pending: bool,
    /// Whether the single op-node starts by itself while the handover waits for health.
    pub starts_single_during_health_check: bool,
    /// Whether the next stop first completes a block.
    pub completes_block_on_stop: bool,
    /// The error that the op-conductors return for calls to their execution clients.
    pub client_error: Option<&'static str>,
    /// The number from which the op-conductors derive their genesis hash. The op-nodes use 0.
    pub conductor_genesis: u64,
    /// Whether the leader's op-node cannot reach its op-conductor.
    pub is_conductor_unreachable: bool,
    /// Whether the single op-node runs without `--sequencer.enabled`.
    pub is_single_disabled: bool,
    /// The number of calls that each server's gateway still allows, if there is a rate limit.
    pub rate_limit_tokens: Option<[usize; 4]>,
    /// Whether the leader's node publishes blocks that its op-conductor refuses, like kona-node.
    pub ignores_conductor: bool,
    /// Whether the nodes start on any hash.
    pub ignores_start_hash: bool,
    /// If [`Role::Conductor`] manages a third op-node, whether that one's sequencer is active.
    pub third_node_active: Option<bool>,
    /// The number of blocks by which the op-node of [`Role::Conductor`] is ahead of [`Role::Leader`].
    pub third_node_lead: u64,
    /// Whether the leader's op-node is one block behind for as long as the single one sequences.
    pub is_gossip_slow: bool,
    /// The block time in the op-nodes' rollup configuration.
    pub block_seconds: u64,
    /// The HTTP status and the error message for each method that a server always rejects.
    pub rejections: BTreeMap<(Role, String), (&'static str, &'static str)>,

    calls_since_block: usize,
    idle_ticks: usize,
    /// Whether the port of a crashed server currently refuses connections.
    pub is_port_closed: bool,
    pub is_shut_down: bool,
}

impl NetworkState {
    /// Returns the state in which the single op-node sequences and both op-conductors are paused.
    pub(super) fn new() -> NetworkState {
        NetworkState {
            heads: [7, 7],
            block_seconds: 1,
            active: [true, false],
            paused: [true; 2],
            healthy: [true; 2],
            ..NetworkState::default()
        }
    }

    /// Changes to the state after a successful migration, in which the cluster sequences.
    pub(super) fn make_cluster_active(&mut self) {
        self.active = [false, true];
        self.paused = [false; 2];
        self.has_unsafe_head = true;
    }

    /// Makes a server, or its gateway, reject every call of `method`.
    pub(super) fn reject(
        &mut self,
        role: Role,
        method: &str,
        status: &'static str,
        message: &'static str,
    ) {
        self.rejections
            .insert((role, method.to_owned()), (status, message));
    }

    pub(super) fn has_crashed(&self, role: Role) -> bool {
        self.unresponsive == Some((role, Fault::Crash))
    }

    /// Returns whether an op-node is active and can publish blocks. op-node publishes only blocks
    /// that its op-conductor accepts, and only the leader accepts any.
    pub(super) fn is_sequencing(&self, role: Role) -> bool {
        self.active[role as usize]
            && !(role == Role::Leader && self.is_follower_leader && !self.ignores_conductor)
    }

    /// Returns whether an op-conductor of the cluster of the op-node `role` is paused.
    pub(super) fn is_paused_for(&self, role: Role) -> bool {
        if role == Role::Leader {
            self.paused.contains(&true)
        } else {
            self.old_conductor_paused == Some(true)
        }
    }

    fn is_producing(&self, role: Role) -> bool {
        self.is_sequencing(role) && self.stuck_node != Some(role)
    }

    fn is_raft_leader(&self, role: Role) -> bool {
        (role == Role::Conductor) != self.is_follower_leader
    }

    fn detect_two_sequencers(&mut self) {
        self.had_two_sequencers |=
            self.is_sequencing(Role::Single) && self.is_sequencing(Role::Leader);
    }

    /// Advances the simulation by one [`TICK`].
    pub(super) fn tick(&mut self) {
        // An op-conductor that is not paused starts its sequencer.
        let can_leader_start =
            self.stuck_node != Some(Role::Leader) && !self.has_crashed(Role::Leader);
        self.active[Role::Leader as usize] |=
            self.has_unsafe_head && !self.paused[0] && can_leader_start;
        self.active[Role::Single as usize] |= self.old_conductor_paused == Some(false);
        self.detect_two_sequencers();
        self.has_unsafe_head |= self.is_producing(Role::Leader);

        // The rate limit allows about ten calls per second.
        self.idle_ticks += 1;
        if self.idle_ticks.is_multiple_of(3) {
            for tokens in self.rate_limit_tokens.iter_mut().flatten() {
                *tokens = (*tokens + 1).min(10);
            }
        }

        let is_block_due =
            self.calls_since_block >= CALLS_PER_BLOCK || self.idle_ticks > MAX_IDLE_TICKS;
        let has_producer = self.is_producing(Role::Single)
            || self.is_producing(Role::Leader)
            || self.has_third_sequencer;
        if is_block_due && has_producer {
            self.produce_block();
        }
    }

    /// Produces the next block, which reaches both op-nodes at once unless a fault prevents that.
    fn produce_block(&mut self) {
        self.calls_since_block = 0;
        let previous_heads = self.heads;
        self.heads = [previous_heads[0].max(previous_heads[1]) + 1; 2];

        if self.is_leader_behind {
            self.heads[Role::Leader as usize] = previous_heads[Role::Leader as usize];
        }
        if let Some(producer) = self.unsigned_node
            && self.is_producing(producer)
        {
            self.heads = previous_heads;
            self.heads[producer as usize] += 1;
        }
    }

    /// Records a call, and returns the injected fault if this call triggers it.
    pub(super) fn record_call(
        &mut self,
        role: Role,
        method: &str,
        params: &Value,
    ) -> Option<InjectedFault> {
        // `handover` probes an op-node by starting it with the zero hash, which always fails.
        let is_probe = method == "admin_startSequencer" && params[0] == block_hash(0);
        let method = if is_probe {
            "a start without effect"
        } else {
            method
        };
        let phase = self
            .calls
            .iter()
            .filter(|call| call.starts_or_stops_sequencer())
            .count();
        let call = RpcCall {
            phase,
            role,
            method: method.to_owned(),
        };

        let is_first = !self.calls.contains(&call);
        let triggered = self
            .injected_fault
            .clone()
            .filter(|injected| is_first && injected.call == call);
        self.calls.push(call);
        self.calls_since_block += 1;
        self.idle_ticks = 0;
        triggered
    }

    /// Executes a call on the server `role`, and returns its result or its error message.
    pub(super) fn execute(
        &mut self,
        role: Role,
        method: &str,
        params: &Value,
    ) -> Result<Value, String> {
        if role == Role::OldConductor {
            return self.execute_on_old_conductor(method, params);
        }
        if method == "rpc_modules" {
            let module = if role.is_cluster_member() {
                "eth"
            } else {
                "admin"
            };
            return Ok(json!({"rpc": "1.0", module: "1.0"}));
        }

        if !role.is_cluster_member() {
            self.execute_on_op_node(role, method, params)
        } else if PROXIED_METHODS.contains(&method) {
            self.execute_proxied(role, method, params)
        } else {
            self.execute_on_conductor(role, method)
        }
    }

    /// Executes a call on the op-conductor of the one-server cluster, which proxies all other
    /// methods.
    fn execute_on_old_conductor(&mut self, method: &str, params: &Value) -> Result<Value, String> {
        Ok(match method {
            "conductor_leader" | "conductor_sequencerHealthy" => json!(true),
            "conductor_leaderWithID" => voter("x"),
            "conductor_clusterMembership" => json!({"servers": [voter("x")], "version": 1}),
            "conductor_paused" => json!(self.old_conductor_paused),
            "conductor_pause" | "conductor_resume" => {
                self.old_conductor_paused = Some(method == "conductor_pause");
                Value::Null
            }
            _ => return self.execute(Role::Single, method, params),
        })
    }

    /// Executes one of the [`PROXIED_METHODS`] on an op-conductor of the cluster.
    fn execute_proxied(
        &mut self,
        role: Role,
        method: &str,
        params: &Value,
    ) -> Result<Value, String> {
        let is_for_client = method.starts_with("eth_");
        if is_for_client && let Some(error) = self.client_error {
            return Err(error.to_owned());
        }
        if !self.is_raft_leader(role) {
            return Err("refusing to proxy request to non-leader sequencer".to_owned());
        }

        if method == "optimism_rollupConfig" {
            Ok(rollup_config(self.conductor_genesis, self.block_seconds))
        } else if is_for_client {
            Ok(json!({"number": "0x7"}))
        } else if method == "admin_sequencerActive"
            && let Some(is_active) = self.third_node_active
        {
            Ok(json!(is_active))
        } else if method == "optimism_syncStatus" {
            let number = self.heads[Role::Leader as usize] + self.third_node_lead;
            Ok(json!({"unsafe_l2": {"number": number, "hash": block_hash(number), "timestamp": 0}}))
        } else if role == Role::Conductor {
            self.execute_on_op_node(Role::Leader, method, params)
        } else {
            // The follower's op-node is not simulated.
            Err(unknown_method(method))
        }
    }

    fn execute_on_conductor(&mut self, role: Role, method: &str) -> Result<Value, String> {
        let member = role as usize - Role::Conductor as usize;
        let is_leader = self.is_raft_leader(role);
        Ok(match method {
            "conductor_leader" => json!(is_leader && !mem::take(&mut self.is_electing)),
            "conductor_leaderWithID" => voter(if self.is_follower_leader { "c" } else { "b" }),
            "conductor_transferLeader" => {
                self.is_follower_leader |= is_leader;
                self.is_electing = is_leader;
                Value::Null
            }
            "conductor_clusterMembership" if self.has_same_members => {
                json!({"servers": [voter("x")], "version": 1})
            }
            "conductor_clusterMembership" => {
                json!({"servers": [voter("a"), voter("b"), voter("c")], "version": 1})
            }
            "conductor_sequencerHealthy" => {
                self.active[Role::Single as usize] |= self.starts_single_during_health_check;
                json!(self.healthy[member])
            }
            "conductor_paused" => json!(self.paused[member]),
            "conductor_pause" | "conductor_resume" => {
                self.paused[member] = method == "conductor_pause";
                Value::Null
            }
            _ => return Err(unknown_method(method)),
        })
    }

    fn execute_on_op_node(
        &mut self,
        role: Role,
        method: &str,
        params: &Value,
    ) -> Result<Value, String> {
        let node = role as usize;
        let is_behind =
            self.is_gossip_slow && role == Role::Leader && self.is_sequencing(Role::Single);
        let head = self.heads[node] - u64::from(is_behind);
        Ok(match method {
            "admin_sequencerActive" => json!(self.active[node]),
            "admin_conductorEnabled" => {
                json!(role == Role::Leader || self.old_conductor_paused.is_some())
            }
            "optimism_rollupConfig" => rollup_config(0, self.block_seconds),
            "opp2p_self" => {
                let addresses = ["/ip4/127.0.0.1/tcp/1/p2p/a", "/ip4/127.0.0.2/tcp/1/p2p/a"];
                json!({"peerID": format!("{role:?}"), "addresses": addresses})
            }
            "optimism_syncStatus" => {
                if self.is_catching_up && self.is_producing(Role::Leader) {
                    self.produce_block();
                }
                json!({"unsafe_l2": {"number": head, "hash": self.hash_on(role, head), "timestamp": 0}})
            }
            "optimism_outputAtBlock" => {
                let number = u64::from_str_radix(&params[0].as_str().unwrap()[2..], 16).unwrap();
                if number > head {
                    return Err("not found".to_owned());
                }
                json!({"blockRef": {"number": number, "hash": self.hash_on(role, number)}})
            }
            "admin_stopSequencer" if mem::take(&mut self.is_stop_pending) || !self.active[node] => {
                self.active[node] = false;
                return Err("sequencer not running".to_owned());
            }
            "admin_stopSequencer" => {
                let mut head = head;
                if mem::take(&mut self.completes_block_on_stop) {
                    self.produce_block();
                    head = self.heads[node];
                }
                self.active[node] = false;
                json!(self.hash_on(role, head))
            }
            "admin_startSequencer" => {
                self.start_sequencer(role, &params[0])?;
                Value::Null
            }
            _ => return Err(unknown_method(method)),
        })
    }

    /// Starts the sequencer of an op-node on the block with `hash`, or returns op-node's error
    /// message.
    fn start_sequencer(&mut self, role: Role, hash: &Value) -> Result<(), &'static str> {
        let node = role as usize;
        if role == Role::Single && self.is_single_disabled {
            return Err("sequencer is not enabled");
        }
        if role == Role::Leader && self.is_follower_leader {
            return Err("sequencer is not the leader, aborting");
        }
        if role == Role::Leader && self.is_conductor_unreachable {
            return Err("sequencer leader check failed: connection refused");
        }
        if self.active[node] {
            return Err("sequencer already running");
        }
        if !self.ignores_start_hash && *hash != self.hash_on(role, self.heads[node]) {
            return Err("block hash does not match");
        }

        self.active[node] = true;
        self.starts.push((role, self.heads[node]));
        self.detect_two_sequencers();
        Ok(())
    }

    fn hash_on(&self, role: Role, number: u64) -> String {
        let is_forked = role == Role::Single && self.is_single_forked;
        block_hash(number | u64::from(is_forked) << 63)
    }
}

fn voter(id: &str) -> Value {
    json!({"id": id, "addr": format!("{id}:1"), "suffrage": 0})
}

fn rollup_config(genesis: u64, block_seconds: u64) -> Value {
    json!({"genesis": {"l2": {"hash": block_hash(genesis), "number": 0}}, "block_time": block_seconds})
}

pub(super) fn block_hash(number: u64) -> String {
    format!("0x{number:064x}")
}

fn unknown_method(method: &str) -> String {
    format!("the method {method} does not exist")
}
