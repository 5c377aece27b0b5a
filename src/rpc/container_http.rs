//! Plain HTTP requests to the containers that `gate` has started.
//!
//! The typed clients do not fit here. `gate` also calls a REST API, lets its callers name any
//! JSON-RPC method, and reports failures with its own public error type.

use std::time::{Duration, Instant};

use ureq::http::{Request, StatusCode};

use super::trace::trace_request;
use super::transport::{base_config, new_agent};
use super::url::redact_uri;

/// Redirects are followed here, because requests to a container carry no secrets.
const MAX_REDIRECTS: u32 = 10;

/// The name under which every container is addressed. Real clients use a name too, and go-ethereum's
/// server can reject names while it accepts every IP address. (go-ethereum node/rpcstack.go
/// `virtualHostHandler`)
const HOST_NAME: &str = "server.gate.test";

/// The response of a container.
pub(crate) struct ContainerResponse {
    pub(crate) status: StatusCode,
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
        .header("Host", HOST_NAME)
        .header("Content-Type", "application/json")
        .body(body)?;
    let config = base_config(timeout)
        .max_redirects(MAX_REDIRECTS)
        .allow_non_standard_methods(true);
    let agent = new_agent(config.build());
    let target = format!("{http_method} {}", redact_uri(request.uri()));

    let start = Instant::now();
    let result = agent.run(request).and_then(|mut response| {
        Ok(ContainerResponse {
            status: response.status(),
            body: response.body_mut().read_to_string()?,
        })
    });
    let response = match &result {
        Ok(response) if response.status.is_success() => Ok(response.body.as_bytes()),
        Ok(_) => Err("HTTP error status".to_owned()),
        Err(error) => Err(error.to_string()),
    };
    trace_request(&target, body, start, response);
    result
}
