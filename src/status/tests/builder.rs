//! Builds the observations of a cluster, starting from a healthy one.

use std::fs;
use std::time::Duration;

use crate::cluster::LoopbackAddress;
use crate::host::{ConductorProcess, Processes, StartupStage, Supervisor, UnitActivity};
use crate::payload::Hash;
use crate::raft::{Server, Suffrage};
use crate::status::cluster_status::{ClusterStatus, State};
use crate::status::next_step::{Action, ChosenStep, Dependency};
use crate::status::observation::{
    Backend, BlockRef, Branches, ChainObservation, ChainProgress, ClientSync, ConductorObservation,
    Derivation, LocalServer, LogComparison, LogObservation, LogRelation, NoResponse, Observations,
    OpNodeObservation, PortState, ProxyState, RpcEndpoint, ServerKey, ServerObservation,
    StateCondition, Vantage,
};
use crate::status::problem::Problem;
use crate::status::{choose_next_step, classify};

/// The number of the chain's latest block.
pub(crate) const HEAD: u64 = 100;
/// The time on every server's clock.
pub(crate) const NOW: i64 = 1_700_000_000;
/// The voters of [`Cluster::healthy`].
pub(crate) const ALL: [&str; 3] = ["a", "b", "c"];

/// Returns the block with this number, on the only branch of the chain.
pub(crate) fn block(number: u64) -> BlockRef {
    let mut hash = [0; 32];
    hash[..8].copy_from_slice(&number.to_be_bytes());
    BlockRef {
        number,
        hash: Hash(hash),
        parent_hash: None,
        timestamp: NOW - 2 * i64::try_from(HEAD.saturating_sub(number)).unwrap(),
    }
}

/// Returns the membership entry of a voter.
pub(crate) fn voter(id: &str) -> Server {
    Server {
        suffrage: Suffrage::Voter,
        id: id.to_owned(),
        address: format!("{id}:50050"),
    }
}

/// Returns the key of the server with this id.
pub(crate) fn key(id: &str) -> ServerKey {
    ServerKey::Id(id.to_owned())
}

/// Returns the keys of the servers with these ids.
pub(crate) fn ids(ids: &[&str]) -> Vec<ServerKey> {
    ids.iter().map(|id| key(id)).collect()
}

pub(crate) fn transfer_from_a_to(target: &str) -> Action {
    Action::TransferLeadership {
        leader: key("a"),
        target: key(target),
        target_address: format!("{target}:50050"),
    }
}

pub(crate) fn check(servers: &[&str], dependency: Dependency) -> Action {
    Action::CheckDependency {
        servers: ids(servers),
        dependency,
    }
}

/// Returns the op-conductor of the server n1, which listens on port 8547 of `rpc_host`.
pub(crate) fn listening_process(rpc_host: &str) -> ConductorProcess {
    process_with_flags(&format!(
        "--raft.server.id=n1 --rpc.port=8547 --rpc.addr={rpc_host}"
    ))
}

/// Returns a listening op-conductor with `flags`, which are separated by spaces.
pub(crate) fn process_with_flags(flags: &str) -> ConductorProcess {
    let proc_root = tempfile::tempdir().unwrap();
    let process_dir = proc_root.path().join("7");
    let cmdline = format!("op-conductor {flags} ");
    fs::create_dir(&process_dir).unwrap();
    fs::write(process_dir.join("comm"), "op-conductor\n").unwrap();
    fs::write(process_dir.join("cmdline"), cmdline.replace(' ', "\0")).unwrap();

    let mut process = Processes::from_proc_root(proc_root.path())
        .running_conductors()
        .remove(0);
    process.stage = StartupStage::Listening;
    process
}

/// The observations of a cluster. Each method changes what is seen of it.
#[derive(Debug, Clone)]
pub(crate) struct Cluster(pub Observations);

impl Cluster {
    /// Returns the voters a, b and c as they are seen by URL. The leader is a.
    pub(crate) fn healthy() -> Cluster {
        Cluster::with_voters(&ALL)
    }

    /// Returns a healthy cluster as it is seen by URL. The first voter is the leader.
    pub(crate) fn with_voters(ids: &[&str]) -> Cluster {
        let members: Vec<_> = ids.iter().map(|id| voter(id)).collect();
        let mut observations = Observations {
            chain: ChainObservation {
                progress: ChainProgress::Advancing,
                block_time: Some(Duration::from_secs(2)),
                head_age_seconds: Some(1),
                branches: Branches::Same,
                ..ChainObservation::default()
            },
            ..Observations::default()
        };
        for member in &members {
            let rpc = RpcEndpoint {
                display: format!("{}:8547", member.id),
                command_url: None,
                is_derived: true,
                netns_pid: None,
                route: None,
            };
            let mut server = ServerObservation::new(&member.id, Some(member.clone()), rpc);
            server.conductor = Ok(ConductorObservation {
                members: members.clone(),
                is_paused: Some(false),
                is_stopped: Some(false),
                is_healthy: Some(true),
                ..ConductorObservation::default()
            });
            server.client_sync = ClientSync::Current;
            server.version = Some("v0.9.4".to_owned());
            observations.servers.push(server);
        }
        Cluster(observations)
            .leader(Some(ids[0]))
            .op_node(ids[0], |op_node| op_node.is_sequencing = Some(true))
    }

    /// Changes one server.
    pub(crate) fn server(
        mut self,
        id: &str,
        change: impl FnOnce(&mut ServerObservation),
    ) -> Cluster {
        change(
            self.0
                .servers
                .iter_mut()
                .find(|server| server.id == id)
                .unwrap(),
        );
        self
    }

    /// Changes the responses of those op-conductors that respond.
    pub(crate) fn conductors(
        mut self,
        ids: &[&str],
        change: impl Fn(&mut ConductorObservation),
    ) -> Cluster {
        for server in &mut self.0.servers {
            if let Ok(response) = &mut server.conductor
                && ids.contains(&server.id.as_str())
            {
                change(response);
            }
        }
        self
    }

    /// Makes an op-node visible, and changes its responses. By default, it follows at [`HEAD`].
    pub(crate) fn op_node(self, id: &str, change: impl FnOnce(&mut OpNodeObservation)) -> Cluster {
        self.server(id, |server| {
            let mut op_node = server
                .op_node
                .status()
                .cloned()
                .unwrap_or(OpNodeObservation {
                    unsafe_head: block(HEAD),
                    l1_head: Some(block(HEAD)),
                    clock: Some(NOW),
                    is_sequencing: Some(false),
                    ..OpNodeObservation::default()
                });
            change(&mut op_node);
            server.op_node = Backend::Responding(op_node);
        })
    }

    /// Changes the process and the files of a local server.
    pub(crate) fn local(self, id: &str, change: impl FnOnce(&mut LocalServer)) -> Cluster {
        self.server(id, |server| change(server.local.as_mut().unwrap()))
    }

    /// Lets these servers advertise 127.0.1.1.
    pub(crate) fn advertising_loopback(self, ids: &[&str]) -> Cluster {
        let address = LoopbackAddress([127, 0, 1, 1].into());
        ids.iter().fold(self, |cluster, id| {
            cluster.server(id, |server| server.loopback_address = Some(address))
        })
    }

    /// Observes the cluster from a server's host, which shows its op-node and its log.
    pub(crate) fn on_host(mut self, id: &str) -> Cluster {
        self.0.vantage = Vantage::MemberHost;
        let local = LocalServer {
            pid: Some(42),
            dir: Some("/raft".into()),
            supervisor: Supervisor::SystemdUnit("op-conductor".to_owned()),
            state: StateCondition::Present,
            ..LocalServer::new(StartupStage::Listening)
        };
        self.server(id, |server| server.local = Some(local))
            .direct_op_node(id)
            .log(id, Some(HEAD), LogRelation::AtHead)
    }

    /// Queries an op-node at its own address, as a members file allows.
    pub(crate) fn direct_op_node(self, id: &str) -> Cluster {
        self.server(id, |server| {
            server.op_node_rpc = Some(RpcEndpoint::default());
        })
        .op_node(id, |op_node| op_node.is_conductor_enabled = Some(true))
    }

    /// Queries every op-node at its own address.
    pub(crate) fn with_members_file(self) -> Cluster {
        let ids: Vec<String> = self
            .0
            .servers
            .iter()
            .map(|server| server.id.clone())
            .collect();
        ids.iter()
            .fold(self, |cluster, id| cluster.direct_op_node(id))
    }

    /// Sets the stage of an op-node's derivation.
    pub(crate) fn derivation(self, id: &str, derivation: Derivation) -> Cluster {
        self.op_node(id, |op_node| op_node.derivation = derivation)
    }

    /// Sets an op-node back by a number of blocks.
    pub(crate) fn behind(self, id: &str, blocks: u64) -> Cluster {
        self.op_node(id, |op_node| op_node.unsafe_head = block(HEAD - blocks))
    }

    /// Puts an op-node on another branch, which advances.
    pub(crate) fn forked(mut self, id: &str) -> Cluster {
        self.0.chain.branches = Branches::Diverged;
        self.op_node(id, |op_node| {
            op_node.is_on_other_branch = true;
            op_node.has_advanced = true;
        })
    }

    /// Sets the last block of a local log, and its relation to the head of the server's op-node.
    pub(crate) fn log(self, id: &str, last_block: Option<u64>, relation: LogRelation) -> Cluster {
        let head = self
            .0
            .server(id)
            .unwrap()
            .op_node
            .status()
            .map_or(block(HEAD), |op_node| op_node.unsafe_head);
        let log = LogObservation {
            last_block: last_block.map(block),
            comparison: last_block.map(|_| LogComparison { head, relation }),
        };
        self.local(id, |local| local.log = Some(log))
    }

    /// Makes every responding server name this leader.
    pub(crate) fn leader(mut self, leader: Option<&str>) -> Cluster {
        for server in &mut self.0.servers {
            if let Ok(response) = &mut server.conductor {
                response.is_leader = leader == Some(server.id.as_str());
                response.leader_id = leader.map(str::to_owned);
            }
        }
        self
    }

    /// Makes servers list themselves as nonvoters, as they do before the first election.
    pub(crate) fn demoted_by_itself(self, ids: &[&str]) -> Cluster {
        ids.iter().fold(self, |cluster, id| {
            cluster.conductors(&[id], |response| {
                let own = response.members.iter_mut().find(|member| member.id == *id);
                own.unwrap().suffrage = Suffrage::Nonvoter;
            })
        })
    }

    /// Makes leadership change several times while the cluster is watched.
    pub(crate) fn rotating(mut self) -> Cluster {
        self.0.leader_changes = 3;
        self
    }

    /// Sets the progress of the chain.
    pub(crate) fn progress(mut self, progress: ChainProgress) -> Cluster {
        self.0.chain.progress = progress;
        self
    }

    /// Stops the sequencer of a, and with it the chain.
    pub(crate) fn halted(self) -> Cluster {
        self.progress(ChainProgress::Stalled)
            .sequencing("a", Some(false))
    }

    /// Sets the result of `admin_sequencerActive`.
    pub(crate) fn sequencing(self, id: &str, is_sequencing: Option<bool>) -> Cluster {
        self.op_node(id, |op_node| op_node.is_sequencing = is_sequencing)
    }

    /// Pauses op-conductors.
    pub(crate) fn paused(self, ids: &[&str]) -> Cluster {
        self.conductors(ids, |response| response.is_paused = Some(true))
    }

    /// Makes op-conductors report that they are unhealthy.
    pub(crate) fn unhealthy(self, ids: &[&str]) -> Cluster {
        self.conductors(ids, |response| response.is_healthy = Some(false))
    }

    /// Sets the version that every op-conductor reports.
    pub(crate) fn version(mut self, version: Option<&str>) -> Cluster {
        for server in &mut self.0.servers {
            server.version = version.map(str::to_owned);
        }
        self
    }

    /// Applies `conductor_overrideLeader`.
    pub(crate) fn overridden(self, id: &str) -> Cluster {
        self.conductors(&[id], |response| {
            response.has_override = true;
            response.is_leader = false;
            response.leader_id = None;
        })
    }

    /// Takes away the response of an op-conductor, and what was seen through its proxy.
    pub(crate) fn silent(self, id: &str, reason: NoResponse, raft_port: PortState) -> Cluster {
        self.server(id, |server| {
            server.conductor = Err(reason);
            server.raft_port = raft_port;
            if server.op_node_rpc.is_none() {
                server.op_node = Backend::NotVisible;
            }
        })
    }

    /// Makes a server's host refuse connections.
    pub(crate) fn down(self, id: &str) -> Cluster {
        self.silent(id, NoResponse::Refused, PortState::Refused)
    }

    /// Makes requests to a server time out.
    pub(crate) fn unreachable(self, id: &str) -> Cluster {
        self.silent(id, NoResponse::Timeout, PortState::Unknown)
    }

    /// Stops the op-conductor of a local server.
    pub(crate) fn stopped(self, id: &str) -> Cluster {
        self.down(id).local(id, |local| {
            local.pid = None;
            local.stage = StartupStage::Stopped;
            local.unit_activity = UnitActivity::Inactive;
            local.state = StateCondition::Valid;
            local.log = None;
        })
    }

    /// Disables the RPC proxy of every op-conductor.
    pub(crate) fn without_proxy(mut self) -> Cluster {
        for server in &mut self.0.servers {
            server.proxy = ProxyState::Disabled;
            if server.op_node_rpc.is_none() {
                server.op_node = Backend::NotVisible;
            }
        }
        self
    }

    /// Returns the classification.
    pub(crate) fn status(&self) -> ClusterStatus {
        classify(&self.0)
    }

    /// Returns the recommended step.
    pub(crate) fn step(&self) -> Option<ChosenStep> {
        choose_next_step(&self.0, &self.status())
    }

    /// Asserts the state, and the ids of all problems in their order.
    #[track_caller]
    pub(crate) fn assert_state(&self, state: State, problem_ids: &[&str]) -> &Cluster {
        let status = self.status();
        let found: Vec<_> = status.problems.iter().map(Problem::id).collect();
        assert_eq!((status.state, found.as_slice()), (state, problem_ids));
        self
    }

    /// Asserts the fault tolerance.
    #[track_caller]
    pub(crate) fn assert_tolerance(&self, fault_tolerance: Option<usize>) -> &Cluster {
        assert_eq!(self.status().fault_tolerance(), fault_tolerance);
        self
    }

    /// Asserts that the step is `action`, without a condition.
    #[track_caller]
    pub(crate) fn assert_step(&self, action: Action) {
        assert_eq!(
            self.step(),
            Some(ChosenStep {
                action,
                needs_confirmation: false
            })
        );
    }

    /// Asserts that the step is `action`, after confirming that no other sequencer is active.
    #[track_caller]
    pub(crate) fn assert_confirmed_step(&self, action: Action) {
        assert_eq!(
            self.step(),
            Some(ChosenStep {
                action,
                needs_confirmation: true
            })
        );
    }
}
