//! Takes one sample of a cluster: queries its servers, and then reads the local logs.

mod absence;
mod address_conflicts;
mod backend_urls;
mod clients;
mod diagnosis;
mod loopback_address;
mod quiet;
mod requests;
mod versions;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use backend_urls::count_each_sequencer_once;
pub(super) use clients::BlockLookup;
use clients::ClientProbe;
use requests::RequestDestination;

use super::StatusTimeouts;
use super::branches::compare_branches;
use super::first_election::correct_voters_from_responses;
use super::lag::confirm_lag;
use super::local_server::LocalConductor;
use super::network::NetworkView;
use super::op_node_urls::{NodeResponses, are_different, find_wrong_urls};
use super::raft_log::LogExtent;
use super::responses::{
    CONDUCTOR_QUERIES, FOLLOWER_PROXY_QUERIES, LEADER_PROXY_QUERIES, OP_NODE_QUERIES,
    ProxiedBackends, decode_conductor, decode_direct, decode_proxied, missing_head_reason,
    names_other_leader,
};
use super::roster::{ConductorResponse, Contact, Roster};
use super::silent_addresses::SilentAddresses;
use crate::host::threads::{join, map_concurrently};
use crate::payload::{Ancestry, Hash};
use crate::raft::Server;
use crate::rpc::responses::{ExecutionBlock, OutputAtBlock, RollupConfig, SyncStatus};
use crate::rpc::{Query, RpcAddress};
use crate::status::observation::{
    Backend, BlockRef, ClientSync, Identity, NoResponse, NodeApi, Observations, OpNodeObservation,
    PortState, ProxyState, Route, RpcEndpoint, ServerObservation, Vantage,
};
use crate::status::timeline::Sample;

/// How often the responses of one sample can lead to further addresses.
const MAX_DISCOVERY_ROUNDS: usize = 3;

/// The responses of one server, before they are compared with those of the others.
struct ServerSample {
    /// The server, with the response of its op-node's own address.
    server: ServerObservation,
    proxied: Option<ProxiedBackends>,
    direct_config: Option<RollupConfig>,
    proxied_config: Option<RollupConfig>,
}

/// Takes samples of one cluster, and remembers what earlier samples have shown.
#[derive(Debug)]
pub(super) struct Sampler<'a> {
    network: &'a NetworkView,
    roster: Roster,
    locals: Vec<LocalConductor>,
    vantage: Vantage,
    timeouts: StatusTimeouts,
    request_timeout: Duration,
    started: Instant,
    is_quiet: bool,
    silent_addresses: SilentAddresses<RequestDestination>,
    /// The parents of all heads that were seen.
    ancestry: Ancestry,
    /// The number of each server's latest head, even if its URL was taken to be wrong.
    head_numbers: BTreeMap<String, u64>,
    /// The latest probe of each follower's execution client, by server id.
    client_probes: BTreeMap<String, ClientProbe>,
    /// The contacts of the latest sample.
    contacts: Vec<Contact>,
    rollup_config: RollupConfig,
}

impl<'a> Sampler<'a> {
    pub(super) fn new(
        network: &'a NetworkView,
        roster: Roster,
        locals: Vec<LocalConductor>,
        vantage: Vantage,
        timeouts: StatusTimeouts,
    ) -> Sampler<'a> {
        // The user's URLs may lead through a distant gateway.
        let request_timeout = if roster.has_user_targets() {
            timeouts.remote_request
        } else {
            timeouts.request
        };
        Sampler {
            network,
            roster,
            locals,
            vantage,
            timeouts,
            request_timeout,
            started: Instant::now(),
            is_quiet: false,
            silent_addresses: SilentAddresses::new(),
            ancestry: Ancestry::default(),
            head_numbers: BTreeMap::new(),
            client_probes: BTreeMap::new(),
            contacts: Vec::new(),
            rollup_config: RollupConfig::default(),
        }
    }

    fn elapsed(&self) -> Duration {
        self.started.elapsed()
    }

    /// Lets the times of further samples count from now.
    pub(super) fn restart_clock(&mut self) {
        self.started = Instant::now();
    }

    pub(super) fn timeouts(&self) -> StatusTimeouts {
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

    /// Takes a sample. Unless an op-node's own address fails, it sends no request that makes a
    /// follower log a warning.
    pub(super) fn sample(&mut self) -> Sample {
        let mut responses = self.query_conductors();
        let foreign_cluster = self.roster.find_foreign_cluster(&responses);
        // The op-node beside a misdirected op-conductor is probably that of the other chain too. If
        // only another cluster responds, that goes for every op-node.
        for (contact, response) in &mut responses {
            if foreign_cluster.is_some() || self.is_misdirected(contact, response) {
                contact.op_node = None;
                contact.is_foreign = true;
            }
        }
        let mut observations = Observations {
            vantage: self.vantage,
            foreign_cluster: foreign_cluster.map(Box::new),
            ..Observations::default()
        };
        let results = map_concurrently(&responses, |(contact, response)| {
            self.observe_server(contact, response)
        });
        let taken_at = self.elapsed();
        self.contacts = responses.into_iter().map(|(contact, _)| contact).collect();
        let mut samples = Vec::new();
        for (contact, result) in self.contacts.iter().zip(results) {
            samples.push(result.unwrap_or_else(|_| ServerSample {
                server: self.blank_server(contact),
                proxied: None,
                direct_config: None,
                proxied_config: None,
            }));
        }
        self.compare_backend_urls(&mut samples);
        let servers = self.reconcile(samples);
        for (contact, server) in self.contacts.iter().zip(servers) {
            if contact.id.is_some() {
                observations.servers.push(server);
            } else {
                observations.unidentified.push(server);
            }
        }
        drop_duplicate_responses(&mut observations);
        correct_voters_from_responses(&mut observations);

        if !self.is_quiet {
            self.observe_chain(&mut observations);
            confirm_lag(&mut observations, |server| self.query_head(server));
        }
        count_each_sequencer_once(&mut observations);
        self.observe_local_servers(&mut observations, LogExtent::Tail);
        Sample {
            observations,
            taken_at,
            has_open_requests: self.silent_addresses.take_has_open_requests(),
        }
    }

    /// Returns whether the members file shows that the URL of `contact` leads to another cluster.
    fn is_misdirected(&self, contact: &Contact, response: &ConductorResponse) -> bool {
        response.as_ref().is_ok_and(|response| {
            self.roster.is_foreign(response)
                && self.roster.accept(contact, response.clone()) == Err(NoResponse::OtherCluster)
        })
    }

    /// Queries every op-conductor once, including those that the responses lead to.
    fn query_conductors(&mut self) -> Vec<(Contact, ConductorResponse)> {
        let mut responses: Vec<(Contact, ConductorResponse)> = Vec::new();
        let mut contacts = self.roster.contacts(self.network);
        for _ in 0..MAX_DISCOVERY_ROUNDS {
            let mut pending = contacts.clone();
            pending.retain(|contact| {
                !responses
                    .iter()
                    .any(|(queried, _)| queried.has_same_address(contact))
            });
            if pending.is_empty() {
                break;
            }
            let results = map_concurrently(&pending, |contact| {
                let address = contact.conductor.as_ref().ok_or(NoResponse::NotQueried)?;
                decode_conductor(&self.poll(contact, address, &CONDUCTOR_QUERIES)?)
            });
            for (contact, result) in pending.into_iter().zip(results) {
                responses.push((contact, result.unwrap_or(Err(NoResponse::NotQueried))));
            }
            self.roster.learn(&responses);
            contacts = self.roster.contacts(self.network);
        }

        let mut matched = Vec::new();
        for contact in contacts {
            let found = responses
                .iter()
                .find(|(queried, _)| queried.has_same_address(&contact));
            matched.push((
                contact,
                found.map_or(Err(NoResponse::NotQueried), |(_, response)| {
                    response.clone()
                }),
            ));
        }
        matched
    }

    /// Queries the backends of a server, and probes its Raft port.
    fn observe_server(&self, contact: &Contact, response: &ConductorResponse) -> ServerSample {
        // Only an op-conductor that acts as the leader returns the responses of its backends. A
        // possible load balancer is not asked, because it may choose another server this time.
        let forwards_calls = contact.identity != Identity::Guessed
            && !contact.is_foreign
            && response
                .as_ref()
                .is_ok_and(|conductor| conductor.is_leader || conductor.has_override)
            && self.may_use_proxy(contact);
        let mut server = self.blank_server(contact);
        server.conductor = response
            .clone()
            .and_then(|response| self.roster.accept(contact, response));
        if let (Ok(_), Some(address)) = (response, &contact.conductor) {
            server.rpc.route = self.route(contact, address);
        }
        // The leader of another cluster is asked too, because it may be a second sequencer of this
        // chain.
        let proxy_address =
            if forwards_calls && (server.conductor.is_ok() || server.is_in_other_cluster()) {
                contact.conductor.as_ref()
            } else {
                None
            };
        let (direct, proxied) = join(
            || Some(self.timed_poll(contact, contact.op_node.as_ref()?, &OP_NODE_QUERIES)),
            || Some(self.timed_poll(contact, proxy_address?, &LEADER_PROXY_QUERIES)),
        );
        let proxied = match (&proxied, response) {
            (Some((Ok(batch), ..)), Ok(earlier)) if names_other_leader(batch, earlier) => None,
            _ => proxied,
        };
        self.check_raft_address(contact, &mut server);
        server.address_conflict = self.find_address_conflict(contact);
        server.loopback_address = self.find_loopback_address(contact, &server);
        server.loopback_listener = self.find_loopback_listener(contact);
        server.is_absent_here = self.is_absent_here(contact, &server);

        let mut sample = ServerSample {
            server,
            proxied: None,
            direct_config: None,
            proxied_config: None,
        };
        if let Ok(Some((response, requested_at, response_time))) = direct {
            sample.direct_config = response
                .as_ref()
                .ok()
                .and_then(|response| response.result(Query::RollupConfig));
            let decoded = response.and_then(|response| {
                decode_direct(&response).ok_or_else(|| missing_head_reason(&response))
            });
            if decoded.is_ok()
                && let (Some(rpc), Some(address)) =
                    (&mut sample.server.op_node_rpc, &contact.op_node)
            {
                rpc.route = self.route(contact, address);
            }
            sample.server.op_node = match decoded {
                Ok(op_node) => Backend::Responding(OpNodeObservation {
                    requested_at: Some(requested_at),
                    response_time,
                    ..op_node
                }),
                Err(reason) => {
                    sample.server.op_node_rpc_failure = Some(reason.clone());
                    Backend::Failed(reason)
                }
            };
        }
        if let Some((response, requested_at, response_time)) = proxied {
            let mut backends = decode_proxied(&response);
            if let Backend::Responding(op_node) = &mut backends.op_node {
                op_node.requested_at = Some(requested_at);
                op_node.response_time = response_time;
            }
            sample.proxied = Some(backends);
            sample.proxied_config = response
                .ok()
                .and_then(|response| response.result(Query::RollupConfig));
        } else if !self.is_quiet {
            sample.proxied = self.confirm_op_node_failure(contact, &sample.server);
        }
        sample
    }

    /// Asks a follower's op-conductor whether it reaches the op-node whose own address has failed.
    /// That op-node may just listen on loopback, but if it is down, the health flag shows it only
    /// after the next health check, which can be a minute away.
    fn confirm_op_node_failure(
        &self,
        contact: &Contact,
        server: &ServerObservation,
    ) -> Option<ProxiedBackends> {
        let has_responded = matches!(
            server.op_node_rpc_failure.as_ref()?,
            NoResponse::NoHead { .. }
        );
        if has_responded || server.response().is_none() || server.identity == Identity::Guessed {
            return None;
        }
        let response = self.poll(
            contact,
            contact.conductor.as_ref()?,
            &FOLLOWER_PROXY_QUERIES,
        );
        Some(self.discard_unproven_backends(contact, decode_proxied(&response)))
    }

    /// Resolves and probes the Raft address of a member, and withdraws an identity that lacks
    /// evidence.
    fn check_raft_address(&self, contact: &Contact, server: &mut ServerObservation) {
        let Some(member) = &contact.member else {
            return;
        };
        server.raft_endpoints = self.network.raft_endpoints(member);
        if contact.is_unmanaged {
            return;
        }

        // From a member's host, the Raft ports of the other members are always probed. The host's
        // own port is not, because behind NAT a host may be unable to reach its advertised address.
        let is_observer = contact.local.is_some() && contact.namespace().is_none();
        let is_peer = self.vantage != Vantage::Remote && !is_observer;
        if is_peer || server.conductor.is_err() || contact.own_address.is_some() {
            let port = self.poll_raft_port(server.raft_endpoints.clone());
            // A firewall may admit only the members to the Raft port. From any other host, a failed
            // connection proves nothing, so only an open port is recorded.
            if port == PortState::Open || self.vantage != Vantage::Remote {
                server.raft_port = port;
            }
        }

        let Ok(response) = &server.conductor else {
            return;
        };
        // A server that knows no leader and announces another Raft address may have moved. Both
        // addresses are resolved first, because a name and an IP address can mean one endpoint.
        if response.leader_id.is_none()
            && let Some(announced) = &contact.announced_address
        {
            let moved = Server {
                address: announced.as_str().to_owned(),
                ..member.clone()
            };
            let endpoints = self.network.raft_endpoints(&moved);
            if !endpoints
                .iter()
                .any(|endpoint| server.raft_endpoints.contains(endpoint))
            {
                server.announced_address = Some(announced.clone());
            }
        }
        // Without members, nothing shows that the guessed port belongs to this server.
        if server.rpc.is_derived && response.members.is_empty() {
            server.identity = Identity::Guessed;
        }
        // The URL may be a load balancer, so its response counts only if the member is seen to be
        // up at its own address.
        if let Some(address) = &contact.own_address
            && server.raft_port != PortState::Open
            && self
                .poll(contact, address, &CONDUCTOR_QUERIES)
                .and_then(|response| decode_conductor(&response))
                .is_err()
        {
            server.identity = Identity::Confirmed;
            server.conductor = Err(NoResponse::Unconfirmed);
        }
    }

    /// Combines the direct and the proxied responses of each server, without those that come from
    /// another server or chain.
    fn reconcile(&mut self, samples: Vec<ServerSample>) -> Vec<ServerObservation> {
        debug_assert_eq!(samples.len(), self.contacts.len());
        // An op-node URL may be wrong, so the op-node behind an op-conductor defines the chain.
        let proxied_config = samples
            .iter()
            .filter(|sample| sample.server.conductor.is_ok())
            .find_map(|sample| sample.proxied_config);
        // Next come the op-nodes of the servers whose op-conductors respond as members.
        let direct_config = samples
            .iter()
            .filter(|sample| sample.direct_config.is_some())
            .min_by_key(|sample| {
                (
                    sample.server.is_in_other_cluster(),
                    sample.server.conductor.is_err(),
                )
            })
            .and_then(|sample| sample.direct_config);
        self.rollup_config = proxied_config
            .or(direct_config)
            .unwrap_or(self.rollup_config);

        let nodes: Vec<_> = self
            .contacts
            .iter()
            .zip(&samples)
            .map(|(contact, sample)| NodeResponses {
                contact,
                direct: &sample.server.op_node,
                proxied: sample
                    .proxied
                    .as_ref()
                    .and_then(|backends| backends.op_node.status()),
                rollup_config: sample.direct_config.unwrap_or_default(),
                earlier_number: self.head_numbers.get(&sample.server.id).copied(),
            })
            .collect();
        let wrong_urls = find_wrong_urls(&nodes, self.rollup_config, &self.ancestry, self.network);
        for (node, sample) in nodes.iter().zip(&samples) {
            if let Some(op_node) = node.proxied.or(node.direct.status()) {
                self.ancestry.insert(op_node.unsafe_head);
                self.head_numbers
                    .insert(sample.server.id.clone(), op_node.unsafe_head.number);
            }
        }

        let mut servers = Vec::new();
        for (sample, has_wrong_url) in samples.into_iter().zip(wrong_urls) {
            let mut server = sample.server;
            if has_wrong_url {
                server.has_wrong_url = true;
                server.op_node = Backend::NotVisible;
                server.op_node_rpc = None;
            }
            let genesis_hash = sample
                .proxied_config
                .and_then(|config| config.genesis_hash());
            if let Some(backends) = sample.proxied
                && !are_different(genesis_hash, self.rollup_config.genesis_hash())
            {
                add_proxied_backends(&mut server, backends);
            }
            servers.push(server);
        }
        servers
    }

    /// Returns a server with the addresses of `contact`, and without any response.
    fn blank_server(&self, contact: &Contact) -> ServerObservation {
        let mut rpc = contact
            .conductor
            .as_ref()
            .map(|address| self.endpoint(address, contact))
            .unwrap_or_default();
        rpc.is_derived = contact.target_index.is_none();
        if let Some(number) = contact.url_number {
            rpc.display += &format!(" (URL {number})");
        }
        let id = contact.id.clone().unwrap_or_else(|| rpc.display.clone());
        ServerObservation {
            identity: contact.identity,
            is_listed: contact.is_listed,
            is_unmanaged: contact.is_unmanaged,
            listed_as: contact.listed_as.clone(),
            has_wrong_url: contact.has_wrong_url,
            op_node_rpc: contact
                .op_node
                .as_ref()
                .map(|address| self.endpoint(address, contact)),
            ..ServerObservation::new(&id, contact.member.clone(), rpc)
        }
    }

    fn endpoint(&self, address: &RpcAddress, contact: &Contact) -> RpcEndpoint {
        RpcEndpoint {
            display: address.to_string(),
            // A gateway may route by host name, so the user's own URL is kept.
            command_url: if contact.is_named_by_user() {
                address.to_command_argument()
            } else {
                self.with_network(contact, |network| network.resolved_command_url(address))
                    .flatten()
            },
            is_derived: false,
            netns_pid: contact.namespace().and_then(|local| local.process.pid),
            route: None,
        }
    }

    fn route(&self, contact: &Contact, address: &RpcAddress) -> Option<Route> {
        self.with_network(contact, |network| Route {
            address: address.clone(),
            ips: network.resolve(&address.host),
        })
    }

    fn observe_chain(&mut self, observations: &mut Observations) {
        for op_node in observations
            .all_servers()
            .filter_map(|server| server.op_node.status())
        {
            self.ancestry.insert(op_node.unsafe_head);
        }
        observations.chain.block_time = self.rollup_config.block_time();
        observations.chain.genesis_hash = self.rollup_config.genesis_hash();
        observations.chain.chain_id = self.rollup_config.chain_id;
        compare_branches(observations, &self.ancestry, |server, number| {
            self.query_block_hash(server, number)
        });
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
            let op_node_head = server.op_node.status().map(|op_node| op_node.unsafe_head);
            let head = server.client_head.or(op_node_head).or(highest_head);
            if let Some(response) = server.response() {
                local.record_response(response);
            }
            local.read_log(head, extent, self.timeouts.files);
            server.local = Some(local.facts.clone());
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

    /// Asks for the unsafe head alone, so that no other call delays the response.
    fn query_head(&self, server: &ServerObservation) -> Option<BlockRef> {
        let contact = self.contact(server)?;
        let address = if server.proxy == ProxyState::Enabled {
            contact.conductor.as_ref()?
        } else {
            contact.op_node.as_ref()?
        };
        let response = self.query(contact, address, &[Query::SyncStatus]).ok()?;
        Some(response.result::<SyncStatus>(Query::SyncStatus)?.unsafe_l2)
    }

    /// Asks the op-node or else the execution client of `server` for the hash of a block.
    pub(super) fn query_block_hash(&self, server: &ServerObservation, number: u64) -> Option<Hash> {
        let contact = self.contact(server)?;
        let query = Query::OutputAtBlock(number);
        let from_op_node = contact.op_node.as_ref().and_then(|address| {
            self.query(contact, address, &[query])
                .ok()?
                .result::<OutputAtBlock>(query)
        });
        if let Some(output) = from_op_node {
            return Some(output.block_ref.hash);
        }
        // An op-conductor answers this call only while it acts as the leader, so it is asked only
        // if it has returned its client's latest block in this sample.
        server.execution_client.status()?;
        let query = Query::Block(number);
        let block: ExecutionBlock = self
            .query(contact, contact.conductor.as_ref()?, &[query])
            .ok()?
            .result(query)?;
        (block.number() == Some(number)).then_some(block.hash)
    }

    pub(super) fn contact(&self, server: &ServerObservation) -> Option<&Contact> {
        self.contacts
            .iter()
            .find(|contact| contact.id.as_ref() == Some(&server.id))
    }
}

/// Adds what op-conductor reports about its backends to `server`.
///
/// If op-node has responded directly, that response is kept, because it has more facts. If the
/// direct request has failed, op-node may only be unreachable from this host, so op-conductor's
/// result replaces the failure.
fn add_proxied_backends(server: &mut ServerObservation, backends: ProxiedBackends) {
    server.proxy = backends.proxy;
    server.execution_client = backends.execution_client;
    if backends.is_client_behind {
        server.client_sync = ClientSync::BehindOpNode;
    }
    match (&mut server.op_node, &backends.op_node) {
        // A gateway may hide the admin API that op-conductor reaches.
        (Backend::Responding(direct), Backend::Responding(proxied))
            if direct.is_sequencing.is_none() && proxied.is_sequencing.is_some() =>
        {
            direct.is_sequencing = proxied.is_sequencing;
            direct.missing_apis.retain(|api| *api != NodeApi::Admin);
        }
        // op-node has responded directly, but without a head. That result is kept, because a
        // follower's op-conductor shows only whether its own call to op-node has succeeded.
        (
            Backend::Failed(NoResponse::NoHead { .. }),
            Backend::Reachable | Backend::Failed(NoResponse::BackendError),
        ) => {}
        (Backend::NotVisible, _)
        | (
            Backend::Failed(_),
            Backend::Responding(_)
            | Backend::Reachable
            | Backend::Failed(NoResponse::NoHead { .. } | NoResponse::BackendError),
        ) => {
            server.op_node = backends.op_node;
        }
        _ => {}
    }
}

/// Removes each unidentified response that is known to come from a member. Its URL is then just
/// another name of that member, such as a load balancer.
fn drop_duplicate_responses(observations: &mut Observations) {
    let servers = &observations.servers;
    let do_all_respond = servers.iter().all(|server| server.conductor.is_ok());
    observations
        .unidentified
        .retain(|unidentified| match &unidentified.conductor {
            Ok(response) if response.is_leader => servers
                .iter()
                .all(|server| response.leader_id.as_ref() != Some(&server.id)),
            Ok(_) if do_all_respond => servers
                .iter()
                .all(|server| server.conductor != unidentified.conductor),
            _ => true,
        });
}
