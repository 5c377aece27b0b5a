//! The HTTP client settings that all requests share.

use std::time::Duration;

use ureq::Agent;
use ureq::config::{Config, ConfigBuilder};
use ureq::typestate::AgentScope;
use ureq::unversioned::transport::DefaultConnector;

use super::system_resolver::SystemResolver;

/// Returns the base settings of an HTTP client: one timeout for the entire request, no proxy, no
/// redirects, and no error for an HTTP status.
pub(super) fn base_config(timeout: Duration) -> ConfigBuilder<AgentScope> {
    Agent::config_builder()
        .timeout_global(Some(timeout))
        .proxy(None)
        .max_redirects(0)
        .http_status_as_error(false)
}

/// Returns an HTTP client that resolves names with [`SystemResolver`].
pub(super) fn new_agent(config: Config) -> Agent {
    Agent::with_parts(config, DefaultConnector::new(), SystemResolver)
}
