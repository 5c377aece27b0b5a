//! Asks the followers whether their execution clients keep up with the chain.
//!
//! Only `optimism_outputAtBlock` shows that. With `--syncmode=execution-layer`, op-node reports each
//! gossiped block as its head, and `eth_syncing` is `false` on a client without peers. The call holds
//! up op-node's event loop, so the leader does not get it here. (op-node/rollup/driver/driver.go
//! BlockRefWithStatus)

use std::thread::sleep;
use std::time::{Duration, Instant};

use super::Sampler;
use crate::host::threads::map_concurrently;
use crate::rpc::responses::OutputAtBlock;
use crate::rpc::{CallError, Query};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{
    Backend, ClientSync, Identity, NoResponse, Observations, ServerObservation,
};

/// The pause before a missing block is requested again.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The time for which a fault is believed, before the follower is asked again.
const FAULT_LIFETIME: Duration = Duration::from_secs(1);
/// The time in which the leader's head must reach the target of a transfer.
const MAX_HEAD_DELAY: Duration = Duration::from_secs(2);

/// The answer to the question whether an execution client has a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::status::observe) enum BlockLookup {
    Found,
    NotFound,
    /// The call has returned another error. A program may be down, or the client may be pruned.
    Failed,
    TimedOut,
    /// The request has failed in another way, or the method is not available.
    Unanswered,
}

/// The state of a follower's backends, according to one probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Sync(ClientSync),
    ClientDown,
    OpNodeDown,
    /// The client may hang, or only be slow.
    TimedOut,
}

/// An outcome that later samples reuse, because a follower's proxy logs a warning for each call.
#[derive(Debug, Clone, Copy)]
pub(super) struct ClientProbe {
    outcome: Outcome,
    expires_at: Duration,
}

impl Sampler<'_> {
    /// Adds to a sample whether the execution client of each follower has a recent block.
    pub(in crate::status::observe) fn probe_clients(&mut self, observations: &mut Observations) {
        let view = ClusterView::new(observations);
        let probes = map_concurrently(&observations.servers, |server| {
            if !needs_probe(&view, server) {
                return None;
            }
            match self.client_probes.get(&server.id) {
                Some(probe) if self.elapsed() < probe.expires_at => Some(*probe),
                _ => Some(self.probe_client(server, view.recent_block(server)?)),
            }
        });

        self.client_probes.clear();
        for (server, probe) in observations.servers.iter_mut().zip(probes) {
            let Ok(Some(probe)) = probe else {
                continue;
            };
            self.client_probes.insert(server.id.clone(), probe);
            match probe.outcome {
                Outcome::Sync(sync) => server.client_sync = sync,
                Outcome::ClientDown => {
                    server.execution_client = Backend::Failed(NoResponse::BackendError);
                }
                Outcome::OpNodeDown if server.op_node == Backend::NotVisible => {
                    server.op_node = Backend::Failed(NoResponse::BackendError);
                }
                // The sample has newer evidence about this op-node, and a timeout proves nothing.
                Outcome::OpNodeDown | Outcome::TimedOut => {}
            }
        }
    }

    fn probe_client(&self, server: &ServerObservation, number: u64) -> ClientProbe {
        let outcome = match self.wait_for_block(server, number, RETRY_INTERVAL) {
            BlockLookup::Found => Outcome::Sync(ClientSync::Current),
            BlockLookup::NotFound => Outcome::Sync(sync_without_block(server)),
            BlockLookup::Failed => self.find_failed_backend(server),
            BlockLookup::TimedOut => Outcome::TimedOut,
            BlockLookup::Unanswered => Outcome::Sync(ClientSync::Unknown),
        };
        let lifetime = match outcome {
            Outcome::Sync(ClientSync::Current | ClientSync::Unknown) | Outcome::TimedOut => {
                self.timeouts.failover
            }
            _ => FAULT_LIFETIME,
        };
        ClientProbe {
            outcome,
            expires_at: self.elapsed() + lifetime,
        }
    }

    /// Asks a follower's op-conductor which of its backends is down, if any.
    fn find_failed_backend(&self, server: &ServerObservation) -> Outcome {
        if let Some(backends) = self.query_follower_proxy(server) {
            if backends.execution_client == Backend::Failed(NoResponse::BackendError) {
                return Outcome::ClientDown;
            }
            if backends.op_node == Backend::Failed(NoResponse::BackendError) {
                return Outcome::OpNodeDown;
            }
        }
        Outcome::Sync(ClientSync::Unknown)
    }

    /// Marks the standbys that do not receive the head that the leader has in this sample. In a
    /// halt, no block is on its way, and the diagnosis compares the servers.
    pub(in crate::status::observe) fn probe_leader_head(&self, observations: &mut Observations) {
        let view = ClusterView::new(observations);
        let leader_node = view.leader.and_then(|leader| leader.op_node.status());
        let (Some(leader_node), true) = (leader_node, view.is_advancing()) else {
            return;
        };
        let number = leader_node.unsafe_head.number;
        let results = map_concurrently(&observations.servers, |server| {
            server.is_voter()
                && needs_probe(&view, server)
                && !view.lacks_blocks(server)
                && self.misses_leader_head(server, number)
        });
        for (server, is_missing) in observations.servers.iter_mut().zip(results) {
            if is_missing == Ok(true) {
                server.missing_leader_head = Some(number);
            }
        }
    }

    /// Returns whether the block does not arrive, or the lookup times out for the second time in a
    /// row. A transfer to a client that hangs would halt the chain.
    fn misses_leader_head(&self, server: &ServerObservation, number: u64) -> bool {
        match self.wait_for_block(server, number, MAX_HEAD_DELAY) {
            BlockLookup::NotFound => true,
            BlockLookup::TimedOut => {
                let probe = self.client_probes.get(&server.id);
                probe.is_some_and(|probe| probe.outcome == Outcome::TimedOut)
            }
            BlockLookup::Found | BlockLookup::Failed | BlockLookup::Unanswered => false,
        }
    }

    /// Looks up a block, and repeats that for `patience` while the block is not found.
    fn wait_for_block(
        &self,
        server: &ServerObservation,
        number: u64,
        patience: Duration,
    ) -> BlockLookup {
        let mut lookup = self.look_up_block(server, number);
        let started = Instant::now();
        while lookup == BlockLookup::NotFound {
            sleep(RETRY_INTERVAL);
            let is_last_attempt = started.elapsed() >= patience;
            lookup = self.look_up_block(server, number);
            if is_last_attempt {
                break;
            }
        }
        lookup
    }

    /// Asks whether the execution client of `server` has a block with this number. This works
    /// through a follower too, because op-conductor forwards the call before it checks for
    /// leadership. (op-conductor/rpc/node_proxy.go OutputAtBlock)
    pub(in crate::status::observe) fn look_up_block(
        &self,
        server: &ServerObservation,
        number: u64,
    ) -> BlockLookup {
        let mut lookup = BlockLookup::Unanswered;
        let Some(contact) = self.contact(server) else {
            return lookup;
        };
        let mut addresses = Vec::new();
        if !server.has_wrong_url {
            addresses.extend(&contact.op_node);
        }
        addresses.extend(&contact.conductor);
        // A firewall in front of op-node would cost another timeout.
        if server.op_node_rpc_failure.is_some() {
            addresses.reverse();
        }

        let query = Query::OutputAtBlock(number);
        for address in addresses {
            let response = match self.query(contact, address, &[query]) {
                Ok(response) => response,
                // The other address leads to the same op-node.
                Err(NoResponse::Timeout) => return BlockLookup::TimedOut,
                Err(_) => continue,
            };
            match response.error(query) {
                Some(CallError::BlockNotFound) => return BlockLookup::NotFound,
                Some(CallError::NotLeader) => return BlockLookup::Found,
                Some(CallError::Other) => lookup = BlockLookup::Failed,
                _ if response.result::<OutputAtBlock>(query).is_some() => {
                    return BlockLookup::Found;
                }
                _ => {}
            }
        }
        lookup
    }
}

/// Returns what it means that the client of `server` lacks a block. A visible op-node is never
/// asked for a block above its own head.
pub(super) fn sync_without_block(server: &ServerObservation) -> ClientSync {
    if server.op_node.status().is_some() {
        ClientSync::BehindOpNode
    } else {
        ClientSync::BehindChain
    }
}

/// Returns whether `server` is an identified follower without a known fault. The diagnosis examines
/// the other servers, whose op-nodes may hang.
fn needs_probe(view: &ClusterView<'_>, server: &ServerObservation) -> bool {
    let may_sequence = view.is_leader(server)
        || server.responds_as_leader()
        || server.has_override()
        || server.is_sequencing() == Some(true);
    let has_failed = server.is_healthy() == Some(false) || server.has_failed_backend();
    let is_identified = server.response().is_some() && server.identity != Identity::Guessed;
    is_identified && !may_sequence && !has_failed
}
