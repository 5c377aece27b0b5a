//! Finds one cluster as `status` does, for a command that observes it repeatedly and changes it.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use super::StatusTimeouts;
use super::clusters::{ObservedClusters, observe_clusters};
use super::confirmed_urls::{ConfirmedUrls, UrlSources};
use super::local_host::NotObserved;
use super::local_server::run_beside;
use super::network::NetworkView;
use super::remote::{is_served_by, system_network};
use super::responses::{CONDUCTOR_QUERIES, decode_conductor};
use super::target::{NamedCluster, RpcTarget};
use super::watch::CheckRequest;
use crate::host::threads::map_concurrently;
use crate::host::{ConductorProcess, Discovery, Processes, VisibilityGap};
use crate::raft::Server;
use crate::rpc::{BatchResponse, Query, RpcAddress, StatusClient};
use crate::status::observation::{
    ConductorObservation, ForeignCluster, NoResponse, Observations, ServerObservation,
};
use crate::status::takeover::Takeover;

/// The reason why this host or the URLs do not lead to exactly the intended cluster.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub(crate) enum NoCluster {
    #[error("no op-conductor was found on this host")]
    NoConductor,
    #[error("no op-conductor was found on this host, but this command {0}")]
    MayBeHidden(VisibilityGap),
    #[error("this host has op-conductors of several clusters")]
    SeveralClusters,
    #[error(transparent)]
    NotObserved(NotObserved),
    #[error(transparent)]
    Foreign(Box<ForeignCluster>),
}

/// The URLs of one server, as far as the user has given them.
#[derive(Debug, Clone, Default)]
pub(crate) struct ServerUrls {
    pub conductor: Option<RpcAddress>,
    pub op_node: Option<RpcAddress>,
}

/// The facts about a server that is to be added or to get a new address. It is queried apart from
/// the cluster, because it may belong to another one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Candidate {
    /// This is [`NoResponse::NotQueried`] if the server's RPC URL is not known.
    pub response: Result<ConductorObservation, NoResponse>,
    /// The `--raft.server.id` of the server, if it is on this host.
    pub local_id: Option<String>,
    /// Its `--consensus.advertised` on this host, or else its `raft_addr` in a members file.
    pub announced_address: Option<String>,
    pub has_op_node_url: bool,
    /// The addresses to which its new Raft address resolves.
    pub raft_endpoints: Vec<SocketAddr>,
}

impl Candidate {
    /// Returns a server whose RPC URL is not known.
    pub(crate) fn unknown() -> Candidate {
        Candidate {
            response: Err(NoResponse::NotQueried),
            local_id: None,
            announced_address: None,
            has_op_node_url: false,
            raft_endpoints: Vec::new(),
        }
    }
}

/// The way to the op-conductors of one cluster.
#[derive(Debug)]
pub(crate) struct Connection {
    /// If this has no targets, the cluster is that of this host.
    cluster: NamedCluster,
    /// The Raft addresses in the members file, by server id. The targets can also have listings that
    /// only repeat the membership.
    listed_addresses: BTreeMap<String, String>,
    conductors: Vec<ConductorProcess>,
    own_netns_id: Option<u64>,
    timeouts: StatusTimeouts,
}

impl Connection {
    pub(crate) fn new(cluster: NamedCluster, timeouts: StatusTimeouts) -> Connection {
        let listed_addresses = cluster
            .targets
            .iter()
            .flat_map(|target| &target.listings)
            .map(|listing| (listing.id.clone(), listing.address.clone()))
            .collect();
        Connection {
            cluster,
            listed_addresses,
            conductors: Vec::new(),
            own_netns_id: None,
            timeouts,
        }
    }

    /// Returns whether the members file forbids any contact with `server`, member or not.
    pub(crate) fn is_unmanaged(&self, server: &Server) -> bool {
        self.cluster.unmanaged.contains(server)
    }

    pub(crate) fn request_timeout(&self) -> Duration {
        self.timeouts.remote_request
    }

    /// Watches the cluster until it is healthy or its problems have lasted, but not beyond `deadline`.
    pub(crate) fn observe(&mut self, deadline: Option<Instant>) -> Result<Observations, NoCluster> {
        self.observe_with(CheckRequest {
            deadline,
            ..CheckRequest::default()
        })
    }

    /// Takes a single complete sample of an advancing chain, for a caller that waits for a short
    /// moment without a problem. The followers get `max_head_delay` to receive the leader's head.
    pub(crate) fn observe_briefly(
        &mut self,
        max_head_delay: Duration,
    ) -> Result<Observations, NoCluster> {
        self.observe_with(CheckRequest {
            expects_problems: true,
            max_head_delay,
            ..CheckRequest::default()
        })
    }

    fn observe_with(&mut self, request: CheckRequest<'_>) -> Result<Observations, NoCluster> {
        // The processes are discovered again, because a local op-conductor may have finished its
        // start since the last observation.
        let processes = Processes::for_discovery();
        let Discovery { conductors, gaps } = processes.discover();
        self.conductors = conductors;
        self.own_netns_id = processes.own_netns_id();

        let request = CheckRequest {
            takeover: Takeover::Transfer,
            // The observations must be fresh when the caller acts on them.
            reads_versions: false,
            ..request
        };
        let observed = observe_clusters(
            &self.cluster,
            &self.conductors,
            self.own_netns_id,
            self.timeouts,
            request,
        );
        let clusters = match observed {
            ObservedClusters::Named(observations) => {
                return match observations.foreign_cluster {
                    Some(foreign) => Err(NoCluster::Foreign(foreign)),
                    None => Ok(*observations),
                };
            }
            ObservedClusters::Local(clusters) => clusters,
        };
        if clusters.is_empty()
            && let Some(gap) = gaps.into_iter().next()
        {
            return Err(NoCluster::MayBeHidden(gap));
        }
        let mut results: Vec<_> = clusters
            .into_iter()
            .map(|cluster| cluster.observations)
            .collect();
        // A new server has no members yet, and so looks like a cluster of its own.
        if results.len() > 1 {
            results.retain(|result| match result {
                Ok(observations) => observations.members().next().is_some(),
                Err(_) => true,
            });
        }
        if results.len() > 1 {
            return Err(NoCluster::SeveralClusters);
        }
        let result = results.pop().ok_or(NoCluster::NoConductor)?;
        result.map_err(NoCluster::NotObserved)
    }

    /// Returns each member in `observations`, with those of its URLs that can be confirmed.
    pub(crate) fn confirm_urls(&self, observations: &Observations) -> Vec<ConfirmedUrls> {
        let network = system_network(self.timeouts);
        let mut confirmed = Vec::new();
        for server in &observations.servers {
            let Some(member) = &server.member else {
                continue;
            };
            let listed_name = server.listed_as.as_ref().unwrap_or(&server.id);
            let pid = server.local.as_ref().and_then(|local| local.pid);
            let mut processes = self.conductors.iter();
            let sources = UrlSources {
                member,
                server,
                listed: self
                    .cluster
                    .targets
                    .iter()
                    .find(|target| target.lists(listed_name)),
                process: processes.find(|process| pid.is_some() && process.pid == pid),
                is_in_other_namespace: observations.netns_pid(server).is_some(),
                network: &network,
                timeout: self.timeouts.remote_request,
            };
            confirmed.push(sources.confirm());
        }
        confirmed
    }

    /// Queries the op-conductor that is to become `server`. Its URL comes from `urls`, a members file
    /// or this host, and is never guessed.
    pub(crate) fn inspect(&self, server: &Server, urls: &ServerUrls) -> Candidate {
        let network = system_network(self.timeouts);
        let timeout = self.timeouts.remote_request;
        let (target, process) = self.locate(&server.id, urls, &network);
        let response = match (&target, process) {
            (_, Some(process)) => run_beside(process, self.own_netns_id, || {
                NetworkView::from_root(&process.root, timeout)
                    .query_conductor(&process.rpc, timeout)
            })
            .unwrap_or(Err(NoResponse::ConnectionFailed)),
            (Some(target), None) => network.query_conductor(&target.conductor, timeout),
            (None, None) => Err(NoResponse::NotQueried),
        };
        let advertised = process.and_then(|process| process.flags.get("consensus.advertised"));
        Candidate {
            response,
            announced_address: advertised
                .map(str::to_owned)
                .or_else(|| self.listed_addresses.get(&server.id).cloned()),
            local_id: process.map(|process| process.id.clone()),
            has_op_node_url: process.is_some()
                || target.is_some_and(|target| target.op_node.is_some()),
            raft_endpoints: network.raft_endpoints(server),
        }
    }

    /// Returns the addresses of the server `id`, and its process if that is on this host.
    fn locate(
        &self,
        id: &str,
        urls: &ServerUrls,
        network: &NetworkView,
    ) -> (Option<RpcTarget>, Option<&ConductorProcess>) {
        let listed = self.cluster.targets.iter().find(|target| target.lists(id));
        let running = || self.conductors.iter().filter(|local| local.pid.is_some());
        let is_in_reach = |process: &&ConductorProcess| process.netns_id == self.own_netns_id;
        let address = urls.conductor.as_ref().or(listed.map(RpcTarget::address));
        let (mut target, process) = if let Some(address) = address {
            let target = RpcTarget::from_address(address.clone());
            let process = running()
                .filter(is_in_reach)
                .find(|process| is_served_by(&target, process, network));
            (target, process)
        } else {
            // Without a URL, the server is found among the local processes by its id. Servers of
            // several clusters can have the same id, so the match must be unique.
            let mut namesakes = running()
                .filter(|process| process.id == id)
                .filter(|process| self.cluster.targets.is_empty() || is_in_reach(process));
            let (Some(process), None) = (namesakes.next(), namesakes.next()) else {
                return (None, None);
            };
            (RpcTarget::from_address(process.rpc.clone()), Some(process))
        };
        target.op_node = urls.op_node.clone().or_else(|| listed?.op_node.clone());
        (Some(target), process)
    }

    /// Makes later observations query the member `server` at `urls`, or on this host. Returns whether
    /// they will show more than `observations` do.
    pub(crate) fn attach(
        &mut self,
        observations: &Observations,
        server: &ServerObservation,
        urls: &ServerUrls,
    ) -> bool {
        let has_urls = urls.conductor.is_some() || urls.op_node.is_some();
        let is_seen = server.is_listed || server.local.is_some();
        let is_in_container = |server| observations.netns_pid(server).is_some();
        if !has_urls && (server.is_listed || observations.all_servers().any(is_in_container)) {
            return false;
        }
        let network = system_network(self.timeouts);
        let to_target = |server: &ServerObservation| {
            Some(RpcTarget::from_address(
                server.rpc.route.as_ref()?.address.clone(),
            ))
        };
        let located = self.locate(&server.id, urls, &network).0;
        let Some(mut target) = located.or_else(|| to_target(server)) else {
            return false;
        };
        target.op_node = urls.op_node.clone().or(target.op_node);
        target.listings.extend(server.member.clone());

        // Without targets, the RPC addresses of the other members are derived from the distance
        // between a local server's Raft and RPC ports. A new Raft port would change that distance,
        // so the addresses that have responded become targets.
        if self.cluster.targets.is_empty() {
            self.cluster.targets = observations.servers.iter().filter_map(to_target).collect();
        }
        self.cluster.targets.retain(|other| {
            !other.lists(&server.id)
                && (other.is_listed()
                    || !network.is_same_program(&other.conductor, &target.conductor))
        });
        self.cluster.targets.push(target);
        has_urls || !is_seen
    }

    /// Runs `request` with the address at which the op-conductor of `server` was observed, in the
    /// network namespace in which that is valid. Returns `None` if it cannot be reached.
    pub(crate) fn send<T: Send>(
        &self,
        observations: &Observations,
        server: &ServerObservation,
        request: impl FnOnce(&RpcAddress, &[IpAddr]) -> T + Send,
    ) -> Option<T> {
        let route = server.rpc.route.as_ref()?;
        self.run_in_network_of(observations, server, || request(&route.address, &route.ips))
    }

    fn run_in_network_of<T: Send>(
        &self,
        observations: &Observations,
        server: &ServerObservation,
        request: impl FnOnce() -> T + Send,
    ) -> Option<T> {
        let Some(pid) = observations.netns_pid(server) else {
            return Some(request());
        };
        let process = self
            .conductors
            .iter()
            .find(|local| local.pid == Some(pid))?;
        run_beside(process, self.own_netns_id, request).ok()
    }

    /// Sends read-only calls to the op-conductor of `server`.
    pub(crate) fn query(
        &self,
        observations: &Observations,
        server: &ServerObservation,
        queries: &[Query],
    ) -> Option<BatchResponse> {
        let client = StatusClient::new(self.timeouts.remote_request);
        self.send(observations, server, |address, ips| {
            client.query(address, ips, queries).ok()
        })?
    }

    /// Sends read-only calls to the op-node of `server`, if it has responded at its own address.
    pub(crate) fn query_op_node(
        &self,
        observations: &Observations,
        server: &ServerObservation,
        queries: &[Query],
    ) -> Option<BatchResponse> {
        let route = server.op_node_rpc.as_ref()?.route.as_ref()?;
        let client = StatusClient::new(self.timeouts.remote_request);
        self.run_in_network_of(observations, server, || {
            client.query(&route.address, &route.ips, queries).ok()
        })?
    }

    /// Queries the op-conductor of `server` once for each server of the cluster, so that a load
    /// balancer would show different ones. Returns the responses that have arrived.
    pub(crate) fn poll_conductor(
        &self,
        observations: &Observations,
        server: &ServerObservation,
    ) -> Vec<ConductorObservation> {
        let servers: Vec<_> = observations.all_servers().collect();
        let responses = map_concurrently(&servers, |_| {
            decode_conductor(&self.query(observations, server, &CONDUCTOR_QUERIES)?).ok()
        });
        responses.into_iter().flatten().flatten().collect()
    }

    /// Returns the members that `server` has now.
    pub(crate) fn query_members(
        &self,
        observations: &Observations,
        server: &ServerObservation,
    ) -> Option<Vec<Server>> {
        let response = self.query(observations, server, &CONDUCTOR_QUERIES)?;
        Some(decode_conductor(&response).ok()?.members)
    }
}
