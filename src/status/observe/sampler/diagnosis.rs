//! The queries that explain a failed check. They are sent once, after its last sample.
//!
//! If an op-node's URL fails, a call is forwarded through that server's op-conductor, because the
//! op-node may only be listening on loopback.

use super::clients::{BlockLookup, sync_without_block};
use super::{Sampler, add_proxied_backends};
use crate::host::threads::{join, map_concurrently};
use crate::rpc::responses::ExecutionBlock;
use crate::rpc::{Query, RpcAddress};
use crate::status::cluster_view::ClusterView;
use crate::status::observation::{
    Backend, BlockRef, ChainProgress, Identity, NoResponse, Observations, ProxyState,
    ServerObservation,
};
use crate::status::observe::branches::find_last_common_block;
use crate::status::observe::first_election::correct_voters_from_files;
use crate::status::observe::raft_log::LogExtent;
use crate::status::observe::responses::{
    CONDUCTOR_QUERIES, FOLLOWER_PROXY_QUERIES, ProxiedBackends, decode_conductor, decode_proxied,
};

impl Sampler<'_> {
    /// Adds the facts that are too costly or too noisy to gather in every sample.
    pub(in crate::status::observe) fn diagnose(&mut self, observations: &mut Observations) {
        let is_advancing = matches!(
            observations.chain.progress,
            ChainProgress::Advancing | ChainProgress::BeforeGenesis { .. }
        );
        self.discard_balanced_responses(observations);
        self.diagnose_backends(observations);

        let deadline = self.elapsed() + self.timeouts.failover;
        observations.chain.last_common_block =
            find_last_common_block(observations, |server, number| {
                if self.elapsed() > deadline {
                    return None;
                }
                self.query_block_hash(server, number)
            });

        for local in &mut self.locals {
            local.find_supervisor();
            correct_voters_from_files(observations, local, self.timeouts.files);
        }
        for server in &mut observations.servers {
            server.client_head = self.query_local_client_head(server);
        }
        // The entire log is needed only to find blocks that an execution client has lost.
        let has_client_head = observations
            .all_servers()
            .any(|server| server.client_head.is_some());
        if is_advancing && !has_client_head {
            self.update_local_facts(observations);
        } else {
            self.observe_local_servers(observations, LogExtent::Complete);
        }
    }

    /// Discards a pause or an override that a URL does not report consistently, so that no command
    /// goes to a load balancer. A check can end before its samples have revealed one.
    fn discard_balanced_responses(&self, observations: &mut Observations) {
        let server_count = observations.servers.len();
        let results = map_concurrently(&observations.servers, |server| {
            server.identity == Identity::Assumed
                && (server.is_paused() == Some(true) || server.has_override())
                && self.contradicts_sample(server, server_count)
        });
        for (server, is_balancer) in observations.servers.iter_mut().zip(results) {
            if is_balancer == Ok(true) {
                server.conductor = Err(NoResponse::Unconfirmed);
            }
        }
    }

    /// Returns whether one of `request_count` requests finds another pause or override at the URL of
    /// `server` than the sample did.
    fn contradicts_sample(&self, server: &ServerObservation, request_count: usize) -> bool {
        let (Some(contact), Some(sampled)) = (self.contact(server), server.response()) else {
            return false;
        };
        let Some(address) = &contact.conductor else {
            return false;
        };
        let responses = map_concurrently(&vec![address; request_count], |address| {
            decode_conductor(&self.query(contact, address, &CONDUCTOR_QUERIES)?)
        });
        responses.into_iter().flatten().flatten().any(|response| {
            let is_resumed = sampled.is_paused == Some(true) && response.is_paused == Some(false);
            is_resumed || response.has_override != sampled.has_override
        })
    }

    /// Finds out whether the op-node or the execution client of a suspicious server has failed.
    fn diagnose_backends(&self, observations: &mut Observations) {
        let view = ClusterView::new(observations);
        let results = map_concurrently(&observations.servers, |server| {
            let is_unhealthy = server.is_healthy() == Some(false);
            if !is_unhealthy && !view.is_stalled() && !view.is_behind(server) {
                return (None, false);
            }
            let (lacks_head, backends) = join(
                || self.does_client_lack_head(&view, server),
                || self.query_follower_proxy(server),
            );
            (backends, lacks_head == Ok(true))
        });
        for (server, result) in observations.servers.iter_mut().zip(results) {
            let (backends, lacks_head) = result.unwrap_or_default();
            if let Some(backends) = backends {
                add_proxied_backends(server, backends);
            }
            if lacks_head {
                server.client_sync = sync_without_block(server);
            }
        }
    }

    /// Queries the backends of a responding op-conductor, unless the sample has already done so.
    pub(super) fn query_follower_proxy(
        &self,
        server: &ServerObservation,
    ) -> Option<ProxiedBackends> {
        if server.response().is_none() || server.proxy != ProxyState::Unknown {
            return None;
        }
        let contact = self.contact(server)?;
        let response = self.query(
            contact,
            contact.conductor.as_ref()?,
            &FOLLOWER_PROXY_QUERIES,
        );
        Some(self.discard_unproven_backends(contact, decode_proxied(&response)))
    }

    /// Asks an op-node for its own unsafe head by number, which it looks up in its execution client.
    /// A client that was killed restarts without its last blocks, and op-node does not notice.
    ///
    /// In a halt, an op-node whose head is not visible is asked for a recent block, so that
    /// leadership is not transferred to it in vain.
    fn does_client_lack_head(&self, view: &ClusterView<'_>, server: &ServerObservation) -> bool {
        let can_use_proxy = server.response().is_some()
            && server.identity != Identity::Guessed
            && !server.has_failed_backend();
        let number = match server.op_node.status() {
            Some(op_node) => Some(op_node.unsafe_head.number),
            None if view.is_stalled() && can_use_proxy => view.recent_block(server),
            None => None,
        };
        number.is_some_and(|number| self.look_up_block(server, number) == BlockLookup::NotFound)
    }

    /// Asks the execution client of a local server for its latest block, if op-node reports another
    /// one or none.
    fn query_local_client_head(&self, server: &ServerObservation) -> Option<BlockRef> {
        let has_no_head = matches!(server.op_node, Backend::Failed(NoResponse::NoHead { .. }));
        if !server.is_client_behind() && !has_no_head {
            return None;
        }
        let contact = self.contact(server)?;
        let url = contact.local.as_ref()?.process.flags.get("execution.rpc")?;
        let response = self
            .query(contact, &RpcAddress::from_url(url)?, &[Query::LatestBlock])
            .ok()?;
        response
            .result::<ExecutionBlock>(Query::LatestBlock)?
            .to_block_info()
    }
}
