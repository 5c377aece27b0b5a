//! A simulated cluster, which serves the RPC of op-conductor, op-node and the execution client on
//! loopback.
//!
//! [`World`] has the truth and upstream's rules, and this file connects it to sockets and to the
//! clock. No thread drives the world. It catches up with the clock whenever it is accessed.
//! tests/oracle/cluster_status/conformance/mod.rs compares it with the real programs.

mod chain;
mod conductor;
mod engine;
mod envelope;
mod gateway;
mod log;
mod membership;
mod node;
mod raft;
mod state_dirs;
mod world;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, TcpStream};
use std::ops::{Deref, DerefMut};
use std::path::PathBuf;
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

pub(crate) use chain::Block;
pub(crate) use conductor::{ConductorRelease, Health, NODE_PROXY_METHODS, TransferKind};
use gateway::Hook;
pub(crate) use gateway::{Call, Failure, Gateway, Interference};
use jiff::Timestamp;
pub(crate) use node::{FollowSource, Node, NodeFlags};
pub(crate) use raft::Member;
use serde_json::Value;
use state_dirs::StateDirs;
pub(crate) use world::{Liveness, Process, Server, TICK_MS, World};

use super::http_server::{
    ErrorObject, HttpServer, Request, Response, RpcResult, exchange_with_limit, has_client_left,
    json_rpc_body,
};

/// The longest request that the programs read. (go-ethereum rpc/http.go defaultBodyLimit)
pub(crate) const MAX_REQUEST_LEN: usize = 5 << 20;

/// The addresses of the servers. In both layouts, the RPC addresses that `status` derives from the
/// Raft addresses belong to this cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    /// All servers are on 127.0.0.1, and each Raft address is the RPC address of op-conductor.
    Localhost,
    /// Each server has its own loopback address, and all use the same ports. This needs Linux.
    SeparateHosts,
}

/// A world whose processes serve RPC until this value is dropped.
pub(crate) struct SimulatedCluster {
    state: Arc<Mutex<State>>,
    addresses: BTreeMap<Process, SocketAddr>,
    proxies: Vec<(HttpServer, Route)>,
}

/// The processes to which a port passes its requests.
#[derive(Debug, Clone)]
enum Route {
    /// The port belongs to this process.
    Direct(Process),
    /// A proxy passes requests to these processes in turn.
    InTurn(Vec<Process>),
    /// A gateway passes requests for the path `/seq-N` to the op-conductor of the server `N`.
    ByPath,
}

impl Route {
    /// Returns the processes that a request for `path` can reach.
    fn backends(&self, path: &str) -> Vec<Process> {
        match self {
            Route::Direct(process) => vec![*process],
            Route::InTurn(backends) => backends.clone(),
            Route::ByPath => {
                let number = path.trim_matches('/').strip_prefix("seq-");
                let server = number.and_then(|number| number.parse().ok());
                Vec::from_iter(server.map(Process::Conductor))
            }
        }
    }
}

/// A function that runs after each tick in which the world follows the clock.
type TickHook = Box<dyn FnMut(&mut World) + Send>;

/// The world, and all that lies between it and its clients.
pub(crate) struct State {
    pub(crate) world: World,
    /// All calls that were received, in order.
    pub(crate) calls: Vec<Call>,
    /// The difference between the clocks of all servers and that of this host.
    pub(crate) clock_offset_seconds: i64,
    /// The longest time for which this host has delayed a request, without the simulated delays.
    pub(crate) max_host_delay: Duration,
    pub(crate) after_tick: Option<TickHook>,
    gateways: BTreeMap<Process, Gateway>,
    hooks: Vec<Hook>,
    ports: Vec<(Process, HttpServer)>,
    /// The state directories, once a test has asked for one.
    state_dirs: Option<StateDirs>,
    /// The time up to which the world has advanced. If `None`, time stands until the next request.
    advanced_to: Option<Instant>,
}

/// Exclusive access to the [`State`]. On its release, the ports of crashed processes are closed,
/// and the state directories are brought up to date.
pub(crate) struct StateGuard<'a>(MutexGuard<'a, State>);

impl SimulatedCluster {
    /// Gives the servers of `world` their addresses. Time begins to pass with the first request.
    pub(crate) fn start(world: World, layout: Layout) -> SimulatedCluster {
        static NEXT_SUBNET: AtomicU8 = AtomicU8::new(0);

        let subnet = NEXT_SUBNET.fetch_add(1, Ordering::Relaxed);
        let servers = world.indexes();
        let mut cluster = SimulatedCluster {
            state: Arc::new(Mutex::new(State {
                world,
                calls: Vec::new(),
                clock_offset_seconds: 0,
                max_host_delay: Duration::ZERO,
                after_tick: None,
                gateways: BTreeMap::new(),
                hooks: Vec::new(),
                ports: Vec::new(),
                state_dirs: None,
                advanced_to: None,
            })),
            addresses: BTreeMap::new(),
            proxies: Vec::new(),
        };

        // On separate hosts, the system chooses the ports of the first server for all of them.
        let mut ports = [0; 4];
        for server in servers {
            let host = match layout {
                Layout::Localhost => Ipv4Addr::LOCALHOST,
                Layout::SeparateHosts => {
                    Ipv4Addr::new(127, 75, subnet, u8::try_from(server + 1).unwrap())
                }
            };
            let node = cluster.open_rpc_port(Process::Node(server), (host, ports[0]).into());
            let conductor =
                cluster.open_rpc_port(Process::Conductor(server), (host, ports[1]).into());
            let client = cluster.open_rpc_port(Process::Client(server), (host, ports[3]).into());
            let mut state = cluster.state();
            let mut raft = conductor;
            if layout == Layout::SeparateHosts {
                let port = HttpServer::start((host, ports[2]).into(), |_| Ok(()));
                raft = port.address();
                state.ports.push((Process::Conductor(server), port));
                ports = [node.port(), conductor.port(), raft.port(), client.port()];
            }
            state.world.servers[server].host = host.to_string();
            state.world.servers[server].raft_address = raft.to_string();
            let old_host = Ipv4Addr::new(127, 75, subnet, u8::try_from(server + 101).unwrap());
            state.world.servers[server].old_raft_address = format!("{old_host}:{}", raft.port());
        }
        cluster
    }

    fn open_rpc_port(&mut self, process: Process, address: SocketAddr) -> SocketAddr {
        let port = self.listen(address, Route::Direct(process));
        let address = port.address();
        self.addresses.insert(process, address);
        self.state().ports.push((process, port));
        address
    }

    /// Starts a proxy on 127.0.0.1 that passes requests to `backends` in turn, and returns its URL.
    /// With one backend, it is a forwarded port. With several, it is a load balancer.
    pub(crate) fn start_proxy(&mut self, backends: Vec<Process>) -> String {
        self.open_proxy(Route::InTurn(backends))
    }

    /// Starts one gateway for all op-conductors, and returns URLs that differ only in their paths.
    pub(crate) fn start_path_gateway(&mut self) -> Vec<String> {
        let url = self.open_proxy(Route::ByPath);
        let servers = self.state().world.indexes();
        servers
            .map(|server| format!("{url}/seq-{server}"))
            .collect()
    }

    fn open_proxy(&mut self, route: Route) -> String {
        let proxy = self.listen((Ipv4Addr::LOCALHOST, 0).into(), route.clone());
        let url = format!("http://{}", proxy.address());
        self.proxies.push((proxy, route));
        url
    }

    fn listen(&self, address: SocketAddr, route: Route) -> HttpServer {
        let state = Arc::downgrade(&self.state);
        let request_count = AtomicUsize::new(0);
        HttpServer::start(address, move |stream| {
            let accepted_at = Instant::now();
            exchange_with_limit(stream, MAX_REQUEST_LEN, |request| {
                let Some(state) = state.upgrade() else {
                    return Response::Disconnect;
                };
                let turn = request_count.fetch_add(1, Ordering::Relaxed);
                pass_request(&state, &route, turn, request, stream, accepted_at)
            })
        })
    }

    /// Locks the state. The servers do not respond while the guard is held.
    pub(crate) fn state(&self) -> StateGuard<'_> {
        StateGuard::new(&self.state)
    }

    pub(crate) fn url(&self, process: Process) -> String {
        format!("http://{}", self.addresses[&process])
    }

    /// Returns the number of connections to all ports of a server, including its Raft port.
    pub(crate) fn connection_count(&self, server: usize) -> usize {
        let state = self.state();
        let ports = state.ports.iter();
        ports
            .filter(|(process, _)| process.server() == server)
            .map(|(_, port)| port.connection_count())
            .sum()
    }

    /// Returns the state directory of a server, in a world that [keeps logs](World::keep_logs).
    /// The first call creates the directories of all servers.
    pub(crate) fn state_dir(&self, server: usize) -> PathBuf {
        let mut state = self.state();
        state.set_server_clocks();
        let id = state.world.servers[server].id.clone();
        state
            .state_dirs
            .get_or_insert_with(StateDirs::new)
            .path(&id)
    }

    /// Returns the processes that a request to `url` can reach. The scheme may be omitted.
    pub(crate) fn processes_at(&self, url: &str) -> Vec<Process> {
        let url = url.trim_start_matches("http://");
        let (authority, path) = url.split_once('/').unwrap_or((url, ""));
        let address = authority.parse().ok();
        for (proxy, route) in &self.proxies {
            if Some(proxy.address()) == address {
                return route.backends(path);
            }
        }
        let processes = self.addresses.keys().copied();
        processes
            .filter(|process| Some(self.addresses[process]) == address)
            .collect()
    }
}

/// Passes a request to the backend whose `turn` it is, among those that are up.
fn pass_request(
    state: &Mutex<State>,
    route: &Route,
    turn: usize,
    request: &Request,
    stream: &TcpStream,
    accepted_at: Instant,
) -> Response {
    let mut guard = StateGuard::new(state);
    guard.max_host_delay = guard.max_host_delay.max(accepted_at.elapsed());
    let mut backends = route.backends(request.head.split(' ').nth(1).unwrap_or_default());
    backends.retain(|&process| guard.world.liveness(process) != Liveness::Down);
    if backends.is_empty() {
        return match route {
            Route::Direct(_) => Response::Disconnect,
            Route::InTurn(_) | Route::ByPath => Failure::BAD_GATEWAY.response(&Value::Null),
        };
    }
    let process = backends[turn % backends.len()];
    let delay = guard.gateway(process).delay;
    if !delay.is_zero() {
        drop(guard);
        thread::sleep(delay);
        guard = StateGuard::new(state);
    }
    // Otherwise a busy host could delay the effect of a call beyond any timeout.
    if has_client_left(stream) {
        return Response::Disconnect;
    }
    guard.respond(process, request)
}

impl State {
    pub(crate) fn gateway(&mut self, process: Process) -> &mut Gateway {
        self.gateways.entry(process).or_default()
    }

    /// Runs `hook` before each call, with the world, the call and all earlier calls.
    pub(crate) fn intercept(
        &mut self,
        hook: impl FnMut(&mut World, &Call, &[Call]) -> Option<Interference> + Send + 'static,
    ) {
        self.hooks.push(Box::new(hook));
    }

    /// Removes all hooks, and the settings of all gateways.
    pub(crate) fn clear_access_faults(&mut self) {
        self.hooks.clear();
        self.gateways.clear();
    }

    /// Stops the time until the next request. That request sets the servers' clocks to this host's,
    /// so the world can be advanced at will in between.
    pub(crate) fn stop_clock(&mut self) {
        self.advanced_to = None;
    }

    /// Lets the time pass without waiting for the next request.
    pub(crate) fn start_clock(&mut self) {
        if self.advanced_to.is_none() {
            self.advanced_to = Some(Instant::now());
            self.set_server_clocks();
        }
    }

    /// Sets the servers' clocks to this host's, unless timestamps of blocks are on disk already.
    fn set_server_clocks(&mut self) {
        if self.state_dirs.is_some() {
            return;
        }
        let now = Timestamp::now().as_second() + self.clock_offset_seconds;
        self.world.genesis_time += now - self.world.unix_time(self.world.now_ms);
        self.world.real_hashes.by_block.get_mut().clear();
    }

    fn respond(&mut self, process: Process, request: &Request) -> Response {
        self.start_clock();
        if let Some((name, value)) = self.gateway(process).required_header
            && request.header(name) != Some(value)
        {
            return Response::new("401 Unauthorized", "");
        }

        let request = request.json();
        if request.is_array() && self.gateway(process).refuses_batches {
            return Response::Disconnect;
        }
        let mut request_failure = None;
        let body = json_rpc_body(&request, |method, params| {
            let call = Call {
                process,
                method: method.to_owned(),
                params: params.clone(),
            };
            let outcome = self.execute(&call);
            self.world.count_producers();
            self.calls.push(call);
            outcome.unwrap_or_else(|failure| {
                request_failure.get_or_insert(failure);
                Ok(Value::Null)
            })
        });
        match request_failure {
            Some(failure) => failure.response(&request),
            None => {
                let offset = self.gateway(process).clock_offset_seconds;
                let date = self.world.unix_time(self.world.now_ms) + offset;
                Response::new("200 OK", &body).with_date(date)
            }
        }
    }

    /// Returns the outcome of a call, or the failure of its whole request.
    fn execute(&mut self, call: &Call) -> Result<RpcResult, Failure> {
        let gateway = self.gateway(call.process);
        if let Some(failure) = gateway.outage {
            return Err(failure);
        }
        if gateway.blocked_methods.contains(&call.method.as_str()) {
            // This is the error of proxyd. (backend.go ErrMethodNotWhitelisted)
            return Ok(Err(ErrorObject {
                code: -32601,
                message: "rpc method is not whitelisted".to_owned(),
            }));
        }
        if self.world.liveness(call.process) == Liveness::Down {
            return Err(Failure::Disconnect);
        }

        let mut hooks = self.hooks.iter_mut();
        match hooks.find_map(|hook| hook(&mut self.world, call, &self.calls)) {
            None if self.world.hangs(call.process, &call.method) => Err(Failure::Hang),
            None => Ok(self.world.call(call.process, &call.method, &call.params)),
            Some(Interference::Reply(result)) => Ok(result),
            Some(Interference::Fail {
                failure,
                takes_effect,
                is_permanent,
            }) => {
                if takes_effect {
                    _ = self.world.call(call.process, &call.method, &call.params);
                }
                if failure == Failure::Crash {
                    self.world.crash(call.process);
                } else if is_permanent {
                    self.gateway(call.process).outage = Some(failure);
                }
                Err(failure)
            }
        }
    }
}

impl StateGuard<'_> {
    /// Locks the state, and lets the world catch up with the clock.
    fn new(state: &Mutex<State>) -> StateGuard<'_> {
        let mut state = state.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(advanced_to) = state.advanced_to {
            let elapsed_ms = u64::try_from(advanced_to.elapsed().as_millis()).unwrap();
            let whole_ticks_ms = elapsed_ms - elapsed_ms % TICK_MS;
            let State {
                world, after_tick, ..
            } = &mut *state;
            for _ in 0..whole_ticks_ms / TICK_MS {
                world.advance(TICK_MS);
                if let Some(hook) = after_tick {
                    hook(world);
                }
            }
            state.advanced_to = Some(advanced_to + Duration::from_millis(whole_ticks_ms));
        }
        StateGuard(state)
    }
}

impl Deref for StateGuard<'_> {
    type Target = State;

    fn deref(&self) -> &State {
        &self.0
    }
}

impl DerefMut for StateGuard<'_> {
    fn deref_mut(&mut self) -> &mut State {
        &mut self.0
    }
}

impl Drop for StateGuard<'_> {
    fn drop(&mut self) {
        let State {
            world,
            ports,
            state_dirs,
            ..
        } = &mut *self.0;
        if let Some(state_dirs) = state_dirs {
            state_dirs.update(world);
        }
        for (process, port) in ports {
            if world.liveness(*process) == Liveness::Down {
                port.close();
            } else {
                port.open();
            }
        }
    }
}
