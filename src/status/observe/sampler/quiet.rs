//! Detects the APIs that a server offers, without making a call that fails. The RPC servers of the
//! OP Stack log a warning for each error that they return. (go-ethereum rpc/handler.go
//! handleCallMsg)

use super::Sampler;
use crate::rpc::responses::Modules;
use crate::rpc::{Query, RpcAddress};
use crate::status::observation::{NoResponse, ServerObservation};
use crate::status::observe::roster::Contact;

impl Sampler<'_> {
    /// Leaves out the requests that cause a warning or hold up a sequencer. The samples then say
    /// nothing about the chain.
    pub(in crate::status::observe) fn quiet(mut self) -> Self {
        self.is_quiet = true;
        self
    }

    /// Returns whether calls may be sent through the proxy of a leader.
    pub(super) fn may_use_proxy(&self, contact: &Contact) -> bool {
        !self.is_quiet || self.lists_node_api(contact, contact.conductor.as_ref()) != Some(false)
    }

    /// Returns whether [`Self::look_up_block`] has a way to the op-node of `server`, or `None` if
    /// only that call can tell.
    pub(in crate::status::observe) fn can_query_blocks(
        &self,
        server: &ServerObservation,
    ) -> Option<bool> {
        let contact = self.contact(server)?;
        let through_proxy = self.lists_node_api(contact, contact.conductor.as_ref());
        if through_proxy == Some(true) {
            return through_proxy;
        }
        match self.lists_node_api(contact, contact.op_node.as_ref()) {
            Some(false) => through_proxy,
            direct => direct,
        }
    }

    /// Returns whether `address` serves op-node's API, or `None` if it responds without a list of
    /// its APIs, as a gateway with a filter does.
    fn lists_node_api(&self, contact: &Contact, address: Option<&RpcAddress>) -> Option<bool> {
        let Some(address) = address else {
            return Some(false);
        };
        match self.query(contact, address, &[Query::Modules]) {
            Ok(response) => {
                let modules: Modules = response.result(Query::Modules)?;
                Some(modules.contains_key("optimism"))
            }
            Err(NoResponse::HttpStatus(_) | NoResponse::InvalidResponse) => None,
            Err(_) => Some(false),
        }
    }
}
