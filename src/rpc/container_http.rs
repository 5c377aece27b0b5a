//! Plain HTTP requests to the containers that `gate` has started.
//!
//! The typed clients do not fit here. `gate` also calls a REST API, lets its callers name any
//! JSON-RPC method, and reports failures with its own public error type.

use std::time::Duration;

use ureq::http::Request;

use super::transport::{base_config, new_agent};

/// Redirects are followed here, because requests to a container carry no secrets.
const MAX_REDIRECTS: u32 = 10;

/// The response of a container.
pub(crate) struct ContainerResponse {
    /// Whether the HTTP status is between 200 and 299.
    pub(crate) is_success: bool,
    pub(crate) body: String,
}

/// Sends a request with a JSON body. No proxy is used, because a proxy cannot reach the container.
pub(crate) fn send_to_container(
    http_method: &str,
    url: &str,
    body: &str,
    timeout: Duration,
) -> Result<ContainerResponse, ureq::Error> {
    let request = Request::builder()
        .method(http_method)
        .uri(url)
        .header("Content-Type", "application/json")
        .body(body)?;
    let config = base_config(timeout)
        .max_redirects(MAX_REDIRECTS)
        .allow_non_standard_methods(true);
    let agent = new_agent(config.build());
    let mut response = agent.run(request)?;
    Ok(ContainerResponse {
        is_success: response.status().is_success(),
        body: response.body_mut().read_to_string()?,
    })
}
