//! op-conductor: its health check, its control loop and its RPC methods.
//!
//! The function names in parentheses are those of op-conductor/conductor/service.go.

use serde_json::{Value, json};

use super::raft::Member;
use super::world::{Liveness, Process, TICK_MS, World};
use crate::common::SplitMix;
use crate::common::http_server::{ErrorObject, RpcResult};

/// The mean of the random pause after a failed action.
const RETRY_MS: u64 = 1_000;
/// The methods that op-conductor forwards to op-node. (op-conductor/rpc/api.go)
pub(crate) const NODE_PROXY_METHODS: [&str; 4] = [
    "admin_sequencerActive",
    "optimism_syncStatus",
    "optimism_rollupConfig",
    "optimism_outputAtBlock",
];

/// The result of a health check.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Health {
    Healthy,
    Unhealthy,
    ConnectionDown,
}

/// The way in which an unhealthy leader chooses its successor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TransferKind {
    /// Raft chooses, which is the default.
    LongestLog,
    /// `--raft.round-robin-leader-transfer` is set.
    RoundRobin,
}

/// A release of op-conductor whose behavior is simulated.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ConductorRelease {
    V0_9_4,
    V0_9_9,
}

impl ConductorRelease {
    pub(crate) const ALL: [ConductorRelease; 2] = [Self::V0_9_4, Self::V0_9_9];

    pub(crate) fn version(self) -> &'static str {
        match self {
            ConductorRelease::V0_9_4 => "v0.9.4",
            ConductorRelease::V0_9_9 => "v0.9.9",
        }
    }
}

/// The three facts on which the control loop acts.
#[derive(Debug, Clone, Copy, Default)]
struct LoopState {
    is_leader: bool,
    is_healthy: bool,
    is_active: bool,
}

/// The state of an op-conductor.
#[derive(Debug, Clone)]
pub(crate) struct Conductor {
    pub(crate) liveness: Liveness,
    pub(crate) release: ConductorRelease,
    /// The index of the cluster whose state the server has. An empty server has none.
    pub(crate) cluster: Option<usize>,
    /// The last configuration that the server has received, if it was removed or has missed one.
    pub(super) stale_members: Option<Vec<Member>>,
    /// The time until which a new server receives heartbeats, but does not have the log.
    pub(crate) catches_up_at_ms: u64,
    /// Whether the server rejects all entries as a follower, although it answers heartbeats.
    pub(crate) is_disk_full: bool,
    /// Whether every write waits forever. A leader then keeps sending heartbeats, but neither commits
    /// nor transfers leadership. Only a leader's volume is simulated to hang.
    pub(crate) is_volume_hung: bool,
    /// Whether the server has stepped down during a blocked transfer. Only a restart then clears
    /// Raft's mark "transfer in progress". (hashicorp/raft raft.go leadershipTransfer)
    pub(crate) has_stale_transfer_mark: bool,
    /// Raft messages pass only between servers with the same value.
    pub(crate) partition: usize,
    pub(crate) is_paused: bool,
    /// Whether `conductor_overrideLeader` is in force.
    pub(crate) has_override: bool,
    /// The value of `--rpc.enable-proxy`.
    pub(crate) has_proxy: bool,
    /// Whether a follower also refuses a forwarded call that has failed, as in upstream's commit
    /// 11a0f667.
    pub(crate) hides_errors: bool,
    /// Whether rollup-boost reports that its builder is down.
    pub(crate) is_builder_down: bool,
    /// The result of the latest health check. Before the first one, it is `Healthy`.
    pub(crate) health: Health,
    /// Whether op-conductor has restarted, and not checked its health since.
    pub(crate) awaits_first_check: bool,
    /// The time of the start, from which the health check's interval counts.
    pub(crate) started_at_ms: u64,
    /// Whether op-conductor believes that it has transferred the leadership that it still has.
    believes_transferred: bool,
    /// Whether op-conductor believes that its sequencer is active. It asks only when it resumes.
    believes_active: bool,
    previous: LoopState,
    retry_at_ms: u64,
}

impl Conductor {
    pub(super) fn new() -> Conductor {
        Conductor {
            liveness: Liveness::Down,
            release: ConductorRelease::V0_9_4,
            cluster: None,
            stale_members: None,
            catches_up_at_ms: 0,
            is_disk_full: false,
            is_volume_hung: false,
            has_stale_transfer_mark: false,
            partition: 0,
            is_paused: false,
            has_override: false,
            has_proxy: true,
            hides_errors: false,
            is_builder_down: false,
            health: Health::Healthy,
            awaits_first_check: false,
            started_at_ms: 0,
            believes_transferred: false,
            believes_active: false,
            previous: LoopState::default(),
            retry_at_ms: 0,
        }
    }

    /// Returns the result of `conductor_sequencerHealthy`. The control loop uses only `health`.
    /// (SequencerHealthy)
    pub(crate) fn reports_health(&self) -> bool {
        let is_withheld = self.release == ConductorRelease::V0_9_9 && self.awaits_first_check;
        self.health == Health::Healthy && !is_withheld
    }

    pub(super) fn crash(&mut self) {
        *self = Conductor {
            release: self.release,
            awaits_first_check: true,
            cluster: self.cluster,
            stale_members: self.stale_members.take(),
            catches_up_at_ms: self.catches_up_at_ms,
            is_disk_full: self.is_disk_full,
            is_volume_hung: self.is_volume_hung,
            partition: self.partition,
            has_proxy: self.has_proxy,
            hides_errors: self.hides_errors,
            is_builder_down: self.is_builder_down,
            ..Conductor::new()
        };
    }
}

impl World {
    /// Runs the health check if it is due, and one round of the control loop. (loopAction)
    pub(super) fn run_conductor(&mut self, server: usize) {
        if self.servers[server].conductor.liveness != Liveness::Running {
            return;
        }
        let uptime_ms = self.now_ms - self.servers[server].conductor.started_at_ms;
        if uptime_ms.is_multiple_of(self.health_interval_ms) {
            self.servers[server].conductor.health = self.check_health(server);
            self.servers[server].conductor.awaits_first_check = false;
        }
        let is_raft_leader = self.is_raft_leader(server);
        self.servers[server].conductor.believes_transferred &= is_raft_leader;
        let conductor = &self.servers[server].conductor;
        // The loop follows Raft's leadership, and ignores an override.
        let state = LoopState {
            is_leader: is_raft_leader && !conductor.believes_transferred,
            is_healthy: conductor.health == Health::Healthy,
            is_active: conductor.believes_active,
        };
        let is_waiting = state.is_leader && self.now_ms < conductor.retry_at_ms;
        if conductor.is_paused || is_waiting {
            return;
        }
        let result = self.act(server, state);
        let has_stepped_down = state.is_leader && !self.is_raft_leader(server);
        let conductor = &mut self.servers[server].conductor;
        if has_stepped_down {
            // The loop runs as a follower before leadership can return.
            conductor.previous = LoopState {
                is_leader: false,
                is_active: conductor.believes_active,
                ..state
            };
        } else if result.is_ok() {
            conductor.previous = state;
        } else {
            conductor.retry_at_ms = self.now_ms + RETRY_MS;
        }
    }

    /// Checks a server's health. (op-conductor/health/monitor.go healthCheck)
    pub(crate) fn check_health(&self, server: usize) -> Health {
        let node = &self.servers[server].node;
        if node.liveness != Liveness::Running {
            Health::ConnectionDown
        } else if self.is_starting(server) || self.head_age_ms(server) > self.unsafe_interval_ms {
            Health::Unhealthy
        } else if !node.flags.has_p2p {
            Health::ConnectionDown
        } else if self.peer_count(server) == 0 || self.servers[server].conductor.is_builder_down {
            Health::Unhealthy
        } else {
            Health::Healthy
        }
    }

    /// Starts or stops the sequencer, or gives up leadership. (action)
    fn act(&mut self, server: usize, state: LoopState) -> Result<(), ErrorObject> {
        let conductor = &self.servers[server].conductor;
        let previous = conductor.previous;
        let is_connected = conductor.health != Health::ConnectionDown;
        match (state.is_leader, state.is_healthy, state.is_active) {
            (false, _, false) | (true, true, true) => Ok(()),
            (false, _, true) => self.stop_own_sequencer(server),
            (true, true, false) => self.start_own_sequencer(server),
            (true, false, false) => {
                // After a halt all servers are unhealthy, so a new leader tries to start anyway.
                let may_start = !previous.is_leader && !previous.is_active && is_connected;
                if may_start && self.start_own_sequencer(server).is_ok() {
                    return Ok(());
                }
                Ok(self.give_up_leadership(server)?)
            }
            (true, false, true) => {
                if previous.is_leader && !previous.is_healthy && !previous.is_active && is_connected
                {
                    return Err("waiting for sequencing to become healthy by itself".into());
                }
                // The sequencer stays active if there is no target. (stopAndTransfer)
                if self.lacks_transfer_target(server) {
                    return Ok(());
                }
                let stop_result = self.stop_own_sequencer(server);
                self.give_up_leadership(server)?;
                stop_result
            }
        }
    }

    /// Returns whether a server is the only voter, and knows that it cannot transfer leadership.
    fn lacks_transfer_target(&self, server: usize) -> bool {
        let conductor = &self.servers[server].conductor;
        conductor.release == ConductorRelease::V0_9_9
            && self.transfer_kind == TransferKind::RoundRobin
            && self.clusters[conductor.cluster.unwrap()].voters().len() == 1
    }

    /// Transfers leadership to a voter, whatever its health is. (transferLeader)
    fn give_up_leadership(&mut self, server: usize) -> Result<(), &'static str> {
        if self.lacks_transfer_target(server) {
            return Ok(());
        }
        let cluster = self.servers[server].conductor.cluster.unwrap();
        match self.transfer_kind {
            TransferKind::LongestLog => self.transfer_leadership(server, None)?,
            TransferKind::RoundRobin => {
                // After a timeout, Raft rejects the next attempt as "in progress". That counts as
                // success, and in v0.9.4 so does the lack of another voter. (transferLeaderRoundRobin)
                let next = self.clusters[cluster].voters_from(server).get(1).copied();
                if next.is_none() || self.transfer_leadership(server, next).is_err() {
                    self.servers[server].conductor.believes_transferred = true;
                    return Ok(());
                }
            }
        }
        // Real transfers take milliseconds. An irregular delay of a few ticks lets a client see
        // each leader of a loop, however regularly it samples.
        if let Some(successor) = self.clusters[cluster].leader {
            let tick_count = 1 + SplitMix(self.now_ms).below(3);
            self.servers[successor].conductor.retry_at_ms = self.now_ms + tick_count * TICK_MS;
        }
        Ok(())
    }

    /// Starts the sequencer on Raft's unsafe head. (startSequencer)
    fn start_own_sequencer(&mut self, server: usize) -> Result<(), ErrorObject> {
        let cluster = self.servers[server].conductor.cluster.unwrap();
        let head = self.clusters[cluster].unsafe_head.ok_or("no unsafe head")?;
        let node = &self.servers[server].node;
        if node.awaits_first_block && head.number == node.head.number + 1 {
            self.receive_block(server, head);
            return Err("no prestate, cannot determine if sequencer start is safe".into());
        }
        if !self.can_import(server) || !self.servers[server].node.flags.has_admin_api {
            return Err("failed to reach the sequencer".into());
        }
        let can_post = !self.is_too_large_to_post(head);
        let node = &mut self.servers[server].node;
        // op-conductor posts the block if op-node lacks only this one.
        if head.number == node.head.number + 1
            && can_post
            && self.blocks.contains(head, node.head)
            && self.blocks.last_valid(head) == head
        {
            node.head = head;
        }
        if node.head != head {
            return Err("unsafe head mismatch".into());
        }
        match self.call(
            Process::Node(server),
            "admin_startSequencer",
            &json!([head.hash()]),
        ) {
            Err(error) if error.message != "sequencer already running" => return Err(error),
            _ => self.servers[server].conductor.believes_active = true,
        }
        Ok(())
    }

    /// Stops the sequencer. (stopSequencer)
    fn stop_own_sequencer(&mut self, server: usize) -> Result<(), ErrorObject> {
        match self.call(Process::Node(server), "admin_stopSequencer", &Value::Null) {
            Err(error) if error.message != "sequencer not running" => return Err(error),
            _ => self.servers[server].conductor.believes_active = false,
        }
        Ok(())
    }

    /// Resumes the control loop, which requires a response from op-node. (Resume)
    pub(crate) fn resume(&mut self, server: usize) -> Result<(), &'static str> {
        let is_active = self
            .call(Process::Node(server), "admin_sequencerActive", &Value::Null)
            .map_err(|_| "cannot resume because failed to get sequencer active status")?;
        let conductor = &mut self.servers[server].conductor;
        conductor.believes_active = is_active == true;
        conductor.is_paused = false;
        Ok(())
    }

    /// Returns the result of `conductor_leader`. (Leader)
    pub(crate) fn claims_leadership(&self, server: usize) -> bool {
        self.servers[server].conductor.has_override || self.is_raft_leader(server)
    }

    pub(super) fn waits_for_frozen_node(&self, server: usize, method: &str) -> bool {
        let server = &self.servers[server];
        server.node.liveness == Liveness::Frozen
            && (method == "conductor_resume"
                || server.conductor.has_proxy && NODE_PROXY_METHODS.contains(&method))
    }

    pub(super) fn call_conductor(
        &mut self,
        server: usize,
        method: &str,
        params: &Value,
    ) -> RpcResult {
        let conductor = &mut self.servers[server].conductor;
        match method {
            "conductor_pause" => conductor.is_paused = true,
            "conductor_resume" => self.resume(server)?,
            "conductor_overrideLeader" => conductor.has_override = params[0] == true,
            // A follower reports success. (op-conductor/consensus/raft.go TransferLeader)
            "conductor_transferLeader" => {
                if self.is_raft_leader(server) {
                    self.transfer_leadership(server, None)?;
                }
            }
            "conductor_transferLeaderToServer" => {
                let target = self
                    .servers
                    .iter()
                    .position(|target| params[1] == target.raft_address);
                self.transfer_leadership(
                    server,
                    Some(target.ok_or("leadership transfer timeout")?),
                )?;
            }
            "conductor_addServerAsVoter" | "conductor_addServerAsNonvoter" => {
                self.add_member(server, method, params)?;
            }
            "conductor_removeServer" => self.remove_member(server, params)?,
            _ => return self.query_conductor(server, method, params),
        }
        Ok(Value::Null)
    }

    fn query_conductor(&mut self, server: usize, method: &str, params: &Value) -> RpcResult {
        let conductor = &self.servers[server].conductor;
        Ok(match method {
            "conductor_leader" => json!(self.claims_leadership(server)),
            "conductor_leaderOverridden" => json!(conductor.has_override),
            "conductor_paused" => json!(conductor.is_paused),
            "conductor_active" => json!(!conductor.is_paused),
            "conductor_stopped" => json!(false),
            "health_status" => json!(conductor.release.version()),
            "conductor_sequencerHealthy" => json!(conductor.reports_health()),
            "conductor_leaderWithID" if conductor.has_override => {
                json!({"id": "N/A (Leader overridden)", "addr": "N/A", "suffrage": 0})
            }
            "conductor_leaderWithID" => match self.known_leader(server) {
                Some(leader) => self.member_json(&Member::voter(leader)),
                None => json!({"id": "", "addr": "", "suffrage": 0}),
            },
            "conductor_clusterMembership" => {
                let members = self.known_members(server);
                let servers = members.iter().map(|member| self.member_json(member));
                // Go encodes the empty list as `null`.
                let servers = (!members.is_empty()).then(|| Vec::from_iter(servers));
                json!({"servers": servers, "version": 0})
            }
            "rpc_modules" if conductor.has_proxy => {
                json!({"rpc": "1.0", "conductor": "1.0", "admin": "1.0", "eth": "1.0", "optimism": "1.0"})
            }
            "rpc_modules" => json!({"rpc": "1.0", "conductor": "1.0"}),
            _ if conductor.has_proxy => return self.forward(server, method, params),
            _ => return Err(ErrorObject::unknown_method(method)),
        })
    }

    /// Forwards a call, and only then checks for leadership. (op-conductor/rpc/node_proxy.go)
    fn forward(&mut self, server: usize, method: &str, params: &Value) -> RpcResult {
        let result = if method == "eth_getBlockByNumber" {
            self.execution_block(server, &params[0])
        } else if NODE_PROXY_METHODS.contains(&method) {
            self.call(Process::Node(server), method, params)
        } else {
            return Err(ErrorObject::unknown_method(method));
        };
        let may_refuse = result.is_ok() || self.servers[server].conductor.hides_errors;
        if may_refuse && !self.claims_leadership(server) {
            return Err("refusing to proxy request to non-leader sequencer".into());
        }
        result
    }

    pub(crate) fn member_json(&self, member: &Member) -> Value {
        json!({
            "id": self.member_id(member),
            "addr": self.member_address(member),
            "suffrage": u8::from(!member.is_voter),
        })
    }
}
