//! Three op-conductors on loopback, whose responses do not depend on the time.

use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use serde_json::{Value, json};

use crate::http_server::{ErrorObject, Response, RpcResult, serve};
use crate::raft::Server;
use crate::rpc::RpcAddress;
use crate::status::observation::Route;
use crate::status::observe::{Connection, NamedCluster, RpcTarget, StatusTimeouts};
use crate::status::tests::builder::{ALL, Cluster, HEAD, NOW, block, voter};

/// A timeout that a busy machine does not reach.
pub(crate) const LONG_TIMEOUT: Duration = Duration::from_secs(600);

/// The facts that the op-conductors report. Servers are named by their positions in [`ALL`].
#[derive(Default)]
pub(crate) struct MockState {
    pub members: Vec<Server>,
    pub leader: usize,
    pub is_sequencer_stopped: bool,
    /// The head that the next query returns.
    pub head: u64,
    pub blocks_per_query: u64,
    pub is_paused: [bool; 3],
    pub is_unavailable: [bool; 3],
    pub missing_method: Option<&'static str>,
    /// How many more responses of the leader deny its leadership.
    pub leaderless_responses: usize,
    /// Whether the execution client is down, which also fails the health check.
    pub is_client_down: [bool; 3],
    /// The number of proxied calls that each server has refused. A real follower logs each one.
    pub refused_calls: [usize; 3],
}

impl MockState {
    fn call(&mut self, server: usize, method: &str, params: &Value) -> RpcResult {
        if self.missing_method == Some(method) {
            return Err(ErrorObject::unknown_method(method));
        }
        match method {
            "conductor_leader" if server == self.leader && self.leaderless_responses > 0 => {
                self.leaderless_responses -= 1;
                Ok(json!(false))
            }
            "conductor_leader" => Ok(json!(server == self.leader)),
            "conductor_leaderWithID" => Ok(encode_member(&self.members[self.leader])),
            "conductor_clusterMembership" => Ok(self.members.iter().map(encode_member).collect()),
            "conductor_sequencerHealthy" => Ok(json!(!self.is_client_down[server])),
            "conductor_stopped" | "conductor_leaderOverridden" => Ok(json!(false)),
            "health_status" => Ok(json!("v0.9.9")),
            "conductor_paused" => Ok(json!(self.is_paused[server])),
            "conductor_resume" => {
                self.is_paused[server] = false;
                Ok(Value::Null)
            }
            "conductor_removeServer" if params[1] == 0 || params[1] == 7 => Ok(Value::Null),
            "conductor_removeServer" => Err("configuration changed since 9 (latest is 7)".into()),
            "conductor_addServerAsNonvoter" => Err("dial tcp: connection refused".into()),
            "conductor_transferLeaderToServer" => Ok(Value::Null),
            "eth_getBlockByNumber" if self.is_client_down[server] => {
                Err("connection refused".into())
            }
            "eth_getBlockByNumber" if params[0] != "latest" => {
                Err("pruned history unavailable".into())
            }
            "optimism_outputAtBlock" if params[0] == "0x10000000000" => {
                self.refused_calls[server] += 1;
                Err("failed to get L2 block ref with sync status: not found".into())
            }
            _ if server != self.leader => {
                self.refused_calls[server] += 1;
                Err("refusing to proxy request to non-leader sequencer".into())
            }
            "optimism_syncStatus" => {
                let head = block(self.head);
                self.head += self.blocks_per_query;
                Ok(json!({"unsafe_l2": head}))
            }
            "optimism_rollupConfig" => Ok(json!({"block_time": 1})),
            "admin_sequencerActive" => Ok(json!(!self.is_sequencer_stopped)),
            _ => Ok(json!({})),
        }
    }
}

fn encode_member(member: &Server) -> Value {
    json!({"id": member.id, "addr": member.address, "suffrage": 0})
}

/// The voters a, b and c. Their RPC addresses are also their Raft addresses.
pub(crate) struct MockCluster {
    state: Arc<Mutex<MockState>>,
    pub addresses: [RpcAddress; 3],
}

impl MockCluster {
    /// Starts a healthy cluster, which a leads at block [`HEAD`].
    pub(crate) fn start() -> MockCluster {
        let state = Arc::new(Mutex::new(MockState {
            head: HEAD,
            ..MockState::default()
        }));
        let addresses = [0, 1, 2].map(|server| {
            let shared = Arc::clone(&state);
            let address = serve(move |request| {
                let mut state = shared.lock().unwrap();
                if state.is_unavailable[server] {
                    return Response::new("503 Service Unavailable", "");
                }
                Response::json_rpc(request, |method, params| state.call(server, method, params))
                    .with_date(NOW)
            });
            state.lock().unwrap().members.push(Server {
                address: address.to_string(),
                ..voter(ALL[server])
            });
            RpcAddress::new("127.0.0.1", address.port())
        });
        MockCluster { state, addresses }
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, MockState> {
        self.state.lock().unwrap()
    }

    /// Returns a connection by URL alone, which queries no other op-conductor of this host.
    pub(crate) fn connect(&self) -> Connection {
        let targets = self.addresses.clone().map(RpcTarget::from_address);
        let timeouts = StatusTimeouts {
            failover: Duration::from_millis(300),
            ..StatusTimeouts::from_request_timeout(LONG_TIMEOUT)
        };
        Connection::new(NamedCluster::from_targets(targets.to_vec()), timeouts)
    }

    /// Returns the observations of a healthy cluster, with the addresses of these servers.
    pub(crate) fn observations(&self) -> Cluster {
        let members = self.state().members.clone();
        let mut cluster = Cluster::healthy().with_members_file();
        for (index, server) in cluster.0.servers.iter_mut().enumerate() {
            server.member = Some(members[index].clone());
            server.rpc.route = Some(Route {
                address: self.addresses[index].clone(),
                ips: vec![Ipv4Addr::LOCALHOST.into()],
            });
        }
        cluster.conductors(&ALL, |response| response.members.clone_from(&members))
    }
}

/// Repeats `attempt` until it succeeds. On a busy host, an observation can leave out a slow server.
#[track_caller]
pub(crate) fn repeat_until(mut attempt: impl FnMut() -> bool) {
    assert!((0..10).any(|_| attempt()), "no attempt has succeeded");
}
