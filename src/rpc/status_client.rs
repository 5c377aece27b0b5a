//! The read-only client with which `status` queries op-conductors and op-nodes.
//!
//! It can send only the calls of [`Query`]. It uses no proxy and lets the caller resolve host
//! names, so that it reaches the same servers as the local op-conductor does.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use jiff::Timestamp;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::{Value, json};

use super::address::RpcAddress;
use super::error::{CallError, JsonError, tls_failure_reason, truncate_message};
use super::identify_program::NodeProgram;
use super::jsonrpc::{decode_result, request_object};
use super::tls::TrustStore;
use super::transport::{OK, Request, Response, Route, SendRequest, Transport};
use crate::text::check_json_size;

/// The most bytes that are read of a response. A block's list of transaction hashes is the largest.
const MAX_RESPONSE_LEN: u64 = 8 << 20;

/// A read-only call.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Query {
    Leader,
    LeaderWithId,
    LeaderOverridden,
    ClusterMembership,
    Paused,
    Stopped,
    SequencerHealthy,
    /// The result is the version of the program.
    HealthStatus,
    SyncStatus,
    RollupConfig,
    SequencerActive,
    ConductorEnabled,
    PeerStats,
    PeerInfo,
    Modules,
    OutputAtBlock(u64),
    /// The latest block is the only one that a pruned execution client is sure to have.
    LatestBlock,
    Block(u64),
    Syncing,
}

impl Query {
    fn method(self) -> &'static str {
        match self {
            Query::Leader => "conductor_leader",
            Query::LeaderWithId => "conductor_leaderWithID",
            Query::LeaderOverridden => "conductor_leaderOverridden",
            Query::ClusterMembership => "conductor_clusterMembership",
            Query::Paused => "conductor_paused",
            Query::Stopped => "conductor_stopped",
            Query::SequencerHealthy => "conductor_sequencerHealthy",
            Query::HealthStatus => "health_status",
            Query::SyncStatus => "optimism_syncStatus",
            Query::RollupConfig => "optimism_rollupConfig",
            Query::SequencerActive => "admin_sequencerActive",
            Query::ConductorEnabled => "admin_conductorEnabled",
            Query::PeerStats => "opp2p_peerStats",
            Query::PeerInfo => "opp2p_self",
            Query::Modules => "rpc_modules",
            Query::OutputAtBlock(_) => "optimism_outputAtBlock",
            Query::LatestBlock | Query::Block(_) => "eth_getBlockByNumber",
            Query::Syncing => "eth_syncing",
        }
    }

    fn params(self) -> Value {
        match self {
            Query::OutputAtBlock(number) => json!([format!("{number:#x}")]),
            Query::LatestBlock => json!(["latest", false]),
            Query::Block(number) => json!([format!("{number:#x}"), false]),
            _ => json!([]),
        }
    }
}

/// The reason why a batch got no response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum BatchError {
    UnresolvedHost,
    Refused,
    Timeout,
    /// The TLS handshake failed for the given reason.
    Tls(String),
    ConnectionFailed,
    /// The HTTP status is not 200. The body is dropped, because it may repeat a secret.
    HttpStatus(u16),
    /// The body is not a JSON-RPC response to the request.
    InvalidResponse,
}

/// The results and errors of a batch.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct BatchResponse {
    calls: BTreeMap<Query, Result<Value, CallError>>,
    /// The server's time from the `Date` header, in seconds since the Unix epoch.
    pub clock: Option<i64>,
    /// The time by which `clock` was ahead of the local clock when the response arrived.
    pub clock_offset_seconds: Option<i64>,
}

impl BatchResponse {
    /// Returns the result of `query`, unless it is missing or does not have the type `T`.
    pub(crate) fn result<T: DeserializeOwned>(&self, query: Query) -> Option<T> {
        T::deserialize(self.calls.get(&query)?.as_ref().ok()?).ok()
    }

    /// Returns the error of `query`, if the server returned one.
    pub(crate) fn error(&self, query: Query) -> Option<CallError> {
        self.calls.get(&query)?.as_ref().err().copied()
    }

    /// Returns the program that has answered [`Query::Modules`] and [`Query::SyncStatus`]. The
    /// batch must have been sent to the node itself, and not to its op-conductor.
    pub(crate) fn node_program(&self) -> NodeProgram {
        let modules = self
            .calls
            .get(&Query::Modules)
            .unwrap_or(&Err(CallError::Other));
        NodeProgram::recognize(modules, self.result(Query::SyncStatus).as_ref())
    }

    /// Decodes the response to `queries`. Returns `None` if it does not have the form of the
    /// request, has an unknown id, or has too many values.
    fn decode(queries: &[Query], body: &[u8]) -> Option<BatchResponse> {
        check_json_size(body).ok()?;
        let responses: Vec<Value> = match queries {
            [_] => vec![serde_json::from_slice(body).ok()?],
            _ => serde_json::from_slice(body).ok()?,
        };
        let mut decoded = BatchResponse::default();
        for mut response in responses {
            let id = usize::try_from(response.get("id")?.as_u64()?).ok()?;
            let query = *queries.get(id)?;
            if let Some(message) = response.pointer("/error/message").and_then(Value::as_str) {
                let code = response.pointer("/error/code").and_then(Value::as_i64);
                decoded
                    .calls
                    .insert(query, Err(CallError::new(code, message)));
            } else if let Some(result) = response.get_mut("result") {
                decoded.calls.insert(query, Ok(result.take()));
            }
        }
        Some(decoded)
    }

    /// Returns a response with these calls.
    #[cfg(test)]
    pub(crate) fn from_calls(
        calls: impl IntoIterator<Item = (Query, Result<Value, CallError>)>,
    ) -> BatchResponse {
        BatchResponse {
            calls: calls.into_iter().collect(),
            ..BatchResponse::default()
        }
    }
}

/// A client that can send nothing but the calls of [`Query`].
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

    /// Sends `queries` to `address` in one request. `ips` are the addresses of its host, which are
    /// tried in order until one accepts the connection.
    ///
    /// Send an execution client one query at a time, because it may not accept a batch.
    pub(crate) fn query(
        &self,
        address: &RpcAddress,
        ips: &[IpAddr],
        queries: &[Query],
    ) -> Result<BatchResponse, BatchError> {
        let response = self.send(address, ips, &encode_queries(queries), Transport::read)?;
        let decoded =
            BatchResponse::decode(queries, &response.body).ok_or(BatchError::InvalidResponse)?;
        let clock = response.server_time();
        let now = Timestamp::now().as_second();
        Ok(BatchResponse {
            clock,
            clock_offset_seconds: clock.map(|clock| clock.saturating_sub(now)),
            ..decoded
        })
    }

    /// Sends a single call for a client that changes something. The inner result is the response.
    pub(super) fn call(
        &self,
        address: &RpcAddress,
        ips: &[IpAddr],
        method: &str,
        params: &Value,
    ) -> Result<Result<(), JsonError>, BatchError> {
        let request = request_object(0, method, params).to_string();
        let response = self.send(address, ips, &request, Transport::send_once)?;
        Ok(decode_result::<IgnoredAny>(&response.body).map(drop))
    }

    /// Sends `body`, and returns the response if its status is 200.
    fn send(
        &self,
        address: &RpcAddress,
        ips: &[IpAddr],
        body: &str,
        send: SendRequest,
    ) -> Result<Response, BatchError> {
        if ips.is_empty() {
            log::debug!("{address} has no IP address");
            return Err(BatchError::UnresolvedHost);
        }
        let request = Request {
            url: &address.request_url(),
            target: address,
            headers: &address.headers,
            body,
            max_response_len: MAX_RESPONSE_LEN,
        };
        let response = send(&self.transport(address, ips), &request)
            .map_err(|error| request_error(&error, address))?;
        match response.status {
            OK => Ok(response),
            status => Err(BatchError::HttpStatus(status)),
        }
    }

    fn transport(&self, address: &RpcAddress, ips: &[IpAddr]) -> Transport {
        let mut tls = None;
        if address.is_https() {
            tls = Some(self.trust_store.load_tls_config(address.ca_file.as_deref()));
        }
        let addresses = ips.iter().map(|ip| SocketAddr::new(*ip, address.port));
        Transport::new(Route::Resolved(addresses.collect()), self.timeout, tls)
    }
}

/// Returns the body of a request. The position of each query is its JSON-RPC id.
///
/// A single query is a plain call, because the URL of an execution client can lead to rollup-boost,
/// which fails on any batch. (rollup-boost's proxy.rs ProxyService::call)
fn encode_queries(queries: &[Query]) -> String {
    if let [query] = queries {
        return request_object(0, query.method(), &query.params()).to_string();
    }
    let calls = queries
        .iter()
        .enumerate()
        .map(|(id, query)| request_object(id, query.method(), &query.params()));
    Value::Array(calls.collect()).to_string()
}

fn request_error(error: &ureq::Error, address: &RpcAddress) -> BatchError {
    if address.is_https()
        && let Some(reason) = tls_failure_reason(error)
    {
        return BatchError::Tls(truncate_message(&reason));
    }
    match error {
        ureq::Error::Timeout(_) => BatchError::Timeout,
        ureq::Error::Io(cause) => match cause.kind() {
            ErrorKind::ConnectionRefused => BatchError::Refused,
            ErrorKind::TimedOut => BatchError::Timeout,
            _ => BatchError::ConnectionFailed,
        },
        ureq::Error::Protocol(_) | ureq::Error::BodyExceedsLimit(_) => BatchError::InvalidResponse,
        _ => BatchError::ConnectionFailed,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_contain_only_read_only_methods() {
        let read_only_methods = [
            "admin_conductorEnabled",
            "admin_sequencerActive",
            "conductor_clusterMembership",
            "conductor_leader",
            "conductor_leaderOverridden",
            "conductor_leaderWithID",
            "conductor_paused",
            "conductor_sequencerHealthy",
            "conductor_stopped",
            "eth_getBlockByNumber",
            "eth_syncing",
            "opp2p_peerStats",
            "opp2p_self",
            "optimism_outputAtBlock",
            "optimism_rollupConfig",
            "optimism_syncStatus",
            "rpc_modules",
        ];
        let queries = [
            Query::Leader,
            Query::LeaderWithId,
            Query::LeaderOverridden,
            Query::ClusterMembership,
            Query::Paused,
            Query::Stopped,
            Query::SequencerHealthy,
            Query::SyncStatus,
            Query::RollupConfig,
            Query::SequencerActive,
            Query::PeerStats,
            Query::Modules,
            Query::PeerInfo,
            Query::OutputAtBlock(1),
            Query::ConductorEnabled,
            Query::LatestBlock,
            Query::Block(1),
            Query::Syncing,
        ];
        let calls: Vec<Value> = serde_json::from_str(&encode_queries(&queries)).unwrap();
        assert_eq!(calls.len(), queries.len());
        for call in calls {
            assert!(
                read_only_methods.contains(&call["method"].as_str().unwrap()),
                "{call}"
            );
        }
    }

    #[test]
    fn method_filter_is_recognized_by_its_code_or_its_words() {
        for (code, message) in [
            (-32601, "denied"),
            (-32001, "rpc method is not whitelisted"),
            (-32000, "Method not allowed"),
        ] {
            let body = json!({"id": 0, "error": {"code": code, "message": message}}).to_string();
            let response = BatchResponse::decode(&[Query::LatestBlock], body.as_bytes()).unwrap();
            assert_eq!(
                response.error(Query::LatestBlock),
                Some(CallError::Filtered)
            );
        }
    }

    #[test]
    fn errors_of_a_batch_are_told_apart() {
        let queries = [
            Query::SyncStatus,
            Query::PeerStats,
            Query::LatestBlock,
            Query::Paused,
        ];
        let body = json!([
            {"id": 3, "result": true},
            {"id": 0, "error": {"message": "refusing to proxy request to non-leader sequencer"}},
            {"id": 1, "error": {"message": "the method opp2p_peerStats does not exist/is not available"}},
            {"id": 2, "error": {"message": "connection refused"}},
        ]);
        let response = BatchResponse::decode(&queries, body.to_string().as_bytes()).unwrap();
        assert_eq!(
            queries.map(|query| response.error(query)),
            [
                Some(CallError::NotLeader),
                Some(CallError::UnknownMethod),
                Some(CallError::Other),
                None
            ]
        );
        assert_eq!(response.result(Query::Paused), Some(true));
        assert_eq!(response.result::<u64>(Query::Paused), None);
    }
}
