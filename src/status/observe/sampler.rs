//! Takes one sample of a cluster: queries its servers, and then reads the local logs.

use std::time::{Duration, Instant};

use super::Timeouts;
use super::branches::compare_heads;
use super::leader_changes::{LeaderTracker, named_leaders};
use super::local_server::LocalConductor;
use super::network::Network;
use super::progress::{DEFAULT_BLOCK_TIME, ProgressTracker};
use super::raft_log::LogExtent;
use super::responses::{
    FOLLOWER_PROXY_QUERIES, LEADER_PROXY_QUERIES, OP_NODE_QUERIES, ProxiedBackends, decode_op_node,
    decode_proxied,
};
use super::roster::{Contact, Roster};
use crate::host::threads::{join, map_concurrently};
use crate::payload::Hash;
use crate::rpc::responses::{BlockHash, OutputAtBlock, RollupConfig};
use crate::rpc::{BatchResponse, Query, RpcAddress};
use crate::status::observation::{
    Backend, BlockRef, Branches, ChainObservation, ChainProgress, ConductorObservation, NoResponse,
    Observations, PortState, ProxyState, RpcEndpoint, ServerObservation, Vantage,
};

/// How often the responses of one sample can lead to further addresses.
const MAX_DISCOVERY_ROUNDS: usize = 3;

type ConductorResponse = Result<ConductorObservation, NoResponse>;

/// Takes samples of one cluster, and remembers what earlier samples have shown.
#[derive(Debug)]
pub(super) struct Sampler<'a> {
    network: &'a Network,
    roster: Roster,
    locals: Vec<LocalConductor>,
    vantage: Vantage,
    timeouts: Timeouts,
    request_timeout: Duration,
    started: Instant,
    tracker: ProgressTracker,
    leaders: LeaderTracker,
    /// The contacts of the latest sample.
    contacts: Vec<Contact>,
    rollup_config: RollupConfig,
}

impl<'a> Sampler<'a> {
    pub(super) fn new(
        network: &'a Network,
        roster: Roster,
        locals: Vec<LocalConductor>,
        vantage: Vantage,
        timeouts: Timeouts,
    ) -> Sampler<'a> {
        // The user's URLs may lead through a distant gateway.
        let request_timeout = if vantage == Vantage::Remote {
            timeouts.remote_request
        } else {
            timeouts.first_request
        };
        Sampler {
            network,
            roster,
            locals,
            vantage,
            timeouts,
            request_timeout,
            started: Instant::now(),
            tracker: ProgressTracker::new(timeouts.failover),
            leaders: LeaderTracker::default(),
            contacts: Vec::new(),
            rollup_config: RollupConfig::default(),
        }
    }

    pub(super) fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    pub(super) fn timeouts(&self) -> Timeouts {
        self.timeouts
    }

    /// Returns whether the op-nodes serve another chain than a local op-conductor is configured
    /// for.
    pub(super) fn is_other_chain(&self) -> bool {
        let Some(served) = self.rollup_config.genesis_hash() else {
            return false;
        };
        let mut chains = self
            .locals
            .iter()
            .filter_map(|local| local.process.chain.as_deref());
        chains.any(|chain| {
            chain.starts_with("0x") && !chain.eq_ignore_ascii_case(&served.to_string())
        })
    }

    /// Takes a sample. It sends no request that makes a follower log a warning.
    pub(super) fn sample(&mut self) -> Observations {
        let responses = self.query_conductors();
        let mut observations = Observations {
            vantage: self.vantage,
            ..Observations::default()
        };
        let results = map_concurrently(&responses, |(contact, response)| {
            self.observe_server(contact, response.clone())
        });
        for ((contact, _), result) in responses.iter().zip(results) {
            let (server, rollup_config) =
                result.unwrap_or_else(|_| (self.blank_server(contact), None));
            self.rollup_config = rollup_config.unwrap_or(self.rollup_config);
            if contact.id.is_some() {
                observations.servers.push(server);
            } else {
                observations.unidentified.push(server);
            }
        }
        self.contacts = responses.into_iter().map(|(contact, _)| contact).collect();
        drop_duplicate_responses(&mut observations);

        observations.chain = self.observe_chain(&observations);
        observations.leader_changes = self.leaders.record(named_leaders(&observations));
        self.observe_local_servers(&mut observations, LogExtent::Tail);
        self.request_timeout = self.request_timeout.max(self.timeouts.request);
        observations
    }

    /// Adds the facts that are too costly or too noisy to gather in every sample.
    pub(super) fn diagnose(&mut self, observations: &mut Observations) {
        let is_advancing = matches!(
            observations.chain.progress,
            ChainProgress::Advancing | ChainProgress::BeforeGenesis { .. }
        );
        let is_stalled = observations.chain.progress == ChainProgress::Stalled;
        let results = map_concurrently(&observations.servers, |server| {
            let is_unhealthy = server.conductor.as_ref().ok()?.is_healthy == Some(false);
            if server.proxy != ProxyState::Unknown || !(is_unhealthy || is_stalled) {
                return None;
            }
            let address = self.contact(server)?.conductor.as_ref()?;
            Some(decode_proxied(
                &self.query(address, &FOLLOWER_PROXY_QUERIES),
            ))
        });
        for (server, result) in observations.servers.iter_mut().zip(results) {
            if let Ok(Some(backends)) = result {
                add_proxied_backends(server, backends);
            }
        }

        for local in &mut self.locals {
            local.find_supervisor();
        }
        if is_advancing {
            self.update_local_facts(observations);
        } else {
            observations.chain.branches = compare_branches(observations, |server, number| {
                self.query_block_hash(server, number)
            });
            self.observe_local_servers(observations, LogExtent::Complete);
        }
    }

    /// Queries every op-conductor once, including those that the responses lead to.
    fn query_conductors(&mut self) -> Vec<(Contact, ConductorResponse)> {
        let mut responses: Vec<(RpcAddress, ConductorResponse)> = Vec::new();
        let mut contacts = self.roster.contacts(self.network);
        for _ in 0..MAX_DISCOVERY_ROUNDS {
            let mut pending: Vec<RpcAddress> = contacts
                .iter()
                .filter_map(|contact| contact.conductor.clone())
                .collect();
            pending.retain(|address| responses.iter().all(|(queried, _)| queried != address));
            let results = map_concurrently(&pending, |address| {
                self.network.query_conductor(address, self.request_timeout)
            });
            for (address, result) in pending.into_iter().zip(results) {
                let response = result.unwrap_or(Err(NoResponse::NotQueried));
                if let Ok(response) = &response {
                    self.roster.learn(&address, response);
                }
                responses.push((address, response));
            }
            contacts = self.roster.contacts(self.network);
        }

        let mut accepted = Vec::new();
        for contact in contacts {
            let found = responses
                .iter()
                .find(|(address, _)| contact.conductor.as_ref() == Some(address));
            let response = found.map_or(Err(NoResponse::NotQueried), |(_, response)| {
                response.clone()
            });
            let response = response.and_then(|response| self.roster.accept(&contact, response));
            accepted.push((contact, response));
        }
        accepted
    }

    /// Queries the backends of a server, and probes its Raft port if op-conductor did not respond.
    fn observe_server(
        &self,
        contact: &Contact,
        conductor: ConductorResponse,
    ) -> (ServerObservation, Option<RollupConfig>) {
        let mut server = ServerObservation {
            conductor,
            ..self.blank_server(contact)
        };
        let forwards_calls = server
            .conductor
            .as_ref()
            .is_ok_and(|conductor| conductor.is_leader || conductor.has_override);
        let proxy_address = if forwards_calls {
            contact.conductor.as_ref()
        } else {
            None
        };
        let (direct, proxied) = join(
            || {
                contact
                    .op_node
                    .as_ref()
                    .map(|address| self.query(address, &OP_NODE_QUERIES))
            },
            || proxy_address.map(|address| self.query(address, &LEADER_PROXY_QUERIES)),
        );
        let direct = direct.unwrap_or_default();

        if let Some(response) = &direct {
            let status = response
                .as_ref()
                .map_err(Clone::clone)
                .and_then(|response| decode_op_node(response).ok_or(NoResponse::InvalidResponse));
            server.op_node = status.map_or_else(Backend::Failed, Backend::Responding);
        }
        if let Some(response) = &proxied {
            add_proxied_backends(&mut server, decode_proxied(response));
        }
        if server.conductor.is_err() {
            server.raft_port = self.probe_raft_port(contact);
        }
        let rollup_config = [proxied, direct]
            .into_iter()
            .find_map(|response| response?.ok()?.result(Query::RollupConfig));
        (server, rollup_config)
    }

    fn probe_raft_port(&self, contact: &Contact) -> PortState {
        let Some(member) = &contact.member else {
            return PortState::Unknown;
        };
        match self
            .network
            .probe_raft_port(member, self.timeouts.first_request)
        {
            PortState::Refused if self.vantage == Vantage::Remote => PortState::Unknown,
            state => state,
        }
    }

    /// Returns a server with the addresses of `contact`, and without any response.
    fn blank_server(&self, contact: &Contact) -> ServerObservation {
        let mut rpc = contact
            .conductor
            .as_ref()
            .map(|address| self.endpoint(address, contact))
            .unwrap_or_default();
        rpc.is_derived = contact.is_derived;
        let id = contact.id.clone().unwrap_or_else(|| rpc.display.clone());
        ServerObservation {
            identity: contact.identity,
            op_node_rpc: contact
                .op_node
                .as_ref()
                .map(|address| self.endpoint(address, contact)),
            ..ServerObservation::new(&id, contact.member.clone(), rpc)
        }
    }

    fn endpoint(&self, address: &RpcAddress, contact: &Contact) -> RpcEndpoint {
        // A gateway may route by host name, so the user's own URL is kept.
        let is_named_by_user = self.vantage == Vantage::Remote && !contact.is_derived;
        RpcEndpoint {
            display: address.to_string(),
            command_url: if is_named_by_user {
                address.to_command_argument()
            } else {
                self.network.resolved_command_url(address)
            },
            is_derived: false,
        }
    }

    fn observe_chain(&mut self, observations: &Observations) -> ChainObservation {
        let now = self.elapsed();
        let mut op_nodes = Vec::new();
        for server in observations.all_servers() {
            if let Some(op_node) = server.op_node.status() {
                self.tracker
                    .record(&server.id, op_node.unsafe_head.number, now);
                op_nodes.push(op_node);
            }
        }
        let block_time = self.rollup_config.block_time();
        let watched_seconds =
            i64::try_from(self.tracker.unchanged_for(now).as_secs()).unwrap_or(i64::MAX);
        let head_age_seconds = observations.highest_op_node().map(|op_node| {
            op_node
                .age_seconds(&op_node.unsafe_head)
                .unwrap_or_default()
                .max(watched_seconds)
        });
        ChainObservation {
            progress: self.tracker.progress(
                &op_nodes,
                block_time.unwrap_or(DEFAULT_BLOCK_TIME),
                now,
            ),
            block_time,
            head_age_seconds,
            branches: compare_branches(observations, |_, _| None),
        }
    }

    /// Reads the local logs. This must follow the queries, or a log could appear to be behind a
    /// head that it already contains.
    fn observe_local_servers(&mut self, observations: &mut Observations, extent: LogExtent) {
        let highest_head = observations
            .highest_op_node()
            .map(|op_node| op_node.unsafe_head);
        for local in &mut self.locals {
            let Some(server) = observations
                .servers
                .iter_mut()
                .find(|server| server.id == local.process.id)
            else {
                continue;
            };
            let head = server
                .op_node
                .status()
                .map(|op_node| op_node.unsafe_head)
                .or(highest_head);
            server.local =
                Some(local.observe(&server.conductor, head, extent, self.timeouts.files));
        }
    }

    fn update_local_facts(&self, observations: &mut Observations) {
        for server in &mut observations.servers {
            let local = self
                .locals
                .iter()
                .find(|local| local.process.id == server.id);
            server.local = local.map(|local| local.facts.clone());
        }
    }

    /// Asks the op-node or else the execution client of `server` for the hash of a block.
    fn query_block_hash(&self, server: &ServerObservation, number: u64) -> Option<Hash> {
        let contact = self.contact(server)?;
        let query = Query::OutputAtBlock(number);
        let from_op_node = contact.op_node.as_ref().and_then(|address| {
            self.query(address, &[query])
                .ok()?
                .result::<OutputAtBlock>(query)
        });
        if let Some(output) = from_op_node {
            return Some(output.block_ref.hash);
        }
        // Only a server that passed on its latest block forwards this call.
        server.execution_client.status()?;
        let query = Query::Block(number);
        let block: BlockHash = self
            .query(contact.conductor.as_ref()?, &[query])
            .ok()?
            .result(query)?;
        Some(block.hash)
    }

    fn contact(&self, server: &ServerObservation) -> Option<&Contact> {
        self.contacts
            .iter()
            .find(|contact| contact.id.as_ref() == Some(&server.id))
    }

    fn query(&self, address: &RpcAddress, queries: &[Query]) -> Result<BatchResponse, NoResponse> {
        self.network.query(address, queries, self.request_timeout)
    }
}

/// Adds what op-conductor reports about its backends. The op-node's own response is kept, because
/// it has more facts. So is its own failure, unless op-conductor reaches the op-node.
fn add_proxied_backends(server: &mut ServerObservation, backends: ProxiedBackends) {
    server.proxy = backends.proxy;
    server.execution_client = backends.execution_client;
    match (&server.op_node, &backends.op_node) {
        (Backend::NotVisible, _)
        | (Backend::Failed(_), Backend::Responding(_) | Backend::Reachable) => {
            server.op_node = backends.op_node;
        }
        _ => {}
    }
}

/// Removes each unidentified response that repeats a member's, if all members respond. Its URL is
/// then just another name of that member, such as a load balancer.
fn drop_duplicate_responses(observations: &mut Observations) {
    let servers = &observations.servers;
    if servers.iter().all(|server| server.conductor.is_ok()) {
        observations.unidentified.retain(|unidentified| {
            servers
                .iter()
                .all(|server| server.conductor != unidentified.conductor)
        });
    }
}

/// Compares the heads of all op-nodes. `block_hash` returns a server's hash at a block number.
fn compare_branches(
    observations: &Observations,
    block_hash: impl Fn(&ServerObservation, u64) -> Option<Hash>,
) -> Branches {
    let heads: Vec<(&ServerObservation, BlockRef)> = observations
        .all_servers()
        .filter_map(|server| Some((server, server.op_node.status()?.unsafe_head)))
        .collect();
    let Some((highest_server, highest)) = heads.iter().max_by_key(|(_, head)| head.number) else {
        return Branches::Unknown;
    };
    let blocks: Vec<BlockRef> = heads.iter().map(|(_, head)| *head).collect();
    compare_heads(&blocks, highest, |number| {
        block_hash(highest_server, number)
    })
}
