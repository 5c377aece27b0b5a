//! Finds the members that advertise a loopback address to other hosts, or listen on one.

use std::net::IpAddr;

use super::Sampler;
use crate::cluster::LoopbackAddress;
use crate::rpc::is_loopback;
use crate::status::observation::ServerObservation;
use crate::status::observe::roster::Contact;

impl Sampler<'_> {
    /// Judges the address that `server` reports as the leader, or else its flags if it is local.
    /// The report counts first, because op-conductor keeps the address that it resolved at its start.
    pub(super) fn find_loopback_address(
        &self,
        contact: &Contact,
        server: &ServerObservation,
    ) -> Option<LoopbackAddress> {
        let id = &contact.member.as_ref()?.id;
        let reported = server
            .response()
            .filter(|response| response.leader_id.as_ref() == Some(id))
            .and_then(|response| response.leader_address);
        let advertised = match reported {
            Some(address) => address.to_string(),
            None => contact.local.as_ref()?.process.flags.advertised_address()?,
        };
        let members = Vec::from_iter(self.roster.members());
        self.with_network(contact, |network| {
            LoopbackAddress::find(id, &advertised, &members, network)
        })?
    }

    /// Returns the loopback address to which the name in a local server's `--consensus.addr` resolves.
    /// A flag that names loopback outright is not judged, because a proxy may forward the Raft port.
    pub(super) fn find_loopback_listener(&self, contact: &Contact) -> Option<IpAddr> {
        let id = &contact.member.as_ref()?.id;
        let flags = &contact.local.as_ref()?.process.flags;
        let host = flags.get("consensus.addr")?;
        if is_loopback(host) {
            return None;
        }
        let port = flags.get("consensus.port")?;
        let address = format!("{host}:{port}");
        let members = Vec::from_iter(self.roster.members());
        let loopback = self.with_network(contact, |network| {
            LoopbackAddress::find(id, &address, &members, network)
        })?;
        loopback.map(|LoopbackAddress(ip)| ip)
    }
}
