//! Resolves host names, sends requests and probes ports.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, TcpStream};
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use super::responses::{CONDUCTOR_QUERIES, decode_conductor};
use crate::cluster::HostNetwork;
use crate::host::{NameFollower, NameResolver, is_own_address};
use crate::raft::Server;
use crate::rpc::{BatchResponse, Query, RpcAddress, StatusClient, resolve_with_system};
use crate::status::observation::{ConductorObservation, NoResponse, PortState};

/// The network as the user or a local op-conductor sees it.
#[derive(Debug)]
pub(super) enum NetworkView {
    /// Names are resolved by the system's resolver.
    System {
        lookup: fn(&str, Duration) -> Vec<IpAddr>,
        timeout: Duration,
        cache: Mutex<BTreeMap<String, Vec<IpAddr>>>,
    },
    /// Names are resolved as a local op-conductor resolves them.
    Conductor(NameResolver),
}

impl NetworkView {
    pub(super) fn from_system(timeout: Duration) -> NetworkView {
        NetworkView::System {
            lookup: resolve_with_system,
            timeout,
            cache: Mutex::default(),
        }
    }

    /// Returns the system's network with the addresses that this process has last found, so that an
    /// outage of DNS does not hide the cluster from the watcher.
    pub(super) fn from_followed_names(timeout: Duration) -> NetworkView {
        NetworkView::System {
            lookup: |host, timeout| NameFollower::system().resolve(host, timeout),
            timeout,
            cache: Mutex::default(),
        }
    }

    /// Returns the network of an op-conductor whose file system starts at `root`.
    pub(super) fn from_root(root: &Path, timeout: Duration) -> NetworkView {
        NetworkView::Conductor(NameResolver::from_root(root, timeout))
    }

    /// Returns the addresses of `host`, or none if the lookup fails. Each name is looked up once.
    pub(super) fn resolve(&self, host: &str) -> Vec<IpAddr> {
        match self {
            NetworkView::Conductor(resolver) => resolver.lookup(host).unwrap_or_default(),
            NetworkView::System {
                lookup,
                timeout,
                cache,
            } => {
                if let Some(cached) = lock(cache).get(host) {
                    return cached.clone();
                }
                let ips = lookup(host, *timeout);
                lock(cache).insert(host.to_owned(), ips.clone());
                ips
            }
        }
    }

    /// Returns whether two host names are equal or have an address in common.
    pub(super) fn is_same_host(&self, left: &str, right: &str) -> bool {
        if left == right {
            return true;
        }
        let left_ips = self.resolve(left);
        self.resolve(right).iter().any(|ip| left_ips.contains(ip))
    }

    /// Returns whether two addresses lead to the same program. A gateway can route by host name, so
    /// a name is compared only with an equal name or with an IP address.
    pub(super) fn is_same_program(&self, left: &RpcAddress, right: &RpcAddress) -> bool {
        let is_comparable =
            left.host == right.host || is_ip_address(&left.host) || is_ip_address(&right.host);
        is_comparable
            && left.has_same_port_and_path(right)
            && self.is_same_host(&left.host, &right.host)
    }

    /// Returns the addresses to which the Raft address of `member` resolves.
    pub(super) fn raft_endpoints(&self, member: &Server) -> Vec<SocketAddr> {
        let Some((host, port)) = raft_host_and_port(member) else {
            return Vec::new();
        };
        self.resolve(host)
            .into_iter()
            .map(|ip| SocketAddr::new(ip, port))
            .collect()
    }

    /// Returns whether the Raft address of `member` belongs to the local host.
    pub(super) fn is_local_address(&self, member: &Server) -> bool {
        raft_host_and_port(member).is_some_and(|(host, _)| self.is_local_host(host))
    }

    /// Returns whether `host` resolves to an address of the local host.
    pub(super) fn is_local_host(&self, host: &str) -> bool {
        self.resolve(host).into_iter().any(is_own_address)
    }

    pub(super) fn query(
        &self,
        address: &RpcAddress,
        queries: &[Query],
        timeout: Duration,
    ) -> Result<BatchResponse, NoResponse> {
        Ok(StatusClient::new(timeout).query(address, &self.resolve(&address.host), queries)?)
    }

    pub(super) fn query_conductor(
        &self,
        address: &RpcAddress,
        timeout: Duration,
    ) -> Result<ConductorObservation, NoResponse> {
        decode_conductor(&self.query(address, &CONDUCTOR_QUERIES, timeout)?)
    }

    /// Returns `address` for a printed command, with its host name resolved. IPv4 is preferred,
    /// because op-conductor listens on `0.0.0.0` by default.
    pub(super) fn resolved_command_url(&self, address: &RpcAddress) -> Option<String> {
        match self
            .resolve(&address.host)
            .into_iter()
            .min_by_key(IpAddr::is_ipv6)
        {
            Some(ip) => address.to_resolved_command_argument(ip),
            None => address.to_command_argument(),
        }
    }
}

impl HostNetwork for NetworkView {
    fn resolve(&self, host: &str) -> Vec<IpAddr> {
        NetworkView::resolve(self, host)
    }

    fn is_own_address(&self, ip: IpAddr) -> bool {
        is_own_address(ip)
    }
}

/// Connects to the `endpoints` of a Raft port. The port is refused only if every endpoint refuses.
///
/// op-conductor makes the same check before it adds a server, and the server logs nothing about
/// it. (op-conductor/consensus/raft.go checkTCPPortOpen)
pub(super) fn probe_raft_port(endpoints: &[SocketAddr], timeout: Duration) -> PortState {
    if endpoints.is_empty() {
        return PortState::Unknown;
    }
    let mut refused_count = 0;
    for endpoint in endpoints {
        let start = Instant::now();
        let result = TcpStream::connect_timeout(endpoint, timeout).map(drop);
        let duration_ms = start.elapsed().as_millis();
        log::debug!("{endpoint} {duration_ms} ms: Raft port = {result:?}");
        match result {
            Ok(()) => return PortState::Open,
            Err(error) if error.kind() == ErrorKind::ConnectionRefused => refused_count += 1,
            Err(_) => {}
        }
    }
    if refused_count == endpoints.len() {
        PortState::Refused
    } else {
        PortState::Unreachable
    }
}

/// Splits the Raft address of a member.
pub(super) fn raft_host_and_port(member: &Server) -> Option<(&str, u16)> {
    let (host, port) = member.address.rsplit_once(':')?;
    Some((host, port.parse().ok()?))
}

fn is_ip_address(host: &str) -> bool {
    host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok()
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
