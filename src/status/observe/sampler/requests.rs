//! Sends the requests of a sampler, each in the network in which its address is valid.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use super::Sampler;
use crate::rpc::{BatchResponse, Query, RpcAddress, StatusClient};
use crate::status::observation::{NoResponse, PortState};
use crate::status::observe::local_server::run_in_namespace;
use crate::status::observe::network::{NetworkView, probe_raft_port};
use crate::status::observe::roster::Contact;

/// Something to which every sample sends the same request.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum RequestDestination {
    /// A program can answer one batch while another one hangs, so the batch is part of this.
    Rpc {
        address: RpcAddress,
        netns_pid: Option<u32>,
        queries: &'static [Query],
    },
    RaftPort(Vec<SocketAddr>),
}

impl Sampler<'_> {
    pub(super) fn query(
        &self,
        contact: &Contact,
        address: &RpcAddress,
        queries: &[Query],
    ) -> Result<BatchResponse, NoResponse> {
        self.with_network(contact, |network| {
            network.query(address, queries, self.request_timeout)
        })
        .unwrap_or(Err(NoResponse::ConnectionFailed))
    }

    /// Like [`Self::query`], for a request that every sample sends. It does not wait for an address
    /// that is known to be silent.
    pub(super) fn poll(
        &self,
        contact: &Contact,
        address: &RpcAddress,
        queries: &'static [Query],
    ) -> Result<BatchResponse, NoResponse> {
        let destination = RequestDestination::Rpc {
            address: address.clone(),
            netns_pid: contact.namespace().and_then(|local| local.process.pid),
            queries,
        };
        let timeout = self.request_timeout;
        let result = self.with_network(contact, |network| {
            let address = address.clone();
            let ips = network.resolve(&address.host);
            self.silent_addresses.send(&destination, timeout, move || {
                let result = StatusClient::new(timeout).query(&address, &ips, queries);
                Some(result.map_err(NoResponse::from))
                    .filter(|result| !matches!(result, Err(NoResponse::Timeout)))
            })
        });
        result
            .ok_or(NoResponse::ConnectionFailed)?
            .ok_or(NoResponse::Timeout)?
    }

    /// Returns the response together with the time at which the request began, and its duration.
    pub(super) fn timed_poll(
        &self,
        contact: &Contact,
        address: &RpcAddress,
        queries: &'static [Query],
    ) -> (Result<BatchResponse, NoResponse>, Instant, Duration) {
        let started = Instant::now();
        (
            self.poll(contact, address, queries),
            started,
            started.elapsed(),
        )
    }

    pub(super) fn poll_raft_port(&self, endpoints: Vec<SocketAddr>) -> PortState {
        let destination = RequestDestination::RaftPort(endpoints.clone());
        let timeout = self.timeouts.request;
        let state = self.silent_addresses.send(&destination, timeout, move || {
            let started = Instant::now();
            let state = probe_raft_port(&endpoints, timeout);
            // A connection can fail at once, as when there is no route to the host. That delays no
            // sample, so only a timeout marks the address as silent.
            let has_timed_out = state == PortState::Unreachable && started.elapsed() >= timeout;
            (!has_timed_out).then_some(state)
        });
        state.unwrap_or(PortState::Unreachable)
    }

    /// Runs `work` with the network in which the addresses of `contact` are valid. Returns `None`
    /// if that network cannot be entered.
    pub(super) fn with_network<T: Send>(
        &self,
        contact: &Contact,
        work: impl FnOnce(&NetworkView) -> T + Send,
    ) -> Option<T> {
        match &contact.local {
            Some(local) if local.is_in_other_namespace => {
                run_in_namespace(&local.process, || work(&local.network)).ok()
            }
            Some(local) => Some(work(&local.network)),
            None => Some(work(self.network)),
        }
    }
}
