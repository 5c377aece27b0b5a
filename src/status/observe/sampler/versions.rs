//! Asks the op-conductors for their versions.
//!
//! This is a request of its own, after the last sample. A gateway may refuse an entire batch because
//! of one method, and a missing version must never change the verdict.

use super::Sampler;
use crate::host::threads::map_concurrently;
use crate::rpc::Query;
use crate::status::observation::{Identity, Observations, ServerObservation};
use crate::text::truncate_with_ellipsis;

/// The most characters that are kept of a version.
const MAX_VERSION_LEN: usize = 40;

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
        let response = self.query(contact, contact.conductor.as_ref()?, &[Query::HealthStatus]);
        let version: String = response.ok()?.result(Query::HealthStatus)?;
        let version = version.trim();
        (!version.is_empty()).then(|| truncate_with_ellipsis(version, MAX_VERSION_LEN))
    }
}
