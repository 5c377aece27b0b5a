//! The read-only client with which `status` queries op-conductors and op-nodes.
//!
//! It can send only the fixed batches of [`Batch`]. It uses no proxy and lets the caller resolve
//! host names, so that it reaches the same servers as the local op-conductor does.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use serde_json::{Value, json};
use ureq::Body;
use ureq::http::Response;

use super::address::RpcAddress;
use super::jsonrpc::request_object;
use super::tls::TrustStore;
use super::transport::base_config;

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
        let ip = resolve(&address.host).ok_or(BatchError::UnresolvedHost)?;
        let resolver = super::system_resolver::FixedResolver(vec![(ip, address.port).into()]);
        let mut config = base_config(self.timeout);
        if address.is_https() {
            config = config.tls_config(self.trust_store.load_tls_config());
        }

        let mut response = ureq::Agent::with_parts(
            config.build(),
            ureq::unversioned::transport::DefaultConnector::new(),
            resolver,
        )
        .post(address.request_url())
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
