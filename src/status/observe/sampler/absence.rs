//! Recognizes the host of an op-conductor that has exited, and that no systemd unit describes.

use std::net::IpAddr;

use super::Sampler;
use crate::host::is_own_address;
use crate::status::observation::{NoResponse, PortState, ServerObservation};
use crate::status::observe::roster::Contact;

impl Sampler<'_> {
    /// Returns whether `server` belongs on this host, but does not listen here.
    pub(super) fn is_absent_here(&self, contact: &Contact, server: &ServerObservation) -> bool {
        if contact.local.is_some() || contact.is_unmanaged || server.conductor.is_ok() {
            return false;
        }
        if contact.member.is_some() {
            let endpoints = &server.raft_endpoints;
            return endpoints
                .iter()
                .any(|endpoint| identifies_this_host(endpoint.ip()))
                && self.poll_raft_port(endpoints.clone()) == PortState::Refused;
        }
        // If no server responds, only a members file says where one belongs.
        match &contact.conductor {
            Some(address) if contact.is_listed && server.conductor == Err(NoResponse::Refused) => {
                let ips = self.network.resolve(&address.host);
                ips.into_iter().any(identifies_this_host)
            }
            _ => false,
        }
    }
}

/// Returns whether only this host has `ip`. A loopback address may be the end of a tunnel.
fn identifies_this_host(ip: IpAddr) -> bool {
    let ip = ip.to_canonical();
    !ip.is_loopback() && !ip.is_unspecified() && is_own_address(ip)
}
