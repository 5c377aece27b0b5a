//! Finds the members that are said to have the Raft address of another member.
//!
//! A follower accepts entries whichever id the leader has for its address, so such a cluster works
//! until the next election. A candidate that reaches itself at another voter's address then counts
//! its own vote twice. (hashicorp/raft raft.go electSelf)

use super::Sampler;
use crate::cluster::is_same_endpoint;
use crate::raft::Server;
use crate::status::observation::{AddressConflict, AnnouncedAddress};
use crate::status::observe::roster::Contact;

impl Sampler<'_> {
    /// Compares a member's flags, or else its entry in a members file, with the membership.
    pub(super) fn find_address_conflict(&self, contact: &Contact) -> Option<AddressConflict> {
        let member = contact.member.as_ref()?;
        let local = contact.local.as_ref();
        let address = match local.and_then(|local| local.process.flags.advertised_address()) {
            Some(advertised) => AnnouncedAddress::Advertised(advertised),
            None => AnnouncedAddress::Listed(self.roster.listed_address(&member.id)?.to_owned()),
        };
        if self.has_address(member, address.as_str()) {
            return None;
        }
        let mut members = self.roster.members().iter();
        let owner = members.find(|other| self.has_address(other, address.as_str()))?;
        Some(AddressConflict {
            address,
            owner: owner.id.clone(),
        })
    }

    /// Returns whether `address` is the Raft address of `member`, or resolves to the same endpoint.
    fn has_address(&self, member: &Server, address: &str) -> bool {
        if member.address == address || is_same_endpoint(&member.address, address) {
            return true;
        }
        let announced = self.network.raft_endpoints(&Server {
            address: address.to_owned(),
            ..member.clone()
        });
        let endpoints = self.network.raft_endpoints(member);
        endpoints
            .iter()
            .any(|endpoint| announced.contains(endpoint))
    }
}
