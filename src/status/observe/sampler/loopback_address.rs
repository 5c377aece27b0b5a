//! Finds the members that advertise a loopback address to other hosts, or listen on one.
//!
//! The leader reports its own address, so it can be checked from any host.

use super::Sampler;
use crate::cluster::{LoopbackAddress, LoopbackListener};
use crate::status::observation::ServerObservation;
use crate::status::observe::roster::Contact;

impl Sampler<'_> {
    /// Checks the address that `server` reports as the leader, or else its flags if it is local.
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
    pub(super) fn find_loopback_listener(&self, contact: &Contact) -> Option<LoopbackListener> {
        let id = &contact.member.as_ref()?.id;
        let host = contact
            .local
            .as_ref()?
            .process
            .flags
            .get("consensus.addr")?;
        let members = Vec::from_iter(self.roster.members());
        self.with_network(contact, |network| {
            LoopbackListener::find(id, host, &members, network)
        })?
    }
}
