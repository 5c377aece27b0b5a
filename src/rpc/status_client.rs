//! The read-only client with which `status` queries op-conductors and op-nodes.
//!
//! It can send only the fixed batches of [`Batch`]. It uses no proxy and lets the caller resolve
//! host names, so that it reaches the same servers as the local op-conductor does.

use std::collections::BTreeMap;
use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde_json::{Value, json};
use ureq::Body;
use ureq::http::{HeaderName, HeaderValue, Response};

use super::endpoint::parse_headers;
use super::error::RpcError;
use super::jsonrpc::request_object;
use super::tls::TrustStore;
use super::transport::{base_config, new_agent};
use super::url::RpcUrl;

/// A follower's error for a proxied call. (op-conductor/rpc/execution_proxy.go)
const NOT_LEADER_MESSAGE: &str = "refusing to proxy request to non-leader sequencer";
/// The most bytes that are read of a response.
const MAX_RESPONSE_LEN: u64 = 1 << 20;

/// A list of read-only calls that are sent in one HTTP request.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Batch {
    /// The calls that op-conductor answers immediately, from its memory.
    Conductor,
    /// The calls that op-conductor forwards to its op-node and its execution client.
    ///
    /// op-conductor checks for leadership only after forwarding, so a follower's rejection proves
    /// that both respond. This is a separate batch because one call that hangs delays its entire
    /// batch.
    Proxied,
    /// The calls that are sent directly to an op-node.
    OpNode,
}

impl Batch {
    /// Returns the methods of this batch. The position of each is its JSON-RPC id.
    pub(crate) const fn methods(self) -> &'static [&'static str] {
        match self {
            Batch::Conductor => &[
                "conductor_leaderWithID",
                "conductor_leader",
                "conductor_clusterMembership",
                "conductor_paused",
                "conductor_stopped",
                "conductor_sequencerHealthy",
                "conductor_leaderOverridden",
            ],
            Batch::Proxied => &[
                "optimism_syncStatus",
                "optimism_rollupConfig",
                "admin_sequencerActive",
                "eth_getBlockByNumber",
            ],
            Batch::OpNode => &[
                "optimism_syncStatus",
                "optimism_rollupConfig",
                "admin_sequencerActive",
                "opp2p_peerStats",
            ],
        }
    }

    /// Returns the body of the HTTP request.
    fn encode(self) -> String {
        let mut calls = Vec::new();
        for (id, method) in self.methods().iter().enumerate() {
            let params = if *method == "eth_getBlockByNumber" {
                json!(["0x0", false])
            } else {
                json!([])
            };
            calls.push(request_object(id, method, &params));
        }
        Value::Array(calls).to_string()
    }
}

/// The reason why a batch got no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BatchError {
    /// The host name could not be resolved.
    UnresolvedHost,
    Timeout,
    /// The request failed in another way, or the response is not a JSON-RPC batch.
    Failed,
}

/// The address of an RPC server: either a URL, or a host and a port that serve plain HTTP.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RpcAddress {
    pub host: String,
    pub port: u16,
    url: Option<RpcUrl>,
    /// The user's headers. They are marked as sensitive, so `Debug` omits their values.
    headers: Vec<(HeaderName, HeaderValue)>,
}

impl RpcAddress {
    /// Returns the address of a server that speaks plain HTTP at the root path.
    pub(crate) fn new(host: &str, port: u16) -> RpcAddress {
        RpcAddress {
            host: host.to_owned(),
            port,
            url: None,
            headers: Vec::new(),
        }
    }

    /// Parses a URL by the same rules as [`Endpoint::new`](super::Endpoint::new).
    pub(crate) fn from_url(url: &str) -> Option<RpcAddress> {
        RpcAddress::parse(url, &[]).ok()
    }

    /// Validates a URL, and the headers of the form `Name: value` that are sent to it.
    pub(crate) fn parse(url: &str, headers: &[&str]) -> Result<RpcAddress, RpcError> {
        let url = RpcUrl::parse(url)?;
        let mut headers = parse_headers(headers.iter().copied())?;
        for (_, value) in &mut headers {
            value.set_sensitive(true);
        }
        Ok(RpcAddress {
            host: url.host().to_owned(),
            port: url.port(),
            url: Some(url),
            headers,
        })
    }

    /// Returns the address as an argument for a suggested command, or `None` if it may hold a
    /// secret.
    pub(crate) fn to_command_argument(&self) -> Option<String> {
        if self.url.as_ref().is_some_and(RpcUrl::may_have_secret) {
            return None;
        }
        Some(self.to_string())
    }

    fn is_https(&self) -> bool {
        self.url.as_ref().is_some_and(RpcUrl::is_https)
    }

    fn host_and_port(&self) -> String {
        format!("{}:{}", self.host, self.port)
    }

    /// Returns the complete URL for a request. For plain HTTP, it has the address that `resolve`
    /// returns in place of the host. HTTPS keeps the host name, which the certificate must match.
    fn request_url(&self, resolve: impl FnOnce(&str) -> Option<IpAddr>) -> Option<String> {
        let user_info = self.url.as_ref().and_then(RpcUrl::user_info);
        let credentials = user_info
            .map(|user_info| format!("{user_info}@"))
            .unwrap_or_default();
        let path = self.url.as_ref().map_or("/", RpcUrl::path_and_query);
        if self.is_https() {
            return Some(format!(
                "https://{credentials}{}{path}",
                self.host_and_port()
            ));
        }
        let socket_address = SocketAddr::new(resolve(&self.host)?, self.port);
        Some(format!("http://{credentials}{socket_address}{path}"))
    }
}

impl fmt::Display for RpcAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.url {
            Some(url) if url.may_have_secret() => write!(f, "{url}"),
            Some(url) if url.is_https() => write!(f, "https://{}", self.host_and_port()),
            _ => f.write_str(&self.host_and_port()),
        }
    }
}

/// The results and errors of a batch, by method name.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct BatchResponse {
    results: BTreeMap<&'static str, Value>,
    error_messages: BTreeMap<&'static str, String>,
    /// The server's time from the `Date` header, in seconds since the Unix epoch.
    pub clock: Option<i64>,
}

impl BatchResponse {
    /// Returns the result of `method`, unless it is missing or `null`.
    pub(crate) fn get(&self, method: &str) -> Option<&Value> {
        self.results.get(method).filter(|result| !result.is_null())
    }

    /// Returns the result of `method`, if it is a boolean.
    pub(crate) fn get_bool(&self, method: &str) -> Option<bool> {
        self.get(method)?.as_bool()
    }

    /// Returns the id of the server that the op-conductor considers the leader.
    pub(crate) fn leader_id(&self) -> Option<&str> {
        self.get("conductor_leaderWithID")?.get("id")?.as_str()
    }

    /// Returns whether op-conductor proxies `method`, but could not get a result from its backend.
    pub(crate) fn has_backend_error(&self, method: &str) -> bool {
        self.error_messages.get(method).is_some_and(|message| {
            message != NOT_LEADER_MESSAGE && !message.contains("does not exist")
        })
    }

    /// Adds the results and the time of `other`, which replace those of this response.
    pub(crate) fn merge(&mut self, other: &BatchResponse) {
        self.results.extend(other.results.clone());
        self.clock = other.clock.or(self.clock);
    }

    /// Decodes the response to `batch`. Returns `None` if it is not a list, or has an unknown id.
    fn decode(batch: Batch, body: &[u8]) -> Option<BatchResponse> {
        let mut decoded = BatchResponse::default();
        for response in serde_json::from_slice::<Vec<Value>>(body).ok()? {
            let id = usize::try_from(response.get("id")?.as_u64()?).ok()?;
            let method = batch.methods().get(id)?;
            if let Some(message) = response.pointer("/error/message").and_then(Value::as_str) {
                decoded.error_messages.insert(method, message.to_owned());
            } else if let Some(result) = response.get("result") {
                decoded.results.insert(method, result.clone());
            }
        }
        Some(decoded)
    }
}

/// A client that can send nothing but a [`Batch`]. Failed requests are not repeated.
#[derive(Debug)]
pub(crate) struct StatusClient {
    timeout: Duration,
    pub(super) trust_store: TrustStore,
}

impl StatusClient {
    /// Creates a client with a timeout for each request.
    pub(crate) fn new(timeout: Duration) -> StatusClient {
        StatusClient {
            timeout,
            trust_store: TrustStore::from_env(),
        }
    }

    /// Sends `batch` to `address` over a new connection. `resolve` returns the address of a host
    /// name.
    pub(crate) fn query(
        &self,
        address: &RpcAddress,
        batch: Batch,
        resolve: impl FnOnce(&str) -> Option<IpAddr>,
    ) -> Result<BatchResponse, BatchError> {
        let url = address
            .request_url(resolve)
            .ok_or(BatchError::UnresolvedHost)?;
        let mut config = base_config(self.timeout);
        if address.is_https() {
            config = config.tls_config(self.trust_store.load_tls_config());
        }

        let mut response = new_agent(config.build())
            .post(url)
            .header("host", address.host_and_port())
            .header("content-type", "application/json")
            .send(batch.encode())?;
        let body = response
            .body_mut()
            .with_config()
            .limit(MAX_RESPONSE_LEN)
            .read_to_vec()?;

        let mut decoded = BatchResponse::decode(batch, &body).ok_or(BatchError::Failed)?;
        decoded.clock = server_time(&response);
        Ok(decoded)
    }
}

impl From<ureq::Error> for BatchError {
    fn from(error: ureq::Error) -> BatchError {
        match error {
            ureq::Error::Timeout(_) => BatchError::Timeout,
            _ => BatchError::Failed,
        }
    }
}

/// Returns the time in the `Date` header, in seconds since the Unix epoch.
fn server_time(response: &Response<Body>) -> Option<i64> {
    let date = response.headers().get("date")?.to_str().ok()?;
    Some(
        jiff::fmt::rfc2822::parse(date)
            .ok()?
            .timestamp()
            .as_second(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rpc::Endpoint;

    #[test]
    fn batches_contain_only_read_only_methods() {
        let read_only_methods = [
            "admin_sequencerActive",
            "conductor_clusterMembership",
            "conductor_leader",
            "conductor_leaderOverridden",
            "conductor_leaderWithID",
            "conductor_paused",
            "conductor_sequencerHealthy",
            "conductor_stopped",
            "eth_getBlockByNumber",
            "opp2p_peerStats",
            "optimism_rollupConfig",
            "optimism_syncStatus",
        ];
        for batch in [Batch::Conductor, Batch::Proxied, Batch::OpNode] {
            for method in batch.methods() {
                assert!(read_only_methods.contains(method), "{method}");
            }
        }
    }

    #[test]
    fn url_without_secrets_is_shown_with_its_port() {
        for (url, expected) in [
            ("http://n1:9545", "n1:9545"),
            ("https://n1", "https://n1:443"),
        ] {
            let address = RpcAddress::from_url(url).unwrap();
            assert_eq!(address.to_string(), expected);
            assert_eq!(address.to_command_argument().unwrap(), expected);
        }
    }

    #[test]
    fn url_is_redacted_like_that_of_an_endpoint() {
        for (url, expected) in [
            ("http://me:key@n1", "http://n1"),
            ("http://n1/key", "http://n1/..."),
            ("http://n1?key", "http://n1/..."),
            ("http://n1:1/?a=key", "http://n1:1/..."),
            ("http://me:12/key@n1", "http://..."),
        ] {
            let address = RpcAddress::from_url(url).unwrap();
            assert_eq!(address.to_string(), expected);
            assert_eq!(Endpoint::new(url, []).unwrap().to_string(), expected);
            assert_eq!(address.to_command_argument(), None);
            assert!(!format!("{address:?}").contains("key"), "{address:?}");
        }
    }

    #[test]
    fn url_is_validated_like_that_of_an_endpoint() {
        for url in [
            "ws://n1",
            "n1:8547",
            "http://n1:85470",
            "http://n1:0",
            "http://n1:",
            "http://:8547",
            "http://me:p%40ss@n1",
        ] {
            assert_eq!(RpcAddress::from_url(url), None, "{url}");
            assert!(Endpoint::new(url, []).is_err(), "{url}");
        }
    }
}
