//! Asks the op-conductors for their versions.
//!
//! This is a request of its own, after the last sample. A gateway may refuse an entire batch because
//! of one method, and a missing version must not hide the other responses.

use super::Sampler;
use crate::host::threads::map_concurrently;
use crate::rpc::Query;
use crate::status::observation::{Identity, NoResponse, Observations, ServerObservation};
use crate::status::versions::MAX_VERSION_LEN;
use crate::text::truncate_with_ellipsis;

impl Sampler<'_> {
    /// Adds the version of each op-conductor that reports one.
    pub(in crate::status::observe) fn read_versions(&self, observations: &mut Observations) {
        let versions = map_concurrently(&observations.servers, |server| self.query_version(server));
        for (server, version) in observations.servers.iter_mut().zip(versions) {
            server.version = version.unwrap_or_default();
        }
    }

    fn query_version(&self, server: &ServerObservation) -> Option<String> {
        if server.response().is_none() || server.identity == Identity::Guessed {
            return None;
        }
        let contact = self.contact(server)?;
        let address = contact.conductor.as_ref()?;
        let mut response = self.query(contact, address, &[Query::HealthStatus]);
        // A rollout can depend on the version, so one lost request must not hide it. A timeout has
        // already left time for retransmissions.
        if matches!(&response, Err(reason) if reason.may_be_lost_request() && *reason != NoResponse::Timeout)
        {
            response = self.query(contact, address, &[Query::HealthStatus]);
        }
        let version: String = response.ok()?.result(Query::HealthStatus)?;
        let version = version.trim();
        (!version.is_empty()).then(|| truncate_with_ellipsis(version, MAX_VERSION_LEN))
    }
}
